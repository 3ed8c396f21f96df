//! The tables of join tokens and members.

use api_types::{JoinTokenList, JoinedMemberList};
use jiff::Timestamp;
use join_client::JoinGrant;

use crate::cli::Format;
use crate::commands::joining::UNLIMITED_USES;
use crate::output::table::Fit::{Always, Optional};
use crate::output::table::table;
use crate::output::{ago, date, optional, variant_name};

pub(super) fn format_tokens(list: &JoinTokenList, format: Format, now: Timestamp) -> String {
    let headers = [
        ("ID", Always),
        ("FOR", Always),
        ("STATUS", Always),
        ("USED", Always),
        ("AGE", Always),
        ("CREATED BY", Optional(3)),
        ("FROM", Optional(2)),
        ("EXPIRES", Optional(1)),
    ];
    let rows = list.items.iter().map(|token| {
        row![
            token.id,
            optional(token.grant.as_ref().map(format_grant)),
            variant_name(token.state),
            if token.uses == UNLIMITED_USES {
                token.used.to_string()
            } else {
                format!("{}/{}", token.used, token.uses)
            },
            ago(Some(token.created), now),
            optional(token.creator.as_ref().map(|creator| &creator.user)),
            optional(token.creator.as_ref().and_then(|creator| creator.address)),
            date(Some(token.expires)),
        ]
    });
    table(format, &headers, rows)
}

pub(super) fn format_members(list: &JoinedMemberList, format: Format, now: Timestamp) -> String {
    let headers = [
        ("NAME", Always),
        ("JOINED AS", Always),
        ("AGE", Always),
        ("FROM", Optional(3)),
        ("JOIN TOKEN", Optional(2)),
        ("TOKEN EXPIRES", Optional(1)),
    ];
    let rows = list.items.iter().map(|member| {
        row![
            member.name,
            format_grant(&member.grant),
            ago(Some(member.joined), now),
            optional(member.address),
            member.join_token_id,
            date(Some(member.expires)),
        ]
    });
    table(format, &headers, rows)
}

fn format_grant(grant: &JoinGrant) -> String {
    if let Some(zone) = grant.zone() {
        return format!("zone {zone}");
    }
    let workload = format!("{}/{}", grant.mesh(), grant.workload());
    if grant.labels().is_empty() {
        return workload;
    }
    let labels = grant.labels().iter().map(|(key, value)| format!("{key}={}", value.as_deref().unwrap_or("*")));
    format!("{workload} ({})", Vec::from_iter(labels).join(","))
}
