//! The tables in `tests/avro`, answered by Apache Avro for Java, and errors that name their place.

mod generate;

use schema::avro::Schema;
use schema::{Checks, Error, Identity, NewSchema, Reference, ReferencedSchema, Style};

use crate::random;

fn parse(text: &str) -> Result<Schema, Error> {
    Schema::parse(text, &[], Checks::New)
}

/// Lines of a table with the answers that follow each.
fn table(text: &str) -> Vec<(&str, Vec<&str>)> {
    let mut rows: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        match (line.strip_prefix("> "), rows.last_mut()) {
            (Some(answer), Some((_, answers))) => answers.push(answer),
            _ => rows.push((line, Vec::new())),
        }
    }
    rows
}

#[test]
fn schemas_are_stored_as_java_prints_them() {
    let mut wrong = Vec::new();
    for (line, answers) in table(include_str!("canonical.txt")) {
        let Some(&answer) = answers.first() else { continue };
        let found = parse(line);
        let found = found.as_ref().map_or("refused", Schema::canonical);
        if found != answer {
            wrong.push(format!("{line}\n  expected {answer}\n  found    {found}"));
        }
        // What is stored is read again as the same.
        if found != "refused" {
            let again = Schema::parse(found, &[], Checks::Stored).expect(found);
            assert_eq!(again.canonical(), found);
            assert!(again.equivalent(&parse(line).expect(line)), "{line}");
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn schemas_are_compared_as_java_compares_them() {
    let mut group: Vec<(&str, Schema)> = Vec::new();
    let (mut wrong, mut compared) = (Vec::new(), 0);
    let text = include_str!("compatibility.txt");
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let Some(answer) = line.strip_prefix("> ") else {
            if compared > 0 && !line.is_empty() {
                group.clear();
                compared = 0;
            }
            if let Some((name, schema)) = line.split_once(' ') {
                group.push((name, parse(schema).expect(schema)));
            }
            continue;
        };
        compared += 1;
        let (names, expected) = answer.split_once(": ").expect(answer);
        let (reader, writer) = names.split_once(' ').expect(names);
        let of = |name| &group.iter().find(|(known, _)| *known == name).expect(name).1;
        let reasons = of(reader).cannot_read(of(writer)).expect("within bounds");
        let reasons: Vec<_> = reasons
            .iter()
            .map(|r| format!("{} {} {}", r.rule, r.path, r.detail.as_deref().unwrap_or_default()))
            .collect();
        let found = if reasons.is_empty() { "reads".to_owned() } else { reasons.join(" | ") };
        if found != expected {
            wrong.push(format!("{names}\n  expected {expected}\n  found    {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn records_are_written_and_read_as_java_does() {
    let (mut writer, mut reader) = (None, None);
    let mut wrong = Vec::new();
    for (line, answers) in table(include_str!("records.txt")) {
        let Some((word, text)) = line.split_once(' ') else { continue };
        match word {
            "schema" => {
                writer = Some(parse(text).expect(text));
                reader.clone_from(&writer);
            }
            "reader" => reader = Some(parse(text).expect(text)),
            _ => {}
        }
        let (Some(writer), Some(reader), "json") = (&writer, &reader, word) else { continue };
        let mut found = Vec::new();
        match writer.record_from_json(text, Style::Standard) {
            Err(_) => found.push("refused".to_owned()),
            Ok(bytes) => {
                found.push(bytes.iter().map(|byte| format!("{byte:02x}")).collect());
                let read = writer.record_to_json_of(reader, &bytes);
                found.push(read.unwrap_or_else(|_| "refused".to_owned()));
            }
        }
        // Java escapes some characters that we do not; the values have to be the same.
        let value =
            |text: &&str| serde_json::from_str(text).unwrap_or_else(|_| serde_json::json!(text));
        let values: Vec<serde_json::Value> = answers.iter().map(value).collect();
        if found.iter().map(|text| value(&text.as_str())).ne(values) {
            wrong.push(format!("{text}\n  expected {answers:?}\n  found    {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_schema_that_is_compatible_reads_every_record() {
    let mut read = 0;
    for seed in 0..500 {
        let mut random = random::Random::new(seed);
        let writer = generate::schema(&mut random);
        let reader = generate::changed(&mut random, &writer);
        let (written, read_with) = (parse(&writer.to_string()), parse(&reader.to_string()));
        let written = written.unwrap_or_else(|error| panic!("{error}: {writer}"));
        // Some changes give a schema that is none, such as a union with a branch twice.
        let Ok(read_with) = read_with else { continue };
        let reasons = read_with.cannot_read(&written).expect("within bounds");
        for _ in 0..4 {
            let record = generate::record(&mut random, &writer).to_string();
            let bytes = written.record_from_json(&record, Style::Standard).expect(&record);
            let same = written.record_to_json(&bytes, Style::Standard).expect(&record);
            for at in 0..bytes.len().min(12) {
                let mut damaged = bytes.clone();
                damaged[at] ^= [0x01, 0x06, 0xC0][at % 3];
                let read = written.record_to_json(&damaged, Style::Standard).map(drop);
                assert_eq!(written.check_record(&damaged), read, "{record}, byte {at}");
            }
            let readable = written.record_to_json(&bytes, Style::Readable).expect(&record);
            for json in [readable, written.example().expect("an example")] {
                written.record_from_json(&json, Style::Readable).expect(&json);
            }
            assert_eq!(
                written.record_from_json(&same, Style::Standard).expect(&same),
                bytes,
                "{record}"
            );
            if reasons.is_empty() {
                let found = written.record_to_json_of(&read_with, &bytes);
                let found = found.unwrap_or_else(|error| {
                    panic!("seed {seed}: {error}\nwriter {writer}\nreader {reader}\n{record}")
                });
                read_with.record_from_json(&found, Style::Standard).expect(&found);
                read += 1;
            }
        }
    }
    assert!(read > 250, "only {read} records were read with another schema");
}

#[test]
fn normalised_schemas_differ_only_where_it_matters() {
    let normalized = |text| parse(text).expect(text).normalized().expect(text);
    let one = normalized(
        r#"{"type":"record","name":"n.A","aliases":["C","B"],"z":1,"doc":"","fields":[
            {"name":"a","type":"double","default":1,"y":{"d":1,"c":2},"x":0},
            {"name":"b","type":{"type":"bytes","scale":2,"precision":4,"logicalType":"decimal","k":1}},
            {"name":"c","type":{"type":"string","b":1,"a":1}}],"y":2}"#,
    );
    assert_eq!(
        one.canonical(),
        concat!(
            r#"{"type":"record","name":"A","namespace":"n","fields":["#,
            r#"{"name":"a","type":"double","default":1.0,"x":0,"y":{"c":2,"d":1}},"#,
            r#"{"name":"b","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2,"k":1}},"#,
            r#"{"name":"c","type":{"type":"string","a":1,"b":1}}],"y":2,"z":1,"aliases":["B","C"]}"#
        )
    );
    assert_eq!(one.normalized().expect("normal").canonical(), one.canonical());
}

#[test]
fn references_are_named_but_not_written_out() {
    let money = r#"{"type":"record","name":"n.Money","fields":[{"name":"unit","type":{"type":"enum","name":"Unit","symbols":["EUR"]}}]}"#;
    let order = r#"{"type":"record","name":"n.Order","fields":[{"name":"sum","type":"Money"},{"name":"unit","type":"n.Unit"}]}"#;
    let references = [ReferencedSchema { name: "n.Money", schema: money }];
    let schema = Schema::parse(order, &references, Checks::New).expect(order);
    // Java writes out what only a reference defines inside itself.
    assert_eq!(
        schema.canonical(),
        r#"{"type":"record","name":"Order","namespace":"n","fields":[{"name":"sum","type":"Money"},{"name":"unit","type":{"type":"enum","name":"Unit","symbols":["EUR"]}}]}"#
    );
    assert!(schema.resolved().expect("short").contains(r#""name":"Money","fields""#));
    assert_eq!(schema.record_name().as_deref(), Some("n.Order"));
    let missing = Schema::parse(order, &[], Checks::New).expect_err("Money is missing");
    assert_eq!(missing.to_string(), "line 1, column 66, at fields[0].type: unknown type 'n.Money'");
    let broken = [ReferencedSchema { name: "n.Money", schema: "{" }];
    let error = Schema::parse(order, &broken, Checks::New).expect_err("no JSON").to_string();
    assert_eq!(
        error,
        "reference 'n.Money', line 1, column 2: unexpected end of input in a JSON value"
    );
}

#[test]
fn errors_name_the_place() {
    let error = |text: &str| parse(text).expect_err(text).to_string();
    let text =
        "{\"type\":\"record\",\"name\":\"A\",\n \"fields\":[{\"name\":\"ä b\",\"type\":\"int\"}]}";
    assert_eq!(
        error(text),
        "line 2, column 20, at fields[0]: the name 'ä b' must begin with a letter or '_'"
    );
    let schema = parse(
        r#"{"type":"record","name":"A","fields":[{"name":"a","type":{"type":"array","items":{"type":"map","values":["null","int"]}}}]}"#,
    );
    let schema = schema.expect("a schema");
    let record = r#"{"a":[{},{"k":7}]}"#;
    assert_eq!(
        schema.record_from_json(record, Style::Standard).expect_err(record).to_string(),
        "at a[1].k: a union value must be null or an object keyed by its type name, such as \
         {\"int\": …}; found a number"
    );
    assert_eq!(
        schema.record_to_json(&[2, 2, 2, b'k', 4], Style::Standard).expect_err("cut").to_string(),
        "at a[0].k: index 2 is out of range for 2 union branches"
    );
}

#[test]
fn a_key_that_comes_twice_in_a_map_has_its_last_value() {
    let schema = parse(r#"{"type":"array","items":{"type":"map","values":"int"}}"#);
    // The first map has two blocks: a=1, b=2 and a=3. The second one has a=4.
    let record = [4, 4, 2, b'a', 2, 2, b'b', 4, 2, 2, b'a', 6, 0, 2, 2, b'a', 8, 0, 0];
    let json =
        schema.expect("a schema").record_to_json(&record, Style::Standard).expect("a record");
    assert_eq!(json, r#"[{"a":3,"b":2},{"a":4}]"#);
}

#[test]
fn reasons_read_as_the_registry_writes_them() {
    let old = parse(r#"{"type":"record","name":"A","fields":[]}"#).expect("a schema");
    let new = r#"{"type":"record","name":"A","fields":[{"name":"x","type":"int"}]}"#;
    let reasons = parse(new).expect(new).cannot_read(&old).expect("within bounds");
    assert_eq!(
        reasons[0].message(NewSchema::Reads),
        "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'The field 'x' at path \
         '/fields/0' in the new schema has no default value and is missing in the old schema', \
         additionalInfo:'x'}"
    );
    assert!(reasons[0].message(NewSchema::Writes).contains("in the old schema has no default"));
}

#[test]
fn what_is_too_deep_or_too_large_is_refused() {
    let too_large = |text: &str| matches!(parse(text), Err(Error::TooLarge { .. }));
    assert!(too_large(&"[".repeat(1_000_000)));
    let arrays = |depth| {
        let open = r#"{"type":"array","items":"#.repeat(depth);
        format!("{open}\"int\"{}", "}".repeat(depth))
    };
    assert!(parse(&arrays(200)).is_ok());
    assert!(too_large(&arrays(201)));
    // Each record is shallow in the text, but the stored form has them inside each other.
    let chain: Vec<_> = (0..100)
        .map(|at| {
            let next = if at == 99 { "int".to_owned() } else { format!("R{}", at + 1) };
            format!(
                r#"{{"type":"record","name":"R{at}","fields":[{{"name":"f","type":"{next}"}}]}}"#
            )
        })
        .collect();
    assert!(too_large(&format!("[{}]", chain.join(","))));
    // A default that needs itself has no end.
    assert!(too_large(
        r#"{"type":"record","name":"A","fields":[{"name":"a","type":"A","default":{}}]}"#
    ));
}

#[test]
fn an_identity_covers_references() {
    // What md5sum says of the same bytes.
    let plain = Identity::of("\"string\"", &[], None, None);
    assert_eq!(plain.md5(), "095d71cf12556b9d5e330ad575b3df5d");
    let reference = Reference { name: "a".into(), subject: "b".into(), version: 1 };
    let with_reference = Identity::of("\"string\"", &[reference], None, None);
    assert_eq!(with_reference.to_string(), "e4d06983-8c9e-a396-41dd-58d1eedc1f9d");
}
