//! The store behind PgBouncer.

use std::os::unix::fs::MetadataExt;

use anyhow::Result;
use postgres_store::PostgresSettings;
use sandbox::{Postgres, Process, free_port};
use test_support::eventually;

use crate::fixture::{migrated, open};

async fn start_pooler(server: &Postgres, mode: &str, port: u16) -> Result<Process> {
    let users = server.write("users", &format!("\"kuma\" \"{}\"\n", Postgres::PASSWORD))?;
    // PgBouncer refuses to run as root.
    let user = if users.metadata()?.uid() == 65534 { "user = nobody" } else { "" };
    // With the reset, each transaction gets a session without its statements, as it would from a busy pool.
    let settings = format!(
        "[databases]\nkuma = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
         unix_socket_dir =\nauth_type = plain\nauth_file = {}\npool_mode = {mode}\nserver_reset_query_always = 1\n{user}\n",
        server.port(),
        users.display()
    );
    let file = server.write(&format!("{mode}.ini"), &settings)?;
    let pooler = Process::start("pgbouncer", "pgbouncer".as_ref(), &[&file], &[], file.with_extension("log"))?;
    eventually("it listens", async || tokio::net::TcpStream::connect(("127.0.0.1", port)).await.is_ok()).await?;
    Ok(pooler)
}

#[tokio::test]
async fn session_mode_works_and_transaction_mode_is_named() -> Result<()> {
    let (server, direct) = migrated().await?;
    for (mode, is_supported) in [("session", true), ("transaction", false)] {
        let settings = PostgresSettings { port: free_port()?, ..direct.clone() };
        let _pooler = start_pooler(&server, mode, settings.port).await?;
        let error = open(&settings).await.err().map(|error| error.to_string());
        assert_eq!(error.is_none(), is_supported, "{error:?}");
        assert!(error.as_ref().is_none_or(|text| text.contains("set it to session mode")), "{error:?}");
    }
    Ok(())
}
