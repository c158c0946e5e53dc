use connector::{Kind, Value, logical};

use super::*;

fn converter(settings: &[(&str, &str)]) -> Box<dyn Converter> {
    let values = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    make(&Settings::from(values.collect::<std::collections::BTreeMap<_, _>>()), Side::Value)
        .expect("the settings are good")
}

#[track_caller]
fn round(settings: &[(&str, &str)], data: &Data, json: &str) {
    let mut converter = converter(settings);
    let bytes = converter.write("t", data).expect("it can be written").expect("it is not null");
    assert_eq!(std::str::from_utf8(&bytes), Ok(json));
    // The second time its beginning is known.
    for _ in 0..2 {
        assert_eq!(&converter.read("t", Some(&bytes)).expect("it can be read"), data);
    }
}

fn order() -> Data {
    let price = Schema::new(Kind::Bytes).named(logical::DECIMAL).version(1);
    let price = price.parameter("scale", "2").parameter("connect.decimal.precision", "10");
    let tags = Kind::Array(Arc::new(Schema::new(Kind::String)));
    let schema = Schema::of_fields([
        ("id", Schema::new(Kind::Int32)),
        ("price", price.optional()),
        ("tags", Schema::new(tags)),
        ("left", Schema::new(Kind::Int64).default_value(Value::Int64(7))),
    ]);
    let value = Value::Struct(vec![
        Value::Int32(1),
        Value::Bytes(vec![4, 210].into()),
        Value::Array(vec![Value::text("a\"b")]),
        Value::Int64(2),
    ]);
    Data::new(Arc::new(schema.named("Order")), value)
}

/// The text is what Apache Kafka's JsonConverter writes for the same data.
#[test]
fn the_schema_stands_beside_the_payload() {
    let text = concat!(
        r#"{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"},"#,
        r#"{"type":"bytes","optional":true,"name":"org.apache.kafka.connect.data.Decimal","#,
        r#""version":1,"parameters":{"scale":"2","connect.decimal.precision":"10"},"#,
        r#""field":"price"},{"type":"array","items":{"type":"string","optional":false},"#,
        r#""optional":false,"field":"tags"},{"type":"int64","optional":false,"default":7,"#,
        r#""field":"left"}],"optional":false,"name":"Order"},"#,
        r#""payload":{"id":1,"price":"BNI=","tags":["a\"b"],"left":2}}"#,
    );
    round(&[], &order(), text);
}

#[test]
fn a_number_without_a_schema_keeps_its_digits() {
    let text = "[1.000000000000000001,18446744073709551615,1E+400,0.5]";
    let mut codec = JsonCodec::new(false);
    let data = codec.read(&text.into()).expect("valid JSON");
    assert_eq!(codec.write(&data).expect("JSON"), text);
}

#[test]
fn data_without_schemas_keeps_its_order() {
    let map = [("b", Value::Int64(1)), ("a", Value::Float64(0.5)), ("c", Value::Null)];
    let map = map.map(|(name, value)| (Value::text(name), value));
    let data = Data::plain(Value::Map(map.into()));
    round(&[("schemas.enable", "false")], &data, r#"{"b":1,"a":0.5,"c":null}"#);
    let mut converter = converter(&[("schemas.enable", "false"), ("decimal.format", "numeric")]);
    let json = converter.write("t", &order()).expect("it can be written").expect("it is there");
    assert_eq!(json, r#"{"id":1,"price":12.34,"tags":["a\"b"],"left":2}"#);
}

#[test]
fn a_tombstone_is_null_and_a_null_with_a_schema_is_not() {
    let mut converter = converter(&[]);
    assert_eq!(converter.write("t", &Data::NULL), Ok(None));
    assert_eq!(converter.read("t", None), Ok(Data::NULL));
    let schema = Arc::new(Schema::new(Kind::String).optional());
    let bytes = converter.write("t", &Data::new(schema, Value::Null)).expect("it can be written");
    let json = r#"{"schema":{"type":"string","optional":true},"payload":null}"#;
    assert_eq!(bytes.expect("it is there"), json);
}

#[test]
fn one_schema_can_serve_all_records() {
    let schema = r#"{"type":"struct","fields":[{"type":"int8","field":"a"}]}"#;
    let mut converter = converter(&[("schema.content", schema)]);
    let data = converter.read("t", Some(&Bytes::from(r#"{"a":5}"#))).expect("it can be read");
    assert_eq!(data.value, Value::Struct(vec![Value::Int8(5)]));
}

#[test]
fn what_does_not_fit_is_refused() {
    let mut converter = converter(&[]);
    for text in [
        "",
        "{",
        "1",
        r#"{"payload":1}"#,
        r#"{"schema":null,"payload":1,"more":2}"#,
        r#"{"schema":{"type":"int8"},"payload":300}"#,
        r#"{"schema":{"type":"int8"},"payload":1.5}"#,
        r#"{"schema":{"type":"int8"},"payload":"1"}"#,
        r#"{"schema":{"type":"int8"},"payload":null}"#,
        r#"{"schema":{"type":"int8"},"payload":1},"#,
        r#"{"schema":{"type":"number"},"payload":1}"#,
        r#"{"schema":{"type":"bytes"},"payload":"%"}"#,
        r#"{"schema":{"type":"struct"},"payload":{}}"#,
    ] {
        let error = converter.read("t", Some(&Bytes::from(text)));
        assert!(matches!(error, Err(Error::Data(_))), "{text}: {error:?}");
    }
    // What follows the payload is seen although the beginning is known.
    let good = Bytes::from(r#"{"schema":{"type":"int8"},"payload":1}"#);
    assert!(converter.read("t", Some(&good)).is_ok());
    let more = Bytes::from(r#"{"schema":{"type":"int8"},"payload":1,"x":2}"#);
    assert!(converter.read("t", Some(&more)).is_err());
}

#[test]
fn topics_and_schemas_may_alternate() {
    let mut converter = converter(&[("schemas.cache.size", "2")]);
    let number = Data::new(Arc::new(Schema::new(Kind::Int8)), Value::Int8(1));
    let records = [order(), order(), number];
    for (topic, data) in ["a", "b", "c", "a"].iter().cycle().zip(records.iter().cycle()).take(36) {
        let bytes = converter.write(topic, data).expect("it can be written");
        assert_eq!(converter.read(topic, bytes.as_ref()).as_ref(), Ok(data));
    }
}

#[test]
fn characters_beyond_the_basic_plane_are_escaped_as_by_kafka() {
    let data = Data::plain(Value::text("ä😀"));
    round(&[("schemas.enable", "false")], &data, r#""ä\uD83D\uDE00""#);
}
