//! The entry point of `kuma-cp`. The code is in the library of this crate: see `lib.rs`.

use std::process::ExitCode;

/// The allocator of the C library takes a tenth of the CPU time for a new proxy.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    kuma_cp::main()
}
