//! Chooses the table of a subject.

use anyhow::Result;
use model::registry::{DATAPLANE, MESH_GATEWAY, ZONE};

use super::query::ListQuery;
use super::{gateways, policies, proxies, resources, services, zones};
use crate::client::Client;
use crate::names::Subject;

/// The table of a subject: with the state of proxies, services, zones and policies, and else with the age of resources.
///
/// The list of one kind of policy has no states, as in Kuma, unless it is filtered. [`policies::table`] has them.
pub(crate) async fn list_table(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let table = match subject {
        Subject::Kind(kind) if kind == DATAPLANE => Some(proxies::table(query, client).await?),
        Subject::Kind(kind) if kind == ZONE => Some(zones::table(query, client).await?),
        Subject::Kind(kind) if kind == MESH_GATEWAY && query.range.is_all() => {
            client.if_supported(gateways::table(query, client)).await?
        }
        _ if subject == Subject::Policies || subject.is_policy() && query.has_filters() => {
            client.if_supported(policies::table(subject, query, client)).await?
        }
        _ if subject.is_service() => client.if_supported(services::table(subject, query, client)).await?,
        _ => None,
    };
    match table {
        Some(table) => Ok(table),
        None => resources::table(subject, query, client).await,
    }
}
