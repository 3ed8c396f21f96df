//! `kuma-dp reload`.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use model::printable;

use crate::control::{self, Outcome, ReloadRequest};

/// Covers the handover, or the end of a process that has failed.
const EXTRA_TIME: Duration = Duration::from_secs(60);

/// Reloads the proxy with this main process.
///
/// # Errors
/// Why the new version has not taken over.
pub async fn request_reload(process: i32, timeout: Duration) -> Result<()> {
    let request = ReloadRequest { timeout };
    let answer = tokio::time::timeout(timeout + EXTRA_TIME, control::request(process, &request)).await;
    let outcome = answer.with_context(|| format!("process {process} does not answer"))??;
    // Policies can run code as the user of the proxy, and this may be the terminal of root.
    match outcome {
        Outcome::Reloaded(lines) => lines.iter().for_each(|line| println!("{}", printable(line))),
        Outcome::Failed(why) => bail!(printable(&why)),
    }
    Ok(())
}
