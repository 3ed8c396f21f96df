//! Follows a rotation, and prints what changes.

use std::time::Duration;

use anyhow::{Result, bail};
use tokio::time::{Instant, sleep};

use crate::cli::RotateFlags;
use crate::client::DecodeError;
use crate::commands::unfinished::NotEverywhere;
use crate::output::faults::first_lines;

/// Pause between two requests.
const PAUSE: Duration = Duration::from_millis(500);

/// Who is waited for is printed when a stage has taken this long, and at most this often.
const DETAILS_INTERVAL: Duration = Duration::from_secs(5);

/// The state of a rotation, as text.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Done(String),
    Failed(String),
    Waiting { stage: String, waiting_for: Vec<String> },
}

/// Calls `poll` until the rotation ends. Its errors are printed and retried, because the leader may be changing.
/// Returns the text of its end. `resume` is the command that continues after a timeout.
///
/// # Errors
/// If the rotation fails, or after the timeout.
pub(super) async fn follow(
    flags: &RotateFlags,
    resume: &str,
    mut poll: impl AsyncFnMut() -> Result<Progress>,
) -> Result<String> {
    let started = Instant::now();
    let mut shown_stage = String::new();
    let mut shown_details = String::new();
    let mut shown_at = started;
    loop {
        let (stage, waiting_for) = match poll().await {
            Ok(Progress::Done(text)) => return Ok(text),
            Ok(Progress::Failed(why)) => bail!(why),
            Ok(Progress::Waiting { stage, waiting_for }) => (stage, waiting_for),
            Err(error) if error.is::<DecodeError>() => return Err(error),
            Err(error) => ("Waiting for the control plane".to_owned(), vec![format!("{error:#}")]),
        };
        let details = first_lines(waiting_for.iter().map(|who| format!("  {}", who.trim_start())));
        if started.elapsed() >= flags.timeout {
            let text = format!(
                "the rotation is not complete after {:?}; run {resume} to resume it\n{stage}\n{details}",
                flags.timeout
            );
            return Err(NotEverywhere::Late(text.trim_end().to_owned()).into());
        }
        if stage != shown_stage {
            println!("{stage}");
            (shown_stage, shown_details, shown_at) = (stage, String::new(), Instant::now());
        } else if details != shown_details && !details.is_empty() && shown_at.elapsed() >= DETAILS_INTERVAL {
            println!("{details}");
            (shown_details, shown_at) = (details, Instant::now());
        }
        sleep(PAUSE).await;
    }
}
