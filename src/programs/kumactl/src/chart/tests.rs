//! What the chart makes of values.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use clap::Parser;
use model::crd;
use serde_json::{Value, json};

use super::flags::ControlPlaneFlags;
use super::{files, manifests, values};

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    flags: ControlPlaneFlags,
}

fn render(args: &[&str]) -> Result<Vec<Value>, String> {
    let line = Line::try_parse_from(["x"].iter().chain(args)).map_err(|error| error.to_string())?;
    let values = line.flags.chart_values().map_err(|error| format!("{error:#}"))?;
    manifests::render(&line.flags.namespace, &values).map_err(|error| format!("{error:#}"))
}

fn named<'a>(manifests: &'a [Value], kind: &str, name: &str) -> &'a Value {
    let found = manifests.iter().find(|manifest| manifest["kind"] == kind && manifest["metadata"]["name"] == name);
    found.unwrap_or_else(|| panic!("no {kind} {name}"))
}

fn names(manifests: &[Value]) -> BTreeSet<String> {
    let name = |manifest: &Value| format!("{} {}", manifest["kind"], manifest["metadata"]["name"]).replace('"', "");
    manifests.iter().map(name).collect()
}

#[test]
fn all_files_of_the_chart_are_embedded() {
    let directory = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/charts/kuma/templates");
    let there = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let is_for_helm = |name: &String| name.starts_with("pre-") || name.starts_with("post-") || name == "NOTES.txt";
    let there: BTreeSet<_> = there.filter(|name| !is_for_helm(name)).collect();
    let embedded = files::PARTIALS.iter().chain(files::MANIFESTS).map(|(name, _)| (*name).to_owned());
    assert_eq!(there, embedded.collect());
}

#[test]
fn the_chart_knows_all_resources() {
    let manifests = render(&[]).unwrap();
    let rules = &named(&manifests, "ClusterRole", "kuma-control-plane")["rules"];
    let of_kuma = rules.as_array().unwrap().iter().find(|rule| rule["apiGroups"] == json!(["kuma.io"])).unwrap();
    let known = crd::definitions().into_iter().map(|definition| definition["spec"]["names"]["plural"].clone());
    assert_eq!(of_kuma["resources"], known.collect::<Value>());
    let statuses =
        crd::kinds().filter(|kind| kind.is_policy).map(|kind| json!(format!("{}/status", crd::plural(kind))));
    let granted = rules.as_array().unwrap().iter().filter_map(|rule| rule["resources"].as_array()).flatten();
    let missing: Vec<_> = statuses.filter(|status| !granted.clone().any(|it| it == status)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// `UPDATE_EXPECT=1 ./test.sh crd_reference_is_current` rewrites the file.
#[test]
fn crd_reference_is_current() {
    let expected = expect_test::expect_file!["../../../../../deploy/charts/kuma/crds/kuma.io.yaml"];
    expected.assert_eq(&model::yaml::to_string_multiple(&crd::definitions()));
}

#[test]
fn what_is_installed_by_default() {
    let expected = "ClusterRole kuma-control-plane
ClusterRole kuma-control-plane-gateways
ClusterRole kuma-control-plane-workloads
ClusterRoleBinding kuma-control-plane
ClusterRoleBinding kuma-control-plane-workloads
ConfigMap kuma-control-plane-config
ConfigMap kuma-transparent-proxy-config
Deployment kuma-control-plane
MutatingWebhookConfiguration kuma-admission-mutating-webhook-configuration
Namespace kuma-system
PodDisruptionBudget kuma-control-plane
Role kuma-control-plane
RoleBinding kuma-control-plane
RoleBinding kuma-control-plane-gateways
Service kuma-control-plane
ServiceAccount kuma-control-plane
ValidatingWebhookConfiguration kuma-validating-webhook-configuration";
    let manifests = render(&[]).unwrap();
    assert_eq!(names(&manifests).into_iter().collect::<Vec<_>>().join("\n"), expected);
}

#[test]
fn values_add_what_they_ask_for() {
    for (args, expected) in [
        ("--set injector.enabled=true", vec!["Deployment kuma-injector", "Service kuma-injector"]),
        (
            "--set meshes[0].name=default,meshes[0].ingress.enabled=true",
            vec!["Deployment kuma-default-ingress", "Service kuma-default-ingress"],
        ),
        ("--set controlPlane.autoscaling.enabled=true", vec!["HorizontalPodAutoscaler kuma-control-plane"]),
        ("--set controlPlane.ingress.enabled=true", vec!["Ingress kuma-control-plane"]),
        ("--set controlPlane.serviceMonitor.enabled=true", vec!["ServiceMonitor kuma-control-plane"]),
        ("--set controlPlane.tls.general.certManager.enabled=true", vec!["Certificate kuma-tls-cert"]),
        ("--set namespaceAllowList={a,b}", vec!["RoleBinding kuma-control-plane-workloads"]),
        ("--cni-enabled --cni-chained=false", vec!["DaemonSet kuma-cni-node", "ClusterRoleBinding kuma-cni"]),
        (
            "--set controlPlane.environment=universal,controlPlane.envVars.KUMA_STORE_POSTGRES_HOST=db --mode global",
            vec!["Deployment kuma-control-plane"],
        ),
        ("--set nameOverride=mesh", vec!["Deployment mesh-control-plane"]),
        (
            "--set controlPlane.environment=universal --mode global --tls-general-secret a --set controlPlane.raft.secretName=b",
            vec!["StatefulSet kuma-control-plane", "Service kuma-control-plane-replicas"],
        ),
    ] {
        let manifests = render(&args.split(' ').collect::<Vec<_>>()).unwrap_or_else(|error| panic!("{args}: {error}"));
        let names = names(&manifests);
        assert!(expected.iter().all(|name| names.contains(*name)), "{args}: {names:#?}");
    }
}

#[test]
fn the_tls_mode_of_postgres_applies_unless_it_would_weaken_the_configuration() {
    let config = "controlPlane.config=store:\n  postgres:\n    tls:\n      mode: verifyNone";
    for (values, expected) in [
        (&[][..], Some("prefer")),
        (&["postgres.tls.mode=disable"], Some("disable")),
        (&[config], None),
        (&[config, "postgres.tls.mode=disable"], None),
    ] {
        let postgres = "controlPlane.environment=universal,controlPlane.envVars.KUMA_STORE_POSTGRES_HOST=db";
        let args: Vec<_> = [postgres].iter().chain(values).flat_map(|value| ["--set", *value]).collect();
        let manifests = render(&args).unwrap();
        let pod = &named(&manifests, "Deployment", "kuma-control-plane")["spec"]["template"]["spec"];
        let variables = pod["containers"][0]["env"].as_array().unwrap();
        let mode = variables.iter().find(|variable| variable["name"] == "KUMA_STORE_POSTGRES_TLS_MODE");
        assert_eq!(mode.and_then(|variable| variable["value"].as_str()), expected, "{values:?}");
    }
}

/// The control plane reads resources of all namespaces. One that nobody checked could say that it is another's.
#[test]
fn resources_are_checked_in_all_namespaces() {
    for args in [&[][..], &["--set", "namespaceAllowList={a,b}"]] {
        let manifests = render(args).unwrap();
        let webhooks = manifests.iter().filter_map(|manifest| manifest["webhooks"].as_array()).flatten();
        let of_kuma: Vec<_> =
            webhooks.filter(|webhook| webhook["rules"][0]["apiGroups"] == json!(["kuma.io"])).collect();
        assert_eq!(of_kuma.len(), 3);
        for webhook in of_kuma {
            assert_eq!((&webhook["namespaceSelector"], &webhook["failurePolicy"]), (&Value::Null, &json!("Fail")));
        }
    }
}

#[test]
fn the_zone_token_is_read_from_its_secret() {
    let manifests = json!(render(&["--set", "controlPlane.zoneToken.secretName=east"]).unwrap()).to_string();
    for part in [
        r#"KDS_AUTH_TOKEN_PATH","value":"/var/run/secrets/kuma.io/zone-token/token""#,
        r#""mountPath":"/var/run/secrets/kuma.io/zone-token""#,
        r#""secretName":"east""#,
    ] {
        assert!(manifests.contains(part), "{part}");
    }
}

#[test]
fn the_control_plane_knows_the_allowed_namespaces() {
    let manifests = json!(render(&["--set", "namespaceAllowList={a,b}"]).unwrap()).to_string();
    assert!(manifests.contains(r#""name":"KUMA_RUNTIME_KUBERNETES_NAMESPACE_ALLOW_LIST","value":"a,b""#));
}

#[test]
fn values_that_cannot_work_are_refused() {
    let lines = [
        "--mode sideways",
        "--mode standalone",
        "--set ingress.enabled=true",
        "--mode global",
        "--kds-global-address x:1 --zone a",
        "--kds-global-address grpcs://x:1",
        "--tls-general-secret a",
        "--set controlPlane.environment=universal,controlPlane.autoscaling.enabled=true --mode global",
        "--set meshes[0].ingress.enabled=true",
        "--set a",
        "--env-var A",
        "--values /nothing",
    ];
    crate::testing::check_text(
        "chart_errors",
        &lines
            .map(|args| format!("{args}\n  {}\n", render(&args.split(' ').collect::<Vec<_>>()).unwrap_err()))
            .concat(),
    );
}

#[test]
fn values_without_effect_get_a_warning() {
    let warnings = |setting: &str| {
        manifests::warnings(&values::read(&[], &json!({}), &[setting.to_owned()]).unwrap()).unwrap().concat()
    };
    assert_eq!(warnings("controlPlane.envVars.A=1,cni.image.registry=a,cni.resources.limits.cpu=1"), "");
    let mut all =
        json!({"global": {"image": {}}, "transparentProxy": {"configMap": {"config": transparent_proxy::defaults()}}});
    assert_eq!(manifests::warnings(&all).unwrap().concat(), "");
    all["global"]["image"]["registry"] = "docker.io/kumahq".into();
    crate::testing::check_text("chart_registry_warning", &manifests::warnings(&all).unwrap().concat());
    let settings = [
        "controlPlane.replica=3",
        "meshes[0].ingress.enable=true",
        "egress.replicas=2",
        "cni.enabled=true",
        "postgres.host=a",
    ];
    crate::testing::check_text(
        "chart_warnings",
        &settings.map(|setting| format!("{setting}\n  {}\n", warnings(setting))).concat(),
    );
}

/// The repositories of all containers, also of those that the control plane injects.
fn images(value: &Value) -> BTreeSet<String> {
    let is_variable = value["name"].as_str().is_some_and(|name| name.ends_with("_IMAGE"));
    let own =
        value[if is_variable { "value" } else { "image" }].as_str().and_then(|image| image.split([':', '@']).next());
    let children =
        value.as_array().into_iter().flatten().chain(value.as_object().into_iter().flat_map(|it| it.values()));
    children.flat_map(images).chain(own.map(str::to_owned)).collect()
}

#[test]
fn the_docs_list_all_images() {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let all = "global.image.registry=ours,cni.enabled=true,injector.enabled=true,meshes[0].name=a,meshes[0].ingress.enabled=true,meshes[0].egress.enabled=true";
    let data = json!({"Values": values::read(&[], &json!({}), &[all.to_owned()]).unwrap(),
        "Release": {"Name": "a", "Namespace": "a", "Service": "Helm"}, "Chart": {"Name": "a", "Version": "1", "AppVersion": "1"}});
    let mut needed = BTreeSet::new();
    // From the directory, because kumactl does not embed the hooks.
    for path in fs::read_dir(root.join("deploy/charts/kuma/templates")).unwrap().map(|entry| entry.unwrap().path()) {
        if path.extension().is_some_and(|extension| extension == "yaml") {
            let text = super::templates::render("template", &fs::read_to_string(path).unwrap(), &data).unwrap();
            needed.extend(images(&json!(model::yaml::read_all(&text).unwrap())));
        }
    }
    let docs = fs::read_to_string(root.join("docs/install/kubernetes.md")).unwrap();
    let section = docs.split("\n## ").find(|section| section.starts_with("Images")).unwrap();
    let listed =
        section.lines().filter_map(|line| Some(format!("ours/{}", line.strip_prefix("| `")?.split_once('`')?.0)));
    assert_eq!(needed, listed.collect());
    for image in images(&json!(crate::demo::manifests("a", "a"))) {
        assert!(section.contains(&format!("`{image}`")), "{image}");
    }
}

#[test]
fn the_cni_directories_follow_the_mode() {
    for (flag, expected) in [
        ("--cni-chained", ["/opt/cni/bin", "/etc/cni/net.d"]),
        ("--cni-chained=false", ["/var/lib/cni/bin", "/etc/cni/multus/net.d"]),
        ("--set=cni.chained=true,cni.binDir=/a", ["/a", "/etc/cni/net.d"]),
    ] {
        let manifests = render(&["--cni-enabled", flag]).unwrap();
        let volumes = &named(&manifests, "DaemonSet", "kuma-cni-node")["spec"]["template"]["spec"]["volumes"];
        assert_eq!([0, 1].map(|i| volumes[i]["hostPath"]["path"].as_str().unwrap()), expected);
    }
}

/// The rules of Kubernetes' Pod Security Standards at the level `restricted`.
#[test]
fn pods_may_run_where_pods_are_restricted() {
    let manifests = render(&["--set", "injector.enabled=true"]).unwrap();
    let mut pods = 0;
    for manifest in manifests.iter().filter(|manifest| manifest["kind"] == "Deployment") {
        let pod = &manifest["spec"]["template"]["spec"];
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
        for container in pod["containers"].as_array().unwrap() {
            let context = &container["securityContext"];
            assert_eq!(
                (&context["allowPrivilegeEscalation"], &context["capabilities"]["drop"]),
                (&json!(false), &json!(["ALL"]))
            );
        }
        pods += 1;
    }
    assert_eq!(pods, 2);
}

#[test]
fn variables_of_users_win_and_stand_there_once() {
    let manifests = render(&["--env-var", "KUMA_MODE=other", "--env-var", "OWN=1", "--zone", "0123"]).unwrap();
    let env =
        &named(&manifests, "Deployment", "kuma-control-plane")["spec"]["template"]["spec"]["containers"][0]["env"];
    let of = |name: &str| {
        let found: Vec<_> = env.as_array().unwrap().iter().filter(|variable| variable["name"] == name).collect();
        assert_eq!(found.len(), 1, "{name}");
        found[0]["value"].clone()
    };
    assert_eq!(
        (of("KUMA_MODE"), of("OWN"), of("KUMA_MULTIZONE_ZONE_NAME")),
        ("other".into(), "1".into(), "0123".into())
    );
}

#[test]
fn single_settings_are_read_as_helm_reads_them() {
    let set = |setting: &str| values::read(&[], &json!({}), &[setting.to_owned()]).map_err(|error| error.to_string());
    for (setting, path, expected) in [
        ("a.b=1,c=x", "/a/b", json!(1)),
        ("a.b=1,c=x", "/c", json!("x")),
        ("a=007", "/a", json!("007")),
        ("a=true", "/a", json!(true)),
        ("a={1,b}", "/a", json!([1, "b"])),
        ("a={}", "/a", json!([])),
        (r"a.b\.c=1\,2", "/a/b.c", json!("1,2")),
        ("a[1].b=x", "/a", json!([null, {"b": "x"}])),
        ("meshes[0].name=a", "/meshes", json!([{"name": "a"}])),
    ] {
        assert_eq!(set(setting).unwrap().pointer(path), Some(&expected), "{setting}");
    }
    assert!(set("a[9999999999]=1").unwrap_err().contains("expected an index"));
}

/// Helm renders the same objects as `kumactl install`.
#[test]
fn helm_makes_the_same_of_the_chart() {
    if !test_support::has_program("helm") {
        return;
    }
    let chart = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/charts/kuma");
    for settings in [
        "",
        "injector.enabled=true,namespaceAllowList={a,b},controlPlane.podAnnotations.a=1",
        "meshes[0].name=default,meshes[0].ingress.enabled=true,meshes[0].egress.enabled=true,meshes[0].egress.hpa.enabled=true",
        "controlPlane.autoscaling.enabled=true,controlPlane.ingress.enabled=true,controlPlane.serviceMonitor.enabled=true",
        "controlPlane.tls.general.certManager.enabled=true,nameOverride=mesh,controlPlane.envVars.A=1,controlPlane.zone=east",
        "cni.enabled=true,cni.chained=true,meshes[0].name=a,meshes[0].egress.enabled=true,zoneProxyImage.registry=b",
        "gateways.namespaces={a,b},networkPolicies.enabled=true,networkPolicies.namespaces={a},controlPlane.machineService.enabled=true",
        "gateways.namespaces={*},controlPlane.protocolFromPortName=false",
        "cni.enabled=true,cni.podAnnotations.a=1,cni.affinity.nodeAffinity.a=1",
        "controlPlane.environment=universal,controlPlane.mode=global,controlPlane.replicas=3,controlPlane.raft.secretName=a,controlPlane.tls.general.secretName=b",
        "controlPlane.environment=universal,controlPlane.envVars.KUMA_STORE_POSTGRES_HOST=db,postgres.tls.mode=verifyFull,postgres.tls.caSecretName=ca,postgres.tls.secretName=client",
        "controlPlane.tls.kdsZoneClient.create=true,controlPlane.tls.kdsZoneClient.cert=x,controlPlane.hostNetwork=true,global.image.registry=a/b",
    ] {
        let output = std::process::Command::new("helm")
            .args(["template", "kuma", "--namespace=kuma-system", "--no-hooks", "--set", settings])
            .arg(&chart)
            .output()
            .unwrap();
        assert!(output.status.success(), "{settings}: {}", String::from_utf8_lossy(&output.stderr));
        let theirs = model::yaml::read_all(&String::from_utf8(output.stdout).unwrap()).unwrap();
        let mut theirs: Vec<_> = theirs.into_iter().flat_map(manifests::items).collect();
        theirs.iter_mut().for_each(manifests::forget_helm);
        let ours = if settings.is_empty() { render(&[]) } else { render(&["--set", settings]) }.unwrap();
        let by_name = |manifests: Vec<Value>| {
            let key = |manifest: &Value| format!("{} {}", manifest["kind"], manifest["metadata"]["name"]);
            manifests
                .into_iter()
                .map(|manifest| (key(&manifest), manifest))
                .collect::<std::collections::BTreeMap<_, _>>()
        };
        let mut ours = by_name(ours);
        let theirs = by_name(theirs);
        ours.remove("\"Namespace\" \"kuma-system\"");
        for (name, manifest) in &theirs {
            assert_eq!(ours.remove(name).as_ref(), Some(manifest), "{settings}: {name}");
        }
        assert!(ours.is_empty(), "{settings}: not of Helm: {:?}", ours.keys());
    }
}
