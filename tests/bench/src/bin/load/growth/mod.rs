//! Times every command, route and page in a mesh of the usual size, and in one of ten times that.

mod cases;
mod report;
mod subject;

pub(crate) use report::{Flags, run};
