//! Damaged input gives an error, never a panic.

use crate::fixture::Table;
use crate::parsers::parse;
use crate::samples::samples;

/// The limits of `long` in Avro and in JSON.
const EXTREMES: [&[u8]; 4] = [
    b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"9223372036854775807",
    b"-9223372036854775808",
];

#[test]
fn mutated_input_never_panics() {
    let mut source = Table::new("");
    let mut below = |limit: usize| source.random() as usize % limit;
    for sample in samples() {
        assert!(parse(&sample));
        let mut accepted = 0;
        for round in 0..300 {
            let mut bytes = sample.clone();
            // Most of an Avro file is its schema; the records are at the end.
            let span = if round % 2 == 0 { bytes.len() } else { bytes.len().min(200) };
            let at = bytes.len() - 1 - below(span);
            let extreme = EXTREMES[below(EXTREMES.len())];
            match below(6) {
                0 => bytes.truncate(at),
                1 => drop(bytes.splice(at..=at, extreme.iter().copied())),
                2 => bytes[at..].iter_mut().zip(extreme).for_each(|(to, from)| *to = *from),
                _ => bytes[at] ^= 1 << below(8),
            }
            accepted += usize::from(parse(&bytes));
        }
        assert!((1..300).contains(&accepted), "{accepted} mutations were accepted");
    }
}
