//! How long the records of tokens are kept, and what outlasts them.

use api_types::{IssuedTokenState, TokenSubject};
use identity::RsaPrivateKey;
use identity::token::{KeyRing, UserClaims, issue, token_id};
use jiff::SignedDuration;
use model::kinds::secret::Secret;
use model::{Labels, Spec};
use store::{State, Txn};

use super::*;
use crate::records::expired;
use crate::signing::find_signing_key;

const DAY: SignedDuration = SignedDuration::from_hours(24);

fn apply(state: &mut State, txn: &Txn) {
    state.apply(txn, clock::now(), 1).unwrap();
}

fn store_key(state: &mut State, pem: &str) {
    apply(
        state,
        &Txn::new().put(KeyRing::User.secret("1"), Labels::new(), Spec::from_typed(Secret::new(pem)).unwrap()),
    );
}

fn build_state() -> State {
    let mut state = State::new();
    store_key(&mut state, &RsaPrivateKey::generate().unwrap().to_pem().unwrap());
    state
}

/// Returns the ID of the token.
fn issue_token(state: &mut State, name: &str, lifetime: SignedDuration, issuer: &str, with: Option<String>) -> String {
    let key = find_signing_key(state, &KeyRing::User).unwrap();
    let token = issue(&UserClaims { name: name.to_owned(), groups: None }, lifetime, &key, clock::now()).unwrap();
    let subject = TokenSubject::User { name: name.to_owned(), groups: Vec::new() };
    let (_, txn) = record_token(state, &token, subject, describe_creator(state, issuer, None, with)).unwrap();
    apply(state, &txn);
    token_id(&token)
}

#[test]
fn a_token_names_its_first_issuer_after_the_records_between_them_are_deleted() {
    let mut state = build_state();
    let short = issue_token(&mut state, "helper", DAY, "alice", None);
    let long = issue_token(&mut state, "backdoor", DAY * 100, "helper", Some(short));
    assert!(expired(&state, clock::now() + DAY * 7).is_empty(), "streams can outlast a token");
    let later = clock::now() + DAY * 9;
    for (_, deletion) in expired(&state, later) {
        apply(&mut state, &deletion);
    }
    assert_eq!(Vec::from_iter(list_tokens_of_user(&state, "alice", later).into_iter().map(|it| it.id)), [long]);
}

#[test]
fn the_record_of_a_token_is_deleted_when_its_key_was_replaced() {
    let mut state = build_state();
    issue_token(&mut state, "ci", DAY, "alice", None);
    let now = clock::now();
    assert_eq!(list_tokens(&state, now)[0].state, IssuedTokenState::Valid);
    assert_eq!(list_tokens(&state, now + DAY * 2)[0].state, IssuedTokenState::Expired);
    store_key(&mut state, "another key");
    assert_eq!(list_tokens(&state, now)[0].state, IssuedTokenState::KeyDeleted);
    assert_eq!(expired(&state, now).len(), 1);
}
