//! Turns the resources of a mesh into Envoy configuration: the view of a mesh, the configuration of each
//! proxy, and the xDS session that delivers it.
//!
//! This crate is pure: no I/O, no clock, no randomness. Times are passed in.
//!
//! | directory | what it contains |
//! |---|---|
//! | `bootstrap` | the Envoy bootstrap, and the node metadata by which a proxy introduces itself |
//! | `constraints` | checks the constraints that Envoy's API defines for its fields |
//! | `encode` | canonical protobuf: equal content, equal bytes |
//! | `excluded_policies` | runs a proxy without the policies that made it reject a resource |
//! | `generators` | listeners, clusters, endpoints and secrets, before policies edit them |
//! | `generators/gateway` | the parts of listeners that only gateways have: HTTP settings for untrusted clients, hosts and certificates |
//! | `generators/zone_proxy` | the listeners of zone ingresses and zone egresses |
//! | `health` | health discovery (HDS): the checks that Envoy runs on its workload, and the effect of their results |
//! | `inspect` | the configuration of a proxy as JSON, also with shadow policies |
//! | `json` | converts Envoy's messages to JSON and back |
//! | `mesh_cache` | the encoded parts that the proxies of a mesh share across its views |
//! | `nack_cause` | finds the stored resource that made Envoy reject its configuration |
//! | `policies` | one file for each policy, and their list in `registry.rs` |
//! | `policies/failover` | defaults that move traffic away from unresponsive endpoints: pings, keepalives, retries, outlier detection |
//! | `policies/instance_addresses` | calls to the addresses of Pods and machines: the table of their identities, and the mTLS tunnel |
//! | `policies/locality` | how a caller divides its calls among zones and instances: failover, spillover, affinity and drains |
//! | `proxy_builder` | from the view of a mesh to the configuration of one proxy, in parts that proxies share |
//! | `proxy_config` | the encoded configuration of one proxy |
//! | `redact` | hides the values of Secrets in the configurations and errors that people see |
//! | `resource_set` | the Envoy resources that policies edit |
//! | `session` | the delta xDS protocol with one proxy: versions, ACK, NACK |
//! | `split` | moves routes, filters and accepted identities out of listeners, so that their changes close no connection |
//! | `view` | the immutable view of one mesh, updated change by change |
//! | `view/faults` | finds the resources of a view that are not in effect |
//! | `wire_format` | sorts and reads the protobuf bytes of Envoy's messages without decoding them |
//!
//! The configuration of a proxy is a list of references to parts. Each part is cached under a hash of its inputs. The first
//! proxy that needs a part generates, patches and encodes it. The part is dropped when no proxy uses it any more.
//!
//! | part | shared by proxies with the same | generated again when this changes |
//! |---|---|---|
//! | one outbound | rules for its destination | the port, its rules, the backends of its routes |
//! | endpoints of one cluster | load balancing rules, affinity and drains; node or availability zone, if a Service asks for that | these endpoints |
//! | one route of a gateway | route, and rules for its backends | the route, or the rules for its backends |
//! | listeners and certificates of a gateway | MeshGateway, routes and inbound rules | the MeshGateway, its routes or its inbound rules |
//! | inbounds | ports and inbound rules | these rules |
//! | accepted identities and runtime keys | inbounds | the inbounds, or the trusted CAs |
//! | passthrough | ports, MeshTLS and MeshPassthrough | the ports or these policies; with a MeshScope, also the addresses of services |
//! | ports of a Pod without an inbound | ports, MeshTLS and permissions | the ports or these policies |
//! | one of 30 shards of the table of Pods | Pods in that shard of their scope | the address or identity of such a Pod |
//! | the DNS and telemetry settings of `kuma-dp` | workload and reachable services | DNS names, telemetry policies |
//! | base (admin, Prometheus, zone listeners), secrets | not shared | the Dataplane, its certificates; on a zone proxy, services |
//!
//! Listeners have placeholders for the name, address and workload of the proxy (`proxy_config/values.rs`). They are filled in while a
//! response is written to the socket.

pub mod bootstrap;
pub mod constraints;
pub mod encode;
pub mod envoy;
pub mod excluded_policies;
pub mod generators;
pub mod health;
pub mod inspect;
pub mod json;
pub mod mesh_cache;
pub mod nack_cause;
pub mod names;
pub mod policies;
pub mod proxy_builder;
pub mod proxy_config;
pub mod redact;
pub mod resource_set;
pub mod session;
pub mod split;
#[cfg(test)]
pub(crate) mod test_mesh;
pub mod view;
mod wire_format;

pub use excluded_policies::ExcludedPolicies;
pub use mesh_cache::Counters;
pub use model::Kri;
pub use model::kinds::protocol::{self, Protocol};
pub use policies::validation::validate_resource;
pub use proxy_builder::{IdentitySource, ListenerForm, ProxyCache, ProxyInputs, WorkloadIdentity, generate};
pub use proxy_config::{
    ContentHash, EncodedResource, ProxyConfig, ProxyResource, ProxyValues, ResourceType, VersionedResource,
};
pub use redact::Redactor;
pub use resource_set::{Messages, Origin, ResourceSet};
pub use session::Session;
pub use view::{MeshView, Touched, ViewSettings};
