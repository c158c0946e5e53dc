//! Tells Ottla's commands why remote records cannot be read. Kafka's Fetch has no error message, so
//! a request may ask for one in a tagged field, and the response has it under the same tag.

use bytes::Bytes;
use wire::TaggedFields;
use wire::extension::tag::READ_FAILURE;

/// The tagged fields of a request (with an empty message) or of a response.
pub fn to_tags(message: &str) -> TaggedFields {
    let mut tags = TaggedFields::new();
    tags.push(READ_FAILURE, Bytes::copy_from_slice(message.as_bytes()));
    tags
}

pub fn from_tags(tags: &TaggedFields) -> Option<String> {
    let (_, message) = tags.as_slice().iter().find(|(tag, _)| *tag == READ_FAILURE)?;
    Some(String::from_utf8_lossy(message).into_owned())
}
