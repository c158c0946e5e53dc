//! Formats records of the coordinators' topics as one JSON object each, like Apache Kafka's
//! formatters.

use client_core::ConsumedRecord;
use wire::DecodeError;
use wire::shape::{Pair, key_json};
use wire::stored::{group, share, txn};

use crate::error::Error;
use crate::transactions::with_status_name;

/// The kind of records to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shown {
    /// Committed offsets.
    Offsets,
    /// The metadata of classic groups.
    Groups,
    /// The metadata of share groups.
    ShareGroups,
    /// The transaction log.
    Transactions,
    /// The state of share partitions.
    Shares,
}

impl Shown {
    /// Returns the known record types, and those to show. An empty list means all.
    fn table(self) -> (&'static [Pair], &'static [u16]) {
        match self {
            // The two types differ only in their names.
            Self::Offsets => (group::SHAPES, &[0, 1]),
            Self::Groups => (group::SHAPES, &[2]),
            Self::ShareGroups => (group::SHAPES, &[10, 11, 12, 13, 14, 15]),
            Self::Transactions => (txn::SHAPES, &[]),
            Self::Shares => (share::SHAPES, &[]),
        }
    }
}

/// Writes a record, or nothing if it has another type.
///
/// # Errors
/// The record is invalid.
pub(super) fn show(shown: Shown, record: &ConsumedRecord, out: &mut Vec<u8>) -> Result<(), Error> {
    let unreadable = |error: DecodeError| {
        let offset = record.offset;
        Error::Refused(format!("Could not read record at offset {offset} due to: {error}"))
    };
    let Some(key) = &record.key else { return Ok(()) };
    let (table, wanted) = shown.table();
    let Ok((pair, key)) = key_json(table, key).map_err(unreadable)? else { return Ok(()) };
    let kind = pair.record_type;
    if !wanted.is_empty() && !wanted.contains(&kind) {
        return Ok(());
    }
    let value = match &record.value {
        None => "null".to_owned(),
        Some(value) => {
            let (version, data) = pair.value_json(value).map_err(unreadable)?;
            let data = if shown == Shown::Transactions { with_status_name(data) } else { data };
            format!("{{\"version\":{version},\"data\":{data}}}")
        }
    };
    let text = format!("{{\"key\":{{\"type\":{kind},\"data\":{key}}},\"value\":{value}}}");
    out.extend_from_slice(text.as_bytes());
    Ok(())
}
