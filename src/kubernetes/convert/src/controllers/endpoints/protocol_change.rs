//! Changes a port between TCP and HTTP without failing a call.
//!
//! The callers of an HTTP port send HTTP/2, which only an HTTP inbound converts for its application. An HTTP inbound also serves
//! the callers of a TCP port. So a change passes through that combination, until the leader has marked it as acknowledged.

use model::Resource;
use model::kinds::mesh_service::{MeshService, MeshServicePort, ProtocolChange, ServiceEndpoints};
use model::kinds::protocol::Protocol;

/// Finds a stored MeshService of the namespace by its name there.
pub type FindMeshService<'a> = &'a dyn Fn(&str) -> Option<&'a Resource>;

/// A port is found by its number, because its name can change together with its protocol.
fn find_port(stored: &Resource, number: u16) -> Option<&MeshServicePort> {
    stored.spec::<MeshService>()?.ports.iter().find(|port| port.port == i32::from(number))
}

/// The protocol that the callers of a stored port use; `None` if the service lacks the port.
pub(in crate::controllers) fn find_called_protocol(stored: &Resource, number: u16) -> Option<Protocol> {
    Some(Protocol::parse(&find_port(stored, number)?.app_protocol))
}

fn find_change(stored: &Resource, number: u16) -> Option<&ProtocolChange> {
    ServiceEndpoints::from_service(stored)?.protocol_changes.get(&find_port(stored, number)?.section_name())
}

/// The change that a port is in on its way to the `wanted` protocol; `None` if its callers can use that.
pub(in crate::controllers) fn next_change(stored: &Resource, number: u16, wanted: Protocol) -> Option<ProtocolChange> {
    let start = |inbound: Protocol| Some(ProtocolChange { inbound: inbound.to_string(), acknowledged: false });
    match (find_change(stored, number), find_called_protocol(stored, number)?) {
        (Some(change), _) => Some(change.clone()).filter(|change| !change.acknowledged),
        (None, called) if called.is_http() == wanted.is_http() => None,
        (None, called) => start(if wanted.is_http() { wanted } else { called }),
    }
}

/// The HTTP protocol that the inbounds of a stored port must keep, because callers use it or may still do so.
pub(in crate::controllers) fn find_kept_protocol(stored: &Resource, number: u16) -> Option<Protocol> {
    let of_change = find_change(stored, number).map(|change| Protocol::parse(&change.inbound));
    of_change.or_else(|| find_called_protocol(stored, number)).filter(|protocol| protocol.is_http())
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
            let change = next_change(&store(from, None), 80, to).unwrap();
            let changing = store(Tcp, Some(change.clone()));
            assert_eq!(next_change(&changing, 80, to).as_ref(), Some(&change));
            assert_eq!(find_kept_protocol(&changing, 80), Some(inbound));
            assert_eq!(next_change(&store(Tcp, Some(ProtocolChange { acknowledged: true, ..change })), 80, to), None);
            assert_eq!(find_kept_protocol(&store(to, None), 80), Some(to).filter(|it| it.is_http()));
        }
        assert_eq!(next_change(&store(Http, None), 80, Grpc), None);
        assert_eq!(next_change(&store(Tcp, None), 81, Http), None);
    }
}
