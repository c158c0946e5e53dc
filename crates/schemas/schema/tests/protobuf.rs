//! Protobuf: what is stored, what protoc says of it, and what the registry's rules say of changes.

use schema::protobuf::Schema;
use schema::{Checks, Error, ReferencedSchema, Style};

use crate::random::Random;

fn parse(text: &str) -> Result<Schema, Error> {
    Schema::parse(text, &[], Checks::New)
}

#[test]
fn text_and_descriptor_are_one_schema() {
    let cases = [
        (
            include_str!("protobuf/order.proto"),
            include_str!("protobuf/order.stored.proto"),
            include_str!("protobuf/order.descriptor"),
        ),
        (
            include_str!("protobuf/thing.proto"),
            include_str!("protobuf/thing.stored.proto"),
            include_str!("protobuf/thing.descriptor"),
        ),
    ];
    for (text, stored, descriptor) in cases {
        let (of_text, of_descriptor) = (parse(text).expect(text), parse(descriptor).expect(text));
        assert_eq!(of_text.canonical(), stored);
        assert_eq!(parse(stored).expect(stored).canonical(), stored);
        let normal = of_text.normalized().expect(text);
        assert_eq!(of_descriptor.normalized().expect(text).canonical(), normal.canonical());
        let again = parse(normal.canonical()).expect("a normal form");
        assert_eq!(again.normalized().expect(text).canonical(), normal.canonical());
        let written = parse(&of_text.serialized()).expect("a descriptor");
        assert_eq!(written.normalized().expect(text).canonical(), normal.canonical());
        assert_eq!(of_text.cannot_read(&of_descriptor), Ok(Vec::new()));
        assert_eq!(of_descriptor.cannot_read(&of_text), Ok(Vec::new()));
    }
}

#[test]
fn changes_are_judged_by_the_rules_of_the_registry() {
    let read = |text: &str| match text.strip_prefix("proto2 ") {
        Some(text) => parse(text).expect(text),
        None => parse(&format!("syntax = \"proto3\"; {text}")).expect(text),
    };
    let mut wrong = Vec::new();
    for case in include_str!("protobuf/compatibility.txt").split("\n\n").skip(1) {
        let line = |start| {
            let mut lines = case.lines().filter_map(|line| line.strip_prefix(start));
            lines.next().expect(case)
        };
        let (old, new) = (read(line("old ")), read(line("new ")));
        let reasons = new.cannot_read(&old).expect("within bounds");
        let reasons: Vec<_> = reasons.iter().map(|r| format!("{} {}", r.rule, r.path)).collect();
        let found = if reasons.is_empty() { "reads".to_owned() } else { reasons.join(" | ") };
        if found != line("> ") {
            wrong.push(format!("{case}\n  found {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn types_come_from_references() {
    let money =
        |field: &str| format!("syntax = \"proto3\"; package m; message Money {{ {field} }}");
    let order = "syntax = \"proto3\"; import \"m.proto\"; message Order { m.Money sum = 1; }";
    let order_with = |money: &str| {
        let reference = ReferencedSchema { name: "m.proto", schema: money };
        Schema::parse(order, &[reference], Checks::New).expect(money)
    };
    let old = order_with(&money("int64 cents = 1;"));
    let new = order_with(&money("string cents = 1;"));
    let reasons = new.cannot_read(&old).expect("within bounds");
    let rules: Vec<_> = reasons.iter().map(|r| format!("{} {}", r.rule, r.path)).collect();
    assert_eq!(
        rules,
        ["FIELD_SCALAR_KIND_CHANGED #/Money/1", "FIELD_NAMED_TYPE_CHANGED #/Order/1"]
    );
    assert_eq!(
        reasons[0].message(schema::NewSchema::Reads),
        "{errorType:\"FIELD_SCALAR_KIND_CHANGED\", description:\"The kind of a SCALAR field at path \
         '#/Money/1' in the new schema does not match its kind in the old schema\"}"
    );
    assert_eq!(
        parse(order).expect_err("no reference").to_string(),
        "line 1, column 54, at Order: field 'sum': unknown type 'm.Money'"
    );
}

#[test]
fn messages_are_found_by_their_positions() {
    let text = "syntax = \"proto3\"; package p; enum E { X = 0; } message A { message B {} \
                message C { message D {} } } message F {}";
    let schema = parse(text).expect(text);
    assert_eq!(schema.record_name().as_deref(), Some("p.A"));
    assert_eq!(schema.message_name(&[0, 1, 0]).as_deref(), Some("p.A.C.D"));
    assert_eq!(schema.message_name(&[1]).as_deref(), Some("p.F"));
    assert_eq!(schema.message_name(&[2]), None);
}

#[test]
fn errors_name_the_place() {
    let cases = [
        ("message A {\n  int32 a = 1;\n}", "line 2, column 3: 'int32' is neither a statement nor"),
        (
            "syntax = \"proto3\";\nmessage A { int32 a 1; }",
            "line 2, column 21: expected '=', found '1'",
        ),
        (
            "syntax = \"proto3\"; message A { int32 a = 1; int32 b = 1; }",
            "line 1, column 45, at A: fields 'a' and 'b' have the same number, 1",
        ),
        ("edition = \"2023\";", "line 1, column 1: editions are not supported"),
        (
            "Q29uZmx1ZW50",
            "the schema is neither a .proto file nor a base64-encoded file descriptor",
        ),
        ("/* no end", "line 1, column 1: unterminated comment"),
    ];
    for (text, expected) in cases {
        let error = parse(text).expect_err(text).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
    let deep = format!("syntax = \"proto3\"; {}", "message A {".repeat(100_000));
    assert!(matches!(parse(&deep), Err(Error::TooLarge { .. })));
    let deep = format!("option a = {}", "[".repeat(100_000));
    assert!(matches!(parse(&deep), Err(Error::TooLarge { .. })));
}

#[test]
fn records_are_written_and_read_as_googles_library_does() {
    let schema = parse(include_str!("protobuf/record.proto")).expect("a schema");
    let (mut record, mut found, mut wrong) = ("", Vec::new(), Vec::new());
    for line in include_str!("protobuf/records.txt").lines() {
        if line.starts_with('{') {
            assert!(found.is_empty(), "{record} has fewer answers");
            record = line;
            match schema.record_from_json("r.Record", line, Style::Standard) {
                Err(error) => found.push(format!("refused: {error}")),
                Ok(bytes) => {
                    let hexadecimal: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
                    found.push(if bytes.is_empty() { "empty".to_owned() } else { hexadecimal });
                    found.push(
                        schema.record_to_json("r.Record", &bytes, Style::Standard).expect(line),
                    );
                }
            }
        }
        let Some(expected) = line.strip_prefix("> ") else { continue };
        let answer = found.remove(0);
        let value = |text: &str| serde_json::from_str::<serde_json::Value>(text).ok();
        let is_same = match value(expected).filter(serde_json::Value::is_object) {
            Some(expected) => value(&answer) == Some(expected),
            None if expected == "refused" => answer.starts_with(expected),
            None => answer == expected,
        };
        if !is_same {
            wrong.push(format!("{record}\n  expected {expected}\n  found    {answer}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn records_that_are_wrong_name_the_field() {
    let schema = parse(include_str!("protobuf/record.proto")).expect("a schema");
    let from_json = |text| {
        schema.record_from_json("r.Record", text, Style::Standard).expect_err(text).to_string()
    };
    assert_eq!(
        from_json(r#"{"byName":{"k":{"deeper":[{"i32":"x"}]}}}"#),
        "at by_name.k.deeper[0].i32: expected a value of type int32, found \"x\""
    );
    let to_json = |bytes: &[u8]| {
        schema.record_to_json("r.Record", bytes, Style::Standard).map_err(|e| e.to_string())
    };
    assert_eq!(
        to_json(&[0x62, 5, b'a']),
        Err("the bytes are not a valid Protobuf message".to_owned())
    );
    assert_eq!(
        to_json(&[0x62, 1, 0xFF]),
        Err("at text: the value is not encoded as string".to_owned())
    );
    // Fields that the schema does not know are passed over.
    assert_eq!(to_json(&[0xC0, 0x3E, 1]), to_json(&[]));
}

const TYPES: [(&str, &str); 12] = [
    ("int32", "-5"),
    ("int64", "\"70\""),
    ("bool", "true"),
    ("E", "\"Y\""),
    ("sint32", "-3"),
    ("sint64", "9"),
    ("fixed32", "4"),
    ("double", "1.5"),
    ("string", "\"text\""),
    ("bytes", "\"AAEC\""),
    ("N", "{\"x\":1}"),
    ("map<string, int32>", "{\"k\":1}"),
];

/// Fields as their number, label and type.
fn random_fields(random: &mut Random) -> Vec<(usize, &'static str, usize)> {
    let labels = ["", "", "optional ", "repeated "];
    let fields = (1..=3).filter(|_| random.below(4) > 0).collect::<Vec<_>>();
    let field = |number| {
        let kind = random.below(TYPES.len());
        let is_map = TYPES[kind].0.starts_with("map");
        (number, if is_map { "" } else { labels[random.below(4)] }, kind)
    };
    fields.into_iter().map(field).collect()
}

#[test]
fn what_is_compatible_reads_in_practice() {
    let schema = |fields: &[(usize, &str, usize)]| {
        let fields = fields.iter().map(|(number, label, kind)| {
            format!("{label}{} f{number} = {number};", TYPES[*kind].0)
        });
        let message = format!("message M {{ {} }}", fields.collect::<String>());
        parse(&format!(
            "syntax = \"proto3\"; {message} message N {{ int32 x = 1; }} enum E {{ X = 0; Y = 1; }}"
        ))
    };
    let mut read = 0;
    for seed in 0..1_000 {
        let mut random = Random::new(seed);
        let (old_fields, new_fields) = (random_fields(&mut random), random_fields(&mut random));
        let (old, new) = (schema(&old_fields).expect("old"), schema(&new_fields).expect("new"));
        if new.cannot_read(&old) != Ok(Vec::new()) {
            continue;
        }
        let values = old_fields.iter().map(|(number, label, kind)| {
            let value = TYPES[*kind].1;
            let many = *label == "repeated ";
            if many {
                format!("\"f{number}\":[{value},{value}]")
            } else {
                format!("\"f{number}\":{value}")
            }
        });
        let record = format!("{{{}}}", values.collect::<Vec<_>>().join(","));
        let bytes = old.record_from_json("M", &record, Style::Standard).expect(&record);
        match new.record_to_json("M", &bytes, Style::Standard) {
            Ok(_) => read += usize::from(!old_fields.is_empty()),
            Err(error) => panic!("seed {seed}: {error}\n{}\n{}", old.canonical(), new.canonical()),
        }
    }
    assert!(read > 50, "only {read} records were read with another schema");
}

#[test]
fn names_in_json_belong_to_one_field() {
    let twice = "message M { int32 a = 1 [json_name = \"x\"]; int32 b = 2 [json_name = \"x\"]; }";
    let schema = parse(&format!("syntax = \"proto3\"; {twice}")).expect("a schema");
    let refused =
        schema.record_to_json("M", b"", Style::Standard).expect_err("ambiguous").to_string();
    assert!(refused.contains("the same JSON name"), "{refused}");
    let swapped = "message M { optional int32 a = 1 [json_name = \"b\"]; optional int32 b = 2 \
                   [json_name = \"c\"]; }";
    let schema = parse(&format!("syntax = \"proto3\"; {swapped}")).expect("a schema");
    let bytes = schema.record_from_json("M", r#"{"b":7}"#, Style::Standard).expect("a record");
    assert_eq!(schema.record_to_json("M", &bytes, Style::Standard).as_deref(), Ok(r#"{"b":7}"#));
}

#[test]
fn descriptor_proto_is_built_in() {
    let text = r#"syntax = "proto2"; import "google/protobuf/descriptor.proto";
        message M { optional google.protobuf.FieldDescriptorProto.Type type = 1; }"#;
    let json = parse(text).expect(text).record_to_json("M", &[8, 9], Style::Standard);
    assert_eq!(json.as_deref(), Ok(r#"{"type":"TYPE_STRING"}"#));
}

#[test]
fn groups_stand_wherever_protoc_takes_them() {
    let text = r#"syntax = "proto2";
        message M { repeated group Outer = 1 { optional group Inner = 2 { required int32 n = 3; } }
          extensions 100 to 200; }
        extend M { optional group More = 100 [deprecated = true] { optional int32 m = 1; } }"#;
    let schema = parse(text).expect(text);
    for again in [schema.canonical(), schema.normalized().expect(text).canonical()] {
        assert_eq!(parse(again).expect(again).canonical(), again);
        assert_eq!(again.matches("group").count(), 3);
    }
    parse(&schema.serialized()).expect("a descriptor");
    let (json, bytes) = (r#"{"outer":[{"inner":{"n":1}}]}"#, [0x0B, 0x13, 0x18, 1, 0x14, 0x0C]);
    assert_eq!(schema.record_from_json("M", json, Style::Standard), Ok(bytes.to_vec()));
    assert_eq!(schema.record_to_json("M", &bytes, Style::Standard).as_deref(), Ok(json));
    assert!(schema.check_record("M", &bytes[..5]).is_err());
    let missing = schema.check_record("M", &[0x0B, 0x13, 0x14, 0x0C]).expect_err("no n");
    assert_eq!(missing.to_string(), "at outer[0].inner: required field 'n' is missing");
}

#[test]
fn editions_are_named_in_a_descriptor_too() {
    // A descriptor with only `syntax: "editions"`.
    let error = parse("YghlZGl0aW9ucw==").expect_err("an edition").to_string();
    assert!(error.starts_with("editions are not supported"), "{error}");
}
