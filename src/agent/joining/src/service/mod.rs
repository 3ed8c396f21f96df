//! The Dataplane of a joined proxy, from its flags or from a file.

mod description;
mod file;
#[cfg(test)]
mod tests;

pub(crate) use description::LocalDataplane;
pub(crate) use file::DataplaneFile;
