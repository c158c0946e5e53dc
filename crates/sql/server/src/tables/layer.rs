//! The records that statements have decided and not yet written, of any size.
//!
//! Each statement fills a layer of its own, so its query does not see them, and a failure leaves nothing.
//! A transaction block stacks the layers of its statements. A layer does not change while it is shared.

use std::sync::Arc;

use bytes::Bytes;
use sql::InputRecord;

use super::Identity;
use super::entry::{
    Kind, Version, corrupt, put_bytes, put_envelope, put_number, take_bytes, take_number,
};
use super::log::record_bytes;
use super::map::{Cursor, Map};
use crate::error::Result;

const CHUNK_RECORDS_MAX: usize = 1_024;
const CHUNK_BYTES_MAX: usize = 1 << 20;

/// The partition and the offset of a committed row.
pub(super) type Place = (i32, i64);

/// The last record of a key. Its offset is its position in the transaction.
pub(super) struct Staged {
    pub(super) record: InputRecord,
    /// The row that the transaction's first write of the key has replaced.
    pub(super) base: Option<Place>,
    /// In an UPDATE: it has read the row with this key.
    pub(super) is_updated: bool,
    /// In an UPDATE: the key's text, while another row has it that may yet be updated.
    pub(super) collision: Option<String>,
}

pub(super) struct Layer {
    /// By identity. The rows of an append-only table have their positions instead.
    map: Map,
    topic: Arc<str>,
    /// The position of its first record.
    pub(super) first: i64,
    buffer: Vec<u8>,
}

/// The last record of each key in a stack of layers.
pub(crate) struct LayerCursor {
    /// The oldest first.
    layers: Vec<Arc<Layer>>,
    index: usize,
    cursor: Option<Cursor>,
}

impl Staged {
    /// Whether the commit writes it. A row that the transaction has added and deleted leaves no record.
    pub(super) fn is_written(&self) -> bool {
        self.record.value.is_some() || self.base.is_some()
    }

    fn decode(mut bytes: &[u8], topic: &Arc<str>) -> Option<Self> {
        let flags = take_number(&mut bytes)?;
        let mut base = None;
        if flags & 2 != 0 {
            base = Some((take_number(&mut bytes)? as i32, take_number(&mut bytes)?.cast_signed()));
        }
        let mut collision = None;
        if flags & 4 != 0 {
            collision = Some(str::from_utf8(take_bytes(&mut bytes)?).ok()?.to_owned());
        }
        let record = Version::take(&mut bytes)?.record(topic)?;
        Some(Self { record, base, is_updated: flags & 1 != 0, collision })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let Self { record, base, is_updated, collision } = self;
        let flags = [*is_updated, base.is_some(), collision.is_some()].map(u64::from);
        put_number(flags[0] | flags[1] << 1 | flags[2] << 2, out);
        if let Some((partition, offset)) = base {
            put_number(*partition as u64, out);
            put_number(offset.cast_unsigned(), out);
        }
        if let Some(text) = collision {
            put_bytes(text.as_bytes(), out);
        }
        let mut envelope = Vec::new();
        let headers = record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
        put_envelope(record.key.as_deref(), headers, &mut envelope);
        let version = Version {
            kind: if record.value.is_some() { Kind::Raw } else { Kind::Deleted },
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            envelope: &envelope,
            payload: record.value.as_deref().unwrap_or_default(),
        };
        version.put(out);
    }
}

impl Layer {
    pub(super) fn new(map: Map, topic: &Arc<str>, first: i64) -> Self {
        Self { map, topic: Arc::clone(topic), first, buffer: Vec::new() }
    }

    pub(super) fn get(&self, identity: &[u8]) -> Result<Option<Staged>> {
        let Some(bytes) = self.map.get(identity)? else { return Ok(None) };
        Staged::decode(&bytes, &self.topic).map(Some).ok_or_else(corrupt)
    }

    pub(super) fn has(&self, identity: &[u8]) -> Result<bool> {
        Ok(self.map.get(identity)?.is_some())
    }

    pub(super) fn put(&mut self, identity: &[u8], staged: &Staged) {
        self.buffer.clear();
        staged.encode(&mut self.buffer);
        self.map.put(identity, Some(&self.buffer));
    }

    /// Follows some writes. Cancel safe.
    pub(super) async fn make_room(&mut self) -> Result<()> {
        self.map.make_room(&Bytes::new).await
    }

    /// Returns its memory, or `None` if it has outgrown that.
    pub(super) fn bytes_in_memory(&self) -> Option<usize> {
        let cache = self.map.cache();
        (!cache.has_files()).then(|| cache.buffered_bytes())
    }

    /// Takes the records of the next layer.
    pub(super) fn absorb(&mut self, later: &Self) -> Result<()> {
        let copied = later.map.cursor().visit(|identity, bytes| {
            self.map.put(identity, Some(bytes));
            Ok(true)
        });
        copied.map(drop)
    }
}

/// Returns the last record of a key in a stack of layers.
pub(super) fn find(layers: &[Arc<Layer>], identity: &[u8]) -> Result<Option<Staged>> {
    for layer in layers.iter().rev() {
        if let Some(staged) = layer.get(identity)? {
            return Ok(Some(staged));
        }
    }
    Ok(None)
}

pub(super) fn has(layers: &[Arc<Layer>], identity: &[u8]) -> Result<bool> {
    for layer in layers {
        if layer.has(identity)? {
            return Ok(true);
        }
    }
    Ok(false)
}

impl LayerCursor {
    pub(super) fn new(layers: Vec<Arc<Layer>>) -> Self {
        Self { layers, index: 0, cursor: None }
    }

    /// Returns `None` at the end. A chunk may be empty.
    pub(super) fn next(&mut self) -> Result<Option<Vec<(Identity, Staged)>>> {
        let Some((layer, later)) = self.layers[self.index..].split_first() else { return Ok(None) };
        let mut chunk = Vec::new();
        let mut count = 0;
        let mut bytes = 0;
        let cursor = self.cursor.get_or_insert_with(|| layer.map.cursor());
        let has_more = cursor.visit(|identity, entry| {
            if !has(later, identity)? {
                let staged = Staged::decode(entry, &layer.topic).ok_or_else(corrupt)?;
                bytes += record_bytes(&staged.record);
                chunk.push((identity.to_vec(), staged));
            }
            count += 1;
            Ok(count < CHUNK_RECORDS_MAX && bytes < CHUNK_BYTES_MAX)
        })?;
        if !has_more {
            self.cursor = None;
            self.index += 1;
        }
        Ok(Some(chunk))
    }
}
