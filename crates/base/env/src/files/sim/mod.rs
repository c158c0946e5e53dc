//! A disk in memory that knows which data would survive a power loss.

mod content;
mod fault;
mod tree;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use content::Content;
pub use fault::{DiskFault, DiskOperation};
use parking_lot::{Mutex, MutexGuard};
use tree::{Dir, Node, Shared, names};

use super::{DirEntry, Files, LockError, Metadata, OpenOptions, Space};
use crate::{Clock, Random};

/// A simulated disk, which survives the node that uses it. Cheap to clone; clones are the same
/// disk.
#[derive(Clone, Debug)]
pub struct SimDisk(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    root: Node,
    /// Counts the processes that have used the disk. Files that an earlier process opened do not
    /// work any more.
    incarnation: u64,
    power_losses: u64,
    locked: BTreeSet<PathBuf>,
    faults: Vec<DiskFault>,
    capacity: u64,
    /// Counts the operations that change the disk.
    changes: u64,
    /// The process crashes when `changes` would reach this number.
    crash_at: Option<u64>,
    observer: Option<Arc<dyn WriteObserver>>,
}

/// Sees all bytes that reach a simulated disk, also those that are lost or overwritten later.
pub trait WriteObserver: std::fmt::Debug + Send + Sync {
    /// Must not use the disk.
    fn written(&self, write: &SimWrite<'_>);
}

/// A write to a simulated disk.
#[derive(Debug)]
pub struct SimWrite<'a> {
    /// The name by which the file was opened.
    pub path: &'a Path,
    pub offset: u64,
    pub bytes: &'a [u8],
    /// The first 512 bytes of the file after the write, or all that it has.
    pub head: &'a [u8],
}

/// The process id of all simulated nodes.
const SIM_PID: u32 = 1;

impl Default for SimDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl SimDisk {
    /// Creates an empty disk of unlimited size.
    #[must_use]
    pub fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            root: Node::Dir(Shared::new(Dir::default())),
            incarnation: 0,
            power_losses: 0,
            locked: BTreeSet::new(),
            faults: Vec::new(),
            capacity: u64::MAX,
            changes: 0,
            crash_at: None,
            observer: None,
        })))
    }

    /// Returns the file system for a new process. File times are zero; those of a node in a
    /// [`Sim`](crate::Sim) follow its clock.
    #[must_use]
    pub fn files(&self) -> Files {
        self.files_at(None)
    }

    pub(crate) fn files_at(&self, clock: Option<Clock>) -> Files {
        let incarnation = self.state().incarnation;
        Files::sim(SimFiles { disk: self.clone(), incarnation, clock })
    }

    /// Simulates the death of the process (`kill -9`): the disk keeps its writes, its locks are
    /// released, and its open files do not work any more.
    pub fn process_crash(&self) {
        let mut state = self.state();
        state.crash_at = None;
        state.incarnation += 1;
        state.locked.clear();
    }

    /// Makes the process crash after `changes` more operations that change the disk. From then on
    /// all its operations fail, and its earlier writes stay, as with
    /// [`process_crash`](Self::process_crash). A new process on this disk cancels this.
    pub fn process_crash_after(&self, changes: u64) {
        let mut state = self.state();
        state.crash_at = Some(state.changes + changes);
    }

    /// Returns how many operations have changed the disk since its creation.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.state().changes
    }

    /// Simulates a power loss. This is like [`process_crash`](Self::process_crash), but also loses
    /// unsynced data: `random` decides whether all of it, a part, single sectors or nothing.
    pub fn power_loss(&self, random: &Random) {
        self.process_crash();
        let mut state = self.state();
        state.power_losses += 1;
        if let Node::Dir(root) = &state.root {
            root.lock().power_loss(random);
        }
    }

    /// Adds a fault. If several affect an operation, the first one counts.
    pub fn inject(&self, fault: DiskFault) {
        self.state().faults.push(fault);
    }

    /// Shows all later writes to an observer.
    pub fn observe(&self, observer: Arc<dyn WriteObserver>) {
        self.state().observer = Some(observer);
    }

    /// Removes all faults.
    pub fn clear_faults(&self) {
        self.state().faults.clear();
    }

    /// Limits the disk to `bytes`. Only pages of 4096 bytes with content count.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().capacity = bytes;
    }

    /// Limits the disk so that `bytes` more fit, counted like [`set_capacity`](Self::set_capacity).
    pub fn set_room(&self, bytes: u64) {
        let mut state = self.state();
        state.capacity = state.root.allocated().saturating_add(bytes);
    }

    /// Flips the bits of one byte in a file, as a failing disk may do.
    ///
    /// # Errors
    /// The file does not exist.
    pub fn corrupt(&self, path: impl AsRef<Path>, byte: u64) -> io::Result<()> {
        match self.state().root.find(path.as_ref())? {
            Node::File(content) => content.lock().corrupt(byte),
            Node::Dir(_) => return Err(io::ErrorKind::IsADirectory.into()),
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Locks the state for an operation of the process `incarnation`. Returns an error if that
    /// process is dead or a fault affects the operation.
    fn enter(
        &self,
        incarnation: u64,
        operation: DiskOperation,
        path: &Path,
    ) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.state();
        if state.incarnation == incarnation && operation.changes() {
            if state.crash_at == Some(state.changes) {
                state.incarnation += 1;
            } else {
                state.changes += 1;
            }
        }
        if state.incarnation != incarnation {
            return Err(io::Error::other("the simulated process that had this disk is dead"));
        }
        match state.faults.iter_mut().find_map(|fault| fault.strike(operation, path)) {
            Some(error) => Err(error),
            None => Ok(state),
        }
    }
}

impl State {
    fn space(&self) -> Space {
        let free = self.capacity.saturating_sub(self.root.allocated());
        Space { total: self.capacity, free }
    }

    fn free(&self) -> u64 {
        // Counting visits the whole tree, so it is done only if there is a limit.
        if self.capacity == u64::MAX { u64::MAX } else { self.space().free }
    }
}

/// The view that one process has of a simulated disk.
#[derive(Clone, Debug)]
pub(crate) struct SimFiles {
    disk: SimDisk,
    incarnation: u64,
    clock: Option<Clock>,
}

impl SimFiles {
    fn enter(&self, operation: DiskOperation, path: &Path) -> io::Result<MutexGuard<'_, State>> {
        self.disk.enter(self.incarnation, operation, path)
    }

    fn now_ms(&self) -> i64 {
        self.clock.as_ref().map_or(0, Clock::wall_ms)
    }

    pub(super) fn open(&self, path: &Path, options: OpenOptions) -> io::Result<SimFile> {
        let state = self.enter(DiskOperation::Open, path)?;
        let (parent, name) = state.root.find_parent(path)?;
        let mut parent = parent.lock();
        let content = match parent.get(name) {
            Some(_) if options.create_new => return Err(io::ErrorKind::AlreadyExists.into()),
            Some(Node::Dir(_)) => return Err(io::ErrorKind::IsADirectory.into()),
            Some(Node::File(content)) => content.clone(),
            None if options.create || options.create_new => {
                let content = Shared::new(Content::new(self.now_ms()));
                parent.set(name, Node::File(content.clone()));
                content
            }
            None => return Err(io::ErrorKind::NotFound.into()),
        };
        if options.truncate {
            content.lock().set_len(0);
        }
        Ok(SimFile { files: self.clone(), path: path.to_owned(), content, write: options.write })
    }

    pub(super) fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Open, path)?;
        let mut node = state.root.clone();
        for name in names(path)? {
            let mut dir = node.as_dir()?.lock();
            let next = dir.get(name).cloned();
            let next = next.unwrap_or_else(|| {
                let created = Node::Dir(Shared::new(Dir::default()));
                dir.set(name, created.clone());
                created
            });
            drop(dir);
            node = next;
        }
        node.as_dir().map(|_| ())
    }

    pub(super) fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let state = self.enter(DiskOperation::List, path)?;
        let node = state.root.find(path)?;
        let dir = node.as_dir()?.lock();
        let entry =
            |(name, node): (&String, &Node)| DirEntry { name: name.clone(), is_dir: node.is_dir() };
        Ok(dir.entries().map(entry).collect())
    }

    pub(super) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Rename, from)?;
        let node = state.root.find(from)?;
        let (source, source_name) = state.root.find_parent(from)?;
        let (target, target_name) = state.root.find_parent(to)?;
        let same_dir = source.is(&target);
        let replaced = target.lock().get(target_name).cloned();
        match (&node, replaced) {
            (_, None) | (Node::File(_), Some(Node::File(_))) => {}
            (Node::File(_), Some(Node::Dir(_))) => return Err(io::ErrorKind::IsADirectory.into()),
            (Node::Dir(_), Some(Node::File(_))) => {
                return Err(io::ErrorKind::NotADirectory.into());
            }
            (Node::Dir(dir), Some(Node::Dir(other))) => {
                if !dir.is(&other) && !other.lock().is_empty() {
                    return Err(io::ErrorKind::DirectoryNotEmpty.into());
                }
            }
        }
        if same_dir {
            if source_name != target_name {
                source.lock().rename(source_name, target_name, node);
            }
        } else {
            target.lock().set(target_name, node);
            source.lock().remove(source_name);
        }
        Ok(())
    }

    pub(super) fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Open, to)?;
        let Node::File(content) = state.root.find(from)? else {
            return Err(io::ErrorKind::PermissionDenied.into());
        };
        let (parent, name) = state.root.find_parent(to)?;
        if parent.lock().get(name).is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        content.lock().was_linked = true;
        parent.lock().set(name, Node::File(content));
        Ok(())
    }

    /// It is no operation that a fault can hit.
    pub(super) fn is_hard_linked(&self, path: &Path) -> io::Result<bool> {
        let state = self.disk.state();
        let Node::File(content) = state.root.find(path)? else { return Ok(false) };
        let was_linked = content.lock().was_linked;
        Ok(was_linked && state.root.links_to(&content) > 1)
    }

    pub(super) fn remove_file(&self, path: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Remove, path)?;
        let (parent, name) = state.root.find_parent(path)?;
        let mut parent = parent.lock();
        match parent.get(name) {
            None => return Err(io::ErrorKind::NotFound.into()),
            Some(Node::Dir(_)) => return Err(io::ErrorKind::IsADirectory.into()),
            Some(Node::File(_)) => parent.remove(name),
        }
        Ok(())
    }

    pub(super) fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Remove, path)?;
        state.root.find(path)?.as_dir()?;
        let (parent, name) = state.root.find_parent(path)?;
        parent.lock().remove(name);
        Ok(())
    }

    pub(super) fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Sync, path)?;
        state.root.find(path)?.as_dir()?.lock().sync();
        Ok(())
    }

    pub(super) fn sync_file_system(&self, path: &Path) -> io::Result<()> {
        let state = self.enter(DiskOperation::Sync, path)?;
        state.root.find(path)?.as_dir()?.lock().sync_with_content();
        Ok(())
    }

    pub(super) fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        let state = self.enter(DiskOperation::List, path)?;
        Ok(match state.root.find(path)? {
            Node::Dir(_) => Metadata { len: 0, is_dir: true, modified_ms: 0, created_ns: None },
            Node::File(content) => {
                let content = content.lock();
                Metadata {
                    len: content.len(),
                    is_dir: false,
                    modified_ms: content.modified_ms,
                    created_ns: content.created_ms.checked_mul(1_000_000),
                }
            }
        })
    }

    pub(super) fn lock(&self, path: &Path) -> Result<SimLock, LockError> {
        let io = |source| LockError::Io { path: path.to_owned(), source };
        let file = self.open(path, OpenOptions::create()).map_err(io)?;
        let locked_path: PathBuf = names(path).map_err(io)?.iter().collect();
        if !self.disk.state().locked.insert(locked_path.clone()) {
            return Err(LockError::Held { path: path.to_owned(), pid: Some(SIM_PID) });
        }
        let lock = SimLock { files: self.clone(), path: locked_path };
        file.set_len(0).map_err(io)?;
        file.write_all_at(format!("{SIM_PID}\n").as_bytes(), 0).map_err(io)?;
        Ok(lock)
    }

    pub(super) fn unlocked(&self, path: &Path) -> Result<(), LockError> {
        let io = |source| LockError::Io { path: path.to_owned(), source };
        let locked_path: PathBuf = names(path).map_err(io)?.iter().collect();
        if self.disk.state().locked.contains(&locked_path) {
            Err(LockError::Held { path: path.to_owned(), pid: Some(SIM_PID) })
        } else {
            Ok(())
        }
    }

    pub(super) fn lifetime(&self) -> String {
        self.disk.state().power_losses.to_string()
    }

    pub(super) fn space(&self) -> io::Result<Space> {
        Ok(self.enter(DiskOperation::List, Path::new("/"))?.space())
    }
}

/// A lock that is released on drop, unless its process died before.
#[derive(Debug)]
pub(super) struct SimLock {
    files: SimFiles,
    path: PathBuf,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut state = self.files.disk.state();
        if state.incarnation == self.files.incarnation {
            state.locked.remove(&self.path);
        }
    }
}

/// An open file of a simulated disk.
#[derive(Debug)]
pub(super) struct SimFile {
    files: SimFiles,
    /// The path that was used to open the file, only needed to match faults.
    path: PathBuf,
    content: Shared<Content>,
    write: bool,
}

impl SimFile {
    pub(super) fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let _state = self.files.enter(DiskOperation::Read, &self.path)?;
        Ok(self.content.lock().read(buf, offset))
    }

    pub(super) fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.check_writable()?;
        match self.files.enter(DiskOperation::Write, &self.path) {
            Ok(state) => {
                if (buf.len() as u64) > state.free() {
                    return Err(rustix::io::Errno::NOSPC.into());
                }
                self.put(&state, buf, offset);
                Ok(())
            }
            Err(error) => {
                let state = self.files.disk.state();
                if state.incarnation == self.files.incarnation {
                    self.put(&state, &buf[..buf.len() / 2], offset);
                }
                Err(error)
            }
        }
    }

    fn put(&self, state: &State, buf: &[u8], offset: u64) {
        let mut content = self.content.lock();
        content.write(buf, offset);
        if let Some(observer) = &state.observer {
            let mut head = [0; 512];
            let len = content.read(&mut head, 0);
            observer.written(&SimWrite {
                path: &self.path,
                offset,
                bytes: buf,
                head: &head[..len],
            });
        }
        content.modified_ms = self.files.now_ms();
    }

    pub(super) fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        let _state = self.files.enter(DiskOperation::Write, &self.path)?;
        let mut content = self.content.lock();
        content.set_len(len);
        content.modified_ms = self.files.now_ms();
        Ok(())
    }

    pub(super) fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()> {
        self.check_writable()?;
        let _state = self.files.enter(DiskOperation::Write, &self.path)?;
        self.content.lock().modified_ms = modified_ms;
        Ok(())
    }

    fn check_writable(&self) -> io::Result<()> {
        // This is the system's error for a write or truncation of a file that is open for reading
        // only.
        if self.write { Ok(()) } else { Err(rustix::io::Errno::BADF.into()) }
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        match self.files.enter(DiskOperation::Sync, &self.path) {
            Ok(_state) => {
                self.content.lock().sync();
                Ok(())
            }
            Err(error) => {
                if self.files.disk.state().incarnation == self.files.incarnation {
                    self.content.lock().sync_failed();
                }
                Err(error)
            }
        }
    }

    pub(super) fn len(&self) -> io::Result<u64> {
        let _state = self.files.enter(DiskOperation::List, &self.path)?;
        Ok(self.content.lock().len())
    }
}
