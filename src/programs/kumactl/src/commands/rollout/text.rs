//! A rollout as the API returns it, and as text.

use jiff::Timestamp;
use model::kinds::mesh_rollout::{CallCounts, MeshRollout, RolloutPhase, RolloutStatus, name_policies};
use model::registry::MESH_ROLLOUT;
use model::{Key, Labels};
use serde::Deserialize;

use crate::cli::Format;
use crate::output::table::{Fit, table};
use crate::output::{ago, clean, variant_name};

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
        ("MESSAGE", Fit::Below),
    ];
    let rows = all.iter().map(|Rollout { mesh, name, creation_time, spec, status, .. }| {
        let total = spec.strategy.stages.len();
        let stage = match status.stages.len() {
            _ if status.phase == RolloutPhase::Completed => format!("{total}/{total}"),
            0 => "-".to_owned(),
            number => format!("{number}/{total}"),
        };
        let (age, message) = (ago(Some(*creation_time), now), status.problems.first().unwrap_or(&status.message));
        row![mesh, name, age, variant_name(status.phase), stage, name_policies(&spec.policies), message]
    });
    table(format, &headers, rows)
}

/// One line about the current stage.
pub(super) fn format_progress(Rollout { spec, status, .. }: &Rollout) -> String {
    let Some(stage) = status.stages.last() else { return clean(&status.message) };
    let calls = (stage.calls.staged.total > 0).then(|| format!("; {} calls failed", format_failed(stage.calls.staged)));
    let (number, total, members) = (status.stages.len(), spec.strategy.stages.len(), name_members(status));
    clean(&format!("Stage {number} of {total} on {members}: {}{}", status.message, calls.unwrap_or_default()))
}

pub(super) fn format_details(Rollout { name, spec, status, .. }: &Rollout) -> String {
    let mut lines =
        vec![format!("Rollout {name} is {}: {}", variant_name(status.phase).to_lowercase(), clean(&status.message))];
    lines.extend(status.problems.iter().map(|problem| format!("  {}", clean(problem))));
    lines.push(format!("Policies: {}", clean(&name_policies(&spec.policies))));
    match status.phase {
        RolloutPhase::Completed | RolloutPhase::Pending => {}
        phase if phase.is_active() => lines.push(format!("In effect on: {}", clean(&name_members(status)))),
        _ => lines.push(format!("Taken back from: {}", clean(&name_members(status)))),
    }
    lines.extend(status.notes.iter().map(|note| format!("Note: {}", clean(note))));
    let rows =
        spec.strategy.stages.iter().zip(&status.stages).zip(1..).map(|((planned, stage), number): (_, usize)| {
            let [staged, before, others] =
                [stage.calls.staged, stage.calls.before, stage.calls.others].map(format_failed);
            row![number, planned.proxies, stage.proxies, staged, before, others]
        });
    let headers =
        ["STAGE", "SIZE", "PROXIES", "FAILED CALLS", "BEFORE", "OTHER PROXIES"].map(|name| (name, Fit::Always));
    lines.push(if status.stages.is_empty() {
        String::new()
    } else {
        format!("\n{}", table(Format::Table, &headers, rows))
    });
    lines.join("\n")
}

fn name_members(status: &RolloutStatus) -> String {
    let zones = Vec::from_iter(status.members.iter().map(|(zone, members)| format!("{members} in zone {zone}")));
    if zones.is_empty() { "no proxy".to_owned() } else { zones.join(", ") }
}

fn format_failed(CallCounts { total, failed }: CallCounts) -> String {
    if total == 0 { "no calls".to_owned() } else { format!("{:.1}% of {total}", 100.0 * failed as f64 / total as f64) }
}
