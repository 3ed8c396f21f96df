//! Only readers of stored data name a release. For running programs, `PeerSchema` in `model` tells what a peer lacks.

use crate::sources::{read, rust_files, shown};

/// Parts of the paths of the files that read, describe or test what earlier releases have stored.
const READERS_OF_STORED_DATA: [&str; 17] = [
    // The data directory of a replica, its backups, and PostgreSQL.
    "raft/src/admin/backup_file.rs",
    "raft/src/security/pki_file.rs",
    "raft/src/storage/data_dir.rs",
    "raft/tests/it/authority.rs",
    "src/mesh/postgres-store/",
    // The records of tokens and members.
    "src/mesh/api-types/src/tokens.rs",
    "src/mesh/api-types/src/users.rs",
    "src/mesh/identity/src/token/member.rs",
    "src/security/join-server/src/records.rs",
    "src/security/join-server/src/revoke",
    // Stored policies, and the record that an installation was new.
    "src/mesh/xds/src/generators/envoy_builders/protected_headers.rs",
    "src/process/settings/src/table/runtime.rs",
    // The cache of a proxy, and the settings with which its machine has joined.
    "/cache/",
    "/joining/",
    "/join_flags.rs",
    "/service_flags.rs",
    // The examples below.
    "tests/tidy/tests/it/releases.rs",
];

/// Whether a line has a version of this project, in prose or in an identifier.
fn names_release(line: &str) -> bool {
    let line = line.to_lowercase();
    ["release", "kuma-cp", "kuma-dp", "kumactl"].into_iter().flat_map(|word| line.split(word).skip(1)).any(|rest| {
        let rest = rest.trim_start_matches(['s', '`', ' ', '_']);
        let rest = ["before ", "after ", "since "].into_iter().find_map(|word| rest.strip_prefix(word)).unwrap_or(rest);
        matches!(rest.as_bytes(), [b'0', b'.' | b'_', b'1'..=b'9', ..])
    })
}

#[test]
fn names_of_releases_are_recognized() {
    for (line, expected) in [
        ("/// Release 0.2 answers `null`.", true),
        ("// Releases before 0.4 cannot read it.", true),
        ("/// `kuma-dp` 0.2 lacks the flag.", true),
        ("let is_release_0_2 = true;", true),
        ("Since::Release0_3", true),
        ("/// The previous release reads it.", false),
        ("// Kuma 3.0 has released 0.5 of them.", false),
    ] {
        assert_eq!(names_release(line), expected, "{line}");
    }
}

#[test]
fn only_readers_of_stored_data_name_a_release() {
    let mut found = Vec::new();
    for file in rust_files() {
        let name = shown(&file);
        if !READERS_OF_STORED_DATA.iter().any(|reader| name.contains(reader)) {
            let text = read(&file);
            let lines = text.lines().zip(1..).filter(|(line, _)| names_release(line));
            found.extend(lines.map(|(_, number)| format!("{name}:{number}")));
        }
    }
    assert!(found.is_empty(), "only the previous release runs beside this one, and needs no name: {found:#?}");
}
