use std::collections::BTreeMap;

use connector::{Kind, Schema, Value, logical};

use super::*;

fn converter() -> Box<dyn Converter> {
    make(&Settings::from(BTreeMap::new()), Side::Value).expect("nothing is needed")
}

fn order() -> Data {
    let price = Schema::new(Kind::Bytes).named(logical::DECIMAL).version(1);
    let price = price.parameter("scale", "2").parameter("connect.decimal.precision", "10");
    let text = || Arc::new(Schema::new(Kind::String));
    let place = Schema::of_fields([("city", Schema::new(Kind::String).optional())]);
    let schema = Schema::of_fields([
        ("id", Schema::new(Kind::Int8)),
        ("price", price),
        ("tags", Schema::new(Kind::Array(text())).optional()),
        ("left", Schema::new(Kind::Int64).optional().default_value(Value::Int64(7))),
        ("place", place.named("shop.Place")),
        ("marks", Schema::new(Kind::Map(text(), Arc::new(Schema::new(Kind::Float64))))),
    ]);
    let value = Value::Struct(vec![
        Value::Int8(-3),
        Value::Bytes(vec![4, 210].into()),
        Value::Array(vec![Value::text("a"), Value::text("ü")]),
        Value::Int64(300),
        Value::Struct(vec![Value::Null]),
        Value::Map(vec![(Value::text("x"), Value::Float64(0.5))]),
    ]);
    Data::new(Arc::new(schema.named("shop.Order")), value)
}

/// What Confluent's AvroConverter registers for the same schema.
const SCHEMA: &str = concat!(
    r#"{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"#,
    r#"{"type":"int","connect.type":"int8"}},{"name":"price","type":{"type":"bytes","scale":2,"#,
    r#""precision":10,"connect.version":1,"connect.parameters":{"scale":"2","#,
    r#""connect.decimal.precision":"10"},"connect.name":"org.apache.kafka.connect.data.Decimal","#,
    r#""logicalType":"decimal"}},{"name":"tags","type":["null",{"type":"array","items":"string"}],"#,
    r#""default":null},{"name":"left","type":[{"type":"long","connect.default":7},"null"],"#,
    r#""default":7},{"name":"place","type":{"type":"record","name":"Place","fields":[{"name":"#,
    r#""city","type":["null","string"],"default":null}],"connect.name":"shop.Place"}},{"name":"#,
    r#""marks","type":{"type":"map","values":"double"}}],"connect.name":"shop.Order"}"#,
);

#[test]
fn data_comes_back_once_the_registry_has_answered() {
    let mut converter = converter();
    let asked = converter.write("orders", &order()).expect_err("the id is not known");
    let Error::Missing(request) = asked else { panic!("{asked}") };
    let SchemaRequest::Id { subject, schema, register, .. } = &*request else {
        panic!("{request:?}")
    };
    assert_eq!((subject.as_str(), schema.as_str(), *register), ("orders-value", SCHEMA, true));
    let response = |request| SchemaResponse {
        request,
        id: 7,
        schema_type: SchemaType::Avro,
        schema: SCHEMA.to_owned(),
        references: Vec::new(),
    };
    converter.learn(response(*request)).expect("it helps");
    let bytes =
        converter.write("orders", &order()).expect("it can be written").expect("it is there");
    assert_eq!(bytes[..6], [0, 0, 0, 0, 7, 5]);
    let asked = converter.read("orders", Some(&bytes)).expect_err("the schema is not known");
    let Error::Missing(request) = asked else { panic!("{asked}") };
    assert_eq!(
        *request,
        SchemaRequest::Schema {
            id: ::schema::framing::SchemaId::Id(7),
            subject: Some("orders-value".to_owned())
        }
    );
    converter.learn(response(*request)).expect("it helps");
    assert_eq!(converter.read("orders", Some(&bytes)), Ok(order()));
    for end in 0..bytes.len() {
        assert!(converter.read("orders", Some(&bytes.slice(..end))).is_err(), "it ends too early");
    }
}

#[test]
fn unions_enums_and_references_are_read() {
    let place = r#"{"type":"enum","name":"Kind","namespace":"a","symbols":["X","Y"]}"#;
    let text = r#"{"type":"record","name":"R","namespace":"a","fields":[
        {"name":"kind","type":"Kind"},{"name":"either","type":["null","int","string"]}]}"#;
    let references = [("Kind".to_owned(), place.to_owned())];
    let node = read_schema::read(text, &references, read_schema::Naming::default())
        .expect("it is a schema");
    let value = binary::read(&Bytes::from_static(&[2, 4, 2, b'z']), &node);
    let either = Value::Struct(vec![Value::Null, Value::text("z")]);
    assert_eq!(value, Ok(Value::Struct(vec![Value::text("Y"), either])));
    for wrong in
        ["{}", r#""Kind""#, r#"{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}"#]
    {
        assert!(read_schema::read(wrong, &[], read_schema::Naming::default()).is_err(), "{wrong}");
    }
}

#[test]
fn malformed_data_is_rejected_with_the_reason() {
    for (text, data, reason) in [
        (r#""long""#, &[255_u8, 255, 255, 255, 255, 255, 255, 255, 255, 2][..], "exceeds 64 bits"),
        (r#""long""#, &[0, 0], "trailing bytes"),
        (r#"["null","int"]"#, &[4], "2 union branches"),
        (r#"{"type":"array","items":"null"}"#, &[128, 128, 128, 1, 0], "zero-length items"),
    ] {
        let node = read_schema::read(text, &[], read_schema::Naming::default()).unwrap();
        let error = binary::read(&Bytes::copy_from_slice(data), &node).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn names_enums_and_defaults_follow_the_settings() {
    let text = r#"{"type":"record","name":"R","namespace":"a","fields":[
        {"name":"kind","type":{"type":"enum","name":"Kind","symbols":["X","Y"]}},
        {"name":"1 ä-b","type":["int","null"],"default":5}]}"#;
    let node = read_schema::read(text, &[], read_schema::Naming { full: true, logical: false })
        .expect("it is a schema");
    let value = Value::Struct(vec![Value::text("Y"), Value::Null]);
    for (is_on, part, bytes) in [
        (false, r#""name":"1 ä-b""#, &[2, b'Y', 0, 10][..]),
        (true, r#""name":"x1__C3_A4_b""#, &[2, 2]),
    ] {
        let options = Options {
            meta_data: true,
            replace_null: !is_on,
            scrub: is_on,
            enhanced: is_on,
            lossless: false,
        };
        let written = write_schema::write(&node.schema, options).expect("a schema");
        assert!(written.contains(part), "{written}");
        assert_eq!(written.contains(r#"{"type":"enum","name":"Kind","symbols":["X","Y"]"#), is_on);
        let mut out = Vec::new();
        let derived = write_schema::node(&node.schema, is_on);
        binary::write(&mut out, &derived, &value, Some(options)).expect("a value");
        assert_eq!(out, bytes);
    }
    let union = read_schema::read(
        &format!(r#"["int",{text}]"#),
        &[],
        read_schema::Naming { full: true, logical: false },
    )
    .expect("a union");
    assert_eq!(&*union.schema.fields()[1].name, "a.R");
}

#[test]
fn a_derived_union_takes_one_member_and_bytes_in_a_file_have_a_length() {
    let encode = |text: &str, value: Value| {
        let node = read_schema::read(text, &[], read_schema::Naming::default()).unwrap();
        let mut out = Vec::new();
        AvroEncoder::new(true).encode(&Data::new(node.schema, value), &mut out).ok()?;
        Some(out)
    };
    let union = r#"[{"type":"enum","name":"E","symbols":["X","Y"]},"null",
        {"type":"fixed","name":"F","size":1}]"#;
    let byte = || Value::Bytes(vec![9].into());
    for (members, bytes) in [
        (vec![Value::Null, Value::Null], Some(vec![0_u8])),
        (vec![Value::text("Y"), Value::Null], Some(vec![2, 2])),
        (vec![Value::Null, byte()], Some(vec![4, 9])),
        (vec![Value::text("Y"), byte()], None),
    ] {
        assert_eq!(encode(union, Value::Struct(members)), bytes);
    }
    assert_eq!(encode(r#""bytes""#, byte()), Some(vec![2, 9]));
}

/// Has a converter write and read a value. Returns its schema's text, its bytes, and what was read.
fn round_trip(converter: &mut dyn Converter, data: &Data) -> (String, Bytes, Data) {
    let mut text = String::new();
    let mut learn = |converter: &mut dyn Converter, error: Error| {
        let Error::Missing(request) = error else { panic!("{error}") };
        if let SchemaRequest::Id { schema, .. } = &*request {
            text.clone_from(schema);
        }
        let response = SchemaResponse {
            request: *request,
            id: 7,
            schema_type: SchemaType::Avro,
            schema: text.clone(),
            references: Vec::new(),
        };
        converter.learn(response).unwrap();
    };
    let missing = converter.write("t", data).unwrap_err();
    learn(converter, missing);
    let bytes = converter.write("t", data).unwrap().unwrap();
    let missing = converter.read("t", Some(&bytes)).unwrap_err();
    learn(converter, missing);
    let read = converter.read("t", Some(&bytes)).unwrap();
    (text, bytes, read)
}

#[test]
fn a_lossless_schema_is_valid_and_comes_back_unchanged() {
    let number = || Schema::new(Kind::Int32).optional();
    let variable = |column: &str| {
        Schema::of_fields([("scale", number())]).named("io.Variable").parameter("column", column)
    };
    let hundreds = Schema::new(Kind::Bytes).named(logical::DECIMAL).version(1);
    let one = || Value::Array(vec![Value::Int32(1), Value::Null]);
    let schema = Schema::of_fields([
        ("a b", number()),
        ("a_u0020b", number()),
        ("1ä", Schema::new(Kind::Float64).optional().default_value(Value::Float64(f64::NAN))),
        ("list", Schema::new(Kind::Array(number().into())).optional().default_value(one())),
        ("x", variable("x").optional()),
        ("y", variable("y").optional()),
        ("hundreds", hundreds.parameter("scale", "-2").optional()),
    ]);
    let mut values = vec![Value::Null; 7];
    values[0] = Value::Int32(5);
    values[3] = one();
    let data = Data::new(Arc::new(schema.named("my-shop.2024..Value")), Value::Struct(values));

    let settings = Settings::from(BTreeMap::from([("lossless".to_owned(), "true".to_owned())]));
    let (text, _, read) = round_trip(&mut *make(&settings, Side::Value).unwrap(), &data);
    assert!(read.schema.unwrap().is_identical(data.schema.as_ref().unwrap()), "{text}");
    assert_eq!(read.value, data.value);
    for part in [
        r#""namespace":"my_u002dshop._u0032024._""#,
        r#""name":"a_u0020b_","type":["null","int"],"default":null,"ottla.name":"a b""#,
        r#""name":"_u0031_u00e4""#,
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(!text.contains("logicalType") && !text.contains("connect.default"), "{text}");
}

#[test]
fn a_template_has_the_bytes_and_values_of_its_converter() {
    let mut converter = converter();
    let (_, bytes, read) = round_trip(&mut *converter, &order());
    let writer = converter.write_template(&order(), &bytes, 2).unwrap();
    let reader = converter.read_template("t", &read, &bytes, 2).unwrap();
    let mut changed = |index: usize, value: &Value| {
        let mut data = order();
        let Value::Struct(fields) = &mut data.value else { panic!("an order is a struct") };
        fields[index] = value.clone();
        converter.write("t", &data).unwrap().unwrap()
    };
    for tags in [Value::Null, Value::Array(vec![Value::text("other")])] {
        let mut written = Vec::new();
        writer.write(&tags, &mut written).unwrap();
        assert_eq!(written, changed(2, &tags));
        assert_eq!(reader.read(&written.into()), Some(tags));
    }
    assert_eq!(reader.read(&changed(0, &Value::Int8(1))), None);
    assert_eq!(reader.read(&changed(3, &Value::Int64(1))), None);
    for end in 0..bytes.len() {
        assert_eq!(reader.read(&bytes.slice(..end)), None);
    }
}
