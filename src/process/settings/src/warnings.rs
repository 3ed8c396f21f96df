//! Warnings for settings that are unknown, were removed, or have no effect.

use std::collections::BTreeSet;

use model::input::{self, Successors};

use crate::keys;
use crate::table::{OTHER_SPELLINGS, entries};
use crate::tree::SettingsTree;

/// Settings of Kuma 2.x.
#[rustfmt::skip]
const REMOVED: Successors = Successors(&[
    ("experimental.autoReachableServices", "use a MeshScope"),
    ("experimental.deltaXds experimental.sidecarContainers experimental.gatewayAPI experimental.kds* *unifiedResourceNamingEnabled *builtinDNS.experimentalProxy *injector.otelPipeEnabled", "this is always on"),
    ("experimental.ingressTagFilters multizone.zone.ingressUpdateInterval", "zones exchange MeshServices and MeshZoneAddresses"),
    ("dnsServer.CIDR", "use ipam.meshService.cidr"),
    ("dnsServer.serviceVipEnabled experimental.useTagFirstVirtualOutboundModel experimental.skipPersistedVIPs runtime.universal.vipRefreshInterval", "MeshServices have the virtual IPs, and HostnameGenerators name them"),
    ("defaults.createMeshRoutingResources", "traffic needs no default route; allow it with a MeshTrafficPermission"),
    ("runtime.universal.zoneResourceCleanupAge", "use runtime.universal.dataplaneCleanupAge"),
    ("*virtualProbesEnabled *virtualProbesPort", "use runtime.kubernetes.injector.applicationProbeProxyPort"),
    ("*sidecarContainer.adminPort", "use bootstrapServer.params.adminPort"),
    ("*sidecarContainer.redirectPortInboundV6", "use runtime.kubernetes.injector.sidecarContainer.ipFamilyMode"),
    ("runtime.kubernetes.injector.ebpf*", "traffic is redirected with iptables"),
    ("runtime.kubernetes.serviceAccountName", "use runtime.kubernetes.allowedUsers"),
    ("*corefileTemplatePath *builtinDNS.logging", "kuma-dp has its own DNS server instead of CoreDNS"),
    ("*supportGatewaySecretsInAllNamespaces proxy proxy.gateway*", "a MeshGateway has all settings of a gateway"),
    ("*kds.refreshInterval metrics.mesh.minResyncTimeout metrics.mesh.maxResyncTimeout", NO_POLLING),
    ("dpServer.authn.zoneProxy*", "zone proxies use dpServer.authn.dpProxy, and zone tokens multizone.global.kds.auth.zoneToken"),
    ("multizone.zone.disableOriginLabelValidation", "a missing label kuma.io/origin is filled in"),
    ("store.postgres.minReconnectInterval store.postgres.maxReconnectInterval", "reconnecting is not configurable"),
    ("store.cache.enabled", "this is always on"),
    ("dpServer.auth dpServer.auth.type", "use dpServer.authn.dpProxy.type"),
    ("apiServer.auth apiServer.auth.clientCertsDir", "use user tokens"),
]);

const NO_POLLING: &str = "changes are processed when they happen";

/// Settings of Kuma 3.0 that are accepted but not read, with the reason.
#[rustfmt::skip]
pub(crate) const WITHOUT_EFFECT: Successors = Successors(&[
    ("store.postgres.maxConnection* store.postgres.minOpenConnections store.postgres.maxOpenConnections store.postgres.maxIdleConnections store.postgres.healthCheckInterval store.postgres.driverName", "each replica uses one connection, and checks it every second"),
    ("store.postgres.readReplica.* store.postgres.maxListQueryElements", "resources are read from memory"),
    ("store.cache.* *marshalingCacheExpirationTime xdsServer.policyMatchingCacheSize", "caches are updated with each change"),
    ("xdsServer.dataplaneConfigurationRefreshInterval dpServer.hds.refreshInterval coreResources.status.* ipam.allocationInterval *.generationInterval metrics.mesh.* eventBus.*", NO_POLLING),
    ("multizone.global.kds.eventBasedWatchdog.* multizone.zone.kds.eventBasedWatchdog.*", NO_POLLING),
    ("store.upsert.* *.nackBackoff *.responseBackoff *.msgSendTimeout multizone.global.kds.zoneHealthCheck.* general.resilientComponentMaxBackoff general.certGenerationCircuitBreakerMinProxies", "these retries and timeouts are not configurable"),
    ("xdsServer.dataplaneStatusFlushInterval", "message counts are not stored; the API reads them from the replicas"),
    ("runtime.kubernetes.clientConfig.*", "use runtime.kubernetes.controllersConcurrency.podController"),
    ("policies.pluginPoliciesEnabled coreResources.enabled", "all kinds are always enabled"),
    ("dnsServer.*", "use a HostnameGenerator; services keep their own ports"),
    ("reports.enabled", "no usage reports are sent"),
    ("*kds.tracing.enabled", "the streams between zones are not traced"),
    ("metrics.openTelemetry.enabled", "the control plane does not push metrics; scrape them on port 5680"),
    ("diagnostics.debugEndpoints *kds.logPayloads interCp.catalog.instanceVersion interCp.catalog.writerInterval", "it is not implemented"),
    ("metrics.dataplane.subscriptionLimit metrics.zone.compactFinishedSubscriptions metrics.controlPlane.*", "it is not configurable"),
]);

/// Settings that are only read with `access.anonymous`.
const FOR_OPEN_READS: Successors = Successors(&[(
    "access.static.view* access.static.controlPlaneMetadata.*",
    "give these rights with an AccessRoleBinding",
)]);

/// A warning for each `KUMA_*` variable of this process that is not a setting.
pub fn unknown_variables() -> Vec<String> {
    unknown_among(&input::variable_names(std::env::vars_os()))
}

fn unknown_among(names: &BTreeSet<String>) -> Vec<String> {
    let known = entries().map(|entry| entry.env).chain(OTHER_SPELLINGS.iter().map(|(_, other)| *other));
    let known: Vec<_> = known.filter(|name| !name.is_empty()).map(|name| format!("KUMA_{name}")).collect();
    input::unknown_variables(names, &known, REMOVED)
}

/// Whether it is a setting of Kuma 2.x.
pub(crate) fn is_removed(path: &str) -> bool {
    REMOVED.find(path).is_some()
}

/// The successor of an unknown key, or else its place in another section, or else the nearest key in its section.
pub(crate) fn key_hint(path: &str) -> String {
    let (section, name) = path.split_at(path.rfind('.').map_or(0, |dot| dot + 1));
    let siblings = entries().filter_map(|entry| entry.path.strip_prefix(section)?.split('.').next());
    let elsewhere = entries().map(|entry| entry.path).filter(|known| known.split('.').any(|part| part == name));
    match elsewhere.min_by_key(|known| (!known.starts_with(section), known.len())) {
        Some(place) if !is_removed(path) => input::did_you_mean(Some(place)),
        _ => input::hint(name, REMOVED.find(path), siblings),
    }
}

/// Whether a setting is read.
pub fn has_effect(path: &str) -> bool {
    entries().any(|entry| entry.path == path) && WITHOUT_EFFECT.find(path).is_none()
}

/// A warning for each setting that differs from its default, but is not read.
pub(crate) fn without_effect(tree: &SettingsTree) -> Vec<String> {
    let defaults = SettingsTree::defaults();
    let changed = entries().filter(|entry| tree.json(entry.path) != defaults.json(entry.path));
    let unread = changed.filter_map(|entry| {
        let while_closed = FOR_OPEN_READS.find(entry.path).filter(|_| !tree.has_open_reads());
        Some(format!("setting {} has no effect: {}", entry.path, WITHOUT_EFFECT.find(entry.path).or(while_closed)?))
    });
    let experiments = tree.json(keys::EXPERIMENTAL.path()).as_object().into_iter().flatten().map(|(name, _)| {
        let path = format!("experimental.{name}");
        format!("setting {path} has no effect{}", key_hint(&path))
    });
    unread.chain(experiments).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_variables_name_their_successor_or_the_nearest_name() {
        assert_eq!(key_hint("store.tpye"), " (did you mean \"type\"?)");
        assert!(key_hint("dnsServer.CIDR").contains("ipam.meshService.cidr"));
        let of = |name: &str| unknown_among(&[name.to_owned()].into()).concat();
        assert!(of("KUMA_DNS_SERVER_CIDR").contains("ipam.meshService.cidr"));
        assert!(of("KUMA_STORE_TPYE").contains("KUMA_STORE_TYPE"));
        assert_eq!(of("KUMA_API_SERVER_HTTPS_CLIENT_CERTS_CA_FILE"), "");
    }

    #[test]
    fn a_changed_setting_that_is_not_read_gets_a_warning() {
        let mut tree = SettingsTree::defaults().clone();
        tree.set(keys::MODE, "global");
        tree.set(keys::REPORTS_ENABLED, true);
        assert_eq!(without_effect(&tree), ["setting reports.enabled has no effect: no usage reports are sent"]);
    }
}
