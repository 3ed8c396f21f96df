//! The background tasks of the control plane. `list.rs` names all of them.

mod list;
mod owner;

pub(crate) use list::{TaskInputs, start};
