//! Regular expressions of schemas.
//!
//! They have Java's semantics, as in Confluent's validators. The specification requires
//! JavaScript's syntax, so an expression that is invalid in Java is read as JavaScript's.

use std::collections::HashMap;
use std::sync::Arc;

use java_compat::Regex;
use parking_lot::Mutex;

use crate::Error;

/// The maximum number of cached expressions per schema; beyond that, the cache is cleared.
const COMPILED_MAX: usize = 1_000;

/// The expressions of a schema, each compiled when it is first used.
#[derive(Debug, Default)]
pub(super) struct Patterns(Mutex<HashMap<String, Arc<Result<Regex, java_compat::Error>>>>);

impl Patterns {
    /// Whether some part of a text matches.
    ///
    /// # Errors
    /// The expression is invalid, or needs too much backtracking.
    pub(super) fn finds(&self, pattern: &str, text: &str) -> Result<bool, Error> {
        let lock = || self.0.lock();
        let known = lock().get(pattern).cloned();
        let compiled = known.unwrap_or_else(|| {
            let compiled = Arc::new(compile(pattern));
            let mut all = lock();
            if all.len() >= COMPILED_MAX {
                all.clear();
            }
            all.insert(pattern.to_owned(), Arc::clone(&compiled));
            compiled
        });
        let found = compiled.as_ref().as_ref().map_err(Clone::clone).and_then(|it| it.find(text));
        found.map_err(|error| Error::Undecidable(error.to_string()))
    }
}

pub(super) fn compile(pattern: &str) -> Result<Regex, java_compat::Error> {
    Regex::new(pattern).or_else(|error| Regex::new(&from_javascript(pattern)).map_err(|_| error))
}

/// Translates JavaScript-only syntax to Java's.
fn from_javascript(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let (mut rest, mut in_class) = (pattern, false);
    while let Some(letter) = rest.chars().next() {
        let braced = |start: &str| Some(rest.strip_prefix(start)?.split_once('}')?.0);
        let is_count = |it: &str| it.split(',').next().is_some_and(|it| it.parse::<u32>().is_ok());
        let (length, java) = if let Some(name) = braced(r"\p{").or_else(|| braced(r"\P{")) {
            (name.len() + 4, format!("{}{}}}", &rest[..3], property(name)))
        } else if let Some(code) = braced(r"\u{") {
            (code.len() + 4, format!(r"\x{{{code}}}"))
        } else if letter == '\\' {
            let length = rest.chars().take(2).map(char::len_utf8).sum();
            (length, rest[..length].to_owned())
        } else if in_class {
            in_class = letter != ']';
            let escape = if matches!(letter, '[' | '&') { "\\" } else { "" };
            (letter.len_utf8(), format!("{escape}{letter}"))
        } else if rest.starts_with("[^]") {
            (3, r"[\s\S]".to_owned())
        } else if letter == '{' && !braced("{").is_some_and(is_count) {
            (1, r"\{".to_owned())
        } else {
            in_class = letter == '[';
            (letter.len_utf8(), letter.to_string())
        };
        out.push_str(&java);
        rest = &rest[length..];
    }
    out
}

fn property(name: &str) -> String {
    let short = match name {
        "Letter" => "L",
        "Uppercase_Letter" => "Lu",
        "Lowercase_Letter" => "Ll",
        "Mark" => "M",
        "Number" => "N",
        "Decimal_Number" | "digit" => "Nd",
        "Symbol" => "S",
        "Separator" => "Z",
        _ if name.len() <= 2 || name == "ASCII" => name,
        _ => return format!("Is{}", name.strip_prefix("Script=").unwrap_or(name)),
    };
    short.to_owned()
}

#[cfg(test)]
mod tests {
    use super::Patterns;

    #[test]
    fn expressions_are_javas_or_else_javascripts() {
        let cases = [
            (r"^\d{4}-\d\d$", "2026-12", Some(true)),
            (r"^\d+$", "\u{663}", Some(false)),
            (r"^[\w.-]+@[\w.-]+$", "a.b@c.de", Some(true)),
            (r"^[^\s/]+\/x$", "a/x", Some(true)),
            (r"\bend\b", "the end.", Some(true)),
            (r"^ä.$", "äö", Some(true)),
            (r"^(?!admin)", "admin", Some(false)),
            (r"(?<=a)b", "ab", Some(true)),
            (r"^\p{Alpha}+$", "ab", Some(true)),
            (r"(a*)*b", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaac", Some(false)),
            (r"^[[&&]+$", "[&", Some(true)),
            (r"^\p{Letter}{2}$", "äß", Some(true)),
            (r"^{\u{e4}}$", "{ä}", Some(true)),
            (r"^[a-z", "a", None),
            ("a\\", "a", None),
        ];
        for (pattern, text, expected) in cases {
            assert_eq!(Patterns::default().finds(pattern, text).ok(), expected, "{pattern}");
        }
    }
}
