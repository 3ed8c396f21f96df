//! Writes a large file with pauses, so that the Raft log can use the disk during the pauses.

use std::fs::File;
use std::io::{self, Write};
use std::time::Duration;

use tokio::time::Instant;

/// The number of bytes written between two syncs of the file. A concurrent sync of the Raft log may have to wait until
/// this many bytes have reached the disk.
const CHUNK_BYTES: usize = 512 * 1024;

/// The longest pause between two chunks.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The file and the clock that a [`ThrottledWriter`] uses. Tests provide a fake implementation.
pub(crate) trait ThrottledDisk: Write {
    fn sync(&mut self) -> io::Result<()>;

    fn now(&self) -> Instant;

    /// Sleeps for `pause`, so that other writers can use the disk.
    fn rest(&mut self, pause: Duration);
}

impl ThrottledDisk for &File {
    fn sync(&mut self) -> io::Result<()> {
        self.sync_data()
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    fn rest(&mut self, pause: Duration) {
        std::thread::sleep(pause);
    }
}

/// A writer that syncs the file after each chunk, and then pauses. The pause equals the time spent writing and syncing the
/// chunk, but is at most [`PAUSE_MAX`].
pub(crate) struct ThrottledWriter<D> {
    disk: D,
    /// The number of bytes written since the last sync.
    unsynced: usize,
    /// When the current chunk began.
    since: Instant,
}

impl<D: ThrottledDisk> ThrottledWriter<D> {
    pub(crate) fn new(disk: D) -> Self {
        let since = disk.now();
        Self { disk, unsynced: 0, since }
    }
}

impl<D: ThrottledDisk> Write for ThrottledWriter<D> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.disk.write(bytes)?;
        self.unsynced += written;
        if self.unsynced >= CHUNK_BYTES {
            self.disk.sync()?;
            let took = self.disk.now() - self.since;
            self.disk.rest(took.min(PAUSE_MAX));
            self.unsynced = 0;
            self.since = self.disk.now();
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.disk.flush()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A fake disk with a simulated clock. Writes take no time, and each sync takes `sync_takes`.
    pub(crate) struct SlowDisk {
        now: Instant,
        sync_takes: Duration,
        unsynced: usize,
        pub(crate) most_unsynced: usize,
        pub(crate) rests: Vec<Duration>,
    }

    impl SlowDisk {
        pub(crate) fn new(sync_takes: Duration) -> Self {
            Self { now: Instant::now(), sync_takes, unsynced: 0, most_unsynced: 0, rests: Vec::new() }
        }
    }

    impl Write for &mut SlowDisk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.unsynced += bytes.len();
            self.most_unsynced = self.most_unsynced.max(self.unsynced);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl ThrottledDisk for &mut SlowDisk {
        fn sync(&mut self) -> io::Result<()> {
            self.now += self.sync_takes;
            self.unsynced = 0;
            Ok(())
        }

        fn now(&self) -> Instant {
            self.now
        }

        fn rest(&mut self, pause: Duration) {
            self.now += pause;
            self.rests.push(pause);
        }
    }

    /// Writes four and a half chunks in steps of 4 KiB.
    fn after_a_file(sync_takes: Duration) -> SlowDisk {
        let mut disk = SlowDisk::new(sync_takes);
        let mut writer = ThrottledWriter::new(&mut disk);
        for _ in 0..(CHUNK_BYTES * 9 / 2) / 4096 {
            writer.write_all(&[7; 4096]).unwrap();
        }
        disk
    }

    #[test]
    fn each_chunk_is_followed_by_a_pause_of_equal_length() {
        let took = Duration::from_millis(20);
        let disk = after_a_file(took);
        assert_eq!(disk.rests, [took; 4]);
        assert_eq!((disk.most_unsynced, disk.unsynced), (CHUNK_BYTES, CHUNK_BYTES / 2));
    }

    #[test]
    fn pauses_have_a_limit() {
        assert_eq!(after_a_file(Duration::from_secs(1)).rests, [PAUSE_MAX; 4]);
    }
}
