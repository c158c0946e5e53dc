//! Turns a text into one whose code points compare as the collation compares the original.
//!
//! Materialized views store these keys, so they are a stored format.

use super::table::{Table, Weights};

/// Ends a level. It is less than any weight, so that a text comes before those that it begins.
const LEVEL_END: char = '\u{1}';
const FIRST_WEIGHT: u32 = 2;
/// Above all characters that a table has, and so apart from them.
const FIRST_FOLDED: u32 = 0x2_0000;

const ACCENTS: usize = 1;
const PUNCTUATION: usize = 3;
/// In glibc's table, digits and punctuation have a weight in this extra level. A character that
/// glibc does not know has one for each of its bytes.
const BACKWARD: usize = 4;

/// Skips the surrogates. Only the last code points of private use become equal.
fn encode(weight: u32) -> char {
    let point = weight + FIRST_WEIGHT;
    char::from_u32(if point < 0xD800 { point } else { point + 0x800 }).unwrap_or(char::MAX)
}

fn look_up<'a>(table: &'a Table, text: &str) -> Option<Vec<Weights<'a>>> {
    text.chars().map(|it| table.find(it)).collect()
}

fn push_level(characters: &[Weights<'_>], level: usize, key: &mut String) {
    key.extend(characters.iter().flat_map(|it| it.at(level)).map(encode));
    key.push(LEVEL_END);
}

/// Compares letters, then accents, then letter case. PostgreSQL breaks ties by code points.
pub(super) fn icu(table: &Table, text: &str) -> Option<String> {
    let characters = look_up(table, text)?;
    let mut key = String::new();
    (0..3).for_each(|level| push_level(&characters, level, &mut key));
    Some(key + text)
}

/// As [`icu`], but punctuation counts only in a fourth level.
pub(super) fn glibc(table: &Table, text: &str) -> Option<String> {
    let characters = look_up(table, text)?;
    let mut key = String::new();
    push_level(&characters, 0, &mut key);
    push_level(&in_accent_order(&characters), ACCENTS, &mut key);
    push_level(&characters, 2, &mut key);
    // Here the position of a weight counts first, so a character without one delays the next.
    let end = characters.iter().rposition(|it| it.has(PUNCTUATION)).map_or(0, |at| at + 1);
    for character in &characters[..end] {
        key.extend(character.at(PUNCTUATION).map(encode));
        key.extend((!character.has(PUNCTUATION)).then_some(char::MAX));
    }
    key.push(LEVEL_END);
    Some(key + text)
}

/// `strcoll` reads each run of digits and punctuation from its end. If a letter follows the run, it
/// skips the run's last character but one, so that `2 A` comes before `2a`.
fn in_accent_order<'a>(characters: &[Weights<'a>]) -> Vec<Weights<'a>> {
    let mut ordered = Vec::with_capacity(characters.len());
    let mut run: Vec<Weights<'a>> = Vec::new();
    for &character in characters {
        if character.has(BACKWARD) {
            run.extend(character.at(BACKWARD).map(|_| character));
            continue;
        }
        if let Some(skipped) = run.len().checked_sub(2) {
            run.remove(skipped);
        }
        ordered.extend(run.drain(..).rev());
        ordered.push(character);
    }
    ordered.extend(run.into_iter().rev());
    ordered
}

/// A collation of MySQL with one level. Without a table, the weights are the code points.
pub(super) fn mysql(table: Option<&Table>, pads: bool, text: &str) -> Option<String> {
    let weights = |text: &str| -> Option<Vec<u32>> {
        Some(match table {
            Some(table) => look_up(table, text)?.into_iter().flat_map(|it| it.at(0)).collect(),
            None => text.chars().map(u32::from).collect(),
        })
    };
    if pads {
        return Some(padded(&weights(text)?, *weights(" ")?.first()?));
    }
    Some(weights(text)?.into_iter().map(encode).collect())
}

/// With `PAD SPACE`, a text continues with spaces for ever. One weight stands for all of those. Any
/// other space is less or greater than that, as the weight after its run is.
fn padded(weights: &[u32], space: u32) -> String {
    let end = weights.iter().rposition(|it| *it != space).map_or(0, |at| at + 1);
    let mut reversed = vec![space + 1];
    let mut shift = 0;
    for &weight in weights[..end].iter().rev() {
        if weight != space {
            shift = if weight < space { 0 } else { 2 };
        }
        reversed.push(weight + shift);
    }
    reversed.into_iter().rev().map(encode).collect()
}

/// Gives equal characters one form, as MySQL's `LIKE` compares them one by one. Wildcards stay.
pub(super) fn folded(table: &Table, text: &str) -> Option<String> {
    let fold = |character: char| {
        let mut weights = table.find(character)?.at(0);
        match (weights.next(), weights.next()) {
            _ if matches!(character, '%' | '_' | '\\') => Some(character),
            (Some(only), None) => char::from_u32(FIRST_FOLDED + only),
            _ => character.to_lowercase().next(),
        }
    };
    text.chars().map(fold).collect()
}
