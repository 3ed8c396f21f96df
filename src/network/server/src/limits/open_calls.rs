//! How many calls each zone or proxy has open. Each can hold a message that is being read, so their number is limited.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How many calls each caller has open. Clones share it.
#[derive(Clone, Debug)]
pub struct OpenCalls {
    calls_max: usize,
    by_caller: Arc<Mutex<BTreeMap<String, usize>>>,
}

/// An open call; it is counted until this is dropped.
#[derive(Debug)]
pub struct OpenCall {
    calls: OpenCalls,
    caller: String,
}

impl OpenCalls {
    /// Allows `calls_max` open calls per caller.
    pub fn at_most(calls_max: usize) -> Self {
        Self { calls_max, by_caller: Arc::default() }
    }

    /// Counts a call; `None` when the caller has too many.
    pub fn open(&self, caller: &str) -> Option<OpenCall> {
        let mut calls = self.lock();
        let count = calls.entry(caller.to_owned()).or_default();
        if *count == self.calls_max {
            return None;
        }
        *count += 1;
        Some(OpenCall { calls: self.clone(), caller: caller.to_owned() })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.by_caller.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        let mut calls = self.calls.lock();
        if let Some(count) = calls.get_mut(&self.caller) {
            *count -= 1;
            if *count == 0 {
                calls.remove(&self.caller);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_has_a_limited_number_of_open_calls() {
        let calls = OpenCalls::at_most(32);
        let mut open: Vec<_> = (0..32).map(|_| calls.open("east").unwrap()).collect();
        assert!(calls.open("east").is_none() && calls.open("west").is_some());
        open.pop();
        assert!(calls.open("east").is_some());
        drop(open);
        assert!(calls.lock().is_empty(), "callers are forgotten");
    }
}
