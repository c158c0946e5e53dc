//! What a table records about its entries, in the same atomic write.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

use crate::epochs::Extent;

/// Version 1 has no extents.
const VERSION: u8 = 2;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// By partition: the entries reflect all records of the changelog before this offset. Only a
    /// global store has more than one.
    pub(super) offsets: BTreeMap<i32, i64>,
    /// By partition: the records that the entries may reflect. They can go beyond the offset.
    pub(super) extents: BTreeMap<i32, Extent>,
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
        bytes.put_u32(self.extents.len() as u32);
        for (partition, extent) in &self.extents {
            bytes.put_i32(*partition);
            bytes.put_i32(extent.epoch);
            bytes.put_i64(extent.end);
        }
        bytes.put_i64(self.written_ms);
        bytes.put_u32(self.origin.len() as u32);
        bytes.extend_from_slice(&self.origin);
        bytes.extend_from_slice(&self.floor);
        bytes.into()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let version = bytes.try_get_u8().ok().filter(|it| (1..=VERSION).contains(it))?;
        let offsets = (0..bytes.try_get_u32().ok()?)
            .map(|_| Some((bytes.try_get_i32().ok()?, bytes.try_get_i64().ok()?)))
            .collect::<Option<_>>()?;
        let count = if version == 1 { 0 } else { bytes.try_get_u32().ok()? };
        let extent = |_| {
            let (partition, epoch) = (bytes.try_get_i32().ok()?, bytes.try_get_i32().ok()?);
            Some((partition, Extent { epoch, end: bytes.try_get_i64().ok()? }))
        };
        let extents = (0..count).map(extent).collect::<Option<_>>()?;
        let written_ms = bytes.try_get_i64().ok()?;
        let length = bytes.try_get_u32().ok()? as usize;
        let (origin, floor) = bytes.split_at_checked(length)?;
        let (origin, floor) = (Bytes::copy_from_slice(origin), Bytes::copy_from_slice(floor));
        Some(Self { offsets, extents, written_ms, origin, floor })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_are_read() {
        let old = b"\x01\0\0\0\x01\0\0\0\x03\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x09\0\0\0\x02idlow";
        let mut expected = Checkpoint {
            offsets: [(3, 7)].into(),
            extents: BTreeMap::new(),
            written_ms: 9,
            origin: "id".into(),
            floor: "low".into(),
        };
        assert_eq!(Checkpoint::decode(old).as_ref(), Some(&expected));
        expected.extents.insert(3, Extent { epoch: 2, end: 8 });
        assert_eq!(Checkpoint::decode(&expected.encode()), Some(expected));
    }
}
