//! A field that a later version of a schema lacks is an error for those who read it, in both languages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use schema::framing::Part;
use serde_json::{Value as Json, json};
use sql::table::{Decoder, RecordRef};
use sql_format::standard::is_schema_change;
use sql_format::{Error, RegistrySchema, SchemaId, Schemas};
use sql_types::Value;
use streams_core::RawRecord;

use crate::standard::define;
use crate::world::World;

const DROPPED: &str = "field \"total\" was dropped or renamed";
const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT shop, sum(total) FROM sales GROUP BY 1";

/// An Avro record of numbers.
fn avro(name: &str, fields: &[&str]) -> Json {
    let fields: Vec<_> = fields.iter().map(|it| json!({"name": it, "type": "long"})).collect();
    json!({"type": "record", "name": name, "fields": fields})
}

fn register(world: &World, subject: &str, schema: &Json) -> i32 {
    let schema_type = if schema["type"] == "record" { "AVRO" } else { "JSON" };
    world.registry.register(subject, schema_type, &schema.to_string(), Vec::new())
}

/// Writes a record with a schema, and lets the queries read it. Each of its numbers is 1.
fn write(world: &mut World, id: i32, payload: &[u8]) -> Result<(), String> {
    let value = Some([&[0][..], &id.to_be_bytes(), payload].concat().into());
    world.append("sales", RawRecord { key: Some("k".into()), value, ..RawRecord::default() });
    world.settle()
}

/// Has a record of the second version, which has added `total`. Returns the ID of the first too.
fn sales() -> (World, i32) {
    let mut world = World::new();
    // The ID of this schema is lower than those of the topic.
    register(&world, "other-value", &avro("Sale", &["shop", "tax"]));
    let first = register(&world, "sales-value", &avro("Sale", &["shop"]));
    let second = register(&world, "sales-value", &avro("Sale", &["shop", "total"]));
    write(&mut world, second, &[2, 2]).expect("no query");
    (world, first)
}

fn with_ksql(mut world: World, source: &str, format: &str, query: &str) -> World {
    let with = format!("WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='{format}')");
    for statement in [format!("CREATE {source} {with};"), format!("CREATE {query};")] {
        world.execute(&statement).expect(&statement);
    }
    world
}

/// The name and the second field of versions that lack `total`.
const LATER: [(&str, &str); 3] = [("Sale", "amount"), ("Sale", "tax"), ("Purchase", "amount")];

#[test]
fn a_query_stops_at_a_later_version_whatever_its_id_and_its_name() {
    for (source, with) in
        [("STREAM s", ""), ("STREAM s (shop BIGINT, total BIGINT)", "WITH (DEAD_LETTER_TOPIC='d')")]
    {
        for (name, field) in LATER {
            let (world, first) = sales();
            let query = format!("STREAM o {with} AS SELECT total FROM s");
            let mut world = with_ksql(world, source, "AVRO", &query);
            // A producer that has not learned of the field yet has dropped nothing.
            write(&mut world, first, &[2]).expect("NULL");
            let id = register(&world, "sales-value", &avro(name, &["shop", field]));
            let error = write(&mut world, id, &[2, 2]).expect_err(source);
            assert!(error.contains(DROPPED), "{source}, {name}.{field}: {error}");
        }
    }
}

#[test]
fn a_view_cannot_decode_such_a_version_of_a_topic_or_of_a_stream() {
    for is_declared in [false, true] {
        for (name, field) in LATER {
            let (mut world, first) = sales();
            if is_declared {
                let stream = "CREATE STREAM sales WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='AVRO');";
                world.execute(stream).expect(stream);
            }
            let world = define(world, &[VIEW]);
            let schemas: Arc<dyn Schemas> = world.registry.clone();
            let source = &world.catalog.queries().next().expect("the view").sources[0];
            let decoder = Decoder::new(source, &[0, 1], &schemas).expect("a decoder");
            let decode = |id: i32, payload: &[u8]| {
                let bytes = [&[0][..], &id.to_be_bytes(), payload].concat();
                let value = Some(&bytes[..]);
                let record = RecordRef {
                    key: None,
                    value,
                    timestamp: 0,
                    partition: 0,
                    offset: 0,
                    headers: &[],
                };
                decoder.decode(&record).map(drop)
            };
            decode(first, &[2]).expect("NULL");
            let id = register(&world, "sales-value", &avro(name, &["shop", field]));
            let error = decode(id, &[2, 2]).expect_err(field);
            assert!(is_schema_change(&error) && error.to_string().contains(DROPPED), "{error}");
        }
    }
}

/// Its schema `masked` has a rule for readers that makes every total 0.
struct Masking {
    registry: Arc<dyn Schemas>,
    masked: u8,
    lookups: AtomicUsize,
}

impl Schemas for Masking {
    fn by_id(&self, id: SchemaId) -> Result<RegistrySchema, Error> {
        self.registry.by_id(id)
    }

    fn has_rules(&self, _: &str, _: Part, bytes: &[u8], _: Option<&[u8]>) -> Result<bool, Error> {
        self.lookups.fetch_add(1, Ordering::Relaxed);
        Ok(bytes[4] == self.masked)
    }

    fn apply_rules(
        &self,
        _: &str,
        _: Part,
        bytes: &[u8],
        _: Option<&[u8]>,
    ) -> Result<Option<Bytes>, Error> {
        Ok(Some([&bytes[..6], &[0][..]].concat().into()))
    }
}

#[test]
fn a_batch_looks_for_rules_once_for_a_schema_without_any_and_skips_none() {
    let (world, _) = sales();
    let [plain, masked] = ["Plain", "Masked"]
        .map(|name| register(&world, "sales-value", &avro(name, &["shop", "total"])) as u8);
    let world = define(world, &[VIEW]);
    let registry = world.registry.clone();
    let masking = Arc::new(Masking { registry, masked, lookups: AtomicUsize::new(0) });
    let schemas: Arc<dyn Schemas> = masking.clone();
    let source = &world.catalog.queries().next().expect("the view").sources[0];
    let decoder = Decoder::new(source, &[1], &schemas).expect("a decoder");
    let mut batch = decoder.batch();
    for id in [plain, plain, plain, masked, masked, plain, masked] {
        let bytes = [0, 0, 0, 0, id, 2, 10];
        let value = Some(&bytes[..]);
        let record =
            RecordRef { key: None, value, timestamp: 0, partition: 0, offset: 0, headers: &[] };
        let row = batch.decode(&record).expect("a sale").and_then(|it| it.row);
        assert_eq!(row, Some(vec![Value::Bigint(if id == masked { 0 } else { 5 })]));
    }
    assert_eq!(masking.lookups.load(Ordering::Relaxed), 4);
}

#[test]
fn a_query_goes_on_if_it_does_not_read_the_field_or_declares_both_of_its_names() {
    for (source, query) in [
        ("STREAM s", "STREAM o AS SELECT shop FROM s"),
        ("TABLE s (k STRING PRIMARY KEY)", "TABLE o AS SELECT k, shop FROM s"),
        (
            "STREAM s (shop BIGINT, total BIGINT, amount BIGINT)",
            "STREAM o AS SELECT COALESCE(amount, total) n FROM s",
        ),
    ] {
        let mut world = with_ksql(sales().0, source, "AVRO", query);
        let id = register(&world, "sales-value", &avro("Sale", &["shop", "amount"]));
        write(&mut world, id, &[2, 2]).expect(query);
        assert_eq!(world.topics["O"].records.len(), 2, "{query}");
    }
}

#[test]
fn a_stream_may_have_the_fields_of_several_types_of_record() {
    let source = "STREAM s (shop BIGINT, total BIGINT, refund BIGINT)";
    let mut world = with_ksql(sales().0, source, "AVRO", "STREAM o AS SELECT * FROM s");
    let id = register(&world, "sales-value", &avro("Refund", &["refund"]));
    write(&mut world, id, &[2]).expect("NULL");
}

#[test]
fn only_the_declared_parts_of_a_struct_count_also_in_json_schema() {
    let schema = |parts: &[&str]| {
        let parts: serde_json::Map<_, _> =
            parts.iter().map(|it| ((*it).to_owned(), json!({"type": "integer"}))).collect();
        json!({"type": "object", "properties": {"sale": {"type": "object", "properties": parts}}})
    };
    let mut world = World::new();
    let id = register(&world, "sales-value", &schema(&["shop", "tax", "total"]));
    write(&mut world, id, b"{}").expect("no query");
    let source = "STREAM s (sale STRUCT<shop BIGINT, total BIGINT>)";
    let mut world = with_ksql(world, source, "JSON_SR", "STREAM o AS SELECT sale->total FROM s");
    let id = register(&world, "sales-value", &schema(&["shop", "total"]));
    write(&mut world, id, b"{}").expect("it has no tax");
    let id = register(&world, "sales-value", &schema(&["shop"]));
    let error = write(&mut world, id, b"{}").expect_err("it stops");
    assert!(error.to_lowercase().contains("field \"sale.total\" was dropped"), "{error}");
}
