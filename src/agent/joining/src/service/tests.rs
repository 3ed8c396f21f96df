//! The Dataplanes that flags and files give, and the errors for those that give none.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::Result;

use join_client::JoinGrant;
use serde_json::json;

use super::{DataplaneFile, LocalDataplane};
use crate::flags::JoinFlags;
use crate::proxy::{JoinedProxy, RedirectMode};

fn proxy(role: &str, flags: &str) -> JoinedProxy {
    let flags = JoinFlags::parse_line(flags);
    let mesh = "default".to_owned();
    let labels = [("team".to_owned(), Some("shop".to_owned())), ("version".to_owned(), None)].into();
    JoinedProxy {
        name: flags.name.unwrap_or("vm-1".to_owned()),
        grant: match role {
            "ingress" => JoinGrant::ZoneIngress { mesh, replica: false },
            "egress" => JoinGrant::ZoneEgress { mesh },
            workload => JoinGrant::Workload { mesh, workload: workload.to_owned(), labels },
        },
        mode: RedirectMode::choose(&flags.proxy, None),
        ssh_ports: if flags.proxy.transparent_proxy { [22].into() } else { BTreeSet::new() },
        flags: flags.proxy,
        address: [10, 0, 0, 1].into(),
        service_address: Some(Ipv4Addr::LOCALHOST.into()),
        other_service_addresses: BTreeMap::new(),
        admin_port: 9901,
        readiness_port: 9902,
        has_docker: false,
        envoy: PathBuf::new(),
    }
}

fn build(role: &str, flags: &str) -> Result<LocalDataplane> {
    let proxy = proxy(role, flags);
    proxy.check_flags()?;
    LocalDataplane::build(&proxy, None)
}

fn build_from_file(text: &str) -> Result<LocalDataplane> {
    let file = DataplaneFile::parse(Path::new("db.yaml"), text.to_owned())?;
    LocalDataplane::build(&proxy("db", "--transparent-proxy --dataplane-file db.yaml"), Some(&file))
}

#[test]
fn the_ports_follow_from_the_token_and_the_flags() {
    for (role, flags, ports) in [
        ("web", "--outbound 1=a:80 --outbound 2=a@west:80 --outbound 3=a@any:80", &[][..]),
        ("web", "--service-port 8081", &[8080]),
        ("web", "--service-port 8080", &[18080]),
        ("web", "--service-port 8081 --transparent-proxy", &[8081]),
        ("web", "--service-port 8081 --port 80", &[80]),
        ("web", "--service-port 2379/grpc --service-port 2380", &[2379, 2380]),
        ("ingress", "--advertised-address east.example:443", &[10001]),
        ("egress", "", &[10002]),
    ] {
        let spec = build(role, flags).unwrap().spec;
        let found = spec.inbounds().iter().map(|it| it.port).chain(spec.listeners().iter().map(|it| it.port));
        assert_eq!(Vec::from_iter(found), ports, "{flags}");
    }
}

#[test]
fn contradictions_are_refused() {
    for (role, flags, error) in [
        ("web", "--port 80", "--port needs --service-port"),
        ("web", "--probe tcp", "--probe needs --service-port"),
        ("web", "--redirect-all", "--redirect-all needs --transparent-proxy"),
        ("web", "--service-port 1,2 --port 80", "fits only one"),
        ("web", "--service-port 81,81 --transparent-proxy", "81 is declared twice"),
        ("web", "--service-port 22 --transparent-proxy", "belongs to SSH"),
        ("web", "--service-port 15001 --transparent-proxy", "port 15001 would be used twice"),
        ("web", "--replica", "token for a zone ingress"),
        ("web", "--no-replica", "token for a zone ingress"),
        ("web", "--name Web_1", "--name"),
        ("web", "--label app=payments", "generate one with `--label app`"),
        ("web", "--label team=bank", "allows only the value \"shop\""),
        ("web", "--label kuma.io/workload=db", "allows only the value \"web\""),
        ("web", "--service-port 81 --role Primary=tcp", "roles[0].name"),
        ("web", "--service-port 81 --outbound 81=a:80", "port 81 would be used twice"),
        ("web", "--outbound 1=a:80 --outbound 2=a:80", "a:80 is given twice"),
        ("ingress", "--service-port 80", "token for a workload"),
        ("ingress", "--advertised-address 0.0.0.0", "advertised.address"),
    ] {
        let found = build(role, flags).unwrap_err().to_string();
        assert!(found.contains(error), "{flags}: {found}");
    }
}

#[test]
fn one_probe_decides_about_all_ports() {
    let built =
        build("web", "--service-port 80/http,81 --probe http:/up --role main=tcp:82 --label version=v2").unwrap();
    let probes =
        built.spec.inbounds().iter().map(|it| (it.service_probe.as_ref().unwrap().to_string(), it.roles.len()));
    assert_eq!(Vec::from_iter(probes), [("http:/up".to_owned(), 1), ("http:80/up".to_owned(), 0)]);
    assert_eq!(json!(built.labels), json!({"kuma.io/workload": "web", "team": "shop", "version": "v2"}));
}

#[test]
fn an_error_in_a_file_names_its_line() {
    let file = |line: &str| {
        format!("labels:\n  version: v1\nnetworking:\n  inbound:\n    - port: 1\n    - port: 2\n      {line}\n")
    };
    for (text, error) in [
        (file("protocol: htp"), "db.yaml:7: networking.inbound[1].protocol: has an invalid value"),
        (file("servicePrbe: {}"), "db.yaml:7: networking.inbound[1].servicePrbe: unknown field"),
        (file("serviceProbe: {exec: {}}"), "db.yaml:7: networking.inbound[1].serviceProbe.exec: must have a command"),
        (
            file("serviceProbe: {tcp: {}, http: {}}"),
            "db.yaml:7: networking.inbound[1].serviceProbe: must have only one",
        ),
        (file("servicePort: many"), "db.yaml:7: networking.inbound[1].servicePort: "),
        (file("servicePort: 0443"), "db.yaml:7: servicePort: 0443 could be octal: write 443"),
        (file("servicePort:"), "db.yaml:7: networking.inbound[1].servicePort: has no value"),
        (file("port: 3"), "db.yaml:7: duplicate key \"port\", which is in line 6 too"),
        (file("name: [a"), "db.yaml:7: "),
        (file("").replace("version", "app"), "db.yaml:2: labels[\"app\"]: the join token does not allow"),
        (file("") + "name: other", "db.yaml:8: name: must be \"vm-1\" or left out"),
        ("labels: {}".to_owned(), "db.yaml:1: networking: must be defined"),
    ] {
        let found = build_from_file(&text).unwrap_err().to_string();
        assert!(found.contains(error), "{text}: {found}");
    }
}

#[test]
fn a_file_that_an_earlier_release_accepted_keeps_its_meaning() {
    let text = "labels: {version: 1.10}\nnetworking:\n  outbound:\n  inbound:\n  - port: 0443\n    servicePort:\n";
    assert!(DataplaneFile::parse(Path::new("db.yaml"), text.to_owned()).is_err());
    let file = DataplaneFile::parse_accepted(Path::new("db.yaml"), text.to_owned()).unwrap();
    assert_eq!((json!(file.labels), file.networking.inbound[0].port), (json!({"version": "1.10"}), 443));
}

#[test]
fn a_command_with_braces_reaches_the_proxy_unchanged() {
    let probe = "{exec: {command: [docker, inspect, '--format={{{.State}}}']}}";
    let built = build_from_file(&format!("networking: {{inbound: [{{port: 1, serviceProbe: {probe}}}]}}")).unwrap();
    let text = built.to_json(&proxy("db", ""));
    let rendered = model::mustache::render(&text, &BTreeMap::new()).unwrap();
    assert_eq!(serde_json::from_str::<model::kinds::dataplane::Dataplane>(&rendered).unwrap(), built.spec);
}

#[test]
fn a_machine_of_the_previous_release_keeps_its_mode_until_a_flag_changes() {
    let mut stored = json!(proxy("web", "--transparent-proxy"));
    stored["flags"] = json!({"servicePort": 80, "transparentProxy": true, "redirectMeshOnly": false});
    stored.as_object_mut().unwrap().retain(|key, _| !["mode", "otherServiceAddresses", "hasDocker"].contains(&&**key));
    let previous: JoinedProxy = serde_json::from_value(stored).unwrap();
    assert_eq!(LocalDataplane::build(&previous, None).unwrap().list_declared_ports(), [80].into());
    for (flags, mode) in [
        ("--service-port 81", RedirectMode::Original),
        ("--redirect-mesh-only", RedirectMode::Declared),
        ("--redirect-all", RedirectMode::All),
    ] {
        let flags = proxy("web", &format!("--transparent-proxy {flags}")).flags;
        assert_eq!(RedirectMode::choose(&flags, Some(&previous)), mode);
    }
}
