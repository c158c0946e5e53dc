//! The bytes of an entry in a table's store: its key's last record in each partition, which is nearly
//! always one. No I/O.
//!
//! Numbers are varints. An envelope has a record's key and headers. A row has its values in the
//! encoding of [`binary`], each after its length, so that a scan passes the others unread.

use std::sync::Arc;

use bytes::Bytes;
use sql::InputRecord;
use sql::table::Shape;
use sql_scalar::Error;
use sql_types::{Value, binary};

use crate::error::ApiError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Deleted,
    /// The payload is the decoded row.
    Row,
    /// The payload is the record's value, which each query decodes for itself.
    Raw,
    /// The same, for a change event that lacks values which only earlier records have.
    Partial,
}

/// One record of a key.
#[derive(Clone, Copy)]
pub(super) struct Version<'a> {
    pub(super) kind: Kind,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    /// Empty if the record's key is not kept.
    pub(super) envelope: &'a [u8],
    pub(super) payload: &'a [u8],
}

/// The record that counts for a key.
pub(super) struct Newest<'a> {
    pub(super) version: Version<'a>,
    /// A row that it replaces in another partition.
    pub(super) hidden: Option<Version<'a>>,
}

#[cold]
pub(super) fn corrupt() -> ApiError {
    Error::new("XX001", "a stored row of the table is corrupt").into()
}

pub(super) fn put_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
pub(super) fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

pub(super) fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_number(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

#[inline]
pub(super) fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(bytes)?).ok()?;
    bytes.split_off(..length)
}

fn put_nullable(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    put_number(bytes.map_or(0, |bytes| bytes.len() as u64 + 1), out);
    out.extend_from_slice(bytes.unwrap_or_default());
}

fn take_nullable(bytes: &mut &[u8]) -> Option<Option<Bytes>> {
    let Some(length) = take_number(bytes)?.checked_sub(1) else { return Some(None) };
    Some(Some(Bytes::copy_from_slice(bytes.split_off(..usize::try_from(length).ok()?)?)))
}

pub(super) fn put_envelope<'a>(
    key: Option<&[u8]>,
    headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>,
    out: &mut Vec<u8>,
) {
    put_nullable(key, out);
    for (name, value) in headers {
        put_bytes(name.as_bytes(), out);
        put_nullable(value, out);
    }
}

/// Appends a row. An [unchanged](Value::unchanged) value is taken from the payload `before`.
pub(super) fn put_row(row: &[Value], mut before: &[u8], out: &mut Vec<u8>) {
    for value in row {
        let old = take_bytes(&mut before);
        if let Some(old) = old.filter(|_| value.is_unchanged()) {
            put_bytes(old, out);
            continue;
        }
        let start = out.len();
        out.push(0);
        binary::write(std::slice::from_ref(value), out);
        let length = out.len() - start - 1;
        if length < 0x80 {
            out[start] = length as u8;
        } else {
            let mut prefix = Vec::new();
            put_number(length as u64, &mut prefix);
            out.splice(start..=start, prefix);
        }
    }
}

impl<'a> Version<'a> {
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        out.push(self.kind as u8);
        for number in [self.partition.into(), self.offset, self.timestamp] {
            put_number(number.cast_unsigned(), out);
        }
        put_bytes(self.envelope, out);
        put_bytes(self.payload, out);
    }

    #[inline]
    pub(super) fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let kinds = [Kind::Deleted, Kind::Row, Kind::Raw, Kind::Partial];
        Some(Self {
            kind: *kinds.get(usize::from(*bytes.split_off_first()?))?,
            partition: take_number(bytes)? as i32,
            offset: take_number(bytes)?.cast_signed(),
            timestamp: take_number(bytes)?.cast_signed(),
            envelope: take_bytes(bytes)?,
            payload: take_bytes(bytes)?,
        })
    }

    /// Whether it is before the start of its partition. `starts` are by partition.
    pub(super) fn is_expired(&self, starts: &[i64]) -> bool {
        starts.get(self.partition as usize).is_some_and(|start| self.offset < *start)
    }

    /// Returns the record as far as it is kept. That of a decoded row has no value.
    pub(super) fn record(&self, topic: &Arc<str>) -> Option<InputRecord> {
        let mut envelope = self.envelope;
        let key = if envelope.is_empty() { None } else { take_nullable(&mut envelope)? };
        let mut headers = Vec::new();
        while !envelope.is_empty() {
            let name = str::from_utf8(take_bytes(&mut envelope)?).ok()?;
            headers.push((name.to_owned(), take_nullable(&mut envelope)?));
        }
        let has_value = matches!(self.kind, Kind::Raw | Kind::Partial);
        Some(InputRecord {
            topic: Arc::clone(topic),
            partition: self.partition,
            offset: self.offset,
            timestamp: self.timestamp,
            key,
            value: has_value.then(|| Bytes::copy_from_slice(self.payload)),
            headers,
        })
    }
}

/// Between partitions the later time wins, as in a scan of the topic. Returns `None` if all of an
/// entry's records have expired.
#[inline]
pub(super) fn newest<'a>(
    mut entry: &'a [u8],
    starts: &[i64],
) -> Result<Option<Newest<'a>>, ApiError> {
    let mut found: Option<Newest<'a>> = None;
    while !entry.is_empty() {
        let mut version = Version::take(&mut entry).ok_or_else(corrupt)?;
        if version.is_expired(starts) {
            continue;
        }
        let Some(known) = &mut found else {
            found = Some(Newest { version, hidden: None });
            continue;
        };
        let order = |it: &Version<'_>| (it.timestamp, it.partition);
        if order(&version) > order(&known.version) {
            std::mem::swap(&mut version, &mut known.version);
        }
        if version.kind != Kind::Deleted {
            known.hidden = Some(version);
        }
    }
    Ok(found)
}

/// Reads some columns of stored rows.
pub(super) struct Projection {
    shape: Arc<Shape>,
    /// For the stored columns up to the last that is wanted, their places in the result.
    slots: Vec<Option<usize>>,
    /// The places and the columns of those that are not stored.
    positions: Vec<(usize, usize)>,
}

impl Projection {
    pub(super) fn new(shape: &Arc<Shape>, stored: &[usize], wanted: &[usize]) -> Self {
        let slot = |column: &usize| wanted.iter().position(|it| it == column);
        let mut slots = Vec::from_iter(stored.iter().map(slot));
        while slots.pop_if(|slot| slot.is_none()).is_some() {}
        let all = wanted.iter().copied().enumerate();
        let positions = all.filter(|(_, column)| !stored.contains(column)).collect();
        Self { shape: Arc::clone(shape), slots, positions }
    }

    /// `version` must be a [`Kind::Row`].
    #[inline]
    pub(super) fn read(&self, version: &Version<'_>, row: &mut [Value]) -> Option<()> {
        let Version { partition, offset, timestamp, mut payload, .. } = *version;
        for slot in &self.slots {
            let mut value = take_bytes(&mut payload)?;
            if let Some(slot) = slot {
                row[*slot] = binary::read(&mut value)?;
            }
        }
        for &(slot, column) in &self.positions {
            row[slot] = self.shape.position_value(column, timestamp, partition, offset)?;
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(kind: Kind, partition: i32, offset: i64, timestamp: i64) -> Version<'static> {
        Version { kind, partition, offset, timestamp, envelope: &[], payload: b"value" }
    }

    #[test]
    fn the_latest_partition_counts_in_either_order_until_its_record_expires() {
        let versions = [version(Kind::Raw, 0, 7, -1), version(Kind::Deleted, 1, 3, 200)];
        for order in [[0, 1], [1, 0]] {
            let mut entry = Vec::new();
            order.into_iter().for_each(|at: usize| versions[at].put(&mut entry));
            let found = newest(&entry, &[0, 0]).unwrap().unwrap();
            assert_eq!(found.version.kind, Kind::Deleted);
            assert_eq!(found.hidden.map(|it| it.offset), Some(7));
            let found = newest(&entry, &[0, 4]).unwrap().unwrap();
            assert_eq!(found.version.record(&"t".into()).unwrap().timestamp, -1);
            assert!(found.hidden.is_none());
            assert!(newest(&entry, &[8, 4]).unwrap().is_none());
            assert!(newest(&entry[..entry.len() - 1], &[0, 0]).is_err());
        }
    }

    #[test]
    fn a_partial_row_keeps_the_values_that_it_lacks() {
        let long = Value::string("x".repeat(300));
        let [mut before, mut after, mut expected] = [Vec::new(), Vec::new(), Vec::new()];
        put_row(&[Value::Bigint(1), long.clone(), Value::Null], &[], &mut before);
        put_row(&[Value::Bigint(2), Value::unchanged(), Value::Boolean(true)], &before, &mut after);
        put_row(&[Value::Bigint(2), long, Value::Boolean(true)], &[], &mut expected);
        assert_eq!(after, expected);
    }
}
