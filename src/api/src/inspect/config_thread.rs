//! The one thread that generates configurations for inspection. Each can need hundreds of megabytes.

use std::sync::LazyLock;
use std::time::Duration;

use limits::ThreadPool;
use tokio::time::timeout;

use crate::response::errors::Problem;

const TITLE: &str = "Could not generate the configuration";

/// How long a request waits for earlier ones of the same reader.
const WAIT_MAX: Duration = Duration::from_secs(20);

static POOL: LazyLock<ThreadPool<Reader>> = LazyLock::new(|| ThreadPool::new("inspect", 1));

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
    let turn = timeout(WAIT_MAX, POOL.turn(&reader)).await;
    let turn =
        turn.map_err(|_| Problem::unavailable("too many configurations are asked for at the same time, try again"))?;
    turn.run(work).await.map_err(|error| Problem::internal(TITLE, error))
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
