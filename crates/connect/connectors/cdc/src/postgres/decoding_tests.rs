//! Valid `pgoutput` messages and column values decode to known results. Corrupt ones are rejected,
//! or decode to something that agrees with their bytes and with the column's schema.

use std::collections::BTreeMap;

use bytes::Bytes;
use connector::{Kind, Schema, Settings, Value};

use super::error::PgError;
use super::form::{CatalogKind, CatalogType, ColumnFormats};
use super::pgoutput::{self, Cell, Change, OldRow, Relation, RelationColumn};
use crate::mutations::mutations;

fn messages() -> [(&'static [u8], Change); 6] {
    let one = || Cell::Text(Bytes::from_static(b"1"));
    let key = || OldRow { complete: false, cells: vec![one()] };
    let id = RelationColumn { name: "id".into(), is_key: true, type_oid: 23, type_modifier: -1 };
    let table = Relation {
        id: 7,
        schema: "public".into(),
        table: "t".into(),
        has_default_identity: true,
        columns: vec![id],
    };
    [
        (
            b"B\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x03",
            Change::Begin { commit_lsn: 1, committed_at: 2, xid: 3 },
        ),
        (
            b"R\0\0\0\x07public\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
            Change::Relation(table),
        ),
        (
            b"I\0\0\0\x07N\0\x02t\0\0\0\x011n",
            Change::Insert { relation: 7, new: vec![one(), Cell::Null] },
        ),
        (
            b"U\0\0\0\x07K\0\x01t\0\0\0\x011N\0\x01u",
            Change::Update { relation: 7, old: Some(key()), new: vec![Cell::Unchanged] },
        ),
        (b"D\0\0\0\x07K\0\x01t\0\0\0\x011", Change::Delete { relation: 7, old: key() }),
        (b"T\0\0\0\x02\0\0\0\0\x01\0\0\0\x02", Change::Truncate { relations: vec![1, 2] }),
    ]
}

/// Encodes a row change, the only kind of message of which the decoder keeps every byte.
fn encode(change: &Change) -> Option<Vec<u8>> {
    let (tag, relation, old, new) = match change {
        Change::Insert { relation, new } => (b'I', relation, None, Some(new)),
        Change::Update { relation, old, new } => (b'U', relation, old.as_ref(), Some(new)),
        Change::Delete { relation, old } => (b'D', relation, Some(old), None),
        _ => return None,
    };
    let mut out = [&[tag][..], &relation.to_be_bytes()].concat();
    let old = old.map(|old| (if old.complete { b'O' } else { b'K' }, &old.cells));
    for (kind, cells) in old.into_iter().chain(new.map(|cells| (b'N', cells))) {
        out.push(kind);
        out.extend((cells.len() as u16).to_be_bytes());
        for cell in cells {
            match cell {
                Cell::Null => out.push(b'n'),
                Cell::Unchanged => out.push(b'u'),
                Cell::Text(text) => {
                    out.extend([b"t", &(text.len() as u32).to_be_bytes()[..], text].concat());
                }
            }
        }
    }
    Some(out)
}

#[test]
fn valid_messages_decode_and_every_truncation_is_rejected() {
    for (bytes, expected) in messages() {
        assert_eq!(pgoutput::read(Bytes::from_static(bytes)).expect("valid"), expected);
        for end in 0..bytes.len() {
            let result = pgoutput::read(Bytes::from_static(&bytes[..end]));
            assert!(matches!(result, Err(PgError::Malformed(_))), "{end} bytes of {expected:?}");
        }
    }
}

#[test]
fn a_corrupt_row_change_is_rejected_or_decodes_to_what_its_bytes_say() {
    let (mut compared, mut rejected) = (0, 0);
    for bytes in messages().into_iter().flat_map(|(valid, _)| mutations(valid)) {
        match pgoutput::read(bytes.clone().into()).as_ref().map(encode) {
            Ok(Some(encoded)) => {
                assert!(bytes.starts_with(&encoded), "{bytes:?} was read as {encoded:?}");
                compared += 1;
            }
            Ok(None) => {}
            Err(_) => rejected += 1,
        }
    }
    assert!(compared > 100 && rejected > 100, "{compared} compared, {rejected} rejected");
}

/// A type, and a valid value of it. `[]` marks an array.
const VALUES: [(&str, &str); 21] = [
    ("bool", "t"),
    ("int4", "-12"),
    ("float8", "1e40"),
    ("text", "a"),
    ("bytea", "\\xdeadbeef"),
    ("bit", "1"),
    ("varbit", "10110"),
    ("numeric", "-123.4500"),
    ("money", "-$1,234.56"),
    ("date", "0044-03-15 BC"),
    ("time", "23:59:59.99"),
    ("timetz", "23:59:59.99-05:30"),
    ("timestamp", "2020-01-02 03:04:05.678901"),
    ("timestamptz", "2020-01-02 03:04:05.678901+02"),
    ("interval", "P1Y2M3DT4H5M6.789S"),
    ("hstore", r#""a"=>"1", "b c"=>NULL"#),
    ("point", "(1.5,-2)"),
    ("geometry", "0101000020E6100000000000000000F03F0000000000000040"),
    ("vector", "[1,2.5]"),
    ("sparsevec", "{1:1.5,3:2}/5"),
    ("text[]", r#"{a,"b \"c\"",NULL}"#),
];

/// Returns the schema of a column of this type, and a decoder for its values.
fn column(type_name: &str) -> (Schema, impl Fn(&[u8]) -> Option<Value> + use<>) {
    let name = type_name.trim_end_matches("[]").to_owned();
    let mut of = CatalogType { name, kind: CatalogKind::Plain };
    if type_name.ends_with("[]") {
        of = CatalogType { name: "array".to_owned(), kind: CatalogKind::Array(Box::new(of)) };
    }
    let forms = ColumnFormats::read(&Settings::from(BTreeMap::new()), [].into())
        .expect("the defaults are valid");
    let (form, schema) = forms.of(&of, -1).expect("a supported type");
    (schema, move |bytes: &[u8]| forms.value(&form, &Bytes::copy_from_slice(bytes)))
}

fn conforms(value: &Value, schema: &Schema) -> bool {
    match (value, &schema.kind) {
        (Value::Array(items), Kind::Array(item)) => items.iter().all(|value| conforms(value, item)),
        (Value::Struct(values), Kind::Struct(fields)) => {
            values.len() == fields.len()
                && values.iter().zip(fields).all(|(value, field)| conforms(value, &field.schema))
        }
        (Value::Null, _)
        | (Value::Boolean(_), Kind::Boolean)
        | (Value::Int16(_), Kind::Int16)
        | (Value::Int32(_), Kind::Int32)
        | (Value::Int64(_), Kind::Int64)
        | (Value::Float32(_), Kind::Float32)
        | (Value::Float64(_), Kind::Float64)
        | (Value::String(_), Kind::String)
        | (Value::Bytes(_), Kind::Bytes)
        | (Value::Map(_), Kind::Map(..)) => true,
        _ => false,
    }
}

#[test]
fn values_decode_to_known_results() {
    for (type_name, text, expected) in [
        ("date", "0044-03-15 BC", Some(Value::Int32(-735_160))),
        ("date", "5874897-12-31", Some(Value::Int32(2_145_042_905))),
        ("date", "2020-13-01", None),
        ("time", "23:59:59.99", Some(Value::Int64(86_399_990_000))),
        ("timestamp", "2020-01-02 03:04:05.678901", Some(Value::Int64(1_577_934_245_678_901))),
        (
            "timestamptz",
            "2020-01-02 03:04:05.5+02",
            Some(Value::text("2020-01-02T01:04:05.500000Z")),
        ),
        ("bytea", "\\xdead", Some(Value::Bytes(Bytes::from_static(b"\xde\xad")))),
        ("bytea", "\\xdeax", None),
        ("int4", "2147483648", None),
        ("bool", "yes", None),
        ("text[]", "{a", None),
    ] {
        assert_eq!(column(type_name).1(text.as_bytes()), expected, "{type_name} {text}");
    }
}

#[test]
fn a_corrupt_value_is_rejected_or_conforms_to_the_schema() {
    for (type_name, valid) in VALUES {
        let (schema, decode) = column(type_name);
        assert!(decode(valid.as_bytes()).is_some_and(|value| !value.is_null()), "{type_name}");
        let (mut rejected, array) = (0, format!("{{{valid:?},NULL}}"));
        for bytes in mutations(valid.as_bytes()) {
            match decode(&bytes) {
                Some(value) => assert!(conforms(&value, &schema), "{type_name}: {value:?}"),
                None => rejected += 1,
            }
        }
        assert!(rejected > 0, "{type_name} accepts anything");
        // The connector leaves out columns that are arrays of these types.
        if ["bit", "varbit", "money", "interval", "point"].contains(&type_name) {
            continue;
        }
        let (array_schema, decode_array) = column(&format!("{type_name}[]"));
        for value in mutations(array.as_bytes()).filter_map(|bytes| decode_array(&bytes)) {
            assert!(conforms(&value, &array_schema), "{type_name}[]: {value:?}");
        }
    }
}
