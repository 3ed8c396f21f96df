//! Keeps the token out of the list of processes, which every user of the machine can read.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result};
use joining::JOIN_TOKEN_VARIABLE;
use nix::sys::memfd::{MFdFlags, memfd_create};

/// The flag that holds a token.
const TOKEN: &str = "--dataplane-token";
/// The flag that names an open file with the token instead.
const TOKEN_FD: &str = "--dataplane-token-fd";

/// Runs the same program again, as the same process, when the command line holds a token; the token then is
/// in a file in memory. Returns when there is nothing to hide, or it cannot be hidden.
pub(crate) fn hide_token() {
    let Some((arguments, token)) = without_token(std::env::args_os()) else { return };
    if let Err(error) = run_again(&arguments, TOKEN_FD, &token) {
        eprintln!("kuma-dp: the token is visible in the list of processes, use --dataplane-token-file: {error:#}");
    }
}

/// Like [`hide_token`], for the token of `kuma-dp join`. It is also removed from the environment.
pub(crate) fn hide_join_token(token: &str) {
    let arguments: Vec<_> = std::env::args_os().filter(|argument| argument != token).collect();
    if let Err(error) = run_again(&arguments, "--token-fd", token.as_ref()) {
        eprintln!("kuma-dp: the token is visible in the list of processes, pass it on standard input: {error:#}");
    }
}

/// The arguments without the token, and the token. `None` when there is none, or more than one, which is an
/// error that the parser explains.
fn without_token(arguments: impl Iterator<Item = OsString>) -> Option<(Vec<OsString>, OsString)> {
    let mut arguments = arguments.peekable();
    let mut others = Vec::new();
    let mut tokens = Vec::new();
    while let Some(argument) = arguments.next() {
        if argument == "--" {
            others.push(argument);
            others.extend(arguments);
            break;
        }
        if argument == TOKEN {
            tokens.push(arguments.next()?);
        } else if let Some(token) = argument.as_bytes().strip_prefix(format!("{TOKEN}=").as_bytes()) {
            tokens.push(OsString::from_vec(token.to_vec()));
        } else {
            others.push(argument);
        }
    }
    let [token] = tokens.try_into().ok()?;
    Some((others, token))
}

/// Returns only on failure.
fn run_again(arguments: &[OsString], flag: &str, token: &OsStr) -> Result<()> {
    let program = std::env::current_exe().context("could not find the executable of kuma-dp")?;
    // Without the flag for it, the file stays open in the program that is run.
    let mut file = File::from(memfd_create(c"dataplane-token", MFdFlags::empty())?);
    file.write_all(token.as_bytes())?;
    let (name, arguments) = arguments.split_first().context("the command line lacks the program name")?;
    let descriptor = format!("{flag}={}", file.as_raw_fd());
    // Before a `--`, behind which nothing is a flag.
    let at = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    let mut command = Command::new(program);
    command.env_remove(JOIN_TOKEN_VARIABLE);
    command.arg0(name).args(&arguments[..at]).arg(descriptor).args(&arguments[at..]);
    Err(command.exec()).context("could not run kuma-dp again")
}

/// Reads the token out of the file that [`hide_token`] left open, and closes it: Envoy must not inherit it.
///
/// # Errors
/// When there is no such file.
pub(crate) fn take_token(descriptor: i32) -> Result<String> {
    let token = std::fs::read_to_string(format!("/proc/self/fd/{descriptor}"));
    let token = token.with_context(|| format!("{TOKEN_FD}: could not read the token"))?;
    nix::unistd::close(descriptor).with_context(|| format!("{TOKEN_FD}: could not close {descriptor}"))?;
    Ok(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(arguments: &[&str]) -> Option<(String, String)> {
        let (others, token) = without_token(arguments.iter().map(OsString::from))?;
        Some((others.join(OsStr::new(" ")).into_string().unwrap(), token.into_string().unwrap()))
    }

    #[test]
    fn a_token_is_taken_off_the_command_line_in_both_spellings() {
        let expected = Some(("kuma-dp run --name web".to_owned(), "secret".to_owned()));
        assert_eq!(split(&["kuma-dp", "run", "--dataplane-token", "secret", "--name", "web"]), expected);
        assert_eq!(split(&["kuma-dp", "run", "--dataplane-token=secret", "--name", "web"]), expected);
    }

    #[test]
    fn command_lines_without_one_token_stay() {
        assert_eq!(split(&["kuma-dp", "run", "--dataplane-token-file", "f"]), None);
        assert_eq!(split(&["kuma-dp", "run", "--dataplane-token"]), None);
        assert_eq!(split(&["kuma-dp", "run", "--dataplane-token=a", "--dataplane-token=b"]), None);
        assert_eq!(split(&["kuma-dp", "exec-envoy", "1", "--", "x", "--dataplane-token=a"]), None);
    }
}
