//! `kumactl inspect` of a policy: its state, and the proxies that it selects. Also the faults of any resource.

use anyhow::Result;
use api_types::{UnappliedList, UnappliedStatus};
use model::Key;

use crate::cli::Format;
use crate::client::Client;
use crate::commands::lists::policies;
use crate::commands::lists::query::{ListQuery, NameFilter};
use crate::names::Subject;
use crate::output::faults::{format_origins, format_unreachable};
use crate::output::format_body;
use crate::output::table::{Fit, table};
use crate::pages::{self, List};
use crate::resources::{ResourceHeader, item_path};

/// JSON and YAML have only the selected proxies, and so has the text if the control plane is Kuma's.
pub(super) async fn inspect(policy: &Key, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let proxies = selected_proxies(policy, query, client).await?;
    if !query.format.is_text() {
        return Ok(proxies);
    }
    let own =
        ListQuery { name: NameFilter::Exactly(&policy.name), ..ListQuery::new(query.mesh, query.format, query.now) };
    let state = client.if_supported(policies::table_with_faults(Subject::Kind(policy.kind), &own, client)).await?;
    Ok(state.map(|state| state + "\nSelected proxies:\n").unwrap_or_default() + &proxies)
}

/// The proxies that a policy selects, in Kuma's format.
async fn selected_proxies(policy: &Key, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let path = format!("{}/_resources/dataplanes", item_path(policy.kind, &policy.mesh, &policy.name));
    format_body(query.format, &pages::fetch(client, &path, query.range).await?, |list: &List<ResourceHeader>| {
        let headers = ["Type", "Mesh", "Name"].map(|header| (header, Fit::Always));
        let rows = list.items.iter().map(|it| row![it.kind, it.mesh, it.name]);
        format!("{}\nTotal: {}\n", table(query.format, &headers, rows), list.total)
    })
}

/// What of a resource is not in effect, and what Envoy rejected.
pub(super) async fn faults(key: &Key, format: Format, client: &Client) -> Result<String> {
    let body = client.get_json(&format!("{}/_faults", item_path(key.kind, &key.mesh, &key.name))).await?;
    format_body(format, &body, |list| fault_table(list, format))
}

fn fault_table(list: &UnappliedList, format: Format) -> String {
    let why = |fault: &UnappliedStatus| {
        let origins = (!fault.origins.is_empty()).then(|| format_origins(&fault.origins));
        let refused = fault.envoy_resource.as_ref().map(|name| format!("Envoy refused {name}"));
        Vec::from_iter(origins.into_iter().chain(refused).chain([fault.message.clone()])).join(": ")
    };
    let rows = list
        .items
        .iter()
        .chain(&list.warnings)
        .map(|it| row![if it.dataplane.is_empty() { "-" } else { &it.dataplane }, it.reason.name(), why(it)]);
    let text = table(format, &[("DATAPLANE", Fit::Always), ("REASON", Fit::Always), ("DETAILS", Fit::Below)], rows);
    match list.unknown.as_slice() {
        [] => text,
        peers => format!("{text}\nThere may be more; these did not answer:\n{}\n", format_unreachable(peers)),
    }
}

#[cfg(test)]
mod tests {
    use model::FaultReason;

    use super::*;
    use crate::testing::{check_tables, fault, offline_zone};

    #[test]
    fn faults_are_listed_with_where_they_come_from() {
        let rejection = UnappliedStatus {
            origins: Vec::new(),
            envoy_resource: Some("added".to_owned()),
            ..fault(FaultReason::RejectedByEnvoy)
        };
        let items = vec![fault(FaultReason::InvalidConfiguration), rejection];
        let list = UnappliedList { items, unknown: vec![offline_zone("west")], ..UnappliedList::default() };
        check_tables("faults", |format| fault_table(&list, format));
    }
}
