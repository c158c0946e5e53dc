//! The remote segments of all partitions, as a replay of `__remote_log_metadata` gives them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use records::crc32c;
use wire::{EncodeError, Reader, Uuid, Writer};

use crate::event::{encode_add, encode_claim};
use crate::owner::Claim;
use crate::{Error, Event, PartitionId, Segments};

/// Version 1 had a time for each partition, and no claim.
const SNAPSHOT_VERSION: i16 = 2;

/// How far one partition of the metadata topic has been replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The next offset.
    pub offset: i64,
    /// The leader epoch of the last record, -1 if there was none.
    pub epoch: i32,
}

/// The state of the metadata topic. Its size follows the live segments, not their history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Catalog {
    topic_id: Uuid,
    positions: BTreeMap<i32, Position>,
    /// Copied on write: a reader that holds one keeps a consistent state.
    partitions: BTreeMap<PartitionId, Arc<Segments>>,
    /// The claim that names the store, with its partition of the metadata topic.
    binding: Option<(i32, Claim)>,
}

impl Catalog {
    /// An empty catalog for the metadata topic with this ID.
    pub fn new(topic_id: Uuid) -> Self {
        Self { topic_id, ..Self::default() }
    }

    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    pub fn position(&self, source: i32) -> Position {
        self.positions.get(&source).copied().unwrap_or(Position { offset: 0, epoch: -1 })
    }

    pub fn set_position(&mut self, source: i32, position: Position) {
        self.positions.insert(source, position);
    }

    /// Forgets one partition of the metadata topic, whose log was truncated, to replay it again
    /// from `offset`.
    pub fn reset(&mut self, source: i32, offset: i64) {
        self.set_position(source, Position { offset, epoch: -1 });
        self.partitions.retain(|_, segments| segments.source != source);
        self.binding.take_if(|(bound_in, _)| *bound_in == source);
    }

    /// The claim that names the location of the store.
    pub fn binding(&self) -> Option<&Claim> {
        self.binding.as_ref().map(|(_, claim)| claim)
    }

    pub fn segments(&self, partition: PartitionId) -> Option<&Arc<Segments>> {
        self.partitions.get(&partition)
    }

    /// The partitions that have segments.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Arc<Segments>)> {
        self.partitions.iter().map(|(id, segments)| (*id, segments))
    }

    /// Applies an event from partition `source` of the metadata topic.
    pub fn apply(&mut self, source: i32, event: Event) {
        match event {
            Event::Add(segment) => {
                let segments = Arc::make_mut(self.partitions.entry(segment.partition).or_default());
                segments.source = source;
                segments.add(Arc::new(segment));
            }
            Event::Update(update) => {
                let Entry::Occupied(mut entry) = self.partitions.entry(update.partition) else {
                    return;
                };
                Arc::make_mut(entry.get_mut()).update(update);
                if entry.get().count() == 0 {
                    entry.remove();
                }
            }
            Event::Claim(claim) => {
                if claim.location.is_some() && (claim.is_adoption || self.binding.is_none()) {
                    self.binding = Some((source, claim));
                }
            }
        }
    }

    /// Returns a snapshot, from which a restart continues.
    pub fn encode(&self) -> Result<Vec<u8>, EncodeError> {
        let mut writer = Writer::contiguous();
        writer.i16(SNAPSHOT_VERSION);
        writer.uuid(self.topic_id);
        writer.u32(self.positions.len() as u32);
        for (source, position) in &self.positions {
            writer.i32(*source);
            writer.i64(position.offset);
            writer.i32(position.epoch);
        }
        writer.u32(self.partitions.len() as u32);
        for ((topic_id, index), segments) in &self.partitions {
            writer.uuid(*topic_id);
            writer.i32(*index);
            writer.i32(segments.source);
            writer.u32(segments.count() as u32);
            for segment in segments.iter() {
                writer.bytes(&encode_add(segment)?, true)?;
            }
        }
        writer.i32(self.binding.as_ref().map_or(-1, |(source, _)| *source));
        if let Some(claim) = self.binding() {
            writer.bytes(&encode_claim(claim)?, true)?;
        }
        let mut bytes = writer.into_bytes().to_vec();
        bytes.extend(crc32c(&bytes).to_be_bytes());
        Ok(bytes)
    }

    /// Reads a snapshot.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let checked = bytes.split_last_chunk::<4>();
        let checked = checked.filter(|(body, crc)| crc32c(body).to_be_bytes() == **crc);
        let (body, _) = checked.ok_or_else(|| Error::corrupt("wrong checksum"))?;
        let mut reader = Reader::new(Bytes::copy_from_slice(body));
        let version = reader.i16()?;
        if !(1..=SNAPSHOT_VERSION).contains(&version) {
            return Err(Error::Unsupported(format!("snapshot version {version}")));
        }
        let mut catalog = Self::new(reader.uuid()?);
        for _ in 0..reader.u32()? {
            let (source, offset, epoch) = (reader.i32()?, reader.i64()?, reader.i32()?);
            catalog.set_position(source, Position { offset, epoch });
        }
        let event = |reader: &mut Reader| {
            Event::decode(reader.bytes(true)?)?.ok_or_else(|| Error::corrupt("unexpected record"))
        };
        for _ in 0..reader.u32()? {
            let (_topic_id, _index, source) = (reader.uuid()?, reader.i32()?, reader.i32()?);
            if version == 1 {
                reader.i64()?;
            }
            for _ in 0..reader.u32()? {
                catalog.apply(source, event(&mut reader)?);
            }
        }
        if version > 1
            && let source @ 0.. = reader.i32()?
        {
            catalog.apply(source, event(&mut reader)?);
        }
        reader.finish()?;
        Ok(catalog)
    }
}
