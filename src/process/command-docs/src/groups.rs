//! Groups the commands in the help of a program by task. clap has such headings only for flags.

use clap::Command;

use crate::tree;

/// Headings, each with the names of its commands.
pub(crate) type Groups = &'static [(&'static str, &'static [&'static str])];

/// Replaces the list of commands in the help by one list for each group.
pub(crate) fn apply(program: Command, groups: Groups) -> Command {
    let Some(width) = groups.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max() else { return program };
    let mut lists = String::new();
    for (heading, names) in groups {
        lists += &format!("{heading}:\n");
        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            lists += &format!("  {:width$}  {about}\n", command.get_name());
        }
        lists += "\n";
    }
    let start = "{about-with-newline}\n{usage-heading} {usage}\n\n";
    program.help_template(format!("{start}{lists}Options:\n{{options}}{{after-help}}"))
}

/// Commands that are not in exactly one group, and names in groups that are no commands.
pub(crate) fn problems(program: &Command, groups: Groups) -> Vec<String> {
    let mut listed: Vec<_> = groups.iter().flat_map(|(_, names)| *names).copied().collect();
    listed.sort_unstable();
    let visible: Vec<_> = tree::subcommands(program).into_iter().map(Command::get_name).collect();
    let is_wrong = !groups.is_empty() && listed != visible;
    Vec::from_iter(
        is_wrong.then(|| format!("the groups have the commands {listed:?}, but the program has {visible:?}")),
    )
}
