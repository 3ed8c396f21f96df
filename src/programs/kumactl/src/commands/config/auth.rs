//! `kumactl auth`: the rights of a user at the control plane.

use anyhow::{Context, Result, ensure};
use api_types::{AccessGrant, PermissionDecision, PermissionReport};
use model::kinds::access_role::AccessVerb;
use model::printable;

use crate::cli::{AuthCommand, CanIFlags, Format, OtherUser};
use crate::client::{Client, Json, query_string};
use crate::names;
use crate::output::format_body;
use crate::output::table::{Fit, table};

/// The answer of `can-i` is no. It was already printed.
#[derive(Debug, thiserror::Error)]
#[error("the user lacks this permission")]
pub(crate) struct NotAllowed;

/// Prints the roles of a user, or one decision.
///
/// # Errors
/// [`NotAllowed`]; another error if the control plane does not answer.
pub(crate) async fn run(command: &AuthCommand, client: &Client) -> Result<()> {
    match command {
        AuthCommand::Whoami { user, output } => {
            let body = ask(user, Vec::new(), client).await?;
            print!("{}", format_body(*output, &body, |report| format_user(report, *output))?);
            Ok(())
        }
        AuthCommand::CanI(flags) => can_i(flags, client).await,
    }
}

async fn can_i(CanIFlags { verb, kind, name, mesh, zone, target, user }: &CanIFlags, client: &Client) -> Result<()> {
    let kind = kind.as_deref().map(names::parse_resource_type).transpose()?.and_then(names::Subject::single_kind);
    ensure!(
        kind.is_some() || !verb.has_kind(),
        "{verb} needs one type of resource, such as meshtimeout or meshservice"
    );
    let mut parameters = vec![
        ("verb", Some(verb.as_str())),
        ("type", kind.map(|kind| kind.0.name)),
        ("mesh", Some(mesh.as_str())),
        ("name", name.as_deref()),
        ("zone", zone.as_deref()),
    ];
    parameters.extend(target.iter().map(|label| ("target", Some(label.as_str()))));
    let report: PermissionReport = ask(user, parameters, client).await?.decode()?;
    let PermissionDecision { allowed, reason } = report.decision.context("the control plane has sent no decision")?;
    println!("{}: {}", if allowed { "yes" } else { "no" }, printable(&reason));
    ensure!(allowed, NotAllowed);
    Ok(())
}

async fn ask<'a>(
    user: &'a OtherUser,
    mut parameters: Vec<(&'a str, Option<&'a str>)>,
    client: &Client,
) -> Result<Json> {
    parameters.push(("user", user.user.as_deref()));
    parameters.extend(user.groups.iter().map(|group| ("group", Some(group.as_str()))));
    let path = format!("/_permissions?{}", query_string(&parameters));
    client
        .if_supported(client.get_json(&path))
        .await?
        .context("this control plane has no roles: it runs Kuma, or an older release")
}

fn format_user(
    PermissionReport { name, groups, administrator, grants, .. }: &PermissionReport,
    format: Format,
) -> String {
    let head = format!("User:    {}\nGroups:  {}\n\n", printable(name), printable(&groups.join(", ")));
    if grants.is_empty() {
        return head + "No roles. An administrator gives them to a user or group with an AccessRoleBinding.\n";
    }
    let always = ["ROLE", "MESH", "ZONE", "GIVEN BY"].map(|header| (header, Fit::Always));
    let wide = ["ACCESS", "TYPES", "NAMES", "TARGETS"].map(|header| (header, Fit::Wide));
    let mut rows =
        Vec::from_iter(grants.iter().filter(|grant| !administrator || !grant.role.is_empty()).map(format_grant));
    rows.sort();
    if format != Format::Wide {
        rows.dedup_by(|a, b| a[..always.len()] == b[..always.len()]);
    }
    head + &table(format, &[always, wide].concat(), rows)
}

fn format_grant(AccessGrant { source, role, rule }: &AccessGrant) -> Vec<String> {
    let verbs = Vec::from_iter(rule.access.iter().map(AccessVerb::as_str)).join(",");
    let targets = rule.when.iter().map(|condition| {
        Vec::from_iter(condition.target_ref.labels.iter().flatten().map(|(key, value)| format!("{key}={value}")))
            .join(",")
    });
    let types = rule.types.join(",");
    let names = rule.names.join(",");
    let targets = Vec::from_iter(targets).join(" or ");
    let cells =
        [if role.is_empty() { &verbs } else { role }, &rule.mesh, &rule.zone, source, &verbs, &types, &names, &targets];
    cells.map(|cell| if cell.is_empty() { "*".to_owned() } else { cell.clone() }).into()
}
