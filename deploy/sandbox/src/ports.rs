//! Reserves ports for servers that start later.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

/// The ports that this process gave away: a process that was told of one may not have bound it yet.
static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// A port of the loopback address that is free for TCP and UDP at this moment.
///
/// # Errors
/// When the system has none.
pub fn free_port() -> Result<u16> {
    Ok(free_ports::<1>()?[0])
}

/// Distinct free ports. None is given twice by one process.
///
/// # Errors
/// When the system has not enough of them.
pub fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        *port = loop {
            let found = reserve().context("no free port")?;
            let is_free_for_udp = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, found)).is_ok();
            if is_free_for_udp && GIVEN.lock().unwrap_or_else(PoisonError::into_inner).insert(found) {
                break found;
            }
        };
    }
    Ok(ports)
}

/// Leaves a port in the state `TIME_WAIT`. For a minute the kernel then does not choose it for any process, but a server
/// can bind it by its number, with the usual `SO_REUSEADDR`.
fn reserve() -> std::io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    let port = listener.local_addr()?.port();
    let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    // The side that closes first gets this state.
    drop(listener.accept()?);
    Ok(port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_distinct_and_reserved_and_can_be_bound() {
        let ports = free_ports::<16>().unwrap();
        assert_eq!(ports.iter().collect::<BTreeSet<_>>().len(), 16);
        for _ in 0..5000 {
            let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            assert!(!ports.contains(&other.local_addr().unwrap().port()));
        }
        for port in ports {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        }
    }
}
