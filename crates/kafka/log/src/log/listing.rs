//! Lists a replica directory, after cleaning up the files left by a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::dir::home::Home;
use crate::dir::open_files::HasFiles;
use crate::format::checkpoint::LEADER_EPOCH_CHECKPOINT;
use crate::format::partition_metadata::PARTITION_METADATA_FILE;
use crate::log::aborted::ABORTED_SEGMENTS_FILE;
use crate::segment::Segment;
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::{Error, SegmentFile, SegmentFileName, SegmentFileStage};

/// The files of a replica directory.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// Files of each segment that has a log, by base offset.
    pub(crate) segments: BTreeMap<i64, BTreeSet<SegmentFile>>,
    /// Offsets of the producer snapshots, ascending.
    pub(crate) snapshots: Vec<i64>,
    /// Whether there is a `leader-epoch-checkpoint`.
    pub(crate) has_leader_epochs: bool,
    /// Whether there is a `partition.metadata`.
    pub(crate) has_metadata: bool,
    /// Whether there is a list of the segments with a transaction index.
    pub(crate) has_aborted_segments: bool,
    /// The base offsets of the segments that were marked for deletion.
    pub(crate) deleted: Vec<i64>,
    /// The base offsets of other segments of which only index files were left.
    pub(crate) orphans: Vec<i64>,
    /// A file of the last segment that was marked for deletion below the first one. It stays until the
    /// load has recorded the new log start, or a second crash would make that look like a loss.
    last_expired: Option<SegmentFileName>,
}

impl Listing {
    /// Lists a replica directory: removes files marked for deletion, completes or rolls back an
    /// interrupted cleaning (kafka-storage 3.6), removes indexes without a log.
    pub(crate) fn read(home: &std::sync::Arc<Home>) -> Result<Self, Error> {
        let mut listing = Self::default();
        let mut names = Vec::new();
        let path = home.path();
        for entry in home.checked(&path, home.dir.files().read_dir(&path))? {
            match entry.name.as_str() {
                LEADER_EPOCH_CHECKPOINT => listing.has_leader_epochs = true,
                PARTITION_METADATA_FILE => listing.has_metadata = true,
                ABORTED_SEGMENTS_FILE => listing.has_aborted_segments = true,
                name if name.ends_with(".tmp") && !entry.is_dir => remove(home, name)?,
                name => names.extend(SegmentFileName::parse(name)),
            }
        }
        let deleted = names.iter().filter(|name| name.stage == SegmentFileStage::Deleted);
        listing.deleted = deleted.map(|name| name.base_offset).collect();
        listing.last_expired = last_expired(&names);
        names.retain(|name| Some(*name) != listing.last_expired);
        for file in finish_cleaning(home, names)? {
            match file.file {
                SegmentFile::ProducerSnapshot => listing.snapshots.push(file.base_offset),
                kind => _ = listing.segments.entry(file.base_offset).or_default().insert(kind),
            }
        }
        listing.snapshots.sort_unstable();
        listing.remove_orphans(home)?;
        listing.remove_outdated_snapshots(home)?;
        Ok(listing)
    }

    /// Removes the one file marked for deletion that [`read`](Self::read) has kept.
    pub(crate) fn remove_last_expired(&self, home: &Home) -> Result<(), Error> {
        self.last_expired.as_ref().map_or(Ok(()), |file| remove(home, &name(file)))
    }

    /// A snapshot below the first segment lacks the batches in between. A transaction that has ended
    /// there would stay open for ever.
    fn remove_outdated_snapshots(&mut self, home: &Home) -> Result<(), Error> {
        let Some(first) = self.segments.keys().next() else { return Ok(()) };
        let outdated = self.snapshots.partition_point(|offset| offset < first);
        for offset in self.snapshots.drain(..outdated) {
            remove(home, &SegmentFile::ProducerSnapshot.name(offset))?;
        }
        Ok(())
    }

    fn remove_orphans(&mut self, home: &Home) -> Result<(), Error> {
        let orphans = self.segments.extract_if(.., |_, files| !files.contains(&SegmentFile::Log));
        for (base_offset, files) in orphans {
            self.orphans.extend(Some(base_offset).filter(|it| !self.deleted.contains(it)));
            for file in files {
                let name = file.name(base_offset);
                tracing::warn!(
                    path = %home.path().join(&name).display(),
                    "removing an orphaned index file that has no corresponding log file"
                );
                remove(home, &name)?;
            }
        }
        Ok(())
    }
}

fn name(file: &SegmentFileName) -> String {
    format!("{}{}", file.file.name(file.base_offset), file.stage.suffix())
}

/// See [`Listing::remove_last_expired`]. An index is preferred, since the disk may be full.
fn last_expired(files: &[SegmentFileName]) -> Option<SegmentFileName> {
    let is_deleted = |file: &&SegmentFileName| file.stage == SegmentFileStage::Deleted;
    let logs = files.iter().filter(|file| file.file == SegmentFile::Log && !is_deleted(file));
    let first = logs.map(|file| file.base_offset).min()?;
    let expired = files.iter().filter(is_deleted).filter(|file| file.base_offset < first);
    expired.max_by_key(|file| (file.base_offset, file.file != SegmentFile::Log)).copied()
}

/// Completes or rolls back an interrupted cleaning. The remaining files are live.
fn finish_cleaning(
    home: &std::sync::Arc<Home>,
    files: Vec<SegmentFileName>,
) -> Result<Vec<SegmentFileName>, Error> {
    use SegmentFileStage::{Cleaned, Deleted, Live, Swap};
    let in_stage = |stage| files.iter().filter(move |file| file.stage == stage);
    for file in in_stage(Deleted).chain(in_stage(Cleaned)) {
        remove(home, &name(file))?;
    }
    // A swap at or above a file that was still being cleaned belongs to an unfinished cleaning.
    let unfinished = in_stage(Cleaned).map(|file| file.base_offset).min().unwrap_or(i64::MAX);
    let mut live: Vec<SegmentFileName> = in_stage(Live).copied().collect();
    let mut swaps = Vec::new();
    for file in in_stage(Swap) {
        if file.base_offset >= unfinished {
            remove(home, &name(file))?;
        } else {
            swaps.push(*file);
        }
    }
    if swaps.is_empty() {
        return Ok(live);
    }
    // The segments that the swaps replace, up to the end of the last of them, are obsolete.
    let logs = || swaps.iter().filter(|file| file.file == SegmentFile::Log);
    let start = logs().map(|file| file.base_offset).min().unwrap_or(i64::MAX);
    let mut end = i64::MIN;
    for log in logs() {
        end = end.max(end_of_swap(home, log.base_offset)?);
    }
    let is_replaced = |file: &mut SegmentFileName| {
        (start..end).contains(&file.base_offset) && file.file != SegmentFile::ProducerSnapshot
    };
    for file in live.extract_if(.., is_replaced) {
        tracing::info!(file = name(&file), "removing a segment file that was compacted");
        remove(home, &name(&file))?;
    }
    for file in swaps {
        let (from, to) = (name(&file), file.file.name(file.base_offset));
        tracing::info!(file = from, "completing an interrupted segment swap");
        let path = home.path();
        let renamed = home.dir.files().rename(path.join(from), path.join(to));
        home.checked(&path, renamed)?;
        live.push(SegmentFileName { stage: Live, ..file });
    }
    Ok(live)
}

/// The offset after the last well-formed batch of a `.swap` log.
fn end_of_swap(home: &std::sync::Arc<Home>, base_offset: i64) -> Result<i64, Error> {
    let path = home.segment_file(SegmentFile::Log, base_offset);
    let mut swap = path.into_os_string();
    swap.push(SegmentFileStage::Swap.suffix());
    let opened = home.dir.files().open(&swap, env::OpenOptions::write());
    let segment = std::sync::Arc::new(Segment::new(home.clone(), base_offset));
    let file = segment.content_of(home.checked(swap.as_ref(), opened)?);
    let size = home.checked(swap.as_ref(), file.len())?;
    if let Some(handle) = segment.handle(SegmentFile::Log) {
        handle.put(std::sync::Arc::new(file));
    }
    let size = u32::try_from(size).unwrap_or(u32::MAX);
    let mut scanner = Scanner::new(segment.log(), 0, size, LOOKUP_CHUNK);
    let mut end = base_offset;
    loop {
        match scanner.next_header() {
            Ok(Some((_, batch))) => end = batch.next_offset(),
            Ok(None) | Err(Error::Corrupt { .. }) => return Ok(end),
            Err(error) => return Err(error),
        }
    }
}

pub(crate) fn remove(home: &Home, name: &str) -> Result<(), Error> {
    let path = home.path().join(name);
    match home.dir.files().remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => home.checked(&path, removed),
    }
}
