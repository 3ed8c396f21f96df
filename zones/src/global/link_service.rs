//! The server of the link protocol. It performs the handshake with a zone, and then starts the zone's actor.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use model::kinds::zone_insight::KumaCpVersion;
use model::registry::peer_schema::PeerSchema;
use prost::Message;
use server::limits::Client;
use tonic::{Request, Response, Status, Streaming};
use wire::zone_link::zone_link_server::{ZoneLink, ZoneLinkServer};
use wire::zone_link::{GlobalHello, GlobalMessage, ZoneHello, ZoneMessage, global_message, zone_message};

use super::admission::{ZoneCredential, caller};
use super::context::GlobalContext;
use super::insight::{self, InsightError};
use super::outgoing::Outgoing;
use super::subscription::{Protocol, Subscription, ZoneIntroduction, check_introduction};
use super::zone_actor::{OpenedLink, ZoneActor};
use crate::flow::ZonePeer;
use crate::link::{Caller, Inbox, InboxError, Outbox, Position, PositionError, Receiver, store_id};

/// The maximum size of a message in bytes. A message contains either about 256 KiB of data or a single larger resource, and no
/// store accepts a resource as large as this limit.
const MESSAGE_LEN_MAX: usize = 16 * 1024 * 1024;

pub(super) fn service(context: Arc<GlobalContext>) -> ZoneLinkServer<impl ZoneLink> {
    ZoneLinkServer::new(LinkService { context }).max_decoding_message_size(MESSAGE_LEN_MAX)
}

struct LinkService {
    context: Arc<GlobalContext>,
}

#[tonic::async_trait]
impl ZoneLink for LinkService {
    type ExchangeStream = BoxStream<'static, Result<GlobalMessage, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<ZoneMessage>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let context = &self.context;
        let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
        let credential = caller(&request)?;
        let zone = credential.zone.clone();
        let mut messages = request.into_inner();
        let first = client.with_timeout(messages.message()).await;
        let first = first.map_err(|why| Status::deadline_exceeded(why.to_string()))??;
        let Some(ZoneMessage { message: Some(zone_message::Message::Hello(hello)) }) = first else {
            return Err(Status::invalid_argument("expected a hello as the first message"));
        };
        check_introduction(hello.encoded_len())?;
        credential.confirm(&*context.store).await?;
        // If the zone's last connection sent the same store identifier, this is the same zone, so skip the check for a duplicate
        // name. Another replica of the zone may connect before the earlier connection has ended.
        if !Caller::was_last(&context.store.snapshot(), &zone, &hello.store) {
            context.refuse_if_held_elsewhere(&zone, insight::connection_holder).await?;
        }
        let (slot, questions) =
            context.connected.register(&zone, Some(&hello.store)).ok_or_else(|| context.refuse_name(&zone))?;
        slot.status.send_modify(|status| {
            status.version = server::limits::short_reason(&hello.version);
            status.schema = PeerSchema::from_names(&hello.features);
        });
        let opened = self.open(&credential, hello).await.map_err(|error| {
            tracing::warn!(zone, %error, "could not open the link of a zone");
            Status::unavailable(error.to_string())
        })?;
        let (outgoing, changes, later) = Outgoing::open();
        let Opened { hello, inbox, outbox, subscription } = opened;
        let outbox = outbox.with_sent_revisions(slot.sent.clone());
        let received = slot.sent.borrow().passed();
        slot.status.send_modify(|status| {
            (status.sent, status.received) = (received, received);
            status.behind = u64::from(!outbox.resumes());
            status.refused_by_global = inbox.refused().to_vec();
        });
        let link = OpenedLink { slot, credential, inbox, outbox, subscription, outgoing, changes, questions, messages };
        ZoneActor::start(Arc::clone(context), link);
        let hello = GlobalMessage { message: Some(global_message::Message::Hello(hello)) };
        Ok(Response::new(stream::iter([Ok(hello)]).chain(later).boxed()))
    }
}

/// The state of a new connection, and the first message to the zone.
struct Opened {
    hello: GlobalHello,
    inbox: Inbox,
    outbox: Outbox,
    subscription: Subscription,
}

#[derive(Debug, thiserror::Error)]
enum OpenLinkError {
    #[error(transparent)]
    Insight(#[from] InsightError),
    #[error(transparent)]
    StoreId(#[from] PositionError),
    #[error(transparent)]
    Inbox(#[from] InboxError),
}

impl LinkService {
    /// Records the connection in the ZoneInsight, and finds the positions at which both sides resume.
    async fn open(&self, credential: &ZoneCredential, zone_hello: ZoneHello) -> Result<Opened, OpenLinkError> {
        let zone = credential.zone.as_str();
        let has_token = credential.token.is_some();
        let GlobalContext { store, settings, .. } = &*self.context;
        let peer = ZonePeer { schema: PeerSchema::from_names(&zone_hello.features), ..settings.peer(zone) };
        let introduction = ZoneIntroduction {
            instance: zone_hello.instance,
            version: KumaCpVersion { version: zone_hello.version, ..KumaCpVersion::default() },
            config: zone_hello.config,
            has_token,
            protocol: Protocol::Link,
        };
        let mut subscription = Subscription::open(settings, zone, introduction, clock::now());
        let kept = settings.subscriptions_max;
        let entry = insight::record_connect(store, zone, &mut subscription, kept).await?;
        let own_id = settings.feed_id(&store_id(&**store).await?, &peer);
        let mut inbox = Inbox::for_zone(Arc::clone(store), zone, settings.zone_quota);
        let caller = Caller::new(&zone_hello.store, credential.token.as_deref());
        inbox.begin_with(caller).await?;
        let received = inbox.resumes_at().filter(|position| position.store == zone_hello.store);
        let zone_has = zone_hello.received.map(Position::from);
        let outbox = Outbox::new(Arc::clone(store), own_id.clone(), Receiver::Zone(peer), zone_has);
        let hello = GlobalHello {
            store: if outbox.resumes() { own_id } else { String::new() },
            version: settings.version.clone(),
            instance: settings.instance_id.clone(),
            received: received.map(Into::into),
        };
        entry.keep();
        Ok(Opened { hello, inbox, outbox, subscription })
    }
}
