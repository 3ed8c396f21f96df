//! The one thread that generates configurations for inspection. Each can need hundreds of megabytes, and the allocator keeps
//! that for every thread that has ever needed it.

use std::sync::LazyLock;
use std::time::Duration;

use limits::SharesByKey;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::response::errors::Problem;

const TITLE: &str = "Could not generate the configuration";

/// How long a request waits for earlier ones of the same reader.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Only its pool for blocking work is used.
static POOL: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_current_thread()
        .max_blocking_threads(1)
        .thread_keep_alive(Duration::from_hours(24))
        .thread_name("inspect")
        .build()
});

/// Who asks. Readers take turns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reader {
    /// By name. All strangers have the same.
    User(String),
    GlobalControlPlane,
}

/// Runs `work` on the thread.
///
/// # Errors
/// When the reader has too many open requests, or the work panicked.
pub(super) async fn run<T: Send + 'static>(
    reader: Reader,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    static TURNS: SharesByKey<Reader, 1> = SharesByKey::new();
    let turn = timeout(WAIT_MAX, TURNS.of(&reader).acquire_owned()).await;
    let turn =
        turn.map_err(|_| Problem::unavailable("too many configurations are asked for at the same time, try again"))?;
    let pool = POOL.as_ref().map_err(|error| Problem::internal(TITLE, error))?;
    // The work goes on if the client disconnects, so it holds the turn.
    let done = pool.spawn_blocking(move || (work(), turn)).await;
    done.map(|(output, _turn)| output).map_err(|error| Problem::internal(TITLE, error))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn configurations_are_generated_on_one_thread_and_readers_take_turns() {
        let ((release, released), (ran, order)) = (channel::<()>(), channel());
        // Its client disconnects at once.
        assert!(run(Reader::User("eve".to_owned()), move || released.recv()).now_or_never().is_none());
        let reads = ["eve", "eve", "bob"].map(|name| {
            let ran = ran.clone();
            run(Reader::User(name.to_owned()), move || ran.send((name, std::thread::current().id())))
        });
        futures::future::join(futures::future::join_all(reads), async { drop(release) }).await;
        let order: Vec<_> = order.try_iter().collect();
        assert_eq!(order, ["bob", "eve", "eve"].map(|name| (name, order[0].1)));
    }
}
