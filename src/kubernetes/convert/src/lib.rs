//! Kubernetes: which sidecar a Pod gets, and which Kuma resources its objects stand for.
//!
//! Everything here is a function of the objects that it is given: nothing asks an API server, and nothing keeps state.
//! Objects are JSON documents, of which [`objects`] reads the fields that matter. So what a newer version of Kubernetes
//! adds to a Pod is neither lost nor needed here.
//!
//! | directory | what it contains |
//! |---|---|
//! | `admission` | answers to admission reviews: permissions, default labels, owners, validation |
//! | `controllers` | the Kuma resources for Pods, Services and zone ingresses: Dataplanes, MeshServices, Workloads, MeshZoneAddresses |
//! | `controllers/endpoints` | from EndpointSlices to `status.endpoints` of a MeshService, and the handover to newly selected Pods |
//! | `controllers/gateway_api` | converts the routes of the Gateway API to MeshHTTPRoutes and MeshTCPRoutes, and computes their status |
//! | `controllers/gateway_api/gateways` | converts a Gateway to a MeshGateway, its Secrets, and the objects that run it |
//! | `controllers/service_fields` | protocols of ports, labels for affinity and traffic policies, and warnings about the fields of a Service and about callers that mTLS refuses |
//! | `injector` | adds the sidecar to a Pod, or rejects the Pod with a reason |
//! | `objects` | the fields of Kubernetes objects that the code uses |

pub mod admission;
pub mod annotations;
pub mod controllers;
pub mod ignored_annotations;
pub mod injector;
pub mod objects;
