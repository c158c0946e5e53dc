//! The serdes with a registry in memory. `interop/streams` runs them beside Confluent's.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use streams_core::Serde;

use super::{RegistrySerde, SchemaRegistry};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Order {
    order_id: i64,
    gift_note: Option<String>,
}

fn bytes<T>(serde: &impl Serde<T>, value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    serde.serialize("t", value, &mut out).unwrap();
    out
}

fn read(serde: &RegistrySerde, bytes: &[u8]) -> Result<Order, String> {
    serde.deserialize("t", bytes).map_err(|error| error.to_string())
}

fn avro(fields: &str) -> String {
    format!(r#"{{"type": "record", "name": "Order", "fields": [{fields}]}}"#)
}

#[test]
fn avro_records_get_the_defaults_and_aliases_of_the_reader() {
    let registry = SchemaRegistry::in_memory();
    let old = registry.avro(&avro(r#"{"name": "id", "type": "int"}"#)).unwrap();
    let new = registry.avro(&avro(
        r#"{"name": "order_id", "type": "long", "aliases": ["id"]},
           {"name": "gift_note", "type": ["string", "null"], "default": "none"}"#,
    ));
    let written = bytes(&old, &BTreeMap::from([("id".to_owned(), 7)]));
    let expected = Order { order_id: 7, gift_note: Some("none".into()) };
    assert_eq!(read(&new.unwrap(), &written), Ok(expected));
    assert!(old.serialize("t", &Order::default(), &mut Vec::new()).is_err());
}

#[test]
fn protobuf_fields_are_matched_by_number_and_messages_by_name() {
    let registry = SchemaRegistry::in_memory();
    let file = |id: &str| {
        let order = format!("message Order {{ int64 {id} = 1; optional string gift_note = 2; }}");
        registry.protobuf(&format!("syntax = \"proto3\"; message Other {{}} {order}")).unwrap()
    };
    let order = Order { order_id: i64::MAX, gift_note: Some("for you".into()) };
    let new = file("order_id").message("Order").unwrap();
    assert_eq!(read(&new, &bytes(&new, &order)), Ok(order));
    let renamed =
        bytes(&file("id").message("Order").unwrap(), &BTreeMap::from([("id".to_owned(), 7)]));
    assert_eq!(read(&new, &renamed), Ok(Order { order_id: 7, gift_note: None }));
    let other = bytes(&file("id"), &BTreeMap::<String, i32>::new());
    assert!(read(&new, &other).unwrap_err().contains("message Other, not Order"));
}

#[test]
fn what_does_not_match_is_an_error() {
    let registry = SchemaRegistry::in_memory();
    let json = registry.json_schema(r#"{"properties": {"order_id": {"minimum": 1}}}"#).unwrap();
    assert!(json.serialize("t", &Order::default(), &mut Vec::new()).is_err());
    let written = bytes(&json, &Order { order_id: 1, gift_note: None });
    assert!(read(&registry.latest("t-value").unwrap(), &written).is_ok());
    let long = registry.avro(r#""long""#).unwrap();
    assert!(read(&long, &written).unwrap_err().contains("json schema, not avro"));
    assert!(read(&json, b"{}").unwrap_err().contains("schema id"));
    assert!(read(&json, b"\0\0\0\0\x09{}").unwrap_err().contains("not registered"));
    assert!(registry.avro("{}").is_err());
    assert!(SchemaRegistry::from_properties([("use.latest.version", "true")]).is_err());
}
