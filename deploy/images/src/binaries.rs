//! What a program needs, and what it can do without.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

/// The libraries that a program loads when it starts, its loader among them. None for a static one.
pub(crate) fn libraries(program: &Path) -> Result<Vec<PathBuf>> {
    program.metadata().with_context(|| format!("{} is not there", program.display()))?;
    let output = Command::new("ldd").arg(program).env("LC_ALL", "C").output().context("could not run ldd")?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr).into_owned();
        if reason.contains("not a dynamic executable") {
            return Ok(Vec::new());
        }
        bail!("ldd {}: {}", program.display(), reason.trim());
    }
    parse(&String::from_utf8_lossy(&output.stdout)).with_context(|| program.display().to_string())
}

/// A copy of a program in `directory`, without what only debuggers read.
///
/// # Errors
/// When the program is missing, or `strip` is.
pub(crate) fn strip(program: &Path, directory: &Path) -> Result<PathBuf> {
    program.metadata().with_context(|| format!("{} is not there: build it first", program.display()))?;
    let copy = directory.join(program.file_name().unwrap_or_default());
    let output = Command::new("strip").arg("--strip-debug").arg("-o").arg(&copy).arg(program).output();
    let output = output.context("could not run strip: apt-get install binutils")?;
    if !output.status.success() {
        bail!("strip {}: {}", program.display(), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(copy)
}

/// Reads lines as `libc.so.6 => /lib/libc.so.6 (0x7f00)`. The kernel's own library has no file.
fn parse(output: &str) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for line in output.lines().map(str::trim) {
        let (name, place) = line.split_once(" => ").unwrap_or((line, line));
        if place.starts_with("not found") {
            bail!("the shared library {name} is missing");
        }
        if place.starts_with('/') {
            found.extend(place.split(" (").next().map(PathBuf::from));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_read_from_ldd() {
        let output = "\tlinux-vdso.so.1 (0x7ffc)\n\tlibm.so.6 => /lib/x/libm.so.6 (0x7f1)\n\t/lib64/ld.so.2 (0x7f2)\n";
        assert_eq!(parse(output).unwrap(), ["/lib/x/libm.so.6", "/lib64/ld.so.2"].map(PathBuf::from));
        assert_eq!(parse("\tstatically linked\n").unwrap(), Vec::<PathBuf>::new());
        let error = parse("\tlibmnl.so.0 => not found\n").unwrap_err();
        assert_eq!(error.to_string(), "the shared library libmnl.so.0 is missing");
    }
}
