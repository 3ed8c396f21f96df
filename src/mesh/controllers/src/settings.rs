//! Settings of the controllers.

use std::time::Duration;

use ipnet::IpNet;
use model::labels::{ENV, WORKLOAD, is_universal};
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kind, Labels, Resource};
use settings::{Setting, SettingsError, SettingsTree, keys};

use crate::local_sources::LocalSources;

#[derive(Clone, Debug)]
pub struct ControllerSettings {
    pub zone: String,
    /// Whether this is a global control plane: then the controllers for zones do not run.
    pub global: bool,
    /// Whether the zone runs on Kubernetes. The controllers here then generate only the resources of its machines.
    pub kubernetes: bool,
    /// `ipam.meshService.cidr`.
    pub mesh_service_cidr: IpNet,
    /// `ipam.meshExternalService.cidr`.
    pub mesh_external_service_cidr: IpNet,
    /// `ipam.meshMultiZoneService.cidr`.
    pub mesh_multi_zone_service_cidr: IpNet,
    /// `meshService.deletionGracePeriod`.
    pub deletion_grace_period: Duration,
    /// `meshService.labelPropagation`; `None` when it is off.
    pub label_propagation: Option<LabelPropagation>,
    /// `runtime.universal.dataplaneCleanupAge`.
    pub dataplane_cleanup_age: Duration,
    /// `xdsServer.dataplaneDeregistrationDelay`.
    pub deregistration_delay: Duration,
    /// What resources may read of this machine.
    pub local_sources: LocalSources,
}

/// Which dataplane labels are copied to generated MeshServices.
#[derive(Clone, Debug, Default)]
pub struct LabelPropagation {
    /// Only these keys are copied; if empty, all that are not reserved.
    pub allowed_keys: Vec<String>,
}

impl Default for ControllerSettings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults()).expect("the default ranges are valid")
    }
}

impl ControllerSettings {
    /// Reads the settings of a control plane.
    ///
    /// # Errors
    /// If a range of virtual addresses is invalid.
    pub fn from_tree(tree: &SettingsTree) -> Result<Self, SettingsError> {
        let range = |key: Setting<str>| {
            let text = tree.get(key);
            text.parse::<IpNet>()
                .map_err(|_| SettingsError::Invalid(format!("{key}: expected a range in CIDR notation, got {text:?}")))
        };
        Ok(Self {
            zone: tree.zone_name().to_owned(),
            global: tree.is_global(),
            kubernetes: tree.is_on_kubernetes(),
            mesh_service_cidr: range(keys::IPAM_MESH_SERVICE_CIDR)?,
            mesh_external_service_cidr: range(keys::IPAM_MESH_EXTERNAL_SERVICE_CIDR)?,
            mesh_multi_zone_service_cidr: range(keys::IPAM_MESH_MULTI_ZONE_SERVICE_CIDR)?,
            deletion_grace_period: tree.get(keys::MESH_SERVICE_DELETION_GRACE_PERIOD),
            label_propagation: tree
                .get(keys::LABEL_PROPAGATION_ENABLED)
                .then(|| LabelPropagation { allowed_keys: tree.get(keys::LABEL_PROPAGATION_ALLOWED_LABEL_KEYS) }),
            dataplane_cleanup_age: tree.get(keys::UNIVERSAL_DATAPLANE_CLEANUP_AGE),
            deregistration_delay: tree.get(keys::XDS_DATAPLANE_DEREGISTRATION_DELAY),
            local_sources: LocalSources::from_tree(tree),
        })
    }

    /// Whether Kubernetes decides about the life of a Dataplane.
    pub(crate) fn is_pod(&self, dataplane: &Resource) -> bool {
        self.kubernetes && !is_universal(&dataplane.meta.labels)
    }

    /// The labels of the machines of a workload. A Pod of any namespace can have the same workload.
    pub(crate) fn select_machines(&self, workload: &str) -> Labels {
        let labels = [(WORKLOAD, workload)].into_iter().chain(self.kubernetes.then_some((ENV, "universal")));
        labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// The address block for virtual addresses of a kind; `None` for kinds that have none.
    pub fn cidr(&self, kind: Kind) -> Option<IpNet> {
        if kind == MESH_SERVICE {
            Some(self.mesh_service_cidr)
        } else if kind == MESH_EXTERNAL_SERVICE {
            Some(self.mesh_external_service_cidr)
        } else if kind == MESH_MULTI_ZONE_SERVICE {
            Some(self.mesh_multi_zone_service_cidr)
        } else {
            None
        }
    }
}
