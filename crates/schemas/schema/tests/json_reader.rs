//! The JSON reader beside serde_json, on generated texts and on damaged ones.

use schema::json::{Dialect, Number, Reader, View, compact_into, view_at_most};
use serde_json::Value;

use crate::random::Random;

const SCALARS: [&str; 16] = [
    "null",
    "true",
    "false",
    "0",
    "-17",
    "123456789012345678",
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551616",
    "0.25",
    "-1.5E-3",
    "2e10",
    r#""""#,
    r#""a text of more than sixteen bytes""#,
    r#""é \"\\\/\b\f\n\r\t""#,
    r#""\u0041\ud83d\ude00""#,
];
const NAMES: [&str; 6] = ["a", "b", "ab", r"\u0061", "", "a rather long name"];
const SPACES: [&str; 6] = ["", "", "", " ", "\n", "\t\r "];
const PIECES: [&str; 20] = [
    "", "0", "9", "-", "+", ".", "e", ",", ":", "\"", "\\", "{", "}", "[", "]", " ", "\u{1}", "é",
    "null", r"\ud800",
];

fn one<'a>(random: &mut Random, of: &[&'a str]) -> &'a str {
    of[random.below(of.len())]
}

fn generate(random: &mut Random, depth: usize) -> String {
    let is_object = random.below(2) == 0;
    let value = if depth == 0 || random.below(4) == 0 {
        one(random, &SCALARS).to_owned()
    } else {
        let mut parts = Vec::new();
        for _ in 0..random.below(5) {
            let name = format!("{}\"{}\":", one(random, &SPACES), one(random, &NAMES));
            let name = if is_object { name.as_str() } else { "" };
            parts.push(format!("{name}{}", generate(random, depth - 1)));
        }
        let [opener, closer] = if is_object { ["{", "}"] } else { ["[", "]"] };
        format!("{opener}{}{closer}", parts.join(","))
    };
    format!("{}{value}{}", one(random, &SPACES), one(random, &SPACES))
}

fn damage(random: &mut Random, text: &str) -> String {
    let start = text.floor_char_boundary(random.below(text.len() + 1));
    let end = text.floor_char_boundary(start + random.below(3));
    [&text[..start], one(random, &PIECES), &text[end..]].concat()
}

fn is_same(ours: &View<'_>, theirs: &Value) -> bool {
    match (ours, theirs) {
        (View::Null, Value::Null) => true,
        (View::Bool(ours), Value::Bool(theirs)) => ours == theirs,
        (View::Text(ours), Value::String(theirs)) => ours == theirs,
        (View::Number(Number::Int(ours)), _) if theirs.is_i64() => theirs.as_i64() == Some(*ours),
        (View::Number(ours), _) => theirs.as_f64() == Some(ours.as_f64()),
        (View::Array(ours), Value::Array(theirs)) => {
            ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(a, b)| is_same(a, b))
        }
        (View::Object(ours), Value::Object(theirs)) => {
            let has =
                |name: &str, value: &Value| ours.get(name).is_some_and(|it| is_same(it, value));
            ours.len() == theirs.len() && theirs.iter().all(|(name, value)| has(name, value))
        }
        _ => false,
    }
}

/// Returns whether the text is JSON.
fn compare(text: &str) -> bool {
    let mut reader = Reader::new(text);
    let is_json = reader.skip().and_then(|()| reader.finish()).is_ok();
    assert_eq!(is_json, serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok(), "{text}");
    let mut reader = Reader::new(text);
    let ours = reader.view(Dialect::Verbatim).ok().filter(|_| reader.finish().is_ok());
    match (ours, serde_json::from_str::<Value>(text)) {
        (Some(ours), Ok(theirs)) => {
            assert!(is_same(&ours, &theirs), "{text}");
            let mut compact = Vec::new();
            compact_into(text, &mut compact);
            assert_eq!(serde_json::from_slice::<Value>(&compact).ok(), Some(theirs), "{text}");
        }
        // We keep the text of a number that no double holds.
        (Some(_), Err(error)) => assert!(error.to_string().contains("out of range"), "{text}"),
        (None, theirs) => assert!(theirs.is_err(), "{text}"),
    }
    is_json
}

#[test]
fn it_accepts_and_reads_what_serde_json_does() {
    let mut rejected = 0;
    for seed in 0..1_000 {
        let mut random = Random::new(seed);
        let text = generate(&mut random, 3);
        assert!(compare(&text), "{text}");
        for _ in 0..10 {
            rejected += usize::from(!compare(&damage(&mut random, &text)));
        }
    }
    assert!((3_000..9_900).contains(&rejected), "{rejected}");
}

#[test]
fn an_expected_name_is_taken_only_where_it_would_be_read() {
    let mut taken = 0;
    for seed in 0..3_000 {
        let mut random = Random::new(seed);
        let text = generate(&mut random, 1);
        let text = if seed % 2 == 0 { damage(&mut random, &text) } else { text };
        let mut reader = Reader::new(&text);
        let mut is_inside = reader.begin_object().is_ok();
        while is_inside {
            let before = reader;
            let name = reader.next_key().ok().flatten();
            for expected in ["", "a", "ab"] {
                let mut expecting = before;
                let is_taken = expecting.take_key(expected);
                assert!(!is_taken || name.as_deref() == Some(expected), "{text}");
                let position = if is_taken { reader } else { before };
                assert_eq!(expecting.offset(), position.offset(), "{text}");
                taken += usize::from(is_taken);
            }
            is_inside = name.is_some() && reader.skip().is_ok();
        }
    }
    assert!(taken > 100, "{taken}");
}

#[test]
fn any_depth_can_be_skipped_but_not_read() {
    let deep = "[{\"a\":".repeat(50_000) + "1" + &"}]".repeat(50_000);
    assert_eq!(Reader::new(&deep).raw(), Ok(deep.as_str()));
    let error = view_at_most(&deep, Dialect::Plain, usize::MAX, "bytes").expect_err("too deep");
    assert_eq!(error.to_string(), "too large: levels of JSON nesting, at most 200");
}
