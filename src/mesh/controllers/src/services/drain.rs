//! Plans the write that takes an instance out of service for maintenance, or returns it. The REST API and the server for
//! proxies commit the transaction.

#[cfg(test)]
mod tests;

use model::kinds::dataplane::{Dataplane, InstanceDrain, Presence};
use model::kinds::int_or_string::IntOrString;
use model::kinds::mesh_service::MeshService;
use model::kri::display_name;
use model::labels::{SERVICE_ACCOUNT, Site, ZONE};
use model::registry::{DATAPLANE, MESH_SERVICE};
use model::{Key, Resource, Spec, Timestamp};
use store::{State, Txn};

use crate::selectors::selects;

/// The maximum number of characters in a reason.
const REASON_LEN_MAX: usize = 200;

/// The start or the end of maintenance.
#[derive(Clone, Copy, Debug)]
pub enum DrainAction<'a> {
    /// Takes the instance out of service, or changes the reason.
    Drain {
        /// The text that other operators see.
        reason: &'a str,
        /// Also drains the last ready instance of a service.
        force: bool,
    },
    /// Returns the instance to service.
    Undrain,
}

/// The origin of a request.
#[derive(Clone, Copy, Debug)]
pub enum DrainAuthor<'a> {
    /// A user of the REST API, with this name.
    User(&'a str),
    /// The machine of the instance, with the token of its proxy.
    Machine,
}

/// Why an instance is not drained or undrained.
#[derive(Debug, thiserror::Error)]
pub enum DrainRefusal {
    /// The Dataplane does not exist.
    #[error("the mesh {} has no instance {}: `kumactl get proxies` lists the instances", .0.mesh, .0.name)]
    Unknown(Key),
    /// Kubernetes decides about the readiness of the instance.
    #[error("{0} is a Pod: delete or evict it with kubectl, or let its readiness probe fail")]
    Pod(String),
    /// The Dataplane is a copy.
    #[error("the instance belongs to the zone {zone}: use the control plane of that zone, where its name is {name}")]
    OtherZone {
        /// The zone that has the original.
        zone: String,
        /// The name of the original.
        name: String,
    },
    /// The proxy is no instance of any service.
    #[error("{0} has no inbounds, so it is no instance of a service: stop its proxy instead")]
    NoInbounds(String),
    /// The reason is empty or too long, or has control characters.
    #[error(
        "reason: expected one line of 1 to {REASON_LEN_MAX} characters that tells others why the instance is drained"
    )]
    InvalidReason,
    /// No other instance could take the calls.
    #[error(
        "{instance} is the last ready instance of the service {service} (port {port}), so calls would fail: start or \
         undrain another instance first, or use --force"
    )]
    LastInstance {
        /// The name of the Dataplane.
        instance: String,
        /// The name of the MeshService.
        service: String,
        /// The port of the service.
        port: i32,
    },
    /// A machine wants to change or end the drain of a user.
    #[error(
        "the user {} has drained this instance ({}), so only `kumactl undrain instance {instance}` ends that",
        drain.user, drain.reason
    )]
    DrainedByUser {
        /// The name of the Dataplane.
        instance: String,
        /// The stored drain.
        drain: InstanceDrain,
    },
    /// The changed Dataplane cannot be encoded.
    #[error("could not encode the Dataplane: {0}")]
    Encoding(#[from] serde_json::Error),
}

/// Plans the transaction for an action on the Dataplane `key`; `None` if nothing changes. The Dataplane keeps its labels, owner
/// and status, so its proxy stays connected. After a failed guard, plan again with a newer state.
///
/// # Errors
/// The action is refused. The message names the remedy.
pub fn plan_drain(
    state: &State,
    site: &Site,
    key: &Key,
    action: DrainAction<'_>,
    author: DrainAuthor<'_>,
    now: Timestamp,
) -> Result<Option<Txn>, DrainRefusal> {
    let unknown = || DrainRefusal::Unknown(key.clone());
    let stored = state.get(key).ok_or_else(unknown)?;
    let dataplane = stored.spec::<Dataplane>().ok_or_else(unknown)?;
    check_origin(stored, site)?;
    let user = match (author, dataplane.drain()) {
        (DrainAuthor::User(name), _) => name,
        (DrainAuthor::Machine, Some(drain)) if !drain.user.is_empty() => {
            return Err(DrainRefusal::DrainedByUser { instance: key.name.to_string(), drain: drain.clone() });
        }
        (DrainAuthor::Machine, _) => "",
    };
    let mut txn = Txn::new().require_as_in(state, key.clone());
    let mut changed = dataplane.clone();
    match action {
        DrainAction::Undrain => changed.undrain(),
        DrainAction::Drain { reason, force } => {
            if dataplane.inbounds().is_empty() {
                return Err(DrainRefusal::NoInbounds(key.name.to_string()));
            }
            let reason = parse_reason(reason)?;
            if !force {
                txn = require_substitutes(txn, state, stored)?;
            }
            let since = dataplane.drain().map_or(now, |drain| drain.since);
            changed.set_drain(Some(InstanceDrain { reason, user: user.to_owned(), since }));
        }
    }
    if changed == *dataplane {
        return Ok(None);
    }
    Ok(Some(txn.put(key.clone(), stored.meta.labels.clone(), Spec::from_typed(changed)?)))
}

/// Refuses a Dataplane that a controller or another control plane would overwrite.
fn check_origin(stored: &Resource, site: &Site) -> Result<(), DrainRefusal> {
    let name = display_name(stored).to_owned();
    if stored.label(SERVICE_ACCOUNT).is_some() {
        Err(DrainRefusal::Pod(name))
    } else if site.is_origin_of(&stored.meta.labels) {
        Ok(())
    } else {
        Err(DrainRefusal::OtherZone { zone: stored.label(ZONE).unwrap_or_default().to_owned(), name })
    }
}

fn parse_reason(text: &str) -> Result<String, DrainRefusal> {
    let reason = text.trim();
    let is_valid = (1..=REASON_LEN_MAX).contains(&reason.chars().count()) && !reason.contains(char::is_control);
    if is_valid { Ok(reason.to_owned()) } else { Err(DrainRefusal::InvalidReason) }
}

/// Finds another serving instance for each service port that `instance` serves. The transaction gets a guard on each of them,
/// so that two instances that are drained at the same time cannot rely on each other.
fn require_substitutes(mut txn: Txn, state: &State, instance: &Resource) -> Result<Txn, DrainRefusal> {
    // An instance that is offline may still answer, but a pending one has no running proxy.
    if Presence::from_dataplane(instance) == Presence::Pending {
        return Ok(txn);
    }
    let mesh = &instance.key.mesh;
    for service in state.in_mesh(MESH_SERVICE, mesh).filter(|service| service.is_local()) {
        let Some(spec) = service.spec::<MeshService>().filter(|spec| selects(spec, instance)) else { continue };
        for port in &spec.ports {
            let Some(target) = port.target_port.as_ref().filter(|target| is_ready_for(instance, target)) else {
                continue;
            };
            let mut others = state.in_mesh(DATAPLANE, mesh).filter(|it| it.key != instance.key && selects(spec, it));
            let substitute = others
                .find(|it| Presence::from_dataplane(it) == Presence::Serving && is_ready_for(it, target))
                .ok_or_else(|| DrainRefusal::LastInstance {
                    instance: instance.key.name.to_string(),
                    service: service.key.name.to_string(),
                    port: port.port,
                })?;
            txn = txn.require_as_in(state, substitute.key.clone());
        }
    }
    Ok(txn)
}

fn is_ready_for(dataplane: &Resource, target: &IntOrString) -> bool {
    dataplane.spec::<Dataplane>().is_some_and(|spec| spec.inbounds().iter().any(|it| it.is_ready_for(target)))
}
