//! The proxies of an owner whose configurations take long get them one at a time, and the thread serves others in between. Otherwise a
//! changed permission would wait for all proxies of a namespace that has written a costly policy for itself.

use std::time::Duration;

use limits::SharesByKey;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use crate::admission::TokenOwner;

/// A step that takes so long is followed by a pause for its owner, of one of so many parts of its time.
const SLOW: Duration = Duration::from_millis(20);
const PAUSE_PARTS: u32 = 10;

thread_local! {
    static TURNS: SharesByKey<TokenOwner, 1> = const { SharesByKey::new() };
}

/// The right of an owner to generate a configuration on this thread.
pub(super) struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Turn {
    /// `None` if the owner must wait.
    pub(super) fn now(owner: &TokenOwner) -> Option<Self> {
        Some(Self { _permit: Some(TURNS.with(|turns| turns.of(owner)).try_acquire_owned().ok()?) })
    }

    /// Waits behind the other proxies of the owner.
    pub(super) async fn wait(owner: TokenOwner) -> Self {
        Self { _permit: TURNS.with(|turns| turns.of(&owner)).acquire_owned().await.ok() }
    }

    /// Does a step, and ends the turn.
    pub(super) fn run(self, step: impl FnOnce()) {
        let started = Instant::now();
        step();
        let took = started.elapsed();
        if took >= SLOW {
            tokio::task::spawn_local(async move {
                sleep(took / PAUSE_PARTS).await;
                drop(self);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn after_a_slow_step_only_its_owner_waits() {
        let [eve, bob] = ["eve", "bob"].map(|name| TokenOwner::Namespace(name.to_owned()));
        let slow = || {
            let started = Instant::now();
            while started.elapsed() < SLOW {}
        };
        let steps = async {
            Turn::now(&eve).unwrap().run(slow);
            assert!(Turn::now(&eve).is_none() && Turn::now(&bob).is_some());
            Turn::wait(eve.clone()).await;
        };
        tokio::task::LocalSet::new().run_until(steps).await;
    }
}
