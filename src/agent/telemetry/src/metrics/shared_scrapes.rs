//! Runs one scrape at a time, and keeps few answers in memory. Everybody can ask for metrics, and need not read the answer.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use tokio::sync::broadcast;
use tokio::time::Instant;

/// How long an answer that somebody still reads is given to further clients.
const SHARING_TIME: Duration = Duration::from_secs(5);
/// How many answers are kept for slow clients. So each has at least three times [`SHARING_TIME`] after the last one got it.
const ANSWERS_MAX: usize = 4;
/// The server queues up to 16 pieces for a connection.
const PIECE_BYTES: usize = 8 << 10;

/// The text of a scrape; `None` when it was dropped for a newer one.
type Text = Mutex<Option<String>>;

/// Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedScrapes(Arc<Mutex<Scrapes>>);

#[derive(Debug, Default)]
struct Scrapes {
    /// Where the running scrape will send its result.
    running: Option<broadcast::WeakSender<Arc<Text>>>,
    /// Answers that clients may still read, and when they were made. The oldest is first.
    answers: VecDeque<(Weak<Text>, Instant)>,
}

impl SharedScrapes {
    /// The result of the running scrape, or of a recent one that is still being read, or else of `scrape`.
    pub(super) async fn get<F>(&self, scrape: F) -> impl Stream<Item = io::Result<Bytes>> + use<F>
    where
        F: Future<Output = String> + Send + 'static,
    {
        let recent = locked(&self.0).recent();
        let text = match recent {
            Some(text) => text,
            None => self.join_or_start(scrape).recv().await.unwrap_or_default(),
        };
        pieces(text)
    }

    fn join_or_start(&self, scrape: impl Future<Output = String> + Send + 'static) -> broadcast::Receiver<Arc<Text>> {
        let mut scrapes = locked(&self.0);
        if let Some(sender) = scrapes.running.as_ref().and_then(broadcast::WeakSender::upgrade) {
            return sender.subscribe();
        }
        let (sender, result) = broadcast::channel(1);
        scrapes.running = Some(sender.downgrade());
        let scrapes = Arc::clone(&self.0);
        // A task of its own: a client that disconnects must not make room for a second scrape.
        tokio::spawn(async move {
            let text = Arc::new(Mutex::new(Some(scrape.await)));
            locked(&scrapes).finished(&text);
            drop(sender.send(text));
        });
        result
    }
}

impl Scrapes {
    fn recent(&self) -> Option<Arc<Text>> {
        self.answers.back().filter(|(_, made)| made.elapsed() < SHARING_TIME)?.0.upgrade()
    }

    fn finished(&mut self, text: &Arc<Text>) {
        self.running = None;
        self.answers.retain(|(text, _)| text.strong_count() > 0);
        self.answers.push_back((Arc::downgrade(text), Instant::now()));
        if self.answers.len() > ANSWERS_MAX
            && let Some(oldest) = self.answers.pop_front().and_then(|(text, _)| text.upgrade())
        {
            *locked(&oldest) = None;
        }
    }
}

/// Each piece is a copy: a slice would keep the whole text in memory.
fn pieces(text: Arc<Text>) -> impl Stream<Item = io::Result<Bytes>> {
    let mut unread = Some((text, 0));
    futures::stream::iter(std::iter::from_fn(move || {
        let (text, start) = unread.take()?;
        let whole = locked(&text);
        let Some(rest) = whole.as_ref().map(|whole| &whole.as_bytes()[start..]) else {
            return Some(Err(io::Error::other("the client reads the metrics too slowly")));
        };
        unread = (rest.len() > PIECE_BYTES).then(|| (Arc::clone(&text), start + PIECE_BYTES));
        Some(Ok(Bytes::copy_from_slice(&rest[..rest.len().min(PIECE_BYTES)])))
    }))
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    async fn read(pieces: impl Stream<Item = io::Result<Bytes>>) -> Option<String> {
        let pieces: Vec<_> = pieces.try_collect().await.ok()?;
        String::from_utf8(pieces.concat()).ok()
    }

    #[tokio::test]
    async fn clients_that_ask_together_share_one_scrape() {
        let scrapes = SharedScrapes::default();
        let get = async |text: &'static str| read(scrapes.get(async move { text.to_owned() }).await).await.unwrap();
        assert_eq!(tokio::join!(get("first"), get("second")), ("first".into(), "first".into()));
        assert_eq!(get("later").await, "later");
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_do_not_read_keep_few_answers_in_memory() {
        let scrapes = SharedScrapes::default();
        let text = |number: usize| format!("{number}é").repeat(PIECE_BYTES);
        let mut unread = Vec::new();
        for number in 0..=ANSWERS_MAX {
            unread.push(scrapes.get(std::future::ready(text(number))).await);
            assert_eq!(read(scrapes.get(async { "other".to_owned() }).await).await, Some(text(number)));
            tokio::time::advance(SHARING_TIME).await;
        }
        for (number, answer) in unread.into_iter().enumerate() {
            assert_eq!(read(answer).await, (number > 0).then(|| text(number)));
        }
    }
}
