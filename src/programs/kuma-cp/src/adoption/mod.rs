//! Takes over the resources of Kuma, and reports what then behaves differently. It reads no store and no network.

mod adopt;
mod differences;
mod global_checks;
mod report;
mod review;
mod settings_checks;
mod source;

pub(crate) use adopt::{adopt, adopted};
pub(crate) use report::ImportReport;
pub(crate) use review::review;
pub(crate) use source::KumaData;
