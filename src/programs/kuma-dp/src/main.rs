//! The entry point of `kuma-dp`. The code is in the library of this crate: see `lib.rs`.

use std::process::ExitCode;

fn main() -> ExitCode {
    kuma_dp::main()
}
