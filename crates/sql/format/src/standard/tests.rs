use std::sync::Arc;

use sql_scalar::{Env, Field, Type, from_text, to_text};
use sql_types::Value;

use super::*;
use crate::{RegistrySchema, Result};

const VALUES: &[(&str, &[&str])] = &[
    ("smallint", &["-32768"]),
    ("bigint", &["9223372036854775807"]),
    ("real", &["0.1", "NaN", "-0", "3.4028235e38"]),
    ("double precision", &["0.1", "-Infinity", "5e-324"]),
    ("numeric", &["1.500", "-0.00000000000000000000000000000000000000001", "1e80"]),
    ("numeric(5,2)", &["-999.99", "0"]),
    ("character(3)", &["a"]),
    ("text", &["", "null", "\"é\\\n"]),
    ("bytea", &["\\x", "\\x00ff"]),
    ("uuid", &["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"]),
    ("json", &["null", " {\"a\":1,\n\"a\":2} "]),
    ("jsonb", &["null", "\"null\"", "{\"a\": [1.50]}"]),
    ("jsonb[]", &["{NULL,\"null\",1}"]),
    ("date", &["0044-03-15 BC", "infinity", "-infinity", "5874897-12-31"]),
    ("time", &["24:00", "01:02:03.000004"]),
    ("timestamp", &["1969-12-31 23:59:59.999999", "-infinity", "10000-01-01"]),
    ("timestamptz", &["2024-02-29 01:02:03.000004+05:30", "infinity", "0001-01-01 BC"]),
    ("interval", &["1 mon -30 days", "-14 mons 25:00:00.000001", "-0.5 seconds"]),
    ("numeric[]", &["{}", "{1.0,NULL}"]),
    ("record(\"a\" jsonb, \"b\" numeric)", &["null|1.0"]),
];

fn value(text: &str, ty: &Type) -> Value {
    if let Type::Record(fields) = ty {
        return Value::Struct(
            text.split('|').zip(&**fields).map(|(text, it)| value(text, &it.ty)).collect(),
        );
    }
    from_text(text, ty, &Env::default()).unwrap()
}

fn schema(schema_type: &str, text: &str) -> RegistrySchema {
    RegistrySchema {
        id: 1,
        schema_type: schema_type.into(),
        schema: text.into(),
        references: Vec::new(),
    }
}

fn read(
    codec: Codec,
    fields: &[Field],
    schema: &RegistrySchema,
    bytes: &[u8],
) -> Result<Vec<Value>> {
    let slots = Some((0..fields.len()).map(Some).collect());
    let mut row = vec![Value::Null; fields.len()];
    RowReader::new(codec, fields.to_vec(), slots, Arc::new(schema.clone()))
        .read(bytes, None, &mut row)?;
    Ok(row)
}

#[test]
fn every_value_survives_its_topic_and_no_cut_record_panics() {
    use FormatKind::{Avro, Json};
    for (name, texts) in VALUES {
        let ty: Type = name.parse().expect(name);
        for (kind, form, count) in
            [(Json, Form::Record, 2), (Json, Form::Bare, 1), (Avro, Form::Record, 2)]
        {
            let fields = &["a", "b"].map(|name| Field::new(name, ty.clone()))[..count];
            let avro = schema("AVRO", &avro_schema("Value", fields).unwrap());
            let codec = Codec { kind, form, convention: Convention::Own };
            let writer =
                RowWriter::new(codec, fields.to_vec(), (kind == Avro).then_some(&avro)).unwrap();
            for given in texts.iter().map(|text| value(text, &ty)).chain([Value::Null]) {
                let row = vec![given; count];
                let bytes = writer.write(&row).expect(name);
                assert_eq!(
                    read(codec, fields, &avro, &bytes),
                    Ok(row),
                    "{name}: {}",
                    bytes.escape_ascii()
                );
                (0..bytes.len()).for_each(|end| drop(read(codec, fields, &avro, &bytes[..end])));
            }
        }
    }
}

#[test]
fn equal_keys_have_one_representative() {
    for (name, a, b) in [
        ("numeric", "100.00", "100"),
        ("double precision[]", "{-0}", "{0}"),
        ("interval", "1 mon -1 hour", "29 days 23:00"),
        ("jsonb", r#"["\"1.0", 10.0, 0.50]"#, r#"["\"1.0", 10, 0.5]"#),
    ] {
        let ty = name.parse().unwrap();
        assert_eq!(
            [a, b].map(|it| canonical(&value(it, &ty), &ty)),
            [b, b].map(|it| value(it, &ty))
        );
    }
}

#[test]
fn an_applications_json_is_converted_or_rejected() {
    let codec = Codec { kind: FormatKind::Json, form: Form::Record, convention: Convention::Plain };
    for (name, json, expected) in [
        ("integer", "\"7\"", Some("7")),
        ("integer", "7.0", Some("7")),
        ("integer", "7.5", None),
        ("smallint", "40000", None),
        ("timestamptz", "1500", Some("1970-01-01 00:00:01.5+00")),
        ("timestamptz", "\"2020-01-01T01:00:00+01:00\"", Some("2020-01-01 00:00:00+00")),
        ("timestamptz", "\"2021-02-29T00:00:00Z\"", None),
        ("timestamptz", "\"now\"", None),
        ("timestamptz", "9223372036854775807", None),
        ("text", "[1]", Some("[1]")),
        ("jsonb", "\"a\"", Some("\"a\"")),
        ("integer[]", "{}", None),
    ] {
        let fields = [Field::new("userid", name.parse().unwrap())];
        let row = read(
            codec,
            &fields,
            &schema("", ""),
            format!(r#"{{"x":0,"userId":{json}}}"#).as_bytes(),
        );
        let text = row.ok().map(|row| to_text(&row[0], &fields[0].ty, &Env::default()));
        assert_eq!(text.as_deref(), expected, "{json} as {name}");
    }
}

#[test]
fn a_null_is_not_written_as_protobufs_zero() {
    let schema = schema("PROTOBUF", "syntax = \"proto3\"; message M { int32 n = 1; }");
    let Inference { codec, fields, .. } = Inference::of_schema(&schema, None).unwrap();
    let writer = RowWriter::new(codec, fields, Some(&schema)).unwrap();
    assert!(writer.write(&[Value::Integer(0)]).is_ok());
    assert!(writer.write(&[Value::Null]).is_err());
}

#[test]
fn the_newest_schema_reads_values_without_a_schema_id() {
    let schema = schema("PROTOBUF", "syntax = \"proto3\"; message M { int32 n = 1; }");
    let detect = |bytes: &[u8]| {
        let part = ::schema::framing::Part::Value;
        let found =
            Inference::detect::<crate::Error>(part, &[(bytes, None)], &|_| Ok(Some(&schema)));
        found.unwrap().unwrap()
    };
    assert_eq!(detect(b"hi").codec.form, Form::Text);
    let Inference { codec, fields, unframed, .. } = detect(&[8, 7]);
    let reader = RowReader::new(codec, fields, Some(vec![Some(0)]), Arc::new(schema.clone()))
        .with_unframed(unframed);
    for bytes in [&[8_u8, 7][..], &[0, 0, 0, 0, 1, 0, 8, 7], br#"{"n":7}"#] {
        let mut row = [Value::Null];
        assert_eq!(reader.read(bytes, None, &mut row), Ok(true));
        assert!(matches!(row[0], Value::Integer(7)));
    }
}

#[test]
fn char_and_citext_are_found_in_arrays_and_below_domains() {
    use connector::fidelity::{PgType, TYPE};
    use connector::{Kind, Schema};

    let text = || Schema::new(Kind::String);
    let array = |name: &str| {
        Schema::new(Kind::Array(text().into())).parameter("__debezium.source.column.type", name)
    };
    let domain = |base: PgType| {
        let of = PgType::Domain { path: ["public".into(), "code".into()], base: Box::new(base) };
        text().parameter(TYPE, serde_json::json!(of).to_string())
    };
    for (schema, expected) in [
        (array("_BPCHAR"), Type::array(Type::BPCHAR)),
        (array("_VARCHAR"), Type::array(Type::Text)),
        (domain(PgType::Builtin("bpchar".into(), 7)), Type::BPCHAR),
        (domain(PgType::Builtin("varchar".into(), 7)), Type::Text),
    ] {
        assert_eq!(super::infer::inferred_type(&schema).unwrap(), expected, "{schema:?}");
    }
    let citext =
        PgType::Extension { extension: "citext".into(), name: "citext".into(), modifier: -1 };
    for schema in [array("_CITEXT"), domain(citext)] {
        assert!(ColumnCollation::of(&schema, false).unwrap().is_citext, "{schema:?}");
    }
}
