//! Runs `docs/start/tutorial.md` as it is written, and counts the requests that fail in each of its steps.
//! The page and the example are read at run time, so an edit needs no build.

mod page;
mod terminals;

use anyhow::{Context, Result, ensure};
use fleet::{Fleet, until};
use tokio::runtime::Handle;

use super::setup::connect_networks;
use crate::cluster::test_images;
use crate::harness::Cluster;
use terminals::Terminals;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/start/tutorial.md");

/// The steps that inject a fault. Requests must fail in these, and in no other.
const FAULTS: [&str; 2] = ["Get paged at night", "Lose a region"];

/// The machine of each client, and the kind of its requests.
const CLIENTS: [(&str, &str); 3] = [("visitor", "comment"), ("visitor", "page"), ("jobs-1", "job")];

/// A step ends when each client has had this many successes in a row, so that its late failures count for it.
const SUCCESSES_AT_END: usize = 5;

/// The company goes through its first months, and loses requests only in the injected faults.
pub(crate) async fn follow_page(cluster: &Cluster) -> Result<()> {
    let image = cluster.directory.join("gitea.tar");
    tokio::task::block_in_place(|| test_images::write_gitea(&image))?;
    cluster.import_image(&image).await?;
    let cluster = cluster.clone();
    let runtime = Handle::current();
    // The functions of a fleet block, and panic when they fail.
    tokio::task::spawn_blocking(move || {
        let fleet = Fleet::new().context("machines need root and iptables")?;
        connect_networks(&fleet, &runtime)?;
        let steps = page::parse_steps(&std::fs::read_to_string(PAGE)?);
        let mut terminals = Terminals::open(&fleet, &steps);
        let mut counted = [0; CLIENTS.len()];
        let mut unexpected = Vec::new();
        for step in &steps {
            step.commands.iter().try_for_each(|command| terminals.enter(command))?;
            let results = collect_results(&fleet, &mut counted);
            let failures: Vec<_> = results.iter().filter(|line| line.starts_with("failed")).collect();
            cluster.say(format!("{}: {} of {} requests failed", step.title, failures.len(), results.len()));
            if failures.is_empty() == FAULTS.contains(&step.title.as_str()) {
                unexpected.push(format!("{}: {failures:#?}", step.title));
            }
        }
        ensure!(unexpected.is_empty(), "unexpected failures, or none in a fault:\n{}", unexpected.join("\n"));
        check_comments(&fleet)
    })
    .await?
}

/// The log lines of all requests of a client.
fn read_results(fleet: &Fleet, (machine, kind): (&str, &str)) -> Vec<String> {
    let log = fleet.machine(machine).read("lib/company/log");
    let is_of_kind = |line: &&str| line.split([' ', ':']).nth(1) == Some(kind);
    log.lines().filter(is_of_kind).map(str::to_owned).collect()
}

/// Waits until all clients succeed, and returns the results that were not `counted` yet.
fn collect_results(fleet: &Fleet, counted: &mut [usize; CLIENTS.len()]) -> Vec<String> {
    let before = CLIENTS.map(|client| read_results(fleet, client).len());
    let mut results = CLIENTS.map(|_| Vec::new());
    until("all clients succeed", || {
        results = CLIENTS.map(|client| read_results(fleet, client));
        results.iter().zip(before).all(|(lines, before)| {
            lines[before..].iter().rev().take_while(|line| line.starts_with("ok")).count() >= SUCCESSES_AT_END
        })
    });
    let new_results =
        results.iter().zip(counted).flat_map(|(lines, counted)| &lines[std::mem::replace(counted, lines.len())..]);
    new_results.cloned().collect()
}

/// The replica must have each acknowledged comment, and none twice.
fn check_comments(fleet: &Fleet) -> Result<()> {
    let results = read_results(fleet, CLIENTS[0]);
    let acknowledged = (1..).zip(&results).filter(|(_, line)| line.starts_with("ok"));
    let acknowledged: Vec<_> = acknowledged.map(|(number, _)| format!("comment {number}")).collect();
    let mut stored = Vec::new();
    until("the replica has all comments", || {
        let rows = fleet.machine("db-2").sh("psql -At -h 127.0.0.1 -U postgres -c 'SELECT content FROM comment'");
        stored = rows.lines().map(str::to_owned).collect();
        acknowledged.iter().all(|comment| stored.contains(comment))
    });
    stored.sort();
    let duplicates: Vec<_> = stored.windows(2).filter(|pair| pair[0] == pair[1]).collect();
    ensure!(duplicates.is_empty(), "comments were stored twice: {duplicates:?}");
    Ok(())
}
