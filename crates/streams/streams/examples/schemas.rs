//! Converts orders between Avro, Protobuf and JSON Schema: each order in `orders-avro`,
//! `orders-protobuf` or `orders-json` is written to `all-avro`, `all-protobuf` and `all-json`.
//!
//! ```text
//! cargo run --release -p ottla-streams --example schemas -- BOOTSTRAP REGISTRY_URL
//! ```

use std::collections::BTreeMap;

use ottla_streams::registry::SchemaRegistry;
use ottla_streams::serdes::StringSerde;
use ottla_streams::{BoxError, Consumed, KafkaStreams, Produced, StreamsBuilder, StreamsConfig};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    order_id: i64,
    status: Status,
    unit_price: f64,
    items: Vec<String>,
    counts: BTreeMap<String, i64>,
    gift_note: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Status {
    Open,
    Paid,
}

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "order_id", "type": "long"},
    {"name": "status", "type": {"type": "enum", "name": "Status", "symbols": ["OPEN", "PAID"]}},
    {"name": "unit_price", "type": "double"},
    {"name": "items", "type": {"type": "array", "items": "string"}},
    {"name": "counts", "type": {"type": "map", "values": "long"}},
    {"name": "gift_note", "type": ["null", "string"], "default": null}]}"#;

const PROTOBUF: &str = r#"syntax = "proto3";
    message Order {
        enum Status { OPEN = 0; PAID = 1; }
        int64 order_id = 1;
        Status status = 2;
        double unit_price = 3;
        repeated string items = 4;
        map<string, int64> counts = 5;
        optional string gift_note = 6;
    }"#;

const JSON: &str = r#"{"title": "Order", "type": "object", "required": ["order_id"],
    "properties": {"order_id": {"type": "integer"}, "status": {"enum": ["OPEN", "PAID"]}}}"#;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [bootstrap, registry] = &arguments[..] else {
        return Err("usage: schemas BOOTSTRAP REGISTRY_URL".into());
    };
    let registry = SchemaRegistry::new(registry)?;
    let formats = [
        ("avro", registry.avro(AVRO)?),
        ("protobuf", registry.protobuf(PROTOBUF)?),
        ("json", registry.json_schema(JSON)?),
    ];
    let builder = StreamsBuilder::new();
    for (name, serde) in &formats {
        let consumed = Consumed::<String, Order>::with(StringSerde, serde.clone());
        let orders = builder.stream(&format!("orders-{name}"), consumed);
        for (name, serde) in &formats {
            orders.to(&format!("all-{name}"), Produced::with(StringSerde, serde.clone()));
        }
    }
    let streams = KafkaStreams::new(builder.build()?, StreamsConfig::new("schemas", bootstrap))?;
    streams.start()?;
    tokio::select! {
        failed = streams.stopped() => failed?,
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(streams.close().await?)
}
