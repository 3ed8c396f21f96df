//! Lists join tokens and members, so that an administrator can see who may join, and who has.

use api_types::{JoinTokenList, JoinTokenState, JoinTokenSummary, JoinedMemberList, JoinedMemberSummary};
use identity::token::JoinedMember;
use model::Timestamp;
use store::State;

use crate::records::{self, JoinTokenRecord};
use crate::service::JoinService;

impl JoinService {
    /// The stored join tokens.
    pub fn list_tokens(&self, state: &State, now: Timestamp) -> JoinTokenList {
        let anchors = self.trust_anchors().ok();
        let mut items = Vec::new();
        for (id, created, record) in JoinTokenRecord::list(state) {
            let JoinTokenRecord { uses, used, expires, grant, creator, pins, platform, .. } = record;
            let state = match anchors.as_ref().zip(pins) {
                _ if expires <= now => JoinTokenState::Expired,
                _ if used >= uses => JoinTokenState::Used,
                Some((anchors, pins)) if anchors.select_pinned(&pins).is_none() => JoinTokenState::CaReplaced,
                _ => JoinTokenState::Usable,
            };
            items.push(JoinTokenSummary {
                id: id.to_owned(),
                grant,
                state,
                uses,
                used,
                created,
                expires,
                creator,
                platform,
            });
        }
        items.sort_by_key(|token| token.created);
        JoinTokenList { items }
    }
}

/// The machines and zones that have joined.
pub fn list_members(state: &State) -> JoinedMemberList {
    let summarize =
        |(joined, JoinedMember { name, grant, address, join_token_id, expires, platform, .. })| JoinedMemberSummary {
            name,
            grant,
            joined,
            address,
            join_token_id,
            platform_id: platform.map(|identity| identity.id),
            expires,
        };
    let mut items: Vec<_> = records::members_with_join_times(state).map(summarize).collect();
    items.sort_by_key(|member| member.joined);
    JoinedMemberList { items }
}
