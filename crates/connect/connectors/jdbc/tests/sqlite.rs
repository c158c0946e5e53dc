//! Whole batches into a file of SQLite, which needs no server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use connector::{
    Data, Error, Errors, Kind, Original, Outcome, Record, Refused, Schema, Settings, Sink,
    SinkRecord, TopicPartition, Value,
};
use env::{Env, OsOptions};
use rusqlite::Connection;

/// A file that is deleted at the end.
struct File(PathBuf);

impl File {
    fn new(name: &str) -> Self {
        let name = format!("ottla-sink-{}-{name}.db", std::process::id());
        let path = std::env::temp_dir().join(name);
        drop(std::fs::remove_file(&path));
        File(path)
    }

    fn rows(&self, query: &str) -> Vec<String> {
        let connection = Connection::open(&self.0).expect("a database");
        let mut query = connection.prepare(query).expect("a query");
        let rows = query.query_map([], |row| row.get::<_, String>(0)).expect("rows");
        rows.map(|row| row.expect("a string")).collect()
    }
}

impl Drop for File {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

#[derive(Default)]
struct Reported(Mutex<Vec<(i64, String)>>, Mutex<Vec<String>>);

#[async_trait]
impl Errors for Reported {
    fn warning(&self, key: &str, _: &str) {
        self.1.lock().expect("no panic").push(key.to_owned());
    }

    fn clear_warning(&self, key: &str) {
        self.1.lock().expect("no panic").retain(|it| it != key);
    }

    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        let mut reported = self.0.lock().expect("no panic");
        reported.push((record.offset, reason.to_string()));
        Ok(())
    }
}

fn sink(env: &Env, class: &str) -> Box<dyn Sink> {
    let mut sinks =
        connector_jdbc::plugins(env).into_iter().filter_map(connector::Plugin::into_sink);
    sinks.find(|sink| sink.description().class == class).expect("a sink")
}

fn settings(file: &Path, more: &[(&str, &str)]) -> Settings {
    let url = format!("jdbc:sqlite:{}", file.display());
    let mut values = BTreeMap::from([("connection.url".to_owned(), url)]);
    values.extend(more.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    Settings::from(values)
}

fn key(id: i64) -> Data {
    let schema = Schema::of_fields([("id", Schema::new(Kind::Int64))]);
    Data::new(Arc::new(schema), Value::Struct(vec![Value::Int64(id)]))
}

fn record(offset: i64, key: Data, value: Data) -> SinkRecord {
    SinkRecord {
        record: Record {
            topic: "orders".into(),
            partition: Some(0),
            key,
            value,
            headers: Vec::new(),
            timestamp: None,
        },
        origin: TopicPartition { topic: "orders".into(), partition: 0, topic_id: None },
        offset,
        original: Original::default(),
        rows: Vec::new(),
    }
}

const UPSERT: &[(&str, &str)] = &[
    ("insert.mode", "upsert"),
    ("pk.mode", "record_key"),
    ("delete.enabled", "true"),
    ("auto.create", "true"),
    ("auto.evolve", "true"),
];

#[test]
fn tables_are_created_and_follow_the_records() {
    let (file, env) = (File::new("upsert"), Env::os(&OsOptions::default()).expect("threads"));
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let old = Arc::new(Schema::of_fields([
        ("id", Schema::new(Kind::Int64)),
        ("it's \"here\"", Schema::new(Kind::String).optional()),
    ]));
    let new = Arc::new(Schema::of_fields([
        ("id", Schema::new(Kind::Int64)),
        ("it's \"here\"", Schema::new(Kind::String).optional()),
        ("more", Schema::new(Kind::Float64).optional()),
    ]));
    let row = |id: i64, text: &str| {
        Data::new(Arc::clone(&old), Value::Struct(vec![Value::Int64(id), Value::text(text)]))
    };
    let longer = |id: i64, text: &str, more: f64| {
        let values = vec![Value::Int64(id), Value::text(text), Value::Float64(more)];
        Data::new(Arc::clone(&new), Value::Struct(values))
    };
    let reported = Arc::new(Reported::default());
    env.block_on(async {
        let settings = settings(&file.0, UPSERT);
        let mut task = sink.start(settings, Arc::clone(&reported) as _).await.expect("a task");
        let batch = [
            record(0, key(1), row(1, "a'; DROP TABLE orders; --")),
            record(1, key(2), row(2, "b")),
            record(2, key(1), longer(1, "c", 0.5)),
            record(3, key(2), Data::NULL),
            record(4, Data::NULL, row(3, "the record key, which is null")),
            record(5, key(4), Data::plain(Value::text("no schema"))),
        ];
        // The same records come again after a failure, and change nothing more.
        task.put(&batch).await.expect("written");
        task.put(&batch).await.expect("written");
        task.stop().await;
    });
    let rows = file.rows("SELECT id || ' ' || \"it's \"\"here\"\"\" || ' ' || more FROM orders");
    assert_eq!(rows, ["1 c 0.5"]);
    let reported = reported.0.lock().expect("no panic");
    let offsets: Vec<i64> = reported.iter().map(|(offset, _)| *offset).collect();
    assert_eq!(offsets, [4, 5, 4, 5]);
    assert!(reported[0].1.contains("the record key, which is null"), "{}", reported[0].1);
    assert!(reported[1].1.contains("schemas.enable=true"), "{}", reported[1].1);
}

#[test]
fn what_the_database_refuses_is_reported_alone() {
    let (file, env) = (File::new("refused"), Env::os(&OsOptions::default()).expect("threads"));
    let connection = Connection::open(&file.0).expect("a database");
    let table = "CREATE TABLE orders (id INTEGER PRIMARY KEY, x INTEGER CHECK (x % 7 > 0)) STRICT";
    connection.execute(table, []).expect("a table");
    let sink = sink(&env, "io.debezium.connector.jdbc.JdbcSinkConnector");
    let schema = Arc::new(Schema::of_fields([("x", Schema::new(Kind::Int64))]));
    let batch: Vec<SinkRecord> = (0..50)
        .map(|id| {
            let value = Data::new(Arc::clone(&schema), Value::Struct(vec![Value::Int64(id)]));
            record(id, key(id), value)
        })
        .collect();
    let reported = Arc::new(Reported::default());
    env.block_on(async {
        let more = [("insert.mode", "insert"), ("primary.key.mode", "record_key")];
        let settings = settings(&file.0, &more);
        let mut task = sink.start(settings, Arc::clone(&reported) as _).await.expect("a task");
        task.put(&batch).await.expect("written");
        task.stop().await;
    });
    let reported = reported.0.lock().expect("no panic");
    let offsets: Vec<i64> = reported.iter().map(|(offset, _)| *offset).collect();
    assert_eq!(offsets, [0, 7, 14, 21, 28, 35, 42, 49]);
    assert_eq!(file.rows("SELECT CAST(count(*) AS TEXT) FROM orders"), ["42"]);
}

#[test]
fn the_test_of_a_connection_changes_nothing() {
    let (file, env) = (File::new("test"), Env::os(&OsOptions::default()).expect("threads"));
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let outcomes = |settings: &Settings| {
        let report = env.block_on(sink.test(settings));
        report.steps.iter().map(|step| (step.name, step.outcome)).collect::<Vec<_>>()
    };
    let missing = settings(&file.0, &[("topics", "orders")]);
    assert_eq!(outcomes(&missing), [("file", Outcome::Good), ("tables", Outcome::Bad)]);
    assert!(!file.0.exists());
    drop(Connection::open(&file.0).expect("a database").execute("CREATE TABLE x (y)", []));
    assert_eq!(outcomes(&missing).last(), Some(&("tables", Outcome::Bad)));
}

#[test]
fn a_missing_table_or_column_stops_the_task_and_blames_no_record() {
    let (file, env) = (File::new("missing"), Env::os(&OsOptions::default()).expect("threads"));
    let connection = Connection::open(&file.0).expect("a database");
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let reported = Arc::new(Reported::default());
    env.block_on(async {
        let task = sink.start(settings(&file.0, &[]), Arc::clone(&reported) as _).await;
        let (mut task, batch) = (task.expect("a task"), [record(0, Data::NULL, key(1))]);
        for (expected, repair) in [
            ("table orders does not exist", "CREATE TABLE orders (x)"),
            ("table orders has no column id", "ALTER TABLE orders ADD COLUMN ID"),
        ] {
            let error = task.put(&batch).await.expect_err(expected);
            assert!(matches!(&error, Error::Failed(text) if text.starts_with(expected)), "{error}");
            connection.execute(repair, []).expect("repaired");
        }
        task.put(&batch).await.expect("written");
    });
    assert_eq!(*reported.0.lock().expect("no panic"), []);
}

#[test]
fn a_record_without_a_key_does_not_affect_later_updates_and_deletes() {
    let (file, env) = (File::new("update"), Env::os(&OsOptions::default()).expect("threads"));
    let table =
        "CREATE TABLE orders (id, record_value); INSERT INTO orders VALUES (1, ''), (2, '')";
    Connection::open(&file.0).expect("a database").execute_batch(table).expect("a table");
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let text = Data::new(Schema::new(Kind::String).into(), Value::text("new"));
    let (first, reported) = (key(1), Arc::new(Reported::default()));
    let batch = [
        record(0, Data { value: Value::Null, ..first.clone() }, text.clone()),
        record(1, first, text),
        record(2, key(2), Data::NULL),
    ];
    env.block_on(async {
        let more =
            [("insert.mode", "update"), ("pk.mode", "record_key"), ("delete.enabled", "true")];
        let task = sink.start(settings(&file.0, &more), Arc::clone(&reported) as _).await;
        task.expect("a task").put(&batch).await.expect("written");
    });
    assert_eq!(file.rows("SELECT id || record_value FROM orders"), ["1new"]);
    assert_eq!(reported.0.lock().expect("no panic").len(), 1);
}

/// Upserts values with the key 1. Returns an expression over the rows, and the rejected offsets.
fn upserted(name: &str, columns: &str, values: Vec<Data>, shown: &str) -> (Vec<String>, Vec<i64>) {
    let (file, env) = (File::new(name), Env::os(&OsOptions::default()).expect("threads"));
    let table = format!("CREATE TABLE orders (id INTEGER PRIMARY KEY, {columns})");
    Connection::open(&file.0).expect("a database").execute_batch(&table).expect("a table");
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let batch: Vec<_> =
        (0..).zip(values).map(|(at, it)| record(at, plain(r#"{"id":1}"#), it)).collect();
    let reported = Arc::new(Reported::default());
    env.block_on(async {
        let task = sink.start(settings(&file.0, UPSERT), Arc::clone(&reported) as _).await;
        task.expect("a task").put(&batch).await.expect("written");
    });
    let rejected = reported.0.lock().expect("no panic").iter().map(|it| it.0).collect();
    (file.rows(&format!("SELECT {shown} FROM orders")), rejected)
}

fn plain(json: &'static str) -> Data {
    convert::JsonCodec::new(false).read(&json.into()).expect("JSON")
}

#[test]
fn plain_json_fills_an_existing_table_except_its_generated_columns() {
    let values = vec![plain(r#"{"twice":0,"doc":{"a":[{"b":null}]}}"#), plain(r#"{"junk":1}"#)];
    let (rows, rejected) = upserted("plain", "twice AS (2 * id), doc", values, "twice || doc");
    assert_eq!(rows, [r#"2{"a":[{"b":null}]}"#]);
    assert_eq!(rejected, [1]);
}

#[test]
fn a_struct_is_written_as_json() {
    let inner = Schema::of_fields([("n", Schema::new(Kind::Int64))]);
    let value = Value::Struct(vec![Value::Struct(vec![Value::Int64(7)])]);
    let values = vec![Data::new(Schema::of_fields([("doc", inner)]).into(), value)];
    assert_eq!(upserted("struct", "doc", values, "doc").0, [r#"{"n":7}"#]);
}

#[test]
fn a_toast_placeholder_keeps_the_value_of_an_earlier_record_in_the_batch() {
    let values = vec![
        plain(r#"{"big":"kept","n":1}"#),
        plain(r#"{"big":"__debezium_unavailable_value","n":2}"#),
    ];
    assert_eq!(upserted("toast", "big NOT NULL, n", values, "big || n").0, ["kept2"]);
}

#[test]
fn the_warning_of_a_toast_placeholder_ends_with_its_row() {
    let (file, env) = (File::new("gone-toast"), Env::os(&OsOptions::default()).expect("threads"));
    let table = "CREATE TABLE orders (id PRIMARY KEY, big)";
    Connection::open(&file.0).expect("a database").execute_batch(table).expect("a table");
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let settings = settings(&file.0, &[("pk.mode", "record_key"), ("delete.enabled", "true")]);
    let row = plain(r#"{"big":"__debezium_unavailable_value"}"#);
    let reported = Arc::new(Reported::default());
    env.block_on(async {
        let mut task = sink.start(settings, Arc::clone(&reported) as _).await.expect("a task");
        for (id, value, warnings) in [(1, row, 1), (2, Data::NULL, 1), (1, Data::NULL, 0)] {
            task.put(&[record(0, key(id), value)]).await.expect("written");
            assert_eq!(reported.1.lock().expect("no panic").len(), warnings);
        }
    });
}

#[test]
fn a_toast_placeholder_in_a_new_row_is_a_warning() {
    let (file, env) = (File::new("new-toast"), Env::os(&OsOptions::default()).expect("threads"));
    let table = "CREATE TABLE orders (big)";
    Connection::open(&file.0).expect("a database").execute_batch(table).expect("a table");
    let sink = sink(&env, "io.confluent.connect.jdbc.JdbcSinkConnector");
    let batch = [record(0, key(1), plain(r#"{"big":"__debezium_unavailable_value"}"#))];
    let reported = Arc::new(Reported::default());
    env.block_on(async {
        let task = sink.start(settings(&file.0, &[]), Arc::clone(&reported) as _).await;
        task.expect("a task").put(&batch).await.expect("written");
    });
    assert_eq!(reported.1.lock().expect("no panic").len(), 1);
}

/// Tolerates no record, and says whether the sink ran before the upgrade.
struct Strict {
    is_upgraded: bool,
}

#[async_trait]
impl Errors for Strict {
    fn is_upgraded(&self) -> bool {
        self.is_upgraded
    }

    async fn report(&self, _: &SinkRecord, reason: Refused) -> Result<(), Error> {
        Err(Error::Failed(reason.0))
    }
}

/// Puts a change event for the table's one row. Returns the number of rows, or the error.
fn after_event(name: &str, op: &str, given: &[(&str, &str)], is_upgraded: bool) -> String {
    let (file, env) = (File::new(name), Env::os(&OsOptions::default()).expect("threads"));
    let key_type = if given.contains(&("insert.mode", "upsert")) { "PRIMARY KEY" } else { "" };
    let table = format!("CREATE TABLE orders (id {key_type}); INSERT INTO orders VALUES (1)");
    Connection::open(&file.0).expect("a database").execute_batch(&table).expect("a table");
    let row = || Schema::of_fields([("id", Schema::new(Kind::Int64))]).optional();
    let fields =
        [("before", row()), ("after", row()), ("source", row()), ("op", Schema::new(Kind::String))];
    let schema = Arc::new(Schema::of_fields(fields).named("orders.Envelope"));
    let after = if op == "u" { key(1).value } else { Value::Null };
    let event = Value::Struct(vec![Value::Null, after, Value::Null, Value::text(op)]);
    let records = [record(0, key(1), Data::new(schema, event))];
    let sink = sink(&env, "io.debezium.connector.jdbc.JdbcSinkConnector");
    let written = env.block_on(async {
        let starting = sink.start(settings(&file.0, given), Arc::new(Strict { is_upgraded }));
        starting.await.expect("a task").put(&records).await
    });
    match written {
        Ok(()) => file.rows("SELECT count(*) || ' rows' FROM orders").concat(),
        Err(error) => error.to_string(),
    }
}

const KEYED: [(&str, &str); 2] = [("insert.mode", "upsert"), ("primary.key.mode", "record_key")];

#[test]
fn a_change_applies_or_is_rejected_unless_the_config_ignores_it() {
    let keyed_with = |setting| [&KEYED[..], &[setting]].concat();
    for (op, given, expected) in [
        ("d", KEYED.to_vec(), "0 rows"),
        ("d", keyed_with(("delete.enabled", "false")), "1 rows"),
        ("d", vec![], "does not write by the record key"),
        ("d", vec![("insert.mode", "insert")], "1 rows"),
        ("u", vec![], "insert it beside the old one"),
        ("u", vec![("insert.mode", "insert")], "2 rows"),
        ("t", KEYED.to_vec(), "set truncate.enabled=true"),
        ("t", keyed_with(("truncate.enabled", "true")), "0 rows"),
        ("t", keyed_with(("truncate.enabled", "false")), "1 rows"),
        ("t", keyed_with(("delete.enabled", "false")), "1 rows"),
    ] {
        let found = after_event("changes", op, &given, false);
        assert!(found.contains(expected), "{op} with {given:?}: {found}");
    }
}

#[test]
fn a_sink_from_before_the_upgrade_asks_before_its_first_delete() {
    assert!(after_event("asks", "d", &KEYED, true).contains("set delete.enabled=true to apply"));
    let answered = [&KEYED[..], &[("delete.enabled", "true")]].concat();
    assert_eq!(after_event("asks", "d", &answered, true), "0 rows");
}
