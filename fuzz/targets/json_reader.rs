//! The JSON reader accepts what serde_json does, and what it prints reads as the same value.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use schema::json::{Dialect, Reader, compact_into, utf8, view_at_most};
use serde_json::Value;

fuzz_target!(|data: &[u8]| {
    assert_eq!(utf8(data), str::from_utf8(data).ok());
    let Some(text) = utf8(data) else { return };
    let theirs = serde_json::from_str::<Value>(text).ok();
    let mut reader = Reader::new(text);
    if let Err(error) = reader.skip().and_then(|()| reader.finish()) {
        _ = (error.position(text), error.in_text(text));
        assert_eq!(theirs, None);
        return;
    }
    let mut compact = Vec::new();
    compact_into(text, &mut compact);
    assert_eq!(serde_json::from_slice::<Value>(&compact).ok(), theirs);
    _ = view_at_most(text, Dialect::Plain, usize::MAX, "bytes");
    let Ok(view) = view_at_most(text, Dialect::Verbatim, usize::MAX, "bytes") else {
        assert_eq!(theirs, None);
        return;
    };
    let printed = view.to_string();
    assert_eq!(view_at_most(&printed, Dialect::Verbatim, usize::MAX, "bytes"), Ok(view));
    // serde_json reads `-0` as a float.
    if theirs.is_some() && !text.contains("-0") {
        assert_eq!(serde_json::from_str::<Value>(&printed).ok(), theirs);
    }
});
