//! Tagged fields that this release does not know.

use std::fmt;

use bytes::Bytes;

/// Tagged fields of a later release. They are kept unchanged, so that they are not lost when the
/// message is forwarded (KIP-482). An empty list needs only one null pointer.
#[derive(Clone, Default, PartialEq)]
pub struct TaggedFields(Option<Box<Unknown>>);

#[derive(Clone, PartialEq)]
struct Unknown {
    fields: Vec<(u32, Bytes)>,
}

impl TaggedFields {
    pub const fn new() -> Self {
        Self(None)
    }

    pub fn len(&self) -> usize {
        self.as_slice().len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the fields in the order of their tags.
    pub fn as_slice(&self) -> &[(u32, Bytes)] {
        self.0.as_ref().map_or(&[], |unknown| &unknown.fields)
    }

    pub fn has(&self, tag: u32) -> bool {
        self.as_slice().iter().any(|(present, _)| *present == tag)
    }

    /// Adds a field at the end. Its tag must be higher than the previous ones.
    pub fn push(&mut self, tag: u32, value: Bytes) {
        let unknown = self.0.get_or_insert_with(|| Box::new(Unknown { fields: Vec::new() }));
        unknown.fields.push((tag, value));
    }
}

impl fmt::Debug for TaggedFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.as_slice().iter().map(|(tag, value)| (tag, value))).finish()
    }
}
