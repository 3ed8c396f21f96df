//! Validation of MeshGateway.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{GatewayConf, GatewayListener, GatewayProtocol, GatewayTlsMode, MeshGateway, hostname};
use crate::identifiers::names::dns_1123_subdomain;
use crate::kinds::address_range;
use crate::kinds::references::is_reserved_for_tokens;
use crate::kinds::registered::SpecType;
use crate::labels;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// The longest `shutdownDelay`.
pub const SHUTDOWN_DELAY_MAX: Duration = Duration::from_mins(10);

impl SpecType for MeshGateway {
    derive_schema!(MeshGateway);

    fn check(&self, violations: &mut Violations) {
        violations.nest("spec.conf", self.conf.violations());
    }

    fn check_document(&self, document: &crate::Document<'_>, violations: &mut Violations) {
        // Its instances have the name in a label.
        let name = document.labels.get(labels::DISPLAY_NAME).map_or(document.name, String::as_str);
        labels::value_violations(name).into_iter().for_each(|why| violations.add("name", why));
    }
}

impl GatewayConf {
    /// The invalid fields, with paths that start here.
    pub fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.shutdown_delay.is_some_and(|delay| delay.is_negative() || delay.to_std() > SHUTDOWN_DELAY_MAX) {
            violations.add("shutdownDelay", "must be between 0s and 10m");
        }
        let mut names = BTreeSet::new();
        let mut hostnames = BTreeSet::new();
        let mut ports = BTreeMap::new();
        for (index, listener) in self.listeners.iter().enumerate() {
            let mut own = listener.violations();
            let port = listener.port;
            if listener.name.as_ref().is_some_and(|name| !names.insert(name)) {
                own.add("name", "must differ from the names of the other listeners");
            }
            if let Some(field) = listener.find_conflict(ports.entry(port).or_insert(listener)) {
                own.add(field, format!("must be the same as in the other listeners on port {port}"));
            } else if !hostnames.insert((port, listener.hostname())) {
                own.add("port", "is used by another listener with the same hostname: change the port or the hostname");
            }
            self.explain_unusable_acme(listener).into_iter().for_each(|why| own.add("tls.acme", why));
            violations.nest(&format!("listeners[{index}]"), own);
        }
        violations
    }

    fn explain_unusable_acme(&self, listener: &GatewayListener) -> Option<&'static str> {
        let tls = listener.tls.as_ref().filter(|tls| tls.acme)?;
        let answers_challenge = |it: &GatewayListener| {
            it.protocol == GatewayProtocol::Http && hostname::covers(it.hostname(), listener.hostname())
        };
        let is_writable = |name: &str| dns_1123_subdomain(name).is_empty() && !is_reserved_for_tokens(name);
        let needs = [
            (
                self.acme.as_ref().is_some_and(|it| it.accept_terms_of_service),
                "needs spec.conf.acme with acceptTermsOfService: true",
            ),
            (
                tls.certificates.first().is_some_and(|it| is_writable(it.name())),
                "needs a valid name for a new Secret in certificates",
            ),
            (
                self.listeners.iter().any(answers_challenge),
                "needs an HTTP listener for the hostname, which the CA reaches on port 80",
            ),
        ];
        needs.into_iter().find_map(|(is_met, message)| (!is_met).then_some(message))
    }
}

impl GatewayListener {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        self.name.iter().flat_map(|name| dns_1123_subdomain(name)).for_each(|why| violations.add("name", why));
        hostname::check(&mut violations, "hostname", self.hostname());
        if !self.protocol.is_known() {
            violations.add("protocol", "must be HTTP, HTTPS, TLS or TCP");
        }
        if self.protocol == GatewayProtocol::Tcp && self.hostname() != hostname::ANY {
            violations.add("hostname", "cannot be read from a TCP connection: remove it, or use the protocol TLS");
        }
        if self.trusted_hops > 0 && !self.is_http() {
            violations.add("trustedHops", "needs the protocol HTTP or HTTPS: use proxyProtocol");
        }
        address_range::check(&mut violations, "trustedProxies", &self.trusted_proxies);
        if !self.forwarding_proxies().is_empty() && !self.is_http() {
            violations.add("trustedProxies", "needs the protocol HTTP or HTTPS, or proxyProtocol");
        } else if !self.forwarding_proxies().is_empty() && self.trusted_hops > 0 {
            violations.add("trustedHops", "must not be combined with trustedProxies: remove it");
        }
        if self.tls.iter().flat_map(|tls| &tls.min_version).any(|version| !version.is_known()) {
            violations.add("tls.minVersion", "must be TLS10, TLS11, TLS12 or TLS13");
        }
        match &self.tls {
            None if self.uses_tls() => violations.add("tls", "must be defined with the protocols HTTPS and TLS"),
            Some(_) if !self.uses_tls() => violations.add("tls", "needs the protocol HTTPS or TLS"),
            Some(tls) if tls.mode == Some(GatewayTlsMode::Passthrough) => {
                if self.is_http() {
                    violations.add("tls.mode", "PASSTHROUGH needs the protocol TLS");
                }
                if !tls.certificates.is_empty() || tls.client_validation.is_some() || tls.min_version.is_some() {
                    violations.add("tls.mode", "must be TERMINATE with certificates, clientValidation or minVersion");
                }
            }
            Some(tls) if tls.certificates.is_empty() => {
                violations.add("tls.certificates", "must name a Secret, as in [{secret: NAME}]");
            }
            Some(_) | None => {}
        }
        violations
    }

    /// A field that differs from another listener on its port, although it applies before the hostname is known.
    fn find_conflict(&self, other: &Self) -> Option<&'static str> {
        let shares_connections = !self.uses_tls() || !other.uses_tls();
        let differences = [
            ("protocol", shares_connections && self.protocol != other.protocol),
            ("proxyProtocol", self.proxy_protocol != other.proxy_protocol),
            ("trustedHops", shares_connections && self.trusted_hops != other.trusted_hops),
            ("trustedProxies", shares_connections && self.trusted_proxies != other.trusted_proxies),
            ("resources", shares_connections && self.resources != other.resources),
        ];
        differences.into_iter().find_map(|(field, differs)| differs.then_some(field))
    }
}
