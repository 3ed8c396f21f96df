//! Resources in files, in the form of the REST API or of Kubernetes.

mod kubernetes;
mod parse;
mod source;
mod stored;

pub(crate) use kubernetes::SYSTEM_NAMESPACE;
pub(crate) use parse::{Manifest, list_documents, parse_all};
pub(crate) use source::{SourceFile, read, read_tree};
pub(crate) use stored::locate_stored;
