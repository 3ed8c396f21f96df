//! Why a Pod is refused.

use transparent_proxy::{BadFamilyMode, BadPort, BadTproxySettings};

use super::probes::PROBES_LEN_MAX;
use crate::annotations::AnnotationError;
use crate::objects::BadObject;

/// The remedy that always works.
const OPT_OUT: &str = "label the Pod kuma.io/sidecar-injection: disabled";

/// Why the annotation `kuma.io/reachable-backends` is invalid.
#[derive(Debug, thiserror::Error)]
pub enum ReachableBackendsError {
    /// It is not YAML.
    #[error(transparent)]
    Yaml(#[from] model::yaml::BadYaml),
    /// A field has the wrong type.
    #[error(transparent)]
    Type(#[from] serde_json::Error),
    /// Fields are unknown or have invalid values.
    #[error(transparent)]
    Fields(#[from] model::Violations),
}

/// Why an operation of a ContainerPatch cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum ContainerPatchError {
    /// Its value is not JSON.
    #[error("value {0:?}: {1}")]
    Value(String, #[source] serde_json::Error),
    /// It is not an operation of RFC 6902.
    #[error(transparent)]
    Operation(#[from] serde_json::Error),
    /// It does not fit the container.
    #[error(transparent)]
    Apply(#[from] json_patch::PatchError),
}

/// Why a Pod is refused. Whoever creates it reads this text.
#[derive(Debug, thiserror::Error)]
pub enum InjectionError {
    /// The document is no Pod.
    #[error(transparent)]
    Pod(#[from] BadObject),
    /// An annotation or label cannot be used.
    #[error(transparent)]
    Annotation(#[from] AnnotationError),
    /// Its list of reachable services is invalid.
    #[error("annotation \"kuma.io/reachable-backends\": {0}")]
    ReachableBackends(ReachableBackendsError),
    /// Its mesh does not exist.
    #[error("meshes.kuma.io {0:?} not found")]
    MeshNotFound(String),
    /// Containers whose traffic would not be redirected.
    #[error(
        "containers using same UID as sidecar is unsupported: {}; their traffic would bypass it, so set securityContext.runAsUser \
         to another user than {uid}",
        quoted(.containers)
    )]
    SidecarUid {
        /// Their names.
        containers: Vec<String>,
        /// The user of the sidecar.
        uid: i64,
    },
    /// It would redirect the traffic of its node.
    #[error(
        "spec.hostNetwork: the injected containers of this Pod would redirect the traffic of the whole node; remove \
         hostNetwork, or remove the containers and volumes whose names start with kuma-"
    )]
    HostNetwork,
    /// Its namespace has this Pod Security level, which forbids the init container.
    #[error(
        "the Pod Security level {0:?} of this namespace forbids the capabilities NET_ADMIN and NET_RAW, which kuma-init \
         needs; install the CNI plugin (Helm values cni.enabled and cni.chained), or {OPT_OUT}"
    )]
    PodSecurity(String),
    /// The CNI plugin cannot tell the sidecar from the application.
    #[error(
        "spec.hostUsers: the CNI plugin cannot redirect the traffic of a Pod with its own users; remove hostUsers, or {OPT_OUT}"
    )]
    UserNamespace,
    /// Another mesh redirects its traffic, with this init container.
    #[error(
        "spec.initContainers: {0} redirects the traffic to another service mesh; turn its injection off, or {OPT_OUT}"
    )]
    OtherMesh(String),
    /// A container or volume has a name that the injector needs.
    #[error("{field}: the name {name:?} is reserved for the sidecar; rename or remove it")]
    NameTaken {
        /// The list that has it.
        field: &'static str,
        name: String,
    },
    /// An annotation gives the sidecar a port that is in use.
    #[error(
        "annotation {key:?}: the port {port} is already used in this Pod; choose another one, or remove the annotation"
    )]
    PortTaken { key: &'static str, port: u16 },
    /// The Pod declares all ports that the sidecar could move to.
    #[error("spec.containers[].ports: no port is left for the sidecar; declare fewer ports, or {OPT_OUT}")]
    NoFreePort,
    /// ContainerPatches that do not exist.
    #[error("it appears some expected container patches are missing: {}", quoted(.0))]
    MissingPatches(Vec<String>),
    /// ContainerPatches that do not fit.
    #[error("could not apply patches {}: {reason}", quoted(.names))]
    Patch {
        /// All patches of the container.
        names: Vec<String>,
        reason: ContainerPatchError,
    },
    /// The volume with the token is none of the Pod.
    #[error("volume ({0}) specified for kuma.io/service-account-token-volume but volume does not exist in pod spec")]
    TokenVolume(String),
    /// The ConfigMap with the settings of transparent proxying does not exist or has no settings.
    #[error(
        "could not retrieve transparent proxy configuration: key 'config.yaml' is missing or empty in the transparent proxy ConfigMap"
    )]
    NoTproxySettings,
    /// Its text is no YAML.
    #[error("unable to load transparent proxy configuration from ConfigMap: {0}")]
    TransparentProxyYaml(#[from] model::yaml::BadYaml),
    /// Its settings cannot be used.
    #[error("unable to load transparent proxy configuration from ConfigMap: {}", with_source(.0))]
    TransparentProxy(#[from] BadTproxySettings),
    /// A list of ports cannot be used.
    #[error("annotation {key:?}: {reason}")]
    Ports { key: &'static str, reason: BadPort },
    /// A family mode cannot be used.
    #[error("invalid IP Family Mode in {place}: {value}: {reason}")]
    FamilyMode {
        /// Where it stands.
        place: String,
        value: String,
        reason: BadFamilyMode,
    },
    /// The application listens where the proxy should.
    #[error(
        "cannot override Pod's probes. Port for probe cannot be set to {0}. It is reserved for the dataplane that will serve pods without mTLS. List the port in the container's ports, so that the sidecar takes another one."
    )]
    ProbePort(u16),
    /// The probes do not fit into a variable of the sidecar.
    #[error("the paths and headers of the Pod's probes must have at most {PROBES_LEN_MAX} bytes together")]
    LongProbes,
}

/// Texts as Go lists them.
fn quoted(texts: &[String]) -> String {
    let texts: Vec<_> = texts.iter().map(|text| format!("{text:?}")).collect();
    format!("[{}]", texts.join(" "))
}

fn with_source(error: &BadTproxySettings) -> String {
    match error {
        BadTproxySettings::Value(source) => source.to_string(),
        BadTproxySettings::Firewalld | BadTproxySettings::SourceAddressConflict(_) => error.to_string(),
    }
}
