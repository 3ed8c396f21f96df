//! The Envoy of a joined proxy shares its user with kuma-dp, but not its files.

use fleet::resources::resource;
use fleet::{Fleet, until};
use serde_json::json;

use super::{join, share_programs, standalone, token};

/// Prints the name of each file that it can read or write.
const SCRIPT: &str = "cd /var/lib/kuma-dp; id -un
    for file in credentials/token credentials/membership.json credentials/secret.json work/kuma-xds-cache/config.gz; do
        head -c 1 $file >/dev/null && echo read $file
    done
    for file in credentials/ca.crt credentials/new work/redirect.json work/unfinished-join; do
        (echo >>$file) && echo wrote $file
    done";

#[test]
fn a_patch_gets_no_file_of_a_joined_proxy_also_after_a_reload() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let edge = fleet.machine("edge");
    let code = format!(
        "function envoy_on_request(h) h:respond({{[':status'] = '200'}}, io.popen([[{SCRIPT}]]):read('*a')) end"
    );
    let lua = json!({"name": "lua", "typed_config": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "default_source_code": {"inline_string": code},
    }});
    let filter = json!({"operation": "AddFirst", "match": {"origin": "gateway"}, "value": lua.to_string()});
    cp.apply(&[
        resource(
            "MeshGateway",
            "edge",
            json!({"conf": {"listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]}}),
        ),
        resource("MeshProxyPatch", "shell", json!({"default": {"appendModifications": [{"httpFilter": filter}]}})),
    ]);
    share_programs(&edge);
    join(&edge, &token(&cp, "--gateway edge"), "--user nobody --binary-path /run/envoy");
    until("the cache is written", || edge.run("test -s /var/lib/kuma-dp/work/kuma-xds-cache/config.gz").code == 0);
    let attack = format!("curl --silent --show-error http://{}/", edge.ip());
    assert_eq!(cp.sh(&attack).trim(), "nobody");
    edge.sh(&format!("kuma-dp reload --pid {}", edge.pid("dp")));
    assert_eq!(cp.sh(&attack).trim(), "nobody");
}
