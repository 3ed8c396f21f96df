//! Gives changed seeds to a target for a time, and keeps an input that it does not stand.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use tokio::time::Instant;

use crate::{Random, Target, mutated};

/// An input that costs more time of the processor is a fault: whoever sends it keeps others waiting. How long other
/// programs keep the processor busy makes no difference.
const INPUT_CPU_TIME_MAX: Duration = Duration::from_secs(5);

/// An input that takes longer is taken for one that never ends.
const INPUT_TIME_MAX: Duration = Duration::from_secs(300);

/// How often the time of the processor is looked at while an input runs.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How long a run is.
#[derive(Clone, Copy, Debug)]
pub enum Length {
    /// So long.
    Time(Duration),
    /// This many inputs, so that a seed repeats the run everywhere.
    Inputs(u64),
}

/// Runs one target in a thread of its own, which a hanging input cannot stop from being told.
///
/// # Errors
/// When an input makes it panic or takes too long; the message names a file with the input.
pub fn run_for(target: &Target, length: Length, seed: u64) -> Result<String> {
    let seeds = (target.seeds)();
    let run = target.run;
    let mut random = Random::new(seed);
    let (inputs, taken) = mpsc::sync_channel::<Vec<u8>>(0);
    let (done, results) = mpsc::channel();
    let worker = std::thread::Builder::new().name(target.name.to_owned()).spawn(move || {
        while let Ok(data) = taken.recv() {
            run(&data);
            if done.send(()).is_err() {
                return;
            }
        }
    })?;
    let start = Instant::now();
    let mut count = 0u64;
    let mut slowest = Duration::ZERO;
    while match length {
        Length::Time(time) => start.elapsed() < time,
        Length::Inputs(inputs) => count < inputs,
    } {
        let data = mutated(&seeds, &mut random);
        let begun = cpu_time()?;
        if inputs.send(data.clone()).is_err() || !ends(&results, begun)? {
            let file = std::env::temp_dir().join(format!("fuzz-{}-{}", target.name, std::process::id()));
            std::fs::write(&file, &data).with_context(|| format!("could not write {}", file.display()))?;
            let name = target.name;
            bail!("{name} panics or takes too long: cargo run -p fuzz -- {name} --input {}", file.display());
        }
        slowest = slowest.max(cpu_time()?.saturating_sub(begun));
        count += 1;
    }
    drop(inputs);
    worker.join().ok();
    Ok(format!("{count} inputs in {:.0?}, the slowest took {slowest:.1?}", start.elapsed()))
}

/// Whether the target is done with an input in time, and did not panic.
fn ends(results: &mpsc::Receiver<()>, begun: Duration) -> Result<bool> {
    let start = Instant::now();
    while start.elapsed() < INPUT_TIME_MAX && cpu_time()?.saturating_sub(begun) < INPUT_CPU_TIME_MAX {
        match results.recv_timeout(LOOK_EVERY) {
            Ok(()) => return Ok(true),
            Err(RecvTimeoutError::Disconnected) => return Ok(false),
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
    Ok(false)
}

/// What this process used of the processor.
fn cpu_time() -> Result<Duration> {
    let usage = getrusage(UsageWho::RUSAGE_SELF)?;
    let time = usage.user_time() + usage.system_time();
    Ok(Duration::from_micros(u64::try_from(time.num_microseconds())?))
}
