//! The metadata of committed offsets, when a restore or a mirror link copies them.
//!
//! A stream task commits named numbers in Base64. One of them is derived from the IDs of its
//! changelog topics, and copies of those topics have other IDs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The entry that identifies a task's changelog topics.
pub const CHANGELOGS: &str = "#changelogs";
/// The name of that entry in a copy.
pub const COPIED_CHANGELOGS: &str = "#copied-changelogs";

/// The version of Kafka Streams' `TopicPartitionMetadata` that has entries.
const VERSION: u8 = 2;
/// The version, the stream time and the number of entries.
const HEADER_BYTES: usize = 1 + 8 + 4;

/// Returns the metadata to commit with the copy of an offset. Only a stream task's is changed.
pub fn for_copy(metadata: &str) -> String {
    mark_as_copy(metadata).unwrap_or_else(|| metadata.to_owned())
}

fn mark_as_copy(metadata: &str) -> Option<String> {
    let bytes = STANDARD.decode(metadata).ok().filter(|it| it.first() == Some(&VERSION))?;
    let mut entries = bytes.get(HEADER_BYTES..)?;
    loop {
        let (length, rest) = entries.split_first_chunk()?;
        let (name, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        if name == CHANGELOGS.as_bytes() {
            let before = &bytes[..bytes.len() - entries.len()];
            let length = (COPIED_CHANGELOGS.len() as u32).to_be_bytes();
            let parts = [before, &length[..], COPIED_CHANGELOGS.as_bytes(), rest];
            return Some(STANDARD.encode(parts.concat()));
        }
        entries = rest.get(size_of::<i64>()..)?;
    }
}
