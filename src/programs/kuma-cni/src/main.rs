//! The entry point of the CNI plugin `kuma-cni`, which container runtimes call. Its logic is in the module `plugin` of this
//! crate's library.

use std::process::ExitCode;

fn main() -> ExitCode {
    kuma_cni::plugin::main()
}
