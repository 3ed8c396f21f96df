//! Rules for incoming traffic.

use std::sync::{Arc, LazyLock};

use model::Kind;
use model::envoy::size;
use model::kinds::matches::{Match, SpiffeMatchType};
use model::registry::{MESH_RATE_LIMIT, MESH_TIMEOUT};

use crate::conf::{Conf, memory_of};
use crate::merge::{merge, strategy};
use crate::policy::Policy;
use crate::policy_spec::RuleItem;
use crate::set::PolicySet;

/// What the policies of one kind and one namespace may add to all inbounds of a proxy, in bytes.
pub(crate) const LEN_MAX: usize = 4 << 20;
/// The same for the policies of the operator.
pub(crate) const OPERATOR_LEN_MAX: usize = 16 << 20;
/// The bytes of a rule, a fault or a logger in Envoy without its content.
const RULE_LEN: usize = 512;

/// Stands for the rules of a policy that would exceed [`LEN_MAX`].
static TOO_LARGE: LazyLock<RuleItem> = LazyLock::new(|| {
    RuleItem {
    matches: Vec::new(),
    conf: format!(
        "spec.rules is not applied: the policies of one kind in a namespace may add {LEN_MAX} bytes to the inbounds of a \
         proxy, those of the operator {OPERATOR_LEN_MAX}, and a rule counts for each of its matches and for each inbound; limits and timeouts also count for each client of other rules"
    )
    .into(),
}
});

/// What these rules need in Envoy for one inbound, in bytes. A configuration is copied for each of its matches, and a match for
/// each fault or logger.
pub(crate) fn expanded_len(rules: &[RuleItem]) -> usize {
    let of_rule = |rule: &RuleItem| {
        let matches = serde_json::to_vec(&rule.matches).map_or(0, |text| text.len());
        let copies = rule.matches.len().max(1);
        let filters = ["http", "backends"].into_iter().filter_map(|list| rule.conf[list].as_array()).map(Vec::len);
        let of_filters = (copies * RULE_LEN + matches).saturating_mul(filters.sum::<usize>().max(1));
        size::expanded_len(&rule.conf).saturating_mul(copies).saturating_add(of_filters)
    };
    rules.iter().map(of_rule).fold(0, usize::saturating_add)
}

/// With MeshRateLimit and MeshTimeout, each client that a rule matches gets a route with all rules that apply to it, of whatever
/// policy. So the cost is a product.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientRoutes {
    clients: usize,
    /// The bytes of the rules that can apply to other clients than their own.
    shared_len: usize,
}

impl ClientRoutes {
    /// Those of these rules for one inbound.
    pub(crate) fn of(kind: Kind, rules: &[RuleItem]) -> Self {
        let mut routes = Self::default();
        for rule in rules.iter().filter(|_| [MESH_RATE_LIMIT, MESH_TIMEOUT].contains(&kind)) {
            let ids = || rule.matches.iter().filter_map(|matched| matched.spiffe_id.as_ref());
            let exact = ids().filter(|id| id.kind == SpiffeMatchType::Exact).count();
            let shared_len = (rule.matches.len().max(1) - exact).saturating_mul(size::expanded_len(&rule.conf).max(64));
            routes = routes.with(Self { clients: ids().count(), shared_len });
        }
        routes
    }

    pub(crate) fn with(self, other: Self) -> Self {
        Self { clients: self.clients + other.clients, shared_len: self.shared_len.saturating_add(other.shared_len) }
    }

    /// Whether they are within [`LEN_MAX`] for so many inbounds. Each client is also compared with each other one.
    pub(crate) fn fit(self, inbounds: usize) -> bool {
        self.clients.saturating_mul(self.shared_len.saturating_add(self.clients)).saturating_mul(inbounds) <= LEN_MAX
    }
}

/// The item of a policy that a rule comes from.
#[derive(Clone, Debug)]
pub struct RuleOrigin {
    /// The policy.
    pub policy: Arc<Policy>,
    /// The index in `rules` or `to` of the policy.
    pub rule_index: usize,
}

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

/// All rules of an inbound.
#[derive(Debug, Default)]
pub struct InboundRules {
    /// The most specific match is first. Rules with the same specificity are in order of precedence, lowest
    /// first.
    pub rules: Vec<InboundRule>,
    /// The merged rules for all clients; empty if there are none.
    pub catch_all: Conf,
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
    /// Builds the rules from policies of `set`, which are in order of precedence. Those that are `too_large` get one rule
    /// that cannot be read: it is shown as a fault, and as a permission it denies everything.
    pub(crate) fn build(set: &PolicySet, policies: &[u32], too_large: &[u32]) -> Self {
        let (mut rules, mut memory) = (Vec::new(), 0);
        for index in policies {
            let Some(policy) = set.policies().get(*index as usize) else { continue };
            let items = if too_large.contains(index) { std::slice::from_ref(&*TOO_LARGE) } else { &policy.spec.rules };
            for (rule_index, item) in items.iter().enumerate() {
                memory += memory_of(&item.conf) + item.matches.len() * RULE_LEN;
                let conf = Arc::new(Conf::new(item.conf.clone()));
                let rule = |matched| InboundRule {
                    matched,
                    conf: Arc::clone(&conf),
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
        let all = rules.iter().filter(|rule| rule.matched.is_none()).map(|rule| rule.conf.value());
        let catch_all = Conf::new(merge(strategy(set.kind()), all));
        Self { rules, catch_all, memory }
    }

    /// About its bytes.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }
}
