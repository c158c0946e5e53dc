//! The converters with a registry do what Confluent's do: `confluent.jsonl` has what those of version
//! 8.5 wrote and read.
//!
//! In a line, `data` is what is written, as JsonConverter has it, and `schema` and `bytes` are what
//! comes out: text for JSON Schema, hexadecimal digits for Protobuf. `back` is what is read again.
//! Lines without `data` are only read. A number stands for the same part of that line.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use connector::{Data, Settings};
use convert::{Converter, ConverterPlugin, Error, SchemaRequest, SchemaResponse, SchemaType, Side};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

const ID: [u8; 5] = [0, 0, 0, 0, 7];

fn converter(class: &str, settings: Option<&Value>) -> Box<dyn Converter> {
    let settings = settings.and_then(Value::as_object).cloned().unwrap_or_default();
    let settings = settings.into_iter().map(|(name, value)| (name, text(&value)));
    let plugin = ConverterPlugin::find(class).expect("it is in the table");
    (plugin.make)(&Settings::from(settings.collect::<BTreeMap<_, _>>()), Side::Value)
        .expect("the settings are right")
}

/// With Apache Kafka's default.
fn replacing_json() -> Box<dyn Converter> {
    converter("JsonConverter", Some(&json!({"replace.null.with.default": "true"})))
}

fn text(value: &Value) -> String {
    value.as_str().expect("it is a text").to_owned()
}

fn response(request: SchemaRequest, schema_type: SchemaType, schema: &str) -> SchemaResponse {
    let (schema, references) = (schema.to_owned(), Vec::new());
    SchemaResponse { request, id: 7, schema_type, schema, references }
}

/// Sorts fields, whose order differs where the schema does not tell it.
fn sorted(mut value: Value) -> Value {
    match &mut value {
        Value::Object(object) => {
            object.values_mut().for_each(|value| *value = sorted(value.take()))
        }
        Value::Array(values) => {
            values.iter_mut().for_each(|value| *value = sorted(value.take()));
            if values.iter().all(|value| value.get("field").is_some()) {
                values.sort_by_key(|value| text(&value["field"]));
            }
        }
        _ => {}
    }
    value
}

fn hexadecimal(digits: &str) -> Vec<u8> {
    let bytes = (0..digits.len()).step_by(2);
    bytes.map(|at| u8::from_str_radix(&digits[at..at + 2], 16).expect("two digits")).collect()
}

struct Case {
    row: Map<String, Value>,
    schema_type: SchemaType,
}

impl Case {
    /// Writes the data, and compares schema and bytes; returns the whole record.
    fn write(&self, converter: &mut dyn Converter, data: &Data) -> Bytes {
        let asked = converter.write("t", data).expect_err("the id is not known");
        let Error::Missing(request) = asked else { panic!("{asked}") };
        let SchemaRequest::Id { schema, .. } = &*request else { panic!("{request:?}") };
        assert_eq!(schema, &text(&self.row["schema"]));
        let schema = schema.clone();
        converter.learn(response(*request, self.schema_type, &schema)).expect("it helps");
        let bytes = converter.write("t", data).expect("it can be written").expect("it is there");
        assert_eq!(bytes[..5], ID);
        match self.schema_type {
            SchemaType::Protobuf => {
                let message = hexadecimal(&text(&self.row["bytes"]));
                assert!(bytes.ends_with(&message), "{bytes:x?}\n{message:x?}");
            }
            _ => {
                let json = std::str::from_utf8(&bytes[5..]).expect("it is text");
                assert_eq!(json, text(&self.row["bytes"]));
            }
        }
        bytes
    }

    fn record(&self) -> Bytes {
        let bytes = text(&self.row["bytes"]);
        let content = match (self.schema_type, self.row.contains_key("message")) {
            (SchemaType::Protobuf, false) => [&[0][..], &hexadecimal(&bytes)].concat(),
            // The second message of the file.
            (SchemaType::Protobuf, true) => [&[2, 2][..], &hexadecimal(&bytes)].concat(),
            _ => bytes.into_bytes(),
        };
        [&ID[..], &content].concat().into()
    }

    fn read(&self, converter: &mut dyn Converter, bytes: &Bytes) {
        let asked = converter.read("t", Some(bytes)).expect_err("the schema is not known");
        let Error::Missing(request) = asked else { panic!("{asked}") };
        assert_eq!(*request, by_id());
        let schema = text(&self.row["schema"]);
        converter.learn(response(*request, self.schema_type, &schema)).expect("it helps");
        let data = converter.read("t", Some(bytes)).expect("it can be read");
        let back = replacing_json().write("t", &data).expect("it is JSON");
        let back = serde_json::from_slice(&back.expect("it is there")).expect("it is JSON");
        assert_eq!(sorted(back), sorted(self.row["back"].clone()));
        for end in 0..bytes.len().min(40) {
            // Any bytes give data or an error.
            let _ = converter.read("t", Some(&bytes.slice(..end)));
        }
    }
}

/// A line as values, and its data as text: the order of its names counts.
type Row<'a> = (Map<String, Value>, Option<&'a RawValue>);

fn row(line: &str) -> Row<'_> {
    let texts: BTreeMap<&str, &RawValue> = serde_json::from_str(line).expect("it is JSON");
    (serde_json::from_str(line).expect("it is JSON"), texts.get("data").copied())
}

fn check(rows: &[Row<'_>], (row, data): &Row<'_>) {
    let other = |part: &str| row.get(part).and_then(Value::as_u64).map(|at| &rows[at as usize]);
    let data = other("data").map_or(*data, |(_, data)| *data);
    let mut row = row.clone();
    if let Some((other, _)) = other("schema") {
        row["schema"] = other["schema"].clone();
    }
    let (class, schema_type) = match text(&row["kind"]).as_str() {
        "json" => ("JsonSchemaConverter", SchemaType::Json),
        _ => ("ProtobufConverter", SchemaType::Protobuf),
    };
    // The lines were recorded with Confluent's defaults.
    let mut settings = json!({"ignore.default.for.nullables": "false"});
    if schema_type == SchemaType::Protobuf {
        settings["optional.for.nullables"] = "false".into();
    }
    for (name, value) in row.get("settings").and_then(Value::as_object).into_iter().flatten() {
        settings[name] = value.clone();
    }
    let mut converter = converter(class, Some(&settings));
    let case = Case { row, schema_type };
    let bytes = match data {
        Some(data) => {
            let data = Bytes::copy_from_slice(data.get().as_bytes());
            let data = replacing_json().read("t", Some(&data));
            case.write(&mut *converter, &data.expect("it is data"))
        }
        None => case.record(),
    };
    case.read(&mut *converter, &bytes);
}

#[test]
fn data_is_written_and_read_as_by_confluent() {
    let rows: Vec<Row<'_>> = include_str!("confluent.jsonl").lines().map(row).collect();
    let is_wrong = |row: &Row<'_>| catch_unwind(AssertUnwindSafe(|| check(&rows, row))).is_err();
    let wrong = rows.iter().enumerate().filter(|(_, row)| is_wrong(row)).map(|(at, _)| at + 1);
    let wrong: Vec<usize> = wrong.collect();
    assert!(wrong.is_empty(), "lines {wrong:?} are other than Confluent's");
}

#[test]
fn what_has_no_form_is_refused_by_name() {
    let refused = |class: &str, schema: Value, payload: Value| {
        let data = Bytes::from(json!({"schema": schema, "payload": payload}).to_string());
        let data = converter("JsonConverter", None).read("t", Some(&data)).expect("it is data");
        let error = converter(class, None).write("t", &data).expect_err("it is refused");
        let Error::Data(text) = error else { panic!("{error}") };
        text
    };
    let number = json!({"type": "int32"});
    let list = json!({"type": "array", "items": number});
    let field = |name: &str, schema: &Value| {
        let mut schema = schema.clone();
        schema["field"] = name.into();
        json!({"type": "struct", "name": "T", "fields": [schema]})
    };
    let text = refused("ProtobufConverter", list.clone(), json!([1]));
    assert_eq!(text, "a Protobuf record must be a struct, string, number, boolean or bytes");
    let lists = json!({"type": "array", "items": list});
    let text = refused("ProtobufConverter", field("a", &lists), json!({"a": [[1]]}));
    assert_eq!(text, "a: Protobuf cannot represent an array of arrays or maps");
    let text = refused(
        "ProtobufConverter",
        field("a = 1; int32 b", &number),
        json!({"a = 1; int32 b": 1}),
    );
    assert!(text.starts_with("\"a = 1; int32 b\" is not a valid Protobuf name"), "{text}");
}

#[test]
fn schemas_without_an_end_or_a_type_are_refused() {
    let read = |class: &str, schema_type, schema: &str, rest: &[u8]| {
        let mut converter = converter(class, None);
        let bytes = Bytes::from([&ID[..], rest].concat());
        let request = by_id();
        converter
            .learn(response(request, schema_type, schema))
            .and_then(|()| converter.read("t", Some(&bytes)))
            .expect_err("it is refused")
            .to_string()
    };
    let list = r##"{"properties": {"next": {"$ref": "#"}}}"##;
    let text = read("JsonSchemaConverter", SchemaType::Json, list, b"{}");
    assert_eq!(text, "invalid schema: next: recursive objects cannot be converted");
    let any = r#"{"properties": {"x": {}}}"#;
    let text = read("JsonSchemaConverter", SchemaType::Json, any, b"{}");
    assert_eq!(text, "invalid schema: x: it allows any value, for which Kafka Connect has no type");
    let list = "syntax = \"proto3\"; message A { A next = 1; }";
    let text = read("ProtobufConverter", SchemaType::Protobuf, list, &[0]);
    assert_eq!(text, "invalid schema: message 'A' contains itself");
}

/// The test ends only if reading takes no more than twice the time for twice the parts.
#[test]
fn a_message_may_come_in_any_number_of_parts() {
    let schema = "syntax = \"proto3\"; message A { oneof x { B b = 1; int32 c = 2; } B d = 3; }
        message B { repeated int32 n = 1; int32 m = 2; }";
    let read = |fields: &[u8]| {
        let mut converter = converter("ProtobufConverter", None);
        let learned = converter.learn(response(by_id(), SchemaType::Protobuf, schema));
        learned.expect("it is a schema");
        let bytes = Bytes::from([&ID[..], &[0], fields].concat());
        format!("{:?}", converter.read("t", Some(&bytes)).expect("it is a record").value)
    };
    let parts = 300_000;
    assert_eq!(read(&[26, 2, 8, 5].repeat(parts)).matches("Int32(5)").count(), parts);
    // What came before another member of the union does not count.
    let text = "Struct([Struct([Struct([Array([Int32(2)]), Int32(3)]), Null]), Null])";
    assert_eq!(read(&[10, 2, 8, 1, 16, 9, 10, 2, 8, 2, 10, 2, 16, 3]), text);
}

#[test]
fn the_latest_schema_counts_if_it_reads_the_records() {
    let settings = json!({"auto.register.schemas": "false", "use.latest.version": "true"});
    let data = json!({"schema": {"type": "struct", "fields": [{"type": "string", "field": "a"}]},
        "payload": {"a": "x"}});
    let data = converter("JsonConverter", None).read("t", Some(&data.to_string().into()));
    let data = data.expect("it is data");
    let write = |latest: &str| {
        let mut converter = converter("JsonSchemaConverter", Some(&settings));
        let asked = converter.write("t", &data).expect_err("the latest is not known");
        let Error::Missing(request) = asked else { panic!("{asked}") };
        assert_eq!(*request, SchemaRequest::Latest { subject: "t-value".to_owned() });
        converter.learn(response(*request, SchemaType::Json, latest))?;
        converter.write("t", &data)
    };
    let bytes = write(r#"{"type": "object", "properties": {"a": {"type": "string"}}}"#);
    assert_eq!(bytes, Ok(Some(Bytes::from_static(b"\0\0\0\0\x07{\"a\":\"x\"}"))));
    let error = write(r#"{"type": "object", "properties": {"a": {"type": "integer"}}}"#);
    let text = error.expect_err("it cannot read a text").to_string();
    assert!(text.contains("is not compatible with these records: TYPE_CHANGED at"), "{text}");
}

fn by_id() -> SchemaRequest {
    SchemaRequest::Schema {
        id: schema::framing::SchemaId::Id(7),
        subject: Some("t-value".to_owned()),
    }
}

#[test]
fn the_schema_id_may_be_in_a_header() {
    let mut converter = converter("ProtobufConverter", None);
    let schema = "syntax = \"proto3\"; message A {} message B { int32 n = 1; }";
    converter.learn(response(by_id(), SchemaType::Protobuf, schema)).expect("it is a schema");
    let (header, payload) = ([&ID[..], &[2, 2]].concat(), Bytes::from_static(&[8, 3]));
    let data = converter.read_with_header("t", Some(&payload), Some(&header)).expect("a message");
    assert_eq!(data.value, connector::Value::Struct(vec![connector::Value::Int32(3)]));
    // In another topic the same ID may be that of another context.
    let asked = converter.read_with_header("u", Some(&payload), Some(&header));
    assert!(matches!(asked, Err(Error::Missing(_))), "{asked:?}");
}

#[test]
fn avro_bytes_at_the_top_have_no_length() {
    let mut converter = converter("AvroConverter", None);
    converter.learn(response(by_id(), SchemaType::Avro, r#""bytes""#)).expect("it is a schema");
    let bytes = Bytes::from([&ID[..], b"hello"].concat());
    let data = converter.read("t", Some(&bytes)).expect("it is bytes");
    assert_eq!(data.value, connector::Value::Bytes(Bytes::from_static(b"hello")));
    let Err(Error::Missing(request)) = converter.write("t", &data) else { panic!("no request") };
    converter.learn(response(*request, SchemaType::Avro, r#""bytes""#)).expect("it is an ID");
    assert_eq!(converter.write("t", &data), Ok(Some(bytes)));
}
