//! Circles of imports in a crate: between files of different directories, and between top-level modules.
//!
//! What a file takes from the root of its crate (`crate::Name`) is not counted: the root offers it to all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::sources::{read, rust_files, shown};

/// The path of a module below the root of its crate.
type Module = Vec<String>;

/// The modules that each module imports. Every imported module is also a key.
type Imports = BTreeMap<Module, BTreeSet<Module>>;

/// The files in a circle with the size of that, and the top-level modules with the number of their imports that lead back to them.
pub(crate) fn circles() -> BTreeMap<String, usize> {
    let mut crates: BTreeMap<PathBuf, BTreeMap<Module, PathBuf>> = BTreeMap::new();
    for file in rust_files() {
        if let Some((root, module)) = locate_module(&file) {
            crates.entry(root).or_default().insert(module, file);
        }
    }
    let mut found = BTreeMap::new();
    for (root, files) in &crates {
        let mut imports = Imports::new();
        for (module, file) in files {
            imports.insert(module.clone(), imported(module, &read(file), files).into_iter().cloned().collect());
        }
        found.extend(find_file_circles(files, &imports));
        for (module, count) in count_circular_imports(&imports) {
            found.insert(format!("circular imports of {}/{module}", shown(root)), count);
        }
    }
    found
}

/// The directory `src` of a file's crate, and the module that the file is.
fn locate_module(file: &Path) -> Option<(PathBuf, Module)> {
    let root = file.ancestors().find(|directory| directory.ends_with("src"))?.to_owned();
    let inside = file.strip_prefix(&root).ok()?.with_extension("");
    let mut module: Module = inside.iter().map(|part| part.to_string_lossy().into_owned()).collect();
    module.pop_if(|last| ["mod", "lib", "main"].contains(&last.as_str()));
    Some((root, module))
}

fn find_file_circles(modules: &BTreeMap<Module, PathBuf>, imports: &Imports) -> Vec<(String, usize)> {
    let reached: BTreeMap<_, _> = modules.keys().map(|module| (module, reachable(module, imports))).collect();
    let mut found = Vec::new();
    for module in modules.keys() {
        let circle: Vec<_> = reached[module].iter().filter(|other| reached[*other].contains(module)).collect();
        if circle.iter().any(|other| modules[**other].parent() != modules[module].parent()) {
            found.push((format!("files in an import circle with {}", shown(&modules[module])), circle.len()));
        }
    }
    found
}

/// For each top-level module in a circle, how many of the top-level modules that it imports lead back to it. Two directories
/// can need each other although no two of their files do.
fn count_circular_imports(imports: &Imports) -> BTreeMap<String, usize> {
    let mut top_level = Imports::new();
    for (module, imported) in imports.iter().filter(|(module, _)| !module.is_empty()) {
        let others = imported.iter().filter(|other| other[0] != module[0]).map(|other| other[..1].to_vec());
        top_level.entry(module[..1].to_vec()).or_default().extend(others);
    }
    let counts = top_level.iter().map(|(module, imported)| {
        (module[0].clone(), imported.iter().filter(|other| reachable(other, &top_level).contains(module)).count())
    });
    counts.filter(|(_, count)| *count > 0).collect()
}

fn reachable<'a>(from: &'a Module, imports: &'a Imports) -> BTreeSet<&'a Module> {
    let mut reached = BTreeSet::new();
    let mut next = vec![from];
    while let Some(module) = next.pop() {
        next.extend(imports[module].iter().filter(|other| reached.insert(*other)));
    }
    reached
}

/// The modules with a file of their own that a file names, its tests aside.
fn imported<'a>(module: &Module, text: &str, modules: &'a BTreeMap<Module, PathBuf>) -> BTreeSet<&'a Module> {
    let is_test = module.iter().any(|part| part == "tests" || part == "sim");
    let code = text.split("#[cfg(test)]\nmod tests {").next().filter(|_| !is_test).unwrap_or_default();
    let lines = code.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    let code: String = lines.flat_map(|line| [line, " "]).collect();
    let mut named = Vec::new();
    for (at, _) in code.match_indices("crate::") {
        names(&[], &code[at + "crate::".len()..], &mut named);
    }
    for (at, _) in code.match_indices("super::") {
        if !code[..at].ends_with("super::") {
            let rest = code[at..].trim_start_matches("super::");
            let levels = (code.len() - at - rest.len()) / "super::".len();
            names(&module[..module.len().saturating_sub(levels)], rest, &mut named);
        }
    }
    let file_of = |path: &Module| (1..=path.len()).rev().find_map(|len| modules.get_key_value(&path[..len]));
    named.iter().filter_map(file_of).map(|(found, _)| found).filter(|found| *found != module).collect()
}

/// The paths that begin at `text`, those in braces each by itself.
fn names(before: &[String], text: &str, found: &mut Vec<Module>) {
    let mut path = before.to_vec();
    let mut rest = text.trim_start();
    loop {
        let len = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        if len > 0 {
            path.push(rest[..len].to_owned());
        }
        rest = &rest[len..];
        match rest.strip_prefix("::") {
            Some(more) => rest = more,
            None => break,
        }
    }
    match rest.strip_prefix('{') {
        Some(group) => parts(group).into_iter().for_each(|part| names(&path, part, found)),
        None => found.push(path),
    }
}

/// What stands between the commas of a group, up to its end.
fn parts(group: &str) -> Vec<&str> {
    let mut depth = 0;
    let mut start = 0;
    let mut found = Vec::new();
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' if depth == 0 => found.push(&group[std::mem::replace(&mut start, at + 1)..at]),
            '}' => {
                found.push(&group[start..at]);
                break;
            }
            _ => {}
        }
    }
    found
}

fn module(path: &str) -> Module {
    path.split("::").map(str::to_owned).collect()
}

#[test]
fn directories_are_in_a_circle_although_their_files_are_not() {
    let files =
        [("a::one", "b::one"), ("b::one", "c"), ("b::two", "a::two"), ("a::two", "c"), ("c", ""), ("d", "a::one")];
    let mut imports =
        Imports::from(files.map(|(file, used)| (module(file), used.split_whitespace().map(module).collect())));
    assert_eq!(count_circular_imports(&imports), BTreeMap::from([("a".to_owned(), 1), ("b".to_owned(), 1)]));
    imports.insert(module("b::two"), BTreeSet::from([module("b::one")]));
    assert_eq!(count_circular_imports(&imports), BTreeMap::new());
}

#[test]
fn a_circle_is_found_through_groups_and_parents() {
    let files = ["a::one", "b::two", "b::three"];
    let modules: BTreeMap<_, _> =
        files.iter().map(|path| (module(path), PathBuf::from(path.replace("::", "/")))).collect();
    let found = imported(&module("a::one"), "use crate::{Root, b::{two::Two, three}};\n", &modules);
    assert_eq!(found, BTreeSet::from([&module("b::two"), &module("b::three")]));
    let found = imported(&module("b::two"), "use super::super::a::one::One;\nuse super::three;\n", &modules);
    assert_eq!(found, BTreeSet::from([&module("a::one"), &module("b::three")]));
}
