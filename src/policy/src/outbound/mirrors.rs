//! The mirrors of a producer apply only to the clients in his own namespace.
//!
//! No application waits for a mirrored request. So if he leaves them unanswered, they pile up in the proxy of a client until its memory
//! is exhausted.

use std::borrow::Cow;
use std::sync::Arc;

use model::Key;
use model::producer::is_mirror;
use serde_json::Value;

use super::{ResourceRule, authors};
use crate::conf::Conf;
use crate::inbound::RuleOrigin;
use crate::merge::{Strategy, merge};
use crate::policy::{Policy, PolicyOrigin};

impl Policy {
    /// The namespace of this zone whose clients get mirrors from this policy that others do not get.
    pub(crate) fn mirroring_namespace(&self) -> Option<&str> {
        own_namespace(self).filter(|_| self.spec.to.iter().any(|item| has_mirrors(&item.conf)))
    }
}

impl ResourceRule {
    /// This rule of HTTP routes for a client in a namespace, and the policies whose mirrors it lacks; `None` if there are no such.
    pub fn without_mirrors_of_others(&self, namespace: Option<&str>) -> Option<(Self, Vec<Key>)> {
        let is_left_out = |item @ RuleOrigin { policy, .. }: &RuleOrigin| {
            let is_own = namespace.is_some() && own_namespace(policy) == namespace;
            policy.is_of_producer() && !is_own && has_mirrors(authors::conf_of(item))
        };
        self.origin.iter().find(|item| is_left_out(item))?;
        let (mut confs, mut policies) = (authors::confs(&self.origin), Vec::new());
        for (item, conf) in self.origin.iter().zip(&mut confs).filter(|(item, _)| is_left_out(item)) {
            remove_mirrors(conf.to_mut());
            policies.push(item.policy.resource.key.clone());
        }
        let rule = Self {
            conf: Conf::new(merge(Strategy::RulesByMatches, confs.iter().map(Cow::as_ref))),
            resource: Arc::clone(&self.resource),
            section: Arc::clone(&self.section),
            origin: self.origin.clone(),
            origin_by_matches: self.origin_by_matches.clone(),
            ranks: self.ranks.clone(),
        };
        Some((rule, policies))
    }
}

/// The namespace of a producer of this zone. One of another zone can call his namespace as he likes.
fn own_namespace(policy: &Policy) -> Option<&str> {
    Some(policy.producer().filter(|_| policy.origin != PolicyOrigin::Global)?.1)
}

fn has_mirrors(conf: &Value) -> bool {
    authors::list(&conf["rules"]).iter().flat_map(|rule| authors::list(&rule["default"]["filters"])).any(is_mirror)
}

fn remove_mirrors(conf: &mut Value) {
    for rule in conf.get_mut("rules").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(Value::Array(filters)) = rule.pointer_mut("/default/filters") {
            filters.retain(|filter| !is_mirror(filter));
        }
    }
}
