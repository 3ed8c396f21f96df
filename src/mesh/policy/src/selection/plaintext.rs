//! Whether the operator forbids plaintext calls to Pods that have no sidecar.

use model::Labels;
use model::kinds::mesh_tls::{TlsConf, TlsMode};
use model::labels::{NAMESPACE, ZONE};

use super::{ProxySubject, Selection, select};
use crate::{Policy, PolicySet};

/// The MeshTLS that forbids them in a namespace: the operator's policy that sets `mode: Strict` for all of its Pods.
/// An unreadable mode is strict. The policies and Pod labels of the namespace do not count, because its owner writes them.
pub fn forbidding_policy<'a>(mesh_tls: &'a PolicySet, zone: &str, namespace: &str) -> Option<&'a Policy> {
    let any_pod = ProxySubject {
        labels: Labels::from([(ZONE.to_owned(), zone.to_owned()), (NAMESPACE.to_owned(), namespace.to_owned())]),
        label_hashes: Box::default(),
        zone_origin: true,
        inbounds: Default::default(),
        trusts_producers: false,
        is_gateway: false,
    };
    let of_operator = mesh_tls.policies().iter().filter(|policy| !policy.shadow && policy.author().is_none());
    let (policy, mode) = of_operator
        .filter(|policy| select(policy, &any_pod) == Selection::All)
        .flat_map(|policy| policy.spec.rules.iter().map(move |rule| (policy, rule.conf.typed::<TlsConf>())))
        .filter_map(|(policy, conf)| Some((policy, conf.map_or(Some(TlsMode::Strict), |conf| conf.mode.clone())?)))
        .next_back()?;
    (mode != TlsMode::Permissive).then_some(&**policy)
}
