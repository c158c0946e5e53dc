//! Makes records of changes, as Debezium's envelope has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::debezium::DELETES_FOLLOW;
use connector::{Data, Header, Kind, Record, Row, Schema, Value};
use env::Env;

use crate::notifications::Notice;
use crate::options::{Options, new_id};
use crate::table::Table;

/// What happened to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// It was read by a snapshot.
    Read,
    Create,
    Update,
    Delete,
    /// All rows of the table went.
    Truncate,
}

/// A row: one value for each column of the table. In a copy, one more may follow: a map from the places
/// of the values that have lost something to their texts.
pub(crate) type RowValues = Vec<Value>;

/// Makes records.
#[derive(Debug)]
pub(crate) struct Recorder {
    pub(crate) env: Env,
    pub(crate) options: Arc<Options>,
    operations: [Value; 5],
    transaction: Option<Transaction>,
    schemas: Schemas,
    /// The timestamp of the last change, and whether that was a truncation.
    last: (i64, bool),
}

/// Schemas of records that are no changes.
#[derive(Debug)]
struct Schemas {
    transaction_key: Arc<Schema>,
    transaction: Arc<Schema>,
    heartbeat_key: Arc<Schema>,
    heartbeat: Arc<Schema>,
}

/// Counts the changes of a transaction.
#[derive(Debug, Default)]
struct Transaction {
    changes: i64,
    by_table: BTreeMap<String, i64>,
}

impl Recorder {
    pub(crate) fn new(env: &Env, options: Arc<Options>) -> Self {
        let operations = ["r", "c", "u", "d", "t"].map(Value::text);
        Recorder {
            env: env.clone(),
            options,
            operations,
            transaction: None,
            schemas: Schemas::new(),
            last: (0, false),
        }
    }

    /// Writes a change as one record, or as up to three: a deletion is followed by a tombstone,
    /// and a change of the key is a deletion and a creation.
    pub(crate) fn change(
        &mut self,
        table: &Table,
        operation: Operation,
        (mut before, mut after): (Option<RowValues>, Option<RowValues>),
        source: Value,
        transaction: &str,
        out: &mut Vec<Record>,
    ) {
        let (skipped, start) = (self.options.skipped, out.len());
        let key = |row: &Option<RowValues>| row.as_ref().and_then(|row| key_of(table, row));
        let (old_key, new_key) = (key(&before), key(&after));
        let exact = after.as_mut().and_then(|row| table.take_exact(row));
        for row in [&mut before, &mut after].into_iter().flatten() {
            table.publish(row);
        }
        let changes_key = operation == Operation::Update && old_key.is_some() && old_key != new_key;
        let has_truncates = crate::converge::publishes_truncate(&self.options, table);
        let skips_unchanged = self.options.skip_unchanged && !changes_key;
        match operation {
            Operation::Truncate if !has_truncates => {
                if !crate::converge::follows_truncate(&self.options, table) {
                    self.options.log.skipped_truncate(&table.name());
                } else if skipped.is_default {
                    let need = crate::repair::Need::Deletes;
                    crate::repair::note_need(&self.options, &table.name(), need);
                }
                return;
            }
            Operation::Create if skipped.inserts => return,
            Operation::Update if skipped.updates => return,
            Operation::Delete if skipped.deletes => return,
            Operation::Update if skips_unchanged && before == after => return,
            _ => {}
        }
        if has_truncates {
            self.advance_timestamp(operation == Operation::Truncate);
        }
        if !changes_key {
            let key = if operation == Operation::Delete { old_key } else { new_key };
            let value = self.envelope(table, operation, (before, after), source, transaction);
            let has_deletes = operation == Operation::Truncate
                && crate::converge::follows_truncate(&self.options, table);
            let mark = has_deletes.then(|| Header {
                name: DELETES_FOLLOW.into(),
                data: Data::new(Schema::new(Kind::String).into(), Value::text("true")),
            });
            out.push(self.record(table, key, value, mark.or(exact)));
            if operation == Operation::Delete && self.options.tombstones {
                out.push(tombstone(&out[start]));
            }
            return;
        }
        let (new, old) = (header("newkey", &new_key), header("oldkey", &old_key));
        if !skipped.deletes {
            let rows = (before, None);
            let value = self.envelope(table, Operation::Delete, rows, source.clone(), transaction);
            out.push(self.record(table, old_key, value, new));
            if self.options.tombstones {
                out.push(tombstone(&out[start]));
            }
        }
        if !skipped.inserts {
            let value = self.envelope(table, Operation::Create, (None, after), source, transaction);
            let mut created = self.record(table, new_key, value, old);
            created.headers.extend(exact);
            out.push(created);
        }
    }

    /// Makes the change events of rows that a load has read. In a copy, an event carries the rows that
    /// follow it, unless one of them needs a header of its own.
    pub(crate) fn read(
        &mut self,
        table: &Table,
        rows: impl Iterator<Item = RowValues>,
        source: &Value,
    ) -> Vec<(Record, Vec<Row>)> {
        let mut events: Vec<(Record, Vec<Row>)> = Vec::new();
        let mut records = Vec::with_capacity(1);
        let mut has_carrier = false;
        for mut row in rows {
            let is_plain =
                self.options.is_copy && table.key.is_some() && row.len() == table.width();
            if let Some((_, carried)) = events.last_mut().filter(|_| has_carrier && is_plain) {
                let key = Value::Struct(table.key_values(&row));
                table.publish(&mut row);
                carried.push(Row { key, after: Value::Struct(row) });
                continue;
            }
            self.change(
                table,
                Operation::Read,
                (None, Some(row)),
                source.clone(),
                "",
                &mut records,
            );
            has_carrier = is_plain;
            events.extend(records.drain(..).map(|record| (record, Vec::new())));
        }
        events
    }

    /// A truncation goes to one partition, so only its timestamp orders it among the changes in
    /// the others. It therefore shares its millisecond with no change of a row.
    fn advance_timestamp(&mut self, is_truncate: bool) {
        let (last, was_truncate) = self.last;
        let earliest = last + i64::from(is_truncate != was_truncate);
        self.last = (self.env.clock().wall_ms().max(earliest), is_truncate);
    }

    fn envelope(
        &mut self,
        table: &Table,
        operation: Operation,
        (before, after): (Option<RowValues>, Option<RowValues>),
        source: Value,
        transaction: &str,
    ) -> Data {
        let row = |row: Option<RowValues>| row.map_or(Value::Null, Value::Struct);
        let place = match &self.transaction {
            // The rows of an incremental snapshot are not part of the transaction with its signal.
            Some(_) if !transaction.is_empty() => self.position(&table.name(), transaction),
            _ => Value::Null,
        };
        let now = self.env.clock().wall_ms();
        let value = Value::Struct(vec![
            row(before),
            row(after),
            source,
            place,
            self.operations[operation as usize].clone(),
            Value::Int64(now),
            Value::Int64(now * 1_000),
            Value::Int64(now * 1_000_000),
        ]);
        Data::new(Arc::clone(&table.envelope), value)
    }

    /// Counts a change, and returns its place in the transaction.
    pub(crate) fn position(&mut self, table: &str, id: &str) -> Value {
        let Some(transaction) = &mut self.transaction else { return Value::Null };
        transaction.changes += 1;
        let of_table = match transaction.by_table.get_mut(table) {
            Some(count) => count,
            None => transaction.by_table.entry(table.to_owned()).or_default(),
        };
        *of_table += 1;
        Value::Struct(vec![
            Value::text(id),
            Value::Int64(transaction.changes),
            Value::Int64(*of_table),
        ])
    }

    fn record(
        &self,
        table: &Table,
        key: Option<Data>,
        value: Data,
        first: Option<Header>,
    ) -> Record {
        let common = self.options.headers.iter().chain(&table.header);
        Record {
            topic: Arc::clone(&table.topic),
            partition: None,
            key: key.unwrap_or(Data::NULL),
            value,
            headers: first.into_iter().chain(common.cloned()).collect(),
            timestamp: crate::converge::publishes_truncate(&self.options, table)
                .then_some(self.last.0),
        }
    }

    /// Starts to count, and returns the record of a transaction's begin if those are wanted.
    pub(crate) fn begin(&mut self, id: &str, at_ms: i64) -> Option<Record> {
        let topic = Arc::clone(self.options.transactions.as_ref()?);
        self.transaction = Some(Transaction::default());
        let value = vec![
            Value::text("BEGIN"),
            Value::text(id),
            Value::Null,
            Value::Null,
            Value::Int64(at_ms),
        ];
        Some(self.transaction_record(topic, id, value))
    }

    /// Returns the record of a transaction's end if those are wanted.
    pub(crate) fn end(&mut self, id: &str, at_ms: i64) -> Option<Record> {
        let topic = Arc::clone(self.options.transactions.as_ref()?);
        let transaction = self.transaction.take()?;
        let tables = transaction.by_table.into_iter();
        let tables = tables
            .map(|(table, count)| Value::Struct(vec![Value::text(table), Value::Int64(count)]));
        let value = vec![
            Value::text("END"),
            Value::text(id),
            Value::Int64(transaction.changes),
            Value::Array(tables.collect()),
            Value::Int64(at_ms),
        ];
        Some(self.transaction_record(topic, id, value))
    }

    fn transaction_record(&self, topic: Arc<str>, id: &str, value: RowValues) -> Record {
        let key = Value::Struct(vec![Value::text(id)]);
        plain(
            topic,
            Data::new(Arc::clone(&self.schemas.transaction_key), key),
            Data::new(Arc::clone(&self.schemas.transaction), Value::Struct(value)),
        )
    }

    /// Tells what has become of a snapshot. Returns a record if there is a topic for it.
    pub(crate) fn notice(&self, notice: Notice) -> Option<Record> {
        let Options { notifications, prefix, .. } = &*self.options;
        notifications.tell(notice, prefix, new_id(&self.env), self.env.clock().wall_ms())
    }

    /// Says that the connector lives, if heartbeats are wanted.
    pub(crate) fn heartbeat(&self) -> Option<Record> {
        let heartbeat = self.options.heartbeat.as_ref()?;
        let key = Value::Struct(vec![Value::String(Arc::clone(&self.options.prefix))]);
        let value = Value::Struct(vec![Value::Int64(self.env.clock().wall_ms())]);
        Some(plain(
            Arc::clone(&heartbeat.topic),
            Data::new(Arc::clone(&self.schemas.heartbeat_key), key),
            Data::new(Arc::clone(&self.schemas.heartbeat), value),
        ))
    }
}

impl Schemas {
    fn new() -> Self {
        let text = || Schema::new(Kind::String);
        let number = || Schema::new(Kind::Int64);
        let named = |schema: Schema, name: &str| {
            Arc::new(schema.named(format!("io.debezium.connector.common.{name}")).version(1))
        };
        let counted = [("data_collection", text()), ("event_count", number())];
        let counted = Schema::of_fields(counted).named("event.collection").version(1).optional();
        let transaction = Schema::of_fields([
            ("status", text()),
            ("id", text()),
            ("event_count", number().optional()),
            ("data_collections", Schema::new(Kind::Array(counted.into())).optional()),
            ("ts_ms", number()),
        ]);
        Schemas {
            transaction_key: named(Schema::of_fields([("id", text())]), "TransactionMetadataKey"),
            transaction: named(transaction, "TransactionMetadataValue"),
            heartbeat_key: named(Schema::of_fields([("serverName", text())]), "ServerNameKey"),
            heartbeat: named(Schema::of_fields([("ts_ms", number())]), "Heartbeat"),
        }
    }
}

/// A record without headers.
pub(crate) fn plain(topic: Arc<str>, key: Data, value: Data) -> Record {
    Record { topic, partition: None, key, value, headers: Vec::new(), timestamp: None }
}

fn key_of(table: &Table, row: &RowValues) -> Option<Data> {
    let key = table.key.as_ref()?;
    Some(Data::new(Arc::clone(&key.schema), Value::Struct(table.key_values(row))))
}

fn header(name: &str, key: &Option<Data>) -> Option<Header> {
    let data = key.clone()?;
    Some(Header { name: format!("__debezium.{name}").into(), data })
}

fn tombstone(deletion: &Record) -> Record {
    Record { value: Data::NULL, ..deletion.clone() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use connector::Settings;

    use super::*;
    use crate::table::{Column, SourceType};

    fn recorder(settings: &[(&str, &str)]) -> (Recorder, Table) {
        let given = settings.iter().chain(&[("topic.prefix", "p")]);
        let given = given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let env = Env::sim(1);
        let settings = Settings::from(given.collect::<BTreeMap<_, _>>());
        let options = Options::read(&env, &settings, "postgresql").expect("good settings");
        let column = |name: &str| Column {
            name: name.to_owned(),
            schema: Schema::new(Kind::Int32),
            source: SourceType::default(),
        };
        let source = Arc::new(Schema::new(Kind::Struct(Vec::new())));
        let columns = vec![column("note"), column("id")];
        let table = Table::new(&options, &source, ["public", "t"], columns, &["id".to_owned()]);
        (Recorder::new(&env, Arc::new(options)), table.expect("a valid table"))
    }

    /// Writes a change, and shows of each record the key, the operation and the row.
    fn change(
        settings: &[(&str, &str)],
        operation: Operation,
        before: Option<[i32; 2]>,
        after: Option<[i32; 2]>,
    ) -> Vec<String> {
        let (mut recorder, table) = recorder(settings);
        let row = |row: Option<[i32; 2]>| row.map(|row| row.map(Value::Int32).to_vec());
        let mut out = Vec::new();
        let source = Value::Struct(Vec::new());
        recorder.change(&table, operation, (row(before), row(after)), source, "", &mut out);
        let show = |record: Record| {
            let key = match record.key.value {
                Value::Struct(values) => values[0].as_integer().expect("a number"),
                other => panic!("{other:?}"),
            };
            let operation = record
                .value
                .field("op")
                .map_or("tombstone", |(value, _)| value.as_text().expect("a string"));
            let header = record.headers.first().map_or("", |header| &*header.name);
            format!("{key} {operation} {header}").trim_end().to_owned()
        };
        out.into_iter().map(show).collect()
    }

    const PLAIN: &[(&str, &str)] = &[("extended.headers.enabled", "false")];

    #[test]
    fn a_deletion_has_a_tombstone() {
        let records = change(PLAIN, Operation::Delete, Some([5, 1]), None);
        assert_eq!(records, ["1 d", "1 tombstone"]);
        let without = [PLAIN[0], ("tombstones.on.delete", "false")];
        assert_eq!(change(&without, Operation::Delete, Some([5, 1]), None), ["1 d"]);
    }

    #[test]
    fn a_new_key_is_a_deletion_and_a_creation() {
        let records = change(PLAIN, Operation::Update, Some([5, 1]), Some([5, 2]));
        let expected =
            ["1 d __debezium.newkey", "1 tombstone __debezium.newkey", "2 c __debezium.oldkey"];
        assert_eq!(records, expected);
    }

    #[test]
    fn skipped_operations_apply_to_both_halves_of_a_key_change() {
        let skipping = |operation| {
            let settings = [PLAIN[0], ("skipped.operations", operation)];
            change(&settings, Operation::Update, Some([5, 1]), Some([5, 2]))
        };
        assert_eq!(skipping("d"), ["2 c __debezium.oldkey"]);
        assert_eq!(skipping("c"), ["1 d __debezium.newkey", "1 tombstone __debezium.newkey"]);
    }

    #[test]
    fn a_change_of_an_excluded_key_column_is_a_change() {
        let settings = [
            PLAIN[0],
            ("skip.messages.without.change", "true"),
            ("column.exclude.list", "public.t.id"),
            ("errors.accepted.distortions", "excluded-key"),
        ];
        assert_eq!(change(&settings, Operation::Update, Some([5, 1]), Some([5, 2])).len(), 3);
    }

    #[test]
    fn updates_without_a_change_can_be_left_out() {
        let same = Some([5, 1]);
        assert_eq!(change(PLAIN, Operation::Update, same, same), ["1 u"]);
        let skips = [PLAIN[0], ("skip.messages.without.change", "true")];
        assert_eq!(change(&skips, Operation::Update, same, same), [""; 0]);
    }

    #[test]
    fn timestamps_order_a_truncate_among_the_changes_around_it() {
        let ((mut recorder, table), mut out) =
            (recorder(&[("skipped.operations", "none")]), Vec::new());
        for operation in [Operation::Create, Operation::Truncate, Operation::Create] {
            recorder.change(&table, operation, (None, None), Value::Null, "", &mut out);
        }
        assert!(out.len() == 3 && out.is_sorted_by(|a, b| a.timestamp < b.timestamp));
    }

    #[test]
    fn a_skipped_truncate_is_logged() {
        let ((mut recorder, table), mut out) =
            (recorder(&[("converge.enabled", "false")]), Vec::new());
        recorder.change(&table, Operation::Truncate, (None, None), Value::Null, "", &mut out);
        assert!(out.is_empty());
        assert!(recorder.options.log.logged()[0].starts_with("skipping TRUNCATE of public.t"));
    }
}
