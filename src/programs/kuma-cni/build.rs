//! Links the plugin statically: it runs outside its image, on nodes whose C library may be older, or musl.
//!
//! Cargo cannot set `crt-static` for one program. So the linker finds scripts in place of the shared libraries, which name
//! the static ones. Where these are not installed, the plugin is linked as usual, and `deploy/images` refuses it.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, io};

/// The shared libraries that Rust's standard library links to.
const SHARED: [&str; 7] = ["c", "dl", "gcc_s", "m", "pthread", "rt", "util"];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    if !env::var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu")) || !has_static_libc() {
        return Ok(());
    }
    let directory = PathBuf::from(env::var("OUT_DIR").map_err(io::Error::other)?);
    for name in SHARED {
        fs::write(
            directory.join(format!("lib{name}.so")),
            "GROUP(-l:libm.a -l:libc.a -l:libgcc_eh.a -l:libgcc.a -l:libpthread.a -l:libdl.a)",
        )?;
    }
    println!("cargo::rustc-link-arg-bin=kuma-cni=-L{}", directory.display());
    println!("cargo::rustc-link-arg-bin=kuma-cni=-static-pie");
    Ok(())
}

fn has_static_libc() -> bool {
    let linker = env::var_os("RUSTC_LINKER").unwrap_or_else(|| "cc".into());
    Command::new(linker).arg("-print-file-name=libc.a").output().is_ok_and(|found| found.stdout.starts_with(b"/"))
}
