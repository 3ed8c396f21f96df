//! The program `kuma-cni`, called by container runtimes; what it does is in the library beside it.

use std::process::ExitCode;

fn main() -> ExitCode {
    kuma_cni::plugin::main()
}
