//! `generate permissions`: prints policies, with everything that a reviewer needs as comments.

use anyhow::{Result, ensure};
use api_types::{GeneratedPermission, ObservedPeriod, ObservedPermissions, SeenCall};
use call_stats::ANONYMOUS_CALLERS_MAX;
use jiff::Timestamp;
use model::labels::MESH;
use model::registry::MESH_TRAFFIC_PERMISSION;
use serde_json::json;

use crate::cli::PermissionsFlags;
use crate::client::{Client, escaped};
use crate::output::{ago, resource_yaml};

pub(super) async fn run(flags: &PermissionsFlags, client: &Client) -> Result<()> {
    let report: ObservedPermissions =
        client.fetch(&format!("/meshes/{}/_observed-permissions", escaped(&flags.mesh))).await?;
    ensure!(
        report.gaps.is_empty() || flags.allow_incomplete,
        "the policies could lack callers:\n  {}\nFix that, or use --allow-incomplete",
        report.gaps.join("\n  ")
    );
    report.gaps.iter().for_each(|gap| eprintln!("Warning: {gap}"));
    if !report.restricted.is_empty() {
        eprintln!("Warning: some callers get no permission. The comment \"Left out\" lists them.");
    }
    let policies = Vec::from_iter(report.policies.iter().map(|policy| format_policy(policy, flags)));
    print!("{}{}", format_summary(&report, clock::now()), policies.join("---\n"));
    ensure!(
        !policies.is_empty() || !report.restricted.is_empty(),
        "no allowed call with mTLS was seen in mesh {}: turn on mTLS, and let the services run",
        flags.mesh
    );
    Ok(())
}

fn format_summary(report: &ObservedPermissions, now: Timestamp) -> String {
    let periods = report.periods.iter().map(|ObservedPeriod { zone, since }| match since {
        Some(since) => format!("zone {zone}: since {since} ({})", ago(Some(now.min(*since)), now)),
        None => format!("zone {zone}: no calls"),
    });
    let sections = [
        ("INCOMPLETE: these policies could lack callers", report.gaps.clone()),
        (
            &format!("Based on the calls until {now:.0}. A job that did not run in this period is missing"),
            periods.collect(),
        ),
        (
            &format!(
                "Callers without an identity (at most the last {ANONYMOUS_CALLERS_MAX} of each port). \
                 No permission applies to them, and strict mTLS denies them"
            ),
            format_calls(&report.without_identity),
        ),
        (
            "Left out, because the current permissions limit them, the port has no instance with mTLS, \
             or the token of the reporting proxy names no workload",
            format_calls(&report.restricted),
        ),
        ("Ports that nobody has called. They get no permission", report.idle_ports.clone()),
        ("Existing permissions that nobody has used", report.unused.iter().map(ToString::to_string).collect()),
    ];
    let shown = sections.into_iter().filter(|(_, lines)| !lines.is_empty());
    shown.map(|(title, lines)| format!("# {title}:\n{}\n", format_comments("  ", &lines))).collect()
}

fn format_policy(
    GeneratedPermission { name, labels, spec, calls }: &GeneratedPermission,
    flags: &PermissionsFlags,
) -> String {
    let kind = MESH_TRAFFIC_PERMISSION.name;
    let mesh = &flags.mesh;
    let is_kubernetes = flags.format == "kubernetes";
    let document = if is_kubernetes {
        let mut metadata = json!({"name": name, "namespace": flags.system_namespace, "labels": labels});
        metadata["labels"][MESH] = json!(mesh);
        model::crd::build_object(kind, &metadata, spec)
    } else if labels.is_empty() {
        json!({"type": kind, "mesh": mesh, "name": name, "spec": spec})
    } else {
        json!({"type": kind, "mesh": mesh, "name": name, "labels": labels, "spec": spec})
    };
    format_comments("", &format_calls(calls)) + &resource_yaml(&document, !is_kubernetes)
}

fn format_calls(calls: &[SeenCall]) -> Vec<String> {
    calls.iter().map(ToString::to_string).collect()
}

/// The texts come from zones. With one of YAML's line breaks, they could add a resource to the file.
fn format_comments(indent: &str, lines: &[String]) -> String {
    lines.iter().map(|line| format!("# {indent}{}\n", line.replace(|it: char| !it.is_ascii_graphic(), " "))).collect()
}
