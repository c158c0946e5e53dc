//! An encrypted file: a header, then the content in AES-256-CTR at unchanged positions.
//!
//! The header is this record twice, so that one damaged byte does not lose the file:
//!
//! | Bytes | Field |
//! |---|---|
//! | 8 | `OTTLAENC` |
//! | 4 | The format, 1 |
//! | 16 | The ID of the data key |
//! | 32 | The salt |
//! | 4 | CRC-32C of the above |
//!
//! A file without content has no header. It is written with the first content and lies in one
//! sector, so after a power loss it is whole, or nothing of the file was ever synced.

use std::io::{self, IoSlice};
use std::sync::Arc;

use env::{File, FileLayer, Random};
use parking_lot::{Mutex, MutexGuard};
use records::crc32c;

use crate::key::{ID_BYTES, KeyStream, SALT_BYTES, Secret};

pub const HEADER_BYTES: u64 = 2 * RECORD_BYTES as u64;
const RECORD_BYTES: usize = 64;
const MAGIC: &[u8; 8] = b"OTTLAENC";
const FORMAT: [u8; 4] = 1_u32.to_be_bytes();

/// The payload of an I/O error which means neither a failed disk nor corrupt content.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum Undecryptable {
    #[error("the file was encrypted with another data key")]
    OtherKey,
    #[error("the file has an encryption format that needs a newer version of Ottla")]
    OtherFormat,
    #[error("the file has no valid encryption header")]
    NoHeader,
}

/// Whether a file begins with the header of an encrypted one.
///
/// # Errors
/// It cannot be read.
pub fn is_encrypted(file: &File) -> io::Result<bool> {
    let header = read_header(file)?;
    Ok(header.is_some_and(|header| records_of(&header).iter().any(|it| it.starts_with(MAGIC))))
}

fn read_header(file: &File) -> io::Result<Option<[u8; HEADER_BYTES as usize]>> {
    let mut header = [0; HEADER_BYTES as usize];
    match file.read_exact_at(&mut header, 0) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        read => read.map(|()| Some(header)),
    }
}

fn records_of(header: &[u8]) -> &[[u8; RECORD_BYTES]] {
    header.as_chunks().0
}

/// The encryption of one file, for all of its handles.
///
/// A write at position 0 draws a new salt, and so replaces the content. Any other write must
/// continue the last one of this value, whether that succeeded or not. So a file that was cut, that
/// a failed write has touched, or that another process wrote, cannot be continued.
#[derive(Debug)]
pub struct FileCipher {
    secret: Secret,
    random: Random,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` until the header was read or written.
    stream: Option<Arc<KeyStream>>,
    /// The first unused position of a key stream that this value began.
    unused: Option<u64>,
}

impl FileCipher {
    pub fn new(secret: Secret, random: &Random) -> Arc<Self> {
        Arc::new(Self { secret, random: random.clone(), state: Mutex::default() })
    }

    /// Returns the content of a handle of the file.
    pub fn over(self: &Arc<Self>, file: File) -> File {
        file.layered(Arc::<Self>::clone(self))
    }

    /// Whether a write at this position would be accepted.
    pub fn can_write_at(&self, position: u64) -> bool {
        position == 0 || self.state().unused == Some(position)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// `None` if the header never reached the disk.
    fn stream(&self, below: &File) -> io::Result<Option<Arc<KeyStream>>> {
        let mut state = self.state();
        if state.stream.is_none()
            && let Some(header) = read_header(below)?
        {
            let salt = self.salt_of(&header).map_err(io::Error::other)?;
            state.stream = salt.map(|salt| Arc::new(self.secret.stream(&salt)));
        }
        Ok(state.stream.clone())
    }

    fn salt_of(&self, header: &[u8]) -> Result<Option<[u8; SALT_BYTES]>, Undecryptable> {
        let records = records_of(header);
        let valid = records.iter().find_map(|record| {
            let (fields, crc) = record.split_last_chunk::<4>()?;
            fields.strip_prefix(MAGIC).filter(|_| crc32c(fields) == u32::from_be_bytes(*crc))
        });
        let Some(fields) = valid else {
            let is_unwritten = records.contains(&[0; RECORD_BYTES]);
            return if is_unwritten { Ok(None) } else { Err(Undecryptable::NoHeader) };
        };
        let fields = fields.strip_prefix(&FORMAT).ok_or(Undecryptable::OtherFormat)?;
        let salt = fields.strip_prefix(&self.secret.id()).ok_or(Undecryptable::OtherKey)?;
        salt.try_into().map(Some).map_err(|_| Undecryptable::NoHeader)
    }

    /// Takes `len` positions of the key stream for good. A new stream puts its header into `out`.
    fn take(&self, position: u64, len: usize, out: &mut Vec<u8>) -> io::Result<Arc<KeyStream>> {
        let mut state = self.state();
        let stream = match &state.stream {
            _ if position == 0 => {
                let mut salt = [0; SALT_BYTES];
                self.random.fill(&mut salt);
                out.extend(record(&self.secret.id(), &salt).repeat(2));
                Arc::new(self.secret.stream(&salt))
            }
            Some(stream) if state.unused == Some(position) => Arc::clone(stream),
            _ => {
                let reason = format!("a write at byte {position} could reuse a key stream");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            }
        };
        *state = State { stream: Some(Arc::clone(&stream)), unused: Some(position + len as u64) };
        Ok(stream)
    }
}

fn record(id: &[u8; ID_BYTES], salt: &[u8; SALT_BYTES]) -> Vec<u8> {
    let mut record = [&MAGIC[..], &FORMAT, id, salt].concat();
    record.extend(crc32c(&record).to_be_bytes());
    record
}

impl FileLayer for FileCipher {
    fn header_len(&self) -> u64 {
        HEADER_BYTES
    }

    fn read_at(&self, below: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let len = below.read_at(buf, offset.saturating_add(HEADER_BYTES))?;
        match self.stream(below)? {
            Some(stream) => stream.apply(offset, &mut buf[..len]),
            // As a plain file reads whose first sectors were lost.
            None => buf[..len].fill(0),
        }
        Ok(len)
    }

    fn write_vectored_at(
        &self,
        below: &File,
        pieces: &[IoSlice<'_>],
        offset: u64,
    ) -> io::Result<()> {
        let len: usize = pieces.iter().map(|piece| piece.len()).sum();
        if len == 0 {
            return Ok(());
        }
        let mut out = Vec::with_capacity(HEADER_BYTES as usize + len);
        let stream = self.take(offset, len, &mut out)?;
        let header_len = out.len();
        pieces.iter().for_each(|piece| out.extend_from_slice(piece));
        stream.apply(offset, &mut out[header_len..]);
        below.write_all_at(&out, offset + HEADER_BYTES - header_len as u64)
    }

    fn set_len(&self, below: &File, len: u64) -> io::Result<()> {
        below.set_len(if len == 0 { 0 } else { len.saturating_add(HEADER_BYTES) })
    }
}
