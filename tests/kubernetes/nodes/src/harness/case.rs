//! Runs cases, and compares what they observe without and with sidecars.

use anyhow::{Context, Result, bail, ensure};
use futures::future::LocalBoxFuture;

use super::cluster::Cluster;
use super::namespace::{Namespace, Observation};

type Body<T> = for<'a> fn(&'a T) -> LocalBoxFuture<'a, Result<()>>;

/// Where and how often a case runs.
#[derive(Clone, Copy)]
pub(crate) enum Run {
    /// In a namespace without sidecars, and in one with sidecars and mTLS. Both runs must observe the same.
    Differential(Body<Namespace>),
    /// Once, in a namespace with sidecars and mTLS.
    Meshed(Body<Namespace>),
    /// On a new cluster, in which nothing is installed.
    OwnCluster(Body<Cluster>),
}

/// A test with real Pods.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    run: Run,
}

impl Case {
    pub(crate) const fn new(name: &'static str, run: Run) -> Self {
        Self { name, run }
    }

    pub(crate) fn needs_own_cluster(&self) -> bool {
        matches!(self.run, Run::OwnCluster(_))
    }

    async fn run(&self, cluster: &Cluster, keep: bool) -> Result<()> {
        match self.run {
            Run::OwnCluster(body) => body(cluster).await,
            Run::Meshed(body) => self.observe(cluster, body, true, keep).await.map(drop),
            Run::Differential(body) => {
                let (plain, meshed) =
                    tokio::join!(self.observe(cluster, body, false, keep), self.observe(cluster, body, true, keep));
                compare(&plain.context("without sidecars")?, &meshed.context("with sidecars")?)
            }
        }
    }

    async fn observe(
        &self,
        cluster: &Cluster,
        body: Body<Namespace>,
        has_sidecars: bool,
        keep: bool,
    ) -> Result<Vec<Observation>> {
        let namespace = Namespace::create(cluster, self.name, has_sidecars).await?;
        let result = body(&namespace).await;
        if result.is_err() {
            namespace.describe().await;
        }
        if !keep {
            namespace.delete().await?;
        }
        result?;
        namespace.into_observations()
    }
}

/// Runs all of `cases`, also after one has failed. With `keep`, their namespaces are not deleted.
pub(crate) async fn run_cases(cluster: &Cluster, cases: &[&Case], keep: bool) -> Result<()> {
    let mut failed = Vec::new();
    for case in cases {
        cluster.say(format!("RUN  {}", case.name));
        match case.run(cluster, keep).await {
            Ok(()) => cluster.say(format!("PASS {}", case.name)),
            Err(error) => {
                cluster.say(format!("FAIL {}: {error:#}", case.name));
                failed.push(case.name);
            }
        }
    }
    ensure!(failed.is_empty(), "{} of {} cases failed: {}", failed.len(), cases.len(), failed.join(" "));
    Ok(())
}

fn compare(plain: &[Observation], meshed: &[Observation]) -> Result<()> {
    ensure!(!plain.is_empty(), "the case observed nothing");
    ensure!(plain.len() == meshed.len(), "{} observations without sidecars, {} with them", plain.len(), meshed.len());
    let different = plain.iter().zip(meshed).filter(|(plain, meshed)| plain != meshed);
    let lines: Vec<_> = different
        .map(|(plain, meshed)| {
            format!("{}: {:?} without sidecars, {:?} with them", plain.what, plain.seen, meshed.seen)
        })
        .collect();
    if lines.is_empty() { Ok(()) } else { bail!("the results differ\n  {}", lines.join("\n  ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_observations_pass() {
        let seen = |seen: &str| [Observation { what: "GET".to_owned(), seen: seen.to_owned() }];
        assert!(compare(&seen("200"), &seen("200")).is_ok());
        assert!(compare(&seen("200"), &seen("503")).is_err());
        assert!(compare(&seen("200"), &[]).is_err());
        assert!(compare(&[], &[]).is_err());
    }
}
