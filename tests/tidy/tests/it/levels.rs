//! Who may use whom, and what is absent from a crate.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::sources::{read, root, rust_files, shown};

/// The level of each crate and its directory. A crate uses crates of lower levels only.
const LEVELS: &[(&str, &str, u8)] = &[
    ("model", "src/mesh/model", 0),
    ("command-docs", "src/process/command-docs", 0),
    ("wire", "src/network/wire", 0),
    ("failover", "src/network/failover", 0),
    ("server", "src/network/server", 0),
    ("store", "src/mesh/store", 1),
    ("policy", "src/mesh/policy", 1),
    ("kuma-2", "src/mesh/kuma-2", 1),
    ("identity", "src/mesh/identity", 1),
    ("logging", "src/process/logging", 1),
    ("settings", "src/process/settings", 1),
    ("transparent-proxy", "src/network/transparent-proxy", 1),
    ("kubernetes-client", "src/kubernetes/client", 2),
    ("xds", "src/mesh/xds", 2),
    ("kubernetes-convert", "src/kubernetes/convert", 2),
    ("iptables", "src/network/iptables", 2),
    ("raft", "raft", 2),
    ("kubernetes-store", "src/kubernetes/store", 3),
    ("controllers", "src/mesh/controllers", 2),
    ("kubernetes-controllers", "src/kubernetes/controllers", 4),
    ("answers", "src/mesh/answers", 3),
    ("actors", "actors", 3),
    ("zones", "zones", 4),
    ("api", "src/api", 4),
    ("webhooks", "src/kubernetes/webhooks", 4),
    ("kuma-cp", "src/programs/kuma-cp", 5),
    ("kuma-dp", "src/programs/kuma-dp", 5),
    ("kuma-injector", "src/programs/kuma-injector", 5),
    ("kuma-cni", "src/programs/kuma-cni", 5),
    ("kumactl", "src/programs/kumactl", 5),
];

/// Crates that must not depend on these: by name of the dependency.
const ABSENT: &[(&str, &[&str])] = &[
    ("model", &["tokio", "rand", "envoy-types", "tonic", "axum", "reqwest"]),
    ("policy", &["tokio", "rand", "envoy-types", "tonic", "axum", "reqwest"]),
    ("kuma-2", &["tokio", "rand", "envoy-types", "tonic", "axum", "reqwest"]),
    ("xds", &["tokio", "rand", "tonic", "axum", "reqwest", "store", "xxhash-rust"]),
    ("answers", &["tokio", "rand", "tonic", "axum", "reqwest", "store"]),
    ("store", &["openraft", "sled", "axum", "envoy-types"]),
    ("kubernetes-client", &["model", "store", "axum"]),
    ("kubernetes-store", &["kube", "openraft", "sled", "axum"]),
    ("actors", &["axum", "openraft", "sled", "kubernetes-client"]),
    ("kubernetes-convert", &["tokio", "rand", "envoy-types", "openraft", "sled"]),
    ("webhooks", &["xds", "envoy-types"]),
    ("api", &["openraft", "sled", "actix"]),
    ("kumactl", &["store", "xds", "actors", "openraft"]),
    ("kuma-injector", &["store", "xds", "actors", "openraft", "envoy-types"]),
    ("kuma-cni", &["store", "xds", "actors", "openraft", "envoy-types"]),
    ("kuma-dp", &["store", "xds", "actors", "openraft", "envoy-types"]),
];

/// The dependencies that a crate's manifest names, those for tests aside.
fn dependencies(directory: &str) -> BTreeSet<String> {
    let manifest = read(&root().join(directory).join("Cargo.toml"));
    let section = manifest.split("\n[").find(|part| part.starts_with("dependencies]")).unwrap_or_default();
    section.lines().skip(1).filter_map(|line| line.split(['.', ' ', '=']).next()).map(str::to_owned).collect()
}

#[test]
fn crates_use_lower_levels_only() {
    let level: BTreeMap<_, _> = LEVELS.iter().map(|(name, _, level)| (*name, *level)).collect();
    let mut wrong = Vec::new();
    for (name, directory, own) in LEVELS {
        for dependency in dependencies(directory) {
            // Crates of one level may not know each other, but for `api`, which knows the head of `zones`.
            let is_neighbour = *name == "api" && dependency == "zones";
            if level.get(dependency.as_str()).is_some_and(|used| used >= own) && !is_neighbour {
                wrong.push(format!("{name} uses {dependency}"));
            }
        }
    }
    assert!(wrong.is_empty(), "against the levels: {wrong:#?}");
}

#[test]
fn what_a_crate_must_not_know_is_absent() {
    let mut wrong = Vec::new();
    for (name, absent) in ABSENT {
        let directory =
            LEVELS.iter().find(|(crate_name, ..)| crate_name == name).map_or("", |(_, directory, _)| directory);
        for dependency in dependencies(directory) {
            if absent.contains(&dependency.as_str()) {
                wrong.push(format!("{name} knows {dependency}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn pure_crates_read_no_clock_and_draw_no_number() {
    let banned = [
        "SystemTime::now",
        "Instant::now",
        "Timestamp::now",
        "thread_rng",
        " rand::",
        "(rand::",
        "std::fs::",
        "std::env::",
    ];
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
fn only_one_module_speaks_bincode_and_yaml() {
    let allowed = [("bincode::", "raft/src/format/codec"), ("serde_saphyr::", "src/mesh/model/src/yaml")];
    let exceptions = ["src/programs/kuma-dp/src", "src/programs/kuma-cp/src", "tests/"];
    let mut found = Vec::new();
    for file in rust_files() {
        let (path, text) = (shown(&file), read(&file));
        for (word, home) in allowed {
            let is_elsewhere = !path.starts_with(home) && !exceptions.iter().any(|e| path.starts_with(e));
            if is_elsewhere && text.lines().any(|line| line.contains(word) && !line.trim_start().starts_with("//")) {
                found.push(format!("{path} uses {word}"));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
