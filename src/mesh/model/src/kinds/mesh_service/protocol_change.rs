//! Changes a port between TCP and HTTP without failing a call.
//!
//! The callers of an HTTP port send HTTP/2, which only an HTTP inbound converts for its application. An HTTP inbound also serves
//! the callers of a TCP port. So a change passes through that combination, until the leader has marked it as acknowledged.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{MeshService, MeshServicePort, MeshServiceStatus};
use crate::Resource;
use crate::kinds::proto_json::is_default;
use crate::kinds::protocol::Protocol;

/// A change of a port between TCP and HTTP.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProtocolChange {
    /// The protocol of the inbounds during the change: `http`, `http2` or `grpc`.
    pub inbound: String,
    /// Whether callers used HTTP before. The change then waits for them, and otherwise for the instances.
    #[serde(skip_serializing_if = "is_default")]
    pub from_http: bool,
    /// Whether the proxies have acknowledged the intermediate state, so that the change can be completed.
    #[serde(skip_serializing_if = "is_default")]
    pub acknowledged: bool,
}

/// A port is found by its number, because its name can change together with its protocol.
fn find_port(service: &Resource, number: u16) -> Option<&MeshServicePort> {
    service.spec::<MeshService>()?.port_by_number(number.into())
}

impl ProtocolChange {
    /// The changes of a stored MeshService of this zone, by section name; `None` if it has none.
    pub fn list(service: &Resource) -> Option<&BTreeMap<String, Self>> {
        let changes = &service.status::<MeshServiceStatus>()?.endpoints.as_ref()?.protocol_changes;
        (!changes.is_empty() && service.is_local()).then_some(changes)
    }

    fn find(service: &Resource, number: u16) -> Option<&Self> {
        Self::list(service)?.get(&find_port(service, number)?.section_name())
    }

    /// The protocol that the callers of a stored port use; `None` if the service lacks the port.
    pub fn find_called(service: &Resource, number: u16) -> Option<Protocol> {
        find_port(service, number).map(MeshServicePort::protocol)
    }

    /// The change that a port is in on its way to the `wanted` protocol; `None` if its callers can use that.
    pub fn find_next(service: &Resource, number: u16, wanted: Protocol) -> Option<Self> {
        match (Self::find(service, number), Self::find_called(service, number)?) {
            (Some(change), _) => Some(change.clone()).filter(|change| !change.acknowledged),
            (None, called) if called.is_http() == wanted.is_http() => None,
            (None, called) => {
                let inbound = if wanted.is_http() { wanted } else { called };
                Some(Self { inbound: inbound.to_string(), from_http: called.is_http(), acknowledged: false })
            }
        }
    }

    /// The HTTP protocol that the inbounds of a stored port must keep, because callers use it or may still do so.
    pub fn find_kept(service: &Resource, number: u16) -> Option<Protocol> {
        let of_change = Self::find(service, number).map(|change| Protocol::parse(&change.inbound));
        of_change.or_else(|| Self::find_called(service, number)).filter(|protocol| protocol.is_http())
    }
}

#[cfg(test)]
mod tests {
    use crate::labels::MANAGED_BY;
    use crate::registry::MESH_SERVICE;
    use crate::{Key, Meta, Timestamp};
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
            let change = ProtocolChange::find_next(&store(from, None), 80, to).unwrap();
            assert_eq!(change.from_http, from.is_http());
            let changing = store(Tcp, Some(change.clone()));
            assert_eq!(ProtocolChange::find_next(&changing, 80, to).as_ref(), Some(&change));
            assert_eq!(ProtocolChange::find_kept(&changing, 80), Some(inbound));
            assert_eq!(
                ProtocolChange::find_next(&store(Tcp, Some(ProtocolChange { acknowledged: true, ..change })), 80, to),
                None
            );
            assert_eq!(ProtocolChange::find_kept(&store(to, None), 80), Some(to).filter(|it| it.is_http()));
        }
        assert_eq!(ProtocolChange::find_next(&store(Http, None), 80, Grpc), None);
        assert_eq!(ProtocolChange::find_next(&store(Tcp, None), 81, Http), None);
    }
}
