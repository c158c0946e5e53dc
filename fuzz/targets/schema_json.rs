//! JSON Schema: two schemas, compared, and a record checked against both.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use schema::json_schema::{Policy, Schema};
use schema::{Checks, ReferencedSchema};

// Two schemas and a record, each ended by a zero byte. The second schema is also a reference of the
// first one.
fuzz_target!(|data: &[u8]| {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let mut parts = text.splitn(3, '\0');
    let mut next = || parts.next().unwrap_or_default();
    let (text, other, record) = (next(), next(), next());
    let reference = [ReferencedSchema { name: "o.json", schema: other }];
    let other = Schema::parse(other, &[], Checks::Stored);
    let references = if other.is_ok() { &reference[..] } else { &[] };
    let Ok(schema) = Schema::parse(text, references, Checks::New) else { return };
    let again = Schema::parse(schema.canonical(), references, Checks::Stored);
    assert_eq!(again.expect("what is stored is a schema").canonical(), schema.canonical());
    Schema::parse(&schema.normalized(), references, Checks::Stored).expect("a normal form");
    let _ = schema.check_record(record);
    if let Ok(other) = other {
        let _ = schema.cannot_read(&other, Policy::Strict);
        let _ = other.cannot_read(&schema, Policy::Lenient);
    }
});
