//! The user that runs a joined proxy.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use nix::unistd::{User, getegid, geteuid, setegid, seteuid, setgid, setgroups, setuid};

use crate::machine::run_program;

/// The comment of the users that `join` creates. `leave` deletes no others.
const COMMENT: &str = "created by kuma-dp join";

/// An existing user other than root.
pub(super) fn find(name: &str) -> Result<User> {
    let user = User::from_name(name)?.with_context(|| format!("--user: the user {name:?} does not exist"))?;
    ensure!(!user.uid.is_root(), "--user: the proxy needs a user other than root");
    Ok(user)
}

/// Creates a system user unless it exists.
pub(super) fn create(name: &str) -> Result<User> {
    if User::from_name(name)?.is_none() {
        let mut useradd = Command::new("useradd");
        useradd.args(["--system", "--user-group", "--no-create-home", "--home-dir", "/nonexistent"]);
        run_program(useradd.args(["--shell", "/bin/false", "--comment", COMMENT, name]))
            .context("could not create a user for the proxy; create one, and name it with --user")?;
    }
    find(name)
}

/// Deletes a user if [`create`] has created it.
pub(super) fn remove(name: &str) -> Result<()> {
    if User::from_name(name)?.is_some_and(|user| user.gecos.as_bytes() == COMMENT.as_bytes()) {
        run_program(Command::new("userdel").arg(name))?;
    }
    Ok(())
}

/// Runs `task` with the rights of `user`, in all threads. Its connections are not redirected, so it reaches the control
/// plane even while a transparent proxy is down.
pub(super) async fn act_as<T>(user: Option<&User>, task: impl Future<Output = Result<T>>) -> Result<T> {
    let Some(user) = user else { return task.await };
    let (uid, gid) = (geteuid(), getegid());
    let switched = setgroups(&[]).and_then(|()| setegid(user.gid)).and_then(|()| seteuid(user.uid));
    switched.with_context(|| needs_root(user))?;
    let result = task.await;
    seteuid(uid)?;
    setegid(gid)?;
    result
}

/// Gives up the rights of root for the rest of the process.
pub(super) fn switch_to(user: &User) -> Result<()> {
    setgroups(&[]).and_then(|()| setgid(user.gid)).and_then(|()| setuid(user.uid)).with_context(|| needs_root(user))
}

fn needs_root(user: &User) -> String {
    format!("could not switch to the user {}; run this command as root", user.name)
}
