//! Tests of the parser and the writer.

use bson::{RawDocumentBuf, doc};

use super::*;

const EVERY_TYPE: &str = r#"{"id": {"$oid": "5f0000000000000000000001"}, "n": {"$numberLong": "5"}, "x": 1.0E21, "nan": NaN, "at": {"$date": 1577934245120}, "b": {"$binary": "AP8=", "$type": "8A"}, "r": {"$regex": "a", "$options": "im"}, "t": [{"$timestamp": {"t": 5, "i": 6}}, {"$minKey": 1}, null], "d": {"$numberDecimal": "1.50"}, "c": {"$code": "f", "$scope": {"a": 1}}, "s": "ä\"\n\u0301\ud83d\ude00"}"#;

fn write(mode: Mode, text: &str) -> String {
    let document = RawDocumentBuf::try_from(parse_document(text).expect("JSON")).expect("BSON");
    Writer::new(mode).document(&document).expect("BSON")
}

#[test]
fn every_type_survives_the_strict_and_canonical_formats() {
    assert_eq!(write(Mode::Strict, EVERY_TYPE), EVERY_TYPE);
    assert_eq!(write(Mode::Strict, &write(Mode::Canonical, EVERY_TYPE)), EVERY_TYPE);
}

#[test]
fn simplified_dates_have_any_year() {
    let text =
        r#"{a: {$date: 1577934245120}, b: {$date: 253402300800000}, c: {$date: -62198755200000}}"#;
    let expected = r#"{"a": "2020-01-02T03:04:05.12Z", "b": "+10000-01-01T00:00:00Z", "c": "-0001-01-01T00:00:00Z"}"#;
    assert_eq!(write(Mode::Simplified, text), expected);
}

#[test]
fn the_shell_syntax_of_pipelines_is_accepted() {
    let parsed = parse("[{$match: {'a.b': {$in: [NumberLong(1), 'x']}, c: {$type: 'int'}}}]");
    let stage = doc! { "$match": { "a.b": { "$in": [1_i64, "x"] }, "c": { "$type": "int" } } };
    assert_eq!(parsed, Ok(Bson::Array(vec![stage.into()])));
    assert_eq!(
        write(Mode::Strict, r"{a: /x\/y/i}"),
        r#"{"a": {"$regex": "x\\/y", "$options": "i"}}"#
    );
}

#[test]
fn invalid_input_is_an_error() {
    let deep = "[".repeat(10_000);
    for text in
        ["{a: b}", "{} x", "[1 2]", "{$oid: 'x'}", "99999999999999999999", "'\\ud800'", &deep]
    {
        assert!(parse(text).is_err(), "{text}");
    }
}

#[test]
fn mutated_input_never_panics() {
    let random = env::Random::seeded(1);
    let alphabet: Vec<char> = EVERY_TYPE.chars().chain("/'()".chars()).collect();
    let pick = |count: usize| usize::try_from(random.below(count as u64)).expect("small");
    for _ in 0..3_000 {
        let mut text: Vec<char> = EVERY_TYPE.chars().collect();
        for _ in 0..=pick(3) {
            let index = pick(text.len());
            text[index] = alphabet[pick(alphabet.len())];
        }
        text.truncate(text.len() - pick(2) * pick(text.len()));
        _ = parse(&String::from_iter(text));
    }
}
