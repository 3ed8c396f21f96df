//! `kumactl backup`: saves and restores all resources.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use api_types::RestoreSummary;
use tokio::io::AsyncWriteExt;

use crate::client::Client;

/// Creates a backup. The file gets its final name only when it is complete.
///
/// # Errors
/// If the control plane refuses or the download stops, or if the file exists or cannot be written.
pub(crate) async fn create(path: &Path, client: &Client) -> Result<()> {
    if path.exists() {
        bail!("{} already exists", path.display());
    }
    let part = PathBuf::from(format!("{}.part", path.display()));
    let written = write(&part, client).await;
    let done = match written {
        Ok(len) => tokio::fs::rename(&part, path).await.map(|()| len).context("could not rename the backup"),
        Err(error) => Err(error),
    };
    if done.is_err() {
        // The first error matters more than a leftover file.
        tokio::fs::remove_file(&part).await.ok();
    }
    println!("backup of {} bytes in {}", done?, path.display());
    println!("Its Secrets are encrypted: also keep a copy of cluster.keys, from the data directory of a replica.");
    Ok(())
}

/// Restores a backup.
///
/// # Errors
/// If the file cannot be read, or the control plane refuses it. Then nothing is changed.
pub(crate) async fn restore(path: &Path, with_secrets: bool, client: &Client) -> Result<()> {
    let backup = tokio::fs::read(path).await.with_context(|| format!("could not read {}", path.display()))?;
    let body = client.upload(&format!("/raft/restore?secrets={with_secrets}"), backup).await?;
    let RestoreSummary { revision, created, updated, deleted, kept_secrets, changed_authorities } = body.decode()?;
    println!(
        "restored {} at revision {revision}: {created} created, {updated} updated, {deleted} deleted",
        path.display()
    );
    if !kept_secrets.is_empty() {
        println!(
            "These secrets, trusts and identities differ from the backup and were left as they are (see --with-secrets):"
        );
        kept_secrets.iter().for_each(|secret| println!("  {secret}"));
    }
    for mesh in changed_authorities {
        eprintln!(
            "Warning: the certificate authorities of mesh {mesh:?}, or their MeshIdentities, were changed \
             since the backup. Check its MeshTrusts and MeshIdentities now. If one has a CA that is stolen \
             or not yours, see docs/operate/incidents.md."
        );
    }
    Ok(())
}

async fn write(part: &Path, client: &Client) -> Result<u64> {
    let mut response = client.download("/raft/backup").await?;
    let failed = || format!("could not write {}", part.display());
    let file = private_files::create(part, private_files::OWNER_ONLY);
    let mut file = tokio::fs::File::from_std(file.with_context(failed)?);
    let mut len = 0;
    while let Some(chunk) = response.chunk().await.context("the download was interrupted")? {
        file.write_all(&chunk).await.with_context(failed)?;
        len += chunk.len() as u64;
    }
    file.sync_all().await.with_context(failed)?;
    Ok(len)
}
