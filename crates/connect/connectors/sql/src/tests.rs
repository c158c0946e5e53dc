//! Records as JSON through the transform.

use connector_testkit::{record, settings};
use convert::JsonCodec;

use super::*;

/// Returns `TOPIC VALUE`, `dropped`, or the error.
fn apply(given: &[(&str, &str)], json: &str) -> String {
    let mut record = record("t", 0, "{}").record;
    record.value = JsonCodec::new(json.contains("payload")).read(&json.to_owned().into()).unwrap();
    let made = make(&settings(given), Part::Whole).map_err(|it| TransformError(it.to_string()));
    match made.and_then(|mut it| it.apply(record, None)) {
        Ok(Some(it)) => format!(
            "{} {}",
            it.topic,
            String::from_utf8_lossy(&JsonCodec::new(false).write(&it.value).unwrap())
        ),
        Ok(None) => "dropped".to_owned(),
        Err(error) => error.0,
    }
}

const ORDER: &str = r#"{"schema": {"type": "struct", "fields": [{"field": "n", "type": "int32", "optional": true},
    {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}]},
    "payload": {"n": 3, "price": 1.25}}"#;

#[test]
fn a_condition_takes_json_of_any_shape_and_keeps_tombstones() {
    let filter = [(
        "where",
        "IFNULL(op, '') = 'd' OR after IS NOT NULL AND after->total * 2 > 10 \
         AND ARRAY_CONTAINS(after.tags, 'x') OR COALESCE(urgent, false)",
    )];
    for (json, is_kept) in [
        (r#"{"op":"d","after":null}"#, true),
        (r#"{"after":{"total":6,"tags":["x"]}}"#, true),
        (r#"{"after":{"total":5.5,"tags":["x"]}}"#, true),
        (r#"{"after":{"total":6,"tags":[]}}"#, false),
        (r#"{"urgent":true}"#, true),
        (r#"{"after":{"total":6,"tags":[{"a":[1,2.5]},"x"]}}"#, true),
        ("{}", false),
        ("null", true),
    ] {
        assert_eq!(
            apply(&filter, json),
            if is_kept { format!("t {json}") } else { "dropped".to_owned() }
        );
    }
    assert_eq!(apply(&[("where", "ROWVALUE IS NOT NULL")], "null"), "dropped");
}

#[test]
fn fields_and_the_topic_are_computed_from_the_record_as_it_came() {
    let given =
        [("set.n", "NULL"), ("set.total", "n * price"), ("topic", "ROWTOPIC + '.' + ROWKEY")];
    assert_eq!(apply(&given, ORDER), r#"t.k {"n":null,"price":1.25,"total":3.75}"#);
    assert_eq!(apply(&[("set.Half", "n * 0.5")], r#"{"n":3}"#), r#"t {"n":3,"Half":1.5}"#);
    assert_eq!(apply(&[("set.m", "n + 1")], r#"{"n":null}"#), r#"t {"n":null,"m":null}"#);
    let exact = apply(&[("set.n", "n + 1")], r#"{"n":1.000000000000000001}"#);
    assert_eq!(exact, r#"t {"n":2.000000000000000001}"#);
}

#[test]
fn a_mistake_is_an_error_and_drops_nothing() {
    for (condition, error) in [
        ("m > 1", "no field M among n, price"),
        ("n", "not a BOOLEAN"),
        ("n / 0 > 1", "zero"),
        ("ROWPARTITION = 0", "not available"),
        ("nope(n)", "unknown function"),
        ("RANDOM() > 0.5", "not deterministic"),
    ] {
        let found = apply(&[("where", condition)], ORDER);
        assert!(found.contains(error), "{found}");
    }
}

#[test]
fn a_misspelled_field_of_plain_json_is_an_error() {
    let json = r#"{"kind":"a","status":"paid"}"#;
    for setting in ["where", "set.paid"] {
        let error = apply(&[(setting, "staus = 'paid'")], json);
        assert!(error.contains("no field STAUS, only [kind, status]"), "{error}");
    }
    for condition in ["kind = 'b' AND total > 1", "total IS NOT NULL AND total > 1"] {
        assert_eq!(apply(&[("where", condition)], json), "dropped");
    }
}

#[test]
fn objects_of_an_array_may_differ_in_their_fields() {
    let json = r#"{"items":[{"n":1,"note":null},{"note":7,"n":2.5},{}]}"#;
    let condition =
        "items[1]->n + items[2]->n = 3.5 AND items[2]->note = 7 AND items[3]->n IS NULL";
    assert_eq!(apply(&[("where", condition)], json), format!("t {json}"));
}

#[test]
fn a_heartbeat_passes_and_a_nested_field_cannot_be_set() {
    let heartbeat = r#"{"schema": {"type": "struct", "name": "io.debezium.connector.common.Heartbeat",
        "fields": [{"field": "ts_ms", "type": "int64"}]}, "payload": {"ts_ms": 1}}"#;
    assert_eq!(apply(&[("where", "op <> 'd'"), ("set.a", "op")], heartbeat), r#"t {"ts_ms":1}"#);
    assert!(apply(&[("set.address.city", "'x'")], "{}").contains("top-level"));
}
