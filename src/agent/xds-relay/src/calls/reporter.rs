//! Adds reports about the recorded calls to Envoy's xDS stream.

use std::hash::{BuildHasher, RandomState};
use std::io::{PipeReader, PipeWriter};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use call_stats::{CallReport, ReportEnvelope, ReportRequest};
use envoy_process::CallLog;
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;

use super::recorder::{CallRecorder, Unreported};

/// A replica takes the time of a report for that of its calls. Older calls are discarded, and the report says so.
const AGE_MAX: Duration = Duration::from_secs(call_stats::REPORT_INTERVAL_MAX_S as u64 + 5);

/// Builds the reports. It does nothing while there are no calls.
pub struct CallReporter {
    recorder: CallRecorder,
    /// The reports that the replica of the current stream has asked for.
    request: Option<ReportRequest>,
    /// The table that got the last report.
    last_table: Option<u32>,
    due: Instant,
    stopping: CancellationToken,
    has_reported_stop: bool,
}

impl CallReporter {
    /// Whether Envoy will be able to open [`call_stats::LOG_PATH`]. Otherwise it would reject its listeners.
    pub fn is_supported() -> bool {
        let reopen = |(_reader, writer): (PipeReader, PipeWriter)| {
            std::fs::File::options().append(true).open(format!("/dev/fd/{}", writer.as_raw_fd()))
        };
        let warn =
            |error: &_| tracing::warn!(%error, "calls are not reported, because /dev/fd is unusable: mount /proc");
        std::io::pipe().and_then(reopen).inspect_err(warn).is_ok()
    }

    /// Returns the log for Envoy too. A thread reads it until Envoy exits: while the pipe is full, Envoy keeps all its
    /// logs in memory. `failures` gets the addresses to which the passthrough could not connect, as long as it has room.
    pub fn start(
        recorder: CallRecorder,
        stopping: CancellationToken,
        failures: mpsc::Sender<SocketAddr>,
    ) -> Result<(Self, CallLog)> {
        let (reader, writer) =
            std::io::pipe().context("could not create the pipe through which Envoy reports calls")?;
        let key = format!("{:016x}", RandomState::new().hash_one(()));
        let log = CallLog { pipe: writer, key: key.clone() };
        let shared = recorder.clone();
        std::thread::Builder::new()
            .name("call-log".to_owned())
            .spawn(move || shared.read_lines(reader, &key, &failures))?;
        let due = recorder.started;
        Ok((Self { recorder, request: None, last_table: None, due, stopping, has_reported_stop: false }, log))
    }

    pub(crate) fn end_stream(&mut self) {
        self.request = None;
        self.recorder.unreported.send_modify(|it| it.callers.repeat_all());
    }

    /// Returns `false` if the message of the control plane is for Envoy.
    pub(crate) fn take_request(&mut self, message: &[u8]) -> bool {
        let request = ReportRequest::from_response(message);
        self.request = request.or(self.request);
        request.is_some()
    }

    /// Waits until a report is due. It loses nothing if it is cancelled.
    pub(crate) async fn next_report(&mut self) -> Bytes {
        let Some(ReportRequest { interval_s, table }) = self.request else { return std::future::pending().await };
        let previous_table = self.last_table.filter(|last| *last != table);
        let calls_are_due = async {
            sleep_until(self.due).await;
            let callers_due = self.recorder.unreported.borrow().callers.find_due_time();
            let mut changes = self.recorder.unreported.subscribe();
            let has_calls = changes.wait_for(|it| it.since.is_some() || previous_table.is_some());
            match callers_due {
                Some(time) => {
                    drop(timeout_at(self.recorder.started + Duration::from_secs(time.into()), has_calls).await)
                }
                None => drop(has_calls.await),
            }
        };
        tokio::select! {
            () = calls_are_due => {}
            () = self.stopping.cancelled(), if !self.has_reported_stop => self.has_reported_stop = true,
        }
        let mut report = CallReport { previous_table, is_stopping: self.has_reported_stop, ..CallReport::default() };
        self.recorder.unreported.send_modify(
            |Unreported { calls, since, callers, was_overloaded, lossy_client, notices, .. }| {
                report.has_gap = since.take().is_some_and(|since| since.elapsed() > AGE_MAX);
                report.was_overloaded = std::mem::take(was_overloaded);
                report.lossy_client = lossy_client.take();
                report.notices = std::mem::take(notices);
                let now = self.recorder.read_clock();
                let targets = calls.take_calls(now);
                report.targets = if report.has_gap { Vec::new() } else { targets };
                (report.callers, report.has_dropped_callers) = callers.take_due(now);
            },
        );
        // A little early, so that the next report follows a write of Envoy at once.
        self.due = Instant::now() + Duration::from_secs(interval_s.into()).saturating_sub(Duration::from_millis(100));
        self.last_table = Some(table);
        ReportEnvelope { report: Some(report), request: None }.encode_to_vec().into()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reports_need_a_request_and_calls_and_say_what_is_missing() {
        let (mut reporter, mut envoy) =
            CallReporter::start(CallRecorder::default(), CancellationToken::new(), mpsc::channel(1).0).unwrap();
        let request = |table| ReportEnvelope { report: None, request: Some(ReportRequest { interval_s: 0, table }) };
        let next = async |reporter: &mut CallReporter| {
            ReportEnvelope::decode(reporter.next_report().await).unwrap().report.unwrap()
        };
        let mut call = async |reporter: &CallReporter| {
            // The second line lacks the key, like one in the name of a certificate.
            let lines = envoy.key.clone() + &"1 80 \t\tTcpUpstreamConnected\t1\n".repeat(2);
            envoy.pipe.write_all(lines.as_bytes()).unwrap();
            drop(reporter.recorder.unreported.subscribe().wait_for(|it| it.since.is_some()).await);
        };
        call(&reporter).await;
        assert!(!reporter.take_request(b"\x0a\x011") && reporter.next_report().now_or_never().is_none());
        assert!(reporter.take_request(&request(7).encode_to_vec()));
        assert_eq!(next(&mut reporter).await.targets[0].read_total().connections, 1);
        assert!(
            tokio::time::timeout(AGE_MAX * 10, reporter.next_report()).await.is_err(),
            "an idle proxy sends nothing"
        );

        reporter.end_stream();
        call(&reporter).await;
        tokio::time::advance(AGE_MAX * 2).await;
        reporter.take_request(&request(8).encode_to_vec());
        assert_eq!(
            next(&mut reporter).await,
            CallReport { previous_table: Some(7), has_gap: true, ..CallReport::default() }
        );
        reporter.stopping.cancel();
        assert!(next(&mut reporter).await.is_stopping);
    }
}
