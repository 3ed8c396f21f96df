//! Reads responses of proxies with a size limit for each one, for those of one proxy, and for all together.

use std::sync::Arc;

use limits::SharesByKey;
use model::Key;
use reqwest::Client;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::control_plane::AdminBody;

const MIB: usize = 1 << 20;
/// Maximum size of a response, in MiB. A proxy with ten thousand clusters has about 20 MiB of configuration.
const ANSWER_MIB_MAX: usize = 32;
/// Maximum size of all responses that are held at once, in MiB.
const TOTAL_MIB_MAX: usize = 96;
/// The part of it that one proxy may use, in MiB.
const PROXY_MIB_MAX: usize = 40;
/// Maximum length of an error message, in characters.
const REASON_LEN_MAX: usize = 200;

/// The memory budget for the responses of all proxies.
#[derive(Debug)]
pub(crate) struct Memory {
    total: Arc<Semaphore>,
    by_proxy: SharesByKey<Key, PROXY_MIB_MAX>,
}

impl Default for Memory {
    fn default() -> Self {
        Self { total: Arc::new(Semaphore::new(TOTAL_MIB_MAX)), by_proxy: SharesByKey::default() }
    }
}

impl Memory {
    pub(crate) fn of(&self, proxy: &Key) -> ProxyMemory {
        ProxyMemory([self.by_proxy.of(proxy), Arc::clone(&self.total)])
    }
}

/// The budgets that a response of one proxy counts against.
pub(crate) struct ProxyMemory([Arc<Semaphore>; 2]);

impl ProxyMemory {
    /// Adds permits until they are enough for so many bytes.
    pub(crate) fn cover(&self, len: usize, permits: &mut Vec<OwnedSemaphorePermit>) -> Result<(), String> {
        while permits.len() / self.0.len() * MIB < len {
            for budget in &self.0 {
                let permit = Arc::clone(budget).try_acquire_owned();
                permits.push(permit.map_err(|_| "too many large responses of proxies at the same time")?);
            }
        }
        Ok(())
    }

    /// The body of a successful answer.
    pub(super) async fn get(&self, client: &Client, url: &str) -> Result<AdminBody, String> {
        let mut response = client.get(url).send().await.map_err(|e| e.to_string())?;
        let (mut body, mut permits) = (Vec::new(), Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(|e| e.to_string())? {
            if body.len() + chunk.len() > ANSWER_MIB_MAX * MIB {
                return Err(format!("the response is larger than {ANSWER_MIB_MAX} MiB"));
            }
            body.extend_from_slice(&chunk);
            self.cover(body.len(), &mut permits)?;
        }
        let status = response.status();
        if !status.is_success() {
            let reason: String = String::from_utf8_lossy(&body).chars().take(REASON_LEN_MAX).collect();
            return Err(format!("envoy response [{status}] [{reason}]"));
        }
        Ok(AdminBody::new(body, permits))
    }
}
