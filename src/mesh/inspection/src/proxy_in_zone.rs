//! The admin API of a proxy in a zone, for the global control plane.

use std::time::Duration;

use model::Resource;
use model::kinds::zone_insight::ZoneInsight;
use model::kri::display_name;
use model::labels::{NAMESPACE, ZONE};
use serde_json::Value;
use store::State;

use crate::control_plane::{AdminRequest, EnvoyAdminError};
use crate::settings::ApiState;
use crate::zones::ask_zone::{NoAnswer, ask_for_page};
use crate::zones::zone_question::ZoneQuestion;

/// How long a zone may take to answer.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(10);

/// A proxy, as its zone knows it.
pub(crate) struct ProxyInZone<'a> {
    /// The zone.
    pub(crate) zone: &'a str,
    pub(crate) mesh: String,
    /// Name of the Dataplane there.
    pub(crate) dataplane: String,
}

impl<'a> ProxyInZone<'a> {
    /// The proxy of a Dataplane that the global control plane has a copy of.
    pub(crate) fn of(state: &State, dataplane: &'a Resource) -> Self {
        let zone = dataplane.label(ZONE).unwrap_or_default();
        let name = display_name(dataplane);
        let name = match dataplane.label(NAMESPACE).filter(|_| is_on_kubernetes(state, zone)) {
            Some(namespace) => format!("{name}.{namespace}"),
            None => name.to_owned(),
        };
        Self { zone, mesh: dataplane.key.mesh.to_string(), dataplane: name }
    }
}

/// Whether a zone keeps its resources in Kubernetes, where names are unique only in their namespace. The zone's
/// configuration says it.
fn is_on_kubernetes(state: &State, zone: &str) -> bool {
    let insight: Option<&ZoneInsight> = state.spec(&ZoneInsight::key(zone));
    let config = insight.and_then(ZoneInsight::last_subscription).map_or("", |last| &last.config);
    let config: Value = serde_json::from_str(config).unwrap_or_default();
    config.pointer("/store/type").is_some_and(|ty| ty == "kubernetes")
}

/// A page of the admin API of a proxy. Errors begin with Kuma's words.
pub(crate) async fn page(
    api: &ApiState,
    state: &State,
    dataplane: &Resource,
    request: AdminRequest,
) -> Result<Vec<u8>, EnvoyAdminError> {
    let ProxyInZone { zone, mesh, dataplane } = ProxyInZone::of(state, dataplane);
    let (operation, message) = match request {
        AdminRequest::ConfigDump { .. } => ("XDS Config Dump", "XDSConfigRequest"),
        AdminRequest::Stats { .. } => ("Stats", "StatsRequest"),
        AdminRequest::Clusters { .. } => ("Clusters", "ClustersRequest"),
    };
    match ask_for_page(api, zone, ZoneQuestion::Admin { mesh, dataplane, request }, ANSWER_MAX).await {
        Ok(page) => Ok(page.into_bytes()),
        Err(NoAnswer::Offline(why)) => Err(EnvoyAdminError::Zone(format!(
            "couldn't execute {operation} operation, zone is offline (zone {zone}: {why})"
        ))),
        Err(NoAnswer::Refused(why) | NoAnswer::Unsupported(why)) => {
            Err(EnvoyAdminError::Zone(format!("could not send {message}: {why}")))
        }
    }
}
