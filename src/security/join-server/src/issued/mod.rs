//! The records of issued tokens and of revoked users. They are Configs, so the API does not serve them and zones do not get them.

mod revoked_users;
mod tokens;

pub use revoked_users::{
    RevokedUserError, check_user, is_revoked_user_key, list_revoked_users, plan_lockout, plan_reinstatement,
};
pub(crate) use tokens::list_obsolete;
pub use tokens::{
    describe_creator, find_key_ring, is_token_record_key, list_tokens, list_tokens_of_user, record_token,
    select_key_ring,
};

#[cfg(test)]
mod tests;
