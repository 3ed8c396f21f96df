//! The network between a proxy and the control plane.

use std::cell::RefCell;
use std::time::Duration;

use futures::{Stream, StreamExt};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// The messages that can be on their way in one direction. The sender then has to wait, as with a full TCP window.
const WINDOW: usize = 16;

/// Delivers messages in order, each after a random delay.
#[derive(Debug)]
pub struct Link {
    delays: RefCell<Delays>,
    stalled_until: watch::Sender<Instant>,
    is_cut: watch::Sender<bool>,
}

#[derive(Debug)]
struct Delays {
    random: StdRng,
    max: Duration,
}

impl Link {
    pub(crate) fn new(seed: u64, delay_max: Duration) -> Self {
        Self {
            delays: RefCell::new(Delays { random: StdRng::seed_from_u64(seed), max: delay_max }),
            stalled_until: watch::Sender::new(Instant::now()),
            is_cut: watch::Sender::new(false),
        }
    }

    /// Delays each further message by up to `max`.
    pub fn set_delay(&self, max: Duration) {
        self.delays.borrow_mut().max = max;
    }

    /// Holds back all messages for `duration` from now, which replaces a running stall. Neither end is told.
    pub fn stall(&self, duration: Duration) {
        self.stalled_until.send_replace(Instant::now() + duration);
    }

    /// Ends the stream and loses the messages on their way. No new stream opens until [`Self::restore`].
    pub fn cut(&self) {
        self.is_cut.send_replace(true);
    }

    pub fn restore(&self) {
        self.is_cut.send_replace(false);
    }

    /// Ends the stream, so that a new one opens.
    pub(crate) async fn interrupt(&self) {
        let was_cut = self.is_cut.send_replace(true);
        sleep(Duration::from_millis(1)).await;
        self.is_cut.send_replace(was_cut);
    }

    pub(crate) async fn wait_until_cut(&self, is_cut: bool) {
        drop(self.is_cut.subscribe().wait_for(|it| *it == is_cut).await);
    }

    /// Waits for as long as one message takes.
    pub(crate) async fn pass(&self) {
        let delay = {
            let Delays { random, max } = &mut *self.delays.borrow_mut();
            random.random_range(Duration::ZERO..=*max)
        };
        sleep(delay).await;
        self.wait_for_end_of_stall().await;
    }

    async fn wait_for_end_of_stall(&self) {
        let mut stalled_until = self.stalled_until.subscribe();
        loop {
            let end = *stalled_until.borrow_and_update();
            if end <= Instant::now() {
                return;
            }
            tokio::select! {
                () = sleep_until(end) => {}
                _ = stalled_until.changed() => {}
            }
        }
    }

    /// The messages as they arrive at the other end.
    pub(crate) fn carry<T>(&self, sent: impl Stream<Item = T>) -> impl Stream<Item = T> {
        let deliver = async |message| {
            self.pass().await;
            message
        };
        sent.map(deliver).buffered(WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each of 40 messages, with the milliseconds until its arrival.
    async fn list_arrivals(link: &Link) -> Vec<(u32, u128)> {
        let started = Instant::now();
        link.carry(futures::stream::iter(0..40)).map(|message| (message, started.elapsed().as_millis())).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn a_seed_repeats_the_delays_and_messages_keep_their_order() {
        let link = |seed| Link::new(seed, Duration::from_secs(1));
        let arrivals = list_arrivals(&link(1)).await;
        assert!(arrivals.iter().map(|(message, _)| *message).eq(0..40));
        assert_eq!(list_arrivals(&link(1)).await, arrivals);
        assert_ne!(list_arrivals(&link(2)).await, arrivals);
    }

    #[tokio::test(start_paused = true)]
    async fn a_longer_delay_slows_down_the_messages_after_it() {
        let link = Link::new(1, Duration::ZERO);
        assert_eq!(list_arrivals(&link).await[39], (39, 0));
        link.set_delay(Duration::from_secs(1));
        // Three windows of messages, each of which takes at most the delay.
        assert!((1..=3_000).contains(&list_arrivals(&link).await[39].1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_holds_back_messages_that_are_on_their_way() {
        let link = Link::new(1, Duration::from_secs(1));
        let (arrivals, ()) = tokio::join!(list_arrivals(&link), async { link.stall(Duration::from_mins(10)) });
        assert_eq!(arrivals[0], (0, 600_000));
    }
}
