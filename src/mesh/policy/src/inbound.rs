//! Rules for incoming traffic.

use std::sync::{Arc, OnceLock};

use model::kinds::matches::{Match, SpiffeMatchType};

use crate::conf::Conf;
use crate::merge::{Strategy, merge, strategy};
use crate::policy::RuleOrigin;
use crate::set::PolicySet;

/// Approximate memory of one rule without its configuration, in bytes.
const RULE_LEN: usize = 512;

/// A rule of an inbound: a configuration for matching clients.
#[derive(Debug)]
pub struct InboundRule {
    /// The clients it applies to; `None` means all.
    pub matched: Option<Match>,
    /// The configuration. Rules of an inbound are not merged.
    pub conf: Arc<Conf>,
    /// The policy that it comes from.
    pub origin: RuleOrigin,
}

impl InboundRule {
    /// Whether the policy of this rule selects a single port with `sectionName`.
    pub fn names_port(&self) -> bool {
        self.origin.policy.spec.target_ref.section().is_some()
    }
}

/// All rules of an inbound.
#[derive(Debug, Default)]
pub struct InboundRules {
    /// The most specific match is first. Rules with the same specificity are in order of precedence, lowest
    /// first.
    pub rules: Vec<InboundRule>,
    catch_all: OnceLock<Conf>,
    digest: OnceLock<u128>,
    memory: usize,
}

/// The sort key of a match, most specific first: how the identity of the client is compared, then whether
/// the server name is compared.
fn specificity(matched: Option<&Match>) -> (u8, bool) {
    let spiffe = match matched.and_then(|m| m.spiffe_id.as_ref()).map(|id| &id.kind) {
        Some(SpiffeMatchType::Exact) => 0,
        Some(SpiffeMatchType::Prefix) => 1,
        Some(SpiffeMatchType::Unknown(_)) | None => 2,
    };
    (spiffe, matched.is_none_or(|m| m.sni.is_none()))
}

impl InboundRules {
    /// Builds the rules from policies of `set`, which are in order of precedence.
    pub(crate) fn build(set: &PolicySet, policies: &[u32]) -> Self {
        let mut rules = Vec::new();
        let mut memory = 0;
        for index in policies {
            let Some(policy) = set.policies().get(*index as usize) else { continue };
            for (rule_index, item) in policy.spec.rules.iter().enumerate() {
                memory += item.conf.memory() + item.matches.len() * RULE_LEN;
                let rule = |matched| InboundRule {
                    matched,
                    conf: Arc::clone(&item.conf),
                    origin: RuleOrigin { policy: Arc::clone(policy), rule_index },
                };
                if item.matches.is_empty() {
                    rules.push(rule(None));
                } else {
                    rules.extend(item.matches.iter().cloned().map(Some).map(rule));
                }
            }
        }
        rules.sort_by_key(|rule| specificity(rule.matched.as_ref()));
        Self { rules, memory, ..Self::default() }
    }

    /// The merged rules for all clients; empty if there are none. They are merged on first use, which permissions never need.
    pub fn catch_all(&self) -> &Conf {
        self.catch_all.get_or_init(|| {
            let strategy = self.rules.first().map_or(Strategy::Patch, |rule| strategy(rule.origin.policy.kri.kind));
            let all = self.rules.iter().filter(|rule| rule.matched.is_none());
            Conf::new(merge(strategy, all.map(|rule| rule.conf.value())))
        })
    }

    /// The first rule whose policy names this inbound in its `sectionName`.
    pub fn find_naming_port(&self) -> Option<&InboundRule> {
        self.rules.iter().find(|rule| rule.names_port())
    }

    /// A hash of the rules. Only the first call computes it.
    pub fn digest(&self, compute: impl FnOnce(&[InboundRule]) -> u128) -> u128 {
        *self.digest.get_or_init(|| compute(&self.rules))
    }

    /// About its bytes.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }
}
