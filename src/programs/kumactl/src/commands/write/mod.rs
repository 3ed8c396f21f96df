//! The commands that write resources, and the preview of their writes.

pub(crate) mod apply;
pub(crate) mod delete;
pub(crate) mod diff;
mod preview_text;
