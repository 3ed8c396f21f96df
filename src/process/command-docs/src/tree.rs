//! The commands and arguments that users see.

use clap::{Arg, Command};

/// The program and all its visible subcommands, parents first.
pub(crate) fn commands(program: Command) -> Vec<Command> {
    fn collect(command: &Command, all: &mut Vec<Command>) {
        all.push(command.clone());
        subcommands(command).into_iter().for_each(|inner| collect(inner, all));
    }
    let mut program = program.disable_help_subcommand(true);
    let mut all = Vec::new();
    program.build();
    collect(&program, &mut all);
    all
}

/// The visible subcommands, sorted by name.
pub(crate) fn subcommands(command: &Command) -> Vec<&Command> {
    let mut visible: Vec<_> = command.get_subcommands().filter(|inner| !inner.is_hide_set()).collect();
    visible.sort_by_key(|inner| inner.get_name());
    visible
}

/// The visible arguments, without `--help`.
pub(crate) fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
}

/// As `kumactl raft add`.
pub(crate) fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}
