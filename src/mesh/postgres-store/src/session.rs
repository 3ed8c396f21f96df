//! What a replica does on one connection: it follows the log, holds the lease and commits.
//!
//! Only committed states are published. After an error the session is dropped, which rolls back its transaction.

use store::{CommitError, Committed, Leadership, Observation, State};
use tokio::time::Instant;

use crate::error::PostgresError;
use crate::head::{HEARTBEAT_INTERVAL, Head, Lease, LeaseObserver};
use crate::mirror::Mirror;
use crate::shared::{AdoptionStep, Link, Request, Shared, Write};
use crate::tables::Tables;

pub(crate) struct Session<'a> {
    pub(crate) tables: Tables,
    pub(crate) shared: &'a Shared,
    /// The name of this process in the lease.
    pub(crate) own: &'a str,
    pub(crate) adopt: &'a AdoptionStep,
    /// It starts anew with each connection, so the leader has time to come back after an outage.
    pub(crate) observer: LeaseObserver,
    /// When to look at the lease again.
    pub(crate) next_heartbeat: Instant,
}

impl Session<'_> {
    /// Causes a reset if the log leads from the published state to something else than the table. Then the database has gone back
    /// while this replica was disconnected, and others have used its revisions again.
    pub(crate) async fn verify_history(&self) -> Result<(), PostgresError> {
        let known = self.known();
        if known == 0 {
            return Ok(());
        }
        let Some((head, entries, table)) = self.tables.load(known).await? else { return Ok(()) };
        let replayed = self.published().replay(&head, &entries);
        if replayed.is_none_or(|replayed| replayed.state.fingerprint() == table.state.fingerprint()) {
            return Ok(());
        }
        tracing::error!(had = known, "the database has other writes at the same revisions: writes are lost");
        self.shared.health.send_modify(|health| health.lost_writes = Some(clock::now()));
        self.tables.request_reset().await
    }

    /// Publishes all that was committed before the call, and takes or renews the lease if that is due.
    pub(crate) async fn refresh(&mut self) -> Result<(), PostgresError> {
        let now = Instant::now();
        let is_due = now >= self.next_heartbeat;
        if is_due {
            self.next_heartbeat = now + HEARTBEAT_INTERVAL;
        }
        let (head, entries) = self.tables.read(self.known()).await?;
        let lease = self.lease(&head)?;
        if head.needs_reset(self.known()) || lease == Lease::Free || lease == Lease::Own && is_due {
            return self.maintain().await;
        }
        let leads = lease == Lease::Own && self.leads_in(&head);
        self.follow(&head, &entries, leads).await
    }

    /// Commits transactions together, and answers each of them.
    pub(crate) async fn write(&mut self, writes: Vec<Write>) -> Result<(), PostgresError> {
        let mut groups = vec![writes];
        while let Some(group) = groups.pop() {
            if let Err(error) = self.write_group(group, &mut groups).await {
                groups.into_iter().flatten().for_each(|write| Request::Write(write).fail(&error));
                return Err(error);
            }
        }
        Ok(())
    }

    /// What is neither written nor answered is pushed to `remaining`.
    async fn write_group(
        &mut self,
        mut group: Vec<Write>,
        remaining: &mut Vec<Vec<Write>>,
    ) -> Result<(), PostgresError> {
        let (head, mut mirror) = match self.lock_current().await {
            Ok(locked) => locked,
            Err(error) => {
                remaining.push(group);
                return Err(error);
            }
        };
        // The term cannot change while the head is locked: this is the fence.
        let applied: Vec<_> =
            group.iter().map(|write| mirror.state.apply(&write.txn, clock::now(), head.term)).collect();
        let batches: Vec<_> = applied.iter().flatten().cloned().collect();
        let fail = |group: Vec<Write>, error: CommitError| {
            group.into_iter().for_each(|write| drop(write.reply.send(Err(error.clone()))));
        };
        match self.tables.commit(&batches).await {
            Ok(()) => {
                self.publish(&head, mirror, self.leads_in(&head));
                for (write, result) in group.into_iter().zip(applied) {
                    let committed = result.map(|batch| Committed { revision: batch.revision, batch });
                    write.reply.send(committed.map_err(CommitError::from)).ok();
                }
            }
            Err(PostgresError::InvalidData(_)) if group.len() > 1 => {
                remaining.extend([group.split_off(group.len() / 2), group]);
            }
            Err(error @ PostgresError::InvalidData(_)) => fail(group, CommitError::Refused(error.to_string())),
            Err(error @ PostgresError::Connection(_)) => {
                fail(group, CommitError::Unknown);
                return Err(error);
            }
            Err(error) => {
                remaining.push(group);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Locks the head, and returns the state at its revision.
    async fn lock_current(&mut self) -> Result<(Head, Mirror), PostgresError> {
        loop {
            let (head, entries) = self.tables.lock(self.known()).await?;
            let is_usable = self.lease(&head).is_ok() && !head.needs_reset(self.known());
            if is_usable && let Some(mirror) = self.published().replay(&head, &entries) {
                return Ok((head, mirror));
            }
            self.tables.commit(&[]).await?;
            self.refresh().await?;
        }
    }

    /// With the head locked: takes or renews the lease, and resets the log if it cannot be trusted.
    async fn maintain(&mut self) -> Result<(), PostgresError> {
        let known = self.known();
        let (mut head, entries) = self.tables.lock(known).await?;
        let lease = self.lease(&head);
        let leads = lease.as_ref().is_ok_and(|lease| *lease != Lease::OtherReplica);
        if lease.is_err() {
            return self.tables.commit(&[]).await.and(lease.map(drop));
        }
        if leads {
            // A restored database may have an older term than the tasks of this process.
            if lease == Ok(Lease::Free) || !self.leads_in(&head) {
                head.term = head.term.max(self.shared.leadership.borrow().term) + 1;
                // The previous leader may have run release 0.3.
                self.tables.sweep_log().await?;
            }
            self.tables.hold_lease(&head, self.own).await?;
        }
        if head.needs_reset(known) {
            self.tables.reset(&mut head, known).await?;
        }
        if head.written_by_others {
            self.adopt_rows(&head).await?;
        }
        self.tables.commit(&[]).await?;
        self.follow(&head, &entries, leads).await
    }

    /// Prepares what another program has written, in the transaction of the reset.
    async fn adopt_rows(&self, head: &Head) -> Result<(), PostgresError> {
        let mut state = self.tables.mirror(&Head { adopted: 0, ..head.clone() }).await?.state;
        let mut changes = (self.adopt)(&state).map_err(|error| PostgresError::Setup(error.to_string()))?;
        changes.extend(orphans(&state));
        let batch = state.observe(changes, clock::now());
        tracing::info!(resources = state.len(), changed = batch.changes.len(), "adopting the data in the database");
        self.tables.write_after_reset(head, &state, batch.changes.iter().map(|change| &change.key).collect()).await
    }

    /// Publishes the revision of `head`, or a later one.
    async fn follow(&self, head: &Head, entries: &[String], leads: bool) -> Result<(), PostgresError> {
        if let Some(mirror) = self.published().replay(head, entries) {
            self.publish(head, mirror, leads);
            return Ok(());
        }
        let replaced = || PostgresError::Failed("another program has changed the database".to_owned());
        let (newest, _, mirror) = self.tables.load(self.known()).await?.ok_or_else(replaced)?;
        tracing::info!(resources = mirror.state.len(), revision = newest.revision, "read the whole database");
        if self.known() == 0 {
            self.tables.sweep_log().await?;
        }
        self.publish(&newest, mirror, leads && newest.term == head.term);
        Ok(())
    }

    fn publish(&self, head: &Head, Mirror { state, faults }: Mirror, leads: bool) {
        let known = self.known();
        let lost = head.has_lost(known).then(clock::now);
        if lost.is_some() {
            tracing::error!(
                had = known,
                has = head.skipped_from,
                "the database is at an older revision: writes are lost"
            );
        }
        if state.revision().0 != known {
            self.shared.feed.publish(state);
        }
        self.shared.health.send_modify(|health| {
            if let Link::Down(_) = std::mem::replace(&mut health.link, Link::Up) {
                tracing::info!("the database is available");
            }
            (health.faults, health.lost_writes) = (faults, lost.or(health.lost_writes));
            // Inside, so that a new leader finds the link up, and a store that has just opened knows its term.
            self.shared.set_leadership(Leadership { term: head.term, leads });
        });
    }

    fn lease(&mut self, head: &Head) -> Result<Lease, PostgresError> {
        match self.observer.observe(head, self.own, Instant::now()) {
            Lease::Kuma(instance) => Err(PostgresError::UsedByKuma(instance)),
            lease => Ok(lease),
        }
    }

    /// Whether this replica has led without interruption since the term of `head` began.
    fn leads_in(&self, head: &Head) -> bool {
        *self.shared.leadership.borrow() == Leadership { term: head.term, leads: true }
    }

    fn known(&self) -> u64 {
        self.shared.feed.snapshot().revision().0
    }

    fn published(&self) -> Mirror {
        Mirror { state: (*self.shared.feed.snapshot()).clone(), faults: self.shared.health.borrow().faults.clone() }
    }
}

/// Kuma's foreign key does not cover owners with long names, so Kuma deletes these without what they own.
fn orphans(state: &State) -> impl Iterator<Item = Observation> {
    let orphans =
        state.iter().filter(|stored| stored.meta.owner.as_ref().is_some_and(|owner| state.get(owner).is_none()));
    orphans.map(|orphan| Observation { key: orphan.key.clone(), resource: None })
}
