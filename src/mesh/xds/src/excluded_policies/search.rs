//! Finds the smallest set of policies to leave out, so that no rejected resource is sent again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::mesh_trust::MeshTrust;
use model::{Key, registry};

use super::BlamedRejection;
use crate::nack_cause::by_producer;
use crate::policies::exclusion::may_be_left_out;
use crate::proxy_config::{ProxyConfig, ResourceType};
use crate::view::MeshView;
use crate::{ProxyCache, ProxyInputs, generate};

/// Maximum number of rounds in which policies are added to the set.
const STEPS_MAX: usize = 8;

/// At most this many trust domains are left out in turn. The proxy has to reject each try, and remembers few rejections.
const TRUST_DOMAINS_MAX: usize = 32;

/// At most this many policies, or producers, are put back in turn. Each try generates a whole configuration.
const PUT_BACK_MAX: usize = 32;

/// A resource of the proxy.
type Name<'a> = (ResourceType, &'a str);

/// Returns the policies to leave out. `whole` is the configuration with all policies.
pub(super) fn excluded(
    refusals: &[BlamedRejection],
    view: &MeshView,
    inputs: &ProxyInputs,
    whole: &Arc<ProxyConfig>,
) -> BTreeSet<Key> {
    let lists = by_producer(view, inputs).into_iter().enumerate();
    let producers = lists.flat_map(|(number, keys)| keys.into_iter().map(move |key| (key, number))).collect();
    let mut search = Search { refusals, view, inputs, producers, hopeless: BTreeSet::new() };
    loop {
        let (excluded, config) = search.blamed(whole);
        // A resource that is rejected without these policies as well has another cause.
        let still: Vec<_> = search.refused_in(&config).map(|r| (r.rejection.ty, &*r.rejection.name)).collect();
        if still.is_empty() {
            return search.fewest(search.one_trust_domain(excluded));
        }
        search.hopeless.extend(still);
    }
}

struct Search<'a> {
    refusals: &'a [BlamedRejection],
    view: &'a MeshView,
    inputs: &'a ProxyInputs,
    /// The policies of producers, each with a number for its author.
    producers: BTreeMap<Key, usize>,
    /// Resources that no policy caused.
    hopeless: BTreeSet<Name<'a>>,
}

impl<'a> Search<'a> {
    fn refused_in<'s>(&'s self, config: &'s ProxyConfig) -> impl Iterator<Item = &'a BlamedRejection> + 's {
        let is_hopeless = |refusal: &BlamedRejection| {
            self.hopeless.iter().any(|(ty, name)| *ty == refusal.rejection.ty && **name == *refusal.rejection.name)
        };
        self.refusals.iter().filter(move |refusal| refusal.is_in(config) && !is_hopeless(refusal))
    }

    /// All policies that caused a rejection, and the configuration without them. Those of producers are tried first.
    fn blamed(&self, whole: &Arc<ProxyConfig>) -> (BTreeSet<Key>, Arc<ProxyConfig>) {
        let mut excluded = BTreeSet::new();
        let mut config = Arc::clone(whole);
        for _ in 0..STEPS_MAX {
            let is_new = |key: &&Key| {
                !excluded.contains(*key) && self.view.resource(key).is_some_and(|policy| may_be_left_out(policy))
            };
            let causes = self.refused_in(&config).flat_map(|refusal| refusal.causes.iter());
            let (of_producers, others): (Vec<_>, _) =
                causes.filter(is_new).cloned().partition(|key| self.producers.contains_key(key));
            let more = if of_producers.is_empty() { others } else { of_producers };
            if more.is_empty() {
                break;
            }
            excluded.extend(more);
            config = self.without(&excluded).unwrap_or_default();
        }
        (excluded, config)
    }

    /// Puts back the MeshTrusts of all trust domains but one, if there is one without which the proxy has not rejected them
    /// yet. The domain that changed last is tried first.
    fn one_trust_domain(&self, excluded: BTreeSet<Key>) -> BTreeSet<Key> {
        let mut policies = BTreeSet::new();
        let mut domains = BTreeMap::<_, (u64, BTreeSet<Key>)>::new();
        for resource in excluded.iter().filter_map(|key| self.view.resource(key)) {
            let Some(trust) = resource.spec::<MeshTrust>() else {
                policies.insert(resource.key.clone());
                continue;
            };
            let (newest, keys) = domains.entry(&trust.trust_domain).or_default();
            *newest = resource.meta.version.max(*newest);
            keys.insert(resource.key.clone());
        }
        let mut domains: Vec<_> = domains.into_values().collect();
        domains.sort_by_key(|(newest, _)| Reverse(*newest));
        let mut tries = domains.iter().take(TRUST_DOMAINS_MAX).map(|(_, trusts)| &policies | trusts);
        tries.find(|fewer| self.is_enough(fewer)).unwrap_or(excluded)
    }

    /// Whether the configuration without these resources has nothing that was rejected.
    fn is_enough(&self, excluded: &BTreeSet<Key>) -> bool {
        self.without(excluded).is_some_and(|config| self.refused_in(&config).next().is_none())
    }

    /// Puts policies back whose absence is not necessary. Those of one producer come back together, and last: one by one,
    /// each could make the proxy reject another version.
    fn fewest(&self, mut fewest: BTreeSet<Key>) -> BTreeSet<Key> {
        let mut groups: BTreeMap<_, BTreeSet<Key>> = BTreeMap::new();
        for (index, key) in fewest.iter().filter(|key| key.kind != registry::MESH_TRUST).enumerate() {
            let producer = self.producers.get(key);
            groups.entry((producer.is_some(), *producer.unwrap_or(&index))).or_default().insert(key.clone());
        }
        for group in groups.values().filter(|_| groups.len() > 1).take(PUT_BACK_MAX) {
            let fewer = &fewest - group;
            if self.is_enough(&fewer) {
                fewest = fewer;
            }
        }
        fewest
    }

    fn without(&self, excluded: &BTreeSet<Key>) -> Option<Arc<ProxyConfig>> {
        generate(&self.view.without(excluded), self.inputs, &mut ProxyCache::default())
    }
}
