//! Guards that make the leader check, at commit time, that a zone's token has not been revoked. A replica closes a zone's
//! connection when it learns of the revocation. But a lagging replica learns of the revocation late, and without these guards it
//! would keep committing the zone's changes until then.

use identity::token::{JoinedMember, KeyRing};
use model::registry::GLOBAL_SECRET;
use store::{State, Txn};

/// Makes a transaction fail if the signing keys or the revocation list for zone tokens differ from those in `state`. If the zone
/// joined with a join token, the transaction also fails if the zone's membership has been removed.
pub(super) fn require_same_tokens(txn: Txn, state: &State, zone: &str) -> Txn {
    let member = JoinedMember::key("", zone);
    let txn = if state.get(&member).is_some() { txn.require_present(member) } else { txn };
    let keys = state.list_kind(GLOBAL_SECRET).map(|secret| &secret.key).filter(|key| KeyRing::Zone.has(key));
    keys.cloned().chain(KeyRing::Zone.revocations()).fold(txn, |txn, key| txn.require_as_in(state, key))
}

#[cfg(test)]
mod tests {
    use model::{Key, Labels, Timestamp};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_replica_that_is_behind_forwards_nothing_of_a_revoked_zone() {
        let key = |name: &str| Key::global(GLOBAL_SECRET, name);
        let put = |name, data| {
            Txn::new().put(key(name), Labels::new(), GLOBAL_SECRET.codec.admit(json!({"data": data})).unwrap())
        };
        let mut leader = State::new();
        for (change, is_refused) in [
            (put("zone-token-signing-key-1", "YQ=="), false),
            (put("zone-token-revocations", "YQ=="), true),
            (put("zone-token-revocations", "Yg=="), true),
            (put("other", "YQ=="), false),
            (put("zone-token-signing-key-1", "Yg=="), true),
            (Txn::new().delete(key("zone-token-signing-key-1")), true),
        ] {
            let forwarded = require_same_tokens(Txn::new(), &leader, "east");
            leader.apply(&change, Timestamp::UNIX_EPOCH, 1).unwrap();
            assert_eq!(leader.apply(&forwarded, Timestamp::UNIX_EPOCH, 1).is_err(), is_refused, "{change:?}");
        }
    }
}
