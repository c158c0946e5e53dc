//! Copies a table without a key, whose changes have whole rows, as the set of its rows.
//!
//! The key of a record is a digest of its row, in the extra column [`DIGEST`]. Equal rows would share
//! that key, and no event tells that a row has an equal. So the table is scanned after it has changed:
//!
//! - With equal rows it is parked, and the cause says so.
//! - If it still has a row that was deleted, that row had an equal for a while. It is then read again.

use std::collections::{BTreeMap, HashSet};

use aws_lc_rs::digest;
use connector::converge::{Converge as _, Reread};
use connector::rule::Note;
use connector::{Kind, Schema, Value};
use parking_lot::Mutex;

use crate::options::Options;
use crate::records::RowValues;
use crate::table::Table;

/// As the only column of a key, it asks for a digest.
pub(crate) const DIGEST: &str = "_ottla_row";
/// Each check reads all rows, and keeps 16 bytes of each.
pub(crate) const ROWS_MAX: usize = 1_000_000;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("it has no key, and rows that are equal in all copied columns; add a primary key")]
    EqualRows,
    #[error("it has no key, and more than {ROWS_MAX} rows; add a primary key")]
    TooLarge,
}

pub(crate) fn schema() -> Schema {
    Schema::new(Kind::String)
}

/// Topics and targets store these digests, so the encoding must not change.
fn encode(value: &Value, out: &mut Vec<u8>) {
    let mut tagged = |tag: u8, bytes: &[u8]| {
        out.push(tag);
        out.extend_from_slice(&(bytes.len() as u64).to_be_bytes());
        out.extend_from_slice(bytes);
    };
    match value {
        Value::Null => tagged(b'0', &[]),
        Value::Boolean(it) => tagged(b'b', &[u8::from(*it)]),
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
            tagged(b'i', &value.as_integer().unwrap_or_default().to_be_bytes());
        }
        Value::Float32(it) => tagged(b'f', &f64::from(*it).to_be_bytes()),
        Value::Float64(it) => tagged(b'f', &it.to_be_bytes()),
        Value::Number(it) => tagged(b'n', it.as_bytes()),
        Value::String(it) => tagged(b's', it.as_bytes()),
        Value::Bytes(it) => tagged(b'x', it),
        Value::Array(items) | Value::Struct(items) => {
            tagged(b'l', &(items.len() as u64).to_be_bytes());
            items.iter().for_each(|it| encode(it, out));
        }
        Value::Map(pairs) => {
            tagged(b'm', &(pairs.len() as u64).to_be_bytes());
            pairs.iter().flat_map(|it| [&it.0, &it.1]).for_each(|it| encode(it, out));
        }
    }
}

fn hash(values: &[Value]) -> u128 {
    let mut bytes = Vec::new();
    values.iter().for_each(|it| encode(it, &mut bytes));
    let hash = digest::digest(&digest::SHA256, &bytes);
    hash.as_ref().first_chunk().copied().map_or(0, u128::from_be_bytes)
}

/// The value of [`DIGEST`] for the values of a row.
pub(crate) fn digest(values: &[Value]) -> Value {
    Value::text(format!("{:032x}", hash(values)))
}

/// The tables that have changed since their last check, each with the rows that it has lost.
#[derive(Debug, Default)]
pub(crate) struct Unchecked(Mutex<BTreeMap<String, HashSet<u128>>>);

impl Unchecked {
    pub(crate) fn add(&self, table: String) {
        self.0.lock().entry(table).or_default();
    }

    pub(crate) fn tables(&self) -> Vec<String> {
        self.0.lock().keys().cloned().collect()
    }

    /// Precedes the table's query, which then sees these changes.
    pub(crate) fn begin_check(&self, table: &str) -> Check {
        Check { removed: self.0.lock().remove(table).unwrap_or_default(), ..Check::default() }
    }
}

/// Notes a change of a table, before it is published.
pub(crate) fn changed(
    options: &Options,
    table: &Table,
    before: Option<&RowValues>,
    after: Option<&RowValues>,
) {
    if !table.has_digest() {
        return;
    }
    let name = table.name();
    let mut unchecked = options.unchecked.0.lock();
    let removed = unchecked.entry(name.clone()).or_default();
    if let Some(row) = before {
        // The rows are only in memory, so after a restart this note has the table read again.
        let is_first = removed.is_empty();
        let is_noted =
            !is_first || Note::UncheckedTable.set(&options.log.status(), &name, "").is_ok();
        if !is_noted || removed.len() >= ROWS_MAX {
            removed.clear();
            read_again(options, &name);
        }
        removed.insert(hash(&row[..table.width()]));
    }
    if let Some(row) = after.filter(|_| !removed.is_empty()) {
        removed.remove(&hash(&row[..table.width()]));
    }
}

pub(crate) fn read_again(options: &Options, table: &str) {
    if let Err(error) = options.converge.reread(Reread { table: table.to_owned(), keys: None }) {
        tracing::warn!("cannot read {table} again: {error}");
    }
}

/// One scan of a table.
#[derive(Debug, Default)]
pub(crate) struct Check {
    removed: HashSet<u128>,
    seen: HashSet<u128>,
}

impl Check {
    pub(crate) fn push(&mut self, table: &Table, row: &RowValues) -> Result<(), Unfit> {
        if !self.seen.insert(hash(&row[..table.width()])) {
            return Err(Unfit::EqualRows);
        }
        if self.seen.len() > ROWS_MAX { Err(Unfit::TooLarge) } else { Ok(()) }
    }

    /// Follows the last row.
    pub(crate) fn end(self, options: &Options, table: &str) {
        if !self.removed.is_disjoint(&self.seen) {
            read_again(options, table);
            // The note stays until the next check, by when the request has become a stored load.
            options.unchecked.add(table.to_owned());
        } else if options.unchecked.0.lock().get(table).is_none_or(HashSet::is_empty) {
            Note::UncheckedTable.remove(&options.log.status(), table);
        }
    }

    /// Leaves the table to the next check.
    pub(crate) fn cancel(self, options: &Options, table: &str) {
        options.unchecked.0.lock().entry(table.to_owned()).or_default().extend(self.removed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_depends_only_on_the_values_and_their_order() {
        let text = Value::text;
        let rows = [
            vec![text("ab"), text("")],
            vec![text("a"), text("b")],
            vec![text("ab"), Value::Null],
            vec![Value::Null, text("ab")],
            vec![Value::Array(vec![text("ab")]), text("")],
            vec![Value::Array(vec![text("ab"), text("")])],
        ];
        assert_eq!(rows.iter().map(|it| hash(it)).collect::<HashSet<_>>().len(), rows.len());
        assert_eq!(digest(&[Value::Int32(7)]), digest(&[Value::Int64(7)]));
        assert_eq!(
            digest(&[Value::Int32(7), text("a"), Value::Null]),
            text("6e96940e7a84fbccfa25786bf0f9d9f0")
        );
    }
}
