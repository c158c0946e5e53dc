//! The journal of a log directory, through which all its logs share one flush.
//!
//! An append goes to its segment, in the page cache. To make it durable, the journal's writer copies
//! the stored bytes of many logs into one *frame*, and syncs that. After an unclean stop, the
//! [replay] writes them to their segments again.
//!
//! A full file is *sealed*, and the next one takes its place. A *checkpoint* syncs the segments that
//! a sealed file has entries of, and then frees that file. If no file is free, the logs sync their
//! own segments.
//!
//! **Invariant:** every entry equals the bytes at its position in its segment's file, if that file
//! still exists. So a replay may apply entries in any order, and any number of times. Whatever
//! truncates or replaces a segment calls `leave_journal` first, which checkpoints the entries.

mod checkpoint;
mod file;
pub mod format;
pub(crate) mod replay;
mod write;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;

use self::file::{Blocks, JournalFile};
use self::format::{BLOCK, SegmentId};
use crate::dir::home::Location;
pub(crate) use checkpoint::ALL_SEGMENTS;
pub(crate) use write::{ENTRY_BYTES_MAX, Pending};

/// A file may take this share of its file system, within the bounds below.
const DISK_SHARE: u64 = 128;
const CAPACITY_MIN: u64 = 128 << 10;
const CAPACITY_MAX: u64 = 32 << 20;

/// The locks are taken in the order of the fields.
#[derive(Debug)]
pub(crate) struct Journal {
    /// The size to which a file grows.
    capacity: usize,
    /// Held during a checkpoint.
    checkpointing: Mutex<()>,
    /// Held during a write.
    writer: Mutex<Writer>,
    /// Never held during I/O.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct Writer {
    /// `None` until the first entry, and while no file is free.
    active: Option<JournalFile>,
    next_number: u64,
    buffer: Blocks,
}

/// The segments that a file has entries of.
type Journaled = BTreeMap<SegmentId, Arc<Location>>;

#[derive(Debug, Default)]
struct State {
    /// Of the active file.
    journaled: Journaled,
    active_bytes: usize,
    /// Oldest first.
    sealed: VecDeque<Sealed>,
    /// Checkpointed files, which the writer reuses.
    spare: Vec<JournalFile>,
    /// Whether files were removed from the directory whose records the journal may still have.
    has_removed: bool,
    /// When the files were last removed, in ms of the wall clock.
    wiped_ms: i64,
}

#[derive(Clone, Debug)]
struct Sealed {
    file: JournalFile,
    journaled: Journaled,
}

impl Journal {
    /// `disk_bytes` is the size of the file system, if it is known.
    pub(crate) fn new(disk_bytes: Option<u64>) -> Self {
        let share = disk_bytes.map_or(CAPACITY_MAX, |bytes| bytes / DISK_SHARE);
        Self {
            capacity: share.clamp(CAPACITY_MIN, CAPACITY_MAX) as usize / BLOCK * BLOCK,
            checkpointing: Mutex::default(),
            writer: Mutex::default(),
            state: Mutex::default(),
        }
    }
}

impl State {
    fn seal(&mut self, writer: &mut Writer) {
        if let Some(file) = writer.active.take() {
            let journaled = std::mem::take(&mut self.journaled);
            self.sealed.push_back(Sealed { file, journaled });
            self.active_bytes = 0;
        }
    }

    fn bytes(&self) -> usize {
        let others = self.sealed.iter().map(|sealed| &sealed.file).chain(&self.spare);
        self.active_bytes + others.map(|file| file.len).sum::<usize>()
    }
}

impl crate::LogDir {
    /// The size of the journal's files.
    pub fn journal_bytes(&self) -> u64 {
        self.journal().state.lock().bytes() as u64
    }
}
