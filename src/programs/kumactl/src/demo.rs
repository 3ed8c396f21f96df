//! `install demo`: the two applications of Kuma's demo, a page that counts and the database where it keeps the count.

use clap::Args;
use serde_json::{Value, json};

/// The images of Kuma's demo, which are public.
const REDIS: &str = "redis@sha256:344e3945a0b431c8ff1eecd58c5573538126bd756f02fc7e218ddf1fc2546366";
const APPLICATION: &str = "kumahq/kuma-demo@sha256:9b11fb97144523cd5d5cc021445dd7f59d4b72bc49727fefbdf0d3f07a7dd5c1";

/// `install demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoFlags {
    /// name of the zone, which the application shows
    #[arg(long, default_value = "local")]
    zone: String,
    /// namespace of the applications
    #[arg(long, default_value = "kuma-demo")]
    namespace: String,
    /// for scripts that were written for Kuma: it changes nothing
    #[arg(long, hide = true)]
    system_namespace: Option<String>,
}

/// Prints the manifests.
pub(crate) fn print(flags: &DemoFlags) {
    if flags.system_namespace.is_some() {
        eprintln!("Warning: --system-namespace has no effect: the demo installs nothing there");
    }
    print!("{}", model::yaml::to_string_multiple(&manifests(&flags.namespace, &flags.zone)));
}

/// The objects of the demo.
pub(crate) fn manifests(namespace: &str, zone: &str) -> Vec<Value> {
    let redis = json!({
        "name": "redis",
        "image": REDIS,
        "ports": [{"name": "tcp", "containerPort": 6379}],
        "lifecycle": {
            "postStart": {"exec": {"command": ["/usr/local/bin/redis-cli", "set", "zone", zone]}},
            // Callers learn that it ends before it does.
            "preStop": {"exec": {"command": ["/bin/sleep", "30"]}},
        },
    });
    let application = json!({
        "name": "demo-app",
        "image": APPLICATION,
        "ports": [{"name": "http", "containerPort": 5000}],
        "env": [
            {"name": "REDIS_HOST", "value": format!("redis.{namespace}.svc.cluster.local")},
            {"name": "REDIS_PORT", "value": "6379"},
            {"name": "APP_VERSION", "value": "1.0"},
            {"name": "APP_COLOR", "value": "#efefef"},
        ],
    });
    vec![
        json!({"apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": namespace, "labels": {"kuma.io/sidecar-injection": "enabled"}}}),
        service(namespace, "redis", json!({"protocol": "TCP", "port": 6379})),
        service(namespace, "demo-app", json!({"protocol": "TCP", "port": 5000, "appProtocol": "http"})),
        deployment(namespace, "redis", &redis),
        deployment(namespace, "demo-app", &application),
    ]
}

fn service(namespace: &str, name: &str, port: Value) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace, "labels": {"app": name}},
        "spec": {"selector": {"app": name}, "ports": [port]},
    })
}

fn deployment(namespace: &str, name: &str, container: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "replicas": 1,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}},
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_is_in_the_namespace_and_the_application_finds_its_database() {
        let manifests = manifests("try", "east");
        let names =
            |manifest: &Value| format!("{} {}", manifest["kind"], manifest["metadata"]["name"]).replace('"', "");
        let listed: Vec<_> = manifests.iter().map(names).collect();
        let expected =
            ["Namespace try", "Service redis", "Service demo-app", "Deployment redis", "Deployment demo-app"];
        assert_eq!(listed, expected);
        assert!(manifests[1..].iter().all(|manifest| manifest["metadata"]["namespace"] == "try"));
        let container = |at: usize| &manifests[at]["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container(3)["lifecycle"]["postStart"]["exec"]["command"][3], "east");
        assert_eq!(container(4)["env"][0]["value"], "redis.try.svc.cluster.local");
    }
}
