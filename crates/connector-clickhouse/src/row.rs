//! Rows of records.

use std::sync::Arc;

use connector::debezium::{Envelope, Operation};
use connector::{Data, Refused, Schema, SinkRecord, Value};

use crate::json;
use crate::settings::Config;

/// Columns of a table: names and types.
pub(crate) type Columns = Arc<[(String, String)]>;

/// A row, with the version and the mark of deletion of its last change.
type Row = (Data, Option<(i64, bool)>);

/// Finds the row of a record, with Debezium's version and mark of deletion. `None` if there is
/// nothing to write.
pub(crate) fn row(config: &Config, record: &SinkRecord) -> Result<Option<Row>, Refused> {
    let value = &record.record.value;
    if value.value.is_null() {
        return Ok(None);
    }
    let Some(event) = Envelope::by_fields(value).filter(|_| config.changes) else {
        return Ok(Some((value.clone(), None)));
    };
    let (name, row, deleted) = match event.operation() {
        Some(Operation::Delete) => ("before", event.before(), true),
        Some(Operation::Truncate | Operation::Message) | None => return Ok(None),
        Some(_) => ("after", event.after(), false),
    };
    let row = row.ok_or_else(|| Refused(format!("the change event has no row in `{name}`")))?;
    let version = event.source().map_or(0, |source| version(&source));
    Ok(Some((row, Some((version, deleted)))))
}

/// How far the source was: what comes later has a greater one.
fn version(source: &Data) -> i64 {
    let number = |name: &str| source.field(name)?.0.as_integer();
    let gtid = || {
        let (_, sequence) = source.field("gtid")?.0.as_text()?.rsplit_once([':', '-'])?;
        sequence.parse().ok()
    };
    number("lsn").or_else(gtid).or_else(|| number("pos")).unwrap_or(0)
}

/// Appends the row as a line of JSONEachRow, with the fields that have a column.
pub(crate) fn write(
    out: &mut Vec<u8>,
    row: &Data,
    change: Option<(i64, bool)>,
    columns: &[(String, String)],
) -> Result<(), Refused> {
    let start = out.len();
    let written = fields(out, row, change, columns);
    if written.is_err() {
        out.truncate(start);
    }
    written
}

fn fields(
    out: &mut Vec<u8>,
    row: &Data,
    change: Option<(i64, bool)>,
    columns: &[(String, String)],
) -> Result<(), Refused> {
    out.push(b'{');
    let mut count = 0;
    let mut field = |name: &str, value: &Value, schema: Option<&Schema>| {
        let Some((_, type_name)) = columns.iter().find(|(known, _)| known == name) else {
            return Ok(());
        };
        out.extend_from_slice(if count > 0 { b"," } else { b"" });
        count += 1;
        json::text(out, name.as_bytes());
        out.push(b':');
        json::value(out, value, schema, type_name)
            .map_err(|reason| Refused(format!("field {name} is {reason}")))
    };
    match &row.value {
        Value::Struct(values) => {
            let fields = row.schema.as_ref().map_or(&[][..], |schema| schema.fields());
            for (known, value) in fields.iter().zip(values) {
                field(&known.name, value, Some(&known.schema))?;
            }
        }
        Value::Map(pairs) => {
            for (name, value) in pairs {
                field(name.as_text().unwrap_or_default(), value, None)?;
            }
        }
        _ => {
            return Err(Refused(
                "the record value has no fields to map to columns; it must be a struct".to_owned(),
            ));
        }
    }
    if let Some((version, deleted)) = change {
        field("_version", &Value::Int64(version), None)?;
        field("is_deleted", &Value::Int8(deleted.into()), None)?;
    }
    if count == 0 {
        return Err(Refused(
            "no field of the record value matches a column of the table".to_owned(),
        ));
    }
    out.extend_from_slice(b"}\n");
    Ok(())
}
