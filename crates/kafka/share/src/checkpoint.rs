//! The compact state of a queue, as the share coordinator sees it.

use wire::extension::tag;
use wire::{Bytes, Reader, TaggedFields, Writer};

/// Replaces the stored ranges of a queue when they become too many. Later ranges apply on top of it.
///
/// Like a range, it only records progress above the start offset. So a broker that ignores it
/// repeats records, but loses none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Grows with each checkpoint, so that a delayed duplicate does not replace later ranges.
    pub generation: i64,
    /// The checkpoint is dropped when the start offset reaches this offset.
    pub end_offset: i64,
    /// Only the queue reads it.
    pub body: Bytes,
}

impl Checkpoint {
    /// The tagged fields of a message or a stored record with this checkpoint.
    pub fn to_tags(checkpoint: Option<&Self>) -> TaggedFields {
        let mut tags = TaggedFields::new();
        if let Some(checkpoint) = checkpoint {
            let mut writer = Writer::contiguous();
            writer.i64(checkpoint.generation);
            writer.i64(checkpoint.end_offset);
            writer.raw(&checkpoint.body);
            tags.push(tag::QUEUE_CHECKPOINT, writer.into_bytes());
        }
        tags
    }

    /// Copies the checkpoint, so that it does not keep the message's buffer alive.
    pub fn from_tags(tags: &TaggedFields) -> Option<Self> {
        let (_, bytes) = tags.as_slice().iter().find(|(tag, _)| *tag == tag::QUEUE_CHECKPOINT)?;
        let mut reader = Reader::new(bytes.clone());
        let (generation, end_offset) = (reader.i64().ok()?, reader.i64().ok()?);
        Some(Self { generation, end_offset, body: Bytes::copy_from_slice(reader.unread()) })
    }

    /// This checkpoint, unless the start offset has passed it.
    pub(crate) fn above(&self, start_offset: i64) -> Option<Self> {
        (self.end_offset > start_offset).then(|| self.clone())
    }
}
