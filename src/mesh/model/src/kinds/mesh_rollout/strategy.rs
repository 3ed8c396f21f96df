//! The stages of a rollout.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::kinds::duration::GoDuration;
use crate::kinds::text_enum::text_enum;
use crate::schema::scalar_schema;
use crate::violation::Violations;

/// The stages of a rollout, and when the next one begins.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStrategy {
    /// Each stage includes those before it. The last one is `all`. Default: `1`, `10%`, `zone`, `all`.
    pub stages: Vec<RolloutStage>,
    /// How long the calls of each stage are observed.
    pub pause: GoDuration,
    /// Whether a stage with too few calls to judge must `Hold` the rollout, or may `Continue`.
    pub without_traffic: WithoutTraffic,
    /// The name of the backend of the routes whose weight the stages raise.
    pub backend: Option<String>,
}

impl Default for RolloutStrategy {
    fn default() -> Self {
        let sizes = [StageSize::Count(1), StageSize::Percent(10), StageSize::Zone(None), StageSize::All];
        Self {
            stages: sizes.map(RolloutStage::new).into(),
            pause: GoDuration::from_secs(60),
            without_traffic: WithoutTraffic::Hold,
            backend: None,
        }
    }
}

text_enum! {
    /// What a stage does if it has too few calls to judge.
    pub enum WithoutTraffic {
        /// It waits for calls, or for a promotion.
        Hold = "Hold",
        /// It ends after its pause.
        Continue = "Continue",
    }
}

/// One stage of a rollout.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RolloutStage {
    /// Which of the affected proxies get the change: a number, a share such as `10%`, one more `zone`, `zone=NAME`, or `all`.
    pub proxies: StageSize,
    /// The percentage of the calls, from 1 to 100, that the `backend` of the strategy gets in this stage. Without a
    /// backend, the percentage by which the MeshDrains of the rollout have changed.
    pub weight: Option<u8>,
    /// Replaces the pause of the strategy for this stage.
    pub pause: Option<GoDuration>,
    /// Whether the rollout needs an approval after this stage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub manual: bool,
}

impl RolloutStage {
    /// A stage with the pause of its strategy, and without an approval.
    pub fn new(proxies: StageSize) -> Self {
        Self { proxies, weight: None, pause: None, manual: false }
    }
}

/// Which of the affected proxies a stage has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StageSize {
    Count(u32),
    /// Rounded up.
    Percent(u8),
    /// All proxies of this zone, or of one that the rollout chooses.
    Zone(Option<String>),
    All,
}

/// Text that is no [`StageSize`].
#[derive(Debug, thiserror::Error)]
#[error("expected a number of proxies, a share from 1% to 100%, zone, zone=NAME or all, got {0:?}")]
pub struct BadStageSize(String);

impl FromStr for StageSize {
    type Err = BadStageSize;

    fn from_str(text: &str) -> Result<Self, BadStageSize> {
        let size = match (text, text.strip_prefix("zone="), text.strip_suffix('%')) {
            ("all", ..) => Some(Self::All),
            ("zone", ..) => Some(Self::Zone(None)),
            (_, Some(zone), _) => (!zone.is_empty()).then(|| Self::Zone(Some(zone.to_owned()))),
            (.., Some(percent)) => percent.parse().ok().filter(|it| (1..=100).contains(it)).map(Self::Percent),
            _ => text.parse().ok().filter(|count| *count > 0).map(Self::Count),
        };
        size.ok_or_else(|| BadStageSize(text.to_owned()))
    }
}

impl fmt::Display for StageSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
            Self::Zone(Some(zone)) => write!(f, "zone={zone}"),
            Self::Zone(None) => f.write_str("zone"),
            Self::All => f.write_str("all"),
        }
    }
}

scalar_schema!(StageSize, {"x-kubernetes-int-or-string": true, "anyOf": [{"type": "integer"}, {"type": "string"}]});

impl Serialize for StageSize {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Self::Count(count) = self { count.serialize(serializer) } else { serializer.collect_str(self) }
    }
}

impl<'de> Deserialize<'de> for StageSize {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse).map_err(serde::de::Error::custom)
    }
}

impl RolloutStrategy {
    /// Its violations, with paths that begin at its fields.
    pub fn check(&self) -> Violations {
        let mut violations = Violations::new();
        let is_last = |stage: &RolloutStage| stage.proxies == StageSize::All && stage.weight.is_none();
        if self.stages.len() < 2 || self.stages.iter().position(is_last) != Some(self.stages.len() - 1) {
            violations.add("stages", "must be at least two, of which only the last is `all` without a weight");
        }
        let weights = Vec::from_iter(self.stages.iter().filter_map(|stage| stage.weight));
        if weights.is_empty() && self.backend.is_some() {
            violations.add("backend", "has no effect unless a stage has a weight");
        } else if !weights.is_sorted() || weights.iter().any(|weight| !(1..=100).contains(weight)) {
            violations.add("stages", "must have rising weights from 1 to 100");
        }
        if self.stages.iter().filter_map(|stage| stage.pause).chain([self.pause]).any(GoDuration::is_negative) {
            violations.add("pause", "must not be negative, also not in a stage");
        }
        violations
    }
}
