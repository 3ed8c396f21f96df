//! The threads of the actors: one for the actix system, and one arbiter per core.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

use actix::prelude::*;
use actix_rt::ArbiterHandle;
use tokio::runtime::{Builder, Handle};
use tracing::{Instrument, Span};

/// The capacity of an actor's mailbox. This is actix's default.
const MAILBOX_LEN_MAX: usize = 16;

/// Tokio's `event_interval` for the actor threads. In each scheduler turn, a thread polls up to 61 actors and then up to this
/// many other tasks, which is enough to send the responses that those actors have queued.
const TASKS_PER_TURN: u32 = 256;

/// The threads on which actors run. Actix calls such a thread an arbiter.
#[derive(Debug)]
pub enum Arbiters {
    /// Actors run on dedicated threads.
    Threads {
        /// One handle per thread.
        handles: Vec<ArbiterHandle>,
        runtimes: Vec<Handle>,
        /// Index of the thread for the next actor.
        next: AtomicUsize,
        /// Stops all threads.
        system: System,
    },
    /// Actors run on the current thread, which must run a `LocalSet`. This is for deterministic tests.
    Local,
}

/// Why the actors' threads cannot start.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The operating system could not start a thread.
    #[error("cannot start the actor threads: {0}")]
    Thread(#[from] std::io::Error),
    /// The thread ended during startup.
    #[error("the thread of the actor system ended during startup")]
    Ended,
}

impl Arbiters {
    /// Starts the threads; `None` means one per core.
    ///
    /// # Errors
    /// When a thread cannot start.
    pub fn start(threads: Option<usize>) -> Result<Self, RuntimeError> {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let count = threads.unwrap_or(cores).max(1);
        let build = |_| Builder::new_current_thread().enable_all().event_interval(TASKS_PER_TURN).build();
        let owned = (0..count).map(build).collect::<Result<Vec<_>, _>>()?;
        let runtimes = owned.iter().map(|runtime| runtime.handle().clone()).collect();
        let start = |runtime| Arbiter::with_tokio_rt(move || runtime).handle();
        let (sender, receiver) = mpsc::channel();
        std::thread::Builder::new().name("actors".to_owned()).spawn(move || {
            let runner = System::new();
            let handles: Vec<ArbiterHandle> = runner.block_on(async { owned.into_iter().map(start).collect() });
            if sender.send((handles, System::current())).is_ok()
                && let Err(error) = runner.run()
            {
                tracing::error!(%error, "the actor system failed");
            }
        })?;
        let (handles, system) = receiver.recv().map_err(|_| RuntimeError::Ended)?;
        Ok(Self::Threads { handles, runtimes, next: AtomicUsize::new(0), system })
    }

    /// Number of threads.
    pub fn count(&self) -> usize {
        match self {
            Self::Threads { handles, .. } => handles.len(),
            Self::Local => 1,
        }
    }

    /// The runtimes of the threads.
    pub(crate) fn runtimes(&self) -> Vec<Handle> {
        match self {
            Self::Threads { runtimes, .. } => runtimes.clone(),
            Self::Local => Vec::new(),
        }
    }

    /// Starts an actor on the current thread if that thread is an arbiter, or else on the next arbiter in round-robin order.
    /// The actor runs in `span` until it stops.
    pub fn spawn<A, F>(&self, span: Span, make: F) -> Addr<A>
    where
        A: Actor<Context = Context<A>>,
        F: FnOnce(&mut Context<A>) -> A + Send + 'static,
    {
        // This repeats the steps of `Actor::start_in_arbiter`, which cannot take a span.
        let (sender, receiver) = actix::dev::channel::channel(MAILBOX_LEN_MAX);
        let start = move || {
            let mut context = Context::with_receiver(receiver);
            let actor = make(&mut context);
            actix::spawn(context.into_future(actor).instrument(span));
        };
        match self {
            Self::Threads { handles, runtimes, next, .. } => {
                let current = Handle::try_current().ok().map(|runtime| runtime.id());
                let own = runtimes.iter().position(|runtime| Some(runtime.id()) == current);
                let turn = own.unwrap_or_else(|| next.fetch_add(1, Ordering::Relaxed) % handles.len());
                handles[turn].spawn_fn(start);
            }
            Self::Local => start(),
        }
        Addr::new(sender)
    }

    /// Stops the threads and all actors.
    pub fn stop(&self) {
        if let Self::Threads { system, .. } = self {
            system.stop();
        }
    }
}
