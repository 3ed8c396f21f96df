//! The proxies that a policy or a service selects, and the policies that select a proxy.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::defaults::security::is_default_permission;
use model::kinds::mesh_identity::SelectedProxies;
use model::{Key, Kind, Kri, Labels, Resource, registry};
use policy::policy_spec::PolicySpecError;
use policy::selection::{Selection, select};
use policy::{Policy, ProxySubject};
use schemars::JsonSchema;
use serde::Serialize;
use serde_with::skip_serializing_none;
use store::{Query, State};

use super::dataplane_view::DataplaneView;
use super::{policy_kinds, summary};
use crate::inventory::selection::selector_of;
use crate::request::call::Call;
use crate::request::filters::Filters;
use crate::request::paging;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not retrieve policy";

#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub(super) struct SelectedDataplanes<'a> {
    items: Vec<summary::ResourceNames<'a>>,
    /// The URL of the next page.
    next: Option<String>,
    total: usize,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct SelectingPolicies {
    items: Vec<PoliciesByKind>,
    kind: &'static str,
    total: usize,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PoliciesByKind {
    matched_policies: BTreeMap<&'static str, Vec<PolicyMetadata>>,
    r#type: &'static str,
}

#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PolicyMetadata {
    creation_time: String,
    kri: String,
    labels: Option<Labels>,
    mesh: String,
    modification_time: String,
    name: String,
    r#type: &'static str,
}

/// `…/{policy}/{name}/_resources/dataplanes`: proxies that its top-level `targetRef` selects.
pub(crate) async fn list_for_policy(call: Call, kind: Kind) -> Answer {
    paging::size(&call, TITLE)?;
    let state = call.state().await?;
    call.mesh(&state)?;
    let policy = find(&call, &state, kind)?;
    let policy = read_in_effect(&state, &policy).map_err(|e| Problem::internal("failed inspect", e))?;
    page(&call, &state, |dataplane| selects(&policy, dataplane, call.api.inspector.views.settings.trusts_producers))
}

/// `…/meshservices/{name}/_dataplanes`: the proxies of a service.
pub(crate) async fn list_for_service(call: Call) -> Answer {
    paging::size(&call, TITLE)?;
    let state = call.state().await?;
    let service = find(&call, &state, registry::MESH_SERVICE)?;
    page(&call, &state, selector_of(&service))
}

fn find(call: &Call, state: &State, kind: Kind) -> Result<Arc<Resource>, Problem> {
    let key = Key::new(kind, call.param("mesh"), call.param("name"));
    state.get(&key).cloned().ok_or_else(|| Problem::not_found(TITLE))
}

/// Decodes a policy. The default permission then does not select the proxies that the identities of users select.
pub(crate) fn read_in_effect(state: &State, policy: &Arc<Resource>) -> Result<Policy, PolicySpecError> {
    if !is_default_permission(policy) {
        return Policy::read(policy);
    }
    let mesh = &policy.key.mesh;
    Policy::read(&SelectedProxies::read(mesh, |key| state.get(key)).exclude_from(policy))
}

/// Whether a policy applies to a proxy, or to one of its inbounds.
pub(crate) fn selects(policy: &Policy, dataplane: &Resource, trusts_producers: bool) -> bool {
    ProxySubject::read(dataplane)
        .is_ok_and(|subject| select(policy, &subject.trusting_producers(trusts_producers)) != Selection::None)
}

/// A page of the dataplanes that satisfy `matches`. The last page has no `next`.
fn page(call: &Call, state: &State, matches: impl Fn(&Resource) -> bool) -> Answer {
    let filters = Filters::by_name(call);
    let query = Query {
        kind: registry::DATAPLANE,
        mesh: Some(call.param("mesh").to_owned()),
        offset: paging::offset(call, TITLE)?,
        size: paging::size(call, TITLE)?,
    };
    let page = state.list(&query, |dataplane| filters.admit(dataplane) && matches(dataplane));
    let items: Vec<_> = page.items.iter().map(|dataplane| summary::meta(dataplane)).collect();
    let next = page.next.map(|offset| paging::next_url(call, offset));
    Ok(json::response(&SelectedDataplanes { items, next, total: page.total }))
}

/// `…/dataplanes/{name}/policies`: the older form of the policies that select a proxy.
pub(crate) async fn policies_of(call: Call) -> Answer {
    let state = call.state().await?;
    call.mesh(&state)?;
    let view = DataplaneView::find(&call, &state, "Could not retrieve Dataplane")?;
    let mut matched = BTreeMap::new();
    for kind in policy_kinds() {
        let Some(rules) = view.rules(kind) else { continue };
        if !rules.policies.is_empty() {
            let policies = rules.policies.iter().map(|policy| older_meta(&policy.resource));
            matched.insert(kind.name, policies.collect());
        }
    }
    let items = match matched.is_empty() {
        true => Vec::new(),
        false => vec![PoliciesByKind { matched_policies: matched, r#type: "dataplane" }],
    };
    Ok(json::response(&SelectingPolicies { kind: "SidecarDataplane", total: items.len(), items }))
}

fn older_meta(policy: &Resource) -> PolicyMetadata {
    let key = &policy.key;
    let meta = &policy.meta;
    PolicyMetadata {
        creation_time: meta.creation_time.to_string(),
        kri: Kri::from_resource(policy).to_string(),
        labels: (!meta.labels.is_empty()).then(|| meta.labels.clone()),
        mesh: key.mesh.to_string(),
        modification_time: meta.modification_time.to_string(),
        name: key.name.to_string(),
        r#type: key.kind.name,
    }
}
