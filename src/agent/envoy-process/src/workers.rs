//! The number of Envoy's worker threads. Each has its own state for every listener and cluster, so with one for each core of a large node,
//! a sidecar needs several times the memory.

/// There is at most one worker for so much memory, in bytes, unless the number is configured.
const WORKER_BYTES: u64 = 128 << 20;
const WORKERS_MIN: u32 = 2;

/// How many workers Envoy starts by itself.
pub fn cores() -> u32 {
    std::thread::available_parallelism().map_or(1, |cores| u32::try_from(cores.get()).unwrap_or(u32::MAX))
}

/// How many workers fit into the memory; `None` if there can be one for each core.
pub fn fitting(cores: u32, memory_bytes: Option<u64>) -> Option<u32> {
    Some(u32::try_from(memory_bytes? / WORKER_BYTES).ok()?.max(WORKERS_MIN)).filter(|workers| *workers < cores)
}

#[cfg(test)]
mod tests {
    #[test]
    fn workers_fit_into_the_memory() {
        for (cores, mib, expected) in [(64, 512, Some(4)), (64, 64, Some(2)), (4, 512, None), (64, 8192, None)] {
            assert_eq!(super::fitting(cores, Some(mib << 20)), expected);
        }
        assert_eq!(super::fitting(64, None), None);
    }
}
