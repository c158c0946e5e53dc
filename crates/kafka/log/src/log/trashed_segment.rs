//! A removed segment in the trash: a directory with hard links to its files.
//!
//! It is named `segment-PARTITION.ID_NUMBERS-delete`, so Apache Kafka and older releases remove it. The
//! name describes the files. So a start opens none, and what a crash has left incomplete is detected.
//! A detached one begins with `detached-` instead, so that release 0.2.0 does not take it for its own.
//!
//! The producer snapshots at both ends of the segment go with it, if the log has them. With those, a
//! restore has the state of the records without reading them.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use env::OpenOptions;
use replica::refill::Cause;
use wire::Uuid;

use crate::dir::home::Home;
use crate::log::Log;
use crate::log::layout::Gap;
use crate::log::trash_retention::write_latest_ms;
use crate::segment::Segment;
use crate::{Error, LogDir, SegmentFile, TrashItem, TrashKind};

#[derive(Clone, Copy, Debug)]
pub struct TrashedSegment {
    pub topic_id: Uuid,
    pub partition: i32,
    pub(super) base_offset: i64,
    /// The base offset of the next segment.
    pub end_offset: i64,
    pub(super) deleted_ms: i64,
    pub(super) size: u32,
    has_aborted: bool,
    /// The log has started over since, and never links the segment again.
    is_detached: bool,
}

impl TrashedSegment {
    /// `None` unless `path` has the name of a trashed segment.
    pub fn at(path: &Path) -> Option<Self> {
        let (prefix, name) = path.file_name()?.to_str()?.split_once('-')?;
        let is_detached = match prefix {
            "segment" => false,
            "detached" => true,
            _ => return None,
        };
        let (partition, rest) = name.strip_suffix("-delete")?.split_once('.')?;
        let mut words = rest.split('_');
        let topic_id = Uuid(u128::from_str_radix(words.next()?, 16).ok()?.to_be_bytes());
        let mut number = || words.next()?.parse::<i64>().ok();
        let segment = Self {
            topic_id,
            partition: partition.parse().ok()?,
            base_offset: number()?,
            end_offset: number()?,
            deleted_ms: number()?,
            size: u32::try_from(number()?).ok()?,
            has_aborted: number()? != 0,
            is_detached,
        };
        (segment.base_offset < segment.end_offset).then_some(segment)
    }

    fn name(&self) -> String {
        let Self { partition, base_offset, end_offset, deleted_ms, size, .. } = self;
        let (id, aborted) = (u128::from_be_bytes(self.topic_id.0), u8::from(self.has_aborted));
        let prefix = if self.is_detached { "detached" } else { "segment" };
        format!(
            "{prefix}-{partition}.{id:032x}_{base_offset}_{end_offset}_{deleted_ms}_{size}_{aborted}\
             -delete"
        )
    }

    pub(super) fn detached(self) -> Self {
        Self { is_detached: true, ..self }
    }

    pub(crate) fn item(&self, dir: &LogDir) -> TrashItem {
        TrashItem {
            path: dir.path().join(self.name()),
            topic_id: self.topic_id,
            deleted_ms: self.deleted_ms,
            bytes: self.size.into(),
            kind: TrashKind::Segment {
                partition: self.partition,
                end_offset: self.end_offset,
                is_detached: self.is_detached,
            },
        }
    }

    pub(super) fn files(&self) -> BTreeSet<SegmentFile> {
        let mut files = BTreeSet::new();
        files.extend([SegmentFile::Log, SegmentFile::OffsetIndex, SegmentFile::TimeIndex]);
        files.extend(self.has_aborted.then_some(SegmentFile::TxnIndex));
        files
    }

    /// The segment with its files in `home`.
    pub(super) fn segment_in(&self, home: Arc<Home>) -> Arc<Segment> {
        Arc::new(match self.size {
            0 => Segment::new(home, self.base_offset),
            size => Segment::loaded(home, self.base_offset, size, &self.files()),
        })
    }

    /// Opens the segment in the trash, with the key of its `log`. `None` if files are missing or short.
    pub(super) fn open(&self, log: &Home) -> Result<Option<Arc<Segment>>, Error> {
        let home = Home::new(log.dir.clone(), self.name());
        home.key.store(log.key.load_full());
        for file in self.files() {
            let path = home.segment_file(file, self.base_offset);
            let len = match log.dir.files().metadata(&path) {
                Ok(metadata) => metadata.len,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                Err(source) => return Err(Error::Io { path, source }),
            };
            if file == SegmentFile::Log
                && len.saturating_sub(home.header_bytes()) < u64::from(self.size)
            {
                return Ok(None);
            }
        }
        Ok(Some(self.segment_in(Arc::new(home))))
    }

    /// A failure of the trash itself does not take the log directory offline.
    fn create(&self, removed: &Removed) -> Result<(), Error> {
        let segment = &removed.segment;
        segment.flush_closed()?;
        let dir = &segment.home.dir;
        let (files, item) = (dir.files(), self.item(dir));
        let latest_ms = segment.latest_ms()?;
        let link = || {
            files.create_dir_all(&item.path)?;
            for file in self.files() {
                files.hard_link(segment.path(file), item.path.join(file.name(self.base_offset)))?;
            }
            removed.keep_snapshots(&item.path)?;
            write_latest_ms(files, &item.path, latest_ms)?;
            files.sync_dir(&item.path)?;
            files.sync_dir(dir.path())
        };
        let linked = link().map_err(|source| Error::Io { path: item.path.clone(), source });
        // The names of a discarded segment may have been another's.
        if linked.is_ok() && !segment.is_discarded() {
            dir.trash_put(item);
        } else {
            dir.discard(vec![item.path]);
        }
        linked
    }
}

impl Segment {
    fn flush_closed(self: &Arc<Self>) -> Result<(), Error> {
        let (offsets, times) = (self.io(SegmentFile::OffsetIndex), self.io(SegmentFile::TimeIndex));
        self.create_files()?;
        self.log().sync()?;
        self.offsets.sync(offsets)?;
        self.times.sync(times)?;
        self.offsets.trim(offsets)?;
        self.times.trim(times)?;
        if self.has_aborted() { self.io(SegmentFile::TxnIndex).sync() } else { Ok(()) }
    }
}

/// A closed segment that is about to be removed from its log.
#[derive(Debug)]
struct Removed {
    segment: Arc<Segment>,
    trashed: TrashedSegment,
    /// The snapshots at its ends that the log is yet to write, with their offsets.
    pending_snapshots: Vec<(i64, Vec<u8>)>,
}

impl Removed {
    fn keep_snapshots(&self, directory: &Path) -> io::Result<()> {
        let home = &self.segment.home;
        let files = home.dir.files();
        for offset in [self.trashed.base_offset, self.trashed.end_offset] {
            let to = directory.join(SegmentFile::ProducerSnapshot.name(offset));
            if let Some((_, bytes)) = self.pending_snapshots.iter().find(|(at, _)| *at == offset) {
                let file = files.open(to, OpenOptions::truncate())?;
                file.write_all_at(bytes, 0)?;
                file.sync_all()?;
                continue;
            }
            match files.hard_link(home.segment_file(SegmentFile::ProducerSnapshot, offset), to) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                linked => linked?,
            }
        }
        Ok(())
    }
}

/// Closed segments that are about to be removed from their log.
#[derive(Debug)]
#[must_use]
pub struct TrashJob(Vec<Removed>);

impl TrashJob {
    /// Leaves out the segments that begin below `offset`.
    pub fn skip_below(&mut self, offset: i64) {
        self.0.retain(|removed| removed.trashed.base_offset >= offset);
    }

    /// Links the segments into the trash, unless the disk is nearly full. Blocks on disk I/O, and
    /// needs no lock.
    ///
    /// # Errors
    /// A segment cannot be synced or linked.
    pub fn run(&self) -> Result<(), Error> {
        let Some(Removed { segment, trashed: first, .. }) = self.0.first() else { return Ok(()) };
        let dir = &segment.home.dir;
        let TrashedSegment { topic_id, partition, .. } = *first;
        // Left by an attempt that did not get to remove the segments.
        let repeated = first.base_offset + 1..i64::MAX;
        dir.discard_items(dir.trash_take_attached(topic_id, partition, repeated));
        // Eviction goes by time, and must take the lowest offsets first.
        let newest = dir.trash_segment_up_to(topic_id, partition, first.base_offset);
        let newest_ms = newest.map(|item| item.deleted_ms);
        let first_ms = first.deleted_ms.max(newest_ms.map_or(0, |it| it + 1));
        for (deleted_ms, removed) in (first_ms..).zip(&self.0) {
            if !dir.is_low() {
                TrashedSegment { deleted_ms, ..removed.trashed }.create(removed)?;
            }
        }
        Ok(())
    }
}

impl Log {
    /// The job for the closed segments that end above `start_offset`, and at most at `end_offset`.
    /// A missing range has nothing to keep, and is missing again after a restore.
    pub fn trash_job(&self, start_offset: i64, end_offset: i64, now_ms: i64) -> TrashJob {
        let segments = self.shared.segments.load_full();
        let pairs = segments.starting_at(start_offset).windows(2);
        let kept = pairs.take_while(|pair| pair[1].base_offset <= end_offset).filter_map(|pair| {
            let gap = self.layout.gap(&pair[0], pair[1].base_offset);
            if matches!(gap, Some(Gap::Missing(Cause::Loss | Cause::Restore))) {
                return None;
            }
            let trashed = TrashedSegment {
                topic_id: self.topic_id?,
                partition: self.topic_partition.partition,
                base_offset: pair[0].base_offset,
                end_offset: pair[1].base_offset,
                deleted_ms: now_ms,
                size: pair[0].size(),
                has_aborted: pair[0].has_aborted(),
                is_detached: false,
            };
            let pending = |offset: i64| Some((offset, self.snapshots.pending_at(offset)?.to_vec()));
            let ends = [trashed.base_offset, trashed.end_offset];
            let pending_snapshots = ends.into_iter().filter_map(pending).collect();
            Some(Removed { segment: Arc::clone(&pair[0]), trashed, pending_snapshots })
        });
        TrashJob(kept.collect())
    }

    /// Whether the trash has the segment before the first one.
    pub fn continues_trash(&self) -> bool {
        let Some(topic_id) = self.topic_id else { return false };
        let partition = self.topic_partition.partition;
        let end_offset = self.first_segment_base_offset();
        let last = self.dir().trash_segment_up_to(topic_id, partition, end_offset);
        let attached = TrashKind::Segment { partition, end_offset, is_detached: false };
        last.is_some_and(|item| item.kind == attached)
    }

    /// Erases the trashed segments, when what the log will have may not continue them.
    pub(super) fn erase_trash(&self) {
        self.dir().discard_items(self.take_trash());
    }

    /// Takes the log's segments out of the trash, except the detached ones.
    pub(super) fn take_trash(&self) -> Vec<TrashItem> {
        let Some(topic_id) = self.topic_id else { return Vec::new() };
        self.dir().trash_take_attached(topic_id, self.topic_partition.partition, 0..i64::MAX)
    }
}
