//! Protobuf: schemas as text and as descriptors, compared with each other, and a message as JSON.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use schema::protobuf::Schema;
use schema::{Checks, Style};

// Two schemas and a message of the first one, a zero byte after each schema.
fuzz_target!(|data: &[u8]| {
    let mut parts = data.splitn(3, |&byte| byte == 0);
    let mut next = || parts.next().unwrap_or_default();
    let (text, other, record) = (next(), next(), next());
    let Ok(text) = std::str::from_utf8(text) else { return };
    let other = std::str::from_utf8(other).unwrap_or_default();
    let Ok(schema) = Schema::parse(text, &[], Checks::Stored) else { return };
    let again = Schema::parse(schema.canonical(), &[], Checks::Stored);
    let again = again.expect("what is stored is a schema");
    assert_eq!(again.canonical(), schema.canonical());
    let _ = schema.normalized();
    let _ = Schema::parse(text, &[], Checks::New);
    if let Ok(other) = Schema::parse(other, &[], Checks::Stored) {
        let _ = schema.cannot_read(&other);
        let _ = other.cannot_read(&schema);
    }
    let (Ok(schema), Some(name)) = (Schema::parse(text, &[], Checks::New), schema.record_name())
    else {
        return;
    };
    let _ = schema.check_record(&name, record);
    let _ = schema.record_to_json(&name, record, Style::Readable);
    if let Ok(json) = schema.record_to_json(&name, record, Style::Standard) {
        // Reading adds defaults, which may be more than a second message can hold.
        if let Ok(bytes) = schema.record_from_json(&name, &json, Style::Standard) {
            let again =
                schema.record_to_json(&name, &bytes, Style::Standard).expect("a message we wrote");
            assert_eq!(again, json);
        }
    }
    if let Ok(json) = std::str::from_utf8(record) {
        let _ = schema.record_from_json(&name, json, Style::Standard);
        let _ = schema.record_from_json(&name, json, Style::Readable);
    }
});
