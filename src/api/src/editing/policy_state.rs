//! Decides whether a policy is in effect, from its faults and the proxies that it selects.

use std::collections::BTreeMap;

use api_types::PolicyState;
use model::{Resource, registry};
use policy::Policy;
use policy::selection::required_labels;
use store::State;

use crate::inspect::proxies::selects;

/// The Dataplanes of a mesh by the value of one label.
type ByValue<'a> = BTreeMap<&'a str, Vec<&'a Resource>>;

/// Finds policies that select no proxy. Faults do not tell: a zone assumes that a global policy is meant for other zones.
pub(super) struct SelectionCheck<'a> {
    state: &'a State,
    trusts_producers: bool,
    /// By mesh and label. Only labels that policies use are indexed.
    index: BTreeMap<(String, String), ByValue<'a>>,
}

impl<'a> SelectionCheck<'a> {
    pub(super) fn new(state: &'a State, trusts_producers: bool) -> Self {
        Self { state, trusts_producers, index: BTreeMap::new() }
    }

    /// The state of a policy of this mesh, apart from its faults.
    pub(super) fn state_of(&mut self, mesh: &'a str, policy: &Policy) -> PolicyState {
        if policy.shadow {
            return PolicyState::Shadow;
        }
        let state = self.state;
        let all = || state.in_mesh(registry::DATAPLANE, mesh).map(|dataplane| &**dataplane);
        for (label, _) in required_labels(policy) {
            self.index.entry((mesh.to_owned(), label.to_owned())).or_insert_with(|| {
                let mut by_value = ByValue::new();
                all().for_each(|it| by_value.entry(it.label(label).unwrap_or_default()).or_default().push(it));
                by_value
            });
        }
        let candidates = required_labels(policy).map(|(label, value)| {
            let by_value = self.index.get(&(mesh.to_owned(), label.to_owned()));
            by_value.and_then(|it| it.get(value)).map(Vec::as_slice).unwrap_or_default()
        });
        let is_selected = |dataplane: &Resource| selects(policy, dataplane, self.trusts_producers);
        let selects_any = match candidates.min_by_key(|candidates| candidates.len()) {
            Some(fewest) => fewest.iter().copied().any(is_selected),
            None => all().any(is_selected),
        };
        if selects_any { PolicyState::InEffect } else { PolicyState::SelectsNothing }
    }
}
