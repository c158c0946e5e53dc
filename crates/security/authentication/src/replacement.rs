//! Patterns and what replaces their matches, as Java writes them in rules for names.

use std::fmt;

use regex_automata::nfa::thompson::pikevm::PikeVM;
use regex_automata::util::captures::Captures;
use regex_automata::{Input, PatternID};

/// A pattern with a text in which `$1` stands for its first group.
pub struct Replacement {
    pattern: PikeVM,
    text: String,
}

impl Replacement {
    /// `None` if the pattern is none.
    pub fn new(pattern: &str, text: &str) -> Option<Self> {
        Some(Self { pattern: PikeVM::new(pattern).ok()?, text: text.to_owned() })
    }

    /// Replaces the first match, or all of them; `None` if nothing matches.
    pub fn apply(&self, name: &str, all: bool) -> Option<String> {
        let (mut cache, mut found) = (self.pattern.create_cache(), self.pattern.create_captures());
        let (mut replaced, mut copied, mut from) = (None, 0, 0);
        while from <= name.len() {
            self.pattern.captures(&mut cache, Input::new(name).range(from..), &mut found);
            let Some(span) = found.get_match().map(|found| found.range()) else { break };
            let replaced = replaced.get_or_insert_with(String::new);
            replaced.push_str(&name[copied..span.start]);
            self.expand(name, &found, replaced);
            (copied, from) = (span.end, span.end);
            if span.is_empty() {
                // The next match begins a letter later.
                from += name[from..].chars().next().map_or(1, char::len_utf8);
            }
            if !all {
                break;
            }
        }
        let mut replaced = replaced?;
        replaced.push_str(&name[copied..]);
        Some(replaced)
    }

    /// Writes the text for one match.
    fn expand(&self, name: &str, found: &Captures, to: &mut String) {
        let count = self.pattern.get_nfa().group_info().group_len(PatternID::ZERO);
        let mut letters = self.text.chars().peekable();
        while let Some(letter) = letters.next() {
            match letter {
                '\\' => to.extend(letters.next()),
                '$' => {
                    let digit = |letter: &char| letter.to_digit(10).map(|digit| digit as usize);
                    let first = letters.peek().and_then(digit).filter(|group| *group < count);
                    let Some(mut group) = first else {
                        to.push('$');
                        continue;
                    };
                    letters.next();
                    // As many digits belong to the number as name a group.
                    while let Some(next) = letters.peek().and_then(digit)
                        && group * 10 + next < count
                    {
                        group = group * 10 + next;
                        letters.next();
                    }
                    to.push_str(found.get_group(group).map_or("", |span| &name[span.range()]));
                }
                letter => to.push(letter),
            }
        }
    }
}

impl fmt::Debug for Replacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, ".../{}/", self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_match_or_all_are_replaced() {
        let replaced = |pattern, text, name, all| {
            Replacement::new(pattern, text).expect("a pattern").apply(name, all)
        };
        assert_eq!(replaced("a(.)", "<$1>", "abäac", false).as_deref(), Some("<b>äac"));
        assert_eq!(replaced("a(.)", "<$1>", "abäac", true).as_deref(), Some("<b>ä<c>"));
        assert_eq!(replaced("x*", "-", "äb", true).as_deref(), Some("-ä-b-"));
        assert_eq!(replaced("(a)", "\\$1$2$11", "a", true).as_deref(), Some("$1$2a1"));
        assert_eq!(replaced("z", "", "a", true), None);
        assert!(Replacement::new("(", "").is_none());
    }
}
