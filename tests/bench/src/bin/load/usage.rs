//! CPU time and memory of a process.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{read_dir, read_to_string};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// The unit of CPU times in `/proc/<pid>/stat`.
const TICK: Duration = Duration::from_millis(10);

/// What a process has used so far. The default is a process that has not started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Usage {
    /// Resident memory.
    pub(crate) rss_mib: f64,
    pub(crate) peak_rss_mib: f64,
    /// Precise, but without the threads that have ended.
    cpu_by_thread: BTreeMap<OsString, Duration>,
    /// Of all threads, but up to two ticks too low.
    coarse_cpu: Duration,
}

impl Usage {
    /// Reads the current usage of a process.
    pub(crate) fn read(pid: u32) -> Result<Self> {
        let status = read_to_string(format!("/proc/{pid}/status")).context("the process has ended")?;
        let mib = |field| {
            let kib = status.split_once(field).and_then(|(_, rest)| first_number(rest));
            kib.map(|kib| kib as f64 / 1024.0).context("the process has ended")
        };
        let stat = read_to_string(format!("/proc/{pid}/stat"))?;
        // Fields 14 and 15 of proc(5). Two fields come before the split.
        let ticks = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2).map(str::parse::<u32>);
        let coarse_cpu = TICK * ticks.sum::<Result<u32, _>>()?;
        let threads = read_dir(format!("/proc/{pid}/task"))?.flatten().filter_map(|thread| {
            let nanos = first_number(&read_to_string(thread.path().join("schedstat")).ok()?)?;
            Some((thread.file_name(), Duration::from_nanos(nanos)))
        });
        let cpu_by_thread: BTreeMap<_, _> = threads.collect();
        ensure!(!cpu_by_thread.is_empty(), "/proc/{pid}/schedstat is missing: use a kernel with CONFIG_SCHED_INFO");
        Ok(Self { rss_mib: mib("VmRSS:")?, peak_rss_mib: mib("VmHWM:")?, cpu_by_thread, coarse_cpu })
    }

    /// The CPU time since `before`.
    pub(crate) fn cpu_since(&self, before: &Self) -> Duration {
        let earlier = |thread| before.cpu_by_thread.get(thread).copied().unwrap_or_default();
        let precise: Duration = self.cpu_by_thread.iter().map(|(id, cpu)| cpu.saturating_sub(earlier(id))).sum();
        precise.max(self.coarse_cpu.saturating_sub(before.coarse_cpu + 2 * TICK))
    }
}

fn first_number(text: &str) -> Option<u64> {
    text.split_whitespace().next()?.parse().ok()
}
