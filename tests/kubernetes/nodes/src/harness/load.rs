//! Continuous requests from a Pod.

use std::process::Stdio;

use anyhow::{Context, Result};
use test_support::until;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use crate::workload::Tally;

/// `workload load` in a Pod. It stops when this is dropped.
pub(crate) struct Load {
    _kubectl: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Load {
    /// Returns after the first request.
    pub(super) async fn start(namespace: &str, pod: &str, arguments: &str) -> Result<Self> {
        let line = format!("--namespace={namespace} exec --stdin {pod} --container=app -- workload load {arguments}");
        let mut command = Command::new("kubectl");
        command.args(line.split_whitespace()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut kubectl = command.spawn().context("could not run kubectl")?;
        let (input, output) = kubectl.stdin.take().zip(kubectl.stdout.take()).context("kubectl has no pipes")?;
        let mut load = Self { _kubectl: kubectl, input, output: BufReader::new(output).lines() };
        load.more(1).await?;
        Ok(load)
    }

    /// The results so far.
    pub(crate) async fn tally(&mut self) -> Result<Tally> {
        self.input.write_all(b"\n").await.context("the client has exited")?;
        Ok(serde_json::from_str(&self.output.next_line().await?.context("the client has exited")?)?)
    }

    /// Waits until the results are as wanted.
    pub(crate) async fn until(&mut self, what: &str, wanted: impl Fn(&Tally) -> bool) -> Result<Tally> {
        until(what, async || self.tally().await, wanted).await
    }

    /// Waits for `count` more requests.
    pub(crate) async fn more(&mut self, count: u64) -> Result<Tally> {
        let before = self.tally().await?;
        self.until("more requests", |now| now.answered + now.failed >= before.answered + before.failed + count).await
    }
}
