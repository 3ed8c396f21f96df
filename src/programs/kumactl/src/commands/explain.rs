//! `explain`: prints the explanations of the control plane.

use anyhow::Result;
use serde_json::Value;

use super::unapplied::list;
use crate::cli::ExplainCommand;
use crate::client::{Client, escaped, query_string};
use crate::output;

/// A longer value would make the whole table too wide. It gets a line of its own.
const VALUE_WIDTH_MAX: usize = 16;

pub(crate) async fn run(command: &ExplainCommand, client: &Client) -> Result<()> {
    let (name, suffix, flags, query, render): (_, _, _, Vec<_>, fn(&Value) -> String) = match command {
        ExplainCommand::Dataplane { name, to, flags } => {
            (name, "", flags, to.iter().map(|to| ("to", to)).collect(), dataplane)
        }
        ExplainCommand::Request { from, to, method, path, header, flags } => {
            let query = [("to", to), ("method", method), ("path", path)].into_iter();
            (from, "/request", flags, query.chain(header.iter().map(|it| ("header", it))).collect(), request)
        }
    };
    let query: Vec<_> = query.into_iter().map(|(name, value)| (name, Some(value.as_str()))).collect();
    let path = format!(
        "/meshes/{}/dataplanes/{}/_explain{suffix}?{}",
        escaped(&flags.mesh),
        escaped(name),
        query_string(&query)
    );
    print!("{}", output::formatted(flags.output, &client.get(&path).await?, render)?);
    Ok(())
}

fn dataplane(answer: &Value) -> String {
    let mut out = format!("Dataplane {}\n{}", proxy(&answer["dataplane"]), warnings(answer));
    for section in list(answer, "sections") {
        let scope = section["scope"]["message"].as_str().map(|message| format!(" {message}")).unwrap_or_default();
        out += &format!("\n{}:{scope}\n{}", plain(&section["title"]), values(section, "  "));
    }
    for (at, ignored) in list(answer, "ignored").iter().enumerate() {
        let title = if at == 0 { "\nWithout effect:\n" } else { "" };
        out += &format!("{title}  {}: {}\n", policy(&ignored["policy"], &Value::Null), plain(&ignored["reason"]));
    }
    out
}

fn request(answer: &Value) -> String {
    let limit = match (answer["partial"] == true, list(answer, "caveats")) {
        (true, _) => " (partial answer)",
        (false, [_, ..]) => " as configured, but see the warnings",
        (false, []) => "",
    };
    let mut out = format!("Result:  {}{limit}\n{}", plain(&answer["verdict"]), warnings(answer));
    out += &format!("From:    {}\n", proxy(&answer["from"]));
    out += &format!("To:      {}, {}\n", plain(&answer["to"]["name"]), plain(&answer["scope"]["message"]));
    for route in list(answer, "routes") {
        out += &format!("\nRoute:   {}{}\n{}", share(route), plain(&route["message"]), values(route, "  "));
        for backend in list(route, "backends") {
            out += &format!(
                "\nBackend: {}{}\n{}",
                share(backend),
                plain(&backend["service"]["name"]),
                values(backend, "  ")
            );
            out.extend(list(backend, "endpoints").iter().map(endpoints));
        }
    }
    out
}

fn endpoints(group: &Value) -> String {
    let via: Vec<_> = list(group, "via").iter().map(plain).collect();
    let via = if via.is_empty() { String::new() } else { format!(" through {}", via.join(", ")) };
    let standby = if group["standby"] == true { ", only for failover" } else { "" };
    let mut out = format!("  Zone {}{via}{standby}: {}\n", plain(&group["zone"]), plain(&group["message"]));
    let instances = list(group, "instances");
    for instance in instances {
        out += &format!("    {}   {}\n", plain(&instance["address"]), instance["dataplane"].as_str().unwrap_or("-"));
    }
    if let more @ 1.. = group["total"].as_u64().unwrap_or_default().saturating_sub(instances.len() as u64) {
        out += &format!("    and {more} more\n");
    }
    out + &values(group, "    ")
}

/// A line for each value, by kind, and below it those that lost.
fn values(owner: &Value, indent: &str) -> String {
    let field = |value: &Value| plain(&value["field"]);
    let mut all: Vec<_> = list(owner, "values").iter().collect();
    all.sort_by_key(|value| plain(&value["kind"]));
    let width = all.iter().map(|value| field(value).len()).max().unwrap_or_default();
    let lengths = all.iter().map(|value| plain(&value["value"]).len());
    let value_width = lengths.filter(|len| *len <= VALUE_WIDTH_MAX).max().unwrap_or_default();
    let mut out = String::new();
    for (at, value) in all.iter().enumerate() {
        if at == 0 || all[at - 1]["kind"] != value["kind"] {
            out += &format!("{indent}{}\n", plain(&value["kind"]));
        }
        let source = match value["source"].as_str() {
            Some("BuiltIn") => "built-in default".to_owned(),
            Some("Patch") => "MeshProxyPatch".to_owned(),
            _ => policy(&value["policy"], &value["kind"]),
        };
        let mut shown = plain(&value["value"]);
        let long = (shown.len() > value_width).then(|| format!("= {}", std::mem::take(&mut shown)));
        out += &format!("{indent}  {:width$}   {shown:value_width$}   {source}\n", field(value));
        let matches = value["matches"].is_array().then(|| format!("for {}", value["matches"]));
        let lost = list(value, "overridden").iter().map(|it| {
            format!(
                "not {} of {}: {}",
                plain(&it["value"]),
                policy(&it["policy"], &value["kind"]),
                plain(&it["reason"])
            )
        });
        out.extend(long.into_iter().chain(matches).chain(lost).map(|line| format!("{indent}    {line}\n")));
    }
    out
}

/// Its kind is left out if it is the `known` one.
fn policy(policy: &Value, known: &Value) -> String {
    let kind = if policy["kind"] == *known { String::new() } else { plain(&policy["kind"]) + " " };
    let field = if policy["field"] == "spec" { String::new() } else { format!(" ({})", plain(&policy["field"])) };
    format!("{kind}{}{field}", plain(&policy["name"]))
}

fn proxy(proxy: &Value) -> String {
    let identity = proxy["spiffeId"].as_str().unwrap_or("no identity");
    format!("{} in zone {}, {identity}", plain(&proxy["name"]), plain(&proxy["zone"]))
}

fn warnings(answer: &Value) -> String {
    list(answer, "caveats").iter().map(|caveat| format!("Warning: {}\n", plain(&caveat["message"]))).collect()
}

fn share(part: &Value) -> String {
    let percent = part["percent"].as_f64().filter(|percent| *percent < 100.0);
    percent.map(|percent| format!("{}% ", (percent * 100.0).round() / 100.0)).unwrap_or_default()
}

/// A string without quotes and line breaks, or else JSON.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), model::printable)
}
