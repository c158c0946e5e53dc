//! Avro: schemas somebody registers, compared with each other, and records in both encodings.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use schema::avro::Schema;
use schema::{Checks, ReferencedSchema, Style};

// A schema, one it refers to, one to compare with, and a record, each ended by a zero byte.
fuzz_target!(|data: &[u8]| {
    let mut parts = data.splitn(4, |&byte| byte == 0);
    let mut next = || parts.next().unwrap_or_default();
    let (text, reference, other, record) = (next(), next(), next(), next());
    let Ok(text) = std::str::from_utf8(text) else { return };
    let reference = std::str::from_utf8(reference).unwrap_or_default();
    let references = [ReferencedSchema { name: "r", schema: reference }];
    let references = if reference.is_empty() { &[][..] } else { &references[..] };
    let Ok(schema) = Schema::parse(text, references, Checks::New) else { return };
    let again = Schema::parse(schema.canonical(), references, Checks::Stored);
    let again = again.expect("what is stored is a schema");
    assert_eq!(again.canonical(), schema.canonical());
    let _ = schema.resolved();
    if let Ok(normal) = schema.normalized() {
        let again = normal.normalized().expect("a normal form");
        assert_eq!(again.canonical(), normal.canonical());
    }
    let other = std::str::from_utf8(other).ok();
    let other = other.and_then(|other| Schema::parse(other, &[], Checks::Stored).ok());
    let other = other.unwrap_or_else(|| schema.clone());
    let reads = other.cannot_read(&schema).is_ok_and(|reasons| reasons.is_empty());
    let _ = schema.record_to_json(record, Style::Readable);
    let is_valid = schema.check_record(record).is_ok();
    if let Ok(json) = schema.record_to_json(record, Style::Standard) {
        assert!(is_valid);
        let bytes = schema.record_from_json(&json, Style::Standard).expect("a record we wrote");
        assert_eq!(
            schema.record_to_json(&bytes, Style::Standard).expect("a record we wrote"),
            json
        );
        if reads {
            let _ = schema.record_to_json_of(&other, record);
        }
    }
    if let Ok(json) = std::str::from_utf8(record) {
        let _ = schema.record_from_json(json, Style::Standard);
        let _ = schema.record_from_json(json, Style::Readable);
    }
});
