//! The TLS versions and ciphers that the MeshTLS policies of a mesh name.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::kinds::mesh_suspension::MeshSuspension;
use crate::kinds::mesh_tls::{MeshTls, TlsCipher, TlsConf};
use crate::kinds::tls_version::{TlsVersion, TlsVersionRange};
use crate::labels::{EFFECT, NAMESPACE, POLICY_ROLE};
use crate::{Labels, Resource};

/// The limits of all rules that have any. The order of the policies is left out, so a proxy has one of the values that apply to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsTerms(pub BTreeSet<TlsLimits>);

/// The versions and ciphers of one rule. An absent value is the default of Envoy.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct TlsLimits {
    /// The namespace to which the rule is restricted.
    namespace: Option<String>,
    min: Option<TlsVersion>,
    max: Option<TlsVersion>,
    ciphers: Option<Vec<TlsCipher>>,
}

impl TlsLimits {
    /// The same limits as a rule has them.
    pub fn to_conf(&self) -> TlsConf {
        let tls_version = Some(TlsVersionRange { min: self.min.clone(), max: self.max.clone() });
        TlsConf { tls_version, tls_ciphers: self.ciphers.clone(), mode: None }
    }
}

impl TlsTerms {
    /// Reads the policies that are in effect. `suspensions` are the MeshSuspensions of their mesh.
    pub fn read<'a>(policies: impl IntoIterator<Item = &'a Arc<Resource>>, suspensions: &[&Arc<Resource>]) -> Self {
        let is_suspended = |policy: &Resource| {
            suspensions.iter().filter_map(|it| it.spec::<MeshSuspension>()).any(|it| it.suspends(policy))
        };
        let mut all = BTreeSet::new();
        for policy in policies.into_iter().filter(|it| it.label(EFFECT) != Some("shadow") && !is_suspended(it)) {
            let is_of_operator = policy.label(POLICY_ROLE).is_none_or(|role| role == "system");
            let namespace = policy.label(NAMESPACE).filter(|_| !is_of_operator);
            let rules = policy.spec::<MeshTls>().into_iter().flat_map(|spec| &spec.rules);
            let limiting =
                rules.map(|it| &it.default).filter(|it| it.tls_version.is_some() || it.tls_ciphers.is_some());
            all.extend(limiting.map(|conf| TlsLimits {
                namespace: namespace.map(str::to_owned),
                min: conf.tls_version.as_ref().and_then(|range| range.min.clone()),
                max: conf.tls_version.as_ref().and_then(|range| range.max.clone()),
                ciphers: conf.tls_ciphers.clone(),
            }));
        }
        Self(all)
    }

    fn list_for<'a>(&'a self, labels: &'a Labels) -> impl Iterator<Item = &'a TlsLimits> {
        self.0.iter().filter(|limits| limits.namespace.is_none() || limits.namespace.as_ref() == labels.get(NAMESPACE))
    }

    /// Whether a proxy with these labels can switch to the other terms at any time: it has the same limits there, or both allow
    /// TLS 1.3, which has no choice of ciphers and works with every key.
    pub fn is_compatible(&self, other: &Self, labels: &Labels) -> bool {
        let mut maxima = self.list_for(labels).chain(other.list_for(labels)).flat_map(|limits| &limits.max);
        self.list_for(labels).eq(other.list_for(labels))
            || maxima.all(|max| matches!(max, TlsVersion::Auto | TlsVersion::Tls13))
    }

    /// Limits that allow whatever one of these terms allows to a proxy; `None` if it can switch between them at any time.
    pub fn widen(all: &[&Self], labels: &Labels) -> Option<TlsLimits> {
        if all.windows(2).all(|pair| pair[0].is_compatible(pair[1], labels)) {
            return None;
        }
        let list_versions = |read: fn(&TlsLimits) -> &Option<TlsVersion>, default: TlsVersion| {
            let mut versions = BTreeSet::new();
            for terms in all {
                let given = Vec::from_iter(terms.list_for(labels).flat_map(read));
                if given.is_empty() || given.iter().any(|it| **it == TlsVersion::Auto || !it.is_known()) {
                    versions.insert(default.clone());
                }
                versions.extend(given.into_iter().filter(|it| **it != TlsVersion::Auto && it.is_known()).cloned());
            }
            versions
        };
        let maxima = list_versions(|limits| &limits.max, TlsVersion::Tls13);
        let minima = list_versions(|limits| &limits.min, TlsVersion::Tls12);
        let mut ciphers = Some(BTreeSet::new());
        for terms in all {
            let lists = Vec::from_iter(terms.list_for(labels).flat_map(|limits| &limits.ciphers));
            ciphers.take_if(|_| lists.is_empty() || lists.iter().any(|list| list.is_empty()));
            ciphers.iter_mut().for_each(|known| known.extend(lists.iter().copied().flatten().cloned()));
        }
        let min = minima.first().into_iter().chain(maxima.first()).min().cloned();
        Some(TlsLimits { namespace: None, min, max: maxima.last().cloned(), ciphers: ciphers.map(Vec::from_iter) })
    }

    /// Whether the ciphers of a proxy with these labels work only with an RSA key.
    pub fn needs_rsa(&self, labels: &Labels) -> bool {
        let lists = Vec::from_iter(self.list_for(labels).flat_map(|it| &it.ciphers).filter(|list| !list.is_empty()));
        let Some(first) = lists.first() else { return false };
        let allows_ecdsa = first.iter().any(|it| !it.needs_rsa() && lists.iter().all(|list| list.contains(it)));
        !allows_ecdsa && lists.iter().all(|list| list.iter().any(TlsCipher::needs_rsa))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn widened_limits_allow_the_old_and_the_new_handshake() {
        let ecdsa = "ECDHE-ECDSA-AES128-GCM-SHA256";
        let rsa = "ECDHE-RSA-AES128-GCM-SHA256";
        let only = |version| json!([{"min": version, "max": version}]);
        let with_cipher = |cipher| json!([{"max": "TLS12", "ciphers": [cipher]}]);
        let both_versions = json!({"min": "TLS12", "max": "TLS13"});
        for (old, new, expected) in [
            (only("TLS12"), only("TLS13"), both_versions.clone()),
            (json!([]), with_cipher(rsa), both_versions),
            (with_cipher(ecdsa), with_cipher(rsa), json!({"min": "TLS12", "max": "TLS12", "ciphers": [ecdsa, rsa]})),
            (json!([{"max": "TLS11"}]), only("TLS13"), json!({"min": "TLS11", "max": "TLS13"})),
            (json!([]), only("TLS13"), Value::Null),
            (only("TLS12"), only("TLS12"), Value::Null),
            (json!([]), json!([{"namespace": "other", "max": "TLS12"}]), Value::Null),
        ] {
            let [old, new] = [old, new].map(|terms| serde_json::from_value::<TlsTerms>(terms).unwrap());
            assert_eq!(json!(TlsTerms::widen(&[&old, &new], &Labels::new())), expected, "{old:?} {new:?}");
        }
    }
}
