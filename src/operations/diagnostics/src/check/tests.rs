//! Builders for the tests of checks.

use api_types::checks::Finding;
use model::{Key, Labels, Timestamp};
use serde_json::Value;
use store::{State, Txn};

/// The code of each finding, errors first.
pub(super) fn list_codes(findings: impl IntoIterator<Item = Finding>) -> String {
    let mut findings = Vec::from_iter(findings);
    Finding::sort_by_code(&mut findings);
    Vec::from_iter(findings.iter().map(|finding| finding.code.name)).join(" ")
}

/// A state with these keys and specs.
pub(super) fn build_state(resources: impl IntoIterator<Item = (Key, Value)>) -> State {
    let mut state = State::new();
    for (key, spec) in resources {
        let spec = key.kind.codec.admit(spec).unwrap();
        state.apply(&Txn::new().put(key, Labels::new(), spec), Timestamp::UNIX_EPOCH, 0).unwrap();
    }
    state
}
