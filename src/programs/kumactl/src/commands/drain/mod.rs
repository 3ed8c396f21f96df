//! `kumactl drain` and `kumactl undrain`.

mod assessment;
mod dispatch;
mod instance;
mod remaining;
mod zone;

pub(crate) use dispatch::{drain, undrain};
