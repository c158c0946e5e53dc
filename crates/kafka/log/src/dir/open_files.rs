//! Limits the number of open files: handles are opened on demand and evicted at the limit.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::{ArcSwapOption, Guard};
use env::{File, FileCache};
use parking_lot::Mutex;

use crate::SegmentFile;

/// A file that is open while it is in use.
#[derive(Debug, Default)]
pub(crate) struct Handle {
    file: ArcSwapOption<File>,
    /// Whether the file was used since the last eviction scan.
    used: AtomicBool,
}

impl Handle {
    /// The file, if it is open.
    pub(crate) fn get(&self) -> Option<Guard<Option<Arc<File>>>> {
        let file = self.file.load();
        file.as_ref()?;
        // A load before the store keeps the cache line shared while the file is in steady use.
        if !self.used.load(Ordering::Relaxed) {
            self.used.store(true, Ordering::Relaxed);
        }
        Some(file)
    }

    /// Keeps an opened file. Two threads may open the same file at the same time; the second to
    /// get here replaces the handle of the first, which closes when its user is done.
    pub(crate) fn put(&self, file: Arc<File>) {
        self.used.store(true, Ordering::Relaxed);
        self.file.store(Some(file));
    }

    /// Closes the file, once the last user is done.
    pub(crate) fn close(&self) {
        // A store scans the readers of all threads, and most handles are closed already.
        if self.is_open() {
            self.file.store(None);
        }
    }

    fn is_open(&self) -> bool {
        self.file.load().is_some()
    }
}

/// An owner of handles, one for each kind of file.
pub(crate) trait HasFiles: Send + Sync {
    /// The handle of a file, if it is kept open at all.
    fn handle(&self, file: SegmentFile) -> Option<&Handle>;
}

/// The open files of all logs, oldest first.
#[derive(Debug)]
pub(crate) struct OpenFiles {
    max: usize,
    queue: Mutex<VecDeque<Entry>>,
}

#[derive(Debug)]
struct Entry {
    owner: Weak<dyn HasFiles>,
    file: SegmentFile,
}

impl Entry {
    /// Closes the file unless it was used since the last scan. Returns whether the entry can be
    /// dropped.
    fn close_if_unused(&self) -> bool {
        let Some(owner) = self.owner.upgrade() else { return true };
        let Some(handle) = owner.handle(self.file) else { return true };
        if handle.is_open() && handle.used.swap(false, Ordering::Relaxed) {
            return false;
        }
        handle.close();
        true
    }
}

impl OpenFiles {
    /// Keeps about `max` files open.
    pub(crate) fn new(max: usize) -> Self {
        Self { max: max.max(1), queue: Mutex::default() }
    }

    /// Records that `file` of `owner` was opened, and closes the file unused for longest if there
    /// are too many. A file that is in use closes when that use ends.
    pub(crate) fn opened(&self, owner: Weak<dyn HasFiles>, file: SegmentFile) {
        let mut queue = self.queue.lock();
        // Second chance: a file used since the last scan moves to the back once.
        let mut looks = 2 * queue.len();
        while queue.len() >= self.max && looks > 0 {
            looks -= 1;
            let Some(oldest) = queue.pop_front() else { break };
            if !oldest.close_if_unused() {
                queue.push_back(oldest);
            }
        }
        queue.push_back(Entry { owner, file });
    }

    /// An upper bound on the number of open files.
    pub(crate) fn len(&self) -> usize {
        self.queue.lock().len()
    }
}

impl FileCache for OpenFiles {
    fn close_unused(&self) {
        let mut queue = self.queue.lock();
        queue.retain(|entry| !entry.close_if_unused());
        let room = 2 * queue.len() + 16;
        queue.shrink_to(room);
    }
}
