//! `kumactl revoke user`.

use anyhow::Result;
use api_types::{IssuedTokenSummary, JoinedMemberSummary, ReinstateUserRequest, RevokeUserRequest, UserRevocation};
use serde::de::IgnoredAny;

use super::post;
use crate::cli::RevokeUserFlags;
use crate::client::Client;
use crate::output::clean;
use crate::output::faults::format_resource;

/// Revokes a user and prints what stays, or lets the user in again.
///
/// # Errors
/// If the control plane returns an error.
pub(super) async fn revoke(flags: RevokeUserFlags, client: &Client) -> Result<()> {
    let RevokeUserFlags { name, dry_run, all_tokens, force, undo } = flags;
    if undo {
        post::<IgnoredAny>(client, "/users/reinstate", &ReinstateUserRequest { name: name.clone() }).await?;
        println!("user {name} can sign in again; their revoked tokens stay revoked");
        return Ok(());
    }
    let request = RevokeUserRequest { name, all_tokens, force, dry_run };
    let report = post(client, "/users/revoke", &request).await?;
    for line in list_ended(&request, &report).iter().chain(&list_remaining(&report)) {
        println!("{}", model::printable(line));
    }
    Ok(())
}

fn list_ended(request: &RevokeUserRequest, report: &UserRevocation) -> Vec<String> {
    let [revoked, aborted] = if request.dry_run { ["would revoke", "would abort"] } else { ["revoked", "aborted"] };
    let mut lines = vec![format!("{revoked} user {}", request.name)];
    lines.extend(report.revoked_tokens.iter().map(|token| format!("{revoked} {}", describe_token(token))));
    lines.extend(report.revoked_join_tokens.iter().map(|id| format!("{revoked} join token {id}")));
    lines.extend(report.aborted_rollouts.iter().map(|rollout| format!("{aborted} {}", format_resource(rollout))));
    lines
}

fn list_remaining(report: &UserRevocation) -> Vec<String> {
    let zones = report.zones.iter().map(|zone| format!("zone {zone}"));
    let global = report.has_global_control_plane.then(|| "the global control plane".to_owned());
    let sections: [(&str, Vec<String>); 4] = [
        (
            "These tokens of the user stay valid. Replace them, and then repeat this command with --all-tokens:",
            report.remaining_tokens.iter().map(describe_token).collect(),
        ),
        (
            "These have joined with a token of the user, and stay. Revoke those that you do not recognize:",
            report.members.iter().map(describe_member).collect(),
        ),
        (
            "The history shows that the user has written these resources, which can give access. Review them:",
            report.resources_to_review.iter().map(format_resource).collect(),
        ),
        (
            "Other control planes still accept the user. Repeat this command at those that the user could reach:",
            zones.chain(global).collect(),
        ),
    ];
    let mut lines = Vec::new();
    for (title, items) in sections.into_iter().filter(|(_, items)| !items.is_empty()) {
        lines.extend([String::new(), title.to_owned()]);
        lines.extend(items.iter().map(|item| format!("  {}", clean(item))));
    }
    lines
}

fn describe_token(token: &IssuedTokenSummary) -> String {
    format!("token {} for {}", token.id, token.subject)
}

fn describe_member(member: &JoinedMemberSummary) -> String {
    let role = match member.grant.zone() {
        Some(_) => member.grant.to_string(),
        None => format!("machine {} as {}", member.name, member.grant),
    };
    role + &member.address.map(|address| format!(", from {address}")).unwrap_or_default()
}
