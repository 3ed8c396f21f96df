//! The schedule of an intermediate CA from Vault. Its expiry stops all calls, so its renewal waits for less the older it gets.

use identity::x509::Intermediate;
use model::kinds::mesh_trust::MeshTrust;
use model::kinds::mesh_trust::rollout::TrustStage;
use model::{Resource, Timestamp};

/// How much of its lifetime an intermediate CA has left. The days are for the default of 30.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum IntermediateAge {
    Fresh,
    /// Less than 20 days: it is replaced.
    Due,
    /// Less than 10 days: stages skip unreachable proxies and zones.
    Overdue,
    /// Less than 3 days: `kumactl check` fails. If the CA is not in use yet, it is discarded.
    Critical,
    /// Less than 12 hours: stages do not wait for the global control plane.
    Expiring,
}

impl IntermediateAge {
    /// The age of a CA by the system clock.
    pub fn at(ca: &Intermediate, now: Timestamp) -> Self {
        let left = ca.expires.duration_since(now);
        let lifetime = ca.expires.duration_since(ca.not_before);
        let sixtieths = [(1, Self::Expiring), (6, Self::Critical), (20, Self::Overdue), (40, Self::Due)];
        sixtieths.into_iter().find(|(share, _)| left < lifetime / 60 * *share).map_or(Self::Fresh, |(_, age)| age)
    }

    /// The same for a PEM text; `None` for other CAs.
    pub fn from_pem(pem: &str, now: Timestamp) -> Option<Self> {
        Some(Self::at(&Intermediate::parse(pem)?, now))
    }
}

/// Who a stage does not wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StageSkip {
    Nobody,
    /// Proxies and zones that cannot answer.
    Unreachable,
    /// Those, and the confirmation of the global control plane. Calls within the zone keep working.
    OtherZones,
}

impl StageSkip {
    /// What the stage of a MeshTrust must skip so that no CA expires while it is in use.
    pub fn to_avoid_expiry(trust: &Resource, now: Timestamp) -> Self {
        let pems: Vec<_> = trust.spec::<MeshTrust>().into_iter().flat_map(MeshTrust::pems).collect();
        // The last two are the new CA and the one that it replaces. While the new one issues nothing, its expiry harms nobody.
        let unused = usize::from(TrustStage::from_trust(trust) == Some(TrustStage::Distributing) && pems.len() > 1);
        let oldest = pems.iter().rev().take(2).skip(unused).filter_map(|pem| IntermediateAge::from_pem(pem, now)).max();
        match oldest.unwrap_or(IntermediateAge::Fresh) {
            IntermediateAge::Fresh => Self::Nobody,
            // No call depends on the last stage, and it would delay the next renewal.
            _ if TrustStage::from_trust(trust) == Some(TrustStage::Removing) => Self::OtherZones,
            IntermediateAge::Due => Self::Nobody,
            IntermediateAge::Overdue | IntermediateAge::Critical => Self::Unreachable,
            IntermediateAge::Expiring => Self::OtherZones,
        }
    }
}
