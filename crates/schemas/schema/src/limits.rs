//! Resource limits for schemas and records.
//!
//! They are far above realistic sizes; exceeding one is an [`Error::TooLarge`].

use crate::{Error, ReferencedSchema};

/// The maximum size in bytes of one schema's text. A record of `_schemas` is 1 MiB unless a topic
/// setting raises the limit.
pub const MAX_SCHEMA_BYTES: usize = 4 << 20;

/// The maximum number of direct and transitive references of one schema.
pub const MAX_REFERENCES: usize = 1_000;

/// The maximum size in bytes of all schemas that one schema refers to.
pub const MAX_REFERENCE_BYTES: usize = 16 << 20;

/// The maximum nesting depth in a schema, in its canonical form, and in a record as JSON. Recursion
/// goes as deep, which fits a stack of 2 MiB.
pub const MAX_NESTING: usize = 200;

/// The maximum nesting depth of JSON schemas, whether in the text or through references, for a
/// schema, for a comparison, and for one value of a record.
pub const MAX_SCHEMA_LEVELS: usize = 100;

/// The maximum nesting depth of a binary record.
pub const MAX_RECORD_LEVELS: usize = 100;

/// The maximum size in bytes of one record as JSON, as text or as it is written.
pub const MAX_RECORD_BYTES: usize = 64 << 20;

/// The maximum estimated memory, in bytes, for decoding one record to a Rust value.
pub const MAX_DECODED_BYTES: usize = 256 << 20;

/// The maximum number of incompatibilities that one comparison reports.
pub const MAX_REASONS: usize = 1_000;

/// The maximum number of steps of one comparison or check whose cost grows faster than the schema:
/// about 100 ms.
pub const MAX_STEPS: usize = 1_000_000;

/// Bytes of a generated example after which optional values are omitted.
pub const EXAMPLE_BYTES: usize = 16 << 10;

pub(crate) fn check_references(references: &[ReferencedSchema<'_>]) -> Result<(), Error> {
    if references.len() > MAX_REFERENCES {
        return Err(Error::TooLarge { what: "schema references", limit: MAX_REFERENCES });
    }
    let bytes: usize = references.iter().map(|reference| reference.schema.len()).sum();
    if bytes > MAX_REFERENCE_BYTES {
        let what = "bytes of referenced schemas";
        return Err(Error::TooLarge { what, limit: MAX_REFERENCE_BYTES });
    }
    Ok(())
}
