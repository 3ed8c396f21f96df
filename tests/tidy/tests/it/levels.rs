//! Who may use whom, and what is absent from a crate.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::sources::{files_in, read, root, rust_files, shown};

/// A row of the table of crates in `ARCHITECTURE.md`. A crate uses crates of lower levels only.
struct Crate {
    directory: String,
    level: u8,
}

/// The crates of the product, by name.
fn read_crates() -> BTreeMap<String, Crate> {
    let parse_row = |line: &str| {
        let mut cells = line.split('|').skip(1).map(str::trim);
        let level = cells.next()?.parse().ok()?;
        let directory = cells.next()?.trim_matches('`').to_owned();
        let manifest = read(&root().join(&directory).join("Cargo.toml"));
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = "))?.trim_matches('"').to_owned();
        Some((name, Crate { directory, level }))
    };
    read(&root().join("ARCHITECTURE.md")).lines().filter_map(parse_row).collect()
}

/// Crates that must not depend on these: by name of the dependency.
const ABSENT: &[(&str, &[&str])] = &[
    ("model", &["tokio", "rand", "envoy-types", "tonic", "axum", "reqwest"]),
    ("policy", &["tokio", "rand", "envoy-types", "tonic", "axum", "reqwest"]),
    ("convert-kuma-2", &["tokio", "rand", "envoy-types", "tonic", "axum", "reqwest"]),
    ("xds", &["tokio", "rand", "tonic", "axum", "reqwest", "store"]),
    ("analysis", &["tokio", "rand", "tonic", "axum", "reqwest", "store"]),
    ("store", &["openraft", "sled", "axum", "envoy-types"]),
    ("kubernetes-client", &["model", "store", "axum"]),
    ("kubernetes-store", &["kube", "openraft", "sled", "axum"]),
    ("actors", &["axum", "openraft", "sled", "kubernetes-client"]),
    ("kubernetes-convert", &["tokio", "rand", "envoy-types", "openraft", "sled"]),
    ("webhooks", &["xds", "envoy-types"]),
    ("history", &["axum", "http"]),
    ("join-server", &["axum", "http"]),
    ("api", &["openraft", "sled", "actix"]),
    ("api-types", &["tokio", "store", "xds", "analysis"]),
    ("status", &["axum", "http", "openraft", "sled"]),
    ("diagnostics", &["axum", "http", "openraft", "sled"]),
    ("kumactl", &["store", "xds", "actors", "openraft"]),
    ("kuma-injector", &["store", "xds", "actors", "openraft", "envoy-types"]),
    ("kuma-cni", &["store", "xds", "actors", "openraft", "envoy-types"]),
    ("kuma-dp", CONTROL_PLANE),
    ("dns-server", &["envoy-process", "envoy-types", "health"]),
    ("joining", &["envoy-types", "xds-relay", "reload"]),
    ("telemetry", &["control-plane-client", "envoy-types"]),
];

/// The crates of the running control plane, which `kuma-dp` and its libraries must not use.
const CONTROL_PLANE: &[&str] = &["store", "xds", "actors", "openraft"];

/// The dependencies that a crate's manifest names, those for tests aside.
fn dependencies(directory: &str) -> BTreeSet<String> {
    let manifest = read(&root().join(directory).join("Cargo.toml"));
    let section = manifest.split("\n[").find(|part| part.starts_with("dependencies]")).unwrap_or_default();
    section.lines().skip(1).filter_map(|line| line.split(['.', ' ', '=']).next()).map(str::to_owned).collect()
}

#[test]
fn every_crate_of_the_product_has_a_level() {
    let listed: BTreeSet<_> = read_crates().into_values().map(|row| format!("{}/Cargo.toml", row.directory)).collect();
    let files = files_in(&["src", "raft", "actors", "zones"], &["toml"]);
    let found: BTreeSet<_> = files.iter().filter(|file| file.ends_with("Cargo.toml")).map(|file| shown(file)).collect();
    assert_eq!(listed, found, "the table of crates in ARCHITECTURE.md");
}

#[test]
fn crates_use_lower_levels_only() {
    let crates = read_crates();
    let mut wrong = Vec::new();
    for (name, user) in &crates {
        for dependency in dependencies(&user.directory) {
            if crates.get(&dependency).is_some_and(|used| used.level >= user.level) {
                wrong.push(format!("{name} uses {dependency}"));
            }
        }
    }
    assert!(wrong.is_empty(), "against the levels in ARCHITECTURE.md: {wrong:#?}");
}

/// The groups of crates, lowest first. A crate uses only its own group and those before it.
const GROUPS: [&[&str]; 8] = [
    &["src/mesh/", "src/network/", "src/process/"],
    &["src/security/"],
    &["actors", "raft", "zones"],
    &["src/kubernetes/"],
    &["src/operations/"],
    &["src/api"],
    &["src/agent/"],
    &["src/programs/"],
];

#[test]
fn no_dependency_between_groups_runs_upwards() {
    let crates = read_crates();
    let find_group = |row: &Crate| {
        let group = GROUPS.iter().position(|starts| starts.iter().any(|start| row.directory.starts_with(start)));
        group.unwrap_or_else(|| panic!("{} is in no group", row.directory))
    };
    for (name, user) in &crates {
        for dependency in dependencies(&user.directory) {
            let is_upwards = crates.get(&dependency).is_some_and(|used| find_group(used) > find_group(user));
            assert!(!is_upwards, "{name} uses {dependency}, which is in a higher group");
        }
    }
}

#[test]
fn what_a_crate_must_not_know_is_absent() {
    let crates = read_crates();
    let mut wrong = Vec::new();
    let of_agent = crates.iter().filter(|(_, row)| row.directory.starts_with("src/agent/"));
    let of_agent = of_agent.map(|(name, _)| (name.as_str(), CONTROL_PLANE));
    for (name, absent) in ABSENT.iter().copied().chain(of_agent) {
        for dependency in dependencies(&crates[name].directory) {
            if absent.contains(&dependency.as_str()) {
                wrong.push(format!("{name} knows {dependency}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn pure_crates_read_no_clock_and_draw_no_number() {
    let banned = ["clock::now", "Instant::now", "thread_rng", " rand::", "(rand::", "std::fs::", "std::env::"];
    let mut found = Vec::new();
    for file in rust_files() {
        let path = shown(&file);
        let is_pure = ["src/mesh/model/src", "src/mesh/policy/src", "src/mesh/xds/src", "src/kubernetes/convert/src"]
            .iter()
            .any(|pure| path.starts_with(pure));
        if !is_pure || is_for_tests(&file) {
            continue;
        }
        let text = read(&file);
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (i, line) in code.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//")) {
            if let Some(word) = banned.iter().find(|word| line.contains(**word)) {
                found.push(format!("{path}:{}: {word}", i + 1));
            }
        }
    }
    assert!(found.is_empty(), "what a pure crate needs of the world is passed in: {found:#?}");
}

/// Whether a file is compiled into tests only.
fn is_for_tests(file: &Path) -> bool {
    let path = shown(file);
    path.contains("/tests/") || path.ends_with("/tests.rs") || path.contains("/testing/") || path.contains("/examples/")
}

#[test]
fn only_one_module_speaks_each_format() {
    let allowed = [
        ("bincode::", "raft/src/format/codec"),
        ("granit_parser::", "src/mesh/model/src/yaml"),
        ("serde_saphyr::", "tests/"),
        ("encoding_rs::", "src/process/text-files"),
        ("use pem::", "src/process/pem-blocks"),
        ("PemObject", "src/process/pem-blocks"),
    ];
    let mut found = Vec::new();
    for file in rust_files() {
        let path = shown(&file);
        let text = read(&file);
        for (word, home) in allowed {
            let is_elsewhere = !path.starts_with(home) && !path.starts_with("tests/") && !is_for_tests(&file);
            if is_elsewhere && text.lines().any(|line| line.contains(word) && !line.trim_start().starts_with("//")) {
                found.push(format!("{path} uses {word}"));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

/// Versions and the keys of shared parts need a hash whose collisions nobody can construct.
#[test]
fn xds_does_not_use_xxhash() {
    let manifests = files_in(&["src/mesh/xds"], &["toml"]);
    assert!(!std::fs::read_to_string(&manifests[0]).unwrap().contains("xxhash"));
}
