//! The keys of well-known labels, and their fixed values.

/// Original name of a resource.
pub const DISPLAY_NAME: &str = "kuma.io/display-name";
/// Mesh of a resource.
pub const MESH: &str = "kuma.io/mesh";
/// Which side created a resource: `global` or `zone`.
pub const ORIGIN: &str = "kuma.io/origin";
/// Zone that created a resource.
pub const ZONE: &str = "kuma.io/zone";
/// Environment that created a resource: `universal` or `kubernetes`.
pub const ENV: &str = "kuma.io/env";
/// Kubernetes namespace of a resource.
pub const NAMESPACE: &str = "k8s.kuma.io/namespace";
/// Role of a policy.
pub const POLICY_ROLE: &str = "kuma.io/policy-role";
/// Service account of a dataplane's Pod.
pub const SERVICE_ACCOUNT: &str = "k8s.kuma.io/service-account";
/// `true` on the MeshService of a Pod of a StatefulSet.
pub const IS_STATEFUL_SET_MEMBER: &str = "k8s.kuma.io/is-stateful-set-member";
/// The name of a Pod of a StatefulSet. Kubernetes sets it.
pub const STATEFUL_SET_POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// Workload of a dataplane.
pub const WORKLOAD: &str = "kuma.io/workload";
/// `enabled` on dataplanes with a zone ingress listener.
pub const LISTENER_ZONE_INGRESS: &str = "kuma.io/listener-zoneingress";
/// `enabled` on dataplanes with a zone egress listener.
pub const LISTENER_ZONE_EGRESS: &str = "kuma.io/listener-zoneegress";
/// Makes a Dataplane an instance of the MeshGateway with this display name. Kuma refuses unknown labels under its own prefixes.
pub const GATEWAY: &str = "gateways.kuma.io/name";
/// Type of a proxy in old versions; removed.
pub const PROXY_TYPE: &str = "kuma.io/proxy-type";
/// Whether a resource is synchronised: `enabled` or `disabled`.
pub const KDS_SYNC: &str = "kuma.io/kds-sync";
/// On a MeshIdentity whose author may not refer to Secrets, with any value: it signs only with an authority that was generated for it.
pub const GENERATED_AUTHORITY_ONLY: &str = "kuma.io/generated-authority-only";
/// Names a rotation of the CAs of a mesh. Only the control plane sets it.
pub const CA_ROTATION: &str = "trust.kuma.io/rotation";
/// `shadow` on policies that are shown but not applied.
pub const EFFECT: &str = "kuma.io/effect";
/// The set of `kumactl apply --set` that a resource belongs to. Kuma refuses unknown labels under its own prefixes.
pub const APPLY_SET: &str = "applyset.kuma.io/name";
/// Who maintains a generated resource.
pub const MANAGED_BY: &str = "kuma.io/managed-by";
/// When a generated MeshService lost its last dataplane.
pub const DELETION_GRACE_PERIOD_STARTED_AT: &str = "kuma.io/deletion-grace-period-started-at";
/// On the copy of a MeshService, the numbers of its ready and expected instances.
pub const CAPACITY: &str = "kuma.io/capacity";
/// Beginning of the labels that track which labels a generator propagated.
pub const PROPAGATED_KEY_PREFIX: &str = "kuma.io/pkey-";
/// Kubernetes Service behind a MeshService.
pub const SERVICE_NAME: &str = "k8s.kuma.io/service-name";
/// Whether that Service is headless.
pub const IS_HEADLESS_SERVICE: &str = "k8s.kuma.io/is-headless-service";

/// Value of [`ORIGIN`] on global.
pub const ORIGIN_GLOBAL: &str = "global";
/// Value of [`ORIGIN`] in zones.
pub const ORIGIN_ZONE: &str = "zone";
/// Value of the listener labels and of [`KDS_SYNC`].
pub const ENABLED: &str = "enabled";
