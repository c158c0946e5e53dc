//! Tests of all formats through [`Layout`].

use std::sync::{Arc, OnceLock};

use sql_syntax::parse_type;
use sql_types::{SqlType, Value};

use crate::*;

struct One(Option<RegistrySchema>);

impl Schemas for One {
    fn by_id(&self, _: SchemaId) -> Result<RegistrySchema> {
        self.0.clone().ok_or_else(|| Error::Unavailable("down".to_owned()))
    }
}

fn layout(kind: FormatKind, columns: &str) -> Layout {
    let Ok(SqlType::Struct(columns)) = parse_type(&format!("STRUCT<{columns}>")) else {
        panic!("{columns}")
    };
    Layout { format: kind.into(), columns: columns.to_vec(), is_wrapped: true }
}

fn registered(schema_type: &str, schema: &str) -> RegistrySchema {
    RegistrySchema {
        id: 7,
        schema_type: schema_type.to_owned(),
        schema: schema.to_owned(),
        references: Vec::new(),
    }
}

/// Reads a record, and returns its columns as a JSON object.
fn read(layout: &Layout, schema: Option<&RegistrySchema>, bytes: &[u8]) -> Result<String> {
    let mut row = vec![Value::Null; layout.columns.len()];
    layout.reader(&[], Arc::new(One(schema.cloned())))?.read(bytes, None, &mut row)?;
    let mut json = Vec::new();
    json::write_object(&mut json, &row, &layout.columns, Times::Text);
    Ok(String::from_utf8(json).expect("JSON is text"))
}

/// Writes the columns of a JSON object.
fn write(layout: &Layout, schema: Option<&RegistrySchema>, json: &str) -> Result<Vec<u8>> {
    let Value::Struct(row) = read_json(json, &SqlType::structure(layout.columns.clone()))? else {
        panic!("{json}")
    };
    let mut bytes = Vec::new();
    layout.writer(schema)?.write(&row, &mut bytes).map(|_| bytes)
}

const SCALARS: &str = "B BOOLEAN, I INT, L BIGINT, D DOUBLE, N DECIMAL(5, 2), S STRING, Y BYTES, T TIME, A DATE, TS TIMESTAMP";
const SCALAR_VALUES: &str = r#""B":true,"I":-1,"L":9007199254740993,"D":1.0E10,"N":-12.50,"S":"a,\"é\"","Y":"AP8=","T":"01:02:03.004","A":"1969-12-31","TS":"2026-01-02T03:04:05.678""#;
const NESTED: &str = "XS ARRAY<STRUCT<F INT>>, M MAP<STRING, STRUCT<G STRING>>";
const NESTED_VALUES: &str = r#""XS":[{"F":1},{"F":2}],"M":{"k":{"G":"v"}}"#;

/// Each format with all the types that it has, its schema, and a row as JSON.
fn examples() -> Vec<(Layout, Option<RegistrySchema>, String)> {
    let example = |kind: FormatKind| {
        let (layout, json) = match kind {
            FormatKind::Kafka => (layout(kind, "L BIGINT"), r#"{"L":-2}"#.to_owned()),
            FormatKind::Delimited => (layout(kind, SCALARS), format!("{{{SCALAR_VALUES}}}")),
            _ => (
                layout(kind, &format!("{SCALARS}, {NESTED}")),
                format!("{{{SCALAR_VALUES},{NESTED_VALUES}}}"),
            ),
        };
        let schema = layout.schema().expect("a schema").zip(kind.schema_type());
        (layout, schema.map(|(text, schema_type)| registered(schema_type, &text)), json)
    };
    FormatKind::ALL[1..8].iter().copied().map(example).collect()
}

#[test]
fn every_format_reads_what_it_wrote_and_infers_its_columns() {
    for (layout, schema, json) in examples() {
        let kind = layout.format.kind.name();
        let bytes = write(&layout, schema.as_ref(), &json).expect(kind);
        assert_eq!(read(&layout, schema.as_ref(), &bytes), Ok(json), "{kind:?}");
        if let Some(schema) = schema {
            let inferred = infer(&schema, None, false).expect(kind);
            assert_eq!(inferred.ty, SqlType::structure(layout.columns), "{kind:?}");
        }
    }
}

#[test]
fn damaged_records_never_panic() {
    let mut state = 1u64;
    for (layout, schema, json) in examples() {
        let bytes = write(&layout, schema.as_ref(), &json).expect("written");
        let reader = layout.reader(&[], Arc::new(One(schema))).expect("a reader");
        let mut rejected = 0;
        for _ in 0..2_000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let (mut damaged, at) = (bytes.clone(), (state >> 40) as usize % bytes.len());
            damaged.splice(at..=at, (state >> 63 == 1).then_some((state >> 32) as u8));
            rejected +=
                usize::from(reader.read(&damaged, None, &mut vec![Value::Null; 12]).is_err());
        }
        assert!(rejected > 0, "{:?}", layout.format.kind);
    }
}

#[test]
fn json_is_matched_by_name_and_coerced() {
    let layout = layout(FormatKind::Json, "N INT, `Mixed` STRING, TEXT STRING");
    let json = "\u{feff} {\"N\":\"7\",\"n\":8,\"mixed\":1,\"text\":{\"b\":[1.10, 2],\"a\":null},\"x\":[]}\r\n";
    let expected = r#"{"N":7,"Mixed":null,"TEXT":"{\"b\":[1.10,2],\"a\":null}"}"#;
    assert_eq!(read(&layout, None, json.as_bytes()).as_deref(), Ok(expected));
    assert_eq!(
        read(&layout, None, br#"{"n":-1.9e1}"#).as_deref(),
        Ok(r#"{"N":-19,"Mixed":null,"TEXT":null}"#)
    );
    for (wrong, expected) in [
        (r#"{"n":3000000000}"#, "N: the number is out of range for INTEGER"),
        (r#"{"n":true}"#, "N: Can't convert type. sourceType: boolean, requiredType: INTEGER"),
        (r#"{"n":1}{"n":2}"#, "invalid JSON at line 1, column 8"),
        ("[1]", "the record is not a JSON object"),
    ] {
        assert_eq!(read(&layout, None, wrong.as_bytes()), Err(Error::invalid(expected)));
    }
}

#[test]
fn decimals_are_never_rounded() {
    let ty = SqlType::Decimal { precision: 3, scale: 1 };
    assert_eq!(read_json("1.2e1", &ty), Ok(Value::decimal("12.0".parse().expect("a number"))));
    for wrong in ["1.25", "100", "1e99999"] {
        assert!(read_json(wrong, &ty).is_err(), "{wrong}");
    }
}

#[test]
fn delimited_quotes_and_counts_fields() {
    let layout = layout(FormatKind::Delimited, "A INT, B STRING, C STRING");
    assert_eq!(
        write(&layout, None, r#"{"A":-1,"B":"x\ny"}"#).as_deref(),
        Ok(&b"\"-1\",\"x\ny\","[..])
    );
    assert_eq!(
        read(&layout, None, b",\"\"\"\" ,z\r\n").as_deref(),
        Ok(r#"{"A":null,"B":"\"","C":"z"}"#)
    );
    for wrong in ["1,b", "1,b,c,d", "1,\"b,c", "1,\"b\"x,c", "1,b,c\n2", "x,b,c"] {
        assert!(read(&layout, None, wrong.as_bytes()).is_err(), "{wrong}");
    }
}

#[test]
fn a_given_avro_schema_is_written_exactly() {
    let schema = registered(
        "AVRO",
        r#"{"type":"record","name":"R","fields":[
        {"name":"state","type":{"type":"enum","name":"E","symbols":["OFF","ON"]}},
        {"name":"at","type":[{"type":"long","logicalType":"timestamp-micros"},"null"]},
        {"name":"extra","type":"int","default":5}]}"#,
    );
    let (layout, schema) =
        (layout(FormatKind::Avro, "STATE STRING, `AT` TIMESTAMP"), Some(&schema));
    let json = r#"{"STATE":"ON","AT":"1970-01-01T00:00:00.001"}"#;
    let bytes = write(&layout, schema, json).expect("written");
    assert_eq!(bytes, [0, 0, 0, 0, 7, 2, 0, 0xd0, 0x0f, 10]);
    assert_eq!(read(&layout, schema, &bytes).as_deref(), Ok(json));
    assert_eq!(
        write(&layout, schema, "{}"),
        Err(Error::invalid("state: null is not allowed by the Avro schema"))
    );
    assert!(matches!(read(&layout, None, &bytes), Err(Error::Unavailable(_))));
    assert!(self::layout(FormatKind::Avro, "OTHER INT").writer(schema).is_err());
}

#[test]
fn a_schema_that_was_unknown_is_used_once_it_is_registered() {
    struct Late(OnceLock<RegistrySchema>);
    impl Schemas for Late {
        fn by_id(&self, _: SchemaId) -> Result<RegistrySchema> {
            self.0.get().cloned().ok_or_else(|| Error::invalid("unknown"))
        }
    }
    let registry = Arc::new(Late(OnceLock::new()));
    let reader = layout(FormatKind::Avro, "N BIGINT").reader(&[], Arc::clone(&registry) as _);
    let (reader, record, mut row) = (reader.expect("reader"), [0, 0, 0, 0, 7, 2], [Value::Null]);
    assert_eq!(reader.read(&record, None, &mut row), Err(Error::invalid("unknown")));
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}"#;
    registry.0.set(registered("AVRO", schema)).expect("not yet registered");
    assert_eq!(reader.read(&record, None, &mut row), Ok(true));
    assert_eq!(row, [Value::Bigint(1)]);
}

#[test]
fn a_protobuf_message_is_chosen_by_name() {
    let schema = registered(
        "PROTOBUF",
        "syntax = \"proto3\"; message A {} message B { optional sint32 n = 4; }",
    );
    let mut layout = layout(FormatKind::Protobuf, "N INT");
    layout.format.full_name = Some("B".to_owned());
    assert_eq!(write(&layout, Some(&schema), r#"{"N":0}"#), Ok(vec![0, 0, 0, 0, 7, 2, 2, 0x20, 0]));
    assert_eq!(
        infer(&schema, Some("B"), true).map(|it| it.ty.to_string()).as_deref(),
        Ok("STRUCT<`n` INTEGER>")
    );
    assert!(infer(&schema, Some("C"), true).is_err());
}

#[test]
fn a_recursive_field_does_not_hide_the_others() {
    let protobuf = registered(
        "PROTOBUF",
        r#"syntax = "proto3"; import "google/protobuf/struct.proto";
        message M { int32 id = 1; google.protobuf.Struct more = 2; M next = 3; }"#,
    );
    let bytes = b"\0\0\0\0\x07\0\x08\x05\x12\x09\x0a\x07\x0a\x01a\x12\x02\x2a\0";
    let found = read(&layout(FormatKind::Protobuf, "ID INT, NEXT BYTES"), Some(&protobuf), bytes);
    assert_eq!(found.as_deref(), Ok(r#"{"ID":5,"NEXT":null}"#));
    assert!(infer(&protobuf, None, false).is_ok());

    let avro = registered(
        "AVRO",
        r#"{"type":"record","name":"T","fields":[
        {"name":"children","type":{"type":"array","items":"T"}},{"name":"id","type":"int"}]}"#,
    );
    let columns = layout(FormatKind::Avro, "ID INT");
    let deep = [&[0, 0, 0, 0, 7][..], &[2].repeat(50_000), &[0, 10].repeat(50_001)].concat();
    assert_eq!(read(&columns, Some(&avro), &deep).as_deref(), Ok(r#"{"ID":5}"#));
    let endless =
        registered("AVRO", r#"{"type":"record","name":"T","fields":[{"name":"t","type":"T"}]}"#);
    assert!(read(&columns, Some(&endless), &deep).is_err());
}

#[test]
fn protobuf_is_shown_in_its_text_format() {
    let layout = layout(FormatKind::Protobuf, "N ARRAY<BIGINT>, S STRUCT<T STRING, D DOUBLE>");
    let schema = registered("PROTOBUF", &layout.protobuf_schema().expect("a schema"));
    let bytes =
        write(&layout, Some(&schema), r#"{"N":[1,-2],"S":{"T":"\"é","D":2}}"#).expect("written");
    let text = ProtobufText::new(&schema).and_then(|text| text.show(&bytes));
    assert_eq!(text.as_deref(), Some(r#"N: 1 N: -2 S { T: "\"\303\251" D: 2.0 }"#));
}
