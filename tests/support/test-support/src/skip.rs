//! Reports tests that cannot run on this machine, so that they are not counted as passed.

use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write;

/// Reports that the current test lacks a program or a privilege. The test returns afterwards.
///
/// # Panics
/// When the variable `CI` is set: there, a skipped test is a failure.
pub fn skip(reason: impl Display) {
    assert!(std::env::var_os("CI").is_none_or(|value| value.is_empty()), "this test must run in CI: {reason}");
    skip_optional(reason);
}

/// Reports that the current test lacks data that is not part of the project. This is allowed in CI too.
///
/// Appends the line `<package> <test>\t<reason>` to the file `$SKIPPED_TESTS`, which `test.sh` prints last.
///
/// # Panics
/// When that file cannot be written.
pub fn skip_optional(reason: impl Display) {
    let package = std::env::var("CARGO_PKG_NAME").unwrap_or_default();
    let reason = reason.to_string().replace('\n', " ");
    let line = format!("{package} {}\t{reason}\n", std::thread::current().name().unwrap_or_default());
    let written = match std::env::var_os("SKIPPED_TESTS") {
        Some(path) => {
            OpenOptions::new().create(true).append(true).open(path).and_then(|mut file| file.write_all(line.as_bytes()))
        }
        // Unlike `eprint!`, this is not hidden by the test harness.
        None => write!(std::io::stderr(), "skipped: {line}"),
    };
    written.expect("skipped tests can be reported");
}
