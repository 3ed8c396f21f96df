//! The resources that hold the CA, and the answers of proxies during a rotation.

use identity::x509::{CaUpdate, ServerCa};
use model::kinds::config::{ANNOUNCEMENT_FOR_PROXIES, ANNOUNCEMENT_RECORD, CA_UPDATE_FOR_ZONES, Record};
use model::kinds::secret::{CONTROL_PLANE_CA, Secret};
use model::registry::{CONFIG, GLOBAL_SECRET};
use model::{Key, Labels, Spec};
use serde::{Deserialize, Serialize};
use store::{State, Txn};

const ACKNOWLEDGEMENT_PREFIX: &str = "control-plane-ca-ack.";

/// What a proxy has done with an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaAcknowledgement {
    /// The version of the update.
    pub version: u64,
    /// Why it cannot follow; `None` if its file and its Envoy have the update.
    pub error: Option<String>,
}

impl CaAcknowledgement {
    /// Stores it until the rotation ends.
    ///
    /// # Errors
    /// If it cannot be encoded.
    pub fn txn(&self, dataplane: &Key) -> Result<Txn, serde_json::Error> {
        Txn::new().put_record(&Self::record(dataplane), self)
    }

    pub(super) fn read(state: &State, dataplane: &Key) -> Option<Self> {
        state.record(&Self::record(dataplane))
    }

    /// Whether a resource holds an acknowledgement.
    pub fn is_key(key: &Key) -> bool {
        key.kind == CONFIG && key.name.starts_with(ACKNOWLEDGEMENT_PREFIX)
    }

    fn record(dataplane: &Key) -> Record<Self> {
        Record::named(format!("{ACKNOWLEDGEMENT_PREFIX}{}.{}", dataplane.mesh, dataplane.name))
    }
}

/// Whether a resource belongs to the CA or its rotation.
pub fn is_key(key: &Key) -> bool {
    let is_announcement = key.kind == CONFIG && [CA_UPDATE_FOR_ZONES, ANNOUNCEMENT_FOR_PROXIES].contains(&&*key.name);
    *key == secret_key() || is_announcement || CaAcknowledgement::is_key(key)
}

/// The CA, if the group has one.
///
/// # Errors
/// If the GlobalSecret holds something else.
pub fn read(state: &State) -> Result<Option<ServerCa>, serde_json::Error> {
    state.spec::<Secret>(&secret_key()).map(|secret| serde_json::from_slice(secret.bytes())).transpose()
}

/// Stores the CA and what its clients are told, unless somebody has changed it since `state`.
///
/// # Errors
/// If it cannot be encoded.
pub fn write(state: &State, ca: &ServerCa, is_global: bool) -> Result<Txn, serde_json::Error> {
    let secret = Spec::from_typed(Secret::new(serde_json::to_vec(ca)?))?;
    let txn = Txn::new().require_as_in(state, secret_key()).put(secret_key(), Labels::new(), secret);
    let update = ca.update();
    let (key, spec) = if is_global {
        (CaUpdate::RECORD.key(), CaUpdate::RECORD.encode(&update)?)
    } else {
        let hosts: Vec<_> = ca.replicas.values().filter_map(|replica| replica.host.as_deref()).collect();
        (ANNOUNCEMENT_RECORD.key(), ANNOUNCEMENT_RECORD.encode(&format!("{} {}", update.version, hosts.join(",")))?)
    };
    let is_initial = update.version == 0 && (is_global || ca.replicas.len() < 2) && state.get(&key).is_none();
    if is_initial || state.get(&key).is_some_and(|stored| stored.spec == spec) {
        return Ok(txn);
    }
    Ok(txn.put(key, Labels::new(), spec))
}

/// The GlobalSecret with the CA.
pub fn secret_key() -> Key {
    Key::global(GLOBAL_SECRET, CONTROL_PLANE_CA)
}
