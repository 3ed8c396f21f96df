//! Values that several components derive from more than one setting.

use std::time::Duration;

use model::kinds::access_role::AnonymousAccess;
use model::labels::Site;

use crate::keys;
use crate::tree::SettingsTree;

impl SettingsTree {
    /// Whether proxies run in Pods.
    pub fn is_on_kubernetes(&self) -> bool {
        self.get(keys::ENVIRONMENT) == "kubernetes"
    }

    /// Whether this is a global control plane.
    pub fn is_global(&self) -> bool {
        self.get(keys::MODE) == "global"
    }

    /// `access.anonymous`.
    pub fn anonymous_access(&self) -> AnonymousAccess {
        self.get(keys::ACCESS_ANONYMOUS).into()
    }

    /// Whether `access.anonymous` lets everybody read.
    pub fn has_open_reads(&self) -> bool {
        matches!(self.anonymous_access(), AnonymousAccess::Read | AnonymousAccess::Write)
    }

    /// The name of the zone; empty on a global control plane.
    pub fn zone_name(&self) -> &str {
        if self.is_global() { "" } else { self.get(keys::ZONE_NAME) }
    }

    /// The role of the control plane in the labels of resources.
    pub fn site(&self) -> Site {
        if self.is_global() {
            return Site::Global;
        }
        let federated = !self.get(keys::ZONE_GLOBAL_ADDRESS).is_empty();
        Site::Zone { name: self.zone_name().to_owned(), federated, kubernetes: self.is_on_kubernetes() }
    }

    /// `store.type`, or the store of the environment if that is empty.
    pub fn store_type(&self) -> &str {
        match self.get(keys::STORE_TYPE) {
            "" if self.is_on_kubernetes() => "kubernetes",
            "" => "raft",
            configured => configured,
        }
    }

    /// After how long without a heartbeat the proxies of a replica count as disconnected.
    pub fn dataplane_idle_timeout(&self) -> Duration {
        /// On Universal, dead machines of a lost replica stay endpoints for this long. Kuma's default is 5 minutes.
        const UNIVERSAL_DEFAULT: Duration = Duration::from_secs(30);
        let key = keys::METRICS_DATAPLANE_IDLE_TIMEOUT;
        if self.is_on_kubernetes() || self.is_configured(key.path()) { self.get(key) } else { UNIVERSAL_DEFAULT }
    }
}
