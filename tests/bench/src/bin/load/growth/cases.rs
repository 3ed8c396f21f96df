//! Lists the commands and routes from their definitions, and finds the cases for them in `cases.txt`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

const CASES: &str = include_str!("cases.txt");

/// Something to time.
#[derive(Clone, Debug)]
pub(super) struct Case {
    /// `kumactl` with its arguments, or a method with a path.
    pub(super) line: String,
    /// Whether it changes the mesh, and so runs only once.
    pub(super) is_change: bool,
}

/// The lines under the headings that begin like this.
fn list_section(heading: &str) -> impl Iterator<Item = &'static str> {
    let sections = CASES.split("\n[").filter(move |section| section.starts_with(heading));
    sections.flat_map(|section| section.lines().skip(1)).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn is_untimed(name: &str) -> bool {
    list_section("untimed").any(|it| it.strip_suffix('*').map_or(it == name, |start| name.starts_with(start)))
}

/// All cases, the changes last. `document` is the OpenAPI document.
pub(super) fn list_cases(kumactl: &Path, document: &Value) -> Result<Vec<Case>> {
    let paths = document["paths"].as_object().context("the OpenAPI document has no paths")?;
    let routes = paths.iter().flat_map(|(path, operations)| {
        let methods = ["GET", "PUT", "POST", "DELETE"].into_iter();
        methods
            .filter(|method| operations.get(method.to_lowercase()).is_some())
            .map(move |method| format!("{method} {path}"))
    });
    let all = list_commands(kumactl, &[])?.into_iter().chain(routes).filter(|name| !is_untimed(name));
    let (generic, others): (Vec<_>, Vec<_>) =
        all.partition(|name| name.starts_with("GET ") || name.starts_with("PUT "));
    let written = ["repeated", "once"].into_iter().flat_map(|heading| {
        list_section(heading).map(move |it| Case { line: it.to_owned(), is_change: heading == "once" })
    });
    let lacks_query = |route: &String| !CASES.contains(&format!("\n{route}?"));
    let cases = Vec::from_iter(
        generic.into_iter().filter(lacks_query).map(|line| Case { line, is_change: false }).chain(written),
    );
    let has_case = |name: &&String| cases.iter().any(|case| format!("{} ", case.line).starts_with(&format!("{name} ")));
    let missing = Vec::from_iter(others.iter().filter(|name| !has_case(name)));
    ensure!(missing.is_empty(), "add these to tests/bench/src/bin/load/growth/cases.txt: {missing:?}");
    Ok(cases)
}

/// The commands without subcommands at or below `words`, as the help lists them.
fn list_commands(kumactl: &Path, words: &[&str]) -> Result<Vec<String>> {
    let help = String::from_utf8(Command::new(kumactl).args(words).arg("-h").output()?.stdout)?;
    let (listing, _) = help.split_once("\nOptions:").with_context(|| format!("kumactl {words:?} has no help"))?;
    let has_commands = listing.lines().any(|line| line.starts_with("Usage:") && line.ends_with("<COMMAND>"));
    if !has_commands {
        return Ok(vec![format!("kumactl {}", words.join(" "))]);
    }
    let names = listing.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = names.filter(|name| !name.is_empty() && *name != "help");
    let lists = names.map(|name| list_commands(kumactl, &[words, &[name]].concat()));
    Ok(lists.collect::<Result<Vec<_>>>()?.concat())
}

#[cfg(test)]
mod tests {
    use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};

    use super::*;

    #[tokio::test]
    async fn each_command_and_route_has_a_case_or_a_reason_for_none() -> Result<()> {
        let sandbox = Sandbox::for_control_planes()?;
        let control_plane = ControlPlaneProcess::start(&sandbox, "cp", ControlPlaneSettings::default()).await?;
        let kumactl = sandbox.bin("kumactl");
        ensure!(list_commands(&kumactl, &["backup"])? == ["kumactl backup create", "kumactl backup restore"]);
        list_cases(&kumactl, &control_plane.get("/openapi.json").await?)?;
        ensure!(list_cases(&kumactl, &serde_json::json!({"paths": {"/new": {"post": {}}}})).is_err());
        Ok(())
    }
}
