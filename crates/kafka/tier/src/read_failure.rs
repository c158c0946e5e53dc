//! Tells Ottla's commands why remote records cannot be read. Kafka's Fetch has no error message, so
//! a request may ask for one in a tagged field, and the response has it under the same tag.

use bytes::Bytes;
use wire::TaggedFields;

/// Follows the tags of `wire::extension`.
const TAG: u32 = 10_105;

/// The tagged fields of a request (with an empty message) or of a response.
pub fn to_tags(message: &str) -> TaggedFields {
    let mut tags = TaggedFields::new();
    tags.push(TAG, Bytes::copy_from_slice(message.as_bytes()));
    tags
}

pub fn from_tags(tags: &TaggedFields) -> Option<String> {
    let (_, message) = tags.as_slice().iter().find(|(tag, _)| *tag == TAG)?;
    Some(String::from_utf8_lossy(message).into_owned())
}
