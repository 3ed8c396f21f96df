//! The program `kuma-dp`; what it does is in the library beside it.

use std::process::ExitCode;

fn main() -> ExitCode {
    kuma_dp::main()
}
