//! What a server may keep of a table's records in place of decoding them for each query.

use sql_types::Value;

use super::shape::Place;
use super::{KeyDecoder, Shape};
use crate::Source;

#[derive(Debug)]
pub struct StoredShape {
    /// Equal for relations that make the same keys and rows of the same topic.
    pub signature: String,
    /// The columns of a stored row: all but those of [`Shape::position_value`]. `None` if records are
    /// kept as they are, because their columns differ from statement to statement.
    pub columns: Option<Vec<usize>>,
    /// Whether a statement may have to write a record's key again.
    pub keeps_keys: bool,
}

impl StoredShape {
    pub fn of(source: &Source) -> Self {
        let shape = Shape::of(source);
        let has_headers = shape.columns.iter().any(|it| it.place == Place::Header && it.is_hidden);
        let mut signature = KeyDecoder::signature(source);
        if has_headers || shape.guessed_columns().is_some() {
            return Self { signature, columns: None, keeps_keys: true };
        }
        let keeps_keys = !source.read_only && !shape.is_captured();
        let typed = Vec::from_iter(shape.columns.iter().map(|it| (&it.name, &it.ty, it.place)));
        // The times of an inference are left out. They only decide whether a missing column is an error.
        signature += &format!(
            " {keeps_keys} {typed:?} {:?} {:?} {:?} {:?} {:?}",
            shape.codecs,
            shape.unframed,
            shape.observed.source_columns,
            source.value.layout(),
            source.columns,
        );
        let is_stored = |column: &usize| shape.position_value(*column, 0, 0, 0).is_none();
        let columns = (0..shape.columns.len()).filter(is_stored).collect();
        Self { signature, columns: Some(columns), keeps_keys }
    }
}

impl Shape {
    /// Returns the value of a hidden column with a record's time or position; `None` for any other.
    pub fn position_value(
        &self,
        column: usize,
        timestamp: i64,
        partition: i32,
        offset: i64,
    ) -> Option<Value> {
        Some(match self.columns[column].place {
            Place::Value | Place::Key | Place::Header => return None,
            Place::Timestamp => {
                let micros = timestamp.checked_mul(1_000).filter(|it| *it >= 0);
                micros.map_or(Value::Null, Value::Bigint)
            }
            Place::TimestampMillis => Value::Bigint(timestamp),
            Place::Partition => Value::Integer(partition),
            Place::Offset => Value::Bigint(offset),
        })
    }
}
