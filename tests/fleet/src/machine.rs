//! One machine of a fleet: its shell, its daemons and its files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use sandbox::Sandbox;

use crate::namespace::Namespace;
use crate::wait::until;

/// Gives the machine its own `/etc`, `/run`, `/dev/shm` and `/var/lib`, so that programs cannot change those of the host, or find
/// the files of earlier tests.
const PRIVATE_DIRECTORIES: &str = "mount --make-rprivate /
    mount -t tmpfs -o mode=755 run /run
    mount -t tmpfs shm /dev/shm
    mkdir /run/etc /run/etc-work lib
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work etc /etc
    mount --bind lib /var/lib";

/// A machine. Its commands run as root in its home directory, with the project's programs and `envoy` on the `PATH`.
#[derive(Debug)]
pub struct FleetMachine {
    pub(crate) namespace: Namespace,
    name: String,
    ip: Ipv4Addr,
    home: PathBuf,
    daemons: RefCell<BTreeMap<String, Daemon>>,
    variables: RefCell<BTreeMap<String, String>>,
}

/// The result of a command.
#[derive(Clone, Debug)]
pub struct CommandOutput {
    /// The exit code; -1 after a signal.
    pub code: i32,
    /// Standard output, trimmed.
    pub stdout: String,
    /// Standard output and standard error.
    pub text: String,
}

#[derive(Debug)]
struct Daemon {
    command: String,
    child: Child,
}

impl FleetMachine {
    pub(crate) fn new(
        sandbox: &Sandbox,
        namespace: Namespace,
        name: &str,
        ip: Ipv4Addr,
        name_server: Ipv4Addr,
    ) -> Self {
        let home = sandbox.dir().join(name);
        std::fs::create_dir_all(home.join("bin")).expect("the sandbox is writable");
        let programs = ["kuma-cp", "kuma-dp", "kumactl"].map(|program| (program, sandbox.bin(program)));
        for (program, path) in programs.into_iter().chain([("envoy", sandbox.envoy().to_owned())]) {
            symlink(path, home.join("bin").join(program)).expect("the sandbox is writable");
        }
        let machine = Self {
            namespace,
            name: name.to_owned(),
            ip,
            home,
            daemons: RefCell::default(),
            variables: RefCell::default(),
        };
        machine.export(sandbox::PLAINTEXT_MESHES, "true");
        machine.sh(&format!(
            "{PRIVATE_DIRECTORIES}
            rm -f /etc/resolv.conf /etc/hosts
            echo nameserver {name_server} >/etc/resolv.conf
            echo 127.0.0.1 localhost >/etc/hosts
            hostname {name}.example
            ip link set lo up"
        ));
        machine
    }

    /// Its name, without the domain.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its address.
    pub fn ip(&self) -> Ipv4Addr {
        self.ip
    }

    /// Its home directory. Those of other machines are at `../<name>`, and its `/var/lib` is at `lib`.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Sets an environment variable for all later commands and daemons.
    pub fn export(&self, name: &str, value: &str) {
        self.variables.borrow_mut().insert(name.to_owned(), value.to_owned());
    }

    /// Runs a Bash script until its first error.
    pub fn run(&self, script: &str) -> CommandOutput {
        let mut command = self.command(script);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let output = self.spawn(command).wait_with_output().expect("a command can be waited for");
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        let code = output.status.code().unwrap_or(-1);
        CommandOutput { code, stdout: stdout.trim().to_owned(), text: format!("{stdout}{stderr}") }
    }

    /// Runs a Bash script that must succeed, and returns its standard output.
    #[track_caller]
    pub fn sh(&self, script: &str) -> String {
        let output = self.run(script);
        assert!(output.code == 0, "{}: `{script}` exited with {}:\n{}", self.name, output.code, output.text);
        output.stdout
    }

    /// Runs kumactl. Checks its exit code, and that its output has all texts, which have ` + ` between them.
    #[track_caller]
    pub fn expect_kumactl(&self, arguments: &str, code: i32, texts: &str) {
        let output = self.run(&format!("kumactl {arguments}"));
        println!("$ kumactl {arguments}\n{}", output.text);
        let has_texts = texts.split(" + ").all(|text| output.text.contains(text));
        assert!(output.code == code && has_texts, "exit code {}; expected {code} and {texts}", output.code);
    }

    /// Starts `[VARIABLE=value...] program [argument...]` in the background. Its output is appended to `<daemon>.log`.
    #[track_caller]
    pub fn start(&self, daemon: &str, command: &str) {
        until("the former process has exited", || !self.is_running(daemon));
        let path = self.home.join(format!("{daemon}.log"));
        let log = || File::options().create(true).append(true).open(&path).expect("the sandbox is writable");
        let mut process = self.command(&format!("exec env {command}"));
        process.stdout(log()).stderr(log());
        let started = Daemon { command: command.to_owned(), child: self.spawn(process) };
        self.daemons.borrow_mut().insert(daemon.to_owned(), started);
    }

    /// Starts a daemon that has exited with its former command.
    #[track_caller]
    pub fn start_again(&self, daemon: &str) {
        let command = self.daemons.borrow()[daemon].command.clone();
        self.start(daemon, &command);
    }

    /// Sends SIGTERM, and waits for the exit.
    #[track_caller]
    pub fn stop(&self, daemon: &str) {
        self.signal(daemon, Signal::SIGTERM);
        until("the process exits after SIGTERM", || !self.is_running(daemon));
    }

    /// Sends SIGKILL, and waits for the exit.
    #[track_caller]
    pub fn kill(&self, daemon: &str) {
        self.signal(daemon, Signal::SIGKILL);
        until("the process exits after SIGKILL", || !self.is_running(daemon));
    }

    /// Sends a signal to a running daemon.
    #[track_caller]
    pub fn signal(&self, daemon: &str, signal: Signal) {
        assert!(self.is_running(daemon), "{}: {daemon} does not run:\n{}", self.name, self.log(daemon));
        sandbox::send_signal(self.pid(daemon), signal).expect("a child can be signalled");
    }

    /// The process of a daemon.
    pub fn pid(&self, daemon: &str) -> Pid {
        Pid::from_raw(self.daemons.borrow()[daemon].child.id().cast_signed())
    }

    /// Whether the daemon was started and has not exited.
    pub fn is_running(&self, daemon: &str) -> bool {
        self.daemons.borrow_mut().get_mut(daemon).is_some_and(|daemon| matches!(daemon.child.try_wait(), Ok(None)))
    }

    /// `None` while the daemon runs, or if a signal has ended it.
    pub fn read_exit_code(&self, daemon: &str) -> Option<i32> {
        self.daemons.borrow_mut().get_mut(daemon)?.child.try_wait().ok()??.code()
    }

    /// Runs a task on the machine, and waits for it.
    pub fn block_on<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> T {
        self.namespace.enter(task)
    }

    /// The output of all runs of a daemon.
    pub fn log(&self, daemon: &str) -> String {
        self.read(&format!("{daemon}.log"))
    }

    /// The text of a file in the home directory.
    #[track_caller]
    pub fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.home.join(path)).unwrap_or_else(|error| panic!("{}: {path}: {error}", self.name))
    }

    /// Writes a file in the home directory.
    pub fn write(&self, path: &str, text: &str) {
        std::fs::write(self.home.join(path), text).expect("the sandbox is writable");
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("/bin/bash");
        command.args(["--norc", "-e", "-c", script]).current_dir(&self.home).stdin(Stdio::null());
        // The inherited `PATH` has the test tools. It comes last, so that `python3` is the one with Debian's modules.
        let inherited = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}/bin:/usr/sbin:/usr/bin:/sbin:/bin:{inherited}", self.home.display());
        command.env_clear().env("HOME", &self.home).env("TMPDIR", &self.home).env("PATH", path);
        command.envs(&*self.variables.borrow());
        command
    }

    fn spawn(&self, mut command: Command) -> Child {
        self.namespace.enter(async move { command.spawn() }).expect("Bash is installed")
    }
}
