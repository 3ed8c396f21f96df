//! A constant for every setting, to be read with [`SettingsTree::get`](crate::SettingsTree::get).

pub use crate::table::access::*;
pub use crate::table::client_limits::*;
pub use crate::table::general::*;
pub use crate::table::oidc::*;
pub use crate::table::resources::*;
pub use crate::table::runtime::*;
pub use crate::table::servers::*;
pub use crate::table::store::*;

/// The path of the section of the injector, which is deserialized as a whole.
pub const INJECTOR_SECTION: &str = "runtime.kubernetes.injector";
