//! One link from a zone to its global control plane, from the handshake until the connection ends.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt};
use model::Key;
use model::registry::peer_schema::PeerSchema;
use store::{Event, KindFilter, Store, Watch};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::{ReceiverStream, WatchStream};
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};
use wire::zone_link::zone_link_client::ZoneLinkClient;
use wire::zone_link::{
    GlobalHello, GlobalMessage, Received, ZoneHello, ZoneMessage, ZoneReport, global_message, zone_message,
};

use xds::bootstrap::is_compatible;

use super::answers::ZoneAnswers;
use super::dial::{DialError, dial};
use super::error::LinkError;
use super::replies;
use super::reports::{self, ReceivedRevisions};
use super::settings::{ZoneSettings, ZoneToken};
use super::status::GlobalStatus;
use crate::flow::{ZoneIdentity, is_governed_by_global};
use crate::link::{
    Inbox, InboxError, Outbox, Position, Receiver, RefusedResource, ResyncRequests, Sender, sent_id, store_id,
};

/// The maximum size of a received message in bytes, as in `global::link_service`.
const MESSAGE_LEN_MAX: usize = 16 * 1024 * 1024;
/// The capacity of the send queue, which carries resource changes and response chunks.
const CHANGES_LEN_MAX: usize = 8;
/// The interval between HTTP/2 pings on an idle connection.
const PING: Duration = Duration::from_secs(5);

/// Connects and exchanges changes until the connection ends. Returns the reason.
pub(super) async fn run(
    store: &Arc<dyn Store>,
    settings: &Arc<ZoneSettings>,
    answers: &Arc<dyn ZoneAnswers>,
    status: &watch::Sender<GlobalStatus>,
    term: u64,
    attempt: usize,
) -> LinkError {
    let changes = store.watch(Some(store.snapshot().revision()), KindFilter::All);
    let session = match open(store, settings, term, attempt).await {
        Ok(session) => session,
        Err(error) => return error,
    };
    status.send_modify(GlobalStatus::connect);
    tracing::info!(global = settings.global_address, "connected to the global control plane");
    let Session { inbox, outbox, messages, outgoing, received } = session;
    // Start with an acknowledgment, which reports the resources that were rejected on earlier connections.
    outgoing.received.send_replace(Some(inbox.answer(received)));
    let revisions = watch::Sender::new(ReceivedRevisions::after(received));
    let resync_requests = outbox.resync_requests();
    let reader =
        Reader { inbox, resync_requests, answers, outgoing: &outgoing, revisions: &revisions, status, synced_at: None };
    // Read and send concurrently, so that the two sides cannot deadlock while each waits for the other to read.
    tokio::select! {
        ended = reader.read(messages, &**store, changes) => ended,
        () = ship(outbox, &outgoing.changes) => LinkError::Ended("the connection was closed".to_owned()),
        () = reports::send(&**answers, &outgoing.report, revisions.subscribe()) => {
            LinkError::Ended("the connection was closed".to_owned())
        }
    }
}

/// Waits until a name conflict is resolved: a copy was rejected, and the local resource with the same name is deleted. Returns
/// the key of the deleted resource.
async fn until_name_is_free(store: &dyn Store, changes: &mut Watch, refused: &[RefusedResource]) -> Key {
    let is_refused = |key: &Key| {
        let id = sent_id(key, store.namespace_of_copies());
        refused.iter().any(|refusal| refusal.is(&id))
    };
    while let Some(event) = changes.next().await {
        let Event::Batch(batch) = event else { continue };
        let mut deleted =
            batch.changes.iter().filter(|change| change.after.is_none()).flat_map(|change| &change.before);
        if let Some(own) = deleted.find(|own| !is_governed_by_global(own) && is_refused(&own.key)) {
            return own.key.clone();
        }
    }
    // The store has stopped, so the control plane is shutting down.
    std::future::pending().await
}

/// A link whose handshake is complete.
struct Session {
    inbox: Inbox,
    outbox: Outbox,
    messages: Streaming<GlobalMessage>,
    outgoing: Outgoing,
    /// This connection resumes after this revision of the global control plane; zero if the connection cannot resume.
    received: u64,
}

/// The queues of messages to the global control plane.
struct Outgoing {
    /// The queue for resource changes and response chunks. Senders wait while the connection is slow.
    changes: mpsc::Sender<ZoneMessage>,
    /// The latest acknowledgment; `report` likewise contains the latest report. A new value replaces a value that has not been
    /// sent yet. Writing these values must never block, because the zone would then stop reading the messages of the global
    /// control plane.
    received: watch::Sender<Option<Received>>,
    report: watch::Sender<Option<ZoneReport>>,
}

async fn open(
    store: &Arc<dyn Store>,
    settings: &ZoneSettings,
    term: u64,
    attempt: usize,
) -> Result<Session, LinkError> {
    let own_id = store_id(&**store).await?;
    let inbox = Inbox::new(Arc::clone(store), Sender::Global { term });
    let hello = ZoneHello {
        store: own_id.clone(),
        version: settings.version.clone(),
        instance: settings.instance_id.clone(),
        config: settings.config.clone(),
        features: PeerSchema::Current.list_names(),
        received: inbox.resumes_at().map(Into::into),
    };
    let dialed = dial(&**store, settings, attempt, PING).await?;
    let (changes, changes_receiver) = mpsc::channel(CHANGES_LEN_MAX);
    let received = watch::Sender::new(None);
    let report = watch::Sender::new(None);
    let received_values = WatchStream::from_changes(received.subscribe())
        .filter_map(async |value| value.map(zone_message::Message::Received).map(message));
    let report_values = WatchStream::from_changes(report.subscribe())
        .filter_map(async |value| value.map(zone_message::Message::Report).map(message));
    let later = stream::select(stream::select(received_values, report_values), ReceiverStream::new(changes_receiver));
    let outgoing = Outgoing { changes, received, report };
    let requests = stream::iter([message(zone_message::Message::Hello(hello))]).chain(later);
    let request = add_zone_headers(Request::new(requests), settings).await?;
    let refused = |status| match dialed.is_answered() {
        true => LinkError::Refused(status),
        false => DialError::ExpectsTls.into(),
    };
    let mut client = ZoneLinkClient::new(dialed.channel.clone()).max_decoding_message_size(MESSAGE_LEN_MAX);
    let mut messages = client.exchange(request).await.map_err(refused)?.into_inner();
    let first = messages.message().await.map_err(LinkError::Refused)?;
    let Some(GlobalMessage { message: Some(global_message::Message::Hello(global)) }) = first else {
        return Err(LinkError::Refused(Status::internal("expected a hello as the first message")));
    };
    let GlobalHello { received, version, instance, store: global_id } = global;
    tracing::debug!(version, instance, "received the hello message of the global control plane");
    check_version(&version, &settings.version);
    let identity =
        ZoneIdentity { skipped_labels: Arc::clone(&settings.skipped_labels), ..ZoneIdentity::new(&settings.name) };
    let outbox = Outbox::new(Arc::clone(store), own_id, Receiver::Global(identity), received.map(Position::from));
    let received = inbox.resumes_at().filter(|position| position.store == global_id);
    let received = received.map_or(0, |position| position.revision);
    Ok(Session { inbox, outbox, messages, outgoing, received })
}

/// Logs a warning if the versions of the zone and the global control plane are incompatible.
pub(super) fn check_version(global: &str, own: &str) {
    if !is_compatible(global, own) {
        let most = "the minor versions of zones and their global control plane may differ by at most two";
        tracing::warn!(global, own, most, "the version of the global control plane is incompatible with this zone");
    }
}

/// Adds the headers that identify the zone.
pub(super) async fn add_zone_headers<T>(
    mut request: Request<T>,
    settings: &ZoneSettings,
) -> Result<Request<T>, LinkError> {
    let value = |text: &str| MetadataValue::try_from(text).map_err(|error| LinkError::Token(error.to_string()));
    request.metadata_mut().insert("client-id", value(&settings.name)?);
    let Some(token) = current_token(settings).await? else { return Ok(request) };
    request.metadata_mut().insert("authorization", value(token.trim())?);
    Ok(request)
}

/// The token for the next connection.
pub(super) async fn current_token(settings: &ZoneSettings) -> Result<Option<String>, LinkError> {
    let token = match &settings.token {
        None => return Ok(None),
        Some(ZoneToken::Joined(joined)) => return Ok(joined.membership().map(|own| own.token)),
        Some(ZoneToken::Inline(token)) => token.clone(),
        Some(ZoneToken::File(file)) => {
            file.read().await.map_err(|error| LinkError::Token(format!("tokenPath {error}")))?
        }
    };
    Ok(Some(token))
}

fn message(message: zone_message::Message) -> ZoneMessage {
    ZoneMessage { message: Some(message) }
}

/// Sends the changes of the zone.
async fn ship(mut outbox: Outbox, changes: &mpsc::Sender<ZoneMessage>) {
    while let Some(changed) = outbox.next().await {
        if changes.send(message(zone_message::Message::Changes(changed))).await.is_err() {
            return;
        }
    }
}

/// The minimum time that a link stays open after its initial sync. The zone reconnects to fetch a rejected resource again when
/// the conflicting local resource is deleted. Without a minimum, a user could force constant reconnects by repeatedly creating
/// and deleting that local resource, and no changes would reach the zone.
const LINK_DURATION_MIN: Duration = Duration::from_secs(10);

/// Handles the messages from the global control plane.
struct Reader<'a> {
    inbox: Inbox,
    resync_requests: ResyncRequests,
    answers: &'a Arc<dyn ZoneAnswers>,
    outgoing: &'a Outgoing,
    revisions: &'a watch::Sender<ReceivedRevisions>,
    status: &'a watch::Sender<GlobalStatus>,
    /// When the initial sync of this connection was committed.
    synced_at: Option<Instant>,
}

impl Reader<'_> {
    async fn read(
        mut self,
        mut messages: Streaming<GlobalMessage>,
        store: &dyn Store,
        mut changes: Watch,
    ) -> LinkError {
        let mut freed = None;
        loop {
            let stays_until = self.synced_at.map(|synced| synced + LINK_DURATION_MIN);
            let next = tokio::select! {
                next = messages.message() => next,
                // Check for resolved name conflicts only between messages. A conflicting local resource can be deleted during a
                // commit, before the inbox has recorded the rejection of the copy. A concurrent check would not find the
                // rejection yet, and would ignore the deletion.
                key = until_name_is_free(store, &mut changes, self.inbox.refused()) => {
                    freed = Some(key);
                    continue;
                }
                Some(key) = async { sleep_until(stays_until?).await; freed.clone() }, if freed.is_some() => {
                    return LinkError::Ended(format!("{key} was deleted, reconnecting to receive the global resource of that name"));
                }
            };
            match next {
                Ok(Some(GlobalMessage { message: Some(message) })) => {
                    if let Err(error) = self.handle(message).await {
                        return error.into();
                    }
                }
                // Ignore a type of message that only newer releases know.
                Ok(Some(GlobalMessage { message: None })) => {}
                Ok(None) => return LinkError::Ended("the global control plane closed the connection".to_owned()),
                Err(status) => return LinkError::Ended(status.message().to_owned()),
            }
        }
    }

    async fn handle(&mut self, received: global_message::Message) -> Result<(), InboxError> {
        match received {
            global_message::Message::Changes(changes) => {
                if let Some(received) = self.inbox.receive(changes).await? {
                    self.synced_at.get_or_insert_with(Instant::now);
                    let own = self.inbox.revision().unwrap_or_default();
                    self.revisions.send_modify(|revisions| revisions.note(received.revision, own));
                    self.outgoing.received.send_replace(Some(received));
                }
            }
            global_message::Message::Request(question) => {
                let changes = self.outgoing.changes.clone();
                tokio::spawn(replies::reply(Arc::clone(self.answers), question, self.revisions.subscribe(), changes));
            }
            global_message::Message::Received(Received { refused, resyncs, .. }) => {
                self.resync_requests.update(resyncs);
                self.status.send_modify(|it| it.refused = RefusedResource::read_all(&refused, "global", &it.refused));
            }
            global_message::Message::Hello(_) => {}
        }
        Ok(())
    }
}
