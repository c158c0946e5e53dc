//! Opening the log of a replica directory (kafka-storage §4, rules 3 to 7).

use std::ops::Range;
use std::sync::Arc;

use replica::refill::Cause;
use replica::{EpochEntry, LeaderEpochs};
use wire::Uuid;

use crate::dir::home::Home;
use crate::format::checkpoint::{
    LEADER_EPOCH_CHECKPOINT, decode_leader_epochs, encode_leader_epochs,
};
use crate::format::partition_metadata;
use crate::format::partition_metadata::PARTITION_METADATA_FILE;
use crate::journal::ALL_SEGMENTS;
use crate::log::cleaned_up_to::CleanedUpTo;
use crate::log::known::Known;
use crate::log::listing::{self, Listing};
use crate::log::producer_snapshot::Snapshots;
use crate::log::recovery::{End, Recovery};
use crate::log::repair::rebuild_indexes;
use crate::log::{Log, Parts, aborted, key, missing};
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::segment::{Segment, txn_index};
use crate::{Error, SegmentFile};

/// Loads the log in an existing replica directory.
pub(crate) fn load(home: Arc<Home>, known: Known) -> Result<Log, Error> {
    key::attach(&home, &known.settings)?;
    let listing = Listing::read(&home)?;
    let topic_id = if listing.has_metadata { read_topic_id(&home, &known)? } else { None };
    // Recovery may truncate a log that this process has journaled, as one from the trash.
    home.leave_journal(topic_id, known.topic_partition.partition, ALL_SEGMENTS)?;
    let listed_aborted =
        if listing.has_aborted_segments { aborted::read_list(&home)? } else { Vec::new() };
    let mut segments = open_segments(&home, &listing, &listed_aborted, &known)?;
    let epochs = if listing.has_leader_epochs {
        read_leader_epochs(&home, &segments)?
    } else {
        LeaderEpochs::default()
    };
    let epochs_start = epochs.earliest().map(|entry| entry.start_offset);
    let mut recovery = Recovery::new(&home, &known, epochs, &listing);
    let end = find_end(&home, &known, &mut recovery, &mut segments)?;
    let (active, end_offset) = end.map_or_else(|| begin_empty(&home, &known, &mut segments), Ok)?;
    // A closed segment is the last one again if its successor was never written.
    segments.last().map_or(Ok(()), |last| last.unshare())?;
    let first = segments.first().map_or(0, |segment| segment.base_offset);
    let lost_start = epochs_start.filter(|start| has_lost_start(*start..first, &listing, &known));
    let log_start_offset = if known.settings.tiered {
        known.log_start_offset
    } else {
        known.log_start_offset.max(lost_start.unwrap_or(first))
    };
    let missing = find_missing(&home, &known, &listing, &mut segments, log_start_offset)?;
    let whole = known.clean && !recovery.has_scanned();
    let keeps_damage = recovery.keeps_damage || has_placeholder(&known, &missing);
    note_losses(&home, &known, &recovery, end_offset);
    let recovery_point = if whole { end_offset } else { known.recovery_point.min(end_offset) };
    let state = recovery.finish(&segments, log_start_offset, end_offset)?;
    let aborted_segments_changed = aborted::base_offsets(&segments) != listed_aborted;
    let mut log = Log::from_parts(Parts {
        home,
        topic_partition: known.topic_partition,
        topic_id,
        settings: known.settings,
        segments,
        active,
        log_start_offset,
        log_end_offset: end_offset,
        recovery_point,
        now_ms: known.now_ms,
    });
    log.checkpointed = known.recovery_point;
    let range = (log.log_start_offset(), log.log_end_offset());
    log.cleaned_up_to =
        CleanedUpTo::load(known.cleaned_up_to, range, log.dir(), log.topic_partition())?;
    log.epochs = state.epochs;
    log.epochs_changed = state.epochs_changed;
    log.producers = state.producers;
    log.snapshots = Snapshots::new(state.snapshots, state.pending_snapshots);
    log.rolled = state.rolled;
    log.aborted_segments_changed = aborted_segments_changed;
    log.mark_as_missing(missing, Cause::Loss);
    let has_expired = epochs_start.is_some_and(|it| it < first) && lost_start.is_none();
    if !known.is_replica || !has_expired || write_leader_epochs(&log) {
        listing.remove_last_expired(log.home())?;
    }
    // Writes from before a crash may not be durable yet.
    log.metadata_changed = !known.clean && topic_id.is_some();
    log.doubt_directory(!whole);
    if recovery_point == end_offset {
        log.active.synced_position = log.active_segment().size();
    }
    keeps_damage.then(|| settle(&mut log, known.now_ms)).transpose()?;
    Ok(log)
}

/// The controller must not count on a directory that lacks records which it had.
fn note_losses(home: &Home, known: &Known, recovery: &Recovery<'_>, end_offset: i64) {
    let ends_early = known.is_replicated && end_offset < known.recovery_point;
    if recovery.has_cut || recovery.keeps_damage || ends_early {
        home.dir.records_are_lost();
    }
}

/// Whether an only replica has a placeholder, which is a gap to the next recovery even at the log's start.
fn has_placeholder(known: &Known, missing: &[Range<i64>]) -> bool {
    !known.is_replicated && missing.iter().any(|offsets| !offsets.is_empty())
}

/// Moves the checkpointed recovery point past the damage that recovery has kept. After another crash,
/// it could be taken for a torn end.
fn settle(log: &mut Log, now_ms: i64) -> Result<(), Error> {
    let Some(job) = log.flush(now_ms) else { return Ok(()) };
    let flushed = job.run();
    match flushed {
        Ok(()) => log.flushed(&job),
        Err(_) => log.flush_postponed(job),
    }
    match flushed.and_then(|()| log.checkpoint_recovery_point()) {
        // A log must also load on a full disk.
        Err(error) if error.is_for_want_of_space() => Ok(()),
        settled => settled,
    }
}

/// Whether the `offsets` between the first leader epoch and the first segment are lost.
fn has_lost_start(offsets: Range<i64>, listing: &Listing, known: &Known) -> bool {
    /// The files of expired segments have to outlast the flush that follows their deletion.
    const DELETE_DELAY_MIN_MS: i64 = 30_000;
    if !known.is_replica || offsets.is_empty() {
        return false;
    }
    // Retention deletes segments before the leader epochs are written.
    let has_deleted = listing.deleted.iter().any(|base| offsets.contains(base));
    if known.is_replicated {
        // Those that compaction has marked for deletion were replaced, and explain no loss.
        return known.settings.compact || !has_deleted;
    }
    // No other replica can clear up a false alarm.
    !has_deleted && (known.clean || known.settings.file_delete_delay_ms >= DELETE_DELAY_MIN_MS)
}

/// Returns the offsets that a replica has lost, and adds their placeholders to `segments`.
fn find_missing(
    home: &Arc<Home>,
    known: &Known,
    listing: &Listing,
    segments: &mut Vec<Arc<Segment>>,
    log_start_offset: i64,
) -> Result<Vec<Range<i64>>, Error> {
    if !known.is_replica {
        return Ok(Vec::new());
    }
    let find = if known.is_replicated { missing::find } else { missing::find_alone };
    let mut orphans = listing.orphans.clone();
    // A power loss may keep the index of a segment that was never flushed, and drop its log.
    orphans.retain(|base_offset| known.is_replicated || !known.ends_at_gap(*base_offset));
    let mut ranges = find(segments, known.is_or_was_compacted(), &orphans)?;
    let first = segments.first().filter(|_| !known.settings.tiered);
    let mut lost_start = first.map(|first| log_start_offset..first.base_offset);
    // The only replica may not recognize that loss again after a crash, so it gets a placeholder too.
    if let Some(range) = lost_start.take_if(|it| !known.is_replicated && !it.is_empty()) {
        ranges.insert(0, range);
    }
    for placeholder in missing::placeholders(home, segments, &ranges)? {
        let place = segments.partition_point(|it| it.base_offset < placeholder.base_offset);
        segments.insert(place, placeholder);
    }
    if let Some(range) = lost_start {
        ranges.insert(0, range);
    }
    Ok(ranges)
}

/// Records what retention has deleted, so that no later load takes it for a loss. Returns false after a
/// failure; the next flush writes the checkpoint then.
fn write_leader_epochs(log: &Log) -> bool {
    let entries = log.epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset));
    let path = log.home().path().join(LEADER_EPOCH_CHECKPOINT);
    let written = log.dir().files().write_atomically(&path, &encode_leader_epochs(entries));
    written.inspect_err(|error| tracing::warn!("cannot write {}: {error}", path.display())).is_ok()
}

/// Adds the first segment to a log that has none.
fn begin_empty(
    home: &Arc<Home>,
    known: &Known,
    segments: &mut Vec<Arc<Segment>>,
) -> Result<End, Error> {
    let base_offset = known.log_start_offset;
    let segment = Arc::new(Segment::new(home.clone(), base_offset));
    if base_offset > 0 {
        // Only the segment's file name records where an empty log starts.
        segment.create_files()?;
    }
    segments.push(segment);
    Ok((known.new_active(base_offset), base_offset))
}

/// Finds where the log ends; `None` if nothing is left of it.
fn find_end(
    home: &Home,
    known: &Known,
    recovery: &mut Recovery<'_>,
    segments: &mut Vec<Arc<Segment>>,
) -> Result<Option<End>, Error> {
    let end = match (segments.last().cloned(), known.clean) {
        (None, _) => None,
        (Some(last), true) => recovery.reopen(segments, &last)?,
        (Some(_), false) => recovery.recover(segments)?,
    };
    if let Some((_, end_offset)) = end
        && end_offset < known.log_start_offset
    {
        tracing::warn!(
            log = %home.path().display(),
            "removing all segments: the log end offset {end_offset} is below the log start \
             offset {}",
            known.log_start_offset
        );
        recovery.clear(segments)?;
        return Ok(None);
    }
    Ok(end)
}

fn read_topic_id(home: &Home, known: &Known) -> Result<Option<Uuid>, Error> {
    let path = home.path().join(PARTITION_METADATA_FILE);
    let bytes = home.checked(&path, home.dir.files().read(&path))?;
    match partition_metadata::decode(&bytes) {
        // Before the first flush a power loss can leave anything.
        Err(malformed) if !known.clean && known.recovery_point == 0 => {
            tracing::warn!(path = %path.display(), "{malformed}; the topic ID is unknown");
            listing::remove(home, PARTITION_METADATA_FILE)?;
            Ok(None)
        }
        topic_id => topic_id.map_err(Error::malformed(path)),
    }
}

/// Opens the segments by their sizes, and rebuilds indexes that are missing. Recovery rebuilds
/// those of the segments that it scans. `listed_aborted` has the ones with a transaction index.
fn open_segments(
    home: &Arc<Home>,
    listing: &Listing,
    listed_aborted: &[i64],
    known: &Known,
) -> Result<Vec<Arc<Segment>>, Error> {
    let mut segments = Vec::with_capacity(listing.segments.len());
    let mut unindexed = Vec::new();
    let mut without_aborted = Vec::new();
    let bases: Vec<i64> = listing.segments.keys().copied().collect();
    let recovered = if known.clean {
        i64::MAX
    } else {
        bases.iter().copied().rfind(|base| *base <= known.recovery_point).unwrap_or(i64::MIN)
    };
    for (&base_offset, files) in &listing.segments {
        let path = home.segment_file(SegmentFile::Log, base_offset);
        let size = home.checked(&path, home.dir.files().metadata(&path))?.len;
        let size = size.saturating_sub(home.header_bytes());
        let size = u32::try_from(size).ok().filter(|size| *size <= i32::MAX as u32);
        let Some(size) = size else {
            return Err(Error::corrupt(path, 0, "the segment is larger than 2^31 bytes"));
        };
        if size == 0 {
            // A power loss may drop the records but leave the transaction index, which would never
            // be overwritten.
            if files.contains(&SegmentFile::TxnIndex) {
                listing::remove(home, &SegmentFile::TxnIndex.name(base_offset))?;
            }
            segments.push(Arc::new(Segment::new(home.clone(), base_offset)));
            continue;
        }
        let segment = Arc::new(Segment::loaded(home.clone(), base_offset, size, files));
        let has_indexes =
            [SegmentFile::OffsetIndex, SegmentFile::TimeIndex].iter().all(|f| files.contains(f));
        let lacks_indexes = base_offset < recovered && !has_indexes;
        // Apache Kafka keeps no list, so the loss of the other indexes counts as a sign too.
        let may_have_aborted = lacks_indexes || listed_aborted.binary_search(&base_offset).is_ok();
        if may_have_aborted && base_offset <= recovered && !txn_index::has_whole_entries(&segment)?
        {
            without_aborted.push(segments.len());
        }
        if lacks_indexes {
            tracing::error!(
                path = %path.display(),
                "rebuilding the missing index files of a segment"
            );
            unindexed.push(segments.len());
        }
        segments.push(segment);
    }
    // First, since a crash after the other indexes are back would leave no sign.
    aborted::rebuild(&segments, &listing.snapshots, &without_aborted, known.is_or_was_compacted())?;
    for nth in unindexed {
        segments[nth] = rebuild_indexes(&segments[nth], &known.settings)?;
    }
    Ok(segments)
}

/// Reads the leader epoch checkpoint. An invalid one is rebuilt from the batches.
fn read_leader_epochs(home: &Home, segments: &[Arc<Segment>]) -> Result<LeaderEpochs, Error> {
    let path = home.path().join(LEADER_EPOCH_CHECKPOINT);
    let bytes = home.checked(&path, home.dir.files().read(&path))?;
    let malformed = match decode_leader_epochs(&bytes) {
        Ok(entries) => {
            let entry = |(epoch, start_offset)| EpochEntry { epoch, start_offset };
            return Ok(LeaderEpochs::from_entries(entries.into_iter().map(entry)));
        }
        Err(malformed) => malformed,
    };
    tracing::error!(
        path = %path.display(),
        "{malformed}; rebuilding the leader epoch cache from the log"
    );
    let mut epochs = LeaderEpochs::default();
    for segment in segments {
        let mut scanner = Scanner::new(segment.log(), 0, segment.size(), LOOKUP_CHUNK);
        loop {
            match scanner.next_header() {
                Ok(Some((_, batch))) => {
                    let epoch = batch.partition_leader_epoch();
                    let is_new = epochs.latest().is_none_or(|latest| epoch > latest.epoch);
                    if is_new && segment.can_hold(batch.base_offset()) {
                        epochs.assign(epoch, batch.base_offset());
                    }
                }
                Ok(None) | Err(Error::Corrupt { .. }) => break,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(epochs)
}
