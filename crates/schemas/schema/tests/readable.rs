//! Readable JSON in both directions, and generated examples.

use schema::{Checks, Error, Style, avro, json_schema, protobuf};

fn avro(text: &str) -> avro::Schema {
    avro::Schema::parse(text, &[], Checks::New).expect(text)
}

fn proto(text: &str) -> protobuf::Schema {
    protobuf::Schema::parse(text, &[], Checks::New).expect(text)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn logical(base: &str, name: &str) -> String {
    format!(r#"{{"type":"{base}","logicalType":"{name}"}}"#)
}

fn fixed(size: usize, more: &str) -> String {
    format!(r#"{{"type":"fixed","name":"F","size":{size},"logicalType":{more}}}"#)
}

const PRICE: &str = r#"{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}"#;

#[test]
fn avro_logical_types_are_applied() {
    let debezium = r#"{"type":"int","connect.name":"io.debezium.time.Date"}"#;
    let uuid = r#""00112233-4455-6677-8899-aabbccddeeff""#;
    for (schema, json, bytes) in [
        (PRICE.to_owned(), "19.99", "0407cf"),
        (PRICE.to_owned(), "-0.01", "02ff"),
        (fixed(4, r#""decimal","precision":9,"scale":1"#), "-12.8", "ffffff80"),
        (logical("bytes", "big-decimal"), "1.50", "0804009604"),
        (logical("int", "date"), r#""1969-12-31""#, "01"),
        (logical("int", "date"), "2147483647", "feffffff0f"),
        (debezium.to_owned(), r#""1970-01-02""#, "02"),
        (logical("int", "time-millis"), r#""00:00:00.001""#, "02"),
        (logical("long", "time-micros"), r#""00:00:00.000001""#, "02"),
        (logical("long", "timestamp-millis"), r#""1969-12-31T23:59:59.999Z""#, "01"),
        (logical("long", "timestamp-nanos"), r#""1970-01-01T00:00:00.000000001Z""#, "02"),
        (logical("long", "local-timestamp-micros"), r#""1970-01-01T00:00:00""#, "00"),
        (fixed(16, r#""uuid""#), uuid, "00112233445566778899aabbccddeeff"),
        (
            fixed(12, r#""duration""#),
            r#"{"months":1,"days":2,"milliseconds":3}"#,
            "010000000200000003000000",
        ),
        (r#""bytes""#.to_owned(), r#""/wA=""#, "04ff00"),
        (format!(r#"["null",{PRICE}]"#), "19.99", "020407cf"),
        (r#"["null","string"]"#.to_owned(), "null", "00"),
        (r#"["double","long"]"#.to_owned(), "1", "0202"),
        (r#"["long","float","double"]"#.to_owned(), "1.0", "04000000000000f03f"),
        (r#"["bytes","string"]"#.to_owned(), r#""abcd""#, "020861626364"),
        (
            r#"["string",{"type":"map","values":"string"}]"#.to_owned(),
            r#"{"string":""}"#,
            "02020c737472696e670000",
        ),
    ] {
        let parsed = avro(&schema);
        let written = parsed.record_from_json(json, Style::Readable).expect(json);
        assert_eq!(hex(&written), bytes, "{schema} {json}");
        assert_eq!(parsed.record_to_json(&written, Style::Readable).as_deref(), Ok(json));
        let example = parsed.example().expect(&schema);
        parsed.record_from_json(&example, Style::Readable).expect(&example);
    }
    assert_eq!(
        avro(PRICE).record_to_json(&[4, 7, 0xCF], Style::Standard).as_deref(),
        Ok(r#""\u0007Ï""#)
    );
}

#[test]
fn avro_values_are_never_rounded_or_dropped() {
    let record = r#"{"type":"record","name":"R","fields":[{"name":"a","type":["null","int"]}]}"#;
    for (schema, json, message) in [
        (PRICE.to_owned(), "19.999", "expected a decimal with precision 6 and scale 2"),
        (PRICE.to_owned(), "10000", "expected a decimal with precision 6 and scale 2"),
        (PRICE.to_owned(), "1e2000000000", "expected a decimal"),
        (logical("int", "date"), r#""2026-02-30""#, "expected a date"),
        (logical("long", "timestamp-millis"), r#""2026-01-01T00:00:00.0001Z""#, "at most 3"),
        (logical("long", "timestamp-millis"), r#""2026-01-01T00:00:00""#, "expected a timestamp"),
        (logical("long", "timestamp-nanos"), r#""9999-01-01T00:00:00Z""#, "expected a timestamp"),
        (logical("string", "uuid"), r#""x""#, "expected a UUID"),
        (r#""float""#.to_owned(), "1e39", "out of range"),
        (record.to_owned(), r#"{"a":1,"b":2}"#, "record 'R' has no field 'b'"),
        (record.to_owned(), r#"{"a":"x"}"#, "at a: expected an int"),
        (record.to_owned(), "{}", "field 'a' of record 'R' is missing"),
    ] {
        let error = avro(&schema).record_from_json(json, Style::Readable).expect_err(json);
        assert!(error.to_string().contains(message), "{json}: {error}");
    }
    assert!(avro(record).record_from_json(r#"{"a":null,"b":2}"#, Style::Standard).is_err());
}

#[test]
fn avro_defaults_and_named_branches_are_accepted() {
    let schema = avro(&format!(
        r#"{{"type":"record","name":"R","fields":[{{"name":"n","type":["int","long"]}},
            {{"name":"note","type":["null","string"],"default":null}},
            {{"name":"price","type":{PRICE},"default":"\u0007Ï"}}]}}"#
    ));
    let bytes = schema.record_from_json(r#"{"n":{"long":1}}"#, Style::Readable).expect("a record");
    assert_eq!(hex(&bytes), "0202000407cf");
}

#[test]
fn recursive_schemas_have_finite_examples() {
    let tree = r#"{"type":"record","name":"T","fields":[{"name":"next","type":["null","T"]},
        {"name":"all","type":{"type":"array","items":"T"}},{"name":"n","type":["null","int"]}]}"#;
    assert_eq!(avro(tree).example().as_deref(), Ok(r#"{"next":null,"all":[],"n":1}"#));
    let endless = r#"{"type":"record","name":"T","fields":[{"name":"t","type":"T"}]}"#;
    assert!(matches!(avro(endless).example(), Err(Error::TooLarge { .. })));
    let schema = proto(include_str!("protobuf/record.proto"));
    let example = schema.example("r.Record").expect("an example");
    schema.record_from_json("r.Record", &example, Style::Readable).expect(&example);
}

#[test]
fn examples_match_their_json_schemas() {
    for (text, expected) in [
        (r#"{"type":["null","string"],"format":"date"}"#, r#""2026-01-31""#),
        (r#"{"type":"string","pattern":"^[A-Z]{2}-\\d+$"}"#, r#""AA-1""#),
        (r#"{"type":"string","maxLength":3}"#, r#""str""#),
        (r#"{"type":"integer","exclusiveMinimum":10,"multipleOf":5}"#, "15"),
        (r#"{"type":"number","maximum":1,"minimum":0}"#, "1"),
        (r#"{"type":"array","items":{"enum":["a"]},"minItems":2}"#, r#"["a","a"]"#),
        (r##"{"properties":{"n":{"const":1},"next":{"$ref":"#"}}}"##, r#"{"n":1}"#),
        (
            r#"{"allOf":[{"properties":{"a":{"type":"boolean"}}},{"required":["b"]}]}"#,
            r#"{"a":true,"b":{}}"#,
        ),
        (r#"{"properties":{"a":{},"b":{}},"maxProperties":1,"required":["b"]}"#, r#"{"b":{}}"#),
    ] {
        let schema = json_schema::Schema::parse(text, &[], Checks::New).expect(text);
        assert_eq!(schema.example(), expected);
        assert_eq!(schema.check_record(expected), Ok(()));
    }
}

const EVENT: &str = r#"syntax = "proto3"; package p;
    message E { google.protobuf.Any any = 1; confluent.type.Decimal price = 2;
      google.type.Date day = 3; google.type.TimeOfDay time = 4; google.protobuf.Timestamp at = 5;
      google.protobuf.FieldMask mask = 6; }
    message In { int32 n = 1; }"#;

#[test]
fn protobuf_well_known_types_are_single_values() {
    let schema = proto(EVENT);
    for (json, bytes) in [
        (r#"{"price":19.99}"#, "12080a0207cf10041802"),
        (r#"{"day":"2026-01-31"}"#, "1a0708ea0f1001181f"),
        (r#"{"day":{"year":0,"month":1,"day":31}}"#, "1a041001181f"),
        (r#"{"time":"12:30:00"}"#, "2204080c101e"),
        (r#"{"at":{"seconds":"0","nanos":2000000000}}"#, "2a061080a8d6b907"),
        (r#"{"mask":"aB"}"#, "32050a03615f62"),
        (r#"{"any":{"@type":"t/p.In","n":7}}"#, "0a0c0a06742f702e496e12020807"),
        (r#"{"any":{"@type":"t/q.No","@value":"CAc="}}"#, "0a0c0a06742f712e4e6f12020807"),
        (r#"{"any":{}}"#, "0a00"),
    ] {
        let written = schema.record_from_json("p.E", json, Style::Readable).expect(json);
        assert_eq!(hex(&written), bytes, "{json}");
        assert_eq!(schema.record_to_json("p.E", &written, Style::Readable).as_deref(), Ok(json));
        assert_eq!(schema.check_record("p.E", &written), Ok(()));
    }
    let example = schema.example("p.E").expect("an example");
    let written = schema.record_from_json("p.E", &example, Style::Readable).expect(&example);
    assert_eq!(schema.record_to_json("p.E", &written, Style::Readable), Ok(example));
    for json in [r#"{"any":{"@type":"t/q.No","n":7}}"#, r#"{"any":{"n":7}}"#, r#"{"price":1}"#] {
        assert!(schema.record_from_json("p.E", json, Style::Standard).is_err(), "{json}");
    }
}

#[test]
fn a_message_with_a_well_known_name_and_other_fields_is_ordinary() {
    let schema = proto(r#"syntax = "proto3"; package google.protobuf; message Timestamp {}"#);
    let json = schema.record_to_json("google.protobuf.Timestamp", &[], Style::Standard);
    assert_eq!(json.as_deref(), Ok("{}"));
}

#[test]
fn no_bytes_and_no_text_cause_a_panic() {
    let fields = [PRICE, &logical("bytes", "big-decimal"), &logical("long", "timestamp-nanos")];
    let fields =
        fields.iter().enumerate().map(|(at, it)| format!(r#"{{"name":"f{at}","type":{it}}}"#));
    let fields = fields.collect::<Vec<_>>().join(",");
    let record = avro(&format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#));
    let event = proto(EVENT);
    let (text, event_text) = (record.example().expect("JSON"), event.example("p.E").expect("JSON"));
    let bytes = record.record_from_json(&text, Style::Readable).expect("bytes");
    let event_bytes = event.record_from_json("p.E", &event_text, Style::Readable).expect("bytes");
    let changed = |bytes: &[u8]| {
        let places = 0..bytes.len();
        let changes = places.flat_map(|at| b"\0\x0b\x7f\xff-9e.".map(|byte| (at, byte)));
        changes
            .map(|(at, byte)| [&bytes[..at], &[byte], &bytes[at + 1..]].concat())
            .collect::<Vec<_>>()
    };
    for bytes in changed(&bytes) {
        let json = record.record_to_json(&bytes, Style::Readable).unwrap_or_else(|_| "0".into());
        serde_json::from_str::<serde_json::Value>(&json).expect(&json);
    }
    for bytes in changed(&event_bytes) {
        let json =
            event.record_to_json("p.E", &bytes, Style::Readable).unwrap_or_else(|_| "0".into());
        serde_json::from_str::<serde_json::Value>(&json).expect(&json);
    }
    for text in changed(text.as_bytes()).into_iter().chain(changed(event_text.as_bytes())) {
        let text = String::from_utf8_lossy(&text);
        let _ = record.record_from_json(&text, Style::Readable);
        let _ = event.record_from_json("p.E", &text, Style::Readable);
    }
}
