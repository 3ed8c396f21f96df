//! Keeps long computations off the threads of the runtime.

/// Computes on a blocking thread. A panic goes on in the caller, because an empty answer would pass for a healthy mesh.
pub async fn run_blocking<T: Send + 'static>(compute: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(compute).await.unwrap_or_else(|error| std::panic::resume_unwind(Box::new(error)))
}
