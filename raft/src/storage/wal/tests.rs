//! Tests that the write-ahead log matches an in-memory model, even after crashes, and that it detects damaged files.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use proptest::prelude::*;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tempfile::TempDir;

use super::*;
use crate::storage::flusher::Flusher;
use crate::storage::log::LogStore;

fn value(index: u64, bytes: usize) -> (u64, Vec<u8>) {
    (index, (0..bytes).map(|i| (i as u64 * 31 + index) as u8).collect())
}

fn open_with_small_files(dir: &Path) -> io::Result<Wal> {
    Wal::open_on(Arc::new(SystemDisk), dir, 1000)
}

fn indexes(log: &Wal) -> Vec<u64> {
    log.range(0, u64::MAX, usize::MAX).unwrap().into_iter().map(|(index, _)| index).collect()
}

/// The log files in order.
fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir.join("entries")).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}

/// Creates a log with the entries `1..=count`, each of 100 bytes, in files of about 1000 bytes.
fn filled(count: u64) -> (TempDir, Wal) {
    let dir = tempfile::tempdir().unwrap();
    let log = open_with_small_files(dir.path()).unwrap();
    for index in 1..=count {
        log.append(&[value(index, 100)]).unwrap();
    }
    log.sync().unwrap();
    (dir, log)
}

fn reopened(dir: &TempDir, log: Wal) -> io::Result<Wal> {
    drop(log);
    open_with_small_files(dir.path())
}

#[test]
fn a_start_on_a_full_disk_does_not_prevent_the_next_one() {
    let (dir, log) = filled(3);
    log.put("name", b"value").unwrap();
    log.sync().unwrap();
    drop(reopened(&dir, log).unwrap());
    let unfinished = dir.path().join("snap.00000000FFFFFFFF.generating");
    fs::write(&unfinished, b"").unwrap();
    let log = Wal::open(dir.path()).unwrap();
    assert_eq!(log.get("name").unwrap().unwrap(), b"value");
    assert_eq!(indexes(&log), [1, 2, 3]);
    assert!(!unfinished.exists());
}

#[test]
fn a_power_failure_that_zeroes_the_settings_of_sled_does_not_prevent_a_start() {
    let (dir, log) = filled(3);
    log.put("name", b"value").unwrap();
    log.sync().unwrap();
    let conf = dir.path().join("conf");
    fs::write(&conf, vec![0; fs::read(&conf).unwrap().len()]).unwrap();
    assert_eq!(reopened(&dir, log).unwrap().get("name").unwrap().unwrap(), b"value");
}

#[test]
fn opening_the_log_syncs_what_a_killed_process_has_written() {
    let (dir, log) = filled(30);
    let log = reopened(&dir, log).unwrap();
    assert_eq!(log.unsynced().files.len(), files(dir.path()).len());

    let dir = tempfile::tempdir().unwrap();
    let log = Arc::new(Wal::open(dir.path()).unwrap());
    assert!(log.unsynced().dir);
    LogStore::open(Arc::clone(&log), Flusher::to(|_| Ok(()))).unwrap();
    assert!(!log.unsynced().dir);
}

#[test]
fn large_entries_come_back() {
    let dir = tempfile::tempdir().unwrap();
    let entries: Vec<_> = (1..80).map(|i| value(i, (i as usize % 40) * 10_000 + 1)).collect();
    {
        let log = Wal::open(dir.path()).unwrap();
        for chunk in entries.chunks(7) {
            log.append(chunk).unwrap();
            log.sync().unwrap();
        }
        log.purge(10).unwrap();
        log.truncate(70).unwrap();
        log.append(&entries[69..]).unwrap();
    }
    let log = Wal::open(dir.path()).unwrap();
    log.purge(10).unwrap();
    assert_eq!(log.range(1, 80, usize::MAX).unwrap(), entries[10..]);
    assert_eq!(log.last().unwrap().as_ref(), entries.last());
}

#[test]
fn a_bounded_range_has_at_least_one_entry() {
    let dir = tempfile::tempdir().unwrap();
    let log = Wal::open(dir.path()).unwrap();
    log.append(&[value(5, 20_000), value(6, 20_000), value(7, 10)]).unwrap();
    assert_eq!(log.range(5, 8, 1).unwrap(), [value(5, 20_000)]);
    assert_eq!(log.range(5, 8, 20_001).unwrap().len(), 2);
    assert!(log.range(8, 9, 1).unwrap().is_empty());
}

#[test]
fn an_existing_entry_is_not_overwritten() {
    let (_dir, log) = filled(3);
    assert_eq!(log.append(&[value(3, 1)]).unwrap_err().kind(), io::ErrorKind::InvalidInput);
    assert_eq!(indexes(&log), [1, 2, 3]);
}

#[test]
fn purged_files_are_deleted_except_the_current_one() {
    let (dir, log) = filled(50);
    let before = files(dir.path()).len();
    log.purge(25).unwrap();
    assert_eq!(indexes(&log).first(), Some(&26));
    assert!(files(dir.path()).len() < before - 1);
    log.purge(50).unwrap();
    assert_eq!(files(dir.path()).len(), 1);
    assert!(log.last().unwrap().is_none());
    log.append(&[value(51, 7)]).unwrap();
    assert_eq!(log.last().unwrap(), Some(value(51, 7)));
    // Purge beyond the end of the log, as after a snapshot from the leader. The log then continues after a gap.
    log.purge(90).unwrap();
    assert!(files(dir.path()).is_empty());
    log.append(&[value(91, 7)]).unwrap();
    let log = reopened(&dir, log).unwrap();
    assert_eq!(indexes(&log), [91]);
}

#[test]
fn named_values_survive_a_reopen() {
    let (dir, log) = filled(0);
    log.put("vote", b"1").unwrap();
    log.hint("mark", b"2").unwrap();
    log.sync().unwrap();
    let log = reopened(&dir, log).unwrap();
    assert_eq!(log.get("vote").unwrap(), Some(b"1".to_vec()));
    assert_eq!(log.get("mark").unwrap(), Some(b"2".to_vec()));
}

/// A crash can leave intact records after a torn record. These stale records must not become valid again when a new
/// record overwrites the torn one.
#[test]
fn parts_of_an_unfinished_append_do_not_become_valid_again() {
    let dir = tempfile::tempdir().unwrap();
    let log = Wal::open(dir.path()).unwrap();
    log.append(&[value(1, 100)]).unwrap();
    log.sync().unwrap();
    log.append(&[value(2, 100), value(3, 100)]).unwrap();
    drop(log);
    // Simulate a crash in which entry 3 reached the disk but entry 2 did not.
    let path = &files(dir.path())[0];
    let mut bytes = fs::read(path).unwrap();
    bytes[16 + 112..16 + 2 * 112].fill(0);
    fs::write(path, bytes).unwrap();
    let log = Wal::open(dir.path()).unwrap();
    assert_eq!(indexes(&log), [1]);
    log.append(&[value(2, 100)]).unwrap();
    drop(log);
    assert_eq!(indexes(&Wal::open(dir.path()).unwrap()), [1, 2]);
}

#[test]
fn the_watermark_detects_a_damaged_record() {
    let (dir, log) = filled(5);
    drop(log);
    let path = &files(dir.path())[0];
    let whole = fs::read(path).unwrap();
    for at in 16..16 + 5 * 112 {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        fs::write(path, &bytes).unwrap();
        let log = open_with_small_files(dir.path()).unwrap();
        assert_eq!(log.last().unwrap().map_or(0, |(last, _)| last), (at as u64 - 16) / 112, "byte {at}");
        assert_eq!(log.reached().last, 5);
        drop(log);
        assert_eq!(fs::read(path).unwrap(), bytes, "it is left as it is");
    }
}

#[test]
fn a_damaged_header_and_a_newer_format_are_rejected() {
    let refused = |damage: &dyn Fn(&[PathBuf])| {
        let (dir, log) = filled(50);
        drop(log);
        damage(&files(dir.path()));
        open_with_small_files(dir.path()).unwrap_err().to_string()
    };
    let changed = |path: &Path, at: usize, to: u8| {
        let mut bytes = fs::read(path).unwrap();
        bytes[at] = to;
        fs::write(path, bytes).unwrap();
    };
    let said = refused(&|files| changed(&files[1], 0, b'X'));
    assert!(said.contains("does not start like a log file"), "{said}");
    let said = refused(&|files| changed(&files[1], 8, 99));
    assert!(said.contains("does not match its file name"), "{said}");
    let said = refused(&|files| changed(&files[1], 7, 2));
    assert!(said.contains("newer version"), "{said}");
}

/// A read at a missing index must return a later entry, which is how `LogStore` detects that entries were lost.
#[test]
fn a_missing_or_damaged_file_leaves_a_gap() {
    let hole = |damage: &dyn Fn(&[PathBuf])| {
        let (dir, log) = filled(50);
        drop(log);
        damage(&files(dir.path()));
        let log = open_with_small_files(dir.path()).unwrap();
        let held = indexes(&log);
        let missing = (1..=50).find(|index| !held.contains(index)).unwrap();
        assert_ne!(log.range(missing, 51, 1).unwrap()[0].0, missing);
        assert_eq!(held.last(), Some(&50));
    };
    hole(&|files| fs::remove_file(&files[1]).unwrap());
    hole(&|files| {
        let mut bytes = fs::read(&files[1]).unwrap();
        bytes[30] ^= 0xff;
        fs::write(&files[1], bytes).unwrap();
    });
}

#[test]
fn damage_after_opening_is_detected_on_read() {
    let (dir, log) = filled(5);
    let path = &files(dir.path())[0];
    let mut bytes = fs::read(path).unwrap();
    bytes[16 + 2 * 112 + 50] ^= 1;
    fs::write(path, bytes).unwrap();
    assert_eq!(log.range(3, 4, 1).unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert_eq!(log.range(4, 6, usize::MAX).unwrap().len(), 2);
}

#[derive(Clone, Debug)]
enum Step {
    Append(Vec<usize>),
    Truncate(u64),
    Purge(u64),
    Sync,
    Reopen,
    /// A power cut: random sectors of the unsynced data are lost.
    Crash(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => prop::collection::vec(1usize..400, 1..6).prop_map(Step::Append),
        1 => (0u64..12).prop_map(Step::Truncate),
        1 => (0u64..30).prop_map(Step::Purge),
        3 => Just(Step::Sync),
        1 => Just(Step::Reopen),
        2 => any::<u64>().prop_map(Step::Crash),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn it_equals_a_map_and_keeps_synced_data_after_crashes(steps in prop::collection::vec(step(), 1..60)) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open_with_small_files(dir.path()).unwrap();
        let mut model = BTreeMap::new();
        let mut synced = 0;
        let mut next = 1;
        let mut purged = 0;
        for (number, step) in steps.into_iter().enumerate() {
            match step {
                Step::Append(sizes) => {
                    let count = sizes.len() as u64;
                    let salted = |(n, bytes): (usize, usize)| {
                        let (index, mut value) = value(next + n as u64, bytes);
                        value[0] = number as u8;
                        (index, value)
                    };
                    let entries: Vec<_> = sizes.into_iter().enumerate().map(salted).collect();
                    log.append(&entries).unwrap();
                    model.extend(entries);
                    next += count;
                }
                Step::Truncate(back) => {
                    let from = next.saturating_sub(back).max(purged + 1);
                    log.truncate(from).unwrap();
                    // `LogStore` also syncs after every truncation.
                    log.sync().unwrap();
                    model.split_off(&from);
                    (next, synced) = (from, from - 1);
                }
                Step::Purge(on) => {
                    let upto = purged + on;
                    log.purge(upto).unwrap();
                    model = model.split_off(&(upto + 1));
                    (next, purged, synced) = (next.max(upto + 1), upto, synced.max(upto));
                }
                Step::Sync => {
                    log.sync().unwrap();
                    synced = next - 1;
                }
                Step::Reopen => {
                    drop(log);
                    log = open_with_small_files(dir.path()).unwrap();
                    log.purge(purged).unwrap();
                }
                Step::Crash(seed) => {
                    drop(log);
                    tear(dir.path(), synced, seed);
                    log = open_with_small_files(dir.path()).unwrap();
                    log.purge(purged).unwrap();
                    let last = log.last().unwrap().map_or(purged, |(last, _)| last);
                    prop_assert!(last >= synced && log.reached().last <= last.max(purged));
                    model.split_off(&(last + 1));
                    next = last + 1;
                }
            }
            let held: BTreeMap<_, _> = log.range(0, u64::MAX, usize::MAX).unwrap().into_iter().collect();
            prop_assert_eq!(&held, &model);
        }
    }
}

/// Zeroes random sectors of the newest file, without touching synced data. The sectors are small, so that intact
/// records can remain between lost sectors.
fn tear(dir: &Path, synced: u64, seed: u64) {
    const SECTOR: usize = 64;
    let Some(path) = files(dir).pop() else { return };
    let segment = Segment::open(&path).unwrap();
    let kept = if segment.first() > synced { 0 } else { segment.end_of(synced) } as usize;
    let mut rng = StdRng::seed_from_u64(seed);
    let mut bytes = fs::read(&path).unwrap();
    let mut from = kept;
    while from < segment.used() as usize {
        let end = (from / SECTOR + 1) * SECTOR;
        if rng.random() {
            bytes[from..end].fill(0);
        }
        from = end;
    }
    fs::write(path, bytes).unwrap();
}
