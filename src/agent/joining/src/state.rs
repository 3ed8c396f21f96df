//! The state directory of a joined proxy.
//!
//! The directory and `proxy.json` belong to the user who joined. `credentials` and `work` belong to the user of the proxy.
//! Policies can run code as that user, so root opens the files in these two with the rights of that user. It takes only the
//! destinations to redirect from them, and which of the ports in the settings are in use.

use std::fs::{File, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use join_client::{MemberSecret, Membership};
use machine::WorkDir;
use machine::files::{PRIVATE, write, write_public};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, User, geteuid};
use redirection::{DeclaredPort, RedirectRequest, VirtualRangesFile};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::proxy::JoinedProxy;
use crate::service::{DataplaneFile, LocalDataplane};

pub(crate) const INCOMPLETE: &str = "the join was not completed: run `kuma-dp join` again";

const DIRECTORY_OF_ROOT: &str = "/var/lib/kuma-dp";
const SETTINGS: &str = "proxy.json";
/// The format of the settings. It increases with each change that an older program would misread.
const SETTINGS_VERSION: u32 = 1;
/// The state of the iptables rules.
const RULES_STATUS: &str = "rules.json";
/// Locked while the watcher of the iptables rules runs.
const WATCHER_LOCK: &str = "rules.lock";
const CREDENTIALS: &str = "credentials";
const SECRET: &str = "secret.json";
const ENDING: &str = "ending";
const WORK: &str = "work";
/// The output of a proxy that was started with `--background`.
const LOG: &str = "proxy.log";
/// Locked while the proxy runs.
const PROXY_LOCK: &str = "proxy.lock";
/// Locked while `join` or `leave` makes changes. It also marks the directory as ours.
const SETUP_LOCK: &str = "setup.lock";
/// Far above the size of a CA bundle. A longer file is an error.
const FILE_LEN_MAX: usize = 16 << 20;

/// Three times the default drain time, as in systemd. After it, a command fails and names the process.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The settings have a format that this program does not know.
#[derive(Debug, thiserror::Error)]
#[error(
    "{} was written by a newer kuma-dp, in format {version} instead of {SETTINGS_VERSION}, and is unchanged. Install that \
     release again; to use this one, run `kuma-dp leave` with the newer one first",
    .path.display()
)]
pub(crate) struct NewerSettings {
    path: PathBuf,
    version: u32,
}

/// The part of the settings that all formats have.
#[derive(Deserialize)]
struct SettingsHeader {
    /// Release 0.3.0 writes version 1 without this field.
    version: Option<u32>,
}

#[derive(Serialize)]
struct VersionedSettings<'a> {
    version: u32,
    #[serde(flatten)]
    proxy: &'a JoinedProxy,
}

/// A state directory that other users cannot change.
#[derive(Clone, Debug)]
pub(crate) struct StateDir {
    path: PathBuf,
}

impl StateDir {
    /// Opens the directory, and creates it if it is missing.
    pub(crate) fn create(given: Option<&Path>) -> Result<Self> {
        let state = Self::checked(&path_or_default(given)?)?;
        // `leave` deletes what is in it.
        let is_foreign = |entry: std::fs::DirEntry| entry.file_name() != "lost+found";
        if !state.path.join(SETUP_LOCK).exists() && state.path.read_dir()?.flatten().any(is_foreign) {
            bail!("{} has other files; choose an empty directory with --state-dir", state.path.display());
        }
        Ok(state)
    }

    /// Opens the directory of an earlier `join`, if there is one.
    pub(crate) fn find(given: Option<&Path>) -> Result<Option<Self>> {
        let path = path_or_default(given)?;
        path.join(SETUP_LOCK).exists().then(|| Self::checked(&path)).transpose()
    }

    /// Opens the directory of an earlier `join`.
    pub(crate) fn open(given: Option<&Path>) -> Result<Self> {
        let path = path_or_default(given)?;
        let remedy = "use the same user and --state-dir as for `kuma-dp join`";
        ensure!(path.join(SETUP_LOCK).exists(), "no proxy has joined in {}; {remedy}", path.display());
        Self::checked(&path)
    }

    fn checked(path: &Path) -> Result<Self> {
        let text = path.to_str().context("--state-dir: the path is not valid UTF-8")?;
        Ok(Self { path: WorkDir::open(text).context("--state-dir")?.path().to_owned() })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The name of the user, from which that of the systemd unit follows. Each proxy of a machine has its own.
    pub(crate) fn instance(&self) -> String {
        if Path::new(DIRECTORY_OF_ROOT).canonicalize().is_ok_and(|default| default == self.path) {
            return "kuma-dp".to_owned();
        }
        model::names::synced_name("", "kuma-dp", &[&self.path.to_string_lossy()])
    }

    pub(crate) fn work_dir(&self) -> PathBuf {
        self.path.join(WORK)
    }

    pub(crate) fn log_file(&self) -> PathBuf {
        self.path.join(LOG)
    }

    pub(crate) fn rules_status_file(&self) -> PathBuf {
        self.path.join(RULES_STATUS)
    }

    pub(crate) fn redirect_request_file(&self) -> PathBuf {
        self.work_dir().join("redirect.json")
    }

    /// The copy of the last Dataplane file with which the proxy has run.
    pub(crate) fn accepted_dataplane_file(&self) -> PathBuf {
        self.work_dir().join("dataplane.yaml")
    }

    fn unfinished_join_file(&self) -> PathBuf {
        self.work_dir().join("unfinished-join")
    }

    /// Whether the proxy has never been ready with its iptables rules. They are then removed when it ends.
    pub(crate) fn is_join_unfinished(&self) -> bool {
        self.unfinished_join_file().symlink_metadata().is_ok()
    }

    /// Root must do this as the user of the proxy.
    pub(crate) fn set_join_unfinished(&self, is_unfinished: bool) -> Result<()> {
        set_marker(&self.unfinished_join_file(), is_unfinished)
    }

    /// Whether `leave` is ending the stored membership, and will drain the proxy itself.
    pub(crate) fn is_membership_ending(&self) -> bool {
        self.credential(ENDING).symlink_metadata().is_ok()
    }

    /// Root must do this as the user of the proxy. A failure only costs the drain, so a full disk does not stop the command.
    pub(crate) fn set_membership_ending(&self, is_ending: bool) {
        if let Err(error) = set_marker(&self.credential(ENDING), is_ending) {
            tracing::warn!("the proxy may stop without draining: {error:#}");
        }
    }

    pub(crate) fn virtual_ranges(&self) -> VirtualRangesFile {
        VirtualRangesFile(self.work_dir().join("virtual-ranges"))
    }

    pub(crate) fn token_file(&self) -> PathBuf {
        self.credential("token")
    }

    pub(crate) fn ca_file(&self) -> PathBuf {
        self.credential("ca.crt")
    }

    pub(crate) fn credentials_dir(&self) -> PathBuf {
        self.path.join(CREDENTIALS)
    }

    fn credential(&self, name: &str) -> PathBuf {
        self.credentials_dir().join(name)
    }

    /// Creates what the proxy writes to, and gives it to `user`.
    pub(crate) fn prepare(&self, user: Option<&User>) -> Result<()> {
        self.lock_file(PROXY_LOCK)?;
        for name in [CREDENTIALS, WORK] {
            private_files::create_dir(&self.path.join(name))?;
        }
        if let Some(user) = user {
            std::fs::set_permissions(&self.path, Permissions::from_mode(0o755))?;
            for name in [CREDENTIALS, WORK, PROXY_LOCK] {
                hand_over(&self.path.join(name), user)?;
            }
        }
        Ok(File::open(&self.path)?.sync_all()?)
    }

    /// The user who owns the credentials, if that is another one than we are.
    pub(crate) fn user(&self) -> Result<Option<User>> {
        match self.path.join(CREDENTIALS).metadata() {
            Ok(metadata) if metadata.uid() != geteuid().as_raw() => {
                let uid = metadata.uid();
                let path = self.path.display();
                let missing = || format!("the user of the proxy is gone: create one with UID {uid}, or delete {path}");
                Ok(Some(User::from_uid(uid.into())?.with_context(missing)?))
            }
            _ => Ok(None),
        }
    }

    /// # Errors
    /// If the settings are damaged, or are [`NewerSettings`].
    pub(crate) fn proxy(&self) -> Result<Option<JoinedProxy>> {
        let path = self.path.join(SETTINGS);
        match read_json(&path)? {
            Some(SettingsHeader { version: Some(version) }) if version > SETTINGS_VERSION => {
                Err(NewerSettings { path, version }.into())
            }
            _ => read_json(&path),
        }
    }

    /// The last Dataplane file with which the proxy has run. Root must read it as the user of the proxy.
    pub(crate) fn accepted_dataplane(&self, proxy: &JoinedProxy) -> Option<DataplaneFile> {
        let text = String::from_utf8(read(&self.accepted_dataplane_file()).ok()??).ok()?;
        DataplaneFile::parse_accepted(proxy.flags.dataplane_file.as_ref()?, text).ok()
    }

    pub(crate) fn save_proxy(&self, proxy: &JoinedProxy) -> Result<()> {
        let settings = VersionedSettings { version: SETTINGS_VERSION, proxy };
        write_public(&self.path.join(SETTINGS), &serde_json::to_vec_pretty(&settings)?)
    }

    /// Replaces the ports in the request of the previous proxy. Root must do this as the user of the proxy.
    pub(crate) fn request_ports(&self, dataplane: &LocalDataplane) -> Result<()> {
        let Ok(Some(previous)) = read_json(&self.redirect_request_file()) else { return Ok(()) };
        let request = RedirectRequest { ports: DeclaredPort::list(&dataplane.spec), ..previous };
        write(&self.redirect_request_file(), &serde_json::to_vec(&request)?)
    }

    pub(crate) fn has_secret(&self) -> bool {
        self.credential(SECRET).symlink_metadata().is_ok()
    }

    /// The secret by which the control plane recognizes a repeated join. It is on the disk before it is used.
    pub(crate) fn secret(&self) -> Result<MemberSecret> {
        let path = self.credential(SECRET);
        if let Some(secret) = read_json(&path)? {
            return Ok(secret);
        }
        let secret = MemberSecret::generate();
        write(&path, &serde_json::to_vec(&secret)?)?;
        Ok(secret)
    }

    /// The membership, with the CAs of the CA file: a rotation changes that file.
    pub(crate) fn membership(&self) -> Result<Option<Membership>> {
        let mut membership: Option<Membership> = read_json(&self.credential("membership.json"))?;
        if let (Some(membership), Some(ca)) = (&mut membership, read(&self.ca_file())?) {
            membership.ca_pem = String::from_utf8(ca)?;
        }
        Ok(membership)
    }

    /// Writes the membership last, so that it never exists without the other files.
    pub(crate) fn save_membership(&self, membership: &Membership) -> Result<()> {
        write(&self.ca_file(), membership.ca_pem.as_bytes())?;
        write(&self.token_file(), membership.token.as_bytes())?;
        write(&self.credential("membership.json"), &serde_json::to_vec(membership)?)
    }

    /// Keeps other `join` and `leave` commands out until the file is dropped.
    pub(crate) fn lock_setup(&self) -> Result<File> {
        self.lock(SETUP_LOCK, "another `kuma-dp join` or `kuma-dp leave`")
    }

    /// Makes this process the proxy of the directory until the file is dropped.
    pub(crate) fn lock_proxy(&self) -> Result<File> {
        self.lock(PROXY_LOCK, "a proxy")
    }

    /// The process of the proxy. The kernel names it, so it is never stale. The proxy itself must not ask: closing the
    /// file would release its lock.
    pub(crate) fn running_proxy(&self) -> Result<Option<Pid>> {
        self.find_holder(PROXY_LOCK)
    }

    /// Makes this process the watcher of the iptables rules until the file is dropped.
    pub(crate) fn lock_watcher(&self) -> Result<File> {
        self.lock(WATCHER_LOCK, "a watcher of the iptables rules")
    }

    /// The process that watches the iptables rules.
    pub(crate) fn running_watcher(&self) -> Result<Option<Pid>> {
        self.find_holder(WATCHER_LOCK)
    }

    /// Sends SIGTERM to the process that `find` names, and waits until it has released its lock.
    pub(crate) async fn terminate(name: &str, find: impl Fn() -> Result<Option<Pid>>) -> Result<()> {
        let Some(process) = find()? else { return Ok(()) };
        match kill(process, Signal::SIGTERM) {
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(error) => return Err(error).with_context(|| format!("could not stop process {process}")),
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        while let Some(process) = find()? {
            ensure!(Instant::now() < deadline, "{name} still runs: stop process {process}, and repeat this command");
            tokio::time::sleep(STOP_POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn find_holder(&self, name: &str) -> Result<Option<Pid>> {
        let mut lock = whole_file();
        fcntl(self.lock_file(name)?, FcntlArg::F_GETLK(&mut lock))?;
        if i32::from(lock.l_type) == libc::F_UNLCK {
            return Ok(None);
        }
        ensure!(lock.l_pid > 0, "the proxy of {} runs in another container; stop it first", self.path.display());
        Ok(Some(Pid::from_raw(lock.l_pid)))
    }

    fn lock(&self, name: &str, holder: &str) -> Result<File> {
        let file = self.lock_file(name)?;
        match fcntl(&file, FcntlArg::F_SETLK(&whole_file())) {
            Ok(_) => Ok(file),
            Err(Errno::EAGAIN | Errno::EACCES) => bail!("{holder} is already running in {}", self.path.display()),
            Err(error) => Err(error).with_context(|| format!("could not lock {}", self.path.display())),
        }
    }

    fn lock_file(&self, name: &str) -> Result<File> {
        let path = self.path.join(name);
        private_files::open(&path, File::options().write(true).mode(PRIVATE))
            .with_context(|| format!("could not open {}", path.display()))
    }

    /// Deletes the credentials and the files of the proxy.
    pub(crate) fn remove_credentials(&self) -> Result<()> {
        for path in [WORK, CREDENTIALS].map(|name| self.path.join(name)).iter().filter(|path| path.exists()) {
            std::fs::remove_dir_all(path).with_context(|| format!("could not delete {}", path.display()))?;
        }
        Ok(())
    }

    /// Deletes the rest. The directory stays if it is a mount point or has files of others.
    pub(crate) fn remove(self) -> Result<()> {
        for path in [SETTINGS, RULES_STATUS, LOG, WATCHER_LOCK, PROXY_LOCK, SETUP_LOCK]
            .map(|name| self.path.join(name))
            .iter()
            .filter(|path| path.exists())
        {
            std::fs::remove_file(path).with_context(|| format!("could not delete {}", path.display()))?;
        }
        if let Err(error) = std::fs::remove_dir(&self.path) {
            eprintln!("Warning: the directory {} was kept: {error}", self.path.display());
        }
        Ok(())
    }
}

pub(crate) fn path_or_default(given: Option<&Path>) -> Result<PathBuf> {
    match given {
        Some(path) => Ok(path.to_owned()),
        None if geteuid().is_root() => Ok(DIRECTORY_OF_ROOT.into()),
        None => Ok(std::env::home_dir().context("there is no home directory: set --state-dir")?.join(".kuma-dp")),
    }
}

/// Gives a tree of root to `user`. A directory changes its owner after its entries, so the user cannot interfere.
fn hand_over(path: &Path, user: &User) -> std::io::Result<()> {
    let metadata = path.symlink_metadata()?;
    if metadata.uid() != 0 {
        return Ok(());
    }
    if metadata.is_dir() {
        path.read_dir()?.try_for_each(|entry| hand_over(&entry?.path(), user))?;
    }
    lchown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw()))
}

/// Creates or deletes an empty file.
fn set_marker(path: &Path, exists: bool) -> Result<()> {
    match (path.symlink_metadata().is_ok(), exists) {
        (false, true) => write(path, b""),
        (true, false) => std::fs::remove_file(path).with_context(|| format!("could not delete {}", path.display())),
        _ => Ok(()),
    }
}

fn whole_file() -> libc::flock {
    libc::flock { l_type: libc::F_WRLCK as libc::c_short, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 }
}

fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match private_files::read_regular(path, FILE_LEN_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).with_context(|| format!("could not read {}", path.display())),
    }
}

/// The content of a JSON file; `None` if it does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let damaged = || format!("{} is damaged; run `kuma-dp leave --force`, and join again", path.display());
    read(path)?.map(|bytes| serde_json::from_slice(&bytes).with_context(damaged)).transpose()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    const RELEASE_0_3: &str = include_str!("../tests/releases/0.3.0/proxy.json");

    fn place_settings(text: &str) -> (tempfile::TempDir, StateDir) {
        let directory = tempfile::tempdir().unwrap();
        let state = StateDir { path: directory.path().to_owned() };
        std::fs::write(state.path.join(SETTINGS), text).unwrap();
        (directory, state)
    }

    /// Whether `new` has each field of `old`, with the same value.
    fn includes(new: &Value, old: &Value) -> bool {
        old.as_object().map_or(new == old, |fields| fields.iter().all(|(key, value)| includes(&new[key], value)))
    }

    #[test]
    fn the_settings_of_release_0_3_are_read_and_written_in_a_form_that_it_reads() {
        let (_directory, state) = place_settings(RELEASE_0_3);
        let proxy = state.proxy().unwrap().unwrap();
        assert!(proxy.redirects_declared());
        assert_eq!(LocalDataplane::build(&proxy, None).unwrap().list_declared_ports(), [8081].into());

        state.save_proxy(&proxy).unwrap();
        let written: Value = read_json(&state.path.join(SETTINGS)).unwrap().unwrap();
        assert!(includes(&written, &serde_json::from_str(RELEASE_0_3).unwrap()), "{written}");
        assert_eq!(written["version"], SETTINGS_VERSION);
        assert_eq!(state.proxy().unwrap(), Some(proxy));
    }
}
