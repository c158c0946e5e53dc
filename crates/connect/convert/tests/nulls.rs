//! NULL in a field with a default stays NULL, unless a setting says otherwise.

use std::sync::Arc;

use connector::{Data, Kind, Record, Schema, Settings, Value};
use convert::{ConverterPlugin, Error, Part, SchemaRequest, SchemaResponse, Side, TRANSFORMS};

fn row() -> Data {
    let state = Schema::new(Kind::String).optional().default_value(Value::text("open"));
    let number = || Schema::new(Kind::Int32).optional();
    let schema = Schema::of_fields([("state", state), ("none", number()), ("zero", number())]);
    let values = vec![Value::Null, Value::Null, Value::Int32(0)];
    Data::new(Arc::new(schema.named("Row")), Value::Struct(values))
}

/// Writes data with these settings, and reads it with the defaults.
fn round_trip(
    class: &str,
    side: Side,
    settings: &[(&str, &str)],
    data: &Data,
) -> Result<Value, Error> {
    let plugin = ConverterPlugin::find(class).expect("built in");
    let mut writer = (plugin.make)(&settings.iter().copied().collect(), side).expect("valid");
    let mut reader = (plugin.make)(&Settings::default(), side).expect("valid");
    if let Err(Error::Missing(request)) = writer.write("t", data) {
        let SchemaRequest::Id { schema_type, schema, .. } = SchemaRequest::clone(&request) else {
            panic!("{request:?}")
        };
        let response = SchemaResponse {
            request: *request,
            id: 7,
            schema_type,
            schema,
            references: Vec::new(),
        };
        writer.learn(response.clone())?;
        let Err(Error::Missing(request)) = reader.read("t", writer.write("t", data)?.as_ref())
        else {
            panic!("the reader needs no schema")
        };
        reader.learn(SchemaResponse { request: *request, ..response })?;
    }
    Ok(reader.read("t", writer.write("t", data)?.as_ref())?.value)
}

#[test]
fn converters_keep_null() {
    for (class, replacing) in [
        ("JsonConverter", ("replace.null.with.default", "true")),
        ("AvroConverter", ("ignore.default.for.nullables", "false")),
        ("JsonSchemaConverter", ("ignore.default.for.nullables", "false")),
        ("ProtobufConverter", ("ignore.default.for.nullables", "false")),
    ] {
        assert_eq!(round_trip(class, Side::Value, &[], &row()), Ok(row().value), "{class}");
        let replaced = Value::Struct(vec![Value::text("open"), Value::Null, Value::Int32(0)]);
        assert_eq!(round_trip(class, Side::Value, &[replacing], &row()), Ok(replaced), "{class}");
    }
}

#[test]
fn protobuf_tells_null_from_an_empty_string_in_a_map() {
    let text = || Schema::new(Kind::String);
    let map = Schema::new(Kind::Map(text().into(), text().optional().into()));
    let pairs = vec![(Value::text("a"), Value::text("")), (Value::text("b"), Value::Null)];
    let schema = Arc::new(Schema::of_fields([("m", map)]));
    let data = Data::new(schema, Value::Struct(vec![Value::Map(pairs)]));
    assert_eq!(round_trip("ProtobufConverter", Side::Value, &[], &data), Ok(data.value));
}

#[test]
fn protobuf_tells_a_null_array_or_map_from_an_empty_one() {
    let text = || Arc::new(Schema::new(Kind::String));
    let array = || Schema::new(Kind::Array(text())).optional();
    let map = Schema::new(Kind::Map(text(), text())).optional();
    let schema = Schema::of_fields([("none", array()), ("empty", array()), ("m", map)]);
    let values = vec![Value::Null, Value::Array(Vec::new()), Value::Null];
    let data = Data::new(Arc::new(schema), Value::Struct(values));
    assert_eq!(round_trip("ProtobufConverter", Side::Value, &[], &data), Ok(data.value.clone()));
    let empty = vec![Value::Array(Vec::new()), Value::Array(Vec::new()), Value::Map(Vec::new())];
    let confluent = [("optional.for.nullables", "true")];
    assert_eq!(
        round_trip("ProtobufConverter", Side::Value, &confluent, &data),
        Ok(Value::Struct(empty))
    );
}

#[test]
fn protobuf_rejects_null_in_a_key_unless_it_is_told_how_to_write_it() {
    let write = |settings| round_trip("ProtobufConverter", Side::Key, settings, &row());
    let error = write(&[]).expect_err("null would become zero").to_string();
    assert!(error.contains("key.converter.optional.for.nullables"), "{error}");
    assert_eq!(write(&[("optional.for.nullables", "true")]), Ok(row().value));
    let zeros = Value::Struct(vec![Value::text(""), Value::Int32(0), Value::Int32(0)]);
    assert_eq!(write(&[("optional.for.nullables", "false")]), Ok(zeros));
}

#[test]
fn transforms_keep_null() {
    for (class, setting) in [
        ("Flatten$Value", ("delimiter", "_")),
        ("Cast$Value", ("spec", "zero:int64")),
        ("InsertField$Value", ("topic.field", "topic")),
        ("SetSchemaMetadata$Value", ("schema.name", "Other")),
    ] {
        let class = format!("org.apache.kafka.connect.transforms.{class}");
        let plugin = TRANSFORMS.iter().find(|it| it.part_of(&class).is_some()).expect("built in");
        let mut transform =
            (plugin.make)(&Settings::from_iter([setting]), Part::Value).expect("valid");
        let record = Record {
            topic: "t".into(),
            partition: None,
            key: Data::NULL,
            value: row(),
            headers: Vec::new(),
            timestamp: None,
        };
        let changed = transform.apply(record, None).expect("a row").expect("kept");
        assert_eq!(
            changed.value.field("state").map(|(value, _)| value),
            Some(&Value::Null),
            "{class}"
        );
    }
}
