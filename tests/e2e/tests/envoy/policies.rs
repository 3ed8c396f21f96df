//! The test itself.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::documents;
use crate::envoy::Envoy;
use crate::mesh::Mesh;
use crate::values::Values;

/// How many minutes random policies are tried; without it a few rounds are.
const MINUTES: &str = "ENVOY_ACCEPTS_MINUTES";
/// The seed of the policies; without it always the same ones are tried.
const SEED: &str = "ENVOY_ACCEPTS_SEED";
/// The only kinds that are tried, separated by commas; without it all are.
const KINDS: &str = "ENVOY_ACCEPTS_KINDS";

/// How many policies are new in each round.
const POLICIES_PER_ROUND: usize = 30;
/// How many policies of a kind there are at a time.
const POLICIES_PER_KIND: usize = 6;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// What was tried, and what Envoy refused.
#[derive(Default)]
struct Tally {
    accepted: BTreeMap<&'static str, usize>,
    invalid: usize,
    refused: Vec<String>,
}

async fn round(mesh: &Mesh, values: &mut Values<'_>, tally: &mut Tally) -> Result<()> {
    let mut kinds = documents::kinds();
    // A random scope would remove the outbounds that the other policies are tested on.
    kinds.retain(|kind| *kind != model::registry::MESH_SCOPE);
    if let Ok(only) = std::env::var(KINDS) {
        kinds.retain(|kind| only.split(',').any(|name| name == kind.name));
        anyhow::ensure!(!kinds.is_empty(), "{KINDS}: expected kinds of policies, got {only:?}");
    }
    let mut written: BTreeMap<String, Value> = BTreeMap::new();
    for _ in 0..POLICIES_PER_ROUND {
        let kind = values.one_of(&kinds);
        let Some(mut policy) = documents::policy(kind, values, &mut tally.invalid) else { continue };
        let name = format!("{}-{}", kind.path, values.one_of(&[0, 1, 2, 3, 4, 5]) % POLICIES_PER_KIND);
        policy["name"] = json!(name);
        mesh.put(&policy).await?;
        *tally.accepted.entry(kind.name).or_default() += 1;
        written.insert(name, policy);
    }
    let answers = mesh.answers().await?;
    let mut refusals: Vec<_> = answers.rejected.iter().flat_map(|proxy| &proxy.rejections).collect();
    refusals.dedup_by_key(|refusal| &refusal.causes);
    for refusal in refusals {
        let names: Vec<_> = refusal.causes.iter().map(|key| key.name.to_string()).collect();
        let policies: Vec<_> = names.iter().filter_map(|name| written.get(name)).map(Value::to_string).collect();
        let message: String = refusal.rejection.message.chars().take(300).collect();
        tally.refused.push(format!("{message}\n  {names:?}\n  {}", policies.join("\n  ")));
        println!("REFUSED {}", tally.refused.last().map_or("", String::as_str));
        for policy in written.values().filter(|policy| names.iter().any(|name| policy["name"] == **name)) {
            mesh.delete(policy).await?;
        }
    }
    if !answers.rejected.is_empty() {
        mesh.answers().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn envoy_accepts_what_the_api_accepts() -> Result<()> {
    let mesh = Mesh::start().await?;
    for document in documents::mesh() {
        mesh.put(&document).await?;
    }
    let mut envoy = Envoy::connect(&mesh).await?;

    let seed = variable(SEED).unwrap_or(1);
    let mut random = StdRng::seed_from_u64(seed);
    let mut values = Values { random: &mut random };
    let mut tally = Tally::default();
    let started = Instant::now();
    let limit = variable(MINUTES).map(|minutes| Duration::from_secs(60 * minutes));
    for number in 0.. {
        if limit.map_or(number >= test_support::short_or_long(7, 15), |limit| started.elapsed() >= limit) {
            break;
        }
        if let Err(why) = round(&mesh, &mut values, &mut tally).await {
            bail!("seed {seed}, round {number}: {why:#}\n{}", envoy.process.log_tail());
        }
    }
    envoy.process.stop().await?;
    let count: usize = tally.accepted.values().sum();
    println!(
        "seed {seed}: {count} policies in {:?}, {} were invalid: {:?}",
        started.elapsed(),
        tally.invalid,
        tally.accepted
    );
    if !tally.refused.is_empty() {
        bail!("seed {seed}: Envoy refused {} of {count}:\n{}", tally.refused.len(), tally.refused.join("\n"));
    }
    Ok(())
}
