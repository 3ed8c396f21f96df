//! The resources that hold the CA, and the answers of proxies during a rotation.

use identity::x509::ServerCa;
use model::kinds::config::{ANNOUNCEMENT_FOR_PROXIES, CA_UPDATE_FOR_ZONES, Config};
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
        let spec = Spec::from_typed(Config { config: serde_json::to_string(self)? })?;
        Ok(Txn::new().put(Self::key(dataplane), Labels::new(), spec))
    }

    pub(super) fn read(state: &State, dataplane: &Key) -> Option<Self> {
        serde_json::from_str(&state.spec::<Config>(&Self::key(dataplane))?.config).ok()
    }

    /// Whether a resource holds an acknowledgement.
    pub fn is_key(key: &Key) -> bool {
        key.kind == CONFIG && key.name.starts_with(ACKNOWLEDGEMENT_PREFIX)
    }

    fn key(dataplane: &Key) -> Key {
        Key::global(CONFIG, &format!("{ACKNOWLEDGEMENT_PREFIX}{}.{}", dataplane.mesh, dataplane.name))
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
    let (name, config) = if is_global {
        (CA_UPDATE_FOR_ZONES, serde_json::to_string(&update)?)
    } else {
        let hosts: Vec<_> = ca.replicas.values().filter_map(|replica| replica.host.as_deref()).collect();
        (ANNOUNCEMENT_FOR_PROXIES, format!("{} {}", update.version, hosts.join(",")))
    };
    let key = Key::global(CONFIG, name);
    let config = Config { config };
    let is_initial = update.version == 0 && (is_global || ca.replicas.len() < 2) && state.get(&key).is_none();
    if is_initial || state.spec(&key) == Some(&config) {
        return Ok(txn);
    }
    Ok(txn.put(key, Labels::new(), Spec::from_typed(config)?))
}

/// The GlobalSecret with the CA.
pub fn secret_key() -> Key {
    Key::global(GLOBAL_SECRET, CONTROL_PLANE_CA)
}
