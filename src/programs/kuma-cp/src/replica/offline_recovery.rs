//! The commands `kuma-cp restore` and `kuma-cp recover`, for use while the control plane is stopped.

use std::path::Path;

use anyhow::{Context, Result, bail};
use store::{ReconnectPeriod, State};

use super::restored_state::{revoke_all_tokens, start_period};
use crate::settings::StoreSettings;

/// Creates the configured data directory from a backup. With `is_strict`, no token from before stays valid.
///
/// # Errors
/// If the directory is not new or is in use, or the backup cannot be read.
pub(crate) async fn restore(store: &StoreSettings, backup: &Path, is_strict: bool) -> Result<()> {
    let (settings, txn) = (offline(store)?, start_period(ReconnectPeriod::AfterRestore)?);
    let amend = move |state: &State| {
        if !is_strict {
            return txn;
        }
        join_server::members(state).for_each(|member| println!("revoking {}: {}", member.name, member.grant));
        revoke_all_tokens(txn, state)
    };
    let revision = raft::restore(&settings, backup, amend)
        .await
        .with_context(|| format!("could not restore {}", backup.display()))?;
    let dir = settings.data_dir.display();
    println!("restored {} into {dir}: a group of one replica at revision {revision}", backup.display());
    if is_strict {
        println!("All tokens that this control plane has issued are revoked. Machines and zones must join again.");
        println!(
            "Then run `kumactl rotate mesh-ca` and restart the proxies: until then, stolen certificates still work."
        );
    } else {
        eprintln!(
            "Warning: tokens and machines that were revoked after the backup are valid again. After a theft, use --strict."
        );
    }
    Ok(())
}

/// Turns the configured data directory into a group of one replica.
///
/// # Errors
/// If the directory is in use or contains no replica.
pub(crate) async fn recover(store: &StoreSettings) -> Result<()> {
    let settings = offline(store)?;
    let dir = settings.data_dir.display();
    let revision = raft::recover_alone(&settings).await.with_context(|| format!("could not recover {dir}"))?;
    println!(
        "{dir} is now a group of one replica at revision {revision}. Start it, then add new replicas with empty directories"
    );
    Ok(())
}

/// Creates the configured data directory with an imported state. Without one, it only checks that it could.
///
/// # Errors
/// If a control plane has run with the directory, or this replica is to join others.
pub(crate) async fn import(store: &StoreSettings, state: Option<State>) -> Result<()> {
    let mut settings = offline(store)?;
    if let StoreSettings::Raft { join, peers, secret_file, advertise, listen, .. } = store {
        settings.peers = super::store::peer_group(peers, secret_file.as_deref(), advertise.as_deref(), *listen)?;
        settings.join = (!join.is_empty()).then(|| raft::Join { addresses: join.clone(), token: String::new() });
    }
    Ok(raft::import(settings, state).await?)
}

/// The settings of the replica for offline commands.
fn offline(store: &StoreSettings) -> Result<raft::RaftSettings> {
    match store {
        StoreSettings::Memory => bail!("store.type is memory: there is no data directory"),
        StoreSettings::Postgres(_) => bail!("store.type is postgres: use pg_dump and pg_restore instead"),
        StoreSettings::Kubernetes { .. } => {
            bail!("store.type is kubernetes: back up and restore the objects of the cluster instead")
        }
        StoreSettings::Raft { data_dir, key_file, .. } => {
            Ok(raft::RaftSettings { key_file: key_file.clone(), ..raft::RaftSettings::new(data_dir) })
        }
    }
}
