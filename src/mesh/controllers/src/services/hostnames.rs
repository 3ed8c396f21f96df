//! Assigns hostnames to destinations by HostnameGenerators.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::conditions::Condition;
use model::kinds::destination::{Address, HOSTNAME_GENERATOR_ORIGIN, HostnameGeneratorRef, HostnameGeneratorStatus};
use model::kinds::mesh_external_service::MeshExternalServiceStatus;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneServiceStatus;
use model::kinds::mesh_service::MeshServiceStatus;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_SERVICE};
use model::{Key, Resource};

use crate::index::hostname_claims::HostnameError;
use crate::pass::Pass;

/// Results for one destination, by name of the generator.
type Made = BTreeMap<String, (Option<String>, Condition)>;

/// Updates the hostnames in the status of destinations.
pub fn reconcile(pass: &mut Pass) {
    let generators = Arc::clone(pass.index().generators());
    for key in pass.work_set().hostnames.clone() {
        let (Some(destination), Some(claims)) = (pass.state().get(&key).cloned(), pass.index().claims(&key.mesh))
        else {
            continue;
        };
        let judged = claims.for_destination(&key).iter().map(|(rank, rendered)| {
            let wins = rendered.as_ref().is_ok_and(|hostname| claims.wins(&key, *rank, hostname));
            (generators.name(*rank).to_owned(), judge(rendered.as_deref(), wins, &key))
        });
        let made = judged.collect();
        record(pass, &destination, made);
    }
}

/// The hostname if the destination gets it, and the condition that explains the result.
fn judge(rendered: Result<&str, &HostnameError>, wins: bool, destination: &Key) -> (Option<String>, Condition) {
    match rendered {
        Err(error) => (None, Condition::fails("Generated", "TemplateError", error.to_string())),
        Ok(hostname) if wins => (Some(hostname.to_owned()), Condition::holds("Generated", "Generated", "")),
        Ok(_) => {
            let kind = destination.kind;
            let name = &destination.name;
            (None, Condition::fails("Generated", "Collision", format!("Hostname collision with {kind}: {name}")))
        }
    }
}

/// Writes the results into the status. Addresses of another origin are kept.
fn record(pass: &mut Pass, destination: &Resource, made: Made) {
    let mut statuses = Vec::new();
    let mut made_addresses = Vec::new();
    for (core_name, (hostname, condition)) in made {
        let hostname_generator_ref = HostnameGeneratorRef { core_name };
        if let Some(hostname) = hostname {
            made_addresses.push(Address {
                hostname,
                origin: HOSTNAME_GENERATOR_ORIGIN.to_owned(),
                hostname_generator_ref: hostname_generator_ref.clone(),
            });
        }
        statuses.push(HostnameGeneratorStatus { hostname_generator_ref, conditions: vec![condition] });
    }
    let key = &destination.key;
    // A destination without generators does not need a status.
    if destination.status.is_none() && statuses.is_empty() {
        return;
    }
    let merge = |old: &[Address]| -> Vec<Address> {
        let foreign = old.iter().filter(|a| a.origin != HOSTNAME_GENERATOR_ORIGIN).cloned();
        foreign.chain(made_addresses.iter().cloned()).collect()
    };
    if key.kind == MESH_SERVICE {
        let mut status = destination.status::<MeshServiceStatus>().cloned().unwrap_or_default();
        status.addresses = merge(&status.addresses);
        status.hostname_generators = statuses;
        pass.put_status(key, status);
    } else if key.kind == MESH_EXTERNAL_SERVICE {
        let mut status = destination.status::<MeshExternalServiceStatus>().cloned().unwrap_or_default();
        status.addresses = merge(&status.addresses);
        status.hostname_generators = statuses;
        pass.put_status(key, status);
    } else {
        let mut status = destination.status::<MeshMultiZoneServiceStatus>().cloned().unwrap_or_default();
        status.addresses = merge(&status.addresses);
        status.hostname_generators = statuses;
        pass.put_status(key, status);
    }
}
