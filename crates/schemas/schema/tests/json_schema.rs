//! JSON Schema: records checked as Python's jsonschema does, changes by the registry's rules, and the
//! text that is stored.

use schema::json_schema::{Policy, Schema};
use schema::{Checks, Error, ReferencedSchema};
use serde_json::{Value, json};

use crate::random;

fn parse(text: &str) -> Result<Schema, Error> {
    Schema::parse(text, &[], Checks::New)
}

#[test]
fn records_fit_as_they_do_elsewhere() {
    let (mut schema, mut record, mut wrong) = (None, "", Vec::new());
    for line in include_str!("json_schema/records.txt").lines() {
        if let Some(answer) = line.strip_prefix("> ") {
            let (text, schema): &(&str, Schema) = schema.as_ref().expect("a schema");
            let result = schema.check_record(record);
            if result.is_ok() != (answer == "fits") {
                wrong.push(format!("{text} {record}: expected {answer}, found {result:?}"));
            }
        } else if line.starts_with("  ") {
            record = line;
        } else if !line.is_empty() && !line.starts_with('#') {
            schema = Some((line, parse(line).expect(line)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn changes_are_judged_by_the_rules_of_the_registry() {
    let mut wrong = Vec::new();
    for case in include_str!("json_schema/compatibility.txt").split("\n\n").skip(1) {
        let lines: Vec<&str> = case.lines().collect();
        let [old, new, expected] = lines[..] else { panic!("{case}") };
        let (old, new) = (parse(old).expect(old), parse(new).expect(new));
        let reasons = new.cannot_read(&old, Policy::Strict).expect("within bounds");
        let reasons: Vec<_> = reasons.iter().map(|r| format!("{} {}", r.rule, r.path)).collect();
        let found = if reasons.is_empty() { "reads".to_owned() } else { reasons.join(" | ") };
        if expected != format!("> {found}") {
            wrong.push(format!("{case}\n  found {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_one_of_with_thousands_of_parts_can_change() {
    let one_of = |numbers: Vec<i32>, part: fn(i32) -> Value| {
        let parts: Vec<Value> = numbers.into_iter().map(part).collect();
        parse(&json!({"oneOf": parts}).to_string()).expect("a schema")
    };
    let reads = |new: &Schema, old: &Schema| {
        new.cannot_read(old, Policy::Strict).expect("within bounds").is_empty()
    };
    let constant: fn(i32) -> Value = |n| json!({"const": n, "title": format!("code {n}")});
    let typed: fn(i32) -> Value = |n| json!({"type": "string", "const": format!("c{n}")});
    let event: fn(i32) -> Value = |n| json!({"properties": {"kind": {"const": n}}});
    for part in [constant, typed, event] {
        let old = one_of((0..2_000).collect(), part);
        assert!(reads(&one_of((-1..2_001).collect(), part), &old));
        assert!(!reads(&one_of((0..2_002).filter(|n| *n != 700).collect(), part), &old));
    }
    let reversed = one_of((0..2_001).rev().collect(), typed);
    assert!(reads(&reversed, &one_of((0..2_000).collect(), typed)));
}

#[test]
fn lenient_rules_let_properties_come_and_go() {
    let old = parse(r#"{"type":"object","properties":{"a":{"type":"string"}}}"#).expect("a schema");
    let new =
        r#"{"type":"object","properties":{"b":{"type":"string"}},"additionalProperties":false}"#;
    let new = parse(new).expect(new);
    assert_eq!(new.cannot_read(&old, Policy::Strict).expect("within bounds").len(), 3);
    assert_eq!(new.cannot_read(&old, Policy::Lenient), Ok(Vec::new()));
}

/// A schema of objects, arrays and simple values with their limits.
fn random_schema(random: &mut random::Random, depth: usize) -> Value {
    let number = |random: &mut random::Random| random.below(6);
    match random.below(if depth == 0 { 4 } else { 6 }) {
        0 => json!({"type": "string", "maxLength": number(random)}),
        1 => json!({"type": "integer", "minimum": number(random)}),
        2 => json!({"type": ["number", "null"], "maximum": number(random)}),
        3 => json!({"enum": (0..=number(random)).collect::<Vec<_>>()}),
        4 => {
            json!({"type": "array", "items": random_schema(random, depth - 1), "minItems": random.below(2)})
        }
        _ => {
            let names = ["a", "b", "c"];
            let properties: serde_json::Map<_, _> = (0..random.below(4))
                .map(|at| (names[at].to_owned(), random_schema(random, depth - 1)))
                .collect();
            let required: Vec<_> = properties.keys().take(random.below(2)).cloned().collect();
            let others = random.below(2) == 0;
            json!({"type": "object", "properties": properties, "required": required, "additionalProperties": others})
        }
    }
}

fn random_record(random: &mut random::Random, depth: usize) -> Value {
    match random.below(if depth == 0 { 4 } else { 8 }) {
        0 => Value::Null,
        1 => json!("x".repeat(random.below(6))),
        2 | 3 => json!(random.below(7)),
        4 => (0..random.below(3)).map(|_| random_record(random, depth - 1)).collect(),
        _ => {
            let fields = ["a", "b", "c"].into_iter().take(random.below(4));
            Value::Object(
                fields.map(|name| (name.to_owned(), random_record(random, depth - 1))).collect(),
            )
        }
    }
}

#[test]
fn what_is_compatible_fits_in_practice() {
    let (mut fitting, mut pairs) = (0, 0);
    for seed in 0..1_500 {
        let mut random = random::Random::new(seed);
        let (old, new) = (random_schema(&mut random, 2), random_schema(&mut random, 2));
        let (old, new) = (old.to_string(), new.to_string());
        let (old, new) = (parse(&old).expect(&old), parse(&new).expect(&new));
        if new.cannot_read(&old, Policy::Strict) != Ok(Vec::new()) {
            continue;
        }
        pairs += 1;
        for _ in 0..30 {
            let record = random_record(&mut random, 2).to_string();
            if old.check_record(&record).is_ok() {
                fitting += 1;
                let (old, new_text) = (old.canonical(), new.canonical());
                let result = new.check_record(&record);
                assert_eq!(result, Ok(()), "seed {seed}\nold {old}\nnew {new_text}\n{record}");
            }
        }
    }
    assert!(pairs > 25 && fitting > 50, "{pairs} compatible pairs, {fitting} records");
}

#[test]
fn the_text_is_kept_but_for_white_space() {
    let text = r#"{ "type" : "number", "b": [1.10, 1e3, -0.0, 12345678901234567890], "a": {"z":1,"y":2} }"#;
    let schema = parse(text).expect(text);
    assert_eq!(
        schema.canonical(),
        r#"{"type":"number","b":[1.10,1E+3,0.0,12345678901234567890],"a":{"z":1,"y":2}}"#
    );
    assert_eq!(
        schema.normalized(),
        r#"{"a":{"y":2,"z":1},"b":[1.10,1E+3,0.0,12345678901234567890],"type":"number"}"#
    );
}

#[test]
fn references_are_found_and_never_fetched() {
    let order = r##"{"$id":"http://a.b/order.json","properties":{"sum":{"$ref":"money.json#/definitions/cents"}}}"##;
    let money = r#"{"definitions":{"cents":{"type":"integer"}}}"#;
    let reference = ReferencedSchema { name: "money.json", schema: money };
    let schema = Schema::parse(order, &[reference], Checks::New).expect(order);
    assert_eq!(schema.check_record(r#"{"sum":1}"#), Ok(()));
    assert_eq!(
        schema.check_record(r#"{"sum":"1"}"#).expect_err("a string").to_string(),
        "at sum: expected integer, found a string"
    );
    assert_eq!(
        parse(order).expect_err("no reference").to_string(),
        "line 1, column 60: cannot resolve 'money.json#/definitions/cents' in the schema or its \
         references"
    );
}

#[test]
fn loops_and_depth_end() {
    let loops = parse(r##"{"$ref":"#"}"##).expect("a schema that says nothing");
    assert!(matches!(loops.check_record("1"), Err(Error::TooLarge { .. })));
    assert_eq!(loops.cannot_read(&loops, Policy::Strict), Ok(Vec::new()));
    let deep = format!("{}true{}", r#"{"not":"#.repeat(90), "}".repeat(90));
    let deep = parse(&deep).expect("90 levels");
    assert!(deep.cannot_read(&deep, Policy::Strict).is_ok());
    assert!(matches!(parse(&r#"{"not":"#.repeat(100_000)), Err(Error::TooLarge { .. })));
    let error = |text: &str| parse(text).expect_err(text).to_string();
    assert!(error(r#"{"type":"text"}"#).starts_with("line 1, column 9: a type must be \"null\""));
    assert_eq!(
        error("[]"),
        "line 1, column 1: a schema must be an object or a boolean, not an array"
    );
}

/// The verdicts of everit 1.14.6, and of json-sKema for the draft 2020-12.
#[test]
fn formats_are_checked_as_confluents_validators_do() {
    for (format, valid, invalid) in [
        (
            "email",
            &["a@b.co", "\"a b\"@c.de", "a@[1.2.3.4]", "ü@ü.de"][..],
            &["nobody", "a@b", "a..b@c.de", "a@b.de."][..],
        ),
        ("hostname", &["a", "a.com."], &["a_b", "-a.com", "1.2.3.4", "a.", ""]),
        (
            "date",
            &["2024-02-29", "+12026-01-01"],
            &["2026-02-29", "2026-1-01", "2026-01-02T00:00:00Z", "äää-01"],
        ),
        (
            "date-time",
            &["2026-01-02T00:00:00.5+01:00", "2026-02-30T24:00:00Z"],
            &["2026-01-02", "2026-01-02T00:00:00", "1998-12-31T23:59:60Z"],
        ),
        ("time", &["12:00:00Z"], &["12:00:00", "12:00:00+24:00"]),
        ("ipv4", &["1.2.3.4"], &["01.2.3.4", "1.2.3"]),
        ("ipv6", &["::1", "fe80::a%eth1"], &["1.2.3.4", "::1/129"]),
        ("uri", &["http://[::1]:80/ü?[x]", "urn:a"], &["/a", "//a", "http://", "a:b c", "a:%zz"]),
        ("uri-reference", &["", "/a:b"], &[":a", "a b", "\\"]),
        ("uri-template", &["/{a,b:3}{?c*}"], &["/{a"]),
        ("json-pointer", &["", "/a~0"], &["a", "/~"]),
        ("relative-json-pointer", &["0#", "12/a"], &["/a", "01"]),
        ("regex", &["(?<=a)b"], &["^[a-z"]),
        ("uuid", &["anything"], &[]),
    ] {
        let schema = parse(&json!({"format": format}).to_string()).expect(format);
        let modern = json!({"$schema": DRAFT_2020, "format": format});
        let modern = parse(&modern.to_string()).expect(format);
        for text in valid.iter().chain(invalid) {
            let record = json!(text).to_string();
            assert_eq!(
                schema.check_record(&record).is_ok(),
                valid.contains(text),
                "{format} {text}"
            );
            assert_eq!(modern.check_record(&record), Ok(()));
            // No part of a string causes a panic.
            for (at, _) in text.char_indices() {
                let _ = schema.check_record(&json!(text[..at]).to_string());
                let _ = schema.check_record(&json!(text[at..]).to_string());
            }
        }
    }
}

const DRAFT_2020: &str = "https://json-schema.org/draft/2020-12/schema";

#[test]
fn patterns_numbers_and_references_are_exact() {
    let dynamic = json!({"$schema": DRAFT_2020, "$id": "urn:a", "$ref": "urn:list", "$defs": {
        "item": {"$dynamicAnchor": "item", "type": "string"},
        "list": {"$id": "urn:list", "items": {"$dynamicRef": "#item"},
                 "$defs": {"item": {"$dynamicAnchor": "item"}}}}});
    let recursive = json!({"$schema": "https://json-schema.org/draft/2019-09/schema",
        "$id": "urn:a", "$recursiveAnchor": true, "$ref": "urn:tree", "maxItems": 1, "$defs": {
        "tree": {"$id": "urn:tree", "$recursiveAnchor": true, "items": {"$recursiveRef": "#"}}}});
    let meta = json!({"$schema": DRAFT_2020, "$ref": DRAFT_2020});
    for (schema, valid, invalid) in [
        (r#"{"oneOf":[{"format":"date"},{"format":"date-time"}]}"#, r#""2026-01-02""#, r#""x""#),
        (r#"{"pattern":"^(?!admin)"}"#, r#""ann""#, r#""admin""#),
        (
            r#"{"patternProperties":{"^(?!x-)":{}},"additionalProperties":false}"#,
            r#"{"a":1}"#,
            r#"{"x-a":1}"#,
        ),
        (
            r#"{"exclusiveMinimum":1700000000000000000}"#,
            "1700000000000000001",
            "1700000000000000000",
        ),
        (
            r#"{"maximum":99999999999999999999.99}"#,
            "99999999999999999999.99",
            "100000000000000000000",
        ),
        (r#"{"const":0.1}"#, "0.10", "0.10000000000000000001"),
        (r#"{"uniqueItems":true}"#, "[[1],[true]]", r#"[{"a":1},{"a":1.0}]"#),
        (
            r#"{"$ref":"http://json-schema.org/draft-07/schema#"}"#,
            r#"{"minLength":1}"#,
            r#"{"minLength":-1}"#,
        ),
        (&meta.to_string(), r#"{"items":{"type":"null"}}"#, r#"{"items":{"type":1}}"#),
        (&dynamic.to_string(), r#"["a"]"#, "[1]"),
        (&recursive.to_string(), "[[1]]", "[[1,2]]"),
    ] {
        let parsed = parse(schema).expect(schema);
        assert_eq!(parsed.check_record(valid), Ok(()), "{schema}");
        assert!(matches!(parsed.check_record(invalid), Err(Error::Invalid(_))), "{schema}");
    }
}

#[test]
fn a_broken_pattern_is_not_registered_but_still_loads() {
    for (text, record) in [
        (r#"{"not":{"pattern":"^[a-z"}}"#, r#""a""#),
        (r#"{"patternProperties":{"(":{}}}"#, r#"{"a":1}"#),
    ] {
        let error = parse(text).expect_err(text).to_string();
        assert!(error.contains("not a valid regular expression"), "{error}");
        let stored = Schema::parse(text, &[], Checks::Stored).expect(text);
        assert_eq!(stored.check_record("1").is_ok(), text.contains("Properties"));
        assert!(matches!(stored.check_record(record), Err(Error::Undecidable(_))));
    }
}
