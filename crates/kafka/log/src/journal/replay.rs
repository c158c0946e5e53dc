//! Writes the journal's entries to their segments after an unclean stop, before any log is loaded.
//!
//! This needs no keys and no settings, since entries are stored bytes. The segments are synced before
//! the journal is removed, so a replay that is interrupted is simply repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use env::{File, OpenOptions};
use sorting::SharedSort as _;
use wire::Uuid;

use super::checkpoint::ONE_BY_ONE;
use super::file::NAME_PREFIX;
use super::format::{self, Entry, SegmentId};
use crate::{
    Error, LogDir, ReplicaDirName, ReplicaKind, SegmentFile, SegmentFileName, SegmentFileStage,
    Stray, TrashedLog,
};

/// The entries of one segment that follow each other without a gap.
#[derive(Debug, PartialEq, Eq)]
struct Run {
    position: u64,
    bytes: Vec<u8>,
    end_offset: i64,
}

/// How a run relates to what its segment has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fit {
    /// The segment has all of it.
    Whole,
    /// A power loss has left a part of it, or nothing. Or one bit of it has flipped.
    Torn,
    /// The segment was changed since: by Apache Kafka, a restore from a snapshot, or corruption.
    Foreign,
}

/// Replays and removes the journal of a directory. After an error, the directory is offline, and
/// keeps its journal. Blocks on disk I/O.
pub(crate) fn replay(dir: &LogDir) -> Result<(), Error> {
    dir.check_online()?;
    let listing = dir.checked(dir.path(), dir.files().read_dir(dir.path()))?;
    let (replicas, files) = listing.into_iter().partition::<Vec<_>, _>(|it| it.is_dir);
    let files = files.iter().filter(|file| file.name.starts_with(NAME_PREFIX));
    let paths = Vec::from_iter(files.map(|file| dir.path().join(&file.name)));
    if paths.is_empty() {
        return Ok(());
    }
    // Ottla's clean shutdown leaves no journal, so another program has used the directory since.
    if !dir.was_clean() {
        let segments = read_runs(dir, &paths)?;
        let homes = find_replicas(dir, replicas.into_iter().map(|it| it.name), &segments);
        apply_all(dir, &segments, &homes)?;
    }
    for path in &paths {
        dir.checked(path, dir.files().remove_file(path))?;
    }
    dir.sync()
}

fn read_runs(dir: &LogDir, paths: &[PathBuf]) -> Result<BTreeMap<SegmentId, Vec<Run>>, Error> {
    let mut files = Vec::new();
    for path in paths {
        files.push(dir.checked(path, dir.files().read(path))?);
    }
    let mut entries = Vec::new();
    for (path, file) in paths.iter().zip(&files) {
        let contents = dir.checked(path, format::decode(file).map_err(io::Error::other))?;
        if let Some(position) = contents.corrupt_at {
            let path = path.display();
            tracing::error!("{path} is corrupt at byte {position}; logs may have lost their ends");
            dir.records_are_lost();
        }
        entries.extend(contents.entries);
    }
    Ok(runs(entries))
}

/// Joins the entries of each segment, in the order of their positions. Entries may overlap.
fn runs(mut entries: Vec<Entry<'_>>) -> BTreeMap<SegmentId, Vec<Run>> {
    entries.shared_sort_by_key(|entry| (entry.segment, entry.position));
    let mut segments: BTreeMap<SegmentId, Vec<Run>> = BTreeMap::new();
    for Entry { segment, end_offset, position, bytes } in entries {
        let runs = segments.entry(segment).or_default();
        let position = u64::from(position);
        match runs.last_mut().filter(|last| position <= last.end()) {
            Some(last) => {
                let known = (last.end() - position) as usize;
                last.bytes.extend(bytes.get(known..).unwrap_or_default());
                last.end_offset = last.end_offset.max(end_offset);
            }
            None => runs.push(Run { position, bytes: bytes.to_vec(), end_offset }),
        }
    }
    segments
}

impl Run {
    fn end(&self) -> u64 {
        self.position + self.bytes.len() as u64
    }

    /// `present` is what the segment has from the run's position to its end, and `None` if the file
    /// ends before that position. `next_segment` is the base offset of the segment after it.
    fn fit(&self, present: Option<&[u8]>, next_segment: Option<i64>) -> Fit {
        let overlaps = next_segment.is_some_and(|base_offset| base_offset < self.end_offset);
        let Some(present) = present.filter(|_| !overlaps) else { return Fit::Foreign };
        if present == self.bytes {
            return Fit::Whole;
        }
        // Blocks that were never written read as zeros.
        let is_torn = present.iter().zip(&self.bytes).all(|(is, was)| is == was || *is == 0);
        // Another batch would differ in more than one bit, if only in its checksum.
        let bits = present.iter().zip(&self.bytes).map(|(is, was)| (is ^ was).count_ones());
        let is_flipped = present.len() == self.bytes.len() && bits.map(u64::from).sum::<u64>() == 1;
        if is_torn || is_flipped { Fit::Torn } else { Fit::Foreign }
    }
}

/// Finds the directories of the journaled logs: the replica's, or else its copy in the trash.
fn find_replicas(
    dir: &LogDir,
    names: impl Iterator<Item = String>,
    segments: &BTreeMap<SegmentId, Vec<Run>>,
) -> BTreeMap<(Uuid, i32), PathBuf> {
    let mut partitions = BTreeSet::new();
    partitions.extend(segments.keys().map(|id| id.partition));
    let mut found = BTreeMap::new();
    for name in names {
        let path = dir.path().join(&name);
        if let Some(trashed) = TrashedLog::at(dir, &path) {
            found.entry((trashed.topic_id, trashed.partition)).or_insert(path);
        } else if let Some(ReplicaDirName { topic_partition, kind: ReplicaKind::Current }) =
            ReplicaDirName::parse(&name)
            && partitions.contains(&topic_partition.partition)
            // The load reports a replica whose topic ID cannot be read.
            && let Some(topic_id) = Stray::new(dir.clone(), name).topic_id()
        {
            found.insert((topic_id, topic_partition.partition), path);
        }
    }
    found
}

fn apply_all(
    dir: &LogDir,
    segments: &BTreeMap<SegmentId, Vec<Run>>,
    replicas: &BTreeMap<(Uuid, i32), PathBuf>,
) -> Result<(), Error> {
    let mut written = Vec::new();
    let mut restored = 0;
    for (id, runs) in segments {
        let Some(replica) = replicas.get(&(id.topic_id, id.partition)) else { continue };
        let path = replica.join(SegmentFile::Log.name(id.base_offset));
        let file = match dir.files().open(&path, OpenOptions::write()) {
            // Retention has deleted it. The name of a journaled segment is durable.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            opened => dir.checked(&path, opened)?,
        };
        let next_segment = dir.checked(replica, next_segment(dir, replica, id.base_offset))?;
        match dir.checked(&path, apply(&file, runs, next_segment))? {
            Fit::Whole => {}
            Fit::Torn => restored += 1,
            Fit::Foreign => {
                let path = path.display();
                tracing::warn!("{path} has changed since it was journaled; leaving it as it is");
                dir.records_are_lost();
            }
        }
        written.push(path);
    }
    if written.len() <= ONE_BY_ONE || !dir.sync_file_system_if_supported()? {
        for path in &written {
            let opened = dir.files().open(path, OpenOptions::write());
            dir.checked(path, opened.and_then(|file| file.sync_data()))?;
        }
    }
    if restored > 0 {
        let dir = dir.path().display();
        tracing::info!(%dir, "restored the ends of {restored} segments from the journal");
    }
    Ok(())
}

fn next_segment(dir: &LogDir, replica: &Path, base_offset: i64) -> io::Result<Option<i64>> {
    let files = dir.files().read_dir(replica)?;
    let names = files.iter().filter_map(|file| SegmentFileName::parse(&file.name));
    let logs = names.filter(|it| it.file == SegmentFile::Log && it.stage == SegmentFileStage::Live);
    Ok(logs.map(|it| it.base_offset).filter(|it| *it > base_offset).min())
}

/// Writes the runs to their segment, up to the first that does not fit. Returns the worst fit.
fn apply(file: &File, runs: &[Run], next_segment: Option<i64>) -> io::Result<Fit> {
    let mut worst = Fit::Whole;
    for run in runs {
        let present = match file.len()?.min(run.end()).checked_sub(run.position) {
            Some(len) => {
                let mut present = vec![0; len as usize];
                file.read_exact_at(&mut present, run.position)?;
                Some(present)
            }
            None => None,
        };
        match run.fit(present.as_deref(), next_segment) {
            Fit::Foreign => return Ok(Fit::Foreign),
            Fit::Torn => {
                file.write_all_at(&run.bytes, run.position)?;
                worst = Fit::Torn;
            }
            // After a failed sync, the page cache may have bytes that it will never write. A node
            // must also start on a full disk, though, where some file systems overwrite nothing.
            Fit::Whole => match file.write_all_at(&run.bytes, run.position) {
                Err(error) if crate::dir::is_full(&error) => {}
                written => written?,
            },
        }
    }
    Ok(worst)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: SegmentId = SegmentId { topic_id: Uuid([7; 16]), partition: 0, base_offset: 0 };

    #[test]
    fn entries_join_in_any_order_unless_a_gap_is_between_them() {
        let entry = |position, end_offset, bytes: &'static str| Entry {
            segment: SEGMENT,
            end_offset,
            position,
            bytes: bytes.as_bytes(),
        };
        let entries = [entry(9, 7, "z"), entry(3, 3, "cde"), entry(1, 2, "abc"), entry(4, 2, "d")];
        let expected = [
            Run { position: 1, bytes: b"abcde".to_vec(), end_offset: 3 },
            Run { position: 9, bytes: b"z".to_vec(), end_offset: 7 },
        ];
        assert_eq!(runs(entries.to_vec())[&SEGMENT], expected);
    }

    #[test]
    fn a_run_fits_only_what_a_power_loss_can_have_left_of_it() {
        let run = Run { position: 5, bytes: b"abcd".to_vec(), end_offset: 10 };
        assert_eq!(run.fit(Some(b"abcd"), Some(10)), Fit::Whole);
        for torn in [&b""[..], b"ab", b"\0\0cd", b"a\0\0", b"abce"] {
            assert_eq!(run.fit(Some(torn), None), Fit::Torn, "{torn:?}");
        }
        assert_eq!(run.fit(None, None), Fit::Foreign, "the bytes before it are gone");
        assert_eq!(run.fit(Some(b"ax"), None), Fit::Foreign, "other records are there");
        assert_eq!(run.fit(Some(b""), Some(9)), Fit::Foreign, "the next segment has its offsets");
    }
}
