//! Runs the policy examples of `docs/tasks` as they are written, with default settings and real Envoys.
//!
//! An example is a section with a `yaml` block and a `console` block. The commands must print the documented output with the
//! resources, and something else without them.
#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

mod mesh;

use std::path::Path;

use fleet::{Fleet, seconds, within};
use sandbox::manual::code_blocks;

const INDEX: &str = include_str!("../../../../docs/tasks/README.md");
/// The examples that all others assume, in order.
const SETUP: [&str; 2] = ["Turn on mTLS", "Allow a workload"];
/// The kinds whose examples may warn that they break calls or close connections.
const CLOSING_KINDS: [&str; 6] =
    ["MeshIdentity", "MeshTLS", "MeshPassthrough", "MeshRateLimit", "MeshScope", "MeshTrafficPermission"];

struct Example {
    title: String,
    resources: String,
    transcript: String,
}

/// The examples of the pages in the table of the index.
fn examples() -> Vec<Example> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/tasks");
    let pages = INDEX.lines().filter_map(|row| Some(row.strip_prefix("| [")?.split_once("](")?.1.split_once(')')?.0));
    let mut examples = Vec::new();
    for page in pages {
        for section in std::fs::read_to_string(directory.join(page)).unwrap().split("\n## ") {
            let title = section.lines().next().unwrap().to_owned();
            let [resources, transcript] = ["yaml", "console"].map(|language| code_blocks(section, language).concat());
            assert_eq!(resources.is_empty(), transcript.is_empty(), "{title}: needs both resources and commands");
            if !resources.is_empty() {
                examples.push(Example { title, resources, transcript });
            }
        }
    }
    examples
}

impl Example {
    fn values_of(&self, field: &'static str) -> impl Iterator<Item = &str> {
        self.resources.lines().filter_map(move |line| line.strip_prefix(field)?.strip_prefix(": "))
    }

    /// Runs the commands, and returns them with their output in the form of the manual.
    fn run(&self, fleet: &Fleet) -> String {
        let commands = self.transcript.lines().filter_map(|line| line.split_once("$ "));
        let run = |(machine, command)| format!("{machine}$ {command}\n{}", fleet.machine(machine).run(command).text);
        commands.map(|command| format!("{}\n", run(command).trim())).collect()
    }

    fn apply(&self, fleet: &Fleet) {
        within(seconds(30), &format!("{}: other output without it", self.title), || self.run(fleet) != self.transcript);
        let control_plane = fleet.machine("cp");
        control_plane.write("policy.yaml", &self.resources);
        let applied = control_plane.run(&code_blocks(INDEX, "sh").concat());
        let may_close = self.values_of("type").any(|kind| CLOSING_KINDS.contains(&kind));
        let mut warnings = applied.text.lines().filter(|line| line.to_lowercase().contains("warning"));
        let is_expected = |warning: &str| {
            may_close
                && ["this closes", "this breaks", "this denies", "restrict nothing", "more warnings"]
                    .iter()
                    .any(|it| warning.contains(it))
        };
        assert!(applied.code == 0 && warnings.all(is_expected), "{}", applied.text);
        let mut last = String::new();
        let took = within(seconds(60), &self.transcript, || {
            let printed = self.run(fleet);
            if printed != last && printed != self.transcript {
                println!("so far: {printed}");
            }
            last = printed;
            last == self.transcript
        });
        println!("{}: {took:?}", self.title);
    }

    fn delete(&self, fleet: &Fleet) {
        for (kind, name) in self.values_of("type").zip(self.values_of("name")) {
            fleet.machine("cp").sh(&format!("kumactl delete {} {name}", kind.to_lowercase()));
        }
    }
}

#[test]
#[ignore = "long"]
fn each_policy_has_an_example() {
    let examples = examples();
    for kind in model::registry::KINDS.iter().filter(|kind| kind.is_policy) {
        let mut kinds = examples.iter().flat_map(|example| example.values_of("type"));
        assert!(kinds.any(|name| name == kind.name), "{} needs an example in docs/tasks", kind.name);
    }
}

#[test]
#[ignore = "long"]
fn each_example_prints_the_documented_output() {
    let Some(fleet) = Fleet::new() else { return };
    mesh::start(&fleet);
    let (setup, others): (Vec<_>, Vec<_>) = examples().into_iter().partition(|one| SETUP.contains(&&*one.title));
    setup.iter().for_each(|example| example.apply(&fleet));
    mesh::join(&fleet, "egress", "--zone-egress", "");
    for example in others {
        example.apply(&fleet);
        example.delete(&fleet);
    }
}
