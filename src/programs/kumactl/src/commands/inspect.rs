//! `kumactl inspect`.

pub(super) mod control_plane;
pub(crate) mod search;

mod findings;
mod joins;
mod policy;
mod proxy;
mod service;
mod users;

use anyhow::{Result, bail, ensure};
use jiff::Timestamp;
use model::kinds::mesh_insight::MeshInsight;
use model::registry::{DATAPLANE, MESH, ZONE};
use serde::Deserialize;

use super::get;
use super::lists::query::{ListQuery, NameFilter};
use super::lists::{list_table, policies, proxies, services, zones};
use crate::cli::{Format, InspectFlags};
use crate::client::{Client, escaped, query_string};
use crate::names::{self, ReportType, Subject, TypeName};
use crate::output::table::{Fit, table};
use crate::output::{format_body, format_data};
use crate::pages::{self, List, PageRange};
use crate::resources;

/// Prints the details of one thing, or the state of all.
///
/// # Errors
/// If flags contradict each other, or the control plane returns an error.
pub(crate) async fn run(flags: &InspectFlags, client: &Client, now: Timestamp) -> Result<()> {
    let type_name = names::parse_subcommand(&flags.what, "inspect")?;
    let subject = type_name.subject;
    let query = ListQuery {
        name: flags.name.as_deref().map_or(NameFilter::All, NameFilter::Containing),
        range: PageRange { offset: &flags.offset, size: flags.size },
        ..ListQuery::new(&flags.mesh, flags.output, now).with_filters(&flags.filters)
    };
    let has_inspection = flags.inspection != "policies";
    let text = match (subject, flags.name.as_deref()) {
        (Subject::Report(which), name) => report(which, name, &query, client).await,
        (_, Some(name)) if has_inspection || !type_name.is_plural => item(type_name, name, flags, &query, client).await,
        _ => {
            ensure!(!has_inspection, "missing argument NAME, which --type needs (see `kumactl inspect --help`)");
            list(type_name, &query, client).await
        }
    };
    print!("{}", resources::explain_unknown_mesh(text, subject, query.mesh, client).await?);
    Ok(())
}

/// The report about the replicas, or about the identities of a mesh.
pub(super) async fn report(
    which: ReportType,
    name: Option<&str>,
    query: &ListQuery<'_>,
    client: &Client,
) -> Result<String> {
    if let Some(name) = name.filter(|_| which != ReportType::Findings) {
        bail!("unexpected argument {name:?}: this type takes no NAME (see `kumactl inspect --help`)");
    }
    query.allow_only(&[])?;
    let format = query.format;
    match which {
        ReportType::Replicas => {
            format_body(format, &client.get_json("/replicas").await?, |it| control_plane::replicas(it, format))
        }
        ReportType::Identity => {
            let body = client.get_json(&format!("/meshes/{}/_identity", escaped(query.mesh))).await?;
            format_body(format, &body, |it| control_plane::identity(it, format))
        }
        ReportType::Findings => findings::show(name, query, client).await,
        ReportType::JoinTokens => format_body(format, &client.get_json("/tokens/join").await?, |it| {
            joins::format_tokens(it, format, query.now)
        }),
        ReportType::Tokens => format_body(format, &client.get_json("/tokens/issued").await?, |it| {
            users::format_tokens(it, format, query.now)
        }),
        ReportType::RevokedUsers => format_body(format, &client.get_json("/users/revoked").await?, |it| {
            users::format_revoked(it, format, query.now)
        }),
        ReportType::Members => {
            format_body(format, &client.get_json("/members").await?, |it| joins::format_members(it, format, query.now))
        }
    }
}

async fn item(
    type_name: TypeName,
    name: &str,
    flags: &InspectFlags,
    query: &ListQuery<'_>,
    client: &Client,
) -> Result<String> {
    let subject = type_name.subject;
    if subject == Subject::Kind(DATAPLANE) {
        return proxy::inspect(flags, name, wants_kuma_json(type_name), client).await;
    }
    if flags.inspection == "faults" {
        return policy::faults(&resources::require(subject, query.mesh, name, client).await?, query.format, client)
            .await;
    }
    ensure!(
        flags.inspection == "policies",
        "invalid --type: only dataplanes support values other than policies and faults"
    );
    if subject.is_policy() {
        return policy::inspect(&resources::require(subject, query.mesh, name, client).await?, query, client).await;
    }
    if subject.is_service()
        && let Some(text) = client.if_supported(service::inspect(subject, name, query, client)).await?
    {
        return Ok(text);
    }
    if [Subject::Kind(MESH), Subject::Kind(ZONE)].contains(&subject) && query.format.is_text() {
        resources::require(subject, query.mesh, name, client).await?;
        return list(type_name, &ListQuery { name: NameFilter::Exactly(name), ..*query }, client).await;
    }
    get::item(subject, name, query, client).await
}

async fn list(type_name: TypeName, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let subject = type_name.subject;
    if subject == Subject::Kind(MESH) {
        query.allow_only(&[])?;
        let body =
            pages::all(client, &format!("/mesh-insights?{}", query_string(&[("name", query.name.text())]))).await?;
        return format_body(query.format, &body, |list: &List<NamedMeshInsight>| meshes(&list.items, query));
    }
    if !query.format.is_text() {
        return list_data(type_name, query, client).await;
    }
    let states =
        if subject.is_policy() { client.if_supported(policies::table(subject, query, client)).await? } else { None };
    let text = match states {
        Some(text) => text,
        None => list_table(subject, query, client).await?,
    };
    if let (Some(name), 1) = (query.name.text(), text.lines().count()) {
        eprintln!("Nothing matches {name:?}{}", resources::suggest(subject, query.mesh, name, client).await);
    }
    Ok(text)
}

/// A list as JSON or YAML.
async fn list_data(type_name: TypeName, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let body = match type_name.subject {
        Subject::Kind(kind) if kind == DATAPLANE && wants_kuma_json(type_name) => {
            query.allow_only(&["--tag"])?;
            proxies::fetch_overviews(query, client).await?
        }
        Subject::Kind(kind) if kind == DATAPLANE => {
            query.allow_only(&["--status", "--zone", "--service"])?;
            proxies::fetch(query, client).await?
        }
        Subject::Kind(kind) if kind == ZONE => zones::fetch_overviews(query, client).await?,
        subject if subject.is_service() => services::fetch(subject, query, client).await?,
        subject if subject.is_policy() => policies::fetch(subject, query, client).await?,
        subject => {
            query.allow_only(&[])?;
            if let Some(name) = query.name.text() {
                bail!(
                    "unexpected argument {name:?}: JSON and YAML lists of this type cannot be filtered by name. For one \
                     resource, use the singular of the type (see `kumactl inspect --help`)"
                );
            }
            return get::list_documents(subject, query, client).await;
        }
    };
    Ok(format_data(query.format, &body)?.unwrap_or_default())
}

/// Scripts read Kuma's JSON from `inspect dataplane(s)`, and the state of proxies from `inspect proxy` and `proxies`.
fn wants_kuma_json(type_name: TypeName) -> bool {
    !type_name.text.starts_with("prox")
}

/// An item of `/mesh-insights`.
#[derive(Deserialize)]
struct NamedMeshInsight {
    name: String,
    #[serde(flatten)]
    insight: MeshInsight,
}

fn meshes(meshes: &[NamedMeshInsight], query: &ListQuery<'_>) -> String {
    let rows = meshes.iter().filter(|mesh| query.name.matches(&mesh.name)).map(|mesh| {
        let (online, total) = mesh.insight.dataplanes.as_ref().map_or((0, 0), |it| (it.online, it.total));
        row![mesh.name, format!("{online}/{total}")]
    });
    table(Format::Table, &[("MESH", Fit::Always), ("DATAPLANES", Fit::Always)], rows)
}
