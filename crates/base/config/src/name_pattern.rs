//! Regular expressions for topic names.

use regex_automata::nfa::thompson;
use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};

use crate::error::Error;

const COMPILED_BYTES_MAX: usize = 1 << 18;

/// A regular expression in RE2's syntax that must match a whole name. Matching takes linear time.
#[derive(Debug)]
pub struct NamePattern(PikeVM);

impl NamePattern {
    /// Compiles the value of a setting.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the expression is invalid or too large.
    pub fn new(setting: &str, text: &str) -> Result<Self, Error> {
        let build = |pattern: &str| {
            // Topic names are ASCII.
            let ascii = syntax::Config::new().unicode(false).utf8(false);
            let limit = thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
            let built = PikeVM::builder().syntax(ascii).thompson(limit).build(pattern);
            built.map_err(|error| {
                let reason = match error.size_limit() {
                    Some(_) => "The regular expression is too large",
                    None => "Not a valid regular expression (RE2 syntax, without lookaround)",
                };
                Error::invalid(setting, text, reason)
            })
        };
        // The pattern must be valid without the group around it: `a)|(b` is not.
        build(text)?;
        build(&format!(r"(?:{text})\z")).map(Self)
    }

    pub fn matches(&self, name: &str) -> bool {
        self.0.is_match(&mut Cache::new(&self.0), Input::new(name).anchored(Anchored::Yes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Origin, ServerConfig, StaticConfig};

    #[test]
    fn the_whole_name_must_match() {
        let pattern = NamePattern::new("setting", r"a|ab|\d+").unwrap();
        assert!(["a", "ab", "42"].into_iter().all(|name| pattern.matches(name)));
        assert!(!["abc", "ba", "4a"].into_iter().any(|name| pattern.matches(name)));
    }

    #[test]
    fn an_invalid_pattern_in_the_file_is_rejected() {
        for text in ["(", "a)|(b", "(?!tmp).*", "(a{1000}){1000}"] {
            let mut statics = StaticConfig::without_file("/data");
            statics.set("topic.policy.name.pattern", text, Origin::CommandLine);
            let error = ServerConfig::new(statics).unwrap_err().to_string();
            assert!(error.contains("topic.policy.name.pattern"), "{error}");
        }
    }
}
