//! Reads and writes files past the page cache. Where a file system has no direct I/O, or needs a
//! larger alignment, these functions transfer nothing, and the caller uses the page cache.

use std::io;
use std::ops::Range;
use std::path::Path;

use bytes::{Buf, Bytes, BytesMut};
use env::{Files, OpenOptions};

/// Direct I/O needs addresses, positions and lengths that are multiples of the device's block size.
const BLOCK: usize = 4_096;

/// Returns an empty buffer whose content [`write()`] can transfer.
pub(crate) fn buffer(capacity: usize) -> BytesMut {
    let mut buffer = BytesMut::with_capacity(capacity + BLOCK);
    let padding = buffer.as_ptr().addr().wrapping_neg() % BLOCK;
    buffer.resize(padding, 0);
    buffer.advance(padding);
    buffer
}

/// Writes the whole blocks at the front of `body`, and returns their size. They still need a sync.
pub(crate) fn write(files: &Files, path: &Path, position: u64, body: &[u8]) -> io::Result<usize> {
    let blocks = &body[..body.len() - body.len() % BLOCK];
    if blocks.is_empty() {
        return Ok(0);
    }
    let file = files.open(path, OpenOptions::write().direct());
    let written = if_supported(file.and_then(|file| file.write_all_at(blocks, position)))?;
    Ok(written.map_or(0, |()| blocks.len()))
}

/// Reads a range that lies within the file.
pub(crate) fn read(files: &Files, path: &Path, range: Range<u64>) -> io::Result<Option<Bytes>> {
    let start = range.start - range.start % BLOCK as u64;
    let wanted = (range.start - start) as usize..(range.end - start) as usize;
    let len = wanted.end.next_multiple_of(BLOCK);
    let mut blocks = buffer(len);
    blocks.resize(len, 0);
    let file = files.open(path, OpenOptions::read().direct());
    let count = if_supported(file.and_then(|file| file.read_at(&mut blocks, start)))?;
    Ok(count.is_some_and(|count| count >= wanted.end).then(|| blocks.freeze().slice(wanted)))
}

fn if_supported<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    use io::ErrorKind::{InvalidInput, Unsupported};
    match result {
        Err(error) if matches!(error.kind(), InvalidInput | Unsupported) => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use env::{Env, OsOptions, TempDir};

    use super::*;

    #[test]
    fn whole_blocks_of_a_buffer_need_no_fallback() {
        let (env, dir) = (Env::os(&OsOptions::default()).unwrap(), TempDir::new().unwrap());
        let (files, path) = (env.files(), dir.path().join("a"));
        let mut body = buffer(9_000);
        body.resize(9_000, 7);
        assert_eq!(body.as_ptr().addr() % BLOCK, 0);
        let is_supported = files.open(&path, OpenOptions::create().direct()).is_ok();
        assert_eq!(write(files, &path, 0, &body).unwrap(), if is_supported { 8_192 } else { 0 });
        let found = read(files, &path, 4_095..4_098).unwrap();
        assert_eq!(found, is_supported.then_some(Bytes::from_static(&[7; 3])));
    }
}
