//! An instance is drained in its Dataplane. Zones and labels are drained by a MeshDrain.

use anyhow::Result;
use api_types::DrainRequest;
use model::kinds::mesh_drain::DrainConf;

use super::{instance, zone};
use crate::cli::{DrainCommand, LabelFlags, UndrainCommand};
use crate::client::Client;
use crate::key_values;

/// Moves calls away.
///
/// # Errors
/// If the drain is refused or taken back, or if calls remain.
pub(crate) async fn drain(command: DrainCommand, client: &Client) -> Result<()> {
    match command {
        DrainCommand::Instance { instance, reason, force } => {
            instance::drain(instance, DrainRequest { reason, force }, client).await
        }
        DrainCommand::Zone { zone, lost, flags } => {
            zone::drain(DrainConf { lost, ..select_zone(zone) }, &flags, client).await
        }
        DrainCommand::Label { labels, flags } => zone::drain(select_labels(labels)?, &flags, client).await,
    }
}

/// Returns calls.
///
/// # Errors
/// If that is refused or taken back.
pub(crate) async fn undrain(command: UndrainCommand, client: &Client) -> Result<()> {
    match command {
        UndrainCommand::Instance(instance) => instance::undrain(instance, client).await,
        UndrainCommand::Zone { zone, flags } => zone::undrain(select_zone(zone), &flags, client).await,
        UndrainCommand::Label { labels, flags } => zone::undrain(select_labels(labels)?, &flags, client).await,
    }
}

fn select_zone(zone: String) -> DrainConf {
    DrainConf { zone: Some(zone), ..DrainConf::default() }
}

fn select_labels(LabelFlags { labels, zone }: LabelFlags) -> Result<DrainConf> {
    Ok(DrainConf { zone, labels: key_values::parse(&labels)?.into_iter().collect(), ..DrainConf::default() })
}
