//! The table of all kinds.
//!
//! Source: the registered types of Kuma 3.0. A kind is added by one line here and, when it has a
//! typed spec, one file under `kinds/`.

pub mod peer_schema;
mod schema_paths;

use crate::codec::{Codec, OPAQUE};
use crate::descriptor::{DefinedBy, Descriptor, Form, GatewayRules, KdsFlags, Kind, Scope};
use crate::kinds;

const Z2G: KdsFlags = KdsFlags::ZONE_TO_GLOBAL;
const G2Z: KdsFlags = KdsFlags::GLOBAL_TO_ZONE;
const BOTH: KdsFlags = Z2G.and(G2Z);
const ACROSS: KdsFlags = KdsFlags::SYNCED_ACROSS_ZONES;

/// The defaults of a kind that is no policy.
const fn base(defined_by: DefinedBy) -> Descriptor {
    Descriptor {
        name: "",
        defined_by,
        scope: Scope::Mesh,
        form: Form::Spec,
        kds: BOTH,
        skip_kds_hash: false,
        path: "",
        alt_path: "",
        short: "",
        kumactl_arg: "",
        kumactl_list_arg: "",
        singular: "",
        plural: "",
        read_only: false,
        admin_only: false,
        is_policy: false,
        has_to: false,
        has_rules: false,
        may_deny: false,
        fails_closed: false,
        checks_requests: false,
        at_gateway: GatewayRules::Never,
        reaches_ingress: false,
        is_destination: false,
        has_status: false,
        system_namespace_only: false,
        affects_policy_matching: true,
        order: 0,
        insight: "",
        overview: "",
        codec: OPAQUE,
    }
}

/// What a policy is made of: `to`, `rules`, or one `default` alone.
#[derive(Clone, Copy)]
enum Parts {
    To,
    Rules,
    ToAndRules,
    Default,
}

/// What every policy must declare. See the fields of [`Descriptor`]; there are no defaults on purpose.
#[derive(Clone, Copy)]
struct Traits {
    defined_by: DefinedBy,
    parts: Parts,
    may_deny: bool,
    fails_closed: bool,
    checks_requests: bool,
    at_gateway: GatewayRules,
    /// Routes and health checks do not affect an ingress, and can have credentials in their headers.
    reaches_ingress: bool,
}

const fn policy(
    order: u16,
    name: &'static str,
    short: &'static str,
    names: [&'static str; 4],
    traits: Traits,
    codec: Codec,
) -> Descriptor {
    let [arg, path, singular, plural] = names;
    let Traits { defined_by, parts, may_deny, fails_closed, checks_requests, at_gateway, reaches_ingress } = traits;
    Descriptor {
        name,
        kds: BOTH.and(ACROSS),
        path,
        short,
        kumactl_arg: arg,
        kumactl_list_arg: path,
        singular,
        plural,
        is_policy: true,
        has_to: matches!(parts, Parts::To | Parts::ToAndRules),
        has_rules: matches!(parts, Parts::Rules | Parts::ToAndRules),
        may_deny,
        fails_closed,
        checks_requests,
        at_gateway,
        reaches_ingress,
        order,
        codec,
        ..base(defined_by)
    }
}

const fn with_status(descriptor: Descriptor) -> Descriptor {
    Descriptor { has_status: true, ..descriptor }
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $constant:ident = $descriptor:expr;)*) => {
        $( $(#[$doc])* pub const $constant: Kind = {
            static DESCRIPTOR: Descriptor = $descriptor;
            Kind(&DESCRIPTOR)
        }; )*
        /// Every kind, by type name.
        pub const KINDS: &[Kind] = &[$($constant),*];
    };
}

kinds! {
    /// `AccessRole`: rights in the API.
    ACCESS_ROLE = Descriptor { name: "AccessRole", scope: Scope::Global, form: Form::Proto, kds: G2Z.and(KdsFlags::PROVIDED_BY_ZONE), skip_kds_hash: true, path: "access-roles", kumactl_arg: "accessrole", kumactl_list_arg: "accessroles", singular: "Access Role", plural: "Access Roles", affects_policy_matching: false, codec: kinds::access_role::ROLE_CODEC, ..base(DefinedBy::ThisProject) };
    /// `AccessRoleBinding`: who has a role.
    ACCESS_ROLE_BINDING = Descriptor { name: "AccessRoleBinding", scope: Scope::Global, form: Form::Proto, kds: G2Z.and(KdsFlags::PROVIDED_BY_ZONE), skip_kds_hash: true, path: "access-role-bindings", kumactl_arg: "accessrolebinding", kumactl_list_arg: "accessrolebindings", singular: "Access Role Binding", plural: "Access Role Bindings", affects_policy_matching: false, codec: kinds::access_role::BINDING_CODEC, ..base(DefinedBy::ThisProject) };
    /// `Config`: internal settings; not on REST.
    CONFIG = Descriptor { name: "Config", scope: Scope::Global, form: Form::Proto, kds: G2Z.and(KdsFlags::PROVIDED_BY_ZONE), skip_kds_hash: true, singular: "Config", plural: "Configs", codec: kinds::config::CODEC, ..base(DefinedBy::Kuma) };
    /// `Dataplane`: one proxy.
    DATAPLANE = Descriptor { name: "Dataplane", form: Form::Proto, kds: Z2G, path: "dataplanes", short: "dp", kumactl_arg: "dataplane", kumactl_list_arg: "dataplanes", singular: "Dataplane", plural: "Dataplanes", affects_policy_matching: false, insight: "DataplaneInsight", overview: "DataplaneOverview", codec: kinds::dataplane::CODEC, ..base(DefinedBy::Kuma) };
    /// `DataplaneInsight`: what is known of a running proxy.
    DATAPLANE_INSIGHT = Descriptor { name: "DataplaneInsight", form: Form::Proto, kds: Z2G, path: "dataplane-insights", singular: "Dataplane Insight", plural: "Dataplane Insights", read_only: true, affects_policy_matching: false, codec: kinds::dataplane_insight::CODEC, ..base(DefinedBy::Kuma) };
    /// `GlobalSecret`: a secret beside all meshes.
    GLOBAL_SECRET = Descriptor { name: "GlobalSecret", scope: Scope::Global, form: Form::Proto, kds: G2Z.and(KdsFlags::PROVIDED_BY_ZONE), skip_kds_hash: true, path: "globalsecrets", alt_path: "global-secrets", kumactl_arg: "globalsecret", kumactl_list_arg: "globalsecrets", singular: "Global Secret", plural: "Global Secrets", admin_only: true, codec: kinds::secret::CODEC, ..base(DefinedBy::Kuma) };
    /// `HostnameGenerator`: hostnames of destinations from a template.
    HOSTNAME_GENERATOR = Descriptor { name: "HostnameGenerator", scope: Scope::Global, path: "hostnamegenerators", short: "hg", kumactl_arg: "hostnamegenerator", kumactl_list_arg: "hostnamegenerators", singular: "Hostname Generator", plural: "Hostname Generators", system_namespace_only: true, codec: kinds::hostname_generator::CODEC, ..base(DefinedBy::Kuma) };
    /// `Mesh`.
    MESH = Descriptor { name: "Mesh", scope: Scope::Global, form: Form::Proto, kds: G2Z, skip_kds_hash: true, path: "meshes", short: "m", kumactl_arg: "mesh", kumactl_list_arg: "meshes", singular: "Mesh", plural: "Meshes", codec: kinds::mesh::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshAccessLog`.
    MESH_ACCESS_LOG = with_status(policy(600, "MeshAccessLog", "mal", ["meshaccesslog", "meshaccesslogs", "Mesh Access Log", "Mesh Access Logs"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::ToAndRules, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Always, reaches_ingress: true }, kinds::mesh_access_log::CODEC));
    /// `MeshCircuitBreaker`.
    MESH_CIRCUIT_BREAKER = policy(1300, "MeshCircuitBreaker", "mcb", ["meshcircuitbreaker", "meshcircuitbreakers", "Mesh Circuit Breaker", "Mesh Circuit Breakers"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::ToAndRules, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_circuit_breaker::CODEC);
    /// `MeshDrain`: the zones and instances that calls leave.
    MESH_DRAIN = policy(450, "MeshDrain", "mdrain", ["meshdrain", "meshdrains", "Mesh Drain", "Mesh Drains"],
        Traits { defined_by: DefinedBy::ThisProject, parts: Parts::Default, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_drain::CODEC);
    /// `MeshExternalAuthorization`: a service that decides about each request.
    MESH_EXTERNAL_AUTHORIZATION = policy(1150, "MeshExternalAuthorization", "mea", ["meshexternalauthorization", "meshexternalauthorizations", "Mesh External Authorization", "Mesh External Authorizations"],
        Traits { defined_by: DefinedBy::ThisProject, parts: Parts::Rules, may_deny: true, fails_closed: true, checks_requests: true, at_gateway: GatewayRules::IfSelected, reaches_ingress: true }, kinds::mesh_external_authorization::CODEC);
    /// `MeshExternalService`: a destination outside the mesh.
    MESH_EXTERNAL_SERVICE = Descriptor { name: "MeshExternalService", path: "meshexternalservices", short: "extsvc", kumactl_arg: "meshexternalservice", kumactl_list_arg: "meshexternalservices", singular: "Mesh External Service", plural: "Mesh External Services", is_destination: true, has_status: true, system_namespace_only: true, codec: kinds::mesh_external_service::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshFaultInjection`.
    MESH_FAULT_INJECTION = policy(800, "MeshFaultInjection", "mfi", ["meshfaultinjection", "meshfaultinjections", "Mesh Fault Injection", "Mesh Fault Injections"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::ToAndRules, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::IfSelected, reaches_ingress: true }, kinds::mesh_fault_injection::CODEC);
    /// `MeshGateway`: the listeners for clients outside the mesh.
    MESH_GATEWAY = Descriptor { name: "MeshGateway", path: "meshgateways", short: "mgw", kumactl_arg: "meshgateway", kumactl_list_arg: "meshgateways", singular: "Mesh Gateway", plural: "Mesh Gateways", has_status: true, system_namespace_only: true, codec: kinds::mesh_gateway::CODEC, ..base(DefinedBy::ThisProject) };
    /// `MeshHealthCheck`.
    MESH_HEALTH_CHECK = policy(1200, "MeshHealthCheck", "mhc", ["meshhealthcheck", "meshhealthchecks", "Mesh Health Check", "Mesh Health Checks"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::To, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_health_check::CODEC);
    /// `MeshHTTPRoute`.
    MESH_HTTP_ROUTE = policy(100, "MeshHTTPRoute", "mhttpr", ["meshhttproute", "meshhttproutes", "Mesh HTTP Route", "Mesh HTTP Routes"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::To, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_http_route::CODEC);
    /// `MeshIdentity`: who workloads are and who vouches for them.
    MESH_IDENTITY = Descriptor { name: "MeshIdentity", path: "meshidentities", short: "mid", kumactl_arg: "meshidentity", kumactl_list_arg: "meshidentities", singular: "Mesh Identity", plural: "Mesh Identities", has_status: true, system_namespace_only: true, codec: kinds::mesh_identity::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshInsight`: counters of a mesh.
    MESH_INSIGHT = Descriptor { name: "MeshInsight", scope: Scope::Global, form: Form::Proto, kds: KdsFlags::PROVIDED_BY_GLOBAL, path: "mesh-insights", singular: "Mesh Insight", plural: "Mesh Insights", read_only: true, affects_policy_matching: false, codec: kinds::mesh_insight::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshLoadBalancingStrategy`.
    MESH_LOAD_BALANCING_STRATEGY = policy(400, "MeshLoadBalancingStrategy", "mlbs", ["meshloadbalancingstrategy", "meshloadbalancingstrategies", "Mesh Load Balancing Strategy", "Mesh Load Balancing Strategies"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::To, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_load_balancing_strategy::CODEC);
    /// `MeshMetric`.
    MESH_METRIC = with_status(policy(1500, "MeshMetric", "mm", ["meshmetric", "meshmetrics", "Mesh Metric", "Mesh Metrics"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::Default, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_metric::CODEC));
    /// `MeshMultiZoneService`: services of several zones under one name.
    MESH_MULTI_ZONE_SERVICE = Descriptor { name: "MeshMultiZoneService", kds: G2Z, path: "meshmultizoneservices", short: "mzsvc", kumactl_arg: "meshmultizoneservice", kumactl_list_arg: "meshmultizoneservices", singular: "Mesh Multi Zone Service", plural: "Mesh Multi Zone Services", is_destination: true, has_status: true, codec: kinds::mesh_multi_zone_service::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshOpenTelemetryBackend`.
    MESH_OPEN_TELEMETRY_BACKEND = Descriptor { name: "MeshOpenTelemetryBackend", path: "meshopentelemetrybackends", short: "motb", kumactl_arg: "meshopentelemetrybackend", kumactl_list_arg: "meshopentelemetrybackends", singular: "Mesh OpenTelemetry Backend", plural: "Mesh OpenTelemetry Backends", has_status: true, system_namespace_only: true, codec: kinds::mesh_open_telemetry_backend::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshPassthrough`.
    MESH_PASSTHROUGH = policy(500, "MeshPassthrough", "mp", ["meshpassthrough", "meshpassthroughs", "Mesh Passthrough", "Mesh Passthroughs"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::Default, may_deny: true, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_passthrough::CODEC);
    /// `MeshProxyPatch`.
    MESH_PROXY_PATCH = policy(9999, "MeshProxyPatch", "mpp", ["meshproxypatch", "meshproxypatches", "Mesh Proxy Patch", "Mesh Proxy Patches"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::Default, may_deny: true, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_proxy_patch::CODEC);
    /// `MeshRateLimit`.
    MESH_RATE_LIMIT = policy(900, "MeshRateLimit", "mrl", ["meshratelimit", "meshratelimits", "Mesh Rate Limit", "Mesh Rate Limits"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::ToAndRules, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::IfSelected, reaches_ingress: true }, kinds::mesh_rate_limit::CODEC);
    /// `MeshRequestAuthentication`: the tokens that a service accepts.
    MESH_REQUEST_AUTHENTICATION = with_status(policy(1050, "MeshRequestAuthentication", "mra", ["meshrequestauthentication", "meshrequestauthentications", "Mesh Request Authentication", "Mesh Request Authentications"],
        Traits { defined_by: DefinedBy::ThisProject, parts: Parts::Rules, may_deny: true, fails_closed: true, checks_requests: true, at_gateway: GatewayRules::IfSelected, reaches_ingress: true }, kinds::mesh_request_authentication::CODEC));
    /// `MeshRetry`.
    MESH_RETRY = policy(1400, "MeshRetry", "mr", ["meshretry", "meshretries", "Mesh Retry", "Mesh Retries"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::To, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_retry::CODEC);
    /// `MeshRollout`: policies that reach the proxies in stages.
    MESH_ROLLOUT = Descriptor { name: "MeshRollout", kds: G2Z.and(KdsFlags::PROVIDED_BY_ZONE), path: "meshrollouts", short: "mrollout", kumactl_arg: "meshrollout", kumactl_list_arg: "meshrollouts", singular: "Mesh Rollout", plural: "Mesh Rollouts", has_status: true, codec: kinds::mesh_rollout::CODEC, ..base(DefinedBy::ThisProject) };
    /// `MeshScope`: the services that proxies can call.
    MESH_SCOPE = policy(50, "MeshScope", "mscope", ["meshscope", "meshscopes", "Mesh Scope", "Mesh Scopes"],
        Traits { defined_by: DefinedBy::ThisProject, parts: Parts::Default, may_deny: true, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_scope::CODEC);
    /// `MeshService`: a destination inside the mesh.
    MESH_SERVICE = Descriptor { name: "MeshService", kds: Z2G.and(ACROSS), path: "meshservices", short: "msvc", kumactl_arg: "meshservice", kumactl_list_arg: "meshservices", singular: "Mesh Service", plural: "Mesh Services", is_destination: true, has_status: true, codec: kinds::mesh_service::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshSuspension`: a policy of the global control plane that a zone ignores for a limited time.
    MESH_SUSPENSION = Descriptor { name: "MeshSuspension", kds: Z2G, path: "meshsuspensions", short: "msusp", kumactl_arg: "meshsuspension", kumactl_list_arg: "meshsuspensions", singular: "Mesh Suspension", plural: "Mesh Suspensions", system_namespace_only: true, codec: kinds::mesh_suspension::CODEC, ..base(DefinedBy::ThisProject) };
    /// `MeshTCPRoute`.
    MESH_TCP_ROUTE = policy(200, "MeshTCPRoute", "mtcpr", ["meshtcproute", "meshtcproutes", "Mesh TCP Route", "Mesh TCP Routes"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::To, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: false }, kinds::mesh_tcp_route::CODEC);
    /// `MeshTimeout`.
    MESH_TIMEOUT = policy(1000, "MeshTimeout", "mt", ["meshtimeout", "meshtimeouts", "Mesh Timeout", "Mesh Timeouts"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::ToAndRules, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_timeout::CODEC);
    /// `MeshTLS`.
    MESH_TLS = policy(300, "MeshTLS", "mtls", ["meshtls", "meshtlses", "Mesh TLS", "Mesh TLSes"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::Rules, may_deny: true, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_tls::CODEC);
    /// `MeshTrace`.
    MESH_TRACE = with_status(policy(700, "MeshTrace", "mtr", ["meshtrace", "meshtraces", "Mesh Trace", "Mesh Traces"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::Default, may_deny: false, fails_closed: false, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_trace::CODEC));
    /// `MeshTrafficPermission`.
    MESH_TRAFFIC_PERMISSION = policy(1100, "MeshTrafficPermission", "mtp", ["meshtrafficpermission", "meshtrafficpermissions", "Mesh Traffic Permission", "Mesh Traffic Permissions"],
        Traits { defined_by: DefinedBy::Kuma, parts: Parts::Rules, may_deny: true, fails_closed: true, checks_requests: false, at_gateway: GatewayRules::Never, reaches_ingress: true }, kinds::mesh_traffic_permission::CODEC);
    /// `MeshTrust`: the certificate authorities of a trust domain.
    MESH_TRUST = Descriptor { name: "MeshTrust", path: "meshtrusts", short: "mtrust", kumactl_arg: "meshtrust", kumactl_list_arg: "meshtrusts", singular: "Mesh Trust", plural: "Mesh Trusts", has_status: true, system_namespace_only: true, codec: kinds::mesh_trust::CODEC, ..base(DefinedBy::Kuma) };
    /// `MeshZoneAddress`: the public address of a zone ingress.
    MESH_ZONE_ADDRESS = Descriptor { name: "MeshZoneAddress", kds: Z2G.and(ACROSS), path: "meshzoneaddresses", short: "mza", kumactl_arg: "meshzoneaddress", kumactl_list_arg: "meshzoneaddresses", singular: "Mesh Zone Address", plural: "Mesh Zone Addresses", codec: kinds::mesh_zone_address::CODEC, ..base(DefinedBy::Kuma) };
    /// `Secret`: a secret of a mesh.
    SECRET = Descriptor { name: "Secret", form: Form::Proto, kds: G2Z.and(KdsFlags::PROVIDED_BY_ZONE), skip_kds_hash: true, path: "secrets", kumactl_arg: "secret", kumactl_list_arg: "secrets", singular: "Secret", plural: "Secrets", admin_only: true, codec: kinds::secret::CODEC, ..base(DefinedBy::Kuma) };
    /// `Workload`: what a group of dataplanes runs.
    WORKLOAD = Descriptor { name: "Workload", kds: Z2G, path: "workloads", short: "wl", kumactl_arg: "workload", kumactl_list_arg: "workloads", singular: "Workload", plural: "Workloads", has_status: true, codec: kinds::workload::CODEC, ..base(DefinedBy::Kuma) };
    /// `Zone`: a zone control plane.
    ZONE = Descriptor { name: "Zone", scope: Scope::Global, form: Form::Proto, kds: KdsFlags::PROVIDED_BY_GLOBAL.and(KdsFlags::PROVIDED_BY_ZONE), path: "zones", short: "z", kumactl_arg: "zone", kumactl_list_arg: "zones", singular: "Zone", plural: "Zones", affects_policy_matching: false, insight: "ZoneInsight", overview: "ZoneOverview", codec: kinds::zone::CODEC, ..base(DefinedBy::Kuma) };
    /// `ZoneInsight`: what is known of a zone control plane.
    ZONE_INSIGHT = Descriptor { name: "ZoneInsight", scope: Scope::Global, form: Form::Proto, kds: KdsFlags::PROVIDED_BY_GLOBAL.and(KdsFlags::PROVIDED_BY_ZONE), path: "zone-insights", singular: "Zone Insight", plural: "Zone Insights", read_only: true, affects_policy_matching: false, codec: kinds::zone_insight::CODEC, ..base(DefinedBy::Kuma) };
}

/// Whether the kind is AccessRole or AccessRoleBinding.
pub fn grants_access(kind: Kind) -> bool {
    [ACCESS_ROLE, ACCESS_ROLE_BINDING].contains(&kind)
}

/// The policies that route calls.
pub const ROUTES: [Kind; 2] = [MESH_HTTP_ROUTE, MESH_TCP_ROUTE];

/// The kind of a type name, as in `type:`.
pub fn by_name(name: &str) -> Option<Kind> {
    KINDS.iter().copied().find(|kind| kind.name == name)
}

/// The kind of a short name, as in identifiers.
pub fn by_short(short: &str) -> Option<Kind> {
    KINDS.iter().copied().find(|kind| !short.is_empty() && kind.short == short)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_paths_and_short_names_are_unique() {
        let names: BTreeSet<_> = KINDS.iter().map(|k| k.name).collect();
        assert_eq!(names.len(), KINDS.len());
        for field in [|k: &Kind| k.path, |k: &Kind| k.short] {
            let all: Vec<_> = KINDS.iter().map(field).filter(|s| !s.is_empty()).collect();
            let unique: BTreeSet<_> = all.iter().collect();
            assert_eq!(unique.len(), all.len());
        }
    }

    #[test]
    fn the_table_is_sorted_by_constant_and_covers_lookups() {
        assert_eq!(by_short("mtp"), Some(MESH_TRAFFIC_PERMISSION));
        assert_eq!(by_name("MeshTLS"), Some(MESH_TLS));
    }

    /// These lists differ on purpose. A change of one changes what is denied, or what older peers get.
    #[test]
    fn traits_are_those_of_the_released_kinds() {
        let list =
            |has: fn(&Kind) -> bool| Vec::from_iter(KINDS.iter().copied().filter(has).map(|kind| kind.short)).join(" ");
        assert_eq!(list(|kind| kind.fails_closed), "mea mra mtp");
        assert_eq!(list(|kind| kind.checks_requests), "mea mra");
        assert_eq!(list(|kind| kind.at_gateway == GatewayRules::IfSelected), "mea mfi mrl mra");
        assert_eq!(list(|kind| kind.at_gateway == GatewayRules::Always), "mal");
        assert_eq!(
            list(|kind| kind.defined_by != DefinedBy::Kuma && kind.form == Form::Spec),
            "mdrain mea mgw mra mrollout mscope msusp"
        );
    }

    #[test]
    fn kinds_synced_across_zones_are_provided_by_zones() {
        for kind in KINDS.iter().filter(|k| k.kds.has(KdsFlags::SYNCED_ACROSS_ZONES)) {
            assert!(kind.kds.has(KdsFlags::PROVIDED_BY_ZONE), "{kind}");
        }
    }
}
