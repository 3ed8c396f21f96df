//! The program `install-cni`, which runs on each node; what it does is in the library beside it.

use std::process::ExitCode;

fn main() -> ExitCode {
    kuma_cni::installer::main()
}
