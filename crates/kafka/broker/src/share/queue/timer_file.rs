//! The file of a timer index: pages in slots of one size.
//!
//! The file is unlinked once it is open and never synced, since the index is rebuilt from the log.
//! Times and key hashes come from records that may be encrypted, so every page is encrypted with a
//! key that exists only in memory.

use std::io;
use std::path::Path;

use encryption::{KeyStream, SALT_BYTES, Secret};
use env::{Env, File, OpenOptions};
use records::crc32c;
use share::queue::{PAGE_TIMERS_MAX, Page, Record};
use wire::{DecodeError, Reader, Writer};

/// Offset, timestamp, due time, expiry, key hash, priority, and whether there is a key.
const TIMER_BYTES: usize = 5 * 8 + 2;
/// The number of timers, and the timers.
const BODY_BYTES: usize = 2 + PAGE_TIMERS_MAX * TIMER_BYTES;
/// The body's position in the key stream, its checksum, and the body.
const SLOT_BYTES: usize = 8 + 4 + BODY_BYTES;

pub(super) struct TimerFile {
    file: File,
    stream: KeyStream,
    /// No part of the key stream is used twice, although slots are.
    stream_position: u64,
}

impl TimerFile {
    pub(super) fn create(env: &Env, dir: &Path) -> io::Result<Self> {
        let path = dir.join(format!(".queue-timers-{:016x}", env.random().u64()));
        let file = env.files().open(&path, OpenOptions::create_private())?;
        env.files().remove_file(&path)?;
        let stream = Secret::ephemeral(env.random()).stream(&[0; SALT_BYTES]);
        Ok(Self { file, stream, stream_position: 0 })
    }

    pub(super) fn write(&mut self, page: &Page) -> io::Result<()> {
        let (mut body, position) = (encode(&page.timers), self.stream_position);
        self.stream_position += BODY_BYTES as u64;
        body.resize(BODY_BYTES, 0);
        self.stream.apply(position, &mut body);
        let slot =
            [&position.to_be_bytes()[..], &checksum(position, &body).to_be_bytes(), &body].concat();
        self.file.write_all_at(&slot, u64::from(page.slot) * SLOT_BYTES as u64)
    }

    pub(super) fn read(&self, slot: u32) -> io::Result<Page> {
        let mut bytes = vec![0; SLOT_BYTES];
        self.file.read_exact_at(&mut bytes, u64::from(slot) * SLOT_BYTES as u64)?;
        let mut reader = Reader::new(bytes.into());
        let position = reader.i64().map_err(io::Error::other)?.cast_unsigned();
        if reader.u32().map_err(io::Error::other)? != checksum(position, reader.unread()) {
            return Err(io::Error::other(format!("page {slot} has a wrong checksum")));
        }
        let mut body = reader.unread().to_vec();
        self.stream.apply(position, &mut body);
        Ok(Page { slot, timers: decode(Reader::new(body.into())).map_err(io::Error::other)? })
    }
}

fn checksum(position: u64, body: &[u8]) -> u32 {
    crc32c(&position.to_be_bytes()) ^ crc32c(body)
}

/// A record with a timer has a due time, and no invalid header.
fn encode(timers: &[(i64, Record)]) -> Vec<u8> {
    let mut writer = Writer::contiguous();
    writer.u16(timers.len() as u16);
    for (offset, record) in timers {
        writer.i64(*offset);
        writer.i64(record.timestamp);
        writer.i64(record.due_ms.unwrap_or(0));
        writer.i64(record.expires_ms.unwrap_or(i64::MAX));
        writer.bool(record.key_hash.is_some());
        writer.i64(record.key_hash.unwrap_or(0).cast_signed());
        writer.i8(record.priority.cast_signed());
    }
    writer.into_bytes().into()
}

fn decode(mut reader: Reader) -> Result<Vec<(i64, Record)>, DecodeError> {
    let count = reader.u16()?;
    let timer = |_| {
        let offset = reader.i64()?;
        let record = Record {
            timestamp: reader.i64()?,
            due_ms: Some(reader.i64()?),
            expires_ms: Some(reader.i64()?).filter(|ms| *ms < i64::MAX),
            key_hash: reader.bool()?.then_some(reader.i64()?.cast_unsigned()),
            priority: reader.i8()?.cast_unsigned(),
            ..Record::default()
        };
        Ok((offset, record))
    };
    (0..count).map(timer).collect()
}
