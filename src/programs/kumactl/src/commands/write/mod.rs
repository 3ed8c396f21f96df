//! The commands that write resources, and the preview and history of their writes.

pub(crate) mod apply;
pub(crate) mod delete;
pub(crate) mod diff;
pub(crate) mod history;
pub(crate) mod mtls;
pub(super) mod preview_text;
pub(crate) mod rollback;
pub(super) mod send;
pub(crate) mod suspend;
