//! Checks certificates by the clocks of their proxies. A single replica has no other way to see that its own clock is wrong.

use std::time::Duration;

use api_types::UnappliedStatus;
use api_types::checks::Finding;
use futures::future::join_all;
use model::registry::DATAPLANE_INSIGHT;
use model::{Expiry, Fault};
use status::{is_invalid_at, read_workload_certificate};
use store::Store;

use super::client::EnvoyAdmin;

/// So many proxies with the oldest certificates are asked, and as many with the newest.
const SAMPLE_LEN: usize = 2;
/// A proxy that is slower is skipped, because firewalls may block all admin ports.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The certificates of a sample of proxies that are valid by the clock of this replica, but not by their own.
pub(crate) async fn check_proxy_clocks(admin: Option<&dyn EnvoyAdmin>, store: &dyn Store) -> Vec<Finding> {
    let Some(admin) = admin else { return Vec::new() };
    let state = &store.snapshot();
    let now = clock::now();
    let certificates = state.list_kind(DATAPLANE_INSIGHT).filter_map(|insight| read_workload_certificate(insight));
    let mut sample: Vec<_> = certificates.filter(|certificate| !is_invalid_at(certificate, now)).collect();
    sample.sort_by_key(|certificate| certificate.not_before);
    if sample.len() > 2 * SAMPLE_LEN {
        sample.drain(SAMPLE_LEN..sample.len() - SAMPLE_LEN);
    }
    let check = |certificate: Expiry| async move {
        let time = tokio::time::timeout(TIMEOUT, admin.read_clock(state.get(&certificate.key)?)).await.ok()??;
        let fault = certificate.report(time).filter(|_| is_invalid_at(&certificate, time))?;
        let message = format!("its clock shows {time}, that of the control plane {now:.0}; {}", fault.message);
        Some(Finding::from(UnappliedStatus::from(&Fault { message, ..fault })))
    };
    join_all(sample.into_iter().map(check)).await.into_iter().flatten().collect()
}
