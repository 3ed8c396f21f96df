//! The decisions that the control plane makes on Kubernetes: which sidecar a Pod gets, which writes are admitted, and which
//! Kuma resources represent the objects of a cluster.
//!
//! Everything here is a pure function of the given objects: nothing calls an API server or keeps state. Objects are JSON
//! documents, from which [`objects`] reads only the fields that are needed. Fields that a newer Kubernetes adds to a Pod are
//! therefore preserved.
//!
//! | directory | what it contains |
//! |---|---|
//! | `admission` | responses to admission reviews: permissions, default labels, owners, validation |
//! | `annotations`, `ignored_annotations` | the annotations and labels that configure Kuma, and those on a Pod that have no effect |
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
