//! Finds and runs the programs of iptables.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::exclusions::Family;

/// Where to look for programs in addition to `PATH`.
const DIRECTORIES: [&str; 4] = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"];

/// Why iptables did not do what it should.
#[derive(Debug, thiserror::Error)]
pub enum ProgramsError {
    /// There are no programs of iptables.
    #[error("failed to find valid nft or legacy executables")]
    Missing,
    /// There is no program `ip`.
    #[error("preserveSourceAddress needs the program ip: install iproute2 on this machine")]
    NoIproute,
    /// A program could not be started, or took no input.
    #[error("could not run {}: {source}", .program.display())]
    NotRun {
        /// Its path.
        program: PathBuf,
        source: std::io::Error,
    },
    /// A program failed.
    #[error("{} failed: {output}", .program.display())]
    Failed {
        /// Its path.
        program: PathBuf,
        /// The output of the program.
        output: String,
    },
    /// The machine is reached over IPv6, and the rules for it could not be installed.
    #[error(
        "IPv6 traffic would bypass the proxy, because ip6tables does not work ({0}); repair it, or set the IP family \
         mode to ipv4"
    )]
    OpenIpv6(Box<Self>),
    /// iptables cannot read a table, so our rules in it could not be found again.
    #[error(
        "iptables cannot read the table {0}, because nft has added rules to it: move these to a table with another name"
    )]
    ForeignTable(String),
    /// There are chains of ours whose rules have no comments.
    #[error(
        "rules of the chains KUMA_MESH* have no comments, so it is unknown which of them belong to Kuma: remove them by hand"
    )]
    NoComments,
}

/// The programs for IPv4, and those for IPv6 when there are any.
pub type ProgramsOfFamilies = (Programs, Option<Programs>);

/// The two implementations of iptables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Nft,
    Legacy,
}

impl Mode {
    fn name(self) -> &'static str {
        match self {
            Self::Nft => "nft",
            Self::Legacy => "legacy",
        }
    }
}

/// The programs for an address family.
#[derive(Clone, Debug)]
pub struct Programs {
    pub(crate) family: Family,
    mode: Mode,
    save: PathBuf,
    restore: PathBuf,
}

fn prefix(family: Family) -> &'static str {
    match family {
        Family::V4 => "iptables",
        Family::V6 => "ip6tables",
    }
}

/// The programs for both address families, of the implementation that this machine uses. `given` has the paths of those
/// that are configured (`iptablesExecutables`).
///
/// # Errors
/// [`ProgramsError::Missing`] if there are none.
pub fn find(given: &Value) -> Result<ProgramsOfFamilies, ProgramsError> {
    if let Some(v4) = named(given, Family::V4) {
        return Ok((v4, named(given, Family::V6)));
    }
    let found = [Mode::Nft, Mode::Legacy].map(|mode| detect(Family::V4, mode));
    let v4 = match found {
        [Some(nft), Some(legacy)] => {
            let in_nft = nft.rules().unwrap_or_default();
            let in_legacy = legacy.rules().unwrap_or_default();
            let docker = |rules: &str| rules.contains(":DOCKER_OUTPUT");
            let is_legacy = match (has_rules(&in_nft), has_rules(&in_legacy)) {
                (true, true) => docker(&in_legacy) && !docker(&in_nft),
                (false, true) => true,
                (_, false) => false,
            };
            if is_legacy { legacy } else { nft }
        }
        [Some(only), None] | [None, Some(only)] => only,
        [None, None] => return Err(ProgramsError::Missing),
    };
    let v6 = detect(Family::V6, v4.mode);
    Ok((v4, v6))
}

fn has_rules(saved: &str) -> bool {
    saved.lines().any(|line| line.starts_with("-A"))
}

/// The configured programs of an address family, if all of them are configured.
fn named(given: &Value, family: Family) -> Option<Programs> {
    let path = |suffix: &str| given.get(format!("{}{suffix}", prefix(family)))?.as_str().map(PathBuf::from);
    let program = path("")?;
    let save = path("-save")?;
    let restore = path("-restore")?;
    Some(Programs { family, mode: mode_of(&program).unwrap_or(Mode::Legacy), save, restore })
}

fn detect(family: Family, mode: Mode) -> Option<Programs> {
    let find = |suffix: &str| {
        let with_mode = format!("{}-{}{suffix}", prefix(family), mode.name());
        let plain = format!("{}{suffix}", prefix(family));
        [with_mode, plain].iter().flat_map(|name| places(name)).find(|path| mode_of(path) == Some(mode))
    };
    find("")?;
    Some(Programs { family, mode, save: find("-save")?, restore: find("-restore")? })
}

pub(crate) fn places(name: &str) -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(DIRECTORIES.iter().map(PathBuf::from));
    directories.map(|directory| directory.join(name)).filter(|path| path.is_file()).collect()
}

/// The implementation of a program, from its version output. The oldest versions do not say.
fn mode_of(program: &Path) -> Option<Mode> {
    let output = Command::new(program).arg("--version").output().ok()?;
    let version = String::from_utf8_lossy(&output.stdout);
    let mode = if version.contains("(nf_tables)") { Mode::Nft } else { Mode::Legacy };
    output.status.success().then_some(mode)
}

impl Programs {
    /// Whether the rules are stored in nftables, which announces its changes.
    pub fn uses_nftables(&self) -> bool {
        self.mode == Mode::Nft
    }

    /// The current rules.
    ///
    /// # Errors
    /// If the program fails.
    pub fn rules(&self) -> Result<String, ProgramsError> {
        let output = Command::new(&self.save).output().map_err(not_run(&self.save))?;
        succeeded(&self.save, &output)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs commands in the format of `iptables-restore`, and keeps the other rules.
    ///
    /// # Errors
    /// The error output of the program.
    pub(crate) fn restore(&self, rules: &str, (wait, wait_interval): (u32, u32)) -> Result<(), ProgramsError> {
        let mut command = Command::new(&self.restore);
        command.arg("--noflush");
        if self.mode == Mode::Legacy {
            command.arg(format!("--wait={wait}")).arg(format!("--wait-interval={wait_interval}"));
        }
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(not_run(&self.restore))?;
        // One that has ended tells more in its output than the broken pipe.
        let sent = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(rules.as_bytes()));
        let output = child.wait_with_output().map_err(not_run(&self.restore))?;
        succeeded(&self.restore, &output)?;
        sent.map_err(not_run(&self.restore))
    }
}

pub(crate) fn not_run(program: &Path) -> impl Fn(std::io::Error) -> ProgramsError {
    |source| ProgramsError::NotRun { program: program.to_owned(), source }
}

pub(crate) fn succeeded(program: &Path, output: &Output) -> Result<(), ProgramsError> {
    if output.status.success() {
        return Ok(());
    }
    let output = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(ProgramsError::Failed { program: program.to_owned(), output })
}
