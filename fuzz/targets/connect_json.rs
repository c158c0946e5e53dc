//! Reads a record in the envelope of Connect's `JsonConverter`. Its two readers agree on every payload.

#![cfg_attr(not(test), no_main)]

use convert::JsonCodec;
use libfuzzer_sys::fuzz_target;
use schema::limits::MAX_NESTING;

/// Returns the value as text, since NaN does not equal itself.
fn read(schema: &str, payload: &str, is_known: bool) -> Option<String> {
    let record = |payload| format!(r#"{{"schema":{schema},"payload":{payload}}}"#).into();
    let mut codec = JsonCodec::new(true);
    // Only a schema that the codec has seen before gets the direct reader.
    if is_known {
        _ = codec.read(&record("null"));
    }
    let data = codec.read(&record(payload)).ok()?;
    _ = codec.write(&data);
    Some(format!("{:?}", data.value))
}

// A schema, a NUL, and a payload.
fuzz_target!(|data: &[u8]| {
    let Ok(text) = str::from_utf8(data) else { return };
    let Some((schema, payload)) = text.split_once('\0') else { return };
    let [direct, general] = [true, false].map(|is_known| read(schema, payload, is_known));
    // The envelope counts as a level of nesting only the first time.
    if payload.matches(['[', '{']).count() < MAX_NESTING {
        assert_eq!(direct, general);
    }
});
