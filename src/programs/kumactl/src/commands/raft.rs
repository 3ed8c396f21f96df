//! `kumactl raft`: the replicas of the control plane.

pub(crate) mod status;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, bail};
use api_types::{
    GroupStatus, RaftStatus, ReplicaChoice, ReplicaJoinToken, ReplicaVitals, ReplicaVitalsList, ServerNames,
    ServerNamesChange,
};
use model::names::{is_unspecified, split_host_port};

use crate::cli::{Format, RaftCommand};
use crate::client::{Client, KdsSettings, ServerSettings};
use crate::output::optional;
use crate::output::table::{Fit, table};

/// Runs a command on the Raft group.
///
/// # Errors
/// If the control plane refuses.
pub(crate) async fn run(command: &RaftCommand, client: &Client) -> Result<()> {
    match command {
        RaftCommand::Status { output } => {
            let raft = client.fetch("/raft").await?;
            let vitals: ReplicaVitalsList = client.fetch("/raft/vitals").await?;
            print!("{}", replica_table(&raft, &vitals.items, *output));
        }
        RaftCommand::Settings => print!("{}", settings_table(&client.fetch::<RaftStatus>("/raft").await?.group)),
        RaftCommand::Set { settings, .. } => set(client, settings).await?,
        RaftCommand::Names { add, remove } => names(client, add, remove).await?,
        RaftCommand::JoinToken => println!("{}", join_token(client).await?),
        RaftCommand::Add { address, token_file, non_voting } => add(client, address, token_file, *non_voting).await?,
        RaftCommand::RotateJoinToken => {
            change(client, "rotate-join-token", None).await?;
            println!("new join token: see `kumactl raft join-token`");
            println!(
                "anybody who has used the previous token still has the keys of the group, see \
                 docs/operate/incidents.md."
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
            println!("Copy cluster.keys to a safe place again: new backups cannot be restored without it.");
        }
    }
    Ok(())
}

fn settings_table(group: &GroupStatus) -> String {
    let rows = group.settings.iter().map(|(key, value)| match value.as_str() {
        Some("") => row![key, "-"],
        Some(text) => row![key, text],
        None => row![key, value],
    });
    table(Format::Table, &[("KEY", Fit::Always), ("VALUE", Fit::Below)], rows)
}

async fn names(client: &Client, add: &[String], remove: &[String]) -> Result<()> {
    if !add.is_empty() || !remove.is_empty() {
        client.post("/raft/names", &ServerNamesChange { add: add.to_vec(), remove: remove.to_vec() }).await?;
    }
    for name in client.fetch::<ServerNames>("/raft/names").await?.names {
        println!("{name}");
    }
    Ok(())
}

async fn join_token(client: &Client) -> Result<String> {
    Ok(client.fetch::<ReplicaJoinToken>("/raft/join-token").await?.token)
}

async fn set(client: &Client, settings: &[String]) -> Result<()> {
    let pairs = settings.iter().map(|it| it.split_once('=').with_context(|| format!("expected KEY=VALUE, got {it:?}")));
    let body = pairs.collect::<Result<BTreeMap<_, _>>>()?;
    client.post("/raft/settings", &body).await?;
    println!("stored. Replicas that run with other values restart in a few seconds: check them with `kumactl status`");
    Ok(())
}

/// Writes the token for a new replica and prints how to start it.
async fn add(client: &Client, address: &str, token_file: &Path, non_voting: bool) -> Result<()> {
    let token = join_token(client).await?;
    let failed = || format!("could not write {}", token_file.display());
    private_files::write(token_file, token.as_bytes()).with_context(failed)?;
    let raft = client.fetch::<RaftStatus>("/raft").await?;
    let settings = ServerSettings::fetch(client).await?;
    println!("{}", join_instructions(&raft.group, address, token_file, non_voting, &settings.zone().kds)?);
    Ok(())
}

/// How to start a new replica.
fn join_instructions(
    group: &GroupStatus,
    address: &str,
    token_file: &Path,
    non_voting: bool,
    kds: &KdsSettings,
) -> Result<String> {
    let port = split_host_port(address).filter(|(host, _)| !is_unspecified(host)).and_then(|(_, port)| port);
    let port =
        port.with_context(|| format!("expected HOST:PORT of the new machine, or [IPV6]:PORT, got {address:?}"))?;
    let addresses = group.replicas.iter().map(|replica| &replica.address);
    // To a shell, the brackets of an IPv6 address are a pattern.
    let join =
        |known: &String| if known.contains('[') { format!("--join '{known}'") } else { format!("--join {known}") };
    let joins: Vec<_> = addresses.filter(|known| !known.is_empty()).map(join).collect();
    if joins.is_empty() {
        bail!("the control plane does not listen for other replicas (store.raft.listen)");
    }
    let mut notes = String::new();
    let mut variables = String::new();
    let non_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let zone_token =
        non_empty(&kds.auth.token_path).or(non_empty(&kds.auth.token_inline).and(Some("zone.token".to_owned())));
    for (what, variable, path) in [
        ("the zone token", "AUTH_TOKEN_PATH", zone_token),
        ("the certificate of the global control plane", "ROOT_CA_FILE", non_empty(&kds.root_ca_file)),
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

async fn change(client: &Client, what: &str, id: Option<u64>) -> Result<()> {
    let body = id.map_or_else(|| serde_json::json!({}), |id| serde_json::json!(ReplicaChoice { id }));
    client.post(&format!("/raft/{what}"), &body).await.map(drop)
}

fn replica_table(
    RaftStatus { group, ingress_replicas }: &RaftStatus,
    vitals: &[ReplicaVitals],
    format: Format,
) -> String {
    let headers = ["ANSWERS", "ID", "ADDRESS", "ROLE", "REPLICATED"].map(|header| (header, Fit::Always));
    let headers = [&headers[..], &[("PROBLEM", Fit::Below)]].concat();
    let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    let rows = group.replicas.iter().map(|it| {
        let mark = if it.id == group.id { "*" } else { "" };
        let problem = vitals.iter().find(|vitals| vitals.id == it.id).map(status::describe_problem);
        row![
            mark,
            it.id,
            or_dash(it.address.clone()),
            it.role,
            or_dash(optional(it.replicated_index)),
            optional(problem)
        ]
    });
    table(format, &headers, rows) + &status::ingress_table(ingress_replicas, format)
}

#[cfg(test)]
mod tests {
    use api_types::{ReplicaRole, ReplicaStatus, VitalsAnswer};

    use super::*;
    use crate::testing::{ADDRESS, check_tables, check_text};

    fn group() -> GroupStatus {
        let replica = |id, address: &str, role, replicated_index| ReplicaStatus {
            id,
            address: address.to_owned(),
            role,
            replicated_index,
        };
        let replicas = vec![
            replica(1, ADDRESS, ReplicaRole::Leader, None),
            replica(2, "", ReplicaRole::Learner, Some(12)),
            replica(3, "[fd00::3]:1", ReplicaRole::NonVoting, Some(12)),
        ];
        let settings = [("mode".to_owned(), "zone".into()), ("multizone.zone.globalAddress".to_owned(), "".into())];
        GroupStatus { id: 2, replicas, settings: settings.into(), ..GroupStatus::default() }
    }

    #[test]
    fn replicas_are_rows_and_the_one_that_answers_is_marked() {
        let raft = RaftStatus { group: group(), ingress_replicas: Vec::new() };
        let answer = VitalsAnswer { problem: Some("its disk has stalled for 9 s".to_owned()), ..Default::default() };
        let vitals = [ReplicaVitals { id: 3, answer: Some(answer), ..Default::default() }];
        check_tables("raft", |format| {
            format!("{}\n{}", replica_table(&raft, &vitals, format), settings_table(&raft.group))
        });
    }

    #[test]
    fn the_command_for_a_new_replica_names_all_that_are_known() {
        let shown = [(group(), "d:5684"), (group(), "fd00::4:5684"), (GroupStatus::default(), "d:1")].map(
            |(group, address)| {
                let text = join_instructions(&group, address, Path::new("token"), false, &KdsSettings::default());
                text.unwrap_or_else(|error| format!("Error: {error}\n"))
            },
        );
        check_text("raft_add", &shown.join("\n"));
    }
}
