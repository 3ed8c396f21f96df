//! Finds the ports of the SSH server, which transparent proxying must leave alone.

use std::collections::BTreeSet;
use std::fs::{read_dir, read_to_string};

use machine::MachineProcess;
use server::socket_table::{list_connections, list_listeners};

/// Port 22, the port of this session, and those of the configured and the running servers.
pub(crate) fn ports() -> BTreeSet<u16> {
    let mut ports = BTreeSet::from([22]);
    // `sudo` removes this variable, and at boot the server may not run yet. So no source is enough alone.
    let session = std::env::var("SSH_CONNECTION").unwrap_or_default();
    ports.extend(session.split(' ').nth(3).and_then(|port| port.parse::<u16>().ok()));
    let included = read_dir("/etc/ssh/sshd_config.d").into_iter().flatten().flatten().map(|entry| entry.path());
    let included = included.filter(|file| file.extension() == Some("conf".as_ref()));
    for file in included.chain(["/etc/ssh/sshd_config".into()]) {
        ports.extend(configured(&read_to_string(file).unwrap_or_default()));
    }
    let sockets = MachineProcess::list().filter(|process| is_server(*process)).flat_map(MachineProcess::list_sockets);
    ports.extend(list_served_ports(&sockets.map(|(_, inode)| inode).collect()));
    ports
}

/// Only processes of root count, by their executable: any user can start `sudo` under the name `sshd`.
fn is_server(process: MachineProcess) -> bool {
    let name = process.read_program();
    (name.starts_with("sshd") || name.starts_with("dropbear")) && process.runs_as(0)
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

/// The local ports of these sockets on which something listens. With socket activation, that is not the server itself.
fn list_served_ports(inodes: &BTreeSet<u32>) -> BTreeSet<u16> {
    let listeners = list_listeners().unwrap_or_default();
    // Port 0 stands for all.
    let connections = if inodes.is_empty() { Vec::new() } else { list_connections(0).unwrap_or_default() };
    let used = listeners.iter().chain(&connections).filter(|socket| inodes.contains(&socket.inode));
    used.map(|socket| socket.local.port()).filter(|port| listeners.iter().any(|it| it.local.port() == *port)).collect()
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
        let [server, _other] = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let outgoing = std::net::TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let (session, _) = server.accept().unwrap();
        let inodes = [outgoing, session].map(|socket| (nix::sys::stat::fstat(&socket).unwrap().st_ino as u32, socket));
        let found = list_served_ports(&inodes.iter().map(|(inode, _)| *inode).collect());
        assert_eq!(found, [server.local_addr().unwrap().port()].into());
    }
}
