//! Checks that a program which a test needs is installed.

/// Whether `program` is on the `PATH`, where `test.sh` puts the test tools. If not, the test is reported as skipped.
pub fn has_program(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&path).any(|directory| directory.join(program).is_file());
    if !is_installed {
        crate::skip(format!("{program} is not installed"));
    }
    is_installed
}
