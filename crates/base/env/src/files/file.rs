//! An open file.

use std::any::Any;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use file_range::{FileRange, RangeSource};

#[cfg(feature = "sim")]
use super::sim::SimFile;
use super::{OsFile, os};

/// An open file. Clones share it, and dropping the last one closes it. There is no file position:
/// every read and write has an offset, so any number of threads can use the file at the same time.
#[derive(Clone, Debug)]
pub struct File(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Os(Arc<OsFile>),
    #[cfg(feature = "sim")]
    Sim(Arc<SimFile>),
    Layered(Arc<Layered>),
}

/// Changes content on its way to and from a file, as encryption does. Each method does what the one
/// of [`File`] with the same name does, on the file `below`.
pub trait FileLayer: std::fmt::Debug + Send + Sync {
    /// The bytes that the file below has before the content.
    fn header_len(&self) -> u64;
    fn read_at(&self, below: &File, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    fn write_vectored_at(
        &self,
        below: &File,
        pieces: &[IoSlice<'_>],
        offset: u64,
    ) -> io::Result<()>;
    fn set_len(&self, below: &File, len: u64) -> io::Result<()>;
}

#[derive(Debug)]
struct Layered {
    below: File,
    layer: Arc<dyn FileLayer>,
}

impl Layered {
    fn stored(&self, offset: u64) -> u64 {
        offset.saturating_add(self.layer.header_len())
    }
}

impl File {
    pub(super) fn os(file: Arc<OsFile>) -> Self {
        Self(Kind::Os(file))
    }

    #[cfg(feature = "sim")]
    pub(super) fn sim(file: SimFile) -> Self {
        Self(Kind::Sim(Arc::new(file)))
    }

    /// Returns this file as seen through a layer. Its ranges are copied to sockets.
    #[must_use]
    pub fn layered(self, layer: Arc<dyn FileLayer>) -> Self {
        Self(Kind::Layered(Arc::new(Layered { below: self, layer })))
    }

    /// Returns the file below its layer, and the position there of the content at `offset`.
    #[must_use]
    pub fn stored_at(&self, offset: u64) -> (&Self, u64) {
        match &self.0 {
            Kind::Layered(file) => (&file.below, file.stored(offset)),
            _ => (self, offset),
        }
    }

    /// Returns a range of this file as a part of a message. A socket sends it without a copy if it
    /// can.
    #[must_use]
    pub fn range(&self, offset: u64, len: u64) -> FileRange {
        let source: Arc<dyn RangeSource> = match &self.0 {
            Kind::Os(file) => Arc::<OsFile>::clone(file),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => Arc::<SimFile>::clone(file),
            Kind::Layered(file) => Arc::<Layered>::clone(file),
        };
        FileRange { source, offset, len }
    }

    /// Reads into `buf` from `offset`, as much as the file has. Returns 0 at the end of the file.
    /// If that waits for the disk on a data thread, a spare thread takes over its other tasks first.
    ///
    /// # Errors
    /// An I/O error.
    pub fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        match &self.0 {
            Kind::Os(file) => file.read_at(buf, offset),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.read_at(buf, offset),
            Kind::Layered(file) => file.layer.read_at(&file.below, buf, offset),
        }
    }

    /// Fills `buf` from `offset`.
    ///
    /// # Errors
    /// [`io::ErrorKind::UnexpectedEof`] if the file is too short; then `buf` has the bytes up to
    /// its end. Otherwise an I/O error.
    pub fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        read_exact(buf, offset, |buf, offset| self.read_at(buf, offset))
    }

    /// Reads a range that is not needed again soon. Where the system can, that adds nothing to the page
    /// cache, and so evicts nothing from it. A file with a layer is read as usual.
    ///
    /// # Errors
    /// The same as [`read_exact_at`](Self::read_exact_at).
    pub fn read_once(range: &FileRange) -> io::Result<Vec<u8>> {
        let mut buf = vec![0; usize::try_from(range.len).map_err(io::Error::other)?];
        // The ordinary read reports a real error.
        let filled = OsFile::of(&*range.source)
            .and_then(|os| crate::platform::files::read_once(&os.file, &mut buf, range.offset).ok())
            .unwrap_or(0);
        range.source.read_range(range.offset + filled as u64, &mut buf[filled..])?;
        Ok(buf)
    }

    /// Writes all of `buf` at `offset`. If this leaves a gap in the file, the gap reads as zeros.
    /// The data is durable only after a sync.
    ///
    /// # Errors
    /// The disk is full or failed. A part of the data may have been written.
    pub fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        match &self.0 {
            Kind::Os(file) => file.write_all_at(buf, offset),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.write_all_at(buf, offset),
            Kind::Layered(file) => {
                file.layer.write_vectored_at(&file.below, &[IoSlice::new(buf)], offset)
            }
        }
    }

    /// Writes all pieces one after the other from `offset`, if possible with one system call.
    /// Changes `pieces`.
    ///
    /// # Errors
    /// The same as [`write_all_at`](Self::write_all_at).
    pub fn write_vectored_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        match &self.0 {
            Kind::Os(file) => file.write_vectored_at(pieces, offset),
            Kind::Layered(file) => file.layer.write_vectored_at(&file.below, pieces, offset),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => {
                let joined: Vec<u8> =
                    pieces.iter().flat_map(|piece| piece.iter().copied()).collect();
                file.write_all_at(&joined, offset)
            }
        }
    }

    /// Asks the kernel to start writing a range to the disk, and does not wait for it. Syncing a
    /// lot of data at once blocks a processor for milliseconds, and the disk for longer. If most of
    /// it is already on its way, other work can use both in between. The kernel may drop the range
    /// from its cache: then the next read comes from the disk.
    pub fn begin_writeback(&self, offset: u64, len: u64) {
        match &self.0 {
            Kind::Os(opened) => crate::platform::files::begin_writeback(&opened.file, offset, len),
            Kind::Layered(file) => file.below.begin_writeback(file.stored(offset), len),
            // On a simulated disk, data that is not synced may be lost or kept at any time, so
            // there is nothing to do.
            #[cfg(feature = "sim")]
            Kind::Sim(_) => {}
        }
    }

    /// Counts a range that was just written as old data, which leaves the page cache like that of a
    /// cold read: see [`OpenOptions::drop_behind`](super::OpenOptions::drop_behind). The file must be
    /// written in sequence, and [`begin_writeback`](Self::begin_writeback) called first.
    pub fn treat_as_cold(&self, offset: u64, len: u64) {
        match &self.0 {
            Kind::Os(file) => file.treat_as_cold(offset..offset.saturating_add(len)),
            Kind::Layered(file) => file.below.treat_as_cold(file.stored(offset), len),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => {}
        }
    }

    /// Sets disk space aside for a range past the end, where that makes it cheaper to append to the
    /// file. The length stays as it is; [`set_len`](Self::set_len) gives back what is past it.
    pub fn reserve(&self, offset: u64, len: u64) {
        match &self.0 {
            Kind::Os(opened) => crate::platform::files::reserve(&opened.file, offset, len),
            Kind::Layered(file) => file.below.reserve(file.stored(offset), len),
            #[cfg(feature = "sim")]
            Kind::Sim(_) => {}
        }
    }

    /// Makes content and length durable (`fdatasync`). This may take long.
    ///
    /// # Errors
    /// An I/O error. Data written since the last successful sync may be lost, even if a later sync
    /// succeeds.
    pub fn sync_data(&self) -> io::Result<()> {
        match &self.0 {
            Kind::Os(opened) => os::sync(|| opened.file.sync_data()),
            Kind::Layered(file) => file.below.sync_data(),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.sync(),
        }
    }

    /// Makes content, length and times durable (`fsync`). This may take long.
    ///
    /// # Errors
    /// The same as [`sync_data`](Self::sync_data).
    pub fn sync_all(&self) -> io::Result<()> {
        match &self.0 {
            Kind::Os(opened) => os::sync(|| opened.file.sync_all()),
            Kind::Layered(file) => file.below.sync_all(),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.sync(),
        }
    }

    /// Returns the length in bytes.
    ///
    /// # Errors
    /// An I/O error.
    #[expect(
        clippy::len_without_is_empty,
        reason = "the length of a file is asked for by a call that can fail"
    )]
    pub fn len(&self) -> io::Result<u64> {
        match &self.0 {
            Kind::Os(opened) => opened.file.metadata().map(|metadata| metadata.len()),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.len(),
            Kind::Layered(file) => Ok(file.below.len()?.saturating_sub(file.layer.header_len())),
        }
    }

    /// Sets the modification time, in ms since 1970. Earlier times count as 1970. A later write
    /// changes it again.
    ///
    /// # Errors
    /// An I/O error.
    pub fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()> {
        match &self.0 {
            Kind::Os(opened) => {
                let since = Duration::from_millis(u64::try_from(modified_ms).unwrap_or(0));
                opened.file.set_modified(SystemTime::UNIX_EPOCH + since)
            }
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.set_modified_ms(modified_ms.max(0)),
            Kind::Layered(file) => file.below.set_modified_ms(modified_ms),
        }
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// The disk is full or failed, or the file is open for reading only.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        match &self.0 {
            Kind::Os(file) => file.set_len(len),
            #[cfg(feature = "sim")]
            Kind::Sim(file) => file.set_len(len),
            Kind::Layered(file) => file.layer.set_len(&file.below, len),
        }
    }
}

impl RangeSource for File {
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }
}

impl RangeSource for OsFile {
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        read_exact(buffer, offset, |buf, offset| self.read_at(buf, offset))
    }
}

#[cfg(feature = "sim")]
impl RangeSource for SimFile {
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        read_exact(buffer, offset, |buf, offset| self.read_at(buf, offset))
    }
}

impl RangeSource for Layered {
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        read_exact(buffer, offset, |buf, offset| self.layer.read_at(&self.below, buf, offset))
    }
}

impl OsFile {
    /// Returns the real file behind a part of a frame, if it is one.
    pub(crate) fn of(source: &dyn RangeSource) -> Option<&Self> {
        let source: &dyn Any = source;
        match source.downcast_ref::<File>() {
            Some(File(Kind::Os(file))) => Some(file),
            Some(_) => None,
            None => source.downcast_ref::<Self>(),
        }
    }
}

fn read_exact(
    buf: &mut [u8],
    offset: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<()> {
    let mut filled = 0;
    while filled < buf.len() {
        match read_at(&mut buf[filled..], offset + filled as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            got => filled += got,
        }
    }
    Ok(())
}
