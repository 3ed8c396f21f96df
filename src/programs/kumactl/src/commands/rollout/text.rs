//! A rollout as the API returns it, and as text.

use api_types::RolloutChanges;
use jiff::Timestamp;
use model::kinds::mesh_rollout::{CallCounts, MeshRollout, RolloutPhase, RolloutStatus, StageProgress, name_policies};
use model::registry::{MESH_ROLLOUT, MESH_TCP_ROUTE};
use model::{Key, Labels};
use serde::Deserialize;

use crate::cli::Format;
use crate::commands::write::preview_text::{field_lines, titled};
use crate::output::faults::format_resource;
use crate::output::table::{Fit, table};
use crate::output::traffic::format_latency;
use crate::output::{ago, clean, optional, variant_name};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Rollout {
    pub(super) mesh: String,
    pub(super) name: String,
    #[serde(default)]
    pub(super) labels: Labels,
    pub(super) creation_time: Timestamp,
    pub(super) spec: MeshRollout,
    #[serde(default)]
    pub(super) status: RolloutStatus,
}

impl Rollout {
    pub(super) fn key(&self) -> Key {
        Key::new(MESH_ROLLOUT, &self.mesh, &self.name)
    }

    /// An edited rollout starts again, and its status may still describe the previous version.
    pub(super) fn without_outdated_status(self) -> Self {
        if self.status.describes(&self.spec) { self } else { Self { status: RolloutStatus::default(), ..self } }
    }

    /// Whether it has a new version of this resource.
    pub(super) fn changes(&self, key: &Key) -> bool {
        let mut of_kind = self.spec.policies.iter().enumerate().filter(|(_, policy)| policy.kind == key.kind.name);
        let has_stored_name = |index: usize| self.status.policies.get(index).is_some_and(|it| it.name == *key.name);
        self.mesh == *key.mesh && of_kind.any(|(index, policy)| policy.name == *key.name || has_stored_name(index))
    }

    /// Whether it is paused, and nobody has promoted or aborted it since.
    pub(super) fn needs_operator(&self) -> bool {
        let is_promoted = self.spec.is_promoted(self.status.stages.len());
        self.status.phase == RolloutPhase::Paused && !is_promoted && !self.spec.abort
    }
}

pub(super) fn format_list(all: &[Rollout], format: Format, now: Timestamp) -> String {
    if all.is_empty() {
        return "There are no rollouts.\n".to_owned();
    }
    let headers = [
        ("MESH", Fit::if_varying(1, all.iter().map(|it| &it.mesh))),
        ("NAME", Fit::Always),
        ("AGE", Fit::Always),
        ("PHASE", Fit::Always),
        ("STAGE", Fit::Always),
        ("POLICIES", Fit::Optional(2)),
        ("AUTHOR", Fit::Optional(3)),
        ("DETAILS", Fit::Below),
    ];
    let rows = all.iter().map(|Rollout { mesh, name, creation_time, spec, status, .. }| {
        let total = spec.strategy.stages.len();
        let stage = match status.stages.len() {
            0 => "-".to_owned(),
            number => format!("{number}/{total}"),
        };
        let age = ago(Some(*creation_time), now);
        let message = status.problems.first().unwrap_or(&status.message);
        row![
            mesh,
            name,
            age,
            variant_name(status.phase),
            stage,
            name_subject(spec),
            optional(status.author.as_ref()),
            message
        ]
    });
    table(format, &headers, rows)
}

/// One line about the current stage.
pub(super) fn format_progress(Rollout { spec, status, .. }: &Rollout) -> String {
    let Some(stage) = status.stages.iter().rfind(|stage| !stage.skipped) else { return clean(&status.message) };
    let CallCounts { total, failed, .. } = stage.calls.staged;
    let calls = (total > 0).then(|| format!("; {} of {total} calls failed", format_share(failed, total)));
    let number = status.stages.len();
    let count = spec.strategy.stages.len();
    let members = name_members(status);
    let place = match (spec.find_weight(status), &spec.strategy.backend) {
        (Some(weight), Some(backend)) => format!("with {weight}% of the calls at {backend}"),
        (Some(weight), None) => format!("at {weight}% of the change"),
        (None, _) => format!("on {members}"),
    };
    clean(&format!("Stage {number} of {count} {place}: {}{}", status.message, calls.unwrap_or_default()))
}

pub(super) fn format_details(Rollout { name, spec, status, .. }: &Rollout, changes: &RolloutChanges) -> String {
    let mut lines =
        vec![format!("Rollout {name} is {}: {}", variant_name(status.phase).to_lowercase(), clean(&status.message))];
    lines.extend(status.problems.iter().map(|problem| format!("  {}", clean(problem))));
    lines.extend(status.author.iter().map(|author| format!("Author: {}", clean(author))));
    if changes.items.is_empty() {
        lines.push(format!("Policies: {}", clean(&name_subject(spec))));
    }
    for change in &changes.items {
        let title = format!("Change: {} is {}", format_resource(&change.resource), variant_name(change.action));
        lines.extend(titled(title, field_lines(&change.fields)));
    }
    if !spec.accept.is_empty() {
        let pairs = Vec::from_iter(spec.accept.iter().map(|pair| format!("{} to {}", pair.from, pair.to)));
        lines.push(format!("Accepted to fail: {}", clean(&pairs.join(", "))));
    }
    match status.phase {
        RolloutPhase::Completed | RolloutPhase::Pending => {}
        phase if phase.is_active() => lines.push(format!("In effect on: {}", clean(&name_members(status)))),
        _ if status.members.is_empty() => {}
        _ => lines.push(format!("Taken back from: {}", clean(&name_members(status)))),
    }
    if status.phase.has_ended() && status.holds_policies() {
        lines.push("Proxies keep the previous versions until you change the policies, or run `kumactl rollout promote --full`.".to_owned());
    }
    if !status.untested.is_empty() && (status.phase.is_active() || status.phase == RolloutPhase::Completed) {
        lines.extend(titled("Not exercised:".to_owned(), status.untested.iter().map(|it| clean(it)).collect()));
    }
    lines.extend(note_connections(spec).filter(|_| status.phase.has_ended()));
    lines.extend(status.notes.iter().map(|note| format!("Note: {}", clean(note))));
    lines.push(if status.stages.is_empty() {
        String::new()
    } else {
        format!("\n{}", format_stages(spec, &status.stages))
    });
    lines.join("\n")
}

/// A row for the calls of each stage, and one for each group of calls that they were compared with.
fn format_stages(spec: &MeshRollout, stages: &[StageProgress]) -> String {
    let mut rows = Vec::new();
    for ((planned, stage), number) in spec.strategy.stages.iter().zip(stages).zip(1_usize..) {
        let size = planned
            .weight
            .map_or(planned.proxies.to_string(), |weight| format!("{}, weight {weight}", planned.proxies));
        if stage.skipped {
            rows.push(row![number, size, stage.proxies, "skipped: no further proxies", "", "", "", ""]);
            continue;
        }
        let names = match spec.strategy.backend.as_deref().filter(|_| planned.weight.is_some()) {
            Some(backend) => [backend, "before", "other backends"],
            None => ["this stage", "before", "other proxies"],
        };
        let mut start = row![number, size, stage.proxies];
        for (name, calls) in names.into_iter().zip([stage.calls.staged, stage.calls.before, stage.calls.others]) {
            if calls.total > 0 || name == names[0] {
                let [failed, client_errors] =
                    [calls.failed, calls.client_errors].map(|part| format_share(part, calls.total));
                start.extend(row![
                    name,
                    calls.total,
                    failed,
                    client_errors,
                    optional(calls.p90_ms.map(format_latency))
                ]);
                rows.push(std::mem::replace(&mut start, row!["", "", ""]));
            }
        }
    }
    let headers =
        ["STAGE", "SIZE", "PROXIES", "MEASURED", "CALLS", "FAILED", "4XX", "P90"].map(|name| (name, Fit::Always));
    table(Format::Table, &headers, rows)
}

/// The note for a rollout of TCP routes.
pub(super) fn note_connections(spec: &MeshRollout) -> Option<String> {
    let note =
        "Note: Open TCP connections keep their backend. To move them, let the clients reconnect, or stop that backend.";
    spec.policies.iter().any(|policy| policy.kind == MESH_TCP_ROUTE.name).then(|| note.to_owned())
}

fn name_subject(spec: &MeshRollout) -> String {
    spec.stops.as_ref().map_or_else(|| name_policies(&spec.policies), |name| format!("those of rollout {name}"))
}

fn name_members(status: &RolloutStatus) -> String {
    let zones = Vec::from_iter(status.members.iter().map(|(zone, members)| format!("{members} in zone {zone}")));
    if zones.is_empty() { "no proxy".to_owned() } else { zones.join(", ") }
}

fn format_share(part: u64, total: u64) -> String {
    if total == 0 { "-".to_owned() } else { format!("{:.1}%", 100.0 * part as f64 / total as f64) }
}
