//! Rows of records.

use std::sync::Arc;

use connector::{Data, Refused, Schema, SinkRecord, Value};

use crate::json;
use crate::settings::Plan;

/// Columns of a table: names and types.
pub(crate) type Columns = Arc<[(String, String)]>;

/// A row, with the version and the mark of deletion of its last change.
type Row = (Data, Option<(i64, bool)>);

/// Finds the row of a record, with Debezium's version and mark of deletion. `None` if there is
/// nothing to write.
pub(crate) fn row(plan: &Plan, record: &SinkRecord) -> Result<Option<Row>, Refused> {
    let value = &record.record.value;
    if value.value.is_null() {
        return Ok(None);
    }
    let is_event = value.field("op").is_some() && value.field("source").is_some();
    if !(plan.changes && is_event) {
        return Ok(Some((value.clone(), None)));
    }
    let part = |name: &str| {
        let (part, schema) = value.field(name)?;
        Some(Data { schema: schema.cloned(), value: part.clone() })
    };
    let (name, deleted) = match value.field("op").and_then(|(op, _)| op.as_text()) {
        Some("d") => ("before", true),
        Some("t" | "m") | None => return Ok(None),
        Some(_) => ("after", false),
    };
    let row = part(name).filter(|row| !row.value.is_null());
    let row = row.ok_or_else(|| Refused(format!("the event has no row in `{name}`")))?;
    let version = part("source").map_or(0, |source| version(&source));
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
            .map_err(|reason| Refused(format!("the field {name} is {reason}")))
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
        _ => return Err(Refused("the value has no fields to write into columns".to_owned())),
    }
    if let Some((version, deleted)) = change {
        field("_version", &Value::Int64(version), None)?;
        field("is_deleted", &Value::Int8(deleted.into()), None)?;
    }
    if count == 0 {
        return Err(Refused("no field of the value has a column in the table".to_owned()));
    }
    out.extend_from_slice(b"}\n");
    Ok(())
}
