//! An application that can be broken, and what `check` says about it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use fleet::{FleetMachine, seconds};
use test_support::poll_blocking;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// What an application does once it is broken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// The status 500 for one in so many requests.
    Errors(usize),
    Exit,
    Hang,
    Close,
    Garbage,
}

/// Breaks the applications that it has started.
#[derive(Clone, Default)]
pub(super) struct Switch(Arc<AtomicBool>);

impl Switch {
    pub(super) fn set(&self, is_broken: bool) {
        self.0.store(is_broken, Ordering::Relaxed);
    }

    /// Answers GET requests at a local port.
    pub(super) fn serve(&self, machine: &FleetMachine, port: u16, fault: Fault) {
        let is_broken = Arc::clone(&self.0);
        machine.block_on(async move {
            let listener = TcpListener::bind(("127.0.0.1", port)).await.expect("the port is free");
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    match is_broken.load(Ordering::Relaxed) {
                        true if fault == Fault::Exit => return,
                        is_broken => tokio::spawn(answer(stream, if is_broken { fault } else { Fault::None })),
                    };
                }
            });
        });
    }
}

async fn answer(mut stream: TcpStream, fault: Fault) -> std::io::Result<()> {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let _ = stream.read(&mut [0; 4096]).await?;
    let start = match fault {
        Fault::Errors(one_in) if REQUESTS.fetch_add(1, Ordering::Relaxed).is_multiple_of(one_in) => "HTTP/1.1 500 No",
        Fault::None | Fault::Errors(_) => "HTTP/1.1 200 OK",
        Fault::Hang => return stream.read_to_end(&mut Vec::new()).await.map(drop),
        Fault::Exit | Fault::Close => return Ok(()),
        Fault::Garbage => "-ERR unknown command",
    };
    stream.write_all(format!("{start}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").as_bytes()).await
}

/// How soon an outage must be named.
const DETECTION_TIME: Duration = seconds(30);

/// One line for each item of `/check`: its code, message and details.
pub(super) fn list_findings(control_plane: &FleetMachine) -> Vec<String> {
    let report = control_plane.api("/check");
    let findings = report["findings"].as_array().expect("the control plane answers").iter();
    let items = findings.flat_map(|it| it["items"].as_array().into_iter().flatten().map(move |item| (it, item)));
    items
        .map(|(it, item)| format!("{} {} {} {}", it["severity"], it["code"], item["message"], item["details"]))
        .collect()
}

/// Waits until each of the expectations has matched a finding. An expectation has texts with ` + ` between them.
#[track_caller]
pub(super) fn await_findings(control_plane: &FleetMachine, mut expected: Vec<String>) {
    let look = || {
        let found = list_findings(control_plane);
        expected.retain(|texts| !found.iter().any(|line| texts.split(" + ").all(|text| line.contains(text))));
        expected.clone()
    };
    if let Err(error) = poll_blocking("check names each cause", DETECTION_TIME, look, Vec::is_empty) {
        panic!("{error}\n{}", control_plane.run("kumactl check").text);
    }
}

/// Waits until there are calls, and no finding about them.
#[track_caller]
pub(super) fn await_green(control_plane: &FleetMachine) {
    let look = || (control_plane.api("/check")["traffic"]["callsPerSecond"].as_f64(), list_findings(control_plane));
    poll_blocking("all calls work", 3 * DETECTION_TIME, look, |(rate, _)| *rate > Some(0.0)).expect("check passes");
}
