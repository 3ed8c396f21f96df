//! Which ports accept plaintext, by the rules of MeshTLS. Generated listeners, scopes, explanations and the warnings on
//! Kubernetes all decide it here. A missing, invalid or unknown mode is strict.

use model::kinds::mesh_tls::{TlsConf, TlsMode};

use super::Rules;
use crate::inbound::InboundRules;

impl InboundRules {
    /// Whether the inbound with these rules of MeshTLS accepts plaintext.
    pub fn is_permissive(&self) -> bool {
        self.catch_all().typed::<TlsConf>().is_ok_and(|conf| conf.mode == Some(TlsMode::Permissive))
    }
}

impl Rules {
    /// Whether an inbound accepts plaintext, by these rules of MeshTLS.
    pub fn is_permissive(&self, address: &str, port: u32) -> bool {
        self.inbound(address, port).is_some_and(InboundRules::is_permissive)
    }

    /// Whether the ports of a Pod that have no inbound accept plaintext, by these rules of MeshTLS.
    pub fn are_other_ports_permissive(&self, has_strict_inbound: bool) -> bool {
        let rules = self.for_all_ports().into_iter().rev().filter(|rule| rule.matched.is_none());
        let mut modes = rules
            .filter_map(|rule| rule.conf.typed::<TlsConf>().map_or(Some(TlsMode::Strict), |conf| conf.mode.clone()));
        !has_strict_inbound || modes.next() == Some(TlsMode::Permissive)
    }
}
