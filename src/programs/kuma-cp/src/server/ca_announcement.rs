//! Makes joined machines renew their credentials when the CAs in the operator's `tlsCertFile` change. They would otherwise
//! learn of a new CA only within an hour.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use join_server::JoinService;
use model::kinds::config::ANNOUNCEMENT_RECORD;
use store::{Store, Txn};

use super::certificates::hostname;

/// How often the served CAs are compared, and a failed write is repeated.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Never returns. Run it on every replica: a machine may ask one whose file is replaced later, and must then ask again.
pub(crate) async fn run(store: Arc<dyn Store>, service: Arc<JoinService>) {
    let mut announced = String::new();
    loop {
        if let Some(served) = service.introduce().ok().filter(|served| served.ca_pem != announced)
            && join_server::members(&store.snapshot()).next().is_some()
        {
            match announce(&*store, &served.ca_pem).await {
                Ok(()) => announced = served.ca_pem,
                Err(error) => tracing::warn!(%error, "could not announce the CAs to joined machines, will retry"),
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// With version 0, proxies fetch no update of a generated CA. They only compare the rest.
async fn announce(store: &dyn Store, ca_pem: &str) -> Result<()> {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((hostname(), ca_pem));
    store.commit(Txn::new().put_record(&ANNOUNCEMENT_RECORD, &format!("0 {hash:x}"))?).await?;
    Ok(())
}
