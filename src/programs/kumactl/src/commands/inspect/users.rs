//! The tables of issued tokens and of revoked users.

use api_types::{IssuedTokenList, RevokedUserList};
use jiff::Timestamp;

use crate::cli::Format;
use crate::output::table::Fit::{Always, Optional, Wide};
use crate::output::table::table;
use crate::output::{ago, date, optional, variant_name};

pub(super) fn format_tokens(list: &IssuedTokenList, format: Format, now: Timestamp) -> String {
    let headers = [
        ("ID", Always),
        ("FOR", Always),
        ("STATUS", Always),
        ("CREATED BY", Always),
        ("AGE", Optional(2)),
        ("EXPIRES", Optional(1)),
        ("FROM", Wide),
        ("CREATED WITH", Wide),
    ];
    let rows = list.items.iter().map(|token| {
        row![
            token.id,
            token.subject,
            variant_name(token.state),
            token.creator.user,
            ago(Some(token.created), now),
            date(Some(token.expires)),
            optional(token.creator.address),
            optional(token.creator.token.as_ref()),
        ]
    });
    table(format, &headers, rows)
}

pub(super) fn format_revoked(list: &RevokedUserList, format: Format, now: Timestamp) -> String {
    let headers = [("NAME", Always), ("REVOKED BY", Always), ("AGE", Always)];
    table(format, &headers, list.items.iter().map(|user| row![user.name, user.revoked_by, ago(Some(user.time), now)]))
}
