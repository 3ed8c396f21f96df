//! The JSON of `GET /check`. It groups findings by code, so that it has each remedy once. A code is a text here, because
//! `kumactl` also shows the codes of a newer control plane.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;

use super::code::CheckSeverity;
use super::codes::is_about_calls;
use super::finding::{Finding, FindingEvidence, FindingSubject};

/// The result of all checks.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CheckReport {
    /// A group for each code, errors first. Empty for a healthy mesh.
    pub findings: Vec<FindingGroup>,
    #[serde(flatten)]
    pub coverage: CheckCoverage,
    /// Unknown fields, which `kumactl check -o json` passes on.
    #[serde(flatten)]
    #[schemars(skip)]
    other_fields: Map<String, Value>,
}

/// The parts of a mesh that were checked.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckCoverage {
    /// Whether all replicas and zones were checked.
    pub complete: bool,
    /// The proxies of those that were checked.
    pub connected_proxies: usize,
    /// The calls of the last minute. Absent if the traffic is unknown, or has a finding.
    pub traffic: Option<CheckedTraffic>,
    /// The meshes that were checked, if the user may not read all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub meshes: Vec<String>,
}

/// Traffic that is within the thresholds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckedTraffic {
    /// Requests and new TCP connections.
    pub calls_per_second: f64,
    /// The calls that failed.
    pub failures_per_second: f64,
}

/// All problems with one code.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CheckFinding")]
pub struct FindingGroup {
    /// A stable name, such as `NoLeader`.
    pub code: String,
    /// Whether it fails the check.
    pub severity: CheckSeverity,
    /// The problem, for people.
    pub meaning: String,
    /// How often it occurs, also if `items` is shortened.
    pub total: usize,
    /// The steps that solve it.
    pub remedy: String,
    /// The page and anchor in the manual.
    pub manual: String,
    /// Where it occurs.
    pub items: Vec<CheckItem>,
    /// Unknown fields, which `kumactl check -o json` passes on.
    #[serde(flatten)]
    #[schemars(skip)]
    other_fields: Map<String, Value>,
}

/// Where a problem occurs.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CheckItem {
    #[serde(flatten)]
    pub subject: FindingSubject,
    #[serde(flatten)]
    pub evidence: FindingEvidence,
    /// With `items`: how many more occurrences have the same causes, on any proxy.
    similar: Option<usize>,
    /// Unknown fields, which `kumactl check -o json` passes on.
    #[serde(flatten)]
    #[schemars(skip)]
    other_fields: Map<String, Value>,
}

impl CheckReport {
    pub fn new(findings: impl IntoIterator<Item = Finding>, coverage: CheckCoverage) -> Self {
        let mut report = Self { coverage, ..Self::default() };
        report.add(findings);
        report
    }

    /// Groups of one severity keep the order in which they were added.
    pub fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for Finding { code, subject, evidence } in findings {
            let item = CheckItem { subject, evidence, similar: None, other_fields: Map::new() };
            match self.findings.iter_mut().find(|group| group.code == code.name) {
                Some(group) => {
                    group.total += 1;
                    group.items.push(item);
                }
                None => self.findings.push(FindingGroup {
                    code: code.name.to_owned(),
                    severity: code.severity,
                    meaning: code.meaning.to_owned(),
                    total: 1,
                    remedy: code.remedy.to_owned(),
                    manual: code.link_manual(),
                    items: vec![item],
                    other_fields: Map::new(),
                }),
            }
        }
        self.findings.sort_by_key(|group| group.severity);
    }

    /// Keeps `items_max` items of each code: for calls the first, which are the root causes, and otherwise the newest causes.
    pub fn shorten(&mut self, items_max: usize) {
        for group in &mut self.findings {
            if !is_about_calls(&group.code) {
                merge_similar(&mut group.items);
            }
            group.items.truncate(items_max);
        }
    }

    /// Whether the check fails.
    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|group| group.severity == CheckSeverity::Error)
    }
}

/// Merges the items of proxies with the same causes into the earliest of them, and puts the newest items first.
fn merge_similar(items: &mut Vec<CheckItem>) {
    let mut by_causes = BTreeMap::new();
    items.sort_by_key(|item| item.evidence.since);
    for item in std::mem::take(items) {
        let mut index = items.len();
        if !item.subject.dataplane.is_empty() && !item.subject.origins.is_empty() {
            index = *by_causes.entry(item.subject.origins.clone()).or_insert(index);
        }
        match items.get_mut(index) {
            Some(first) => *first.similar.get_or_insert(0) += 1,
            None => items.push(item),
        }
    }
    items.sort_by_key(|item| Reverse(item.evidence.since));
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use serde_json::{from_value, json};

    use super::*;
    use crate::UnappliedStatus;
    use crate::checks::codes;

    fn reject((policy, proxy, second): (&str, &str, i64)) -> Finding {
        let origins = json!([{"type": "MeshProxyPatch", "mesh": "m", "name": policy}]);
        let status = json!({"mesh": "m", "dataplane": proxy, "reason": "RejectedByEnvoy", "message": "no",
            "origins": origins, "since": Timestamp::constant(second, 0)});
        from_value::<UnappliedStatus>(status).unwrap().into()
    }

    #[test]
    fn the_json_is_flat_and_has_the_schemas_that_clients_know() {
        let coverage = CheckCoverage { connected_proxies: 2, ..CheckCoverage::default() };
        let report = CheckReport::new([reject(("patch", "web", 0)).in_zone("east")], coverage);
        let code = crate::checks::CheckCode::from(model::FaultReason::RejectedByEnvoy);
        let item = json!({"zone": "east", "mesh": "m", "dataplane": "web", "message": "no", "since": "1970-01-01T00:00:00Z",
            "origins": [{"type": "MeshProxyPatch", "mesh": "m", "name": "patch"}]});
        let group = json!({"code": "RejectedByEnvoy", "severity": "error", "meaning": code.meaning, "total": 1,
            "remedy": code.remedy, "manual": "docs/reference/reasons.md#rejectedbyenvoy", "items": [item]});
        assert_eq!(json!(report), json!({"findings": [group], "complete": false, "connectedProxies": 2}));

        let schema = json!(schemars::schema_for!(CheckReport));
        let item = &schema["$defs"]["CheckItem"];
        assert_eq!(item["description"], "Where a problem occurs.");
        assert_eq!(item["properties"].as_object().unwrap().len(), 8, "{item}");
        assert_eq!(item["required"].as_array().unwrap().len(), 2, "{item}");
        assert!(schema["$defs"]["CheckFinding"].is_object() && schema["properties"]["traffic"].is_object(), "{schema}");
    }

    #[test]
    fn a_short_list_has_the_newest_causes_each_with_its_first_proxy() {
        let findings = [("old", "a", 1), ("wide", "b", 9), ("wide", "c", 2), ("new", "d", 5)].map(reject);
        let mut report = CheckReport::new(findings, CheckCoverage::default());
        report.shorten(2);
        let shown = report.findings[0].items.iter().map(|item| (item.subject.dataplane.as_str(), item.similar));
        assert_eq!(Vec::from_iter(shown), [("d", None), ("c", Some(1))]);
        assert_eq!(report.findings[0].total, 4);
    }

    #[test]
    fn a_short_list_of_calls_keeps_their_root_causes() {
        let fail =
            |(message, second)| Finding::new(codes::NO_ROUTE, message).since(Some(Timestamp::constant(second, 0)));
        let mut report = CheckReport::new([("cause", 1), ("effect", 2)].map(fail), CheckCoverage::default());
        report.shorten(1);
        assert_eq!(Vec::from_iter(report.findings[0].items.iter().map(|item| &item.evidence.message)), ["cause"]);
    }

    #[test]
    fn unknown_fields_are_passed_on() {
        let traffic = Some(CheckedTraffic { calls_per_second: 1.5, failures_per_second: 0.0 });
        let coverage = CheckCoverage { traffic, ..CheckCoverage::default() };
        let mut sent = json!(CheckReport::new([reject(("patch", "web", 0))], coverage));
        for object in ["", "/findings/0", "/findings/0/items/0"] {
            sent.pointer_mut(object).unwrap()["newField"] = true.into();
        }
        let read: CheckReport = serde_json::from_str(&sent.to_string()).unwrap();
        assert_eq!((read.other_fields.len(), read.findings[0].items[0].other_fields.len()), (1, 1));
        assert_eq!(json!(read), sent);
    }
}
