//! Types the commands of the tutorial on the machines and in the cluster.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use fleet::joining::{join, share_programs};
use fleet::{CommandOutput, Fleet, seconds};
use test_support::poll_blocking;
use tokio::time::Instant;

use super::page::{Command, Step};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/examples/company");
/// The prompt of the commands that run on the first node, with `kubectl`.
const CLUSTER: &str = "cluster";
/// A finding ends about a minute after its cause.
const QUERY_TIMEOUT: Duration = seconds(180);

/// A terminal on each machine. All of them use one copy of the example, so no file has to be copied between them.
pub(super) struct Terminals<'a> {
    fleet: &'a Fleet,
    directory: PathBuf,
    /// The last join token that a command has printed.
    token: String,
}

impl<'a> Terminals<'a> {
    /// Creates the machines that the steps name, in the order of their first commands.
    pub(super) fn open(fleet: &'a Fleet, steps: &[Step]) -> Self {
        fleet.router().sh(&format!("cp -r {EXAMPLE} company"));
        let names = steps.iter().flat_map(|step| &step.commands).map(|command| command.machine.as_str());
        let mut prepared = vec![CLUSTER];
        for name in names {
            if !prepared.contains(&name) {
                prepared.push(name);
                share_programs(&fleet.machine(name));
            }
        }
        fleet
            .machine("global")
            .sh("git config --global user.name Alice; git config --global user.email alice@tickets.example");
        Self { fleet, directory: fleet.router().home().join("company"), token: String::new() }
    }

    /// Runs a command, and compares its result with the page.
    pub(super) fn enter(&mut self, command: &Command) -> Result<()> {
        let line = command.line.replace(" TOKEN", &format!(" {}", self.token));
        let started = Instant::now();
        let mut result = self.run(&command.machine, &line);
        if command.is_query() && !command.accepts(&result) {
            let repeat = || {
                result = self.run(&command.machine, &line);
                command.accepts(&result)
            };
            // The last result is reported below.
            poll_blocking(&command.line, QUERY_TIMEOUT, repeat, |is_accepted| *is_accepted).ok();
        }
        println!("{}$ {}  # {:.0?}\n{}", command.machine, command.line, started.elapsed(), result.text.trim_end());
        ensure!(command.accepts(&result), "the page shows another result: {command:?}");
        if let Some(token) = result.text.split_whitespace().find(|word| word.starts_with("kumajoin1.")) {
            token.clone_into(&mut self.token);
        }
        Ok(())
    }

    /// Control planes and proxies keep running.
    fn run(&self, name: &str, line: &str) -> CommandOutput {
        if name == CLUSTER {
            return self.run_in_cluster(line);
        }
        let machine = self.fleet.machine(name);
        let mut text = String::new();
        if line.contains("kuma-cp ") {
            machine.start("cp", &format!("--chdir {} {line}", self.directory.display()));
            machine.wait_for_control_plane();
        } else if let Some(flags) = line.strip_prefix("kuma-dp join ") {
            let output = join(&machine, "", &format!("{flags} --binary-path /run/envoy"));
            let is_logged = |line: &&str| line.starts_with(|first: char| first.is_ascii_digit() || first == '[');
            text = Vec::from_iter(output.lines().filter(|line| !is_logged(line))).join("\n");
        } else {
            return machine.run(&format!("set -o pipefail; cd {}; {line}", self.directory.display()));
        }
        CommandOutput { code: 0, stdout: text.clone(), text }
    }

    /// Runs a line in the namespaces of this process, which are those of the first node.
    fn run_in_cluster(&self, line: &str) -> CommandOutput {
        let enter = format!("nsenter --target {} --net --mount --wd={}", std::process::id(), self.directory.display());
        self.fleet.router().write("line.sh", line);
        let kubeconfig = std::env::var("KUBECONFIG").unwrap_or_default();
        self.fleet.router().run(&format!("KUBECONFIG={kubeconfig} {enter} bash -o pipefail ../line.sh"))
    }
}
