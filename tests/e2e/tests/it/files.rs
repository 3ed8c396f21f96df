//! Each kind of file, in each form in which people save it, gives the result of the clean file or a message with the cause.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Process, Sandbox, free_ports};
use serde_json::json;
use tokio::process::Command;

use crate::kumactl::Kumactl;
use crate::world::SOON;

type Save = fn(&str) -> Vec<u8>;

/// How editors and shells save any text.
const ENCODINGS: [(&str, Save); 5] = [
    ("a byte order mark", |text| format!("\u{feff}{text}").into()),
    ("CRLF", |text| text.replace('\n', "\r\n").into()),
    ("spaces and empty lines at the end", |text| format!("{} \n\n", text.replace('\n', " \n")).into()),
    ("UTF-16BE", |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect()),
    ("PowerShell", save_with_powershell),
];

/// How people and tools write one YAML document.
const NOTATIONS: [(&str, Save); 3] = [
    ("a directive", |text| format!("%YAML 1.2\n---\n{text}...\n").into()),
    ("separators", |text| format!("---\n# Source: a\n--------\n{text}---\n").into()),
    ("JSON", |text| format!("{:#}", model::yaml::read(text).expect("the clean file is YAML")).into()),
];

/// Forms of a YAML document that are refused, and the cause that the message names.
const FAULTS: [(Save, &str); 3] = [
    (|text| [b"# ok\n# Z\xfcrich\n", text.as_bytes()].concat(), "line 2 is not valid UTF-8: save the file as UTF-8"),
    (|text| format!("{text}{text}").into(), "duplicate key"),
    (|text| text.replace("\n  ", "\n\t").into(), "tab"),
];

const TIMEOUT: &str = "type: MeshTimeout\nmesh: default\nname: a\nlabels: {version: 1.10}\nspec:\n  to:\n  - \
                       targetRef: {kind: Mesh}\n    default: {idleTimeout: 1h}\n";

fn save_with_powershell(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Runs a command line in the sandbox with the file `in`. Returns whether it succeeded, and all that it printed.
async fn run(sandbox: &Sandbox, line: &str, file: &[u8]) -> Result<(bool, String)> {
    std::fs::write(sandbox.dir().join("in"), file)?;
    let programs = sandbox.bin("kumactl").parent().map(Path::to_owned).context("no directory")?;
    let path = format!("{}:{}", programs.display(), std::env::var("PATH")?);
    let mut shell = Command::new("sh");
    shell.args(["-c", line]).current_dir(sandbox.dir()).env("PATH", path).env("HOME", sandbox.dir());
    let output = shell.output().await?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    // `join` chooses the first admin port that other tests leave free.
    let lines = printed.split_inclusive('\n').filter(|line| !line.starts_with("    port: 99"));
    Ok((output.status.success(), lines.collect()))
}

async fn expect_same(sandbox: &Sandbox, line: &str, clean: &str, shown: &str, forms: &[(&str, Save)]) -> Result<()> {
    let expected = run(sandbox, line, clean.as_bytes()).await?;
    ensure!(expected.0 && expected.1.contains(shown), "{line}: {expected:?}");
    for (form, save) in forms {
        assert_eq!(run(sandbox, line, &save(clean)).await?, expected, "{line}, with {form}");
    }
    Ok(())
}

#[tokio::test]
async fn each_yaml_file_is_read_in_each_form() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(sandbox, "cp", ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl::for_control_plane(sandbox, &control_plane).await?;
    let (_, printed, _) = kumactl.run(&["generate", "join-token", "--workload=db"], "").await?;
    let token = printed.split_whitespace().skip_while(|word| *word != "join").nth(1).context("no token")?;
    let join = format!(
        "KUMA_DATAPLANE_RUNTIME_BINARY_PATH={} kuma-dp join {token} --dry-run --foreground --name db --state-dir db \
         --address 127.0.0.1 --dataplane-file in",
        sandbox.envoy().display()
    );
    let [port, service_port] = free_ports()?;
    let service = format!("networking:\n  inbound:\n  - {{port: {port}, servicePort: {service_port}}}\n");
    let contexts = "controlPlanes:\n- name: no\n  coordinates: {apiServer: {url: 'http://a:1'}}\n";
    for (line, clean, shown) in [
        ("kumactl apply --dry-run -f in", &*TIMEOUT.replace("1.10", "v1"), "version: v1"),
        ("kumactl convert -f - <in", &TIMEOUT.replace("1.10", "v1"), "idleTimeout: 1h"),
        ("kumactl convert --values in", "controlPlane:\n  replicas: 3\n", "replicas: 3"),
        ("kumactl --config-file in config view", &contexts.replace("no", "east"), "name: east"),
        (
            "kumactl install transparent-proxy --dry-run --kuma-dp-user nobody --config in",
            "redirect:\n  inbound: {port: 7}\n",
            "--to-ports 7",
        ),
        ("kuma-cp validate -c in", "reports:\n  enabled: true\n", "reports.enabled has no effect"),
        (&join, &service, &port.to_string()),
    ] {
        expect_same(sandbox, line, clean, shown, &[&ENCODINGS[..], &NOTATIONS].concat()).await?;
        for (save, cause) in FAULTS {
            let (is_read, message) = run(sandbox, line, &save(clean)).await?;
            ensure!(!is_read && message.contains(cause), "{line}: expected {cause}: {message}");
        }
    }
    expect_same(sandbox, "kumactl apply --dry-run -f in", TIMEOUT, "version: \"1.10\"", &[]).await?;
    expect_same(sandbox, "kumactl --config-file in config view", contexts, "name: \"no\"", &[]).await
}

#[tokio::test]
async fn each_credential_is_read_in_each_encoding() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(sandbox, "cp", ControlPlaneSettings::default()).await?;
    let ca = std::fs::read_to_string(control_plane.ca_file())?;
    let user = json!({"name": "ada", "groups": ["mesh-system:admin"], "validFor": "1h"});
    let token = control_plane.token("user", &user).await? + "\n";
    std::fs::write(sandbox.dir().join("token"), &token)?;
    std::fs::write(sandbox.dir().join("ca"), &ca)?;
    let (_, key) = run(sandbox, "kumactl generate signing-key --format pem", b"").await?;
    let call = |ca: &str, token: &str| {
        let address = control_plane.api_tls_address();
        format!(
            "export KUMACTL_TOKEN_FILE={token}; kumactl config control-planes add --name a --overwrite \
             --address https://{address} --ca-cert-file {ca} >/dev/null && kumactl get meshes -o json"
        )
    };
    for (line, clean, shown) in [
        (&*call("in", "token"), &ca, "default"),
        (&call("ca", "in"), &token, "default"),
        ("kumactl generate public-key --signing-key-path in", &key, "BEGIN RSA PUBLIC KEY"),
    ] {
        expect_same(sandbox, line, clean, shown, &ENCODINGS).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_proxy_runs_with_files_from_powershell() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(sandbox, "cp", ControlPlaneSettings::default()).await?;
    let [port, readiness_port] = free_ports()?;
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: no\nlabels: {{kuma.io/workload: db, version: 1.10}}\n\
         networking: {{address: 127.0.0.1, inbound: [{{port: {port}, servicePort: 1}}]}}\n"
    );
    let mut arguments = vec!["run".to_owned(), "--dns-enabled=false".to_owned()];
    arguments.push(format!("--cp-address={}", control_plane.dp_server()));
    arguments.push(format!("--work-dir={}", sandbox.dir().join("dp").display()));
    for (flag, text) in [
        ("dataplane-file", dataplane),
        ("dataplane-token-file", control_plane.dataplane_token("default", "no", "db").await? + "\n"),
        ("ca-cert-file", std::fs::read_to_string(control_plane.ca_file())?),
    ] {
        std::fs::write(sandbox.dir().join(flag), save_with_powershell(&text))?;
        arguments.push(format!("--{flag}={}", sandbox.dir().join(flag).display()));
    }
    let variables = [
        ("KUMA_READINESS_PORT", readiness_port.to_string()),
        ("KUMA_DATAPLANE_RUNTIME_BINARY_PATH", sandbox.envoy().display().to_string()),
        ("KUMA_DATAPLANE_DRAIN_TIME", "1s".to_owned()),
    ];
    let log = sandbox.dir().join("dp.log");
    let mut proxy = Process::start("kuma-dp", &sandbox.bin("kuma-dp"), &arguments, &variables, log)?;
    let is_ready = async || sandbox::call(readiness_port, "/ready").await.is_ok_and(|(status, _)| status == 200);
    proxy.wait_until("ready", SOON, is_ready).await?;
    assert_eq!(control_plane.get("/meshes/default/dataplanes/no").await?["labels"]["version"], "1.10");
    proxy.stop().await.map(drop)
}

#[tokio::test]
async fn several_resources_are_read_as_tools_print_them_and_errors_name_their_line() -> Result<()> {
    let sandbox = &Sandbox::for_control_planes()?;
    let two = format!("{TIMEOUT}---\n{}", TIMEOUT.replace("name: a", "name: b")).replace("1.10", "v1");
    let forms: [(&str, Save); 4] = [
        ("an array", |text| json!(model::yaml::read_all(text).expect("YAML")).to_string().into()),
        ("a stream", |text| {
            model::yaml::read_all(text).expect("YAML").iter().flat_map(|it| format!("{it:#}\n").into_bytes()).collect()
        }),
        ("a later byte order mark", |text| text.replace("---\n", "---\n\u{feff}").into()),
        ("an equal copy", |text| format!("{text}---\n{text}").into()),
    ];
    let directory = "mkdir -p d; cp in d/a.yaml; echo 'stages: []' >d/.gitlab-ci.yml; printf '\\0\\5' >d/._a.yaml";
    expect_same(sandbox, &format!("{directory}; kumactl apply --dry-run -f d"), &two, "name: b", &forms).await?;
    let (is_read, message) = run(sandbox, "cp in d/.b.yaml; kumactl apply --dry-run -R -f d", two.as_bytes()).await?;
    ensure!(!is_read && message.contains("the hidden file d/.b.yaml has resources"), "{message}");
    for (old, new, expected) in [
        (
            "1h",
            "2h",
            "in: line 19: resource type=\"MeshTimeout\" mesh=\"default\" name=\"a\" is also defined in in: line 1",
        ),
        ("1h", "", "in: line 26: failed to parse resource: spec.to[0].default.idleTimeout: has no value"),
        ("1h", "72", "in: line 26: failed to parse resource: spec.to[0].default.idleTimeout: "),
        ("idleTimeout: 1h", "http: {maxStreamDuration: [}", "in: line 26: "),
        ("1.10", "{{ versoin }}", "in: line 22: the variable versoin has no value (given: version)"),
    ] {
        let text = format!("{two}---\n{}", TIMEOUT.replace(old, new));
        let (is_read, message) = run(sandbox, "kumactl apply --dry-run -v version=1 -f in", text.as_bytes()).await?;
        ensure!(!is_read && message.contains(expected), "{new}: {message}");
    }
    Ok(())
}
