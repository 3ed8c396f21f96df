//! Sends requests, and reads the CPU time that Envoy needs.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use fleet::FleetMachine;
use tokio::time::Instant;

/// Each round is longer than the age of a connection between sidecars, so that renewals count.
const ROUND: Duration = Duration::from_secs(16);
const REQUESTS_PER_SECOND: u32 = 500;
const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: orders\r\n\r\n";
/// The body of each response.
pub(crate) const SERVER: &str = "server";

/// Sends the requests of one round on one connection, and returns their latencies.
pub(crate) fn send_requests(address: SocketAddr) -> Vec<Duration> {
    let mut connection = TcpStream::connect(address).expect("the port is open");
    let started = Instant::now();
    let mut latencies = Vec::new();
    let mut buffer = [0; 4096];
    for due in (0..).map(|index| Duration::from_secs(index) / REQUESTS_PER_SECOND).take_while(|due| *due < ROUND) {
        std::thread::sleep(due.saturating_sub(started.elapsed()));
        let sent = Instant::now();
        let mut response = Vec::new();
        connection.write_all(REQUEST).expect("the connection stays open");
        while !response.ends_with(format!("\r\n\r\n{SERVER}").as_bytes()) {
            let length = connection.read(&mut buffer).expect("the connection stays open");
            response.extend(&buffer[..length]);
            assert!(length > 0 && response.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&response));
        }
        latencies.push(sent.elapsed());
    }
    latencies
}

/// The time that all threads of a program on the machine have run.
pub(crate) fn read_cpu_time(machine: &FleetMachine, program: &str) -> Duration {
    let script = &format!(
        "for pid in $(pgrep --ns $$ --nslist net -x {program}); do cut -d' ' -f1 /proc/$pid/task/*/schedstat; done"
    );
    machine.sh(script).lines().map(|nanos| Duration::from_nanos(nanos.parse().expect("Linux writes a number"))).sum()
}
