//! Crashes, restores and connections that go silent.

use std::cell::{Cell, RefCell};

use anyhow::Result;
use postgres_store::{PostgresSettings, PostgresStore};
use store::{CommitError, Event, GuardFailure, KindFilter, Store};
use store_conformance::fixture::{commit, config, number, put, refused};
use test_support::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::fixture::{agree, migrated, open};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_loses_no_acknowledged_write_and_a_restore_is_noticed() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    server.sql("ALTER DATABASE kuma SET synchronous_commit = off").await?;
    let a = open(&settings).await?;
    let b = open(&settings).await?;
    let acknowledged = RefCell::new(Vec::new());
    let next = Cell::new(0);
    let write = async |store: &PostgresStore| loop {
        let key = config(&next.replace(next.get() + 1).to_string());
        match store.commit(put(key.clone(), number(1))).await {
            Ok(_) => acknowledged.borrow_mut().push(key),
            Err(_) => break,
        }
    };
    let crash = async {
        eventually("both write", async || next.get() > 100).await?;
        server.crash().await
    };
    tokio::join!(crash, write(&a), write(&a), write(&b)).0?;
    eventually("the outage is reported", async || a.outage().is_some() && !a.leadership().borrow().leads).await?;
    assert!(matches!(a.commit(put(config("refused"), number(1))).await, Err(CommitError::Unavailable(_))));
    server.start_again().await?;
    agree(&settings, &[&a, &b]).await?;
    assert!(acknowledged.take().iter().all(|key| b.snapshot().get(key).is_some()));
    assert_eq!((a.lost_writes(), b.lost_writes()), (None, None));

    server.run("pg_dump", &["--format=custom", "--file=dump"]).await?;
    let lost = commit(&a, put(config("lost"), number(1))).await.revision;
    b.consistent().await?;
    let mut reader = b.watch(Some(lost), KindFilter::All);
    server.run("dropdb", &["--force", "kuma"]).await?;
    server.run("pg_restore", &["--create", "--dbname=postgres", "dump"]).await?;
    let Some(Event::Snapshot(restored)) = reader.next().await else { panic!("expected a snapshot") };
    assert!(restored.revision() > lost && restored.len() > 90 && restored.get(&config("lost")).is_none());
    agree(&settings, &[&a, &b]).await?;
    assert!(a.lost_writes().is_some() && b.lost_writes().is_some());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_history_with_the_same_revision_and_server_is_noticed() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let store = open(&settings).await?;
    let lost = commit(&store, put(config("lost"), number(1))).await.revision;
    server.sql("SET kuma.logged_write = on; UPDATE resources SET name = 'other' WHERE name = 'lost'").await?;
    let others = "FROM pg_stat_activity WHERE datname = 'kuma' AND pid <> pg_backend_pid()";
    server.sql(&format!("SELECT pg_terminate_backend(pid) {others}")).await?;
    eventually("it reads the table", async || store.snapshot().get(&config("other")).is_some()).await?;
    assert!(store.lost_writes().is_some() && store.snapshot().since(lost).is_none());
    Ok(())
}

/// What happens to the request that writes a resource with this name.
const NEVER_ARRIVES: &str = "never-arrives";
const GETS_NO_ANSWER: &str = "gets-no-answer";

async fn forward(mut client: TcpStream, port: u16) -> Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    let mut request = vec![0; 1 << 16];
    let mut answer = vec![0; 1 << 16];
    let mut is_muted = false;
    let has = |bytes: &[u8], text: &str| String::from_utf8_lossy(bytes).contains(text);
    loop {
        tokio::select! {
            Ok(len @ 1..) = client.read(&mut request) => {
                if has(&request[..len], NEVER_ARRIVES) {
                    std::future::pending::<()>().await;
                }
                is_muted |= has(&request[..len], GETS_NO_ANSWER);
                server.write_all(&request[..len]).await?;
            }
            Ok(len @ 1..) = server.read(&mut answer) => match is_muted {
                true if has(&answer[..len], "COMMIT") => return Ok(()),
                true => {}
                false => client.write_all(&answer[..len]).await?,
            },
            else => return Ok(()),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_goes_silent_with_the_lock_is_replaced_and_fenced() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = server.port();
    let faulty = PostgresSettings { port: listener.local_addr()?.port(), ..settings.clone() };
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, port));
        }
    });
    let a = open(&faulty).await?;
    let b = open(&settings).await?;
    assert!(matches!(a.commit(put(config(GETS_NO_ANSWER), number(1))).await, Err(CommitError::Unknown)));
    eventually("it reads its own write", async || a.snapshot().get(&config(GETS_NO_ANSWER)).is_some()).await?;

    let term = a.leadership().wait_for(|now| now.leads).await?.term;
    let (silent, replaced) = tokio::join!(a.commit(put(config(NEVER_ARRIVES), number(1))), async {
        eventually("the other one leads", async || b.leadership().borrow().leads).await?;
        assert!(a.outage().is_some() && !a.leadership().borrow().leads);
        anyhow::Ok(commit(&b, put(config("meanwhile"), number(1))).await)
    });
    replaced?;
    assert!(matches!(silent, Err(CommitError::Unknown)));
    agree(&settings, &[&a, &b]).await?;
    let fenced = refused(&a, put(config("fenced"), number(1)).require_term(term)).await;
    assert!(matches!(fenced, GuardFailure::Term { .. }) && a.snapshot().len() == 2);
    assert_eq!(a.lost_writes(), None);
    Ok(())
}
