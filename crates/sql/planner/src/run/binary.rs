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
pub(super) struct RowSerde {
    pub(super) width: usize,
    pub(super) migrations: Arc<[Migration]>,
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
        // An aggregator cannot return an error, so it appends the message to its state.
        if let Some(Value::String(failure)) = row.get(self.width) {
            return Err(Box::new(Error::new(ErrorKind::Processing, failure)));
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    const ARRAY: u8 = 12;

    fn sample() -> Row {
        let price = Value::decimal("-12.50".parse().expect("a decimal"));
        let entry = (Value::string("é"), Value::Array([Value::Null, Value::Boolean(true)].into()));
        vec![
            Value::Integer(-3),
            Value::Bigint(i64::MIN),
            Value::Null,
            Value::Double(1.5),
            Value::Struct([price, Value::Bytes([0, 255].into())].into()),
            Value::Map([entry].into()),
            Value::Time(1),
            Value::Date(-1),
            Value::Timestamp(300),
            Value::Null,
        ]
    }

    fn serde() -> RowSerde {
        RowSerde { width: 10, migrations: Arc::default() }
    }

    fn encoded() -> Vec<u8> {
        let mut bytes = Vec::new();
        serde().serialize("", &sample(), &mut bytes).expect("encodes");
        bytes
    }

    #[test]
    fn stored_bytes_do_not_change() {
        let hex: String = encoded().iter().map(|byte| format!("{byte:02x}")).collect();
        let expected = "0305 04ffffffffffffffffff01 00 053ff8000000000000 0e02060402fb1e080200ff \
                        0d010702c3a90c020002 0902 0a01 0bd804";
        assert_eq!(hex, expected.replace(' ', ""));
        assert_eq!(serde().deserialize("", &encoded()).expect("decodes"), sample());
    }

    #[test]
    fn damaged_bytes_never_panic() {
        let (bytes, serde) = (encoded(), serde());
        for at in 0..bytes.len() {
            drop(serde.deserialize("", &bytes[..at]));
            for byte in 0..=255 {
                let mut damaged = bytes.clone();
                damaged[at] = byte;
                drop(serde.deserialize("", &damaged));
            }
        }
        assert!(serde.deserialize("", &[ARRAY, 1].repeat(100_000)).is_err());
        assert!(serde.deserialize("", &[ARRAY, 0xff, 0xff, 0xff, 0xff, 0x0f]).is_err());
    }
}
