//! Decides what a user of the API may do. It does no I/O.
//!
//! The settings and the stored AccessRoleBindings give a user some rules: the [`Permissions`]. A request needs [`Right`]s, and
//! each must be allowed by one of these rules. No rule denies anything.
//!
//! | module | what it contains |
//! |---|---|
//! | `right` | one verb on some resources, and whether a rule allows it |
//! | `roles` | the built-in roles, and the rules that a binding gives |
//! | `static_access` | the rules that the settings give |
//! | `permissions` | all rules of one user, and the decisions |
//! | `writes` | the rights that a write needs, so that nobody grants more than they have |
//! | `filters` | which parts of a response about several meshes a user may see |

mod filters;
mod permissions;
mod right;
mod roles;
mod route_scope;
mod static_access;
#[cfg(test)]
mod tests;
mod writes;

pub use filters::{MeshFilter, ReadFilter};
pub use model::kinds::access_role::AccessVerb;
pub use permissions::{AccessDenied, Permissions};
pub use right::Right;
pub use roles::{check_references, list_unresolved, warn_of_unknown_names};
pub use static_access::StaticAccess;
pub use writes::PUT_VERBS;
