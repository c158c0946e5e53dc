//! The serdes of rows in stores, changelogs and repartition topics.
//!
//! Stored bytes depend on this and on [`sql_types::binary`]: see [`crate::command::VERSION`].

use std::sync::Arc;

pub(super) use sql_types::binary::write;
use sql_types::{Value, binary};
use streams_core::{BoxError, Error, ErrorKind, Serde};

use super::Row;
use crate::state::Migration;

/// Fails with an error that no handler skips: the query wrote these bytes itself.
pub(super) fn read(mut bytes: &[u8], mut push: impl FnMut(Value)) -> Result<(), BoxError> {
    while !bytes.is_empty() {
        push(binary::read(&mut bytes).ok_or_else(|| fatal("an internal record is corrupt"))?);
    }
    Ok(())
}

pub(super) fn fatal(message: impl std::fmt::Display) -> BoxError {
    Box::new(Error::new(ErrorKind::Store, message))
}

/// The serde of rows with `width` columns. Null columns at the end are left out.
#[derive(Clone)]
pub struct RowSerde {
    pub(super) width: usize,
    pub(super) migrations: Arc<[Migration]>,
}

impl RowSerde {
    /// Creates the serde of rows that need no migration.
    pub fn new(width: usize) -> Self {
        Self { width, migrations: Arc::default() }
    }
}

/// Writes rows as their first generation. A foreign-key join stores the hash of each left row, and
/// ignores changes of the right table unless the row still has that hash.
pub(super) struct FirstGeneration(pub(super) RowSerde);

impl Serde<Row> for FirstGeneration {
    fn serialize(&self, _: &str, row: &Row, out: &mut Vec<u8>) -> Result<(), BoxError> {
        write_row(
            &self.0.migrations.iter().rfold(row.clone(), |row, migration| migration.revert(row)),
            out,
        );
        Ok(())
    }

    fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<Row, BoxError> {
        self.0.deserialize(topic, bytes)
    }
}

fn write_row(row: &[Value], out: &mut Vec<u8>) {
    match row.iter().rposition(|value| !value.is_null()) {
        Some(last) => write(&row[..=last], out),
        None => write(&[Value::Null], out),
    }
}

impl Serde<Row> for RowSerde {
    fn serialize(&self, _: &str, row: &Row, out: &mut Vec<u8>) -> Result<(), BoxError> {
        binary::write_generation(self.migrations.len(), out);
        write_row(row, out);
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<Row, BoxError> {
        let pending = binary::read_generation(bytes)
            .and_then(|(generation, rest)| Some((self.migrations.get(generation..)?, rest)));
        let (pending, rest) =
            pending.ok_or_else(|| fatal("a record was written by a newer version of the query"))?;
        let mut row = Vec::with_capacity(self.width);
        read(rest, |value| row.push(value))?;
        row = pending.iter().fold(row, |row, migration| migration.apply(row));
        row.resize(self.width, Value::Null);
        Ok(row)
    }
}
