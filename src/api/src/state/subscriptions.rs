//! The limits for anonymous streams, and the state that all streams share.

use server::limits::OpenCalls;
use status::StoreProbe;

/// Each stream costs CPU time for each change. Further anonymous clients get 429, and can sign in.
const ANONYMOUS_MAX: usize = 256;
/// The same for one address, which can be that of a load balancer.
const ANONYMOUS_BY_ADDRESS_MAX: usize = 64;

/// The open streams of one API server. Clones share them.
#[derive(Clone)]
pub(crate) struct Subscriptions {
    pub(crate) probe: StoreProbe,
    pub(crate) anonymous: OpenCalls,
    pub(crate) anonymous_by_address: OpenCalls,
}

impl Default for Subscriptions {
    fn default() -> Self {
        Self {
            probe: StoreProbe::default(),
            anonymous: OpenCalls::at_most(ANONYMOUS_MAX),
            anonymous_by_address: OpenCalls::at_most(ANONYMOUS_BY_ADDRESS_MAX),
        }
    }
}
