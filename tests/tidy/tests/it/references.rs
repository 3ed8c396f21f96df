//! Whatever a resource makes the control plane read stands in one list, by which rights are checked.

use crate::sources::{read, root, rust_files, shown};

#[test]
fn every_field_that_the_control_plane_reads_a_value_for_is_listed() {
    let list = read(&root().join("src/mesh/model/src/kinds/references.rs"));
    let mut fields = 0;
    for file in rust_files().iter().filter(|file| shown(file).starts_with("src/mesh/model/src/kinds/")) {
        for line in read(file).lines().filter(|line| line.contains(": Option<SecureDataSource>")) {
            let field = line.trim().trim_start_matches("pub ").split(':').next().unwrap_or_default().to_owned();
            assert!(
                list.contains(&format!(".{field}.as_ref()")),
                "{}: references.rs does not name {field}",
                shown(file)
            );
            fields += 1;
        }
    }
    assert!(fields >= 5, "{fields} fields");
}

#[test]
fn all_http_clients_start_from_the_same_rules() {
    let files = rust_files().into_iter().filter(|file| {
        let path = shown(file);
        let is_product = ["src/", "actors/", "raft/", "zones/"].iter().any(|start| path.starts_with(start));
        let text = read(file);
        is_product && !path.contains("/tests/") && text.contains("reqwest") && text.contains("Client::builder()")
    });
    assert_eq!(Vec::from_iter(files.map(|file| shown(&file))), ["src/network/http-client/src/lib.rs"]);
}

#[test]
fn the_control_plane_has_only_known_http_clients() {
    // Another one must be as strict as `direct_admin`: no redirects, bounded answers, deadlines.
    let control_plane = [
        "src/api/src",
        "src/mesh",
        "src/security",
        "src/operations",
        "src/programs/kuma-cp/src",
        "actors/src",
        "raft/src",
        "zones/src",
    ];
    let clients = rust_files().into_iter().filter(|file| {
        let path = shown(file);
        control_plane.iter().any(|part| path.starts_with(part)) && read(file).contains("http_client::connect")
    });
    let clients: Vec<_> = clients.map(|file| shown(&file)).collect();
    // `kuma-cp import` is a command of the administrator, who chooses its server.
    let admin = "src/operations/diagnostics/src/envoy_admin/direct_admin.rs";
    let import = "src/programs/kuma-cp/src/import/kuma_api.rs";
    assert_eq!(
        clients,
        [
            "src/operations/acme/src/transport.rs",
            admin,
            "src/operations/findings/src/notify/receiver.rs",
            import,
            "src/programs/kuma-cp/src/peers/tls.rs",
            "src/security/oidc/src/provider.rs",
            "src/security/vault/src/api/client.rs"
        ]
    );
}
