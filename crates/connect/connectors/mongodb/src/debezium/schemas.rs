//! The Connect schemas and the topic names of Debezium's MongoDB events.

use connector::{Kind, Schema, Value};

const TOPIC_LENGTH_MAX: usize = 249;

fn string() -> Schema {
    Schema::new(Kind::String)
}

fn long() -> Schema {
    Schema::new(Kind::Int64)
}

fn json() -> Schema {
    string().named("io.debezium.data.Json").version(1).optional()
}

pub(super) fn key(name: String) -> Schema {
    Schema::of_fields([("id", string())]).named(name)
}

pub(super) fn envelope(name: String) -> Schema {
    let array = |element: Schema| Schema::new(Kind::Array(element.into())).optional();
    let truncated = Schema::of_fields([("field", string()), ("size", Schema::new(Kind::Int32))])
        .named("io.debezium.connector.mongodb.changestream.truncatedarray")
        .version(1);
    let update = Schema::of_fields([
        ("removedFields", array(string())),
        ("updatedFields", json()),
        ("truncatedArrays", array(truncated)),
    ]);
    let update = update.named("io.debezium.connector.mongodb.changestream.updatedescription");
    let transaction = Schema::of_fields([
        ("id", string()),
        ("total_order", long()),
        ("data_collection_order", long()),
    ]);
    Schema::of_fields([
        ("before", json()),
        ("after", json()),
        ("updateDescription", update.version(1).optional()),
        ("source", source()),
        ("op", string().optional()),
        ("ts_ms", long().optional()),
        ("transaction", transaction.named("event.block").version(1).optional()),
    ])
    .named(name)
}

fn source() -> Schema {
    let phases =
        "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental";
    let snapshot = string().named("io.debezium.data.Enum").version(1).parameter("allowed", phases);
    Schema::of_fields([
        ("version", string()),
        ("connector", string()),
        ("name", string()),
        ("ts_ms", long()),
        ("snapshot", snapshot.default_value(Value::text("false")).optional()),
        ("db", string()),
        ("sequence", string().optional()),
        ("ts_us", long().optional()),
        ("ts_ns", long().optional()),
        ("collection", string()),
        ("ord", Schema::new(Kind::Int32)),
        ("lsid", string().optional()),
        ("txnNumber", long().optional()),
        ("wallTime", long().optional()),
    ])
    .named("io.debezium.connector.mongo.Source")
    .version(1)
}

pub(super) fn heartbeat_key() -> Schema {
    Schema::of_fields([("serverName", string())])
        .named("io.debezium.connector.common.ServerNameKey")
        .version(1)
}

pub(super) fn heartbeat_value() -> Schema {
    Schema::of_fields([("ts_ms", long())])
        .named("io.debezium.connector.common.Heartbeat")
        .version(1)
}

/// Replaces each UTF-16 unit that a topic name cannot have with `_`.
pub(super) fn topic(name: &str) -> String {
    let allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-".contains(byte);
    let replace = |unit: u16| char::from(u8::try_from(unit).ok().filter(allowed).unwrap_or(b'_'));
    name.encode_utf16().map(replace).take(TOPIC_LENGTH_MAX).collect()
}
