//! Runs an actor for each stored mesh, and restarts it after a panic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use background::Backoff;
use model::registry::MESH;
use store::{Event, KindFilter, State};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use super::actor::{MeshActor, MeshDeleted};
use crate::context::SharedContext;

/// The pauses before a panicked actor is restarted.
const RESTART_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));

/// Runs the actors until shutdown.
pub(crate) async fn supervise(shared: Arc<SharedContext>) {
    let mut meshes: BTreeMap<Arc<str>, CancellationToken> = BTreeMap::new();
    let mut watch = shared.store.watch(None, KindFilter::Only(vec![MESH]));
    loop {
        let event = tokio::select! {
            event = watch.next() => event,
            () = shared.draining.cancelled() => None,
        };
        match event {
            None => break,
            Some(Event::Snapshot(state)) => {
                meshes.retain(|mesh, deleted| keep_if(is_stored(&state, mesh), deleted));
                for mesh in state.list_kind(MESH) {
                    start(&shared, &mut meshes, &mesh.key.name);
                }
            }
            Some(Event::Batch(batch)) => {
                for change in batch.changes.iter().filter(|change| change.key.kind == MESH) {
                    if change.after.is_some() {
                        start(&shared, &mut meshes, &change.key.name);
                    } else if let Some(deleted) = meshes.remove(&change.key.name) {
                        deleted.cancel();
                    }
                }
            }
        }
    }
    meshes.values().for_each(CancellationToken::cancel);
}

fn is_stored(state: &State, mesh: &str) -> bool {
    state.get(&model::Key::global(MESH, mesh)).is_some()
}

fn keep_if(stored: bool, deleted: &CancellationToken) -> bool {
    if !stored {
        deleted.cancel();
    }
    stored
}

fn start(shared: &Arc<SharedContext>, meshes: &mut BTreeMap<Arc<str>, CancellationToken>, mesh: &Arc<str>) {
    meshes.entry(Arc::clone(mesh)).or_insert_with(|| {
        let deleted = CancellationToken::new();
        shared.spawn(background::named(
            "mesh actor",
            keep_running(Arc::clone(shared), Arc::clone(mesh), deleted.clone()),
        ));
        deleted
    });
}

async fn keep_running(shared: Arc<SharedContext>, mesh: Arc<str>, deleted: CancellationToken) {
    info!(%mesh, "mesh started");
    restart(&mesh, &deleted, &shared.draining, || {
        let (actor, ended) = MeshActor::start(&shared, &mesh);
        (move || actor.do_send(MeshDeleted), ended)
    })
    .await;
}

/// Starts an actor, restarts it when it ends, and stops it when its mesh is deleted. `start` returns a function that stops the
/// actor, and a receiver that resolves with an error when the actor has ended.
async fn restart<Stop: FnOnce()>(
    mesh: &str,
    deleted: &CancellationToken,
    draining: &CancellationToken,
    mut start: impl FnMut() -> (Stop, oneshot::Receiver<()>),
) {
    let mut backoff = RESTART_BACKOFF;
    loop {
        let (stop, ended) = start();
        tokio::select! {
            _ = ended => {}
            () = deleted.cancelled() => return stop(),
        }
        // All actors end during shutdown, so do not treat this end as a panic.
        if draining.is_cancelled() {
            return;
        }
        metrics::counter!("actor_panics_total", "actor" => "mesh").increment(1);
        error!(mesh, "the actor of the mesh panicked and is restarted");
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

#[cfg(test)]
mod tests {
    use actix::prelude::*;
    use tokio::sync::mpsc;

    use super::*;
    use crate::arbiters::Arbiters;

    /// A test actor that echoes each word that it receives, and panics on the word "die".
    struct Mortal {
        _alive: oneshot::Sender<()>,
    }

    struct Greet(mpsc::UnboundedSender<&'static str>, &'static str);

    impl Message for Greet {
        type Result = ();
    }

    impl Actor for Mortal {
        type Context = Context<Self>;
    }

    impl Handler<Greet> for Mortal {
        type Result = ();

        fn handle(&mut self, Greet(heard, word): Greet, _: &mut Self::Context) {
            assert_ne!(word, "die", "as it was told");
            heard.send(word).unwrap();
        }
    }

    fn mortal(arbiters: &Arbiters) -> (Addr<Mortal>, oneshot::Receiver<()>) {
        let (alive, ended) = oneshot::channel();
        (arbiters.spawn(tracing::Span::none(), move |_| Mortal { _alive: alive }), ended)
    }

    #[tokio::test]
    async fn actor_that_panics_is_started_again_and_its_neighbour_does_not_notice() {
        let arbiters = Arbiters::start(Some(1)).unwrap();
        let (neighbour, _lives) = mortal(&arbiters);
        let (heard, mut words) = mpsc::unbounded_channel();
        let deleted = CancellationToken::new();
        let mut starts = 0;
        let draining = CancellationToken::new();
        let supervision = restart("m", &deleted, &draining, || {
            let (actor, ended) = mortal(&arbiters);
            starts += 1;
            actor.do_send(Greet(heard.clone(), if starts == 1 { "die" } else { "again" }));
            let heard = heard.clone();
            (move || actor.do_send(Greet(heard, "stop")), ended)
        });
        let observation = async {
            assert_eq!(words.recv().await, Some("again"));
            neighbour.do_send(Greet(heard.clone(), "neighbour"));
            assert_eq!(words.recv().await, Some("neighbour"));
            deleted.cancel();
            assert_eq!(words.recv().await, Some("stop"));
        };
        tokio::join!(supervision, observation);
        arbiters.stop();
    }
}
