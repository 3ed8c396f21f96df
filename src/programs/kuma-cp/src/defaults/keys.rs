//! Generates RSA keys while the store opens, because they take most of the time of a first start.

use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;

use identity::{KeyError, RsaPrivateKey};

/// How many keys a first start needs at once: for user tokens and for the default mesh.
const AHEAD: usize = 2;

/// RSA keys, finished or in progress.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    making: Mutex<Vec<JoinHandle<Result<RsaPrivateKey, KeyError>>>>,
}

impl Keys {
    /// Starts to generate the keys of a first start, each on its own thread.
    pub(crate) fn ahead() -> Self {
        let begin = |_| std::thread::Builder::new().name("key".to_owned()).spawn(RsaPrivateKey::generate).ok();
        Self { making: Mutex::new((0..AHEAD).filter_map(begin).collect()) }
    }

    /// Returns one of these keys, or generates a new one. Blocks until it is finished.
    ///
    /// # Errors
    /// If the generator fails.
    pub(crate) fn take(&self) -> Result<RsaPrivateKey, KeyError> {
        let begun = self.making.lock().unwrap_or_else(PoisonError::into_inner).pop();
        match begun.map(JoinHandle::join) {
            Some(Ok(key)) => key,
            Some(Err(_)) | None => RsaPrivateKey::generate(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_given_twice() {
        let keys = Keys::ahead();
        let public: Vec<_> = (0..=AHEAD).map(|_| keys.take().unwrap().public_key()).collect();
        assert!(public[0] != public[1] && public[1] != public[2] && public[0] != public[2]);
    }
}
