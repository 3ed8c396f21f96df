//! The gRPC service to which zones of this project connect.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use jiff::Timestamp;
use model::kinds::zone_insight::KumaCpVersion;
use prost::Message;
use server::limits::Client;
use tonic::{Request, Response, Status, Streaming};
use wire::zone_link::zone_link_server::{ZoneLink, ZoneLinkServer};
use wire::zone_link::{GlobalHello, GlobalMessage, ZoneHello, ZoneMessage, global_message, zone_message};

use super::admission::ZoneCredential;
use super::context::GlobalContext;
use super::insight;
use super::outgoing::Outgoing;
use super::services::caller;
use super::subscription::{Protocol, Subscription, ZoneIntroduction, check_introduction};
use super::zone_actor::{OpenedLink, ZoneActor};
use crate::link::{Caller, Inbox, Outbox, Position, Receiver, store_id};

/// The longest message. One has about 256 KiB, or one resource, and a store takes no resource that is as long.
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
        // Another replica of the zone may connect before the earlier connection has ended.
        if !Caller::was_last(&context.store.snapshot(), &zone, &hello.store) {
            context.refuse_second(&zone, insight::connection_holder).await?;
        }
        let (slot, questions) =
            context.connected.enter(&zone, Some(&hello.store)).ok_or_else(|| context.refuse_name(&zone))?;
        slot.status.send_modify(|status| status.version = server::limits::short_reason(&hello.version));
        let opened = self.open(&credential, hello).await.map_err(|error| {
            tracing::warn!(zone, %error, "could not open the link of a zone");
            Status::unavailable(error)
        })?;
        let (outgoing, changes, later) = Outgoing::open();
        let Opened { hello, inbox, outbox, subscription } = opened;
        let outbox = outbox.with_sent_revisions(slot.sent.clone());
        let received = slot.sent.borrow().passed();
        slot.status.send_modify(|status| {
            (status.sent, status.received) = (received, received);
            status.refused_by_global = inbox.refused().to_vec();
        });
        let link = OpenedLink { slot, credential, inbox, outbox, subscription, outgoing, changes, questions, messages };
        ZoneActor::start(Arc::clone(context), link);
        let hello = GlobalMessage { message: Some(global_message::Message::Hello(hello)) };
        Ok(Response::new(stream::iter([Ok(hello)]).chain(later).boxed()))
    }
}

/// What a connection needs, and what the zone is told first.
struct Opened {
    hello: GlobalHello,
    inbox: Inbox,
    outbox: Outbox,
    subscription: Subscription,
}

impl LinkService {
    /// Notes the connection, and finds where both sides go on.
    async fn open(&self, credential: &ZoneCredential, of_zone: ZoneHello) -> Result<Opened, String> {
        let (zone, has_token) = (credential.zone.as_str(), credential.token.is_some());
        let GlobalContext { store, settings, .. } = &*self.context;
        let introduction = ZoneIntroduction {
            instance: of_zone.instance,
            version: KumaCpVersion { version: of_zone.version, ..KumaCpVersion::default() },
            config: of_zone.config,
            has_token,
            protocol: Protocol::Link,
        };
        let mut subscription = Subscription::open(settings, zone, introduction, Timestamp::now());
        let kept = settings.subscriptions_max;
        let entry =
            insight::connected(store, zone, &mut subscription, kept).await.map_err(|error| error.to_string())?;
        let own_id = settings.feed_id(&store_id(&**store).await.map_err(|error| error.to_string())?);
        let mut inbox = Inbox::for_zone(Arc::clone(store), zone, settings.zone_quota);
        let caller = Caller::new(&of_zone.store, credential.token.as_deref());
        inbox.begin_with(caller).await.map_err(|error| error.to_string())?;
        let received = inbox.resumes_at().filter(|position| position.store == of_zone.store);
        let hello = GlobalHello {
            store: own_id.clone(),
            version: settings.version.clone(),
            instance: settings.instance_id.clone(),
            received: received.map(Into::into),
        };
        let zone_has = of_zone.received.map(Position::from);
        let outbox = Outbox::new(Arc::clone(store), own_id, Receiver::Zone(settings.peer(zone)), zone_has);
        entry.keep();
        Ok(Opened { hello, inbox, outbox, subscription })
    }
}
