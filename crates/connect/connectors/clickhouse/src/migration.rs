//! `schema.evolution=full`: alters a table to the schema of the change event that is written next.
//!
//! Columns are matched by name, after what the [lineage](crate::lineage) of a copy's rows asks for.
//! Any other source sends all rows again after a migration, so no value has to survive one. Its records
//! that are replayed after a crash take the table back and forward again, which ends in the same state
//! because the topic has one partition.

use std::sync::Arc;

use bytes::Bytes;
use connector::debezium::Operation;
use connector::definition::{Alteration, Definition, Projection, is_announcement};
use connector::{Error, Field, Refused, Schema, SinkRecord, TopicPartition};

use crate::column_type::{ColumnType, for_field};
use crate::default;
use crate::lineage::{self, Layout};
use crate::row::{IS_DELETED, MARKER_COMMENT, SPARE_MARKER, VERSION, operation};
use crate::server::{Server, literal, quote};
use crate::table::{Column, Table, TableName};
use crate::value::ValueRules;
use crate::version::Versions;

/// Precedes the type in the comment of a column that the sink created. No other column is changed.
pub(crate) const MARK: &str = "ottla: ";

/// What a record needs of its table.
pub(crate) enum Plan {
    Insert,
    /// It is inserted after [`Replica::restate`].
    Restate,
    /// It changes no row, or has a table or a key that does not exist.
    Ignore,
    /// These statements run after the earlier records, and then this one is planned again.
    Alter(Vec<String>),
    Truncate,
}

/// How a table fits the rows of a schema.
enum Fit {
    /// With the names of the columns, if they are others than those of the fields.
    Fits(Option<Projection>),
    Needs(Vec<String>),
    /// They are from before the table's key, under which they came again.
    EarlierKey,
}

/// The schemas of a key and a row that the table fits.
struct Checked {
    key: Arc<Schema>,
    row: Arc<Schema>,
    layout: Option<Layout>,
}

/// The copy of one captured table.
pub(crate) struct Replica {
    name: TableName,
    topic: Arc<str>,
    table: Table,
    /// Whether [`IS_DELETED`] stays free for a column that the source may get.
    prefers_spare: bool,
    pub(crate) rules: ValueRules,
    checked: Option<Checked>,
}

impl Replica {
    pub(crate) async fn open(
        server: &mut Server,
        name: TableName,
        origin: &TopicPartition,
        versions: &mut Versions,
        is_copy: bool,
    ) -> Result<Self, Error> {
        let table = Table::read(server, &name).await?;
        if table.position(VERSION).is_some() {
            let (greatest, from) =
                (format!("toString(max({VERSION}))"), format!("FROM {}", name.quoted()));
            let stored = server.value(&greatest, &from).await?;
            let stored = stored.parse::<i64>().map_err(|_| {
                Error::Failed(format!("table {name} has the invalid {VERSION} {stored:?}"))
            })?;
            versions.start_after(origin, stored);
        }
        let prefers_spare = is_copy && (!table.exists() || table.delete_marker() == SPARE_MARKER);
        Ok(Replica {
            name,
            topic: Arc::clone(&origin.topic),
            table,
            prefers_spare,
            rules: ValueRules::default(),
            checked: None,
        })
    }

    pub(crate) fn exists(&self) -> bool {
        self.table.exists()
    }

    pub(crate) fn plan(&mut self, record: &SinkRecord) -> Result<Plan, Error> {
        let TopicPartition { topic, partition, .. } = &record.origin;
        let needs = |what: &str| {
            Error::Failed(format!(
                "schema.evolution=full needs {what} for table {} (record {topic}-{partition} at \
                 offset {})",
                self.name, record.offset
            ))
        };
        if *partition != 0 || *topic != self.topic {
            return Err(needs("one topic with one partition"));
        }
        let operation = operation(record).ok_or_else(|| needs("whole change events"))?;
        let is_announced = operation == Operation::Delete
            && !record.record.value.value.is_null()
            && is_announcement(&record.record.headers);
        match operation {
            Operation::Truncate | Operation::Delete if !self.table.exists() && !is_announced => {
                return Ok(Plan::Ignore);
            }
            Operation::Truncate => return Ok(Plan::Truncate),
            Operation::Message | Operation::Unknown => return Ok(Plan::Insert),
            _ => {}
        }
        let key = record.record.key.schema.as_ref().filter(|it| !it.fields().is_empty());
        let key = key.ok_or_else(|| needs("a record key with a schema"))?;
        if operation == Operation::Delete && !is_announced {
            // A snapshot deletes a stale row by the key that the topic has for it.
            let fits = |it: &Column, key: &Schema| is_current(it, key) || is_widened(it, key);
            return Ok(if self.has_other_key(key, fits) { Plan::Ignore } else { Plan::Insert });
        }
        let event = &record.record.value;
        let row = event.field("after").and_then(|it| it.1).zip(event.schema.as_ref());
        let (row, envelope) = row.ok_or_else(|| needs("change events with a schema"))?;
        let is_checked = |it: &Checked| it.key.is_identical(key) && it.row.is_identical(row);
        if !self.checked.as_ref().is_some_and(is_checked) {
            let projection = match self.check(key, row).map_err(|it| needs(&it.0))? {
                Fit::Needs(statements) => return Ok(Plan::Alter(statements)),
                Fit::EarlierKey => return Ok(Plan::Ignore),
                Fit::Fits(projection) => projection,
            };
            let layout = projection.and_then(|it| Layout::new(envelope, it));
            self.checked = Some(Checked { key: Arc::clone(key), row: Arc::clone(row), layout });
        }
        Ok(match &self.checked {
            _ if is_announced => Plan::Ignore,
            Some(Checked { layout: Some(_), .. }) => Plan::Restate,
            _ => Plan::Insert,
        })
    }

    /// Gives the record of a [`Plan::Restate`] the table's names.
    pub(crate) fn restate(&self, record: &mut SinkRecord) {
        if let Some(Checked { layout: Some(layout), .. }) = &self.checked {
            layout.apply(record);
        }
    }

    /// Compares the table with the schemas of a record. `Err` is what it would need.
    fn check(&self, key: &Schema, row: &Schema) -> Result<Fit, Refused> {
        let (stored, wanted) = (lineage::stored(&self.table), Definition::of(row));
        if let Some((stored, of_row)) = stored.as_ref().zip(wanted.as_ref())
            && of_row.is_older_than(stored)
        {
            let projection = Layout::older(&self.table, stored, of_row, row);
            let has_key = projection.keeps_key(key, row) && !self.has_other_key(key, is_current);
            return Ok(if has_key { Fit::Fits(Some(projection)) } else { Fit::EarlierKey });
        }
        let alteration = match (&stored, &wanted) {
            (None, None) => Alteration::default(),
            _ => lineage::alteration(&self.table, wanted.as_ref(), key, row),
        };
        let is_rekeyed =
            |it: &Column| it.is_key && it.comment.starts_with(MARK) && alteration.touches(&it.name);
        let is_new = !self.table.exists()
            || self.has_other_key(key, is_current)
            || self.table.columns.iter().any(is_rekeyed);
        let marker = if is_new { self.new_marker(key, row) } else { self.table.delete_marker() };
        if let Some(name) = [VERSION, marker].into_iter().find(|it| row.field(it).is_some()) {
            let or_new = if name == IS_DELETED { ", or a new copy," } else { "" };
            return Err(Refused(format!("another name for the source's column {name}{or_new}")));
        }
        let projection = wanted.as_ref().and_then(|it| Projection::current(it, row));
        let named = projection.as_ref().map_or(row, |it| &it.schema);
        if is_new {
            let definition = Some(&alteration.stored).filter(|it| it.version > 0);
            return Ok(Fit::Needs(vec![self.create(key, named, definition)]));
        }
        let mut actions = lineage::actions(&self.table, &alteration);
        if actions.is_empty() {
            actions = self.alter(named, wanted.as_ref())?;
        }
        let statements =
            actions.iter().map(|it| format!("ALTER TABLE {} {it}", self.name.quoted()));
        Ok(if actions.is_empty() {
            Fit::Fits(projection)
        } else {
            Fit::Needs(statements.collect())
        })
    }

    pub(crate) async fn run(
        &mut self,
        server: &mut Server,
        statements: &[String],
    ) -> Result<(), Error> {
        // CREATE DATABASE needs a privilege even if the database exists.
        let from = format!("FROM system.databases WHERE name = {}", literal(&self.name.database));
        if !self.table.exists() && server.value("name", &from).await?.is_empty() {
            let create = format!("CREATE DATABASE IF NOT EXISTS {}", quote(&self.name.database));
            server.run(&create, &[], Bytes::new()).await?;
        }
        self.checked = None;
        for statement in statements {
            server.alter(statement).await?;
            tracing::info!("followed the source: {statement}");
        }
        self.table = Table::read(server, &self.name).await?;
        Ok(())
    }

    /// Returns whether the sink created the table's key, and with other names or types.
    fn has_other_key(&self, key: &Schema, fits: fn(&Column, &Schema) -> bool) -> bool {
        let keys: Vec<&Column> = self.table.columns.iter().filter(|it| it.is_key).collect();
        let is_own = !keys.is_empty() && keys.iter().all(|it| it.comment.starts_with(MARK));
        let is_same = keys.len() == key.fields().len() && keys.iter().all(|it| fits(it, key));
        is_own && !is_same
    }

    fn new_marker(&self, key: &Schema, row: &Schema) -> &'static str {
        let is_taken = [key, row].iter().any(|it| it.field(IS_DELETED).is_some());
        if self.prefers_spare || is_taken { SPARE_MARKER } else { IS_DELETED }
    }

    /// ClickHouse cannot change the key of a table, so it replaces one that exists.
    fn create(&self, key: &Schema, row: &Schema, definition: Option<&Definition>) -> String {
        let comment =
            definition.map(|it| format!(" COMMENT {}", lineage::comment(it))).unwrap_or_default();
        let others = row.fields().iter().filter(|it| key.field(&it.name).is_none());
        let keys = key.fields().iter().map(|it| define(it, false, None));
        let columns: Vec<String> =
            keys.chain(others.map(|it| define(it, it.schema.optional, None))).collect();
        let order: Vec<String> = key.fields().iter().map(|it| quote(&it.name)).collect();
        let marker = self.new_marker(key, row);
        format!(
            "CREATE {}TABLE {} ({}, {VERSION} UInt64{comment}, {marker} UInt8 COMMENT '{MARKER_COMMENT}') \
             ENGINE = ReplacingMergeTree({VERSION}, {marker}) ORDER BY ({})",
            if self.table.exists() { "OR REPLACE " } else { "" },
            self.name.quoted(),
            columns.join(", "),
            order.join(", ")
        )
    }

    /// A retyped column is dropped and added, because a cast that fails leaves the table unreadable.
    /// Only a `definition` promises that a widened column has its values.
    fn alter(&self, row: &Schema, definition: Option<&Definition>) -> Result<Vec<String>, Refused> {
        let is_own = |column: &Column| !column.is_key && column.comment.starts_with(MARK);
        let is_wider = |column: &Column| {
            let wanted = row.field(&column.name).filter(|_| definition.is_some());
            let types = column.comment.strip_prefix(MARK).zip(wanted);
            types.is_some_and(|(from, (_, to))| lineage::is_widening(from, &type_name(&to.schema)))
        };
        let is_stale =
            |column: &Column| is_own(column) && !is_current(column, row) && !is_wider(column);
        let stale = self.table.columns.iter().filter(|it| is_stale(it));
        let mut actions: Vec<String> =
            stale.map(|it| format!("DROP COLUMN {}", quote(&it.name))).collect();
        for field in row.fields() {
            let column = self.table.position(&field.name).map(|at| &self.table.columns[at]);
            let column = column.filter(|it| !is_stale(it));
            let was_nullable = column.is_some_and(|it| it.column_type.accepts_null());
            let is_altered =
                |it: &Column| !is_current(it, row) || field.schema.optional && !was_nullable;
            let verb = match column {
                None if self.table.computed.contains(&*field.name) => continue,
                None => "ADD COLUMN IF NOT EXISTS",
                Some(it) if is_own(it) && is_altered(it) => "MODIFY COLUMN",
                Some(_) => continue,
            };
            let fill = definition.and_then(|it| it.fill(&field.name));
            let default = fill.map(|it| {
                let expression =
                    default::expression(it, &field.schema, &type_name(&field.schema), self.rules);
                expression.map_err(|reason| {
                    Refused(format!("a default for column {} that is not {reason}", field.name))
                })
            });
            // Until they come again, the existing rows have no value, which is not a zero.
            let lacks_values = column.is_none() && definition.is_some() && fill.is_none();
            let is_optional = field.schema.optional || was_nullable || lacks_values;
            actions.push(format!("{verb} {}", define(field, is_optional, default.transpose()?)));
        }
        Ok(actions)
    }
}

/// Returns whether the struct has a field with the column's name and type.
fn is_current(column: &Column, of: &Schema) -> bool {
    let wanted = of.field(&column.name).map(|(_, field)| type_name(&field.schema));
    wanted.is_some_and(|it| column.comment.strip_prefix(MARK) == Some(it.as_str()))
}

/// Returns whether the struct has a field with the column's name and a narrower integer type.
fn is_widened(column: &Column, of: &Schema) -> bool {
    let bits = |name: &str| name.strip_prefix("Int")?.parse::<u16>().ok();
    let plain = of.field(&column.name).filter(|it| it.1.schema.name.is_none());
    let former = plain.and_then(|it| bits(&type_name(&it.1.schema)));
    former.is_some() && former < column.comment.strip_prefix(MARK).and_then(bits)
}

/// The type without `Nullable`. A struct becomes JSON text.
fn type_name(schema: &Schema) -> String {
    if schema.is("io.debezium.data.Uuid") {
        return "UUID".to_owned();
    }
    let name = for_field(&Schema { optional: false, ..schema.clone() }, false);
    // In the server's time zone, a timestamp without one would show another clock time.
    [3, 6, 9].iter().fold(name.unwrap_or_else(|| "String".to_owned()), |name, digits| {
        name.replace(&format!("DateTime64({digits})"), &format!("DateTime64({digits}, 'UTC')"))
    })
}

fn define(field: &Field, is_optional: bool, default: Option<String>) -> String {
    let name = type_name(&field.schema);
    let comment = literal(&format!("{MARK}{name}"));
    let is_nullable = is_optional && !ColumnType::parse(&name).accepts_null();
    let name = if is_nullable { format!("Nullable({name})") } else { name };
    let default = default.map(|it| format!(" DEFAULT {it}")).unwrap_or_default();
    format!("{} {name}{default} COMMENT {comment}", quote(&field.name))
}

#[cfg(test)]
mod tests {
    use connector::{Data, Kind, Value};
    use connector_testkit::{Server as Mock, record, settings};

    use super::*;
    use crate::settings::Config;

    #[test]
    fn a_new_table_of_a_copy_leaves_is_deleted_to_the_source() {
        Mock::new(|_| (200, String::new())).run(async |env| {
            let given = [("hostname", "server"), ("port", "80"), ("ssl", "false")];
            let config = Config::read(&settings(&given)).expect("valid");
            let mut server = Server::new(&env, &config).expect("a server");
            let (origin, mut versions) = (record("t", 0, "{}").origin, Versions::default());
            let row = Schema::of_fields([("id", Schema::new(Kind::Int32))]);
            for is_copy in [false, true] {
                let open =
                    Replica::open(&mut server, config.table("t"), &origin, &mut versions, is_copy);
                let create = open.await.expect("opened").create(&row, &row, None);
                assert_ne!(create.contains(IS_DELETED), is_copy);
            }
        });
    }

    #[test]
    fn a_delete_applies_after_its_integer_key_was_widened() {
        let id = r#"{"name":"id","type":"Int32","is_in_sorting_key":1,"comment":"ottla: Int32"}"#;
        Mock::new(move |_| (200, id.to_owned())).run(async |env| {
            let given = [("hostname", "server"), ("port", "80"), ("ssl", "false")];
            let config = Config::read(&settings(&given)).expect("valid");
            let mut server = Server::new(&env, &config).expect("a server");
            let (mut delete, mut versions) = (record("t", 0, "{}"), Versions::default());
            delete.record.value = Data::plain(Value::Null);
            let open =
                Replica::open(&mut server, config.table("t"), &delete.origin, &mut versions, true);
            let mut replica = open.await.expect("opened");
            for (kind, value, applies) in [
                (Kind::Int16, Value::Int16(1), true),
                (Kind::Int64, Value::Int64(1 << 32), false),
                (Kind::String, Value::text("1"), false),
            ] {
                let key = Schema::of_fields([("id", Schema::new(kind))]);
                delete.record.key = Data::new(key.into(), Value::Struct(vec![value]));
                assert_eq!(matches!(replica.plan(&delete).expect("a plan"), Plan::Insert), applies);
            }
        });
    }
}
