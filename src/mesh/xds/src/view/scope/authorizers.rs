//! The authorization services of a proxy. It calls them whether or not they are in its scope.

use std::sync::Arc;

use model::kinds::mesh_external_authorization::{AuthorizationProtocol, ExternalAuthorizationConf};
use model::{Kri, sni};
use policy::{InboundRule, InboundRules};

use super::access::list_listeners;
use super::callers::{Callers, list_enforced_rules};
use crate::policies::authorizers::{AuthorizationCheck, Authorizer, AuthorizerError};
use crate::protocol::Protocol;
use crate::view::{DataplaneEntry, Details, MeshView};

impl MeshView {
    /// The service of a conf in a policy or route of `namespace`.
    ///
    /// # Errors
    /// If it does not exist, or cannot be called with the protocol.
    pub fn resolve_authorizer(
        &self,
        namespace: &str,
        conf: &ExternalAuthorizationConf,
    ) -> Result<Authorizer, AuthorizerError> {
        if !conf.violations().is_empty() {
            return Err(AuthorizerError::Invalid);
        }
        let Some(backend) = conf.backend() else {
            let port = conf.local_port.and_then(|port| port.try_into().ok()).ok_or(AuthorizerError::Invalid)?;
            return Ok(Authorizer::Local(port, conf.protocol.clone()));
        };
        let found = self.settings.referrer(namespace, None).resolve(&backend, self.policies.destinations())?;
        let port = &self.port(&found.kri).ok_or(AuthorizerError::NoPort)?.port;
        // A TCP inbound passes the HTTP/2 of its callers on to the application.
        let takes_grpc = port.protocol != Protocol::Http && (port.protocol.is_http() || !port.is_external());
        match conf.protocol {
            AuthorizationProtocol::Grpc if !takes_grpc => Err(AuthorizerError::WrongProtocol("grpc")),
            AuthorizationProtocol::Http if !port.protocol.is_http() => Err(AuthorizerError::WrongProtocol("http")),
            _ => Ok(Authorizer::Service(port.kri.clone())),
        }
    }

    /// The checks of the inbound with this port and these rules.
    ///
    /// The port of an authorization service does not ask itself. It also skips the other policies with the same origin and target, or
    /// two services for the whole mesh would ask each other without end.
    pub fn list_authorization_checks(
        &self,
        entry: &DataplaneEntry,
        port: u32,
        rules: &InboundRules,
    ) -> Vec<AuthorizationCheck> {
        let resolve = |rule: &InboundRule| {
            let conf: Arc<ExternalAuthorizationConf> = rule.conf.typed().map_err(|_| AuthorizerError::Invalid)?;
            self.resolve_authorizer(&rule.origin.policy.kri.namespace, &conf)
        };
        let checks = rules.rules.iter().map(resolve).enumerate();
        let mut checks = Vec::from_iter(checks.map(|(rule, authorizer)| AuthorizationCheck { rule, authorizer }));
        let target = |check: &AuthorizationCheck| {
            let policy = &rules.rules[check.rule].origin.policy;
            (policy.origin, &policy.kri.namespace, &policy.spec.target_ref)
        };
        let own = checks
            .iter()
            .filter(|it| matches!(&it.authorizer, Ok(Authorizer::Service(kri)) if self.serves(entry, port, kri)));
        let skipped = Vec::from_iter(own.map(target));
        checks.retain(|check| !skipped.contains(&target(check)));
        checks
    }

    fn serves(&self, entry: &DataplaneEntry, inbound: u32, called: &Kri) -> bool {
        let Some(destination) = self.destination(called) else { return false };
        let mut served = self.list_served_ports(entry).into_iter().filter(|(.., at)| *at == inbound);
        served.any(|(service, port, _)| match &destination.details {
            Details::MultiZone(members) => {
                members.contains(&service.kri) && service.port(&called.section) == Some(port)
            }
            Details::Service { .. } | Details::External(_) => service.port_kri(port) == *called,
        })
    }

    /// Why calls of a proxy to its authorization service must fail. The permissions of other zones are unknown.
    pub fn find_authorization_failure(
        &self,
        entry: &DataplaneEntry,
        check: &AuthorizationCheck,
    ) -> Option<AuthorizerError> {
        let Ok(Authorizer::Service(kri)) = &check.authorizer else { return check.authorizer.clone().err() };
        let service = self.destination(kri)?;
        let resolved = self.port(kri)?;
        if resolved.endpoints.endpoints.is_empty() {
            return Some(AuthorizerError::NoInstance);
        }
        let id = self.spiffe_id_of(entry).filter(|_| self.gets_certificate(entry));
        let server_name = sni::server_name(kri).ok();
        let listeners = list_listeners(self, service, service.port(&kri.section)?);
        let is_denied = !listeners.is_empty()
            && listeners.into_iter().all(|listener| {
                let rules = listener.and_then(|(server, key)| list_enforced_rules(self, server).get(&key).cloned());
                !Callers::from_listeners([rules.as_ref()].into_iter(), server_name.clone()).includes(id.as_slice())
            });
        is_denied.then(|| AuthorizerError::NotPermitted(id.unwrap_or_else(|| "a proxy without an identity".to_owned())))
    }
}
