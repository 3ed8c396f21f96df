//! Converts requests to and from the messages of `zone_link.proto`.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::{NamedResource, ZoneRefusal, ZoneVitals};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::Value;
use store::Store;
use wire::zone_link::admin_question::Page;
use wire::zone_link::request::Question;
use wire::zone_link::{
    AdminQuestion, Clusters, ConfigDump, ConfigQuestion, FaultsQuestion, PropagationQuestion, Stats,
};
use zones::global::{ConnectedZones, QuestionError, ZoneStatus};
use zones::link::RefusedResource;
use zones::zone::DispatchError;

use super::dispatch::Dispatcher;
use super::peers::ZoneConnections;
use super::wire::{ZoneReply, ZoneRequest};
use super::zone_questions::{AdminPageQuestion, AdminRequest, ProxyConfigQuestion, ZonePropagationQuestion};

/// The links of the zones that are connected to this replica of a global control plane.
pub struct ZoneLinks {
    pub store: Arc<dyn Store>,
    pub zones: ConnectedZones,
}

impl ZoneConnections for ZoneLinks {
    fn ask(&self, zone: &str, request: ZoneRequest) -> BoxFuture<'static, ZoneReply> {
        let zones = self.zones.clone();
        let zone = zone.to_owned();
        async move {
            let answer = match request {
                ZoneRequest::Propagation(ZonePropagationQuestion { revision, newest, wait_ms, filter }) => {
                    let filter = filter.and_then(|it| serde_json::to_string(&it).ok()).unwrap_or_default();
                    zones.propagation(&zone, PropagationQuestion { revision, newest, wait_ms, filter }).await
                }
                ZoneRequest::Admin(AdminPageQuestion { mesh, dataplane, request }) => {
                    let question = AdminQuestion { mesh, dataplane, page: Some(to_page(request)) };
                    zones.ask(&zone, Question::Admin(question)).await.map(Some)
                }
                ZoneRequest::Config(ProxyConfigQuestion { mesh, dataplane, shadow, diff }) => {
                    let question = ConfigQuestion { mesh, dataplane, shadow, diff };
                    zones.ask(&zone, Question::Config(question)).await.map(Some)
                }
                ZoneRequest::Query(query) => zones.ask(&zone, Question::Query(query)).await.map(Some),
                ZoneRequest::Faults => zones.ask(&zone, Question::Faults(FaultsQuestion {})).await.map(Some),
            };
            match answer {
                Ok(Some(answer)) => ZoneReply::Answer(to_text(answer)),
                Ok(None) => ZoneReply::Unconcerned,
                Err(QuestionError::NotConnected(_)) => ZoneReply::NotConnected,
                Err(QuestionError::Refused(why)) => ZoneReply::Refused(why),
                Err(QuestionError::Unsupported(why)) => ZoneReply::Unsupported(why),
            }
        }
        .boxed()
    }

    fn vitals(&self) -> BTreeMap<String, ZoneVitals> {
        let state = self.store.snapshot();
        let vitals = |(zone, status): (String, ZoneStatus)| {
            let unsupported = RefusedResource::list_unsupported(&state, &zone, status.schema);
            let mut vitals = to_vitals(status, |refused| refused.at_global(&state, &zone));
            vitals.refused_by_zone.extend(unsupported.into_iter().map(to_refusal));
            (zone, vitals)
        };
        self.zones.status().into_iter().map(vitals).collect()
    }
}

/// Answers a question of the global control plane in a zone. `add_handlers` gets the question, and lists the handlers.
///
/// # Errors
/// If no handler takes the question, or the handler fails.
pub async fn answer_global<'a>(
    question: Question,
    add_handlers: impl FnOnce(Dispatcher<'a>) -> Dispatcher<'a>,
) -> Result<Vec<u8>, DispatchError> {
    let request = to_request(question).ok_or(DispatchError::UnknownQuestion)?;
    let is_page = request.is_for_page();
    let message = request.into_message().ok_or(DispatchError::UnknownQuestion)?;
    Ok(match add_handlers(Dispatcher::new(message)).finish().await? {
        Value::String(page) if is_page => page.into_bytes(),
        answer => answer.to_string().into_bytes(),
    })
}

/// `None` for a page that this release does not know.
fn to_request(question: Question) -> Option<ZoneRequest> {
    Some(match question {
        Question::Admin(AdminQuestion { mesh, dataplane, page }) => {
            let request = match page? {
                Page::ConfigDump(ConfigDump { include_eds }) => AdminRequest::ConfigDump { include_eds },
                Page::Stats(Stats { json, used_only }) => AdminRequest::Stats { json, used_only },
                Page::Clusters(Clusters { json }) => AdminRequest::Clusters { json },
            };
            ZoneRequest::Admin(AdminPageQuestion { mesh, dataplane, request })
        }
        Question::Config(ConfigQuestion { mesh, dataplane, shadow, diff }) => {
            ZoneRequest::Config(ProxyConfigQuestion { mesh, dataplane, shadow, diff })
        }
        Question::Propagation(PropagationQuestion { revision, newest, wait_ms, filter }) => {
            let filter = serde_json::from_str(&filter).ok();
            ZoneRequest::Propagation(ZonePropagationQuestion { revision, newest, wait_ms, filter })
        }
        Question::Faults(_) => ZoneRequest::Faults,
        Question::Query(message) => ZoneRequest::Query(message),
    })
}

fn to_page(request: AdminRequest) -> Page {
    match request {
        AdminRequest::ConfigDump { include_eds } => Page::ConfigDump(ConfigDump { include_eds }),
        AdminRequest::Stats { json, used_only } => Page::Stats(Stats { json, used_only }),
        AdminRequest::Clusters { json } => Page::Clusters(Clusters { json }),
    }
}

/// Answers are JSON, or text of Envoy. Other bytes are replaced, because they would be six times as long on their way to
/// another replica.
pub fn to_text(mut answer: Vec<u8>) -> String {
    let is_utf8 = std::str::from_utf8(&answer).is_ok();
    for byte in &mut answer {
        if byte.is_ascii_control() && !byte.is_ascii_whitespace() || !is_utf8 && !byte.is_ascii() {
            *byte = b'?';
        }
    }
    String::from_utf8(answer).unwrap_or_default()
}

fn to_vitals(status: ZoneStatus, at_global: impl Fn(RefusedResource) -> RefusedResource) -> ZoneVitals {
    let ZoneStatus {
        version,
        replicas,
        proxies,
        sent,
        received,
        acknowledged,
        behind,
        refused_by_zone,
        refused_by_global,
        schema: _,
        token: _,
    } = status;
    // A zone of Kuma does not report them.
    let is_reported = replicas > 0;
    ZoneVitals {
        version,
        replicas: is_reported.then_some(replicas),
        proxies: is_reported.then_some(proxies),
        sent,
        received,
        acknowledged: is_reported.then_some(acknowledged),
        behind,
        refused_by_zone: refused_by_zone.into_iter().map(at_global).map(to_refusal).collect(),
        refused_by_global: refused_by_global.into_iter().map(to_refusal).collect(),
    }
}

fn to_refusal(refused: RefusedResource) -> ZoneRefusal {
    let RefusedResource { kind, mesh, name, reason } = refused;
    ZoneRefusal { resource: NamedResource { kind, mesh, name }, reason }
}
