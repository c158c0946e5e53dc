//! The temporary files of ad hoc queries and subscriptions.
//!
//! A file loses its name before its first byte, so no end of a query or of the process leaves data
//! behind. Each is encrypted with a key that only its query has, so it does not matter whether an
//! input is encrypted, or whether its key is erased later.
//!
//! A query has dozens of files, and a hundred queries may spill at once. So the files of one query are
//! extents of one real file, which takes one descriptor. Each has its own key, so an extent that is
//! used again never repeats a key stream.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use encryption::{KeyStream, SALT_BYTES, Secret};
use env::{Env, File, OpenOptions};
use metrics::Counter;
use parking_lot::Mutex;
use sql_dataflow::{Disk, SpillFile};
use sql_scalar::{Error, Result};

use crate::config::SPILL_BYTES;

/// How much a file grows between two checks of the free space.
const CHECK_BYTES: u64 = 16 << 20;
const EXTENT_BYTES: u64 = if cfg!(test) { 4_096 } else { 256 << 10 };
pub(crate) const DISK_FULL: &str = "53100";
const CONFIGURATION_LIMIT_EXCEEDED: &str = "53400";
pub(crate) const IO_ERROR: &str = "58030";

/// Of all queries of a server.
#[derive(Default)]
pub(crate) struct SpillUsage {
    pub(crate) bytes: AtomicU64,
    pub(crate) written: Counter,
}

#[derive(Clone)]
pub(crate) struct SpillDirectory {
    pub(crate) env: Env,
    pub(crate) path: PathBuf,
    pub(crate) bytes_max: u64,
    pub(crate) usage: Arc<SpillUsage>,
}

struct QueryDisk {
    directory: SpillDirectory,
    /// It is closed with the last temporary file in it.
    backing: Mutex<Weak<BackingFile>>,
}

struct BackingFile {
    file: File,
    extents: Mutex<Extents>,
}

#[derive(Default)]
struct Extents {
    count: u64,
    free: Vec<u64>,
}

struct TemporaryFile {
    directory: SpillDirectory,
    backing: Arc<BackingFile>,
    extents: Vec<u64>,
    cipher: KeyStream,
    len: u64,
    /// The length at which the free space is checked next.
    next_check: u64,
}

fn failed(error: io::Error) -> Error {
    let code = if error.kind() == io::ErrorKind::StorageFull { DISK_FULL } else { IO_ERROR };
    Error::new(code, format!("could not use a temporary file: {error}"))
}

impl SpillDirectory {
    /// Returns the disk for one query.
    pub(crate) fn for_query(&self) -> Arc<dyn Disk> {
        Arc::new(QueryDisk { directory: self.clone(), backing: Mutex::default() })
    }

    fn create_file(&self) -> io::Result<BackingFile> {
        let files = self.env.files();
        let path = self.path.join(format!("spill-{:016x}", self.env.random().u64()));
        let file = files.open(&path, OpenOptions::create_private())?;
        files.remove_file(&path)?;
        Ok(BackingFile { file, extents: Mutex::default() })
    }
}

impl QueryDisk {
    fn open(&self) -> io::Result<TemporaryFile> {
        let mut known = self.backing.lock();
        let backing = match known.upgrade() {
            Some(backing) => backing,
            None => Arc::new(self.directory.create_file()?),
        };
        *known = Arc::downgrade(&backing);
        Ok(TemporaryFile {
            directory: self.directory.clone(),
            backing,
            extents: Vec::new(),
            cipher: Secret::ephemeral(self.directory.env.random()).stream(&[0; SALT_BYTES]),
            len: 0,
            next_check: 0,
        })
    }
}

impl Disk for QueryDisk {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        Ok(Box::new(self.open().map_err(failed)?))
    }
}

impl Extents {
    fn take(&mut self) -> u64 {
        self.free.pop().unwrap_or_else(|| {
            self.count += 1;
            self.count - 1
        })
    }
}

impl TemporaryFile {
    /// Returns the parts of a block at an offset, each with its position in the backing file.
    fn parts<'a>(
        &'a self,
        mut offset: u64,
        mut block: &'a mut [u8],
    ) -> impl Iterator<Item = (&'a mut [u8], u64)> {
        std::iter::from_fn(move || {
            let within = offset % EXTENT_BYTES;
            let len = block.len().min((EXTENT_BYTES - within) as usize);
            let part = block.split_off_mut(..len).filter(|part| !part.is_empty())?;
            let position = self.extents[(offset / EXTENT_BYTES) as usize] * EXTENT_BYTES + within;
            offset += len as u64;
            Some((part, position))
        })
    }
}

impl SpillFile for TemporaryFile {
    fn append(&mut self, block: &mut [u8]) -> Result<()> {
        let SpillDirectory { env, path, bytes_max, usage } = &self.directory;
        let (offset, added) = (self.len, block.len() as u64);
        self.len += added;
        let used = usage.bytes.fetch_add(added, Ordering::Relaxed) + added;
        if used > *bytes_max {
            let message =
                format!("the temporary files of queries exceed {} ({bytes_max})", SPILL_BYTES.name);
            return Err(Error::new(CONFIGURATION_LIMIT_EXCEEDED, message));
        }
        // The broker's logs may be on the same disk.
        if offset >= self.next_check {
            self.next_check = offset + CHECK_BYTES;
            if env.files().free_space(path).map_err(failed)? < used + CHECK_BYTES {
                let message =
                    "the temporary files of queries would take half of the free disk space";
                return Err(Error::new(DISK_FULL, message));
            }
        }
        usage.written.add(added);
        self.cipher.apply(offset, block);
        while (self.extents.len() as u64) < self.len.div_ceil(EXTENT_BYTES) {
            self.extents.push(self.backing.extents.lock().take());
        }
        let mut parts = self.parts(offset, block);
        parts.try_for_each(|(part, at)| self.backing.file.write_all_at(part, at)).map_err(failed)
    }

    fn read(&self, offset: u64, block: &mut [u8]) -> Result<()> {
        for (part, at) in self.parts(offset, block) {
            self.backing.file.read_exact_at(part, at).map_err(failed)?;
        }
        self.cipher.apply(offset, block);
        Ok(())
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        self.directory.usage.bytes.fetch_sub(self.len, Ordering::Relaxed);
        self.backing.extents.lock().free.append(&mut self.extents);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(env: &Env, bytes_max: u64) -> QueryDisk {
        env.files().create_dir_all("/spill").unwrap();
        let directory = SpillDirectory {
            env: env.clone(),
            path: "/spill".into(),
            bytes_max,
            usage: Arc::default(),
        };
        QueryDisk { directory, backing: Mutex::default() }
    }

    #[test]
    fn files_have_no_name_and_no_plaintext_and_share_one_bound() {
        let env = Env::sim(1);
        env.block_on(async {
            let disk = disk(&env, 15);
            let (mut file, mut read) = (disk.open().unwrap(), [0; 6]);
            for mut block in [*b"public", *b"secret"] {
                file.append(&mut block).unwrap();
            }
            assert!(env.files().read_dir("/spill").unwrap().is_empty());
            file.backing.file.read_exact_at(&mut read, 6).unwrap();
            assert_ne!(&read, b"secret");
            file.read(6, &mut read).unwrap();
            assert_eq!(&read, b"secret");
            let error = disk.open().unwrap().append(&mut read).unwrap_err();
            assert_eq!(error.code, CONFIGURATION_LIMIT_EXCEEDED);
            drop(file);
            assert_eq!(disk.directory.usage.bytes.load(Ordering::Relaxed), 0);
        });
    }

    #[test]
    fn the_files_of_a_query_share_a_descriptor_and_reuse_their_space() {
        let env = Env::sim(1);
        env.block_on(async {
            let disk = disk(&env, u64::MAX);
            let content =
                |seed: usize| Vec::from_iter((0..10_000).map(|it| (it % 251 + seed) as u8));
            let mut files = [disk.open().unwrap(), disk.open().unwrap()];
            for round in 0..4 {
                files[round % 2] = disk.open().unwrap();
                for block in content(round).chunks_mut(3_000) {
                    files[round % 2].append(block).unwrap();
                }
            }
            for (file, round) in files.iter().zip(2..) {
                let mut read = vec![0; 9_000];
                file.read(1_000, &mut read).unwrap();
                assert_eq!(read, content(round)[1_000..]);
            }
            assert!(Arc::ptr_eq(&files[0].backing, &files[1].backing));
            assert_eq!(files[0].backing.extents.lock().count, 6);
            drop(files);
            assert!(disk.backing.lock().upgrade().is_none());
        });
    }
}
