//! The index of aborted transactions of a segment (kafka-storage 3.5).

use std::io;
use std::ops::Range;
use std::sync::Arc;

use env::{File, OpenOptions};
use replica::AbortedTransaction;

use crate::segment::Segment;
use crate::{Error, SegmentFile};

const SIZE: usize = 34;
const VERSION: i16 = 0;
/// The last stable offset of an entry that ends with a restored range, and not at its marker. Only
/// release 0.2.0 has written such entries.
const NO_MARKER: i64 = -1;
/// This many entries fill a page.
const READ_AT_ONCE: u64 = 120;

/// The bytes of one entry.
pub fn encode(entry: &AbortedTransaction) -> [u8; SIZE] {
    let mut bytes = [0; SIZE];
    bytes[..2].copy_from_slice(&VERSION.to_be_bytes());
    let fields =
        [entry.producer_id, entry.first_offset, entry.last_offset, entry.last_stable_offset];
    for (field, place) in fields.iter().zip(bytes[2..].as_chunks_mut().0) {
        *place = field.to_be_bytes();
    }
    bytes
}

fn decode_entry(bytes: &[u8; SIZE]) -> Option<AbortedTransaction> {
    let mut fields = bytes[2..].as_chunks().0.iter().map(|field| i64::from_be_bytes(*field));
    let entry = AbortedTransaction {
        producer_id: fields.next()?,
        first_offset: fields.next()?,
        last_offset: fields.next()?,
        last_stable_offset: fields.next()?,
    };
    // The marker comes after the first record; zeros are what a power loss may leave.
    let is_ordered = entry.first_offset < entry.last_offset
        || (entry.first_offset == entry.last_offset && entry.last_stable_offset == NO_MARKER);
    let valid = bytes[..2] == VERSION.to_be_bytes() && is_ordered;
    valid.then_some(entry)
}

/// Reads all entries. Fails at the first invalid one.
pub(crate) fn read(segment: &Arc<Segment>) -> Result<Vec<AbortedTransaction>, Error> {
    Reader::open(segment)?.map_or(Ok(Vec::new()), |reader| reader.entries(0..reader.count()))
}

/// Reads the entries before the first invalid or partial one.
pub(crate) fn read_valid_prefix(segment: &Segment) -> Result<Vec<AbortedTransaction>, Error> {
    if !segment.has_aborted() {
        return Ok(Vec::new());
    }
    let path = segment.path(SegmentFile::TxnIndex);
    let bytes = segment.home.checked(&path, segment.home.dir.files().read(&path))?;
    Ok(bytes.as_chunks::<SIZE>().0.iter().map_while(decode_entry).collect())
}

/// Whether the file has at least one entry, and ends with a whole one. Reads only its length.
pub(crate) fn has_whole_entries(segment: &Segment) -> Result<bool, Error> {
    if !segment.has_aborted() {
        return Ok(false);
    }
    let path = segment.path(SegmentFile::TxnIndex);
    let len = segment.home.checked(&path, segment.home.dir.files().metadata(&path))?.len;
    Ok(len > 0 && len.is_multiple_of(SIZE as u64))
}

/// Finds the transactions that have records in a range of offsets, from the segment on in which the
/// range begins. It reads what lies near the range, however long the indexes are.
pub(crate) fn aborted_in(
    segments: &[Arc<Segment>],
    offsets: Range<i64>,
) -> Result<Vec<AbortedTransaction>, Error> {
    let mut aborted = Vec::new();
    for segment in segments {
        let Some(reader) = Reader::open(segment)? else { continue };
        let first =
            if segment.base_offset < offsets.start { reader.near(offsets.start)? } else { 0 };
        for start in (first..reader.count()).step_by(READ_AT_ONCE as usize) {
            for entry in reader.entries(start..start + READ_AT_ONCE)? {
                if entry.last_offset >= offsets.start && entry.first_offset < offsets.end {
                    aborted.push(entry);
                }
                // All later transactions began at or after this offset.
                if entry.last_stable_offset >= offsets.end {
                    return Ok(aborted);
                }
            }
        }
    }
    Ok(aborted)
}

/// The open file. Its entries are in the order of their markers.
struct Reader<'a> {
    segment: &'a Segment,
    file: File,
    len: u64,
}

impl<'a> Reader<'a> {
    /// `None` if the segment has no such file.
    fn open(segment: &'a Segment) -> Result<Option<Self>, Error> {
        if !segment.has_aborted() {
            return Ok(None);
        }
        let opened = segment.open_to_read(SegmentFile::TxnIndex);
        let path = || segment.path(SegmentFile::TxnIndex);
        match opened.and_then(|file| Ok(Self { segment, len: file.len()?, file })) {
            Ok(reader) => Ok(Some(reader)),
            // The transaction index was deleted: the caller must retry with the current segments.
            Err(error) if error.kind() == io::ErrorKind::NotFound && segment.is_discarded() => {
                Err(Error::Closed { path: path() })
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Error::corrupt(
                path(),
                0,
                "the file is missing; restart the node to rebuild it",
            )),
            Err(error) => segment.home.checked(&path(), Err(error)),
        }
    }

    /// The number of entries. A partial entry counts, so that reading it fails.
    fn count(&self) -> u64 {
        self.len.div_ceil(SIZE as u64)
    }

    /// The number of an entry that is at most one read before the first marker at or above `offset`.
    fn near(&self, offset: i64) -> Result<u64, Error> {
        let (mut low, mut high) = (0, self.count());
        while high - low > READ_AT_ONCE {
            let middle = low + (high - low) / 2;
            match self.entries(middle..middle + 1)?.first() {
                Some(entry) if entry.last_offset < offset => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(low)
    }

    /// The entries with these numbers, as far as the file has them.
    fn entries(&self, numbers: Range<u64>) -> Result<Vec<AbortedTransaction>, Error> {
        let [start, end] = [numbers.start, numbers.end].map(|at| self.len.min(at * SIZE as u64));
        let path = || self.segment.path(SegmentFile::TxnIndex);
        let corrupt = |at| Error::corrupt(path(), start + at, "invalid transaction index entry");
        let mut bytes = vec![0; (end - start) as usize];
        match self.file.read_exact_at(&mut bytes, start) {
            Ok(()) => decode(&bytes).map_err(corrupt),
            // A truncation rewrote the file. This is not a disk failure.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(corrupt(0)),
            Err(error) => self.segment.home.checked(&path(), Err(error)),
        }
    }
}

/// The entries in the bytes of a file, or the position of the first invalid one.
pub fn decode(bytes: &[u8]) -> Result<Vec<AbortedTransaction>, u64> {
    let (entries, rest) = bytes.as_chunks::<SIZE>();
    let mut decoded = Vec::with_capacity(entries.len());
    for (index, entry) in entries.iter().enumerate() {
        decoded.push(decode_entry(entry).ok_or((index * SIZE) as u64)?);
    }
    if rest.is_empty() { Ok(decoded) } else { Err((entries.len() * SIZE) as u64) }
}

/// Adds an entry. Only the writer may call this.
///
/// # Errors
/// [`Error::NoSpace`]: nothing was added.
pub(crate) fn append(segment: &Arc<Segment>, entry: &AbortedTransaction) -> Result<(), Error> {
    let path = segment.io(SegmentFile::TxnIndex).path();
    let files = segment.home.dir.files();
    // A new file in the place of a lost one would hide the loss.
    let options = if segment.has_aborted() { OpenOptions::write() } else { OpenOptions::create() };
    let written = files.open(&path, options).and_then(|file| {
        let len = file.len()?;
        let end = len - len % SIZE as u64;
        file.write_all_at(&encode(entry), end).or_else(|error| {
            // Remove the partial entry.
            file.set_len(end)?;
            Err(error)
        })
    });
    segment.home.written_to(&path, written)?;
    segment.set_has_aborted(true);
    Ok(())
}

/// Replaces the file atomically and durably, while it is being read. `entries` is not empty.
pub(crate) fn replace(segment: &Arc<Segment>, entries: &[AbortedTransaction]) -> Result<(), Error> {
    let path = segment.path(SegmentFile::TxnIndex);
    let bytes: Vec<u8> = entries.iter().flat_map(encode).collect();
    segment.home.written_to(&path, segment.home.dir.files().write_atomically(&path, &bytes))?;
    segment.set_has_aborted(true);
    Ok(())
}

/// Replaces the file by one with these entries, or removes it if there are none.
pub(crate) fn rewrite(segment: &Arc<Segment>, entries: &[AbortedTransaction]) -> Result<(), Error> {
    let path = segment.io(SegmentFile::TxnIndex).path();
    let files = segment.home.dir.files();
    let bytes: Vec<u8> = entries.iter().flat_map(encode).collect();
    let result = if bytes.is_empty() {
        match files.remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    } else {
        files.open(&path, OpenOptions::truncate()).and_then(|file| file.write_all_at(&bytes, 0))
    };
    segment.home.checked(&path, result)?;
    segment.set_has_aborted(!entries.is_empty());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trip_in_kafkas_form() {
        let entry = AbortedTransaction {
            producer_id: 1,
            first_offset: 0x0203,
            last_offset: 0x0405,
            last_stable_offset: -1,
        };
        let bytes = encode(&entry);
        assert_eq!(bytes[..2], [0, 0]);
        assert_eq!(bytes[8..18], [0, 1, 0, 0, 0, 0, 0, 0, 2, 3]);
        assert_eq!(decode(&bytes), Ok(vec![entry]));
        assert_eq!(decode(&[]), Ok(vec![]));
    }

    #[test]
    fn what_does_not_fit_is_named_by_position() {
        let entry = AbortedTransaction {
            producer_id: 1,
            first_offset: 2,
            last_offset: 5,
            last_stable_offset: 2,
        };
        let mut bytes = [encode(&entry), encode(&entry)].concat();
        assert_eq!(decode(&bytes[..60]), Err(34));
        assert_eq!(decode(&[0; 34]), Err(0), "a hole");
        bytes[35] = 1;
        assert_eq!(decode(&bytes), Err(34));
    }
}
