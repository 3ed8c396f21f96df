//! Finds the ports of the SSH server, which transparent proxying must leave alone.

use std::collections::BTreeSet;
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// Port 22, the port of this session, and those of the configured and the running servers.
pub(super) fn ports() -> BTreeSet<u16> {
    let mut ports = BTreeSet::from([22]);
    // `sudo` removes this variable, and at boot the server may not run yet. So no source is enough alone.
    let session = std::env::var("SSH_CONNECTION").unwrap_or_default();
    ports.extend(session.split(' ').nth(3).and_then(|port| port.parse::<u16>().ok()));
    let included = entries("/etc/ssh/sshd_config.d".into()).filter(|file| file.extension() == Some("conf".as_ref()));
    for file in included.chain(["/etc/ssh/sshd_config".into()]) {
        ports.extend(configured(&read_to_string(file).unwrap_or_default()));
    }
    let files =
        entries("/proc".into()).filter(|process| is_server(process)).flat_map(|process| entries(process.join("fd")));
    let sockets = files.filter_map(|file| Some(file.read_link().ok()?.display().to_string())).collect();
    let table = ["/proc/net/tcp", "/proc/net/tcp6"].map(|file| read_to_string(file).unwrap_or_default()).concat();
    ports.extend(served(&table, &sockets));
    ports
}

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Only processes of root count, by their executable: any user can start `sudo` under the name `sshd`.
fn is_server(process: &Path) -> bool {
    let executable = process.join("exe").read_link().unwrap_or_default();
    let name = executable.file_name().unwrap_or_default().to_string_lossy();
    (name.starts_with("sshd") || name.starts_with("dropbear"))
        && read_to_string(process.join("status")).is_ok_and(|status| status.contains("\nUid:\t0\t"))
}

/// The ports in the text of an `sshd_config`.
fn configured(text: &str) -> Vec<u16> {
    let port = |line: &str| {
        let mut words = line.split([' ', '\t', '=', '"']).filter(|word| !word.is_empty());
        match (words.next()?.to_lowercase().as_str(), words.next()?) {
            ("port", port) => port.parse().ok(),
            ("listenaddress", address) if !model::names::is_ip(address) => address.rsplit_once(':')?.1.parse().ok(),
            _ => None,
        }
    };
    text.lines().filter_map(port).collect()
}

/// The local ports of `sockets` on which something listens. With socket activation, that is not the server itself.
fn served(table: &str, sockets: &BTreeSet<String>) -> BTreeSet<u16> {
    let (mut listening, mut used) = (BTreeSet::new(), BTreeSet::new());
    for line in table.lines() {
        let [_, local, _, state, _, _, _, _, _, inode, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            continue;
        };
        let port = local.rsplit_once(':').and_then(|(_, port)| u16::from_str_radix(port, 16).ok());
        listening.extend(port.filter(|_| state == LISTEN));
        used.extend(port.filter(|_| sockets.contains(&format!("socket:[{inode}]"))));
    }
    &listening & &used
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_read_from_the_configuration() {
        let text = "#Port 1\nPort 2222\n port=23\nListenAddress ::1\nListenAddress [::]:24\nGatewayPorts no";
        assert_eq!(configured(text), [2222, 23, 24]);
    }

    #[test]
    fn sessions_count_but_outgoing_connections_and_other_servers_do_not() {
        let rows = [(2222, LISTEN, 1), (2222, "01", 2), (40000, "01", 3), (8081, LISTEN, 4)];
        let table = rows.map(|(port, state, inode)| format!("0: 0:{port:04X} 0:0 {state} 0:0 0:0 0 0 0 {inode} 1\n"));
        assert_eq!(served(&table.concat(), &["socket:[2]".into(), "socket:[3]".into()].into()), [2222].into());
    }
}
