//! Types the commands of the tutorial on the machines and in the cluster.

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use fleet::joining::{join, share_programs};
use fleet::{Fleet, FleetMachine, seconds};

use super::page::{Command, Step};
use crate::harness::program;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/examples/company");
/// The prompt of the commands that run on the first node, with `kubectl`.
const CLUSTER: &str = "cluster";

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
        let mut result = Ok((false, String::new()));
        let is_accepted =
            |result: &Result<(bool, String)>| result.as_ref().is_ok_and(|(ok, text)| command.accepts(*ok, text));
        test_support::poll_blocking(
            "the command prints what the page shows",
            seconds(if command.is_query() { 180 } else { 0 }),
            || {
                result = self.run(&command.machine, &line);
                is_accepted(&result)
            },
            |is_done| *is_done || !command.is_query(),
        )
        .ok();
        let (has_succeeded, printed) = result?;
        println!("{}$ {}  # {:.0?}\n{}", command.machine, command.line, started.elapsed(), printed.trim_end());
        ensure!(command.accepts(has_succeeded, &printed), "the page shows another result: {command:?}");
        if let Some(token) = printed.split_whitespace().find(|word| word.starts_with("kumajoin1.")) {
            token.clone_into(&mut self.token);
        }
        Ok(())
    }

    /// Returns whether the command has succeeded, and its output. Control planes and proxies keep running.
    fn run(&self, name: &str, line: &str) -> Result<(bool, String)> {
        if name == CLUSTER {
            return run_in_cluster(&self.directory, line);
        }
        let machine = self.fleet.machine(name);
        if line.contains("kuma-cp ") {
            self.start_control_plane(&machine, line);
            return Ok((true, String::new()));
        }
        if let Some(flags) = line.strip_prefix("kuma-dp join ") {
            return Ok((true, join(&machine, "", &format!("{flags} --binary-path /run/envoy"))));
        }
        let output = machine.run(&format!("set -o pipefail; cd {}; {line}", self.directory.display()));
        Ok((output.code == 0, output.text))
    }

    fn start_control_plane(&self, machine: &FleetMachine, line: &str) {
        machine.start("cp", &format!("--chdir {} {line}", self.directory.display()));
        machine.wait_for_control_plane();
    }
}

fn run_in_cluster(directory: &Path, line: &str) -> Result<(bool, String)> {
    let programs = program("kumactl")?.with_file_name("");
    let script = format!("exec 2>&1; set -o pipefail; PATH={}:$PATH:/usr/sbin; {line}", programs.display());
    let mut bash = std::process::Command::new("bash");
    let output = bash.args(["-c", &script]).current_dir(directory).output().context("could not run Bash")?;
    Ok((output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned()))
}
