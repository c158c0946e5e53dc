//! A projection has the values that reading the whole record gives, in each format.

use bytes::Bytes;
use connector::Value;
use convert::{Item, JsonPayload, Payload, Projection, SchemaType, finite_payload};

const AVRO: &str = r#"{"type":"record","name":"R","fields":[
    {"name":"id","type":"long"},
    {"name":"name","type":["null","string"]},
    {"name":"row","type":["null",{"type":"record","name":"Row","fields":[
        {"name":"n","type":"int"},{"name":"blob","type":"bytes"},{"name":"text","type":"string"}]}]},
    {"name":"tags","type":{"type":"array","items":"string"}},
    {"name":"scores","type":{"type":"map","values":"double"}},
    {"name":"flag","type":"boolean"}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3";
    message R { int64 id = 1; optional string name = 2; Row row = 3; repeated string tags = 4;
                map<string, double> scores = 5; bool flag = 6; }
    message Row { int32 n = 1; bytes blob = 2; string text = 3; }"#;
const ROW: usize = 2;

fn records() -> [Value; 2] {
    let row = vec![Value::Int32(-3), Value::Bytes(vec![0, 255].into()), Value::text("q\"é")];
    let full = vec![
        Value::Int64(1 << 40),
        Value::text("a name"),
        Value::Struct(row),
        Value::Array(vec![Value::text("x"), Value::text("")]),
        Value::Map(vec![(Value::text("k"), Value::Float64(0.5))]),
        Value::Boolean(true),
    ];
    let empty = vec![
        Value::Int64(0),
        Value::Null,
        Value::Null,
        Value::Array(Vec::new()),
        Value::Map(Vec::new()),
        Value::Boolean(false),
    ];
    [full, empty].map(Value::Struct)
}

fn payloads() -> [Box<dyn Payload>; 3] {
    let avro = finite_payload(SchemaType::Avro, AVRO, &[], &[]).expect("a schema");
    let protobuf = finite_payload(SchemaType::Protobuf, PROTOBUF, &[], &[0]).expect("a schema");
    let json = Box::new(JsonPayload::new(avro.schema().clone()));
    [avro, protobuf, json]
}

fn field(record: &Value, path: &[usize]) -> Value {
    match (record, path) {
        (_, []) => record.clone(),
        (Value::Struct(values), [at, rest @ ..]) => field(&values[*at], rest),
        _ => Value::Null,
    }
}

/// `chosen` has a bit for each path. A projection may accept what is invalid only in other fields.
fn compare(payload: &dyn Payload, bytes: &[u8], chosen: usize) {
    let paths: [&[usize]; 8] = [&[0], &[1], &[ROW, 0], &[ROW, 1], &[ROW, 2], &[3], &[4], &[5]];
    let mut projection = Projection::of_struct();
    let paths = paths.into_iter().enumerate().filter(|(bit, _)| (chosen >> bit) & 1 == 1);
    let wanted: Vec<_> = paths.map(|(_, path)| (path, projection.take(path))).collect();
    let mut items = vec![Item::default(); projection.item_count()];
    let projected = payload.project(bytes, &projection, &mut items);
    let Ok(whole) = payload.read(&Bytes::copy_from_slice(bytes)) else {
        return assert!(projected.is_err() || wanted.len() < 8, "{bytes:?}");
    };
    assert_eq!(projected, Ok(()), "{bytes:?}");
    for (path, item) in wanted {
        // As text, since NaN does not equal itself.
        let expected = format!("{:?}", field(&whole, path));
        assert_eq!(format!("{:?}", items[item].to_value()), expected, "{bytes:?}");
    }
}

#[test]
fn any_choice_of_fields_has_their_values_also_in_a_damaged_record() {
    for payload in payloads() {
        for record in records() {
            let mut bytes = Vec::new();
            payload.write(&record, &mut bytes).expect("it matches the schema");
            (0..256).for_each(|chosen| compare(&*payload, &bytes, chosen));
            for at in 0..bytes.len() {
                compare(&*payload, &bytes[..at], 255);
                for byte in [0, 1, 2, b' ', b'"', b'}', 0x7f, 0xff] {
                    let mut damaged = bytes.clone();
                    damaged[at] = byte;
                    compare(&*payload, &damaged, 255);
                    compare(&*payload, &damaged, (at * 37 + usize::from(byte)) % 256);
                }
            }
        }
    }
}

#[test]
fn a_record_must_be_complete_even_if_no_field_is_wanted() {
    let [avro, _, json] = payloads();
    let [full, _] = records();
    for payload in [avro, json] {
        let mut bytes = Vec::new();
        payload.write(&full, &mut bytes).expect("it matches the schema");
        let is_valid = |bytes: &[u8]| {
            payload.project(bytes, &Projection::of_struct(), &mut [Item::default()]).is_ok()
        };
        assert!(is_valid(&bytes) && !is_valid(&[&bytes[..], &b"0"[..]].concat()));
        assert!((0..bytes.len()).all(|end| !is_valid(&bytes[..end])));
    }
}
