//! `kumactl raft` and `kumactl status`: the replicas of the control plane.

use std::path::Path;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use reqwest::Method;
use serde_json::{Value, json};

use crate::cli::RaftCommand;
use crate::client::Client;
use crate::commands::unapplied;
use crate::commands::zones::ZoneStates;
use crate::output::table;

/// Runs a command on the Raft group.
///
/// # Errors
/// If the control plane refuses.
pub(crate) async fn run(command: &RaftCommand, client: &Client) -> Result<()> {
    match command {
        RaftCommand::Status => print!("{}", replicas(&client.get_json("/raft").await?)),
        RaftCommand::Settings => print!("{}", settings(&client.get_json("/raft").await?)),
        RaftCommand::Set { settings, .. } => set(client, settings).await?,
        RaftCommand::Names { add, remove } => names(client, add, remove).await?,
        RaftCommand::JoinToken => {
            let answer = client.get_json("/raft/join-token").await?;
            let token = answer.get("token").and_then(Value::as_str).context("the response contains no token")?;
            println!("{token}");
        }
        RaftCommand::Add { address, token_file, non_voting } => add(client, address, token_file, *non_voting).await?,
        RaftCommand::RotateJoinToken => {
            change(client, "rotate-join-token", None).await?;
            println!("new join token: see `kumactl raft join-token`");
            println!(
                "whoever has used the former token still has the keys of the group, see docs/operate/incidents.md."
            );
        }
        RaftCommand::RotateAuthority => {
            change(client, "rotate-authority", None).await?;
            println!("new certificate authority and join token: see `kumactl raft join-token`");
        }
        RaftCommand::Promote { id } => {
            change(client, "promote", Some(*id)).await?;
            println!("replica {id} is a voter");
        }
        RaftCommand::Remove { id } => {
            change(client, "remove", Some(*id)).await?;
            println!("removed replica {id}");
        }
        RaftCommand::Handover { id } => {
            change(client, "handover", Some(*id)).await?;
            println!("replica {id} is the leader");
        }
        RaftCommand::RotateKey => {
            change(client, "rotate-key", None).await?;
            println!("secrets are encrypted with a new key");
        }
    }
    Ok(())
}

/// One row per setting of the group.
fn settings(group: &Value) -> String {
    let all = group["settings"].as_object().into_iter().flatten();
    table(&["KEY", "VALUE"], &all.map(|(key, value)| vec![key.clone(), cell(Some(value))]).collect::<Vec<_>>())
}

async fn names(client: &Client, add: &[String], remove: &[String]) -> Result<()> {
    if !add.is_empty() || !remove.is_empty() {
        let body = json!({"add": add, "remove": remove}).to_string();
        client.send(Method::POST, "/raft/names", Some(body)).await?.success()?;
    }
    for name in client.get_json("/raft/names").await?["names"].as_array().into_iter().flatten() {
        println!("{}", cell(Some(name)));
    }
    Ok(())
}

async fn set(client: &Client, settings: &[String]) -> Result<()> {
    let mut body = json!({});
    for setting in settings {
        let (key, value) = setting.split_once('=').with_context(|| format!("expected KEY=VALUE, got {setting:?}"))?;
        body[key] = value.into();
    }
    client.send(Method::POST, "/raft/settings", Some(body.to_string())).await?.success()?;
    println!("stored. Replicas that run with other values restart in a few seconds: check them with `kumactl status`");
    Ok(())
}

/// Writes the token for a new replica and prints how to start it.
async fn add(client: &Client, address: &str, token_file: &Path, non_voting: bool) -> Result<()> {
    let answer = client.get_json("/raft/join-token").await?;
    let token = answer.get("token").and_then(Value::as_str).context("the response contains no token")?;
    let failed = || format!("could not write {}", token_file.display());
    private_files::write(token_file, token.as_bytes()).with_context(failed)?;
    let (group, config) = (client.get_json("/raft").await?, client.get_json("/config").await?);
    println!("{}", joining(&group, address, token_file, non_voting, &config["multizone"]["zone"]["kds"])?);
    Ok(())
}

/// The instructions for starting a new replica. `kds` has the credentials for the global control plane, which the group does
/// not store.
fn joining(group: &Value, address: &str, token_file: &Path, non_voting: bool, kds: &Value) -> Result<String> {
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    let port = port.with_context(|| format!("expected HOST:PORT, got {address:?}"))?;
    let known = group.get("replicas").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let addresses = known.iter().filter_map(|replica| replica.get("address").and_then(Value::as_str));
    let joins: Vec<_> = addresses.filter(|known| !known.is_empty()).map(|known| format!("--join {known}")).collect();
    if joins.is_empty() {
        bail!("the control plane does not listen for other replicas (store.raft.listen)");
    }
    let (mut notes, mut variables) = (String::new(), String::new());
    let text = |pointer: &str| kds.pointer(pointer).and_then(Value::as_str).filter(|text| !text.is_empty());
    let zone_token = text("/auth/tokenPath").or(text("/auth/tokenInline").and(Some("zone.token")));
    for (what, variable, path) in [
        ("the zone token", "AUTH_TOKEN_PATH", zone_token),
        ("the certificate of the global control plane", "ROOT_CA_FILE", text("/rootCaFile")),
    ] {
        let Some(path) = path else { continue };
        notes += &format!("The new replica needs {what} in {path}.\n");
        variables += &format!("KUMA_MULTIZONE_ZONE_KDS_{variable}='{}' \\\n", path.replace('\'', r"'\''"));
    }
    if non_voting {
        variables += "KUMA_STORE_RAFT_NON_VOTING=true \\\n";
    }
    Ok(format!(
        "{notes}The token is in {file}. Bring it to the machine of {address}, and start there, with an empty data directory:\n\n\
         {variables}KUMA_STORE_RAFT_LISTEN=0.0.0.0:{port} KUMA_STORE_RAFT_ADVERTISE={address} \\\n\
         KUMA_STORE_RAFT_JOIN_TOKEN_FILE={file} kuma-cp run {joins}\n",
        file = token_file.display(),
        joins = joins.join(" "),
    ))
}

/// Prints the state of the control plane: its replicas, its latencies, its proxies, and its zones.
///
/// # Errors
/// If the control plane refuses.
pub(crate) async fn status(client: &Client, now: Timestamp) -> Result<()> {
    let group = client.get_json("/raft").await?;
    let vitals = client.get_json("/raft/vitals").await?;
    let zones = ZoneStates::fetch(client).await;
    print!("{}\n{}", summary(&group, &vitals, zones.as_ref()), pulses(&vitals) + &ingress_replicas(&group));
    if let Some(zones) = zones {
        print!("\n{}", zones.summary(now));
    }
    match client.get_json("/faults").await {
        Ok(report) => print!("{}", faults(&report)),
        Err(error) => println!("\ncould not read the errors of proxies and zones: {error}"),
    }
    Ok(())
}

/// All errors, and the warnings about connections and credentials.
fn faults(report: &Value) -> String {
    let (of_connections, of_resources) = unapplied::split_connections(unapplied::list(report, "items"));
    let (warnings, _) = unapplied::split_connections(unapplied::list(report, "warnings"));
    let sections = [("errors", of_connections), ("not applied", of_resources), ("warnings", warnings)];
    let sections = sections.iter().filter(|(_, items)| !items.is_empty());
    sections.map(|(title, items)| format!("\n{title}:\n{}\n", unapplied::summary(items))).collect()
}

async fn change(client: &Client, what: &str, id: Option<u64>) -> Result<()> {
    let body = id.map_or_else(|| json!({}), |id| json!({ "id": id }));
    client.send(Method::POST, &format!("/raft/{what}"), Some(body.to_string())).await?.success()?;
    Ok(())
}

/// A value in a column; `-` if it is unknown.
fn cell(value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => "-".to_owned(),
        Some(Value::String(text)) if text.is_empty() => "-".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    }
}

/// One row per replica.
fn replicas(group: &Value) -> String {
    let all = group.get("replicas").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let row = |replica: &Value| {
        let here = if replica.get("id") == group.get("id") { "*" } else { "" };
        let fields = ["id", "address", "role", "replicatedIndex"].map(|field| cell(replica.get(field)));
        std::iter::once(here.to_owned()).chain(fields).collect()
    };
    table(&["ANSWERS", "ID", "ADDRESS", "ROLE", "REPLICATED"], &all.iter().map(row).collect::<Vec<_>>())
        + &ingress_replicas(group)
}

/// One row per zone ingress with a replica, after an empty line; nothing if there is none.
fn ingress_replicas(group: &Value) -> String {
    let Some(all) = group["ingressReplicas"].as_array() else { return String::new() };
    let row = |replica: &Value| {
        let state = replica["follows"]
            .as_str()
            .map_or_else(|| "disconnected".to_owned(), |instance| format!("follows {instance}"));
        ["name", "mesh", "address"].map(|field| cell(replica.get(field))).into_iter().chain([state]).collect()
    };
    format!("\n{}", table(&["INGRESS REPLICA", "MESH", "ADDRESS", "STATE"], &all.iter().map(row).collect::<Vec<_>>()))
}

fn items(vitals: &Value) -> &[Value] {
    vitals.get("items").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// Percentiles; `-` without samples.
fn latency(of: &Value, what: &str) -> String {
    let micros = |percentile: &str| of.get(what).and_then(|l| l.get(percentile)).and_then(Value::as_u64).unwrap_or(0);
    let millis = |micros: u64| format!("{}.{:03}", micros / 1000, micros % 1000);
    match (micros("p50Us"), micros("p99Us")) {
        (0, 0) => "-".to_owned(),
        (p50, p99) => format!("{}/{}", millis(p50), millis(p99)),
    }
}

/// The columns of `kumactl status`.
const PULSE_COLUMNS: [&str; 9] =
    ["ID", "ADDRESS", "ROLE", "REVISION", "PROXIES", "VERSION", "COMMIT MS", "FSYNC MS", "PROPAGATION MS"];

/// One row per replica with its state. If a replica does not answer, the last column says why.
fn pulses(vitals: &Value) -> String {
    let row = |replica: &Value| {
        let mut row: Vec<_> = ["id", "address", "role"].map(|field| cell(replica.get(field))).into();
        if let Some(why) = replica.get("unreachable").and_then(Value::as_str) {
            row.resize(PULSE_COLUMNS.len() - 1, "-".to_owned());
            row.push(format!("unreachable: {why}"));
        } else {
            row.extend(["revision", "proxies", "version"].map(|field| cell(replica.get(field))));
            row.extend(["commit", "fsync", "propagation"].map(|what| latency(replica, what)));
        }
        row
    };
    table(&PULSE_COLUMNS, &items(vitals).iter().map(row).collect::<Vec<_>>())
}

/// One row per fact.
fn summary(group: &Value, vitals: &Value, zones: Option<&ZoneStates>) -> String {
    let answering = items(vitals).iter().filter(|replica| replica.get("unreachable").is_none());
    let own: u64 = answering.clone().filter_map(|replica| replica.get("proxies").and_then(Value::as_u64)).sum();
    let proxies = zones.map_or(own, ZoneStates::proxies);
    let leader = items(vitals).iter().find(|replica| replica.get("id") == group.get("leader"));
    let of_leader = |what: &str| leader.map_or_else(|| "-".to_owned(), |leader| latency(leader, what));
    let rows = [
        ("leader", cell(group.get("leader"))),
        ("term", cell(group.get("term"))),
        ("revision", cell(group.get("revision"))),
        ("replicas", format!("{} of {} answer", answering.count(), items(vitals).len())),
        ("proxies", proxies.to_string()),
        ("zones", zones.map_or_else(String::new, ZoneStates::online)),
        ("commit of the leader, p50/p99 ms", of_leader("commit")),
        ("fsync of the leader, p50/p99 ms", of_leader("fsync")),
    ];
    let is_unfinished = items(vitals).iter().any(|replica| replica.get("isBetweenAuthorities") == Some(&json!(true)));
    let unfinished = ("authority", "half replaced, continue with `kumactl raft rotate-authority`".to_owned());
    let rows = rows.into_iter().chain(is_unfinished.then_some(unfinished));
    let rows = rows.filter(|(_, value)| !value.is_empty());
    let rows: Vec<_> = rows.map(|(what, value)| vec![what.to_owned(), value]).collect();
    table(&["WHAT", "VALUE"], &rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group() -> Value {
        json!({
            "id": 2, "leader": 1, "term": 3, "revision": 9, "commit": {"p50Us": 1500, "p99Us": 20_001},
            "fsync": {"p50Us": 0, "p99Us": 7},
            "replicas": [
                {"id": 1, "address": "a:1", "role": "leader"},
                {"id": 2, "address": "", "role": "learner", "replicatedIndex": 12},
            ],
        })
    }

    #[test]
    fn replicas_are_rows_and_the_one_that_answers_is_marked() {
        let expected = "ANSWERS   ID   ADDRESS   ROLE      REPLICATED\n          1    a:1       leader    -\n*         \
                        2    -         learner   12\n";
        assert_eq!(replicas(&group()), expected);
    }

    #[test]
    fn the_status_tells_the_pace_and_who_does_not_answer() {
        let vitals = json!({"items": [
            {"id": 1, "address": "a:1", "role": "leader", "version": "3.0.0", "revision": 9, "proxies": 4,
             "commit": {"p50Us": 1500, "p99Us": 20_001}, "fsync": {"p50Us": 0, "p99Us": 7}},
            {"id": 2, "address": "b:1", "role": "voter", "unreachable": "b:1: connection refused"},
        ]});
        let shown = summary(&group(), &vitals, None);
        for row in
            ["commit of the leader, p50/p99 ms   1.500/20.001\n", "replicas                           1 of 2 answer\n"]
        {
            assert!(shown.contains(row), "{shown}");
        }
        assert!(!shown.contains("authority"), "{shown}");
        let unfinished = json!({"items": [{"id": 1}, {"id": 2, "isBetweenAuthorities": true}]});
        assert!(summary(&group(), &unfinished, None).contains("half replaced"));
        let shown = pulses(&vitals);
        let [_, first, second] = &shown.lines().collect::<Vec<_>>()[..] else { panic!("{shown}") };
        assert_eq!(
            first.split_whitespace().collect::<Vec<_>>(),
            ["1", "a:1", "leader", "9", "4", "3.0.0", "1.500/20.001", "0.000/0.007", "-"]
        );
        assert!(second.ends_with("unreachable: b:1: connection refused"), "{second}");
        let columns: Vec<_> = second.split_whitespace().take(5).collect();
        assert_eq!(columns, ["2", "b:1", "voter", "-", "-"]);
    }

    #[test]
    fn the_command_for_a_new_replica_names_all_that_are_known() {
        let group =
            json!({"replicas": [{"id": 1, "address": "a:1"}, {"id": 2, "address": ""}, {"id": 3, "address": "c:1"}]});
        let shown = joining(&group, "d:5684", Path::new("token"), false, &Value::Null).unwrap();
        assert!(shown.contains("KUMA_STORE_RAFT_LISTEN=0.0.0.0:5684 KUMA_STORE_RAFT_ADVERTISE=d:5684"), "{shown}");
        assert!(shown.contains("KUMA_STORE_RAFT_JOIN_TOKEN_FILE=token kuma-cp run --join a:1 --join c:1\n"), "{shown}");
        assert!(joining(&group, "d", Path::new("token"), false, &Value::Null).is_err());
        assert!(
            joining(&json!({}), "d:1", Path::new("token"), false, &Value::Null)
                .unwrap_err()
                .to_string()
                .contains("store.raft.listen")
        );
    }
}
