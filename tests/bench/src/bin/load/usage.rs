//! CPU time and memory of processes.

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
    /// Resident memory without the program's code, which the processes of a machine share.
    pub(crate) private_mib: f64,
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
        Ok(Self {
            rss_mib: mib("VmRSS:")?,
            peak_rss_mib: mib("VmHWM:")?,
            private_mib: mib("RssAnon:")?,
            cpu_by_thread,
            coarse_cpu,
        })
    }

    /// The CPU time since `before`.
    pub(crate) fn cpu_since(&self, before: &Self) -> Duration {
        let earlier = |thread| before.cpu_by_thread.get(thread).copied().unwrap_or_default();
        let precise: Duration = self.cpu_by_thread.iter().map(|(id, cpu)| cpu.saturating_sub(earlier(id))).sum();
        precise.max(self.coarse_cpu.saturating_sub(before.coarse_cpu + 2 * TICK))
    }
}

/// The usage of numbered members of a group, by member and process ID. A member that has restarted has several processes.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupUsage(BTreeMap<(usize, u32), Usage>);

impl GroupUsage {
    pub(crate) fn read(processes: impl IntoIterator<Item = (usize, u32)>) -> Result<Self> {
        processes.into_iter().map(|id| Ok((id, Usage::read(id.1)?))).collect::<Result<_>>().map(Self)
    }

    /// Adds the last usage of processes that have ended.
    pub(crate) fn add_ended(&mut self, ended: &Self) {
        self.0.extend(ended.0.iter().map(|(id, usage)| (*id, Usage { rss_mib: 0.0, ..usage.clone() })));
    }

    pub(crate) fn rss_mib(&self) -> f64 {
        self.0.values().map(|usage| usage.rss_mib).sum()
    }

    /// The sum of the members' peaks, which may have had different times.
    pub(crate) fn peak_rss_mib(&self) -> f64 {
        let mut peaks = BTreeMap::<_, f64>::new();
        for ((member, _), usage) in &self.0 {
            let peak = peaks.entry(member).or_default();
            *peak = peak.max(usage.peak_rss_mib);
        }
        peaks.values().sum()
    }

    pub(crate) fn cpu_since(&self, before: &Self) -> Duration {
        self.cpu_by_member(before).values().sum()
    }

    /// The member with the most CPU time since `before`.
    pub(crate) fn busiest_since(&self, before: &Self) -> (usize, Duration) {
        self.cpu_by_member(before).into_iter().max_by_key(|(_, cpu)| *cpu).unwrap_or_default()
    }

    fn cpu_by_member(&self, before: &Self) -> BTreeMap<usize, Duration> {
        let mut times = BTreeMap::new();
        for (id, usage) in &self.0 {
            *times.entry(id.0).or_default() += usage.cpu_since(before.0.get(id).unwrap_or(&Usage::default()));
        }
        times
    }
}

fn first_number(text: &str) -> Option<u64> {
    text.split_whitespace().next()?.parse().ok()
}
