//! Decides which tokens end with the access of a user, and lists the tokens and members that stay.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{IssuedTokenState, IssuedTokenSummary, RevokeUserRequest, TokenSubject, UserRevocation};
use identity::token::KeyRing;
use model::Timestamp;
use model::labels::Site;
use store::{State, Txn};

use super::{RevokeError, add_to_list};
use crate::issued;
use crate::listing::list_members;
use crate::records::{self, JoinTokenRecord};

/// The part of the response that is about tokens and members, and the transaction that makes it true.
///
/// Dataplane tokens, zone tokens and members stay by default, because services depend on them.
///
/// # Errors
/// If a list of revoked tokens cannot be changed here.
pub fn plan_user_revocation(
    state: &State,
    request: &RevokeUserRequest,
    site: &Site,
    now: Timestamp,
) -> Result<(UserRevocation, Txn), RevokeError> {
    let user = &request.name;
    let tokens = issued::list_tokens_of_user(state, user, now).into_iter().filter(may_be_in_use);
    let (revoked_tokens, remaining_tokens): (Vec<_>, _) =
        tokens.partition(|token| request.all_tokens || is_user_token(token));
    let mut txn = add_to_lists(state, site, &revoked_tokens)?;

    let join_tokens = JoinTokenRecord::list(state)
        .filter(|(.., record)| record.creator.iter().flat_map(|it| it.list_users()).any(|issuer| issuer == user));
    let join_tokens = BTreeMap::from_iter(join_tokens.map(|(id, _, record)| (id, record)));
    let unexpired = join_tokens.iter().filter(|(_, record)| record.expires > now);
    let revoked_join_tokens = Vec::from_iter(unexpired.map(|(id, _)| (*id).to_owned()));
    txn = revoked_join_tokens.iter().map(|id| JoinTokenRecord::record(id).key()).fold(txn, Txn::delete);

    // A member that joined before release 0.3 names only its join token.
    let invited = records::members(state)
        .filter(|member| member.invited_by.contains(user) || join_tokens.contains_key(&*member.join_token_id));
    let used_join_tokens = BTreeSet::from_iter(invited.map(|member| member.join_token_id));
    let mut members = list_members(state).items;
    members.retain(|member| used_join_tokens.contains(&member.join_token_id));

    let report =
        UserRevocation { revoked_tokens, revoked_join_tokens, remaining_tokens, members, ..UserRevocation::default() };
    Ok((report, txn))
}

fn is_user_token(token: &IssuedTokenSummary) -> bool {
    matches!(token.subject, TokenSubject::User { .. })
}

/// The stream of a proxy or zone can outlast its token, but that of a user cannot.
fn may_be_in_use(token: &IssuedTokenSummary) -> bool {
    token.state == IssuedTokenState::Valid || token.state == IssuedTokenState::Expired && !is_user_token(token)
}

fn add_to_lists(state: &State, site: &Site, tokens: &[IssuedTokenSummary]) -> Result<Txn, RevokeError> {
    let mut ids_by_ring = BTreeMap::<KeyRing, Vec<&str>>::new();
    for token in tokens {
        ids_by_ring.entry(issued::select_key_ring(&token.subject)).or_default().push(&token.id);
    }
    let mut txn = Txn::new();
    for (ring, ids) in ids_by_ring {
        let Txn { guards, ops, .. } = add_to_list(state, site, &ring, &ids)?;
        txn.guards.extend(guards);
        txn.ops.extend(ops);
    }
    Ok(txn)
}

/// The names of all users in the records of tokens, members and revoked users.
pub fn list_known_users(state: &State, now: Timestamp) -> BTreeSet<String> {
    let mut users = BTreeSet::from_iter(issued::list_revoked_users(state).into_iter().map(|user| user.name));
    for token in issued::list_tokens(state, now) {
        users.extend(token.creator.list_users().cloned());
        if let TokenSubject::User { name, .. } = token.subject {
            users.insert(name);
        }
    }
    for creator in JoinTokenRecord::list(state).filter_map(|(.., record)| record.creator) {
        users.extend(creator.list_users().cloned());
    }
    users.extend(records::members(state).flat_map(|member| member.invited_by));
    users
}
