//! Counts the queries of the catalog, and the statements, for records whose schemas are allocated anew.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use connector::{Data, Header, Kind, Original, Record, Schema, Settings, SinkRecord};
use connector::{TopicPartition, Value};
use convert::{ConverterPlugin, Side};

use super::*;
use crate::change::Reader;
use crate::database::{Database, Rows};
use crate::settings::{InsertMode, KeyMode};
use crate::source::{PartSender, Query};
use crate::steps::steps;

/// A database whose tables have the column `id`.
struct Counting {
    queries: Arc<AtomicUsize>,
}

#[async_trait]
impl Database for Counting {
    async fn columns(&mut self, _: &TableName) -> Result<Vec<ExistingColumn>, RemoteError> {
        self.queries.fetch_add(1, Ordering::Relaxed);
        Ok(vec![ExistingColumn { name: "id".to_owned(), ..ExistingColumn::default() }])
    }

    async fn execute(&mut self, statement: &str) -> Result<(), RemoteError> {
        panic!("{statement}")
    }

    async fn write(&mut self, rows: &Rows<'_>) -> Result<(), RemoteError> {
        panic!("{rows:?}")
    }

    async fn read(&mut self, _: &Query, _: PartSender) -> Result<(), RemoteError> {
        panic!("a sink reads no rows")
    }

    async fn is_read_only(&mut self) -> Result<bool, RemoteError> {
        Ok(false)
    }

    async fn version(&mut self) -> Result<String, RemoteError> {
        Ok(String::new())
    }

    async fn missing_privileges(
        &mut self,
        _: &TableName,
        _: bool,
    ) -> Result<Option<String>, RemoteError> {
        Ok(None)
    }

    async fn close(&mut self) {}
}

#[derive(Debug, PartialEq)]
struct Counts {
    catalog_queries: usize,
    statements: usize,
}

/// Prepares a hundred upserts. `change` gets each record with its number.
fn count(key: KeyMode, mut change: impl FnMut(&mut Record, i64)) -> Counts {
    let mut config = Config::for_tests("jdbc:postgresql://localhost/d");
    config.insert = InsertMode::Upsert;
    config.key = key;
    config.key_fields = vec!["id".to_owned()];
    let config = Arc::new(config);
    let mut reader = Reader::new(Arc::clone(&config));
    let schema = row(0).schema;
    let mut changes = Vec::new();
    for offset in 0..100 {
        let mut record = Record {
            topic: "orders".into(),
            partition: None,
            key: Data::NULL,
            value: Data { schema: schema.clone(), ..row(offset) },
            headers: Vec::new(),
            timestamp: None,
        };
        change(&mut record, offset);
        let origin = TopicPartition { topic: "orders".into(), partition: 0, topic_id: None };
        let record =
            SinkRecord { record, origin, offset, original: Original::default(), rows: Vec::new() };
        changes.push(reader.read(&record, 0).unwrap().unwrap());
    }
    let env = Env::sim(1);
    let queries = Arc::new(AtomicUsize::new(0));
    env.block_on(async {
        let database = Box::new(Counting { queries: Arc::clone(&queries) });
        let mut session = Session { database, limit: None };
        let mut catalog = Catalog::new(&env, config);
        for change in &changes {
            assert!(catalog.prepare(&mut session, change).await.unwrap());
        }
    });
    let statements = steps(&Vec::from_iter(&changes), InsertMode::Upsert, |_| false).len();
    Counts { catalog_queries: queries.load(Ordering::Relaxed), statements }
}

fn row(id: i64) -> Data {
    let schema = Schema::of_fields([("id", Schema::new(Kind::Int64))]);
    Data::new(Arc::new(schema), Value::Struct(vec![Value::Int64(id)]))
}

const ONCE: Counts = Counts { catalog_queries: 1, statements: 1 };

#[test]
fn the_key_converter_causes_no_further_query() {
    for class in ["StringConverter", "ByteArrayConverter", "LongConverter"] {
        for mode in [KeyMode::RecordKey, KeyMode::RecordValue] {
            let plugin = ConverterPlugin::find(class).unwrap();
            let mut converter = (plugin.make)(&Settings::default(), Side::Key).unwrap();
            let counts = count(mode, |record, number| {
                let key = Bytes::from(format!("{number:08}"));
                record.key = converter.read("orders", Some(&key)).unwrap();
            });
            assert_eq!(counts, ONCE, "{class} {mode:?}");
        }
    }
}

#[test]
fn equal_schemas_at_other_addresses_cause_no_further_query() {
    let counts = count(KeyMode::RecordKey, |record, number| {
        record.key = row(number);
        record.value = row(number);
    });
    assert_eq!(counts, ONCE);
}

#[test]
fn a_key_that_is_not_written_causes_no_further_query() {
    let counts = count(KeyMode::RecordValue, |record, number| {
        let schema = Schema::new(Kind::Int64).named(number.to_string());
        record.key = Data::new(Arc::new(schema), Value::Int64(number));
    });
    assert_eq!(counts, ONCE);
}

#[test]
fn headers_of_alternating_types_cause_one_query_for_each_type() {
    let counts = count(KeyMode::RecordHeader, |record, number| {
        let data = match number % 2 {
            0 => Data::new(Schema::new(Kind::Int8).into(), Value::Int8(1)),
            _ => Data::new(Schema::new(Kind::Int16).into(), Value::Int16(1000)),
        };
        record.headers.push(Header { name: "id".into(), data });
    });
    assert_eq!(counts.catalog_queries, 2);
}
