//! The reference page of a program.

use clap::builder::{PossibleValue, StyledStr};
use clap::{Arg, Command};

use crate::examples::{Documented, notes_and_examples};
use crate::groups::Groups;
use crate::tree;

/// All commands of a program with their flags and examples, as Markdown.
pub fn reference_page<C: Documented>() -> String {
    let commands = tree::commands(C::documented()).into_iter().enumerate();
    let sections: Vec<_> =
        commands.map(|(index, command)| section(command, (index == 0).then_some(C::GROUPS))).collect();
    format!("<!-- Generated from the definition of the command line. Do not edit. -->\n\n{}", sections.join("\n"))
}

/// `groups` is set only for the program itself.
fn section(mut command: Command, groups: Option<Groups>) -> String {
    let is_program = groups.is_some();
    let usage = command.render_usage().to_string().replace("Usage: ", "");
    let about = sentence(command.get_long_about().or(command.get_about()));
    let level = if is_program { "#" } else { "##" };
    let mut text = format!("{level} {}\n\n{about}\n\n```text\n{usage}\n```\n", tree::full_name(&command));
    let (notes, examples) = notes_and_examples(&command);
    if let Some(groups @ [_, ..]) = groups {
        for (heading, names) in groups {
            text += &command_table(heading, names.iter().filter_map(|name| command.find_subcommand(name)));
        }
    } else if command.has_subcommands() {
        text += &command_table("Command", tree::subcommands(&command).into_iter());
    } else {
        text += &format!("\n```sh\n{examples}\n```\n");
    }
    let rows: String = tree::arguments(&command).filter(|flag| is_program || !flag.is_global_set()).map(row).collect();
    if !rows.is_empty() {
        text += &format!("\n| Argument | Default | Description |\n|---|---|---|\n{rows}");
    }
    if !notes.is_empty() {
        text += &format!("\n```text\n{notes}\n```\n");
    }
    text
}

fn command_table<'a>(heading: &str, commands: impl Iterator<Item = &'a Command>) -> String {
    let rows = commands.map(|command| {
        let anchor = tree::full_name(command).replace(' ', "-");
        format!("| [`{}`](#{anchor}) | {} |\n", command.get_name(), sentence(command.get_about()))
    });
    format!("\n| {heading} | Description |\n|---|---|\n{}", rows.collect::<String>())
}

fn row(argument: &Arg) -> String {
    let short = argument.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let name = argument.get_long().map_or_else(|| argument.to_string(), |long| format!("--{long}"));
    // A placeholder that only repeats the name of the flag says nothing.
    let is_plain = argument.to_string().contains(&format!("<{}>", argument.get_id().as_str().to_uppercase()));
    let name = if is_plain { name } else { argument.to_string() };
    let defaults = argument.get_default_values().iter().filter(|value| !value.is_empty());
    let defaults: Vec<_> = defaults.map(|value| format!("`{}`", value.display())).collect();
    let default = if argument.is_required_set() { "required".to_owned() } else { defaults.join(", ") };
    let mut help = sentence(argument.get_long_help().or(argument.get_help())).replace('\n', " ");
    let choice = |value: &PossibleValue| {
        let meaning = value.get_help().map(|help| format!(" ({help})")).unwrap_or_default();
        format!("`{}`{meaning}", value.get_name())
    };
    let choices: Vec<_> = argument.get_possible_values().iter().map(choice).collect();
    if !choices.is_empty() {
        help += &format!(" One of {}.", choices.join(", "));
    }
    if let Some(variable) = argument.get_env() {
        help += &format!(" Variable: `{}`.", variable.display());
    }
    format!("| {short}`{name}` | {default} | {} |\n", help.replace('|', "\\|"))
}

/// Help as prose: it starts with a capital and ends with a period.
fn sentence(help: Option<&StyledStr>) -> String {
    let mut text = help.map(ToString::to_string).unwrap_or_default();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    format!("{}.", text.trim_end_matches('.'))
}
