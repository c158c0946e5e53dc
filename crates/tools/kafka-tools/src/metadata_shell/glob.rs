//! Matches names with wildcards: `*`, `?`, `{one,other}`, and a backslash before a literal
//! character.

use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::{Anchored, Input};

/// One component of a path.
pub(super) enum Glob<'a> {
    /// A literal name.
    Name(&'a str),
    /// A name with wildcards.
    Pattern(Box<PikeVM>),
}

impl<'a> Glob<'a> {
    /// A text that is not a valid pattern counts as a name.
    pub(super) fn new(text: &'a str) -> Self {
        let expression = expression(text);
        let pattern = expression.and_then(|expression| PikeVM::new(&expression).ok());
        pattern.map_or(Self::Name(text), |pattern| Self::Pattern(Box::new(pattern)))
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        match self {
            Self::Name(wanted) => *wanted == name,
            Self::Pattern(pattern) => {
                let input = Input::new(name).anchored(Anchored::Yes);
                pattern.is_match(&mut Cache::new(pattern), input)
            }
        }
    }
}

/// Converts the text to a regular expression; `None` if it has no wildcard, or a group is not
/// closed.
fn expression(text: &str) -> Option<String> {
    let mut expression = String::from("^");
    let (mut has_wildcard, mut in_group) = (false, false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        let wildcard = match letter {
            '?' => ".",
            '*' => ".*",
            '{' if in_group => return None,
            '{' => "(?:(?:",
            ',' if in_group => ")|(?:",
            '}' if in_group => "))",
            letter => {
                let letter = if letter == '\\' { letters.next().unwrap_or('\\') } else { letter };
                if letter.is_ascii_punctuation() {
                    expression.push('\\');
                }
                expression.push(letter);
                continue;
            }
        };
        in_group = (in_group || letter == '{') && letter != '}';
        has_wildcard = true;
        expression += wildcard;
    }
    expression.push('$');
    (has_wildcard && !in_group).then_some(expression)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_names() {
        let check = |glob, name| Glob::new(glob).matches(name);
        assert!(check("a*", "abc") && check("a?c", "abc") && check("{x,abc}", "abc"));
        assert!(check("a.c", "a.c") && !check("a.c", "abc") && !check("a.*", "abc"));
        assert!(check("{a", "{a") && check(r"a\*b*", "a*bc") && !check(r"a\*b*", "axbc"));
        assert!(!check("*b", "abc") && check("__consumer_offsets", "__consumer_offsets"));
    }
}
