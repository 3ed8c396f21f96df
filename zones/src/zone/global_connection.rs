//! Keeps a connection to the global control plane while this replica leads the zone.

use std::sync::Arc;
use std::time::Duration;

use background::Backoff;
use store::{Leadership, Store, while_leading};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::answers::ZoneAnswers;
use super::error::LinkError;
use super::kds_session;
use super::link_session;
use super::settings::{GlobalTrust, ZoneSettings, ZoneToken};
use super::status::GlobalStatus;
use crate::link::{InboxError, until_global_is_confirmed};
use crate::token_expiry::token_expiry;

/// The initial delay before reconnecting. The delay doubles with each failure.
const BACKOFF_MIN: Duration = Duration::from_millis(200);
/// After a connection that lasted longer than this, the backoff starts again at its minimum.
const STABLE_CONNECTION: Duration = Duration::from_secs(10);

/// Stays connected to the global control plane whenever this replica is the leader, and reloads the token and CA files on
/// every replica. Returns when the store is closed.
pub async fn run(
    store: Arc<dyn Store>,
    settings: Arc<ZoneSettings>,
    answers: Arc<dyn ZoneAnswers>,
    status: watch::Sender<GlobalStatus>,
) {
    let store = &store;
    let settings = &settings;
    let answers = &answers;
    let status = &status;
    let connect = |now: Leadership| async move {
        let _reset = ResetOnDrop(status);
        tokio::join!(keep_connected(store, settings, answers, status, now.term), renew(settings));
    };
    let ca_file = if let GlobalTrust::File(file) = &settings.trust { Some(file) } else { None };
    tokio::select! {
        () = while_leading(store.leadership(), connect) => {}
        () = follow_files(settings, status) => {}
        () = super::global_ca::update_file(&**store, ca_file) => {}
    }
}

/// Clears the connection status when the leadership term ends, because only the leader has a connection.
struct ResetOnDrop<'a>(&'a watch::Sender<GlobalStatus>);

impl Drop for ResetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|status| *status = GlobalStatus { token: status.token.take(), ..GlobalStatus::default() });
    }
}

/// Reloads the token and CA files periodically, also on followers. A damaged file is therefore logged promptly, and the next
/// connection uses the file's last valid content. If a file never had valid content, the next connection attempt reports the
/// error.
async fn follow_files(settings: &ZoneSettings, status: &watch::Sender<GlobalStatus>) {
    loop {
        let token = link_session::current_token(settings).await.ok().flatten();
        let token = token.and_then(|token| token_expiry(&settings.name, &token));
        status.send_if_modified(|status| std::mem::replace(&mut status.token, token) != status.token);
        if let GlobalTrust::File(file) = &settings.trust {
            drop(file.read().await);
        }
        tokio::time::sleep(credential_files::RELOAD_INTERVAL).await;
    }
}

/// Keeps renewing the credentials of a zone that joined with a join token. Renewal requests go to the same addresses as the
/// zone's connection to the global control plane.
async fn renew(settings: &ZoneSettings) {
    let Some(ZoneToken::Joined(joined)) = &settings.token else { return };
    let load = || {
        let urls = settings.current_address();
        let addresses = urls.split(',').map(|url| url.trim().trim_start_matches("grpcs://").to_owned()).collect();
        std::future::ready(joined.membership().map(|stored| join_client::Membership { addresses, ..stored }))
    };
    Box::pin(join_client::keep_renewed(load, |renewed| joined.save(renewed), &Notify::new())).await;
}

async fn keep_connected(
    store: &Arc<dyn Store>,
    settings: &Arc<ZoneSettings>,
    answers: &Arc<dyn ZoneAnswers>,
    status: &watch::Sender<GlobalStatus>,
    term: u64,
) {
    let mut backoff = Backoff::new(BACKOFF_MIN, settings.backoff_max).with_jitter(0.5, 1.0);
    for attempt in 0.. {
        let begun = Instant::now();
        let confirmed = until_global_is_confirmed(&**store, store.snapshot());
        let session = async {
            let ended = link_session::run(store, settings, answers, status, term, attempt).await;
            if !ended.is_unknown_protocol() {
                return ended;
            }
            let ended = kds_session::run(store, settings, answers, status, term, attempt).await;
            if ended.is_unknown_protocol() { LinkError::NotForZones } else { ended }
        };
        let ended = tokio::select! {
            ended = session => ended,
            () = confirmed => InboxError::SenderAccepted.into(),
        };
        let error = ended.to_string();
        if begun.elapsed() > STABLE_CONNECTION {
            backoff.reset();
        }
        let pause = backoff.next_pause();
        let global = &settings.global_address;
        // A repeated error is logged only at debug level.
        if status.borrow().error.as_ref() == Some(&error) {
            tracing::debug!(global, error, ?pause, "not connected to the global control plane");
        } else if matches!(ended, LinkError::Ended(_)) {
            tracing::info!(global, error, "the connection to the global control plane ended, will connect again");
        } else {
            tracing::warn!(global, error, "not connected to the global control plane, will try again");
        }
        status.send_modify(|status| status.disconnect(&ended));
        tokio::time::sleep(pause).await;
    }
}
