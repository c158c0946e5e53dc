//! Finds the placeholder for an unchanged TOAST value in a record, in whatever form a sink gets it.

use crate::debezium::{Envelope, Operation, has_placeholder, is_placeholder, is_unavailable};
use crate::{Data, Record, Value};

/// The header of an event with a placeholder whose row a later event deletes or writes completely.
pub const SUPERSEDED: &str = "__ottla.superseded";
/// The header of the create event that follows a change of the primary key.
const OLD_KEY: &str = "__debezium.oldkey";

/// What a sink does with the placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placeholders {
    /// It replaces what its target has under the record's key, so it must not get one.
    Overwrite,
    /// It keeps the stored value of such a column, in a flat row or a change event, also of JSON
    /// text.
    KeepColumn,
    /// The same, but only in a flat row that a converter has decoded.
    KeepColumnOfRow,
    /// It only appends or forwards records, so that it replaces nothing.
    Forward,
}

/// The placeholders in one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placeholder {
    /// The first column that has one; `None` if the value is not decoded.
    pub column: Option<String>,
    /// Whether the record has the header [`SUPERSEDED`].
    pub is_superseded: bool,
}

impl Placeholders {
    /// Returns the placeholder that such a sink would store in place of a real value.
    pub fn destructive(self, record: &Record) -> Option<Placeholder> {
        if self == Placeholders::Forward {
            return None;
        }
        let value = &record.value;
        let event = Envelope::by_fields(value).filter(|_| value.field("after").is_some());
        let (row, schema) = match event {
            Some(_) => value.field("after")?,
            None => (&value.value, value.schema.as_ref()),
        };
        let is_found = match row {
            Value::String(text) => is_in_text(text),
            Value::Bytes(bytes) => {
                std::str::from_utf8(bytes).map_or_else(|_| has_placeholder(bytes), is_in_text)
            }
            row => is_in(row),
        };
        if !is_found {
            return None;
        }
        let has_header = |name: &str| record.headers.iter().any(|it| &*it.name == name);
        // After a change of its key, the row with the real value is deleted.
        let is_new_row =
            has_header(OLD_KEY) || event.and_then(Envelope::operation) == Some(Operation::Create);
        let row = Data { schema: schema.cloned(), value: row.clone() };
        let mut columns = columns(&row);
        let keeps_columns = match self {
            Placeholders::KeepColumn => true,
            Placeholders::KeepColumnOfRow => event.is_none() && !columns.is_empty(),
            Placeholders::Overwrite | Placeholders::Forward => false,
        };
        columns.retain(|(_, value)| is_in(value));
        if keeps_columns && !is_new_row {
            columns.retain(|(_, value)| !is_unavailable(value));
            columns.first()?;
        }
        let column = columns.first().map(|(name, _)| (*name).to_owned());
        Some(Placeholder { column, is_superseded: has_header(SUPERSEDED) })
    }
}

/// Returns the names of a flat row's columns whose value is the placeholder.
pub fn unavailable_columns(row: &Data) -> Vec<&str> {
    let columns = columns(row).into_iter();
    columns.filter_map(|(name, value)| is_unavailable(value).then_some(name)).collect()
}

fn columns(row: &Data) -> Vec<(&str, &Value)> {
    match (&row.value, &row.schema) {
        (Value::Struct(values), Some(schema)) => {
            schema.fields().iter().map(|it| &*it.name).zip(values).collect()
        }
        (Value::Map(pairs), _) => {
            pairs.iter().filter_map(|(name, value)| Some((name.as_text()?, value))).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether a row has the placeholder. A transform may have nested the row.
pub fn is_in(value: &Value) -> bool {
    match value {
        Value::Struct(values) => values.iter().any(is_in),
        Value::Map(pairs) => is_unavailable(value) || pairs.iter().any(|(_, value)| is_in(value)),
        value => is_unavailable(value),
    }
}

/// Text that only mentions the placeholder does not count: it has to be a whole JSON string.
fn is_in_text(text: &str) -> bool {
    text.split('"').any(|part| is_placeholder(part.trim_end_matches('\\')))
}

#[cfg(test)]
mod tests {
    use super::Placeholders::{Forward, KeepColumn, KeepColumnOfRow, Overwrite};
    use super::*;
    use crate::debezium::UNAVAILABLE;

    fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
        Value::Map(fields.into_iter().map(|(name, value)| (Value::text(name), value)).collect())
    }

    /// The kinds of sinks that must not get this value.
    fn endangered(value: Value) -> Vec<Placeholders> {
        let record = Record {
            topic: "t".into(),
            partition: None,
            key: Data::NULL,
            value: Data::plain(value),
            headers: Vec::new(),
            timestamp: None,
        };
        let all = [Overwrite, KeepColumnOfRow, KeepColumn, Forward];
        all.into_iter().filter(|it| it.destructive(&record).is_some()).collect()
    }

    #[test]
    fn a_sink_gets_only_the_placeholders_that_it_can_handle() {
        let row = || object([("id", Value::Int64(1)), ("big", Value::text(UNAVAILABLE))]);
        let event = |op: &str, before, after| {
            let op = Value::text(op);
            object([("before", before), ("after", after), ("source", Value::Null), ("op", op)])
        };
        let all = [Overwrite, KeepColumnOfRow, KeepColumn];
        assert_eq!(endangered(row()), all[..1]);
        assert_eq!(endangered(event("u", Value::Null, row())), all[..2]);
        assert_eq!(endangered(event("c", Value::Null, row())), all);
        assert_eq!(endangered(event("d", row(), Value::Null)), all[..0]);
        assert_eq!(endangered(object([("nested", row())])), all);
        let json = format!(r#"{{"big":"{UNAVAILABLE}"}}"#);
        assert_eq!(endangered(Value::text(json.as_str())), all[..2]);
        assert_eq!(endangered(Value::Bytes(json.into())), all[..2]);
        assert_eq!(endangered(Value::text(format!("what is {UNAVAILABLE}?"))), all[..0]);
    }
}
