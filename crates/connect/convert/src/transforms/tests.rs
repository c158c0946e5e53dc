//! Each transform with and without a schema. What is expected is what Apache Kafka's own transform
//! makes of the same record.

use std::collections::BTreeMap;

use connector::{Data, Header, Kind, Record, Schema, Settings, Value, logical};

use crate::{Part, TRANSFORMS, TransformError, java_text};

fn settings(values: &[(&str, &str)]) -> Settings {
    let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::from(values.collect::<BTreeMap<_, _>>())
}

fn record(value: Data) -> Record {
    let header = Header { name: "h".into(), data: Data::plain(Value::text("x")) };
    Record {
        topic: "orders".into(),
        partition: Some(3),
        key: Data::plain(Value::text("k")),
        value,
        headers: vec![header],
        timestamp: Some(1_709_210_096_007),
    }
}

/// `{id: 1, name: "a", place: {city: "b", zip: null}, at: a time}`
fn with_schema() -> Data {
    let text = || Schema::new(Kind::String);
    let place = Schema::of_fields([("city", text()), ("zip", text().optional())]);
    let schema = Schema::of_fields([
        ("id", Schema::new(Kind::Int32)),
        ("name", text().optional().default_value(Value::text("none"))),
        ("place", place.optional()),
        ("at", Schema::new(Kind::Int64).named(logical::TIMESTAMP)),
    ]);
    let place = Value::Struct(vec![Value::text("b"), Value::Null]);
    let at = Value::Int64(1_709_210_096_007);
    Data::new(schema.into(), Value::Struct(vec![Value::Int32(1), Value::text("a"), place, at]))
}

fn without_schema() -> Data {
    let place = Value::Map(vec![(Value::text("city"), Value::text("b"))]);
    let fields = [("id", Value::Int64(1)), ("name", Value::text("a")), ("place", place)];
    Data::plain(Value::Map(fields.map(|(name, value)| (Value::text(name), value)).into()))
}

fn apply(class: &str, given: &[(&str, &str)], value: Data) -> Result<Record, TransformError> {
    let class = format!("org.apache.kafka.connect.transforms.{class}");
    let found = TRANSFORMS.iter().find_map(|plugin| Some((plugin, plugin.part_of(&class)?)));
    let (plugin, part) = found.expect("there is such a class");
    let mut transform = (plugin.make)(&settings(given), part).expect("the settings are good");
    // The second time schemas come from the cache.
    transform.apply(record(value.clone()), Some(9))?;
    Ok(transform.apply(record(value), Some(9))?.expect("the record stays"))
}

#[track_caller]
fn check(class: &str, given: &[(&str, &str)], expected: [&str; 2]) {
    let shown = |value| {
        apply(class, given, value).map(|record| {
            let value = java_text(&record.value);
            // Every value has to fit its schema.
            assert!(fits(record.value.schema.as_deref(), &record.value.value), "{value}");
            value
        })
    };
    let found = [shown(with_schema()), shown(without_schema())];
    let found = found.map(|found| found.unwrap_or_else(|error| error.0));
    assert_eq!(found, expected);
}

fn fits(schema: Option<&Schema>, value: &Value) -> bool {
    match (schema.map(|schema| (&schema.kind, schema.optional)), value) {
        (None, Value::Struct(_)) => false,
        (None, _) => true,
        (Some((_, optional)), Value::Null) => optional,
        (Some((Kind::Struct(fields), _)), Value::Struct(values)) => {
            let mut both = fields.iter().zip(values);
            fields.len() == values.len() && both.all(|(f, v)| fits(Some(&f.schema), v))
        }
        (Some((Kind::String, _)), Value::String(_))
        | (Some((Kind::Int32, _)), Value::Int32(_))
        | (Some((Kind::Int64, _)), Value::Int64(_))
        | (Some((Kind::Int8, _)), Value::Int8(_)) => true,
        _ => false,
    }
}

const AT: &str = "at=Thu Feb 29 12:34:56 UTC 2024";

#[test]
fn fields_change_their_type() {
    check(
        "Cast$Value",
        &[("spec", "id:string,at:string")],
        [
            "Struct{id=1,name=a,place=Struct{city=b},at=2024-02-29T12:34:56.007Z}",
            "{id=1, name=a, place={city=b}, at=null}",
        ],
    );
    let whole = apply("Cast$Key", &[("spec", "boolean")], with_schema()).expect("a text is enough");
    assert_eq!(whole.key.value, Value::Boolean(false));
    let wrong = apply("Cast$Value", &[("spec", "name:int8")], with_schema());
    assert_eq!(wrong.expect_err("no number").0, "Value was out of range for requested data type");
}

#[test]
fn inner_fields_come_out() {
    let flat = format!("Struct{{id=1,name=a,place_city=b,{AT}}}");
    let expected = [flat.as_str(), "{id=1, name=a, place_city=b}"];
    check("Flatten$Value", &[("delimiter", "_")], expected);
    let path = [("field", "place.city"), ("field.syntax.version", "v2")];
    check("ExtractField$Value", &path, ["b", "b"]);
    check("ExtractField$Value", &[("field", "x")], ["Unknown field: x", "null"]);
    check(
        "HoistField$Value",
        &[("field", "x")],
        [
            &format!("Struct{{x=Struct{{id=1,name=a,place=Struct{{city=b}},{AT}}}}}"),
            "{x={id=1, name=a, place={city=b}}}",
        ],
    );
}

#[test]
fn fields_go_come_and_are_masked() {
    check(
        "ReplaceField$Value",
        &[("exclude", "place,at"), ("renames", "id:no")],
        ["Struct{no=1,name=a}", "{no=1, name=a}"],
    );
    let only = ("include", "id");
    check("ReplaceField$Value", &[only], ["Struct{id=1}", "{id=1}"]);
    check(
        "MaskField$Value",
        &[("fields", "id,name")],
        [
            &format!("Struct{{id=0,name=,place=Struct{{city=b}},{AT}}}"),
            "{id=0, name=, place={city=b}}",
        ],
    );
    check(
        "InsertField$Value",
        &[
            ("topic.field", "t!"),
            ("offset.field", "o"),
            ("static.field", "s"),
            ("static.value", "x"),
        ],
        [
            &format!("Struct{{id=1,name=a,place=Struct{{city=b}},{AT},t=orders,o=9,s=x}}"),
            "{id=1, name=a, place={city=b}, t=orders, o=9, s=x}",
        ],
    );
}

#[test]
fn times_change_their_form() {
    let text = [("field", "at"), ("target.type", "string"), ("format", "yyyy-MM-dd")];
    check(
        "TimestampConverter$Value",
        &text,
        [
            "Struct{id=1,name=a,place=Struct{city=b},at=2024-02-29}",
            "{id=1, name=a, place={city=b}, at=null}",
        ],
    );
    let unix = [("field", "at"), ("target.type", "unix"), ("unix.precision", "seconds")];
    check(
        "TimestampConverter$Value",
        &unix,
        [
            "Struct{id=1,name=a,place=Struct{city=b},at=1709210096}",
            "{id=1, name=a, place={city=b}, at=null}",
        ],
    );
}

#[test]
fn keys_headers_and_topics_change() {
    let key = apply("ValueToKey", &[("fields", "name,id")], with_schema()).expect("they exist").key;
    assert_eq!(java_text(&key), "Struct{name=a,id=1}");
    let nested = [("fields", "place.city,id"), ("field.syntax.version", "V2")];
    let key = apply("ValueToKey", &nested, with_schema()).expect("they exist").key;
    assert_eq!(java_text(&key), "Struct{place.city=b,id=1}");
    let key = apply("ValueToKey", &nested, without_schema()).expect("they exist").key;
    assert_eq!(java_text(&key), "{place.city=b, id=1}");
    let moved = [("fields", "id"), ("headers", "no"), ("operation", "move")];
    let moved = apply("HeaderFrom$Value", &moved, without_schema()).expect("it exists");
    assert_eq!(java_text(&moved.value), "{name=a, place={city=b}}");
    assert_eq!((&*moved.headers[1].name, &moved.headers[1].data.value), ("no", &Value::Int64(1)));
    let inserted = apply("InsertHeader", &[("header", "n"), ("value.literal", "7")], Data::NULL);
    assert_eq!(inserted.expect("it fits").headers[1].data.value, Value::Int8(7));
    let dropped = apply("DropHeaders", &[("headers", "h")], Data::NULL).expect("it exists");
    assert!(dropped.headers.is_empty());
    let routed = apply("RegexRouter", &[("regex", "(.).*"), ("replacement", "$1-x")], Data::NULL);
    assert_eq!(&*routed.expect("it matches").topic, "o-x");
    let routed = apply("TimestampRouter", &[], Data::NULL).expect("it has a time");
    assert_eq!(&*routed.topic, "orders-20240229");
    let named = apply("SetSchemaMetadata$Value", &[("schema.name", "n")], with_schema());
    assert!(named.expect("it has a schema").value.schema.expect("it stays").is("n"));
}

#[test]
fn wrong_settings_are_named() {
    for plugin in TRANSFORMS {
        for setting in plugin.settings {
            assert!(!setting.documentation.is_empty(), "{} {}", plugin.class, setting.name);
        }
    }
    let error = |class: &str, given: &[(&str, &str)]| {
        let plugin = TRANSFORMS.iter().find(|plugin| plugin.class.ends_with(class));
        let made = (plugin.expect("it exists").make)(&settings(given), Part::Value);
        made.err().expect("the settings are wrong").to_string()
    };
    assert_eq!(error("Cast", &[("spec", "a:b")]), "spec: \"b\" is not a type that Cast supports");
    assert_eq!(error("ReplaceField", &[("renames", "a")]), "renames: Invalid rename mapping: a");
    assert_eq!(
        error("InsertField", &[]),
        "topic.field: or another field setting is required; there is no field to insert"
    );
}

#[test]
fn a_transform_makes_one_schema_for_equal_schemas_at_other_addresses() {
    for (class, given) in [
        ("HoistField$Value", ("field", "all")),
        ("ReplaceField$Value", ("exclude", "id")),
        ("Flatten$Value", ("delimiter", "_")),
    ] {
        let class = format!("org.apache.kafka.connect.transforms.{class}");
        let found = TRANSFORMS.iter().find_map(|plugin| Some((plugin, plugin.part_of(&class)?)));
        let (plugin, part) = found.unwrap();
        let mut transform = (plugin.make)(&settings(&[given]), part).unwrap();
        let mut made = Vec::from_iter((0..100).map(|_| {
            transform.apply(record(with_schema()), None).unwrap().unwrap().value.schema.unwrap()
        }));
        made.dedup_by(|one, other| std::sync::Arc::ptr_eq(one, other));
        assert_eq!(made.len(), 1, "{class}");
    }
}
