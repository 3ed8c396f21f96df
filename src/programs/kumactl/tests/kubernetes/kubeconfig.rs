//! Commands that use the kubeconfig. Port-forwards need a node, and are tested in `tests/kubernetes/nodes`.

use std::process::Command;

use http::Method;
use serde_json::{Value, json};
use test_cluster::TestCluster;

#[tokio::test]
async fn kumactl_acts_as_the_user_of_the_kubeconfig() {
    let Some(cluster) = TestCluster::start_or_skip().await else { return };
    let home = tempfile::tempdir().unwrap();
    let file = |name| cluster.directory().join(name);
    let admin = model::yaml::read(&std::fs::read_to_string(cluster.kubeconfig().unwrap()).unwrap()).unwrap();
    let mut other = admin.clone();
    other["users"][0]["user"] = json!({"client-certificate": file("user.crt"), "client-key": file("user.key")});
    for (config, arguments, error) in [
        (&admin, "connect --context typo", "kubectl config get-contexts"),
        (&admin, "connect --context test -n mesh", "the namespace mesh of the context test has no control plane"),
        (&other, "connect", "User \"certificate-user\" cannot list"),
        (&other, "install crds --apply", "forbidden"),
        (&admin, "install crds --apply", ""),
    ] {
        let kubeconfig = home.path().join("kubeconfig");
        std::fs::write(&kubeconfig, config.to_string()).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_kumactl"));
        command.env_clear().env("HOME", home.path()).env("KUBECONFIG", kubeconfig).args(arguments.split(' '));
        let output = command.output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() == error.is_empty() && printed.contains(error), "{arguments}: {printed}");
    }
    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshes.kuma.io";
    cluster.request(Method::GET, path, &Value::Null).await.unwrap();
}
