//! Gives the API the zones that are connected to this replica of a global control plane.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::control_plane::{AdminRequest, NamedResource};
use api::zone_question::{ZoneConnections, ZoneQuestion, ZoneRefusal, ZoneReply, ZoneVitals};
use futures::FutureExt;
use futures::future::BoxFuture;
use store::Store;
use wire::zone_link::admin_question::Page;
use wire::zone_link::request::Question;
use wire::zone_link::{
    AdminQuestion, Clusters, ConfigDump, ConfigQuestion, FaultsQuestion, PropagationQuestion, Stats,
};
use zones::global::{ConnectedZones, QuestionError, ZoneStatus};
use zones::link::RefusedResource;

/// The connected zones, as the API needs them.
pub(crate) struct Connections {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) zones: ConnectedZones,
}

impl ZoneConnections for Connections {
    fn ask(&self, zone: &str, question: ZoneQuestion) -> BoxFuture<'static, ZoneReply> {
        let (zones, zone) = (self.zones.clone(), zone.to_owned());
        async move {
            let answer = match question {
                ZoneQuestion::Propagation { revision, newest, wait_ms } => {
                    zones.propagation(&zone, PropagationQuestion { revision, newest, wait_ms }).await
                }
                ZoneQuestion::Admin { mesh, dataplane, request } => {
                    let question = AdminQuestion { mesh, dataplane, page: Some(page(request)) };
                    zones.ask(&zone, Question::Admin(question)).await.map(Some)
                }
                ZoneQuestion::Config { mesh, dataplane, shadow, diff } => {
                    let question = ConfigQuestion { mesh, dataplane, shadow, diff };
                    zones.ask(&zone, Question::Config(question)).await.map(Some)
                }
                ZoneQuestion::Query(query) => zones.ask(&zone, Question::Query(query)).await.map(Some),
                ZoneQuestion::Faults => zones.ask(&zone, Question::Faults(FaultsQuestion {})).await.map(Some),
            };
            match answer {
                Ok(Some(answer)) => ZoneReply::Answer(text(answer)),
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
            let vitals = vitals(status, |refused| refused.at_global(&state, &zone));
            (zone, vitals)
        };
        self.zones.status().into_iter().map(vitals).collect()
    }
}

fn page(request: AdminRequest) -> Page {
    match request {
        AdminRequest::ConfigDump { include_eds } => Page::ConfigDump(ConfigDump { include_eds }),
        AdminRequest::Stats { json, used_only } => Page::Stats(Stats { json, used_only }),
        AdminRequest::Clusters { json } => Page::Clusters(Clusters { json }),
    }
}

/// Answers are JSON, or text of Envoy. Other bytes are replaced, because they would be six times as long on their way to
/// another replica.
fn text(mut answer: Vec<u8>) -> String {
    let is_utf8 = std::str::from_utf8(&answer).is_ok();
    for byte in &mut answer {
        if byte.is_ascii_control() && !byte.is_ascii_whitespace() || !is_utf8 && !byte.is_ascii() {
            *byte = b'?';
        }
    }
    String::from_utf8(answer).unwrap_or_default()
}

fn vitals(status: ZoneStatus, at_global: impl Fn(RefusedResource) -> RefusedResource) -> ZoneVitals {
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
        token: _,
    } = status;
    // A zone of Kuma does not tell them.
    let tells = replicas > 0;
    ZoneVitals {
        version,
        replicas: tells.then_some(replicas),
        proxies: tells.then_some(proxies),
        sent,
        received,
        acknowledged: tells.then_some(acknowledged),
        behind,
        refused_by_zone: refused_by_zone.into_iter().map(at_global).map(refusal).collect(),
        refused_by_global: refused_by_global.into_iter().map(refusal).collect(),
    }
}

fn refusal(refused: RefusedResource) -> ZoneRefusal {
    let RefusedResource { kind, mesh, name, reason } = refused;
    ZoneRefusal { resource: NamedResource { kind, mesh, name }, reason }
}
