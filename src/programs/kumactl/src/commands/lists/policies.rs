//! The table of policies, and whether they are in effect.

use anyhow::Result;
use api_types::{PolicyState, PolicyStateItem, PolicyStateList};

use super::query::{ListQuery, next_page_note};
use crate::cli::Format;
use crate::client::{Client, Json, query_string};
use crate::names::Subject;
use crate::output::faults::format_unreachable;
use crate::output::table::{self, Fit};
use crate::output::{optional, variant_name};
use crate::pages;

/// `GET /policies/_states`.
pub(crate) async fn fetch(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<Json> {
    query.allow_only(&["--kind", "--status"])?;
    let kind = subject.single_kind().map(|kind| kind.name).or(query.kind);
    let state = query.parse_status::<PolicyState>()?;
    let filters = [("mesh", Some(query.mesh)), ("type", kind), ("state", state), ("name", query.name.text())];
    pages::fetch(client, &format!("/policies/_states?{}", query_string(&filters)), query.range).await
}

pub(crate) async fn table(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let body = fetch(subject, query, client).await?;
    Ok(render(&decode(&body, query)?, query.format) + &next_page_note(&body)?)
}

/// The same rows, and after them all faults in full.
pub(crate) async fn table_with_faults(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let policies = decode(&fetch(subject, query, client).await?, query)?;
    let faults = policies.iter().flat_map(|it| &it.faults.items);
    let rows: Vec<_> = faults.map(|it| row![it.first.reason.name(), it.first.zone, it.first.message]).collect();
    let headers = [("REASON", Fit::Always), ("ZONE", Fit::Optional(1)), ("DETAILS", Fit::Below)];
    Ok(render(&policies, query.format) + &table::section(query.format, &headers, rows.into_iter()))
}

fn decode(body: &Json, query: &ListQuery<'_>) -> Result<Vec<PolicyStateItem>> {
    let PolicyStateList { items: mut policies, unknown, .. } = body.decode()?;
    policies.retain(|it| query.name.matches(&it.resource.name));
    if !unknown.is_empty() {
        eprintln!(
            "Warning: these replicas or zones did not answer, so their faults are not shown:\n{}",
            format_unreachable(&unknown)
        );
    }
    Ok(policies)
}

fn render(policies: &[PolicyStateItem], format: Format) -> String {
    let headers = [
        ("TYPE", Fit::Always),
        ("NAME", Fit::Always),
        ("STATUS", Fit::Always),
        ("TARGET", Fit::Cut(1)),
        ("REASON", Fit::Optional(2)),
        ("DETAILS", Fit::Wide),
    ];
    let rows = policies.iter().map(|it| {
        let fault = it.faults.items.first().map(|group| &group.first);
        let (reason, message) = fault.map(|fault| (fault.reason.name(), &fault.message)).unzip();
        row![it.resource.kind, it.resource.name, variant_name(it.state), it.target, optional(reason), optional(message)]
    });
    table::table(format, &headers, rows)
}

#[cfg(test)]
mod tests {
    use api_types::{Excerpt, PolicyFaultGroup};
    use model::FaultReason;

    use super::*;
    use crate::testing::{POLICY, check_tables, fault, resource};

    #[test]
    fn policies_are_listed_with_their_first_fault() {
        let policy = PolicyStateItem {
            resource: resource("MeshTrafficPermission", POLICY),
            state: PolicyState::Warning,
            target: "app.kubernetes.io/name=payment-gateway in namespace checkout-production".to_owned(),
            to: Excerpt::new([]),
            modification_time: String::new(),
            faults: Excerpt::new([PolicyFaultGroup { first: fault(FaultReason::NoMatch), count: 1, warning: true }]),
        };
        check_tables("policies", |format| render(std::slice::from_ref(&policy), format));
    }
}
