//! The user that runs a joined proxy.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use machine::run_program;
use nix::unistd::{User, getegid, geteuid, setegid, seteuid, setgid, setgroups, setuid};

/// The comment of the users that `join` creates. `leave` deletes no others.
const COMMENT: &str = "created by kuma-dp join";

/// An existing user other than root.
pub(crate) fn find(name: &str) -> Result<User> {
    let user = User::from_name(name)?.with_context(|| format!("--user: the user {name:?} does not exist"))?;
    ensure!(!user.uid.is_root(), "--user: the proxy needs a user other than root");
    Ok(user)
}

/// Creates a system user unless it exists.
pub(crate) fn create(name: &str) -> Result<User> {
    if User::from_name(name)?.is_none() {
        let mut useradd = Command::new("useradd");
        useradd.args(["--system", "--user-group", "--no-create-home", "--home-dir", "/nonexistent"]);
        run_program(useradd.args(["--shell", "/bin/false", "--comment", COMMENT, name]))
            .context("could not create a user for the proxy; create one, and name it with --user")?;
    }
    find(name)
}

/// Deletes a user if [`create`] has created it.
pub(crate) fn remove(name: &str) -> Result<()> {
    if User::from_name(name)?.is_some_and(|user| user.gecos.as_bytes() == COMMENT.as_bytes()) {
        run_program(Command::new("userdel").arg(name))?;
    }
    Ok(())
}

/// Refuses a file that root will run or read, if `user` could replace it. Policies can run code as that user.
pub(crate) fn check_cannot_replace(user: &User, file: &Path) -> Result<()> {
    for path in file.canonicalize()?.ancestors() {
        let metadata = path.metadata()?;
        let write_bit = if metadata.gid() == user.gid.as_raw() { 0o020 } else { 0o002 };
        let is_sticky = metadata.is_dir() && metadata.mode() & 0o1000 != 0;
        ensure!(
            metadata.uid() != user.uid.as_raw() && (is_sticky || metadata.mode() & write_bit == 0),
            "root uses {} at each start, but the user {} can change {}",
            file.display(),
            user.name,
            path.display()
        );
    }
    Ok(())
}

/// Runs `task` with the rights of `user`, in all threads. Its connections are not redirected, so it reaches the control
/// plane even while a transparent proxy is down.
pub(crate) async fn act_as<T>(user: Option<&User>, task: impl Future<Output = Result<T>>) -> Result<T> {
    let Some(user) = user else { return task.await };
    let uid = geteuid();
    let gid = getegid();
    let switched = setgroups(&[]).and_then(|()| setegid(user.gid)).and_then(|()| seteuid(user.uid));
    switched.with_context(|| needs_root(user))?;
    let result = task.await;
    seteuid(uid)?;
    setegid(gid)?;
    result
}

/// Gives up the rights of root for the rest of the process.
pub(crate) fn switch_to(user: &User) -> Result<()> {
    setgroups(&[]).and_then(|()| setgid(user.gid)).and_then(|()| setuid(user.uid)).with_context(|| needs_root(user))
}

fn needs_root(user: &User) -> String {
    format!("could not switch to the user {}; run this command as root", user.name)
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn root_runs_no_program_that_the_proxy_can_replace() {
        let directory = tempfile::tempdir().unwrap();
        let program = tempfile::NamedTempFile::new_in(&directory).unwrap();
        let root = User::from_uid(0.into()).unwrap().unwrap();
        let other = User { uid: 54321.into(), gid: 54321.into(), ..root.clone() };
        assert!(check_cannot_replace(&User { uid: geteuid(), ..root }, program.path()).is_err());
        for (mode, is_safe) in [(0o775, true), (0o1777, true), (0o777, false)] {
            set_permissions(&directory, Permissions::from_mode(mode)).unwrap();
            assert_eq!(check_cannot_replace(&other, program.path()).is_ok(), is_safe, "{mode:o}");
        }
    }
}
