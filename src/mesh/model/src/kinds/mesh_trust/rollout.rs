//! Labels that declare trust between zones, and record the progress of a new CA.
//!
//! They are labels without a reserved prefix, because Kuma's control planes and CRDs accept no additional fields.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MeshTrustStatus;
use crate::kinds::mesh::is_encrypted;
use crate::labels::{CA_ROTATION, ENABLED};
use crate::meta::Labels;
use crate::resource::Resource;

/// The prefix of these labels.
pub(crate) const TRUST_PREFIX: &str = "trust.kuma.io/";
/// On a Mesh, set by users: `enabled` makes its zones trust each other.
pub const TRUST_ZONES: &str = "trust.kuma.io/zones";
/// On a Mesh: the last requested rotation. On a MeshTrust: the last completed one. On the Secrets of a CA: the one that
/// generated it. A rotation is named by its Unix time.
pub const ROTATION: &str = CA_ROTATION;
/// On a MeshTrust: the last rotation that its zone has requested for itself, because a machine was revoked there.
pub const REQUESTED: &str = "trust.kuma.io/requested";
/// On a Mesh: until this Unix time, stages do not wait for zones and proxies that cannot answer.
pub const SKIP_UNTIL: &str = "trust.kuma.io/skip-until";
/// How long a request to skip holds, in seconds. It must not apply to a later change, so after that stages wait again.
pub const SKIP_DURATION_S: i64 = 600;
/// On a MeshTrust: the rotation in progress.
pub const ROTATING: &str = "trust.kuma.io/rotating";
/// On a MeshTrust: its [`TrustStage`].
pub const STAGE: &str = "trust.kuma.io/stage";
/// On a MeshTrust: all proxies have acknowledged its stage.
pub const ACKNOWLEDGED: &str = "trust.kuma.io/acknowledged";
/// On a MeshTrust that the global control plane maintains: the zone whose CAs it has.
pub const TRUSTED_ZONE: &str = "trust.kuma.io/zone";

/// How far the names of two rotations can be apart, in seconds: 100 years.
const ROTATION_DISTANCE_MAX_S: i64 = 100 * 365 * 86_400;

/// A change of a MeshTrust that proxies have to acknowledge. Only a rotation has more than the first stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum TrustStage {
    /// The last CA of the MeshTrust is new, and does not issue certificates yet.
    Distributing,
    /// Proxies get certificates from the new CA.
    Issuing,
    /// The old CAs were removed.
    Removing,
}

impl TrustStage {
    /// The stage of a MeshTrust; `None` if nothing is in progress.
    pub fn from_trust(trust: &Resource) -> Option<Self> {
        let name = trust.label(STAGE)?;
        [Self::Distributing, Self::Issuing, Self::Removing].into_iter().find(|stage| stage.name() == name)
    }

    /// The same, unless the stage is acknowledged.
    pub fn pending(trust: &Resource) -> Option<Self> {
        Self::from_trust(trust).filter(|_| trust.label(ACKNOWLEDGED).is_none())
    }

    /// Starts this stage in the labels of a MeshTrust.
    pub fn start(self, labels: &mut Labels) {
        labels.insert(STAGE.to_owned(), self.name().to_owned());
        labels.remove(ACKNOWLEDGED);
    }

    /// Removes what is in progress from the labels of a MeshTrust.
    pub fn clear(labels: &mut Labels) {
        labels.retain(|key, _| ![STAGE, ACKNOWLEDGED, ROTATING].contains(&key.as_str()));
    }

    fn name(self) -> &'static str {
        match self {
            Self::Distributing => "distributing",
            Self::Issuing => "issuing",
            Self::Removing => "removing",
        }
    }
}

/// Whether the zones of a Mesh trust each other. Without the label, those of an encrypted mesh do.
pub fn trusts_zones(mesh: &Resource) -> bool {
    mesh.label(TRUST_ZONES).map_or_else(|| is_encrypted(&mesh.spec), |value| value == ENABLED)
}

/// The Unix time in a label; 0 if there is none.
pub fn time_label(resource: &Resource, label: &str) -> i64 {
    resource.label(label).and_then(|value| value.parse().ok()).unwrap_or(0)
}

/// Whether the rotation `completed` is the `requested` one or a later one.
///
/// Users of Kuma and of older releases can write any number. With a bounded distance, none blocks all further rotations.
pub fn fulfills(completed: i64, requested: i64) -> bool {
    requested <= 0 || (requested..=requested.saturating_add(ROTATION_DISTANCE_MAX_S)).contains(&completed)
}

/// Whether a MeshTrust, or a Secret of a CA, is from before a rotation.
pub fn predates(resource: &Resource, rotation: i64) -> bool {
    !fulfills(time_label(resource, ROTATION), rotation)
}

/// Whether only the control plane writes this label.
pub fn is_rollout_label(key: &str) -> bool {
    [ROTATION, REQUESTED, SKIP_UNTIL, ROTATING, STAGE, ACKNOWLEDGED, TRUSTED_ZONE].contains(&key)
}

/// Gives these labels their `stored` values in what a user writes, as for a status. Returns a warning for each other value.
/// That is no error, because an exported file must still apply after a rotation, and to another control plane.
pub fn keep_rollout_labels(given: &mut Labels, stored: Option<&Labels>) -> Vec<String> {
    let mut kept = stored.cloned().unwrap_or_default();
    kept.retain(|key, _| is_rollout_label(key));
    let ignored = given.iter().filter(|(key, value)| is_rollout_label(key) && kept.get(*key) != Some(value));
    let warn = |(key, _)| format!("labels[{key:?}]: is ignored, because only the control plane sets it: remove it");
    let warnings = ignored.map(warn).collect();
    given.retain(|key, _| !is_rollout_label(key));
    given.extend(kept);
    warnings
}

/// Whether the control plane of a zone created a MeshTrust for a MeshIdentity.
pub fn is_published(trust: &Resource) -> bool {
    trust.is_local() && trust.status::<MeshTrustStatus>().is_some_and(|status| status.origin.is_some())
}

/// Whether the global control plane maintains a MeshTrust.
pub fn is_managed_copy(trust: &Resource) -> bool {
    !trust.is_local() && trust.label(TRUSTED_ZONE).is_some()
}
