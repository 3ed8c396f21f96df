//! The names of the containers and volumes that the injector adds. They are Kuma's, except for the token volume.

/// The sidecar.
pub(crate) const SIDECAR: &str = "kuma-sidecar";
/// The container that redirects traffic.
pub(crate) const INIT: &str = "kuma-init";
/// The container that checks what the CNI plugin did.
pub(crate) const VALIDATION: &str = "kuma-validation";
/// All injected containers, in the order in which they start.
pub const INJECTED_CONTAINERS: [&str; 3] = [INIT, VALIDATION, SIDECAR];

/// `/tmp` of the container that redirects traffic.
pub(super) const INIT_TMP_VOLUME: &str = "kuma-init-tmp";
/// `/tmp` of the other two.
pub(super) const SIDECAR_TMP_VOLUME: &str = "kuma-sidecar-tmp";
/// The settings of transparent proxying that the Pod carries in an annotation.
pub(super) const BASE_VOLUME: &str = "transparent-proxy-base";
/// The volume of a ConfigMap that the Pod names.
pub(super) const CUSTOM_VOLUME: &str = "transparent-proxy-custom";
/// The socket of SPIRE's agent.
pub(super) const SPIRE_VOLUME: &str = "kuma-spire-agent-socket";
/// The service account token of the sidecar.
pub(super) const TOKEN_VOLUME: &str = "kuma-sidecar-token";
pub(super) const INJECTED_VOLUMES: [&str; 6] =
    [INIT_TMP_VOLUME, SIDECAR_TMP_VOLUME, BASE_VOLUME, CUSTOM_VOLUME, SPIRE_VOLUME, TOKEN_VOLUME];
