//! A rate limit for the work that one client causes: a token bucket whose tokens are seconds. It gains one each second.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::gate::lock;

/// The size of the bucket.
const BURST: Duration = Duration::from_secs(15);
/// The highest cost of a step that takes less than a third of this. It is far below [`BURST`], so one slow step on a busy machine delays nobody.
const COST_MAX: Duration = Duration::from_secs(5);
/// The longest time until the bucket is full again. It belongs to a name, whose next owner must not wait for hours.
const DEBT_MAX: Duration = Duration::from_secs(200);
/// A client may use one of so many parts of a thread.
const THREAD_PARTS: u32 = 10;
/// The cost of one received byte: after a burst of 120 MB, a client can send 8 MB a second.
const BYTE_COST: Duration = Duration::from_nanos(125);

/// The bucket of one client, as the time at which it is full again. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Mutex<Instant>>);

impl Default for Budget {
    /// A full bucket.
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }
}

impl Budget {
    /// Counts a step that may be repeated once in the time `cost`.
    pub fn charge(&self, cost: Duration) {
        let mut full_at = lock(&self.0);
        let now = Instant::now();
        *full_at = ((*full_at).max(now) + cost).min(now + DEBT_MAX);
    }

    /// Counts work that has kept a thread busy since `started`. With the longest steps, a client gets a third of a thread.
    pub fn charge_work(&self, started: Instant) {
        let busy = started.elapsed();
        self.charge(COST_MAX.min(busy * THREAD_PARTS).max(busy * 3));
    }

    /// The same for work that can take seconds. All of it counts.
    pub fn charge_long_work(&self, started: Instant) {
        self.charge(started.elapsed() * THREAD_PARTS);
    }

    /// Counts bytes that were received.
    pub fn charge_bytes(&self, len: usize) {
        self.charge(BYTE_COST * u32::try_from(len).unwrap_or(u32::MAX));
    }

    /// Lets other tasks run and waits for the budget. Then does a short step, and counts its time.
    pub async fn run<T>(&self, step: impl FnOnce() -> T) -> T {
        tokio::task::yield_now().await;
        self.available().await;
        let started = Instant::now();
        let result = step();
        self.charge_work(started);
        result
    }

    /// Runs a future, and counts the time in which it keeps a thread busy.
    pub async fn measure<F: Future>(&self, work: F) -> F::Output {
        let mut work = std::pin::pin!(work);
        std::future::poll_fn(|cx| {
            let started = Instant::now();
            let polled = work.as_mut().poll(cx);
            self.charge_work(started);
            polled
        })
        .await
    }

    /// Waits until the bucket is not empty. Cancel-safe.
    pub async fn available(&self) {
        while let Some(wait) = self.missing().checked_sub(BURST).filter(|wait| !wait.is_zero()) {
            metrics::counter!("proxies_throttled_total").increment(1);
            tokio::time::sleep(wait).await;
        }
    }

    /// Whether [`Self::available`] would wait.
    pub fn is_used_up(&self) -> bool {
        self.missing() > BURST
    }

    /// Waits, and counts a step.
    pub async fn spend(&self, cost: Duration) {
        self.available().await;
        self.charge(cost);
    }

    fn missing(&self) -> Duration {
        lock(&self.0).saturating_duration_since(Instant::now())
    }
}

/// The budgets of clients by name. They outlive connections, so a new connection brings no new budget.
#[derive(Debug, Default)]
pub struct Budgets(Mutex<ByName>);

#[derive(Debug, Default)]
struct ByName {
    budgets: BTreeMap<String, Budget>,
    /// How many were left when the full and unused ones were last removed.
    kept: usize,
}

impl Budgets {
    /// The budget of a client.
    pub fn of(&self, name: &str) -> Budget {
        let mut all = lock(&self.0);
        if all.budgets.len() > 2 * all.kept {
            all.budgets.retain(|_, budget| Arc::strong_count(&budget.0) > 1 || !budget.missing().is_zero());
            all.kept = all.budgets.len();
        }
        all.budgets.entry(name.to_owned()).or_default().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn who_causes_much_work_waits_and_nobody_else() {
        let (budgets, started, second) = (Budgets::default(), Instant::now(), Duration::from_secs(1));
        for step in 0..100_u32 {
            budgets.of("busy").spend(second).await;
            budgets.of(&format!("other-{step}")).spend(second).await;
            assert_eq!(started.elapsed(), (step * second).saturating_sub(BURST));
        }
        assert!(lock(&budgets.0).budgets.len() < 20, "full budgets are forgotten");
    }

    #[tokio::test]
    async fn work_is_charged_and_lets_others_run() {
        let (budget, other) = (Budget::default(), tokio::spawn(async {}));
        let started = Instant::now();
        budget.run(|| while started.elapsed() < Duration::from_millis(100) {}).await;
        assert!(other.is_finished() && !budget.missing().is_zero());
    }

    #[tokio::test]
    async fn a_future_is_charged_for_its_work() {
        let (budget, started) = (Budget::default(), Instant::now());
        budget.measure(async { while started.elapsed() < Duration::from_millis(100) {} }).await;
        assert!(!budget.missing().is_zero());
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_waits_for_hours_because_of_former_work() {
        let (budget, started) = (Budget::default(), Instant::now());
        (0..200).for_each(|_| budget.charge(Duration::from_secs(100)));
        budget.available().await;
        assert_eq!(started.elapsed(), DEBT_MAX - BURST);
    }

    #[tokio::test(start_paused = true)]
    async fn only_long_work_counts_in_full() {
        let (budget, started) = (Budget::default(), Instant::now());
        tokio::time::advance(Duration::from_secs(1)).await;
        budget.charge_work(started);
        assert_eq!(budget.missing(), COST_MAX);
        budget.charge_long_work(started);
        assert_eq!(budget.missing(), COST_MAX + Duration::from_secs(10));
    }

    #[tokio::test(start_paused = true)]
    async fn no_step_is_so_long_that_it_is_never_slowed_down() {
        for step in [1, 6, 30].map(Duration::from_secs) {
            let (budget, first) = (Budget::default(), Instant::now());
            for _ in 0..20 {
                budget.available().await;
                let started = Instant::now();
                tokio::time::advance(step).await;
                budget.charge_work(started);
            }
            assert!(first.elapsed() > 50 * step, "{step:?}");
        }
    }
}
