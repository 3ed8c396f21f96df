//! Codes, and the report that groups problems by them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;

/// A kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckCode {
    /// It never changes, because scripts use it.
    pub name: &'static str,
    pub severity: CheckSeverity,
    /// What is wrong.
    pub meaning: &'static str,
    pub remedy: &'static str,
    /// A page with more help, relative to `docs`; may be empty.
    pub(crate) details: &'static str,
}

impl CheckSeverity {
    /// The name of the severity in JSON and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}

/// An error fails the check. A warning can also occur in a working mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CheckSeverity {
    /// Something does not work, or it is unknown whether it does.
    Error,
    /// Something may be intended, or will fail later.
    Warning,
}

/// The result of all checks.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckReport<Item> {
    /// One for each code, errors first. Empty for a healthy mesh.
    pub findings: Vec<CheckFinding<Item>>,
    /// Whether all replicas and zones were checked.
    pub complete: bool,
    /// The proxies of those that were checked.
    pub connected_proxies: usize,
    /// The calls of the last minute. Absent if the traffic is unknown, or has a finding.
    pub traffic: Option<CheckedTraffic>,
    /// The meshes that were checked, if the user may not read all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub meshes: Vec<String>,
    /// Fields of a newer release, which `kumactl check -o json` passes on.
    #[serde(flatten)]
    #[schemars(skip)]
    pub other_fields: Map<String, Value>,
}

/// Traffic that is within the thresholds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckedTraffic {
    /// Requests and new TCP connections.
    pub calls_per_second: f64,
    /// Those that failed.
    pub failures_per_second: f64,
}

/// All problems with one code.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CheckFinding<Item> {
    /// A stable name, such as `NoLeader`.
    pub code: String,
    /// Whether it fails the check.
    pub severity: CheckSeverity,
    /// What is wrong.
    #[serde(default)]
    pub meaning: String,
    /// How often it occurs, also if `items` is shortened.
    #[serde(default)]
    pub total: usize,
    /// What to do.
    pub remedy: String,
    /// The page and anchor in the manual.
    pub manual: String,
    /// Where it occurs.
    pub items: Vec<Item>,
    /// Fields of a newer release, which `kumactl check -o json` passes on.
    #[serde(flatten)]
    #[schemars(skip)]
    pub other_fields: Map<String, Value>,
}

impl<Item> CheckFinding<Item> {
    /// One without items.
    pub fn new(code: CheckCode) -> Self {
        Self {
            code: code.name.to_owned(),
            severity: code.severity,
            meaning: code.meaning.to_owned(),
            total: 0,
            remedy: code.remedy.to_owned(),
            manual: format!("docs/reference/reasons.md#{}", code.name.to_lowercase()),
            items: Vec::new(),
            other_fields: Map::new(),
        }
    }
}

impl<Item> CheckReport<Item> {
    /// Adds a problem. Findings of one severity keep the order in which they were added.
    pub fn add(&mut self, code: CheckCode, item: Item) {
        if let Some(finding) = self.findings.iter_mut().find(|finding| finding.code == code.name) {
            finding.total += 1;
            return finding.items.push(item);
        }
        self.findings.push(CheckFinding { total: 1, items: vec![item], ..CheckFinding::new(code) });
        self.findings.sort_by_key(|finding| finding.severity);
    }

    /// Adds the report about calls. Its findings come first: they are what users notice.
    pub fn add_traffic(&mut self, calls: Self) {
        self.traffic = calls.traffic;
        self.findings.splice(..0, calls.findings);
        self.findings.sort_by_key(|finding| finding.severity);
    }

    /// Keeps the items that meet a condition, which also gets their code.
    pub fn retain(&mut self, is_kept: impl Fn(&str, &Item) -> bool) {
        for finding in &mut self.findings {
            finding.items.retain(|item| is_kept(&finding.code, item));
            finding.total = finding.items.len();
        }
        self.findings.retain(|finding| finding.total > 0);
    }

    /// Whether the check fails.
    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity == CheckSeverity::Error)
    }
}
