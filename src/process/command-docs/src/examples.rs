//! Adds examples to the help of commands, and checks them.

use clap::{Command, Parser};

use crate::{groups, tree};

const HEADING: &str = "Examples:\n";

/// A command with subcommands shows the first example of this many of them. The others are in their own help.
const OVERVIEW_EXAMPLES_MAX: usize = 4;

/// A command line with examples.
pub trait Documented: Parser {
    /// Paragraphs of a `# comment` and lines of shell. Each belongs to the command in its last call of the program.
    const EXAMPLES: &'static str;

    /// Headings for the help of the program, each with the names of its commands. Without any, commands are in one list.
    const GROUPS: &'static [(&'static str, &'static [&'static str])] = &[];

    /// The definition of the command line, with the examples in its help.
    fn documented() -> Command {
        let program = groups::apply(Self::command(), Self::GROUPS);
        let paragraphs = Self::EXAMPLES.split("\n\n").map(str::trim);
        let examples: Vec<_> = paragraphs
            .filter_map(|text| Some(Example { text, call: calls(program.get_name(), text).pop()? }))
            .collect();
        attach(program, &examples.iter().collect::<Vec<_>>(), 0)
    }

    /// Parses the arguments of this process.
    ///
    /// # Errors
    /// As [`Parser::try_parse`]: if they are invalid, or ask for help.
    fn from_command_line() -> Result<Self, clap::Error> {
        Self::from_arg_matches(&Self::documented().try_get_matches()?)
    }
}

struct Example {
    text: &'static str,
    /// The program and its arguments.
    call: Vec<String>,
}

fn attach(command: Command, candidates: &[&Example], depth: usize) -> Command {
    let is_name = |word: &String| word == command.get_name() || command.get_all_aliases().any(|alias| alias == word);
    let is_own = |example: &&Example| example.call.get(depth).is_some_and(is_name);
    let own: Vec<_> = candidates.iter().copied().filter(is_own).collect();
    let mut shown = own.clone();
    if command.has_subcommands() {
        shown.dedup_by_key(|example| example.call.get(depth + 1).cloned());
        shown.truncate(OVERVIEW_EXAMPLES_MAX);
    }
    if shown.is_empty() {
        return command;
    }
    let shown: Vec<_> = shown.iter().map(|example| format!("  {}", example.text.replace('\n', "\n  "))).collect();
    let help = format!("{}\n\n{HEADING}{}", notes_and_examples(&command).0, shown.join("\n\n"));
    command.after_help(help.trim_start().to_owned()).mut_subcommands(|inner| attach(inner, &own, depth + 1))
}

/// The two parts of the text at the end of the help. Each may be empty.
pub(crate) fn notes_and_examples(command: &Command) -> (String, String) {
    let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let (notes, examples) = text.split_once(HEADING).unwrap_or((&text, ""));
    (notes.trim().to_owned(), examples.trim().replace("\n  ", "\n"))
}

/// The calls of a program in a shell script, without variables, `sudo` and redirections.
fn calls(program: &str, script: &str) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    for words in script.replace("\\\n", " ").lines().filter_map(shlex::split) {
        for command in words.split(|word| ["|", "||", "&&", "<", ">", ">>"].contains(&word.as_str())) {
            found.extend(command.iter().position(|word| word == program).map(|start| command[start..].to_vec()));
        }
    }
    found
}

/// For tests: examples that the program would refuse, commands without an example, missing descriptions and wrong groups.
pub fn problems<C: Documented>() -> Vec<String> {
    let mut program = C::command();
    let mut found = Vec::new();
    for example in C::EXAMPLES.split("\n\n") {
        let calls = calls(program.get_name(), example);
        if calls.is_empty() || !example.starts_with("# ") {
            found.push(format!("expected a comment and a call of the program: {example}"));
        }
        let errors = calls.iter().filter_map(|call| program.try_get_matches_from_mut(call).err());
        found.extend(errors.map(|error| format!("{example}: {error}")));
    }
    found.extend(groups::problems(&C::command(), C::GROUPS));
    for command in tree::commands(C::documented()) {
        let name = tree::full_name(&command);
        if command.get_about().is_none() || notes_and_examples(&command).1.is_empty() {
            found.push(format!("{name} needs a description, and an example in examples.txt"));
        }
        let bare = tree::arguments(&command).filter(|argument| argument.get_help().is_none());
        found.extend(bare.map(|argument| format!("{name} {argument} needs a description")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A tool
    #[derive(Parser)]
    #[command(name = "tool")]
    enum Tool {
        /// Starts
        Start,
        /// Stops
        Stop,
    }

    impl Documented for Tool {
        const EXAMPLES: &'static str =
            "# It's valid\nsudo A=b tool \\\n  start | cat > log\n\n# Invalid\ntool start --now";
    }

    #[test]
    fn invalid_and_missing_examples_are_found() {
        let found = problems::<Tool>();
        assert!(found.len() == 2 && found[0].contains("'--now'") && found[1].starts_with("tool stop"), "{found:?}");
    }
}
