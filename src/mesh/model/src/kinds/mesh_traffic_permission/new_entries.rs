//! Stores new entries of a permission in a form that means what their authors expect.
//!
//! A proxy compares a `Prefix` as text, so `…/web` would admit `…/web-test`. And a `deny` applies to plaintext callers only with
//! `includePlaintext`. Stored entries must keep their effect, so a write rewrites the new ones, and no reader needs to know their age.

use std::sync::Arc;

use super::{MeshTrafficPermission, PermissionEntry};
use crate::kinds::matches::{SpiffeIdMatch, SpiffeMatchType};
use crate::kinds::mesh_rollout::MeshRollout;
use crate::resource::Spec;
use crate::violation::shortened;

/// A prefix that ends in one of these is no whole name, so its author means all names that begin with it.
const SEPARATORS: [char; 4] = ['/', '.', '-', '_'];

/// A spec whose new entries were rewritten.
#[derive(Debug)]
pub struct TightenedSpec {
    pub spec: Spec,
    /// Says what has become of each prefix.
    pub warnings: Vec<String>,
}

/// Rewrites the entries of a permission, or of the permissions in a rollout, that none of the `stored` specs has.
/// Returns `None` if nothing changes, as for all other kinds.
pub fn tighten_new_entries<'a>(spec: &Spec, stored: impl IntoIterator<Item = &'a Spec>) -> Option<TightenedSpec> {
    let stored = Vec::from_iter(stored.into_iter().flat_map(list_permissions));
    let mut warnings = Vec::new();
    let tightened = if let Some(permission) = spec.get::<MeshTrafficPermission>() {
        Spec::from_typed(permission.tighten(&stored, &mut warnings)?)
    } else {
        let written = spec.get::<MeshRollout>()?;
        let mut rollout = written.clone();
        for policy in &mut rollout.policies {
            let permission = policy.read_spec().and_then(|(_, spec)| spec.shared::<MeshTrafficPermission>());
            if let Some(permission) = permission.and_then(|it| it.tighten(&stored, &mut warnings)) {
                policy.spec = Some(serde_json::json!(permission));
            }
        }
        Spec::from_typed(Some(rollout).filter(|rollout| rollout != written)?)
    };
    Some(TightenedSpec { spec: tightened.ok()?, warnings })
}

fn list_permissions(spec: &Spec) -> impl Iterator<Item = Arc<MeshTrafficPermission>> {
    let policies = spec.get::<MeshRollout>().into_iter().flat_map(|rollout| &rollout.policies);
    policies.filter_map(|policy| policy.read_spec()?.1.shared()).chain(spec.shared())
}

impl MeshTrafficPermission {
    fn tighten(&self, stored: &[Arc<Self>], warnings: &mut Vec<String>) -> Option<Self> {
        let stored_confs = || stored.iter().flat_map(|it| &it.rules).map(|rule| &rule.default);
        let stored_grants = stored_confs().flat_map(|conf| [&conf.allow, &conf.allow_with_shadow_deny]);
        let stored_prefixes = Vec::from_iter(stored_grants.flatten().flatten().filter_map(find_open_prefix));
        let stored_denials = stored_confs().flat_map(|conf| &conf.deny).flatten();
        let stored_denials = Vec::from_iter(stored_denials.filter(|entry| leaves_plaintext_open(entry)));
        let mut tightened = self.clone();
        for conf in tightened.rules.iter_mut().map(|rule| &mut rule.default) {
            for entry in conf.deny.iter_mut().flatten() {
                if leaves_plaintext_open(entry) && !stored_denials.contains(&&*entry) {
                    entry.include_plaintext = Some(true);
                }
            }
            for list in conf.allow.iter_mut().chain(&mut conf.allow_with_shadow_deny) {
                for entry in std::mem::take(list) {
                    let Some(prefix) = find_open_prefix(&entry).filter(|it| !stored_prefixes.contains(it)) else {
                        list.push(entry);
                        continue;
                    };
                    let replacement = describe_replacement(prefix);
                    warnings.push(shortened(format!(
                        "the Prefix {prefix:?} is stored as {replacement}, so that it admits no longer names; to admit those, end \
                         it with one of . - _"
                    )));
                    list.extend(list_whole_segments(prefix).map(|id| {
                        let mut narrower = entry.clone();
                        narrower.caller.spiffe_id = Some(id);
                        narrower
                    }));
                }
            }
        }
        (tightened != *self).then_some(tightened)
    }

    /// Describes the entries that would be rewritten if they were new, each with its fix.
    pub fn list_loose_entries(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (i, rule) in self.rules.iter().enumerate() {
            let conf = &rule.default;
            for (name, list) in [("allow", &conf.allow), ("allowWithShadowDeny", &conf.allow_with_shadow_deny)] {
                found.extend(list.iter().flatten().enumerate().filter_map(|(j, entry)| {
                    let prefix = find_open_prefix(entry)?;
                    Some(shortened(format!(
                        "spec.rules[{i}].default.{name}[{j}]: the Prefix {prefix:?} also admits longer names, such as one with \
                         \"-test\" at its end: write {}",
                        describe_replacement(prefix)
                    )))
                }));
            }
            let denials = conf.deny.iter().flatten().enumerate().filter(|(_, entry)| leaves_plaintext_open(entry));
            found.extend(denials.map(|(j, _)| {
                format!("spec.rules[{i}].default.deny[{j}] does not stop plaintext callers: set includePlaintext to true, or to false")
            }));
        }
        found
    }
}

/// The prefix of an entry, if it ends within a name.
fn find_open_prefix(entry: &PermissionEntry) -> Option<&str> {
    let id = entry.caller.spiffe_id.as_ref().filter(|id| id.kind == SpiffeMatchType::Prefix)?;
    Some(id.value.as_str()).filter(|prefix| !prefix.ends_with(SEPARATORS))
}

fn leaves_plaintext_open(denial: &PermissionEntry) -> bool {
    denial.caller.is_empty() && denial.is_conditional() && denial.include_plaintext.is_none()
}

/// The ID itself, unless it is only a trust domain, and all IDs below it.
fn list_whole_segments(prefix: &str) -> impl Iterator<Item = SpiffeIdMatch> {
    let has_path = prefix.trim_start_matches("spiffe://").contains('/');
    let itself = has_path.then(|| SpiffeIdMatch { kind: SpiffeMatchType::Exact, value: prefix.to_owned() });
    itself.into_iter().chain([SpiffeIdMatch { kind: SpiffeMatchType::Prefix, value: format!("{prefix}/") }])
}

fn describe_replacement(prefix: &str) -> &'static str {
    match list_whole_segments(prefix).count() {
        1 => "a Prefix with a slash at its end",
        _ => "an Exact ID and a Prefix with a slash at its end",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::registry::{MESH_ROLLOUT, MESH_TRAFFIC_PERMISSION};

    fn permission(conf: &Value) -> Spec {
        MESH_TRAFFIC_PERMISSION.codec.admit(json!({"rules": [{"default": conf}]})).unwrap()
    }

    fn id(kind: &str, end: &str) -> Value {
        json!({"spiffeID": {"type": kind, "value": format!("spiffe://{end}")}})
    }

    #[test]
    fn new_entries_are_rewritten_and_stored_ones_are_kept() {
        let web = json!([id("Prefix", "td/web")]);
        let whole_web = json!([id("Exact", "td/web"), id("Prefix", "td/web/")]);
        for (written, expected) in [
            (json!({"allow": web}), Some(json!({"allow": whole_web}))),
            (json!({"allowWithShadowDeny": web}), Some(json!({"allowWithShadowDeny": whole_web}))),
            (json!({"allow": [id("Prefix", "td")]}), Some(json!({"allow": [id("Prefix", "td/")]}))),
            (json!({"allow": (["td/", "td.", "td/web-", "td/web_"].map(|end| id("Prefix", end)))}), None),
            (json!({"allow": [id("Exact", "td/web"), {"method": "GET"}], "deny": web}), None),
            (
                json!({"deny": [{"method": "PUT"}]}),
                Some(json!({"deny": [{"method": "PUT", "includePlaintext": true}]})),
            ),
            (json!({"deny": [{"method": "PUT", "includePlaintext": false}]}), None),
        ] {
            let spec = permission(&written);
            let expected = expected.as_ref().map(permission);
            assert_eq!(tighten_new_entries(&spec, []).map(|it| it.spec), expected, "{written}");
            assert_eq!(tighten_new_entries(&spec, &expected).map(|it| it.spec), expected, "again: {written}");
            assert!(tighten_new_entries(&spec, [&spec]).is_none(), "stored: {written}");
            let loose = spec.get::<MeshTrafficPermission>().unwrap().list_loose_entries();
            assert_eq!(loose.len(), usize::from(expected.is_some()), "{written}");
        }
    }

    #[test]
    fn the_permissions_of_a_rollout_are_rewritten() {
        let conf = json!({"allow": [id("Prefix", "td")]});
        let policy = json!({"type": "MeshTrafficPermission", "name": "p", "spec": {"rules": [{"default": conf}]}});
        let rollout = (MESH_ROLLOUT.codec.decode)(json!({"policies": [policy]})).unwrap();
        assert!(tighten_new_entries(&rollout, []).unwrap().spec.json().contains("spiffe://td/"));
        assert!(tighten_new_entries(&rollout, [&permission(&conf)]).is_none());
        assert!(tighten_new_entries(&rollout, [&rollout]).is_none());
    }
}
