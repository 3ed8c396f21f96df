//! The questions that a zone answers for its global control plane.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use model::Key;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use status::{
    AdminPageQuestion, Dispatcher, FilteredZoneFaultsQuestion, GatewayCallsQuestion, GatewayDenialsQuestion,
    ProxyConfigQuestion, ZoneFaultsQuestion, ZonePropagationQuestion, ZoneStreamsQuestion, ZoneTrafficQuestion,
    name_at_global,
};
use zones::zone::{DispatchError, LinkQuestion, ZoneAnswers, ZoneFacts};

use crate::check::recorded::FindingsQuestion;
use crate::config::{self, ConfigOptions, ProxyConfigError};
use crate::envoy_admin::pages::AdminPageError;
use crate::explain::{ArrivalTopic, DataplaneTopic, ExplainQuestion, RequestTopic};
use crate::failover::{PathsQuestion, RefusalsQuestion, RemainingCallsQuestion};
use crate::history_questions::{ChangeQuestion, HistoryQuestion};
use crate::inspector::Inspector;
use crate::machine_revocation::RevokeMachineQuestion;
use crate::neighbors::{DecisionsQuestion, ParticipantsQuestion};
use crate::preview::PreviewQuestion;
use crate::rollouts::{CandidatesQuestion, StageQuestion};
use crate::search::SearchQuestion;
use crate::traffic::callers::{AuditQuestion, CallersQuestion};
use crate::traffic::plaintext::PlaintextCallersQuestion;

/// The timeout of one wait for proxies that have not answered. After it the wait is repeated.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(25);

/// Each question with its handler.
fn add_handlers<'a>(zone: &'a Inspector, dispatcher: Dispatcher<'a>) -> Dispatcher<'a> {
    let status = &*zone.status;
    let state = || zone.status.store.snapshot();
    dispatcher
        .on(|_: ZoneFaultsQuestion| status.faults.report_faults_to_global(None))
        .on(|FilteredZoneFaultsQuestion(filter)| status.faults.report_faults_to_global(Some(filter)))
        .try_on(|question: ZonePropagationQuestion| async move {
            status.propagation.report_propagation_to_global(question).await.map(Some)
        })
        .on(|question: ZoneStreamsQuestion| status.streams.report_streams_to_global(question))
        .on(|question: GatewayCallsQuestion| ready(status.denials.report_gateway_calls(&question)))
        .on(|question: GatewayDenialsQuestion| ready(status.denials.report_gateway_denials(&question)))
        .try_on(|question: AdminPageQuestion| read_admin_page(zone, question))
        .try_on(|question: ProxyConfigQuestion| ready(generate_config(zone, question)))
        .on(|question: ExplainQuestion<DataplaneTopic>| zone.explainer.explain(question))
        .on(|question: ExplainQuestion<RequestTopic>| zone.explainer.explain(question))
        .on(|question: ExplainQuestion<ArrivalTopic>| zone.explainer.explain(question))
        .try_on(|question: ParticipantsQuestion| ready(zone.neighbors.list_participants(&question)))
        .try_on(|question: DecisionsQuestion| ready(zone.neighbors.decide_calls(&question)))
        .on(|SearchQuestion(text)| {
            ready(zone.resources.search(&text, &|resource| Some(name_at_global(&status.site, resource))))
        })
        .on(|ZoneTrafficQuestion(query)| async move {
            let (mut snapshot, unreachable) = status.calls.collect_zone_traffic(query).await;
            zone.traffic.attach_baselines(&mut snapshot);
            (snapshot, unreachable)
        })
        .on(|question: FindingsQuestion| ready(zone.findings.report_findings_to_global(&question)))
        .on(|question: CallersQuestion| zone.callers.review_own_callers(question))
        .on(|question: AuditQuestion| zone.callers.audit_own_callers(question))
        .on(|question: PlaintextCallersQuestion| zone.callers.list_plaintext_ports(question))
        .on(|question: PathsQuestion| zone.failover.list_own_paths(question))
        .on(|question: RefusalsQuestion| zone.failover.list_own_refusals(question))
        .on(|question: RemainingCallsQuestion| zone.failover.count_own_remaining_calls(question))
        .on(|HistoryQuestion(filter)| ready(zone.history.page(&state(), &filter)))
        .on(|ChangeQuestion { revision, filter }| ready(zone.history.change(&state(), revision, &filter)))
        .try_on(|question: CandidatesQuestion| zone.rollouts.list_own_candidates(question))
        .try_on(|StageQuestion(request)| zone.rollouts.observe_own_stage(request))
        .try_on(|question: RevokeMachineQuestion| zone.revoker.revoke_machine(question))
        .try_on(|PreviewQuestion(copies)| zone.previewer.preview_copies(copies))
}

async fn read_admin_page(zone: &Inspector, question: AdminPageQuestion) -> Result<String, AdminPageError> {
    let state = zone.status.store.snapshot();
    let key = Key::new(DATAPLANE, &question.mesh, &question.dataplane);
    zone.admin_pages.read_admin_page(&state, &key, question.request).await.map(status::to_text)
}

fn generate_config(zone: &Inspector, question: ProxyConfigQuestion) -> Result<String, ProxyConfigError> {
    let ProxyConfigQuestion { mesh, dataplane, shadow, diff } = question;
    let state = zone.status.store.snapshot();
    let key = Key::new(DATAPLANE, &mesh, &dataplane);
    let config = config::generate_config(&zone.views, &state, &key, ConfigOptions { shadow, diff });
    if let Err(error @ (ProxyConfigError::Failed(_) | ProxyConfigError::UnreadableDataplane)) = &config {
        tracing::error!(?error, dataplane = %key, "could not generate a configuration for the global control plane");
    }
    config
}

/// Serves the link of this zone to its global control plane.
pub struct ZoneResponder(pub Arc<Inspector>);

impl ZoneAnswers for ZoneResponder {
    fn answer(&self, question: LinkQuestion) -> BoxFuture<'static, Result<Vec<u8>, DispatchError>> {
        let zone = Arc::clone(&self.0);
        async move { status::answer_global(question, |dispatcher| add_handlers(&zone, dispatcher)).await }.boxed()
    }

    fn settled(&self) -> BoxFuture<'static, ()> {
        let status = Arc::clone(&self.0.status);
        async move { while !status.propagation.settle(SETTLE_TIMEOUT).await {} }.boxed()
    }

    fn facts(&self) -> ZoneFacts {
        let status = &self.0.status;
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let replicas = status.peers.replicas.as_ref().map_or(1, |peers| peers.members().len().max(1));
        let state = status.store.snapshot();
        let insights = state.list_kind(DATAPLANE_INSIGHT).filter_map(|insight| insight.spec::<DataplaneInsight>());
        ZoneFacts { replicas: count(replicas), proxies: count(insights.filter(|insight| insight.is_online()).count()) }
    }
}

#[cfg(test)]
mod tests {
    use history::HistoryReader;
    use model::labels::Site;
    use status::{StatusComponents, StatusService};
    use store::{MemoryStore, Store};

    use super::*;
    use crate::inspector::InspectorSettings;

    /// Global control planes of the previous release send these texts.
    #[tokio::test]
    async fn queries_keep_their_form() {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        let status =
            StatusService::new(StatusComponents::new(Arc::clone(&store), Site::universal_zone("east"), String::new()));
        let settings = InspectorSettings::new(&status.site);
        let zone =
            ZoneResponder(Arc::new(Inspector::new(Arc::new(status), HistoryReader::new(store, false), settings)));
        let participants = serde_json::to_string(&analysis::neighbors::Participants::default()).unwrap();
        let neighbors = |participants| {
            format!(r#"{{"neighbors":{{"service":"kri_msvc_m_east__web_","participants":{participants}}}}}"#)
        };
        for (query, expected) in [
            (r#"{"explain":{"mesh":"m","question":{"dataplane":{"name":"web","to":null}}}}"#, r#"{"Err":{"Invalid":"#),
            (&neighbors("null"), r#""workloads":"#),
            (&neighbors(&participants), r#""callees":[]"#),
            (r#"{"search":"web"}"#, "[]"),
            (r#"{"calls":{"series":"history","now":1}}"#, r#""ports":[]"#),
            (r#"{"history":{"count":1}}"#, r#""total":0"#),
            (r#"{"change":{"revision":1}}"#, "null"),
            (r#"{"preview":[]}"#, r#""notCovered":[]"#),
            (r#"{"filteredFaults":{"mesh":"m","services":["web"]}}"#, r#""items":[]"#),
            (r#"{"newer":{}}"#, "this zone does not know the question: upgrade it"),
        ] {
            let answer = zone.answer(LinkQuestion::Query(query.to_owned())).await;
            let answer = answer.map_or_else(|error| error.to_string(), |json| String::from_utf8(json).unwrap());
            assert!(answer.contains(expected), "{query}: {answer}");
        }
    }
}
