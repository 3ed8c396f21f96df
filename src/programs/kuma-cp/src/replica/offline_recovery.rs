//! The commands `kuma-cp restore` and `kuma-cp recover`, for use while the control plane is stopped.

use std::path::Path;

use anyhow::{Context, Result, bail};
use model::Key;
use raft::{BackupLosses, RestoredDirectory};
use store::{ReconnectPeriod, State};

use super::restored_state::{forget_secrets, revoke_all_tokens, revoke_user_and_join_tokens, start_period};
use crate::settings::StoreSettings;

const AFTER_RESTORE: &str = "\
All user tokens and join tokens have ended, because the backup cannot know which were revoked. Issue new ones as the local \
administrator.
Machines and zones keep their tokens, also those that were revoked after the backup: revoke these again. After a theft, use --strict.";

const AFTER_STRICT_RESTORE: &str = "\
All tokens that this control plane has issued are revoked. Machines and zones must join again.
Then run `kumactl rotate mesh-ca` and restart the proxies: until then, stolen certificates still work.";

const AFTER_RESTORE_WITHOUT_KEY: &str = "\
At its start, the control plane generates new keys for all tokens, its own CA, and a new CA for each MeshIdentity that generates one.
So all tokens that it has issued have ended, and its lists of revoked tokens are empty.
First apply your own Secrets and the resources above again. Then join each machine and zone again.
If this is a zone, run `kumactl revoke zone` on its global control plane, and start it with `kuma-cp join`.";

/// Creates the configured data directory from a backup. No user token or join token from before stays valid, and with `is_strict`
/// no other token either.
///
/// # Errors
/// If the directory is not new or is in use, or the backup cannot be read.
pub(crate) async fn restore(store: &StoreSettings, backup: &Path, is_strict: bool) -> Result<()> {
    let settings = offline(store)?;
    let txn = start_period(ReconnectPeriod::AfterRestore)?;
    let amend = move |state: &State, losses: Option<&BackupLosses>| {
        if !is_strict && losses.is_none() {
            return revoke_user_and_join_tokens(txn, state);
        }
        join_server::members(state).for_each(|member| println!("revoking {}: {}", member.name, member.grant));
        if losses.is_some() { forget_secrets(txn, state) } else { revoke_all_tokens(txn, state) }
    };
    let RestoredDirectory { revision, losses } = raft::restore(&settings, backup, amend)
        .await
        .with_context(|| format!("could not restore {}", backup.display()))?;
    let dir = settings.data_dir.display();
    println!("restored {} into {dir}: a group of one replica at revision {revision}", backup.display());
    match losses {
        Some(losses) => {
            print_losses(&losses);
            println!("{AFTER_RESTORE_WITHOUT_KEY}");
            eprintln!(
                "Warning: {dir} had no cluster.keys, so no Secret was restored. If you have that file, do not start the control \
                 plane: empty the directory, copy the file into it, and restore again."
            );
        }
        None if is_strict => println!("{AFTER_STRICT_RESTORE}"),
        None => println!("{AFTER_RESTORE}"),
    }
    Ok(())
}

fn print_losses(BackupLosses { missing, redacted, replaced_identities }: &BackupLosses) {
    let print = |heading: &str, keys: &[Key]| {
        if !keys.is_empty() {
            println!("{heading}:");
            keys.iter().for_each(|key| println!("  {key}"));
        }
    };
    print("Not restored, because they are encrypted", missing);
    print("Restored without their inline keys, so they do not work yet", redacted);
    print("Encrypted, and replaced by identities for all proxies with a generated CA", replaced_identities);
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
