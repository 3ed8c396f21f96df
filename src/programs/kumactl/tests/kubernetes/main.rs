//! What `kumactl install control-plane` prints, applied to a real API server, with the webhooks of a control plane behind
//! it.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod installation;
mod kubeconfig;
mod webhooks;
