//! CAs from Vault over weeks.

use identity::x509::{CertificatePair, INTERMEDIATE_UNIT};
use model::FaultReason::{CaAboutToExpire, CredentialExpired, CredentialExpiring};
use model::kinds::mesh_trust::rollout::{ACKNOWLEDGED, ROTATION, TrustStage};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};

use super::*;
use crate::identities::intermediate_age::StageSkip;
use crate::identities::signed_ca::{CaDemand, find_demand, offer, warn_of_foreign_copies};
use crate::identities::{ca_expiry, mesh_ca};

/// A zone whose every pass is that of a new leader.
struct Zone {
    state: State,
    now: Timestamp,
}

impl Zone {
    /// At hour 0, with a first CA for 720 hours.
    fn new() -> Self {
        let mut zone = Self { state: State::new(), now: Timestamp::UNIX_EPOCH };
        zone.request_rotation(0);
        let config = json!({"connection": {"type": "Agent", "agent": {"address": "http://vault"}}});
        let spec = json!({"provider": {"type": "Extension", "extension": {"name": "vault", "config": config}}});
        zone.commit(Txn::new().put(
            Key::new(MESH_IDENTITY, "m", "i"),
            Labels::new(),
            MESH_IDENTITY.codec.admit(spec).unwrap(),
        ));
        assert_eq!(zone.demand(), CaDemand::Required);
        zone.commit(zone.sign());
        zone
    }

    fn commit(&mut self, txn: Txn) {
        self.state.apply(&txn, self.now, 1).unwrap();
        let settings = ControllerSettings::default();
        let mut work_set = WorkSet::default();
        let index = Index::from_state(&self.state, &settings, &mut work_set);
        let mut pass = Pass::new(Arc::new(self.state.clone()), index, work_set, self.now);
        reconcile_all(&mut pass, true, &settings, &mut ReconcileState::default());
        self.state = pass.state().clone();
    }

    fn advance_to(&mut self, hour: i64) {
        self.now = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hour);
        self.commit(Txn::new());
    }

    fn request_rotation(&mut self, name: i64) {
        let labels = [(ROTATION.to_owned(), name.to_string())].into();
        self.commit(Txn::new().put(Key::global(MESH, "m"), labels, MESH.codec.admit(json!({})).unwrap()));
    }

    fn sign(&self) -> Txn {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::OrganizationalUnitName, INTERMEDIATE_UNIT);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.not_before = std::time::SystemTime::from(self.now).into();
        params.not_after = params.not_before + std::time::Duration::from_hours(720);
        let ca =
            CertificatePair { certificate_pem: params.self_signed(&key).unwrap().pem(), key_pem: key.serialize_pem() };
        offer(&self.state, self.get(MESH_IDENTITY), &ca).unwrap()
    }

    fn acknowledge(&mut self, stage: TrustStage) {
        let trust = self.get(MESH_TRUST);
        assert_eq!(TrustStage::pending(trust), Some(stage));
        let mut labels = trust.meta.labels.clone();
        labels.insert(ACKNOWLEDGED.to_owned(), "true".to_owned());
        self.commit(Txn::new().put(trust.key.clone(), labels, trust.spec.clone()));
    }

    fn get(&self, kind: Kind) -> &Resource {
        self.state.get(&Key::new(kind, "m", "i")).unwrap()
    }

    fn demand(&self) -> CaDemand {
        find_demand(&self.state, self.get(MESH_IDENTITY), self.now).unwrap()
    }

    fn skip(&self) -> StageSkip {
        StageSkip::to_avoid_expiry(self.get(MESH_TRUST), self.now)
    }

    fn reasons(&self) -> Vec<model::FaultReason> {
        let expiring = ca_expiry::list_expiries(&self.state).into_iter().filter_map(|it| it.report(self.now));
        expiring.chain(ca_expiry::list_critical(&self.state, self.now)).map(|it| it.reason).collect()
    }
}

#[test]
fn a_stalled_renewal_escalates_and_recovers_after_the_expiry() {
    let mut zone = Zone::new();
    zone.advance_to(241);
    zone.commit(zone.sign());
    for (hour, skip, reasons) in [
        (479, StageSkip::Nobody, &[][..]),
        (481, StageSkip::Unreachable, &[]),
        (647, StageSkip::Unreachable, &[CredentialExpiring]),
        (649, StageSkip::Unreachable, &[CredentialExpiring, CaAboutToExpire]),
        (709, StageSkip::OtherZones, &[CredentialExpiring, CaAboutToExpire]),
        (720, StageSkip::OtherZones, &[CredentialExpired]),
    ] {
        zone.advance_to(hour);
        assert_eq!((zone.skip(), &*zone.reasons(), zone.demand()), (skip, reasons, CaDemand::Blocked), "hour {hour}");
    }
    // By now the new CA is too old as well.
    zone.advance_to(900);
    assert!(matches!(zone.demand(), CaDemand::Optional(_)));
    zone.commit(zone.sign());
    zone.acknowledge(TrustStage::Distributing);
    zone.acknowledge(TrustStage::Issuing);
    assert_eq!((zone.skip(), zone.reasons(), zone.state.count(SECRET)), (StageSkip::Nobody, vec![], 2));
    let ca = mesh_ca::load(&zone.state, zone.get(MESH_IDENTITY), &Default::default()).unwrap();
    assert!(!mesh_ca::is_unacknowledged(&zone.state, zone.get(MESH_IDENTITY), &ca.certificate_pem));
    zone.advance_to(900 + 241);
    assert_eq!(zone.skip(), StageSkip::OtherZones, "the last stage does not delay the next renewal");
}

#[test]
fn a_requested_rotation_takes_no_key_from_before_the_request() {
    let mut zone = Zone::new();
    let earlier = zone.sign();
    zone.request_rotation(7);
    zone.commit(earlier);
    assert_eq!(zone.demand(), CaDemand::Required);
    zone.commit(zone.sign());
    for stage in [TrustStage::Distributing, TrustStage::Issuing, TrustStage::Removing] {
        zone.acknowledge(stage);
    }
    assert_eq!(zone.get(MESH_TRUST).label(ROTATION), Some("7"));
}

#[test]
fn a_manual_copy_in_the_same_mesh_delays_a_renewal_until_it_is_overdue() {
    let mut zone = Zone::new();
    let copy = Key::new(MESH_TRUST, "m", "copy");
    let foreign = Key::new(MESH_TRUST, "other", "copy");
    zone.commit(Txn::new().put(foreign.clone(), Labels::new(), zone.get(MESH_TRUST).spec.clone()));
    assert!(matches!(zone.demand(), CaDemand::Optional(_)));
    assert_eq!(warn_of_foreign_copies(&zone.state, zone.get(MESH_IDENTITY))[0].key, foreign);
    zone.commit(Txn::new().put(copy.clone(), Labels::new(), zone.get(MESH_TRUST).spec.clone()));
    assert_eq!(zone.demand(), CaDemand::Copied(copy));
    zone.advance_to(481);
    assert!(matches!(zone.demand(), CaDemand::Optional(_)));
}
