//! Errors of libraries are types that callers can match on, not strings.

use std::path::Path;

use crate::sources::{files_in, read, shown};

/// The error types in a text: the second argument of `Result`, `Ok` and `Err`, and the associated types `Err` and `Error`.
fn error_types(code: &str) -> Vec<&str> {
    let after = |start: &'static str| code.match_indices(start).map(move |(at, _)| &code[at + start.len()..]);
    let arguments = ["Result<", "Ok::<", "Err::<"].into_iter().flat_map(after).filter_map(second_argument);
    let associated = ["type Err = ", "type Error = "].into_iter().flat_map(after).filter_map(|it| it.split(';').next());
    arguments.chain(associated).collect()
}

/// The second type in a list of generic arguments. `text` starts after the opening `<`.
fn second_argument(text: &str) -> Option<&str> {
    let mut depth = 0;
    let mut start = None;
    for (at, c) in text.char_indices() {
        match c {
            '>' if text[..at].ends_with('-') => {}
            '<' | '(' | '[' => depth += 1,
            '>' | ')' | ']' if depth > 0 => depth -= 1,
            ',' if depth == 0 && start.is_none() => start = Some(at + 1),
            ',' | '>' if depth == 0 => return Some(text[start?..at].trim()),
            _ => {}
        }
    }
    None
}

fn is_string(ty: &str) -> bool {
    ty == "String" || (ty.starts_with('&') && ty.rsplit(['&', ' ']).next() == Some("str"))
}

/// Whether only tests compile a file: it or one of its directories is called `tests`, or is declared with `#[cfg(test)]`.
fn is_test_code(file: &Path) -> bool {
    let mut modules = file.ancestors().take_while(|path| !path.join("Cargo.toml").exists());
    modules.any(|module| {
        let (Some(name), Some(dir)) = (module.file_stem(), module.parent()) else { return false };
        let declaration = format!("mod {};", name.display());
        let declares = |text: String| {
            text.split("#[cfg(test)]\n")
                .skip(1)
                .filter_map(|rest| rest.lines().next())
                .any(|line| line.ends_with(&declaration))
        };
        let parents = [dir.join("lib.rs"), dir.join("mod.rs"), dir.with_extension("rs")];
        name == "tests" || parents.iter().filter_map(|parent| std::fs::read_to_string(parent).ok()).any(declares)
    })
}

#[test]
fn libraries_do_not_return_strings_as_errors() {
    let mut found = Vec::new();
    for file in files_in(&["src", "raft", "actors", "zones"], &["rs"]) {
        let name = shown(&file);
        let text = read(&file);
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        if !name.starts_with("src/programs/") && error_types(code).into_iter().any(is_string) && !is_test_code(&file) {
            found.push(name);
        }
    }
    assert!(found.is_empty(), "use a `thiserror` enum instead of `String` or `&str` as an error in: {found:#?}");
}

#[test]
fn string_errors_are_recognized() {
    for (code, expected) in [
        ("fn f() -> Result<(), String>", true),
        ("Result<\n    BTreeMap<u8, (u8, u8)>,\n    String,\n>", true),
        ("Result<Box<dyn Fn() -> u8>, &'static str>", true),
        ("Result<Result<u8, String>, Error>", true),
        ("Ok::<_, String>(())", true),
        ("type Err = &'static str;", true),
        ("Result<BTreeMap<u8, String>, Error>", false),
        ("fn f(a: io::Result<String>, b: String)", false),
    ] {
        assert_eq!(error_types(code).into_iter().any(is_string), expected, "{code}");
    }
}
