//! What a table records about its entries, in the same atomic write.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

const VERSION: u8 = 1;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// By partition: the entries reflect all records of the changelog before this offset. Only a
    /// global store has more than one.
    pub(super) offsets: BTreeMap<i32, i64>,
    /// The wall time of the write, in ms since the Unix epoch.
    pub(super) written_ms: i64,
    /// The kind of the store and the id of its changelog. Entries of another origin are not used.
    pub(super) origin: Bytes,
    /// Keys below this have expired.
    pub(super) floor: Bytes,
}

impl Checkpoint {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = vec![VERSION];
        bytes.put_u32(self.offsets.len() as u32);
        for (partition, offset) in &self.offsets {
            bytes.put_i32(*partition);
            bytes.put_i64(*offset);
        }
        bytes.put_i64(self.written_ms);
        bytes.put_u32(self.origin.len() as u32);
        bytes.extend_from_slice(&self.origin);
        bytes.extend_from_slice(&self.floor);
        bytes.into()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        bytes.try_get_u8().ok().filter(|version| *version == VERSION)?;
        let offsets = (0..bytes.try_get_u32().ok()?)
            .map(|_| Some((bytes.try_get_i32().ok()?, bytes.try_get_i64().ok()?)))
            .collect::<Option<_>>()?;
        let written_ms = bytes.try_get_i64().ok()?;
        let length = bytes.try_get_u32().ok()? as usize;
        let (origin, floor) = bytes.split_at_checked(length)?;
        let (origin, floor) = (Bytes::copy_from_slice(origin), Bytes::copy_from_slice(floor));
        Some(Self { offsets, written_ms, origin, floor })
    }
}
