//! The Secrets and Configs that never leave their control plane.

use model::kinds::config::{CA_UPDATE_FOR_ZONES, CLUSTER_ID};
use model::kinds::mesh_identity::SelectedProxies;
use model::kinds::secret::{ADMIN_USER_TOKEN, ENVOY_ADMIN_CA, INTER_CP_CA, is_internal};
use model::transition::Transition;
use model::{Key, registry};

/// The GlobalSecrets that are never synced, because each control plane has its own version.
const OWN_SECRETS: [&str; 3] = [ENVOY_ADMIN_CA, ADMIN_USER_TOKEN, INTER_CP_CA];
/// The name prefix of the secrets that determine which user tokens are valid. These secrets are separate for each control
/// plane.
const USER_TOKENS: &str = "user-token-";
/// The Configs that zones get from the global control plane.
const SHARED_CONFIGS: [&str; 2] = [CLUSTER_ID, CA_UPDATE_FOR_ZONES];

/// Whether this is one of the Configs that a global control plane keeps for each mesh, and sends to its zones.
pub(super) fn is_mesh_record(key: &Key) -> bool {
    SelectedProxies::is_global_record(key) || Transition::find_mesh(key, true).is_some()
}

/// Whether this particular resource must stay on its control plane, even though its kind is normally synced.
pub fn is_private(key: &Key) -> bool {
    if key.kind == registry::CONFIG {
        return !SHARED_CONFIGS.contains(&&*key.name) && !is_mesh_record(key);
    }
    is_internal(key)
        || key.kind == registry::GLOBAL_SECRET
            && (OWN_SECRETS.contains(&&*key.name) || key.name.starts_with(USER_TOKENS))
}
