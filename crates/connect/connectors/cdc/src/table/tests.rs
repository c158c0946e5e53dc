//! Keys, masks and source type parameters of a table, from settings to records.

use std::collections::BTreeMap;

use connector::{Record, Settings};
use env::Env;

use super::*;
use crate::records::{Operation, Recorder};

const ACCEPTED: &str = connector::distortion::ACCEPTED.name;

/// The insert of `(1, 2, 'secret', text)` into `t (shop int, id int, a varchar(8), b text)`.
fn insert(given: &[(&str, &str)], text: &str) -> Result<(Table, Record), SettingError> {
    let given = given.iter().chain(&[("topic.prefix", "p")]);
    let given = given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let env = Env::sim(1);
    let settings = Settings::from(given.collect::<BTreeMap<_, _>>());
    let options = Options::read(&env, &settings, "postgresql")?;
    let primary = ["shop", "id"].map(str::to_owned);
    let (mut columns, mut row) = (Vec::new(), Vec::new());
    for (name, kind, type_name, length, value) in [
        ("shop", Kind::Int32, "int4", 10, Value::Int32(1)),
        ("id", Kind::Int32, "int4", 10, Value::Int32(2)),
        ("a", Kind::String, "varchar", 8, Value::text("secret")),
        ("b", Kind::String, "text", i32::MAX.into(), Value::text(text)),
    ] {
        if options.columns.is_read(["public", "t"], name, &primary)? {
            let source = SourceType {
                name: type_name.into(),
                length: Some(length),
                ..SourceType::default()
            };
            columns.push(Column { name: name.to_owned(), schema: Schema::new(kind), source });
            row.push(value);
        }
    }
    let source = Arc::new(Schema::new(Kind::Struct(Vec::new())));
    let table = Table::new(&options, &source, ["public", "t"], columns, &primary)?;
    let (mut recorder, mut out) = (Recorder::new(&env, Arc::new(options)), Vec::new());
    recorder.change(&table, Operation::Create, (None, Some(row)), Value::Null, "", &mut out);
    Ok((table, out.remove(0)))
}

fn show(value: &Value, schema: &Schema) -> String {
    let Value::Struct(values) = value else { panic!("{value:?}") };
    assert_eq!(values.len(), schema.fields().len());
    let field = |(field, value): (&Field, &Value)| match value.as_integer() {
        Some(number) => format!("{}={number}", field.name),
        None => format!("{}={}", field.name, value.as_text().unwrap()),
    };
    schema.fields().iter().zip(values).map(field).collect::<Vec<_>>().join(" ")
}

/// Shows `key | after`.
fn shown(given: &[(&str, &str)], text: &str) -> String {
    let (_, record) = insert(given, text).unwrap();
    let (after, schema) = record.value.field("after").unwrap();
    let key = show(&record.key.value, record.key.schema.as_ref().unwrap());
    format!("{key} | {}", show(after, schema.unwrap()))
}

fn parameters(given: &[(&str, &str)], column: &str) -> Vec<String> {
    let (table, _) = insert(given, "").unwrap();
    let schema = &table.envelope.fields()[0].schema.field(column).unwrap().1.schema;
    schema.parameters.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

#[test]
fn an_excluded_column_stays_in_the_key_only_if_that_is_accepted_by_name() {
    let excluded = ("column.exclude.list", "public.t.shop,public.t.a");
    for given in [&[excluded][..], &[excluded, (ACCEPTED, "legacy")]] {
        assert!(insert(given, "x").unwrap_err().reason.contains("is excluded from the value"));
    }
    let accepted = (ACCEPTED, "excluded-key");
    assert_eq!(insert(&[excluded, accepted], "x").unwrap().0.warnings, [""; 0]);
    assert_eq!(shown(&[excluded, accepted], "x"), "shop=1 id=2 | id=2 b=x");
    let custom = ("message.key.columns", "public.t:a");
    assert_eq!(shown(&[excluded, accepted, custom], "x"), "a=secret | id=2 b=x");
}

#[test]
fn key_columns_are_regular_expressions() {
    for (columns, key) in [
        ("public.t:a|x", "a=secret"),
        ("public.t:B, id", "b=x id=2"),
        ("public.t:[ab];public.*:id,a", "a=secret b=x id=2"),
        ("public.u|public.t:id", "id=2"),
        ("(.*):tenant,id", "id=2"),
        ("public.t:typo", "shop=1 id=2"),
    ] {
        let shown = shown(&[("message.key.columns", columns)], "x");
        assert_eq!(shown.split(" | ").next(), Some(key), "{columns}");
    }
    for columns in ["public.t:a,typo", "public.t", "public.t:", "public.t:a("] {
        let error = insert(&[("message.key.columns", columns)], "x").unwrap_err();
        assert_eq!(error.name, "message.key.columns", "{columns}");
    }
}

#[test]
fn a_custom_key_does_not_identify_rows() {
    let (table, _) = insert(&[("message.key.columns", "public.t:a")], "").unwrap();
    assert_eq!(table.identity, [0, 1]);
}

#[test]
fn a_key_column_that_cannot_be_captured_is_an_error() {
    let error = primary_places("public.t", &[], &["id".to_owned()]).unwrap_err();
    assert!(error.reason.contains("key column id cannot be captured"), "{error}");
}

#[test]
fn the_mask_that_hides_most_applies() {
    let given = [("column.truncate.to.2.chars", ".*"), ("column.mask.with.5.chars", "public.t.a")];
    assert_eq!(shown(&given, "hello"), "shop=1 id=2 | shop=1 id=2 a=***** b=he");
    assert_eq!(parameters(&given, "a"), ["masked=true"]);
    assert_eq!(parameters(&given, "b"), ["truncateLength=2"]);
    assert_eq!(parameters(&[("column.truncate.to.8.chars", ".*")], "a"), [""; 0]);
}

#[test]
fn a_hash_fits_the_column_and_leaves_the_placeholder() {
    let given = [("column.mask.hash.v2.SHA-256.with.salt.pep.per", "public.t.[ab]")];
    let shown = shown(&given, "__debezium_unavailable_value");
    assert!(shown.ends_with(" a=692627c7 b=__debezium_unavailable_value"), "{shown}");
}

#[test]
fn a_mask_that_cannot_hide_a_column_is_reported() {
    let error = insert(&[("column.mask.with.5.chars", "public.t.id")], "").unwrap_err();
    assert_eq!(error.name, "column.mask.with.5.chars");
    let given = [("column.mask.with.5.chars", "public.t.a"), ("message.key.columns", ".*:a")];
    let error = insert(&[given[0], given[1], (ACCEPTED, "legacy")], "").unwrap_err();
    assert!(error.reason.contains("the record key has it in clear text"), "{error}");
    let (table, _) = insert(&[given[0], given[1], (ACCEPTED, "masked-key")], "").unwrap();
    assert_eq!(table.warnings, [""; 0]);
}

#[test]
fn source_types_are_propagated_by_column_or_by_type() {
    let expected = ["type=VARCHAR", "length=8", "name=a"];
    let expected = expected.map(|parameter| format!("__debezium.source.column.{parameter}"));
    for given in [
        ("column.propagate.source.type", "public.t.a"),
        ("datatype.propagate.source.type", r".+\.VARCHAR"),
    ] {
        assert_eq!(parameters(&[given], "a"), expected);
        assert_eq!(parameters(&[given], "b"), [""; 0]);
    }
}

#[test]
fn the_naming_strategy_decides_whether_topics_have_the_schema() {
    for (strategy, topic) in [("Schema", "p.public.t"), ("Default", "p.t")] {
        let class = format!("io.debezium.schema.{strategy}TopicNamingStrategy");
        let (table, _) = insert(&[("topic.naming.strategy", &class)], "").unwrap();
        assert_eq!(&*table.topic, topic);
    }
}

#[test]
fn the_header_with_exact_texts_lacks_a_column_that_a_transform_hides() {
    for (field, has_header) in [("a", false), ("b", true)] {
        let given = [
            ("transforms", "hide"),
            ("transforms.hide.type", "MaskField$Value"),
            ("transforms.hide.fields", field),
        ];
        let (table, _) = insert(&given, "x").unwrap();
        let mut row = vec![Value::Null; table.width()];
        row.push(Value::Map(vec![(Value::Int64(2), Value::text("secret"))]));
        assert_eq!(table.take_exact(&mut row).is_some(), has_header);
    }
}
