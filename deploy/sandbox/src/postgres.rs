//! A PostgreSQL server of its own, on a free port.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use crate::ports::free_port;

/// PostgreSQL refuses to run as root, so root runs it as `nobody`.
const NOBODY: u32 = 65534;

/// A running server with the superuser and the empty database `kuma`. It is stopped when it is dropped.
#[derive(Debug)]
pub struct Postgres {
    dir: TempDir,
    port: u16,
    user: Option<u32>,
}

impl Postgres {
    /// The password of the user `kuma`.
    pub const PASSWORD: &str = "sandbox's password";

    /// Creates a server with the programs on the `PATH`.
    ///
    /// # Errors
    /// If PostgreSQL is not installed, or does not start.
    pub async fn start() -> Result<Self> {
        let user = nix::unistd::geteuid().is_root().then_some(NOBODY);
        let server = Self { dir: crate::directory()?, port: free_port()?, user };
        std::os::unix::fs::chown(server.dir.path(), user, user)?;
        server.write("password", Self::PASSWORD)?;
        let flags = "--username=kuma --pwfile=password --auth=password --no-sync --encoding=UTF8 --no-locale";
        server.run("initdb", &flags.split(' ').collect::<Vec<_>>()).await?;
        server.start_again().await?;
        server.run("createdb", &["kuma"]).await?;
        Ok(server)
    }

    /// Its port on loopback.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The variables of a control plane that uses it.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        vec![
            ("KUMA_STORE_TYPE", "postgres".to_owned()),
            ("KUMA_STORE_POSTGRES_PORT", self.port.to_string()),
            ("KUMA_STORE_POSTGRES_PASSWORD", Self::PASSWORD.to_owned()),
        ]
    }

    /// Runs SQL in the database `kuma`, and returns a line for each row.
    ///
    /// # Errors
    /// The error of the server.
    pub async fn sql(&self, sql: &str) -> Result<String> {
        self.run("psql", &["--no-psqlrc", "--no-align", "--tuples-only", "--command", sql]).await
    }

    /// Stops it without a checkpoint, so the next start must recover from the write-ahead log.
    ///
    /// # Errors
    /// If it does not run.
    pub async fn crash(&self) -> Result<()> {
        self.run("pg_ctl", &["stop", "--mode=immediate"]).await.map(drop)
    }

    /// Starts it on its port and data.
    ///
    /// # Errors
    /// If it does not start; with its log.
    pub async fn start_again(&self) -> Result<()> {
        let started = self.run("pg_ctl", &["start", "--log=log", "--options=-k ''"]).await;
        started.map(drop).with_context(|| std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default())
    }

    /// Writes a private file in its directory, which has the configuration in `data`.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write(&self, name: &str, content: &str) -> Result<PathBuf> {
        let path = self.dir.path().join(name);
        std::fs::write(&path, content)?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
        std::os::unix::fs::chown(&path, self.user, self.user)?;
        Ok(path)
    }

    /// Runs a program of PostgreSQL in its directory, and returns the output.
    ///
    /// # Errors
    /// If the program is missing or fails.
    pub async fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        let output = tokio::process::Command::from(self.command(program)).args(arguments).output().await;
        let output = output.with_context(|| format!("could not run {program} of PostgreSQL"))?;
        ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.dir.path()).env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.envs([("PGDATA", "data"), ("PGHOST", "127.0.0.1"), ("PGUSER", "kuma"), ("PGPASSWORD", Self::PASSWORD)]);
        command.env("PGPORT", self.port.to_string());
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.command("pg_ctl").args(["stop", "--mode=immediate"]).output().ok();
    }
}
