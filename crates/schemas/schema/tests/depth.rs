//! The deepest that is accepted fits the stack of a thread, which is 2 MiB for these tests and for the
//! server's threads.

use schema::json_schema::Policy;
use schema::{Checks, Error, Style, avro, json_schema, protobuf};

/// The greatest size up to 300 that is accepted, and the result for it.
fn deepest<T>(parse: impl Fn(usize) -> Result<T, Error>) -> (usize, T) {
    let (mut accepted, mut refused) = (1, 301);
    while refused - accepted > 1 {
        let size = usize::midpoint(accepted, refused);
        match parse(size) {
            Ok(_) => accepted = size,
            Err(Error::TooLarge { .. }) => refused = size,
            Err(error) => panic!("{size}: {error}"),
        }
    }
    (accepted, parse(accepted).expect("it was accepted"))
}

fn repeated(start: &str, middle: &str, end: &str, times: usize) -> String {
    format!("{}{middle}{}", start.repeat(times), end.repeat(times))
}

#[test]
fn avro_records_in_each_other() {
    let schema = |depth| {
        let records = (0..depth).map(|at| {
            let next = if at + 1 == depth { "int".to_owned() } else { format!("R{}", at + 1) };
            format!(
                r#"{{"type":"record","name":"R{at}","fields":[{{"name":"f","type":["null","{next}"]}}]}}"#
            )
        });
        format!("[{}]", records.collect::<Vec<_>>().join(","))
    };
    let (_, schema) = deepest(|depth| avro::Schema::parse(&schema(depth), &[], Checks::New));
    assert_eq!(schema.cannot_read(&schema), Ok(Vec::new()));
    assert!(schema.equivalent(&schema.normalized().expect("as deep")));

    let list = r#"{"type":"record","name":"L","fields":[{"name":"n","type":["null","L"]}]}"#;
    let list = avro::Schema::parse(list, &[], Checks::New).expect(list);
    let (_, record) = deepest(|depth| {
        let record = repeated(r#"{"n":{"L":"#, r#"{"n":null}"#, "}}", depth);
        let record = list.record_from_json(&record, Style::Standard)?;
        list.record_to_json(&record, Style::Standard).map(|_| record)
    });
    assert!(record.len() > 50);
    let endless = [2; 1_000_000];
    assert!(matches!(list.record_to_json(&endless, Style::Standard), Err(Error::TooLarge { .. })));
}

#[test]
fn json_schemas_in_each_other() {
    let parse = |text: String| json_schema::Schema::parse(&text, &[], Checks::New);
    let check = |schema: &json_schema::Schema, record: &str| {
        let _ = schema.cannot_read(schema, Policy::Strict);
        let _ = schema.check_record(record);
    };
    let (_, schema) = deepest(|depth| {
        parse(repeated(r#"{"type":"object","properties":{"a":"#, "true", "}}", depth))
    });
    check(&schema, &repeated(r#"{"a":"#, "1", "}", 150));
    let (_, schema) = deepest(|depth| parse(repeated(r#"{"anyOf":["#, "{}", "]}", depth)));
    check(&schema, "1");
    // Each definition is shallow, but refers to the next one.
    let (_, schema) = deepest(|count| {
        let definitions = (0..count).map(|at| {
            let next = at + 1;
            format!(r##""d{at}":{{"items":{{"$ref":"#/definitions/d{next}"}}}}"##)
        });
        let definitions = definitions.collect::<Vec<_>>().join(",");
        parse(format!(
            r##"{{"$ref":"#/definitions/d0","definitions":{{{definitions},"d{count}":{{}}}}}}"##
        ))
    });
    check(&schema, &repeated("[", "1", "]", 150));
    let tree = r##"{"items":{"$ref":"#"},"additionalProperties":{"$ref":"#"}}"##.to_owned();
    check(&parse(tree).expect("a schema"), &repeated("[", "1", "]", 199));
}

#[test]
fn protobuf_messages_in_each_other() {
    let (_, schema) = deepest(|depth| {
        let text = repeated("message M { M m = 1; ", "", "}", depth);
        protobuf::Schema::parse(&format!("syntax = \"proto3\"; {text}"), &[], Checks::New)
    });
    assert_eq!(schema.cannot_read(&schema), Ok(Vec::new()));
    assert!(schema.normalized().is_ok());
    let tree = "syntax = \"proto3\"; message M { M m = 1; }";
    let tree = protobuf::Schema::parse(tree, &[], Checks::New).expect(tree);
    let (depth, _) = deepest(|depth| {
        let record =
            tree.record_from_json("M", &repeated(r#"{"m":"#, "{}", "}", depth), Style::Standard)?;
        tree.record_to_json("M", &record, Style::Standard)
    });
    assert_eq!(depth, 100);
}
