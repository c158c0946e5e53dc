//! SQL scripts: whatever parses is written as text that parses to the same statement.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use sql_syntax::{Position, parse_statement, split, substitute};

fuzz_target!(|data: &[u8]| {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let script = split(text);
    for statement in script.statements.into_iter().chain(script.rest) {
        let Ok(text) = substitute(statement.text, &|_| Some("'v'")) else { continue };
        let Ok(parsed) = parse_statement(&text, statement.position, &|_| None) else { continue };
        let written = parsed.to_string();
        match parse_statement(&written, Position::START, &|_| None) {
            Ok(again) => assert_eq!(again.to_string(), written),
            // The written text has more parentheses.
            Err(error) => assert!(error.message.contains("nested more than"), "{written}: {error}"),
        }
    }
});
