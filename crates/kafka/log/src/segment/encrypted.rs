//! The segments of an encrypted log. Their indexes hold only numbers, and are not encrypted.
//!
//! A [`FileCipher`] continues only its own last write. So where a plain log writes at positions that
//! may have been used, after a restart, a truncation or a failed write, an encrypted one rolls.

use std::io;
use std::sync::Arc;

use encryption::FileCipher;
use env::{File, OpenOptions};

use crate::segment::Segment;
use crate::{Error, SegmentFile};

const COPY_BYTES: u64 = 1 << 20;

impl Segment {
    /// Wraps a handle of the `.log` file to expose its plaintext batches.
    pub(crate) fn content_of(&self, stored: File) -> File {
        match &*self.cipher.load() {
            Some(cipher) => cipher.over(stored),
            None => stored,
        }
    }

    pub(crate) fn can_append(&self) -> bool {
        self.cipher.load().as_ref().is_none_or(|cipher| cipher.can_write_at(self.size().into()))
    }

    /// Overwrites corrupt bytes.
    pub(crate) fn patch(self: &Arc<Self>, position: u64, bytes: &[u8]) -> Result<(), Error> {
        if let Some(cipher) = self.home.new_cipher() {
            return self.rewrite_with(&cipher, position, bytes);
        }
        self.log().write_all_at(bytes, position)?;
        self.log().begin_writeback(position, bytes.len() as u64)
    }

    /// Replaces the file of a closed segment by one under a new key stream, with `patch` at
    /// `position`: nothing proves that these are the bytes that were there. Blocks on disk I/O.
    fn rewrite_with(
        self: &Arc<Self>,
        cipher: &Arc<FileCipher>,
        position: u64,
        patch: &[u8],
    ) -> Result<(), Error> {
        let (files, path) = (self.home.dir.files(), self.path(SegmentFile::Log));
        let from = self.log().shared()?;
        // After a crash, the next start removes the temporary file.
        let temporary = path.with_added_extension("tmp");
        let replaced = files.open(&temporary, OpenOptions::truncate()).and_then(|to| {
            let to = cipher.over(to);
            copy(&from, &to, 0, position)?;
            to.write_all_at(patch, position)?;
            copy(&from, &to, position + patch.len() as u64, from.len()?)?;
            to.sync_all()?;
            // A reader may still have the segment as it was before its indexes were rebuilt.
            let all = std::iter::successors(Some(self), |segment| segment.before.as_ref());
            let _no_opening: Vec<_> = all.clone().map(|segment| segment.stage()).collect();
            files.rename(&temporary, &path)?;
            for segment in all {
                segment.cipher.store(Some(Arc::clone(cipher)));
                segment.log.close();
            }
            Ok(())
        });
        if replaced.is_err() {
            _ = files.remove_file(&temporary);
        }
        self.home.written_to(&path, replaced)
    }
}

fn copy(from: &File, to: &File, start: u64, end: u64) -> io::Result<()> {
    let mut buffer = vec![0; end.saturating_sub(start).min(COPY_BYTES) as usize];
    for position in (start..end).step_by(COPY_BYTES as usize) {
        let piece = &mut buffer[..(end - position).min(COPY_BYTES) as usize];
        from.read_exact_at(piece, position)?;
        to.write_all_at(piece, position)?;
    }
    Ok(())
}
