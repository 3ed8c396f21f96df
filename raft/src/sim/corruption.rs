//! Damages durable data on the disk of a stopped replica, in ways that the replica must detect at its next start.

use std::fs;
use std::path::{Path, PathBuf};

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::disk::SimDisk;
use super::machine::open_wal;
use super::page_cache::Crash;
use crate::format::codec;
use crate::format::record::LogIdRecord;
use crate::storage::wal::{COMMITTED, PURGED, VOTE, Wal};

/// Damages one piece of data. Returns false if the disk has no data of the chosen kind.
pub(crate) fn corrupt(disk: &SimDisk, rng: &mut StdRng) -> bool {
    let root = disk.root();
    let wal = open_wal(disk, u64::MAX).expect("the disk is still intact");
    let damaged = match rng.random_range(0..6) {
        0 | 1 => corrupt_snapshot(&root.join("snapshots"), rng),
        2 | 3 => corrupt_entry(&wal, &root.join("log/entries"), rng),
        4 => corrupt_value(&wal, rng),
        _ => delete_sled(&wal, &root.join("log")),
    };
    disk.crash(Crash::Process);
    damaged.is_some()
}

fn list_sorted(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn flip_bit(bytes: &mut [u8], rng: &mut StdRng) {
    bytes[rng.random_range(0..bytes.len())] ^= 1 << rng.random_range(0..8);
}

/// Changes a bit of the newest snapshot.
fn corrupt_snapshot(dir: &Path, rng: &mut StdRng) -> Option<()> {
    let file = list_sorted(dir).into_iter().rfind(|file| file.extension().is_some_and(|end| end == "snapshot"))?;
    let mut bytes = fs::read(&file).unwrap();
    flip_bit(&mut bytes, rng);
    fs::write(file, bytes).unwrap();
    Some(())
}

/// Changes a bit of a log entry, cuts its file off inside the entry, or deletes that file. Entries beyond the watermark are
/// spared, because their damage looks like an interrupted write.
fn corrupt_entry(wal: &Wal, dir: &Path, rng: &mut StdRng) -> Option<()> {
    let purged = wal.get(PURGED).unwrap().map_or(0, |mark| codec::decode::<LogIdRecord>(&mark).unwrap().index);
    let entries = wal.range(purged + 1, wal.reached().last + 1, usize::MAX).unwrap();
    let (index, value) = entries.choose(rng)?;
    let file = list_sorted(dir).into_iter().rfind(|file| *file <= dir.join(format!("{index:020}.log"))).unwrap();
    let mut bytes = fs::read(&file).unwrap();
    let start = bytes.windows(value.len()).position(|window| window == value).unwrap();
    match rng.random_range(0..4) {
        0 => fs::remove_file(file).unwrap(),
        1 => fs::write(file, &bytes[..start + rng.random_range(0..value.len())]).unwrap(),
        _ => {
            flip_bit(&mut bytes[start..start + value.len()], rng);
            fs::write(file, bytes).unwrap();
        }
    }
    Some(())
}

/// Changes a bit of a value in sled, or cuts the value off.
fn corrupt_value(wal: &Wal, rng: &mut StdRng) -> Option<()> {
    let name = [VOTE, COMMITTED, PURGED].choose(rng)?;
    let mut value = wal.get(name).unwrap()?;
    if rng.random_ratio(1, 3) {
        value.truncate(rng.random_range(0..value.len()));
    } else {
        flip_bit(&mut value, rng);
    }
    wal.put(name, &value).unwrap();
    wal.sync().unwrap();
    Some(())
}

/// Empties sled's database, which sled then takes for a new one.
fn delete_sled(wal: &Wal, dir: &Path) -> Option<()> {
    if wal.reached().term == 0 {
        return None;
    }
    let is_data = |name: &str| name == "db" || name.starts_with("snap.");
    let files = list_sorted(dir).into_iter().filter(|file| is_data(&file.file_name().unwrap().to_string_lossy()));
    files.for_each(|file| fs::remove_file(file).unwrap());
    Some(())
}
