//! Asks whether calls can move, and prints the answer.

use std::collections::BTreeMap;

use anyhow::{Result, anyhow, ensure};
use api_types::{DrainAssessment, DrainObstacle, SurvivorLoad};
use model::kinds::mesh_drain::DrainConf;

use crate::cli::{Format, MoveFlags};
use crate::client::{ApiError, Client, Json, escaped, is_unknown_path};
use crate::commands::unfinished::NotEverywhere;
use crate::output::table::{Fit, section};
use crate::output::traffic::format_rate;
use crate::output::{clean, format_data, optional, variant_name};

/// A table names this many callers of an obstacle, and this many loads.
const CALLERS_MAX: usize = 5;
const LOADS_MAX: usize = 20;

/// The assessment of each mesh that has drained instances.
pub(super) type Assessments = BTreeMap<String, DrainAssessment>;

/// The path of a question about drained instances.
pub(super) fn build_path(mesh: &str, question: &str, drain: &DrainConf) -> String {
    let names = [("zone", &drain.zone), ("service", &drain.service)];
    let names = names.into_iter().filter_map(|(key, name)| Some(format!("{key}={}", escaped(name.as_ref()?))));
    let labels = drain.labels.iter().map(|(key, value)| format!("label={}", escaped(&format!("{key}={value}"))));
    format!("/meshes/{}/{question}?{}", escaped(mesh), Vec::from_iter(names.chain(labels)).join("&"))
}

/// Leaves out the meshes without such instances, and fails if that leaves none.
pub(super) async fn fetch(
    meshes: &[String],
    drain: &DrainConf,
    is_undrain: bool,
    client: &Client,
) -> Result<Assessments> {
    let mut all = Assessments::new();
    let mut unmatched = None;
    for mesh in meshes {
        let selection = build_path(mesh, "_drain-assessment", drain);
        let path = format!("{selection}&percent={}&lost={}&undrain={is_undrain}", drain.moved_percent(), drain.lost);
        match client.fetch(&path).await {
            Ok(assessment) => drop(all.insert(mesh.clone(), assessment)),
            Err(error) if is_unknown_path(&error) => {
                return Err(anyhow!("this control plane cannot drain zones: it runs Kuma, or an older release"));
            }
            Err(error) => match error.downcast_ref::<ApiError>().filter(|it| it.status == 404) {
                Some(api) => unmatched = unmatched.or(Some(anyhow!("mesh {mesh}: {}", api.explanation()))),
                None => return Err(error),
            },
        }
    }
    if all.is_empty() { Err(unmatched.unwrap_or_else(|| anyhow!("there is no mesh"))) } else { Ok(all) }
}

/// Prints the assessments of a dry run.
///
/// # Errors
/// [`NotEverywhere::Refused`] if there is any obstacle.
pub(super) fn report(all: &Assessments, is_undrain: bool, format: Format) -> Result<()> {
    let count: usize = all.values().map(|it| it.obstacles.len()).sum();
    let subject = all.values().next().map_or("", |it| &it.subject);
    let verb = if is_undrain { "get its calls again" } else { "be lost" };
    match format_data(format, &Json { path: String::new(), text: serde_json::to_string(all)? })? {
        Some(data) => print!("{data}"),
        None => {
            println!(
                "{}: {subject} {} {verb}.",
                if count == 0 { "Yes" } else { "No" },
                if count == 0 { "can" } else { "cannot" }
            );
            print!("{}", format_all(all, format));
        }
    }
    ensure!(count == 0, NotEverywhere::Refused(format!("the dry run has found obstacles: {count}")));
    Ok(())
}

/// Prints what a change will do.
///
/// # Errors
/// [`NotEverywhere::Refused`] if it may fail calls, unless it is forced.
pub(super) fn check_standbys(all: &Assessments, flags: &MoveFlags) -> Result<()> {
    let text = format_all(all, Format::Table);
    // The manifest is the output.
    if flags.manifest {
        eprint!("{text}")
    } else {
        print!("{text}{}", if text.is_empty() { "" } else { "\n" })
    }
    let is_broken = all.values().flat_map(|it| &it.obstacles).any(|it| it.reason.prevents_drain());
    let refusal = "nothing was changed, because the moved calls may fail: fix the standbys above, or use --force";
    ensure!(!is_broken || flags.force, NotEverywhere::Refused(refusal.to_owned()));
    Ok(())
}

fn format_all(all: &Assessments, format: Format) -> String {
    let mut text = String::new();
    for (mesh, DrainAssessment { obstacles, loads, notes, .. }) in all {
        if all.len() > 1 {
            text += &format!("\nMesh {mesh}:\n");
        }
        text.extend(obstacles.iter().map(format_obstacle));
        let shown = if format == Format::Wide { loads.len() } else { LOADS_MAX };
        let headers = ["SERVICE", "ZONE", "INSTANCES", "CALLS/S NOW", "CALLS/S AFTER", "INCREASE"]
            .map(|name| (name, Fit::Always));
        text += &section(format, &headers, loads.iter().take(shown).map(format_load));
        if let more @ 1.. = loads.len().saturating_sub(shown) {
            text += &format!("{more} more services have a smaller increase: see --dry-run -o wide.\n");
        }
        text.extend(notes.iter().map(|note| format!("\nNote: {}\n", clean(note))));
    }
    text
}

fn format_obstacle(DrainObstacle { reason, subject, callers, message }: &DrainObstacle) -> String {
    let mut text = format!("\n{}: {}\n  {}\n", variant_name(reason), clean(subject), clean(message));
    if callers.total > 0 {
        let named = Vec::from_iter(callers.items.iter().take(CALLERS_MAX).map(String::as_str)).join(", ");
        let more = Some(callers.total.saturating_sub(CALLERS_MAX))
            .filter(|more| *more > 0)
            .map(|more| format!(" and {more} more"));
        text += &format!("  Callers: {}{}\n", clean(&named), more.unwrap_or_default());
    }
    text
}

fn format_load(SurvivorLoad { service, zone, instances, calls_before, calls_after }: &SurvivorLoad) -> Vec<String> {
    let increase =
        if *calls_before > 0.0 { format!("{:.1}x", calls_after / calls_before) } else { "was idle".to_owned() };
    vec![
        service.clone(),
        zone.clone(),
        optional(*instances),
        format_rate(*calls_before),
        format_rate(*calls_after),
        increase,
    ]
}
