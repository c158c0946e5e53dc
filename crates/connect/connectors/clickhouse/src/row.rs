//! Turns records into rows, and rows into lines of JSONEachRow.

use std::borrow::Cow;

use connector::debezium::{Envelope, Operation, deletes_follow};
use connector::{Data, Refused, Schema, SinkRecord, SinkRow, Value};
use convert::JsonCodec;

use crate::column_type::ColumnType;
use crate::members::{self, Member, structs};
use crate::settings::Config;
use crate::table::{Column, NestedColumn, Table};
use crate::value::{self, ValueRules};
use crate::version::Versions;

pub(crate) const VERSION: &str = "_version";
pub(crate) const IS_DELETED: &str = "is_deleted";
/// Replaces [`IS_DELETED`] in a database copy, and for a table that has such a column itself.
pub(crate) const SPARE_MARKER: &str = "_ottla_deleted";
pub(crate) const MARKER_COMMENT: &str = "marks deleted rows";

/// Enough for most lines, so that they need not grow.
const LINE_BYTES_PER_COLUMN: usize = 32;

const TOMBSTONE: &str = "the record is a tombstone, but the sink deletes only by change events, with \
    debeziumCDCEnabled=true; to keep deleted rows, set behavior.on.null.values=ignore";
const TRUNCATE: &str = "the change event truncates a table, which only schema.evolution=full \
    applies; to keep its rows, set behavior.on.null.values=ignore";

/// The fields of a record that are written.
pub(crate) struct Row<'r> {
    data: Cow<'r, Data>,
    /// Set if the record is a change event.
    pub(crate) change: Option<Change>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    version: i64,
    pub(crate) is_deleted: bool,
}

/// The operation of a change event. A tombstone is a delete.
pub(crate) fn operation(record: &SinkRecord) -> Option<Operation> {
    match &record.record.value {
        value if value.value.is_null() => Some(Operation::Delete),
        value => Envelope::by_fields(value)?.operation(),
    }
}

/// Whether a value may be what the source invents for a column outside the replica identity.
fn is_blank(value: &Value, schema: Option<&Schema>) -> bool {
    schema.is_some_and(|it| it.default.as_ref() == Some(value))
        || match value {
            Value::String(text) => text.is_empty() || text.starts_with("1970-01-01"),
            Value::Bytes(bytes) => bytes.iter().all(|byte| *byte == 0),
            Value::Boolean(value) => !value,
            Value::Number(_) => false,
            Value::Float32(number) => *number == 0.0,
            Value::Float64(number) => *number == 0.0,
            other => other.as_integer().is_none_or(|number| number == 0),
        }
}

impl<'r> Row<'r> {
    /// Finds the row of a record; `None` if there is nothing to write.
    pub(crate) fn of(
        config: &Config,
        record: &'r SinkRecord,
        versions: &mut Versions,
    ) -> Result<Option<Self>, Refused> {
        let value = match &record.record.value.value {
            // The key suffices for a copy, and compaction may have left only the tombstone.
            _ if config.migrates && operation(record) == Some(Operation::Delete) => {
                let change = Change { version: versions.of(record), is_deleted: true };
                return Row::new(Cow::Borrowed(&record.record.key), Some(change));
            }
            // After a delete event, it has nothing more to say.
            Value::Null if config.changes || config.ignores_deletes => return Ok(None),
            Value::Null => return Err(Refused(TOMBSTONE.to_owned())),
            Value::String(text) if config.parses_json => {
                Cow::Owned(JsonCodec::new(false).read(&text.to_string().into()).map_err(Refused)?)
            }
            _ => Cow::Borrowed(&record.record.value),
        };
        let Some(event) = config.changes.then(|| Envelope::by_fields(&value)).flatten() else {
            return Row::new(value, None);
        };
        let (name, data, is_deleted) = match event.operation() {
            Some(Operation::Delete) => ("before", event.before(), true),
            Some(Operation::Create | Operation::Read | Operation::Update) => {
                ("after", event.after(), false)
            }
            Some(Operation::Message) => return Ok(None),
            Some(Operation::Truncate)
                if config.ignores_deletes || deletes_follow(&record.record) =>
            {
                return Ok(None);
            }
            Some(Operation::Truncate) => return Err(Refused(TRUNCATE.to_owned())),
            Some(Operation::Unknown) | None => {
                return Err(Refused("the change event has an unknown `op`".to_owned()));
            }
        };
        let data =
            data.ok_or_else(|| Refused(format!("the change event has no row in `{name}`")))?;
        Row::new(Cow::Owned(data), Some(Change { version: versions.of(record), is_deleted }))
    }

    /// Returns a row that the record of a change event carries.
    pub(crate) fn carried(
        record: &SinkRecord,
        row: &SinkRow,
        versions: &mut Versions,
    ) -> Option<Self> {
        let (_, schema) = record.record.value.field("after")?;
        let data = Data { schema: schema.cloned(), value: row.row.after.clone() };
        let version = versions.at(record, row.timestamp, row.offset);
        Some(Row { data: Cow::Owned(data), change: Some(Change { version, is_deleted: false }) })
    }

    fn new(data: Cow<'r, Data>, change: Option<Change>) -> Result<Option<Self>, Refused> {
        match data.value {
            Value::Struct(_) | Value::Map(_) => Ok(Some(Row { data, change })),
            _ => Err(Refused(
                "the record value has no fields to map to columns; it must be a struct".to_owned(),
            )),
        }
    }

    /// Names, values and schemas of the fields.
    pub(crate) fn fields(&self) -> impl Iterator<Item = Member<'_>> {
        members::of(&self.data.value, self.data.schema.as_deref())
    }

    /// Finds the column of a field: the one with its name, or else one that differs only in case
    /// and has no field of its own.
    fn column(&self, table: &Table, field: &str) -> Option<usize> {
        table.position(field).or_else(|| {
            let is_free = |name: &str| self.data.field(name).is_none();
            table.similar(field).find(|at| is_free(&table.columns[*at].name))
        })
    }

    /// As [`Row::column`], for the parts of a `Nested` column.
    fn nested<'a>(
        &'a self,
        table: &'a Table,
        field: &'a str,
    ) -> impl Iterator<Item = NestedColumn<'a>> + Clone {
        let is_exact = table.nested(field).any(|it| it.name == field);
        table
            .nested(field)
            .filter(move |it| it.name == field || !is_exact && self.data.field(it.name).is_none())
    }

    /// Returns the paths of the fields and their members that the table has no place for.
    pub(crate) fn unmatched(&self, table: &Table) -> Vec<String> {
        let mut paths = Vec::new();
        for field @ (name, value, schema) in self.fields() {
            if let Some(at) = self.column(table, name) {
                members::add_unmatched(field, &table.columns[at].column_type, &mut paths);
            } else if self.has_column(table, name) {
                let columns = self.nested(table, name).map(|it| (it.member, it.item_type));
                for item in structs(value).unwrap_or_default() {
                    members::add_unmatched_of_struct(
                        (name, item, members::item_schema(schema)),
                        &columns,
                        &mut paths,
                    );
                }
            } else {
                paths.push(name.to_owned());
            }
        }
        paths
    }

    /// Returns the path of a value that the table would lose, for lack of a column.
    pub(crate) fn lost_field(&self, table: &Table) -> Option<String> {
        if self.change.is_some_and(|change| change.is_deleted) {
            return None;
        }
        self.unmatched(table).into_iter().find(|path| {
            let is_null = self.data.field(path).is_some_and(|(value, _)| value.is_null());
            !is_null && !table.computed.contains(path)
        })
    }

    pub(crate) fn has_column(&self, table: &Table, field: &str) -> bool {
        self.column(table, field).is_some()
            || self.nested(table, field).next().is_some()
                && self.fields().any(|(name, value, _)| {
                    name == field && (value.is_null() || structs(value).is_some())
                })
    }

    /// Finds a column of the table's key by which this change misses the row that it replaces: an
    /// update has changed the value, or a delete event does not have it.
    pub(crate) fn missed_key<'a>(&self, table: &'a Table, record: &SinkRecord) -> Option<&'a str> {
        let (is_deleted, key) = (self.change?.is_deleted, &record.record.key);
        let keys = table.columns.iter().filter(|it| it.is_key && key.field(&it.name).is_none());
        keys.map(|it| it.name.as_str()).find(|name| {
            let Some((before, schema)) = record.record.value.field("before") else { return false };
            let before = members::of(before, schema.map(|it| &**it));
            let mut others = before.filter(|it| key.field(it.0).is_none());
            let Some((value, _)) = self.data.field(name) else {
                return is_deleted && others.any(|it| it.0 == *name);
            };
            if others.clone().all(|it| is_blank(it.1, it.2)) {
                is_deleted
            } else {
                others.any(|it| it.0 == *name && it.1 != value)
            }
        })
    }

    /// Returns the line for the fields that have a column.
    pub(crate) fn line(
        &self,
        table: &Table,
        config: &Config,
        rules: ValueRules,
    ) -> Result<Vec<u8>, Refused> {
        let mut nested = Vec::new();
        let mut members = Vec::with_capacity(table.columns.len());
        let mut is_taken = vec![false; table.columns.len()];
        let metadata = self.change.map(|change| {
            [
                (VERSION, Value::Int64(change.version)),
                (table.delete_marker(), Value::Int8(change.is_deleted.into())),
            ]
        });
        for (name, value, schema) in self.fields() {
            let Some(at) = self.column(table, name) else {
                if let Some(items) = structs(value) {
                    let columns = self.nested(table, name);
                    let has_column = |name: &str| columns.clone().any(|it| it.member == name);
                    let array = |member| members::array(items, schema, member, has_column);
                    nested.extend(columns.clone().map(|it| {
                        // A member that is missing gets its default, as a missing field does.
                        let fills_nulls =
                            rules.fills_nulls || !members::has_null(items, schema, it.member);
                        (it.position, array(it.member), ValueRules { fills_nulls, ..rules })
                    }));
                }
                continue;
            };
            let column = &table.columns[at];
            if metadata.iter().flatten().any(|it| it.0 == column.name) {
                continue;
            }
            if std::mem::replace(&mut is_taken[at], true) {
                return Err(Refused(format!("several fields map to column {}", column.name)));
            }
            members.push((column, value, schema, rules));
        }
        for (at, array, rules) in nested.iter().filter(|(at, ..)| !is_taken[*at]) {
            members.push((&table.columns[*at], &array.value, array.schema.as_deref(), *rules));
        }
        if members.is_empty() {
            let reason = "no field of the record value matches a column of the table";
            return Err(Refused(reason.to_owned()));
        }
        for (name, value) in metadata.iter().flatten() {
            members.extend(table.position(name).map(|at| (&table.columns[at], value, None, rules)));
        }
        // A delete event may have only the key.
        let is_deleted = self.change.is_some_and(|change| change.is_deleted);
        let mut out = Vec::with_capacity(LINE_BYTES_PER_COLUMN * members.len());
        out.push(b'{');
        for (column, value, schema, rules) in members {
            let has_default = column.has_default || is_deleted || rules.fills_nulls;
            if value.is_null() && has_default && !column.column_type.accepts_null() {
                continue;
            }
            out.extend_from_slice(if out.len() > 1 { b"," } else { b"" });
            out.extend_from_slice(&column.label);
            write_value(&mut out, column, value, schema, config, rules)?;
        }
        out.extend_from_slice(b"}\n");
        Ok(out)
    }
}

fn write_value(
    out: &mut Vec<u8>,
    column: &Column,
    value: &Value,
    schema: Option<&Schema>,
    config: &Config,
    rules: ValueRules,
) -> Result<(), Refused> {
    // Null would become the default, which is for the rows that are older than the column.
    if value.is_null() && config.migrates && matches!(column.column_type, ColumnType::Array(_)) {
        out.extend_from_slice(b"[]");
        return Ok(());
    }
    value::write(out, value, schema, &column.column_type, rules).map_err(|reason| {
        Refused(format!("the value for column {} {} is {reason}", column.name, column.type_name))
    })
}
