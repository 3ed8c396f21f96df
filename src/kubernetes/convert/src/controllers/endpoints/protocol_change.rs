//! Changes a port between TCP and HTTP without failing a call.
//!
//! The callers of an HTTP port send HTTP/2, which only an HTTP inbound converts for its application. An HTTP inbound also serves
//! the callers of a TCP port. So a change passes through that combination, until the leader has marked it as acknowledged.

use model::Resource;
use model::kinds::mesh_service::{MeshService, ProtocolChange, ServiceEndpoints};
use model::kinds::protocol::Protocol;

/// Finds a stored MeshService of the namespace by its name there.
pub type FindMeshService<'a> = &'a dyn Fn(&str) -> Option<&'a Resource>;

/// The protocol that the callers of a stored port use; `None` if the service lacks the port.
pub(in crate::controllers) fn find_called_protocol(stored: &Resource, section: &str) -> Option<Protocol> {
    let port = stored.spec::<MeshService>()?.ports.iter().find(|port| port.section_name() == section)?;
    Some(Protocol::parse(&port.app_protocol))
}

fn find_change<'a>(stored: &'a Resource, section: &str) -> Option<&'a ProtocolChange> {
    ServiceEndpoints::from_service(stored)?.protocol_changes.get(section)
}

/// The change that a port is in on its way to the `wanted` protocol; `None` if its callers can use that.
pub(in crate::controllers) fn next_change(
    stored: &Resource,
    section: &str,
    wanted: Protocol,
) -> Option<ProtocolChange> {
    let start = |inbound: Protocol| Some(ProtocolChange { inbound: inbound.to_string(), acknowledged: false });
    match (find_change(stored, section), find_called_protocol(stored, section)?) {
        (Some(change), _) => Some(change.clone()).filter(|change| !change.acknowledged),
        (None, called) if called.is_http() == wanted.is_http() => None,
        (None, called) => start(if wanted.is_http() { wanted } else { called }),
    }
}

/// The HTTP protocol that the inbounds of a stored port must keep, because callers use it or may still do so.
pub(in crate::controllers) fn find_kept_protocol(stored: &Resource, section: &str) -> Option<Protocol> {
    let of_change = find_change(stored, section).map(|change| Protocol::parse(&change.inbound));
    of_change.or_else(|| find_called_protocol(stored, section)).filter(|protocol| protocol.is_http())
}

#[cfg(test)]
mod tests {
    use model::labels::MANAGED_BY;
    use model::registry::MESH_SERVICE;
    use model::{Key, Meta, Timestamp};
    use serde_json::json;

    use super::*;

    fn store(called: Protocol, change: Option<ProtocolChange>) -> Resource {
        let spec = json!({"selector": {}, "ports": [{"name": "web", "port": 80, "appProtocol": called.as_str()}]});
        let changes = change.map_or(json!({}), |change| json!({"web": change}));
        let labels = [(MANAGED_BY.to_owned(), "k8s-controller".to_owned())].into();
        Resource {
            key: Key::new(MESH_SERVICE, "default", "web.shop"),
            meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) },
            spec: (MESH_SERVICE.codec.decode)(spec).unwrap(),
            status: Some(
                (MESH_SERVICE.codec.decode_status)(json!({"endpoints": {"protocolChanges": changes}})).unwrap(),
            ),
        }
    }

    #[test]
    fn callers_use_tcp_and_inbounds_http_until_the_change_is_acknowledged() {
        use Protocol::{Grpc, Http, Tcp};
        for (from, to, inbound) in [(Tcp, Http, Http), (Grpc, Tcp, Grpc)] {
            let change = next_change(&store(from, None), "web", to).unwrap();
            let changing = store(Tcp, Some(change.clone()));
            assert_eq!(next_change(&changing, "web", to).as_ref(), Some(&change));
            assert_eq!(find_kept_protocol(&changing, "web"), Some(inbound));
            assert_eq!(
                next_change(&store(Tcp, Some(ProtocolChange { acknowledged: true, ..change })), "web", to),
                None
            );
            assert_eq!(find_kept_protocol(&store(to, None), "web"), Some(to).filter(|it| it.is_http()));
        }
        assert_eq!(next_change(&store(Http, None), "web", Grpc), None);
        assert_eq!(next_change(&store(Tcp, None), "new", Http), None);
    }
}
