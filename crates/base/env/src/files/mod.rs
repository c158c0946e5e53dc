//! The file system of a node: its real disks, or a simulated one.
//!
//! All functions block. Slow ones (fsync, long reads of data that is not cached, removal of big
//! files) belong on `Env::blocking`. In a server, none fails for lack of file descriptors: it frees
//! some, and waits.

mod cold;
mod file;
mod lock;
pub(crate) mod mounts;
mod options;
mod os;
mod os_file;
#[cfg(feature = "sim")]
mod sim;
mod temp_dir;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Weak;

use cold::ColdCache;
pub use cold::ColdReads;
pub use file::{File, FileLayer};
pub use lock::{FileLock, LockError};
pub use options::OpenOptions;
pub(crate) use os_file::OsFile;
pub use os_file::cold_reads_of_thread;
#[cfg(feature = "sim")]
pub use sim::{DiskFault, DiskOperation, SimDisk, SimWrite, WriteObserver};
pub use temp_dir::TempDir;

use crate::open_files::{self, DescriptorShares, FileCache};

/// Opens, lists, renames and removes files. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Files(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Os,
    #[cfg(feature = "sim")]
    Sim(sim::SimFiles),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The length in bytes; without meaning for a directory.
    pub len: u64,
    pub is_dir: bool,
    /// The time of the last change of the content, in ms since 1970.
    pub modified_ms: i64,
    /// The birth time of a file, in ns since 1970, if its file system has one. A copy of the file
    /// has another, whatever tool made it; a rename keeps it.
    pub created_ns: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name without the directory. If it is not UTF-8, it has replacement characters; this
    /// program does not create such files.
    pub name: String,
    /// True for a directory, and for a link to one.
    pub is_dir: bool,
}

/// The space on a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The size of the file system.
    pub total: u64,
    /// The space that this process may still use.
    pub free: u64,
}

impl Files {
    /// Returns the machine's real file systems.
    #[must_use]
    pub fn os() -> Self {
        Self(Kind::Os)
    }

    #[cfg(feature = "sim")]
    pub(crate) fn sim(files: sim::SimFiles) -> Self {
        Self(Kind::Sim(files))
    }

    /// Turns every sync of a real file or directory into a no-op, for the whole process and for
    /// good. Only for data that is deleted when the process exits.
    pub fn disable_sync() {
        os::disable_sync();
    }

    /// Returns how the process's limit of open files is divided. A simulation has no limit.
    #[must_use]
    pub fn descriptor_shares(&self) -> DescriptorShares {
        match &self.0 {
            Kind::Os => DescriptorShares::current(),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => DescriptorShares::of(usize::MAX),
        }
    }

    /// Has `cache` close files whenever the process runs out of descriptors.
    pub fn register_cache(&self, cache: Weak<dyn FileCache>) {
        match &self.0 {
            Kind::Os => open_files::register_cache(cache),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => {}
        }
    }

    /// Opens a file.
    ///
    /// # Errors
    /// The system's error: not found, exists already, no permission, or an I/O error.
    pub fn open(&self, path: impl AsRef<Path>, options: OpenOptions) -> io::Result<File> {
        match &self.0 {
            Kind::Os => os::open(path.as_ref(), options).map(File::os),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.open(path.as_ref(), options).map(File::sim),
        }
    }

    /// Returns the process's totals for files with [`OpenOptions::drop_behind`]; zeros in a
    /// simulation.
    #[must_use]
    pub fn cold_reads(&self) -> ColdReads {
        match &self.0 {
            Kind::Os => ColdCache::of_process().figures(),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => ColdReads::default(),
        }
    }

    /// Reads a whole file into memory. The caller must know that the file is small.
    ///
    /// # Errors
    /// The same as [`open`](Self::open) and [`File::read_exact_at`].
    pub fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenOptions::read())?;
        let len = usize::try_from(file.len()?).map_err(io::Error::other)?;
        let mut content = vec![0; len];
        file.read_exact_at(&mut content, 0)?;
        Ok(content)
    }

    /// Replaces a file so that after a crash it has either the old or the new content. Writes
    /// `path` with `.tmp` appended, syncs it, renames it to `path`, and syncs the directory.
    ///
    /// # Errors
    /// One of the steps failed. `path` still has its old content, unless only the last step failed.
    pub fn write_atomically(&self, path: impl AsRef<Path>, content: &[u8]) -> io::Result<()> {
        self.replace(path.as_ref(), content, OpenOptions::truncate())
    }

    /// Does the same as [`Files::write_atomically`] with a file that only its owner may read.
    ///
    /// # Errors
    /// The same.
    pub fn write_secret(&self, path: impl AsRef<Path>, content: &[u8]) -> io::Result<()> {
        let path = path.as_ref();
        // One that a crash has left may be open to others.
        match self.remove_file(temporary(path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => self.replace(path, content, OpenOptions::create_private()),
        }
    }

    fn replace(&self, path: &Path, content: &[u8], options: OpenOptions) -> io::Result<()> {
        let temporary = temporary(path);
        let file = self.open(&temporary, options)?;
        file.write_all_at(content, 0)?;
        file.sync_all()?;
        self.rename(&temporary, path)?;
        self.sync_dir(parent(path))
    }

    /// Creates a directory and its missing parents. Succeeds if it exists already.
    ///
    /// # Errors
    /// A parent is a file, no permission, or an I/O error.
    pub fn create_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => std::fs::create_dir_all(path),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.create_dir_all(path.as_ref()),
        }
    }

    /// Gives a directory the mode 700, so that only its owner reaches what is in it.
    ///
    /// # Errors
    /// It does not exist, it belongs to another user, or its file system has no modes.
    pub fn close_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        use std::os::unix::fs::PermissionsExt as _;
        match &self.0 {
            Kind::Os => std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o700)),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => Ok(()),
        }
    }

    /// Returns the entries of a directory, sorted by name.
    ///
    /// # Errors
    /// Not a directory, not found, no permission, or an I/O error.
    pub fn read_dir(&self, path: impl AsRef<Path>) -> io::Result<Vec<DirEntry>> {
        match &self.0 {
            Kind::Os => os::read_dir(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.read_dir(path.as_ref()),
        }
    }

    /// Renames a file or directory, and replaces a file that has the new name. This is durable only
    /// after [`sync_dir`](Self::sync_dir) of the directory.
    ///
    /// # Errors
    /// Not found, another file system, the target is a directory with content, or an I/O error.
    pub fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => std::fs::rename(from, to),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.rename(from.as_ref(), to.as_ref()),
        }
    }

    /// Gives a file a second name. Both names then have the same content, also after later writes.
    /// This is durable only after [`sync_dir`](Self::sync_dir) of the new name's directory.
    ///
    /// # Errors
    /// Not found, `to` exists already, another file system, one without hard links, or an I/O error.
    pub fn hard_link(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => std::fs::hard_link(from, to),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.hard_link(from.as_ref(), to.as_ref()),
        }
    }

    /// Tells whether a file has more than one name.
    ///
    /// # Errors
    /// Not found, no permission, or an I/O error.
    pub fn is_hard_linked(&self, path: impl AsRef<Path>) -> io::Result<bool> {
        match &self.0 {
            Kind::Os => Ok(rustix::fs::stat(path.as_ref())?.st_nlink > 1),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.is_hard_linked(path.as_ref()),
        }
    }

    /// Removes a file. Those who have it open can still use its content until they close it.
    ///
    /// # Errors
    /// Not found, a directory, no permission, or an I/O error.
    pub fn remove_file(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => std::fs::remove_file(path),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.remove_file(path.as_ref()),
        }
    }

    /// Removes an empty directory.
    ///
    /// # Errors
    /// Not found, not empty, no permission, or an I/O error.
    pub fn remove_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => std::fs::remove_dir(path),
            #[cfg(feature = "sim")]
            Kind::Sim(_) if !self.read_dir(path.as_ref())?.is_empty() => {
                Err(io::ErrorKind::DirectoryNotEmpty.into())
            }
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.remove_dir_all(path.as_ref()),
        }
    }

    /// Removes a directory with all its content.
    ///
    /// # Errors
    /// Not found, no permission, or an I/O error. A part of the content may be gone.
    pub fn remove_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => open_files::retrying(|| std::fs::remove_dir_all(path.as_ref())),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.remove_dir_all(path.as_ref()),
        }
    }

    /// Makes the creation, renaming and removal of a directory's entries durable.
    ///
    /// # Errors
    /// Not found, or an I/O error.
    pub fn sync_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => os::sync_dir(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.sync_dir(path.as_ref()),
        }
    }

    /// Makes everything durable that is on the file system of a directory, whoever wrote it. For
    /// thousands of small files that takes hardly longer than for one.
    ///
    /// # Errors
    /// An I/O error, or the system cannot do it.
    pub fn sync_file_system(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match &self.0 {
            Kind::Os => os::sync_file_system(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.sync_file_system(path.as_ref()),
        }
    }

    /// Returns size, kind and age of a file or directory. Follows symbolic links.
    ///
    /// # Errors
    /// Not found, no permission, or an I/O error.
    pub fn metadata(&self, path: impl AsRef<Path>) -> io::Result<Metadata> {
        match &self.0 {
            Kind::Os => os::metadata(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.metadata(path.as_ref()),
        }
    }

    /// Tells whether a file or directory exists.
    ///
    /// # Errors
    /// No permission, or an I/O error.
    pub fn exists(&self, path: impl AsRef<Path>) -> io::Result<bool> {
        match self.metadata(path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Acquires the exclusive lock on a file, which it creates if necessary, and writes this
    /// process's id into it. Apache Kafka respects the same lock on its `.lock` file. The lock is
    /// released when the result is dropped or the process ends in any way.
    ///
    /// # Errors
    /// [`LockError::Held`] with the owner's process id, or the I/O error.
    pub fn lock(&self, path: impl AsRef<Path>) -> Result<FileLock, LockError> {
        match &self.0 {
            Kind::Os => lock::lock_os(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.lock(path.as_ref()).map(FileLock::sim),
        }
    }

    /// Checks whether [`lock`](Self::lock) would succeed, without locking, creating or writing the
    /// file. So a check never blocks the start of a broker.
    ///
    /// # Errors
    /// The same as `lock`.
    pub fn unlocked(&self, path: impl AsRef<Path>) -> Result<(), LockError> {
        match &self.0 {
            Kind::Os => lock::unlocked_os(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.unlocked(path.as_ref()),
        }
    }

    /// Names a folder during this run of the machine. As long as the name stays the same, all that
    /// was written there is still there, synced or not: the end of a process loses nothing. `None`
    /// if the system does not tell.
    pub fn lifetime(&self, folder: impl AsRef<Path>) -> Option<String> {
        match &self.0 {
            Kind::Os => os::lifetime(folder.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => Some(sim.lifetime()),
        }
    }

    /// Returns the mount point above `path` that `/etc/fstab` lists and that is not mounted.
    pub fn missing_mount(&self, path: impl AsRef<Path>) -> Option<PathBuf> {
        match &self.0 {
            Kind::Os => mounts::missing(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => None,
        }
    }

    /// Returns the type of an existing path's file system, such as `ext4` or `apfs`, if it is known.
    pub fn file_system_type(&self, path: impl AsRef<Path>) -> Option<String> {
        match &self.0 {
            Kind::Os => crate::platform::files::file_system_type(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => None,
        }
    }

    /// Returns the space on the file system of `path`.
    ///
    /// # Errors
    /// Not found, or an I/O error.
    pub fn space(&self, path: impl AsRef<Path>) -> io::Result<Space> {
        match &self.0 {
            Kind::Os => os::space(path.as_ref()),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.space(),
        }
    }

    /// Returns how many bytes can still be written to the file system of `path`.
    ///
    /// # Errors
    /// The same as [`space`](Self::space).
    pub fn free_space(&self, path: impl AsRef<Path>) -> io::Result<u64> {
        self.space(path).map(|space| space.free)
    }
}

/// The name under which a file is written before it replaces another.
fn temporary(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    name.into()
}

/// Returns the directory of a path's last component; `.` for a bare name.
fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}
