//! Which process is the leader, and how to run a task only there.

use tokio::sync::watch;

/// Which process runs the tasks that must run only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// Raft's term. A task that started in an earlier term must not write.
    pub term: u64,
    /// Whether this process is the leader in that term.
    pub leads: bool,
}

/// Starts `task` each time this process becomes the leader, and drops it when the leadership changes. A task that returns is
/// started again only after such a change. Returns when the store is closed.
pub async fn while_leading<F: Future<Output = ()>>(
    mut leadership: watch::Receiver<Leadership>,
    task: impl Fn(Leadership) -> F,
) {
    while let Ok(now) = leadership.wait_for(|now| now.leads).await.map(|now| *now) {
        let mut changes = leadership.clone();
        tokio::select! {
            () = task(now) => {}
            _ = changes.wait_for(|later| *later != now) => {}
        }
        if leadership.wait_for(|later| *later != now).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_task_runs_once_in_each_term_that_this_process_leads() {
        let (sender, receiver) = watch::channel(Leadership { term: 0, leads: false });
        let started = RefCell::new(Vec::new());
        let running = RefCell::new(());
        let task = |now: Leadership| {
            started.borrow_mut().push(now.term);
            let guard = running.borrow_mut();
            std::future::pending::<()>().map(move |()| drop(guard))
        };
        let mut leading = pin!(while_leading(receiver, task));
        for (term, leads) in [(1, false), (2, true), (2, true), (3, true), (3, false), (5, true)] {
            sender.send_replace(Leadership { term, leads });
            assert!(leading.as_mut().now_or_never().is_none());
            assert_eq!(running.try_borrow().is_err(), leads, "term {term}");
        }
        assert_eq!(*started.borrow(), [2, 3, 5]);
        drop(sender);
        leading.await;
    }
}
