//! The steps of the tutorial: its sections, and the commands of their `console` blocks.

use fleet::CommandOutput;
use sandbox::manual::code_blocks;

/// Commands that only read. A reader repeats them until they show what the page says.
const QUERIES: [&str; 6] = [
    "kumactl check",
    "kumactl status",
    "kumactl top",
    "amtool ",
    "./service log",
    "kumactl undrain zone west --dry-run",
];

/// A section of the page.
pub(super) struct Step {
    pub(super) title: String,
    pub(super) commands: Vec<Command>,
}

/// A line with a prompt, for one of the machines that the prompt names.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Command {
    pub(super) machine: String,
    pub(super) line: String,
    /// The lines that follow it on the page.
    output: String,
}

pub(super) fn parse_steps(page: &str) -> Vec<Step> {
    let parse_step = |section: &str| Step {
        title: section.lines().next().unwrap_or_default().to_owned(),
        commands: parse_commands(&code_blocks(section, "console").concat()),
    };
    page.split("\n## ").skip(1).map(parse_step).collect()
}

fn parse_commands(transcript: &str) -> Vec<Command> {
    let mut commands = Vec::new();
    let mut lines = transcript.lines().peekable();
    while let Some((machines, line)) = lines.next().and_then(split_prompt) {
        let output: Vec<_> = std::iter::from_fn(|| lines.next_if(|line| split_prompt(line).is_none())).collect();
        commands.extend(machines.split(',').map(|machine| Command {
            machine: machine.to_owned(),
            line: line.to_owned(),
            output: output.join("\n"),
        }));
    }
    commands
}

fn split_prompt(line: &str) -> Option<(&str, &str)> {
    line.split_once("$ ").filter(|(machines, _)| !machines.contains(' '))
}

impl Command {
    pub(super) fn is_query(&self) -> bool {
        QUERIES.iter().any(|query| self.line.starts_with(query))
    }

    /// Whether a run agrees with the page. A command must fail exactly if the page shows `Error:`. The page may leave out lines,
    /// and the parts of a line that `...` stands for.
    pub(super) fn accepts(&self, result: &CommandOutput) -> bool {
        let join_words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let printed = join_words(&result.text);
        let mut parts = self.output.lines().flat_map(|line| line.split("...")).map(join_words);
        let has_all_parts = parts.try_fold(printed.as_str(), |rest, part| Some(rest.split_once(&part)?.1)).is_some();
        has_all_parts && (result.code != 0) == self.output.contains("Error:")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_needs_the_documented_result_and_lines_in_order() {
        let commands = parse_commands("a,b$ check\nfirst ... end\nsecond\nc$ apply\nError: ...\n");
        assert_eq!(Vec::from_iter(commands.iter().map(|command| &*command.machine)), ["a", "b", "c"]);
        for (index, has_succeeded, printed, expected) in [
            (1, true, "first  line\n end\nmore\nsecond", true),
            (1, false, "first end second", false),
            (1, true, "second first end", false),
            (2, false, "Error: refused", true),
            (2, true, "Error: refused", false),
        ] {
            let result =
                CommandOutput { code: (!has_succeeded).into(), stdout: String::new(), text: printed.to_owned() };
            assert_eq!(commands[index].accepts(&result), expected, "{printed}");
        }
    }
}
