//! The records of a request, packed into buffers. They take no more memory than their JSON does,
//! however small they are.

use std::collections::VecDeque;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::error::Error;

/// A chunk ends with the record that reaches this size.
const CHUNK_BYTES: usize = 256 << 10;
const HAS_PARTITION: u8 = 1;
const HAS_KEY: u8 = 2;
const HAS_VALUE: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record<'a> {
    pub(super) partition: Option<i32>,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
}

/// Appends what a key or a value becomes.
pub(super) type Encode<'a> = &'a dyn Fn(&[u8], &mut Vec<u8>) -> Result<(), Error>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pushed {
    IntoOpenChunk,
    FilledChunk,
}

/// A queue of chunks, so that memory is freed while they are read.
#[derive(Debug, Default)]
pub(super) struct Spool {
    chunks: VecDeque<Chunk>,
    count: usize,
    /// The flags of all records.
    flags: u8,
}

/// Each record is a byte of flags, and then its partition, key and value if it has them. A key or
/// value follows its length.
#[derive(Debug, Default)]
pub(super) struct Chunk(Vec<u8>);

impl Spool {
    /// The number of records that were pushed.
    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn has_keys(&self) -> bool {
        self.flags & HAS_KEY != 0
    }

    pub(super) fn has_values(&self) -> bool {
        self.flags & HAS_VALUE != 0
    }

    /// The memory of its chunks.
    pub(super) fn bytes(&self) -> usize {
        self.chunks.iter().map(|Chunk(bytes)| bytes.capacity()).sum()
    }

    pub(super) fn pop(&mut self) -> Option<Chunk> {
        self.chunks.pop_front()
    }

    /// Adds a record. After an error, the spool must not be read.
    pub(super) fn push(
        &mut self,
        record: Record<'_>,
        encode_key: Encode<'_>,
        encode_value: Encode<'_>,
    ) -> Result<Pushed, Error> {
        let Record { partition, key, value } = record;
        let flag = |is_there: bool, flag: u8| if is_there { flag } else { 0 };
        let flags = flag(partition.is_some(), HAS_PARTITION)
            | flag(key.is_some(), HAS_KEY)
            | flag(value.is_some(), HAS_VALUE);
        self.flags |= flags;
        self.count += 1;
        let Chunk(mut out) =
            self.chunks.pop_back_if(|Chunk(last)| last.len() < CHUNK_BYTES).unwrap_or_default();
        out.push(flags);
        if let Some(partition) = partition {
            out.extend_from_slice(&partition.to_le_bytes());
        }
        for (data, encode) in [(key, encode_key), (value, encode_value)] {
            let Some(data) = data else { continue };
            out.extend_from_slice(&[0; 4]);
            let start = out.len();
            encode(data, &mut out)?;
            let len = u32::try_from(out.len() - start);
            let len = len.map_err(|_| Error::new(413, "a record is larger than 4 GiB"))?;
            out[start - 4..start].copy_from_slice(&len.to_le_bytes());
        }
        let is_full = out.len() >= CHUNK_BYTES;
        if is_full {
            out.shrink_to_fit();
        }
        self.chunks.push_back(Chunk(out));
        Ok(if is_full { Pushed::FilledChunk } else { Pushed::IntoOpenChunk })
    }
}

impl Chunk {
    pub(super) fn records(&self) -> impl Iterator<Item = Record<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let flags = *rest.split_off_first()?;
            let has = |flag: u8| flags & flag != 0;
            let partition = if has(HAS_PARTITION) { take_word(&mut rest) } else { None };
            let key = if has(HAS_KEY) { take_data(&mut rest) } else { None };
            let value = if has(HAS_VALUE) { take_data(&mut rest) } else { None };
            Some(Record { partition: partition.map(i32::from_le_bytes), key, value })
        })
    }
}

fn take_word(rest: &mut &[u8]) -> Option<[u8; 4]> {
    rest.split_off(..4)?.try_into().ok()
}

fn take_data<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = u32::from_le_bytes(take_word(rest)?);
    rest.split_off(..len as usize)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord<'a> {
    #[serde(default, borrow)]
    key: Option<&'a RawValue>,
    #[serde(default, borrow)]
    value: Option<&'a RawValue>,
    #[serde(default)]
    partition: Option<i32>,
}

/// Reads the list `records` of a request. Keys and values stay JSON texts.
impl<'de> Deserialize<'de> for Spool {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(ListVisitor)
    }
}

struct ListVisitor;

impl<'de> Visitor<'de> for ListVisitor {
    type Value = Spool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Spool, A::Error> {
        let mut spool = Spool::default();
        while let Some(new) = list.next_element::<NewRecord<'de>>()? {
            let record = Record {
                partition: new.partition,
                key: new.key.map(|json| json.get().as_bytes()),
                value: new.value.map(|json| json.get().as_bytes()),
            };
            spool.push(record, &copy, &copy).map_err(serde::de::Error::custom)?;
        }
        Ok(spool)
    }
}

fn copy(data: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
    out.extend_from_slice(data);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_come_back_and_take_less_than_their_json() {
        let texts = ["{}", r#"{"key":1}"#, r#"{"key":null,"value":[ 2],"partition":-3}"#];
        let expected = [
            Record { partition: None, key: None, value: None },
            Record { partition: None, key: Some(&b"1"[..]), value: None },
            Record { partition: Some(-3), key: None, value: Some(&b"[ 2]"[..]) },
        ];
        let json = format!("[{}]", vec![texts.join(","); 30_000].join(","));
        let mut spool: Spool = serde_json::from_str(&json).unwrap();
        assert!(spool.has_keys() && spool.has_values() && spool.bytes() < json.len());
        let chunks: Vec<Chunk> = std::iter::from_fn(|| spool.pop()).collect();
        assert_eq!((spool.count(), chunks.len()), (90_000, 3));
        let records = chunks.iter().flat_map(|chunk| chunk.records());
        assert!(records.eq(expected.into_iter().cycle().take(90_000)));
    }
}
