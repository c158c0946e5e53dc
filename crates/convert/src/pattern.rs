//! Regular expressions as Java has them, as far as RE2 knows them, too. As in Java, `\d` and its kin
//! know only ASCII.

use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::nfa::thompson::{Config, NFA};
use regex_automata::util::captures::Captures;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};

/// Bytes that a compiled expression may take.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// An expression that is compared with whole texts. Its time grows with the text's length only.
#[derive(Clone, Debug)]
pub struct Pattern {
    machine: PikeVM,
    cache: Cache,
    captures: Captures,
}

impl Pattern {
    /// Compiles an expression.
    ///
    /// # Errors
    /// It has no meaning here, such as one that looks ahead, or is too large.
    pub fn new(text: &str) -> Result<Self, String> {
        let wrong = |error: &dyn std::fmt::Display| {
            format!("{text:?} is not a valid regular expression: {error}")
        };
        let config = Config::new().nfa_size_limit(Some(PATTERN_BYTES_MAX));
        // An alternative of the whole has to match the whole text.
        let whole = format!("(?:{text})$");
        let ascii = syntax::Config::new().unicode(false).utf8(false);
        // Alone, since `a)(b` would have a meaning between the parentheses.
        let mut compiler = NFA::compiler();
        compiler.configure(config.clone()).syntax(ascii).build(text).map_err(|e| wrong(&e))?;
        let machine = PikeVM::builder().thompson(config).syntax(ascii).build(&whole);
        let machine = machine.map_err(|error| wrong(&error))?;
        let (cache, captures) = (machine.create_cache(), machine.create_captures());
        Ok(Pattern { machine, cache, captures })
    }

    /// Tells whether the whole text matches.
    pub fn matches(&mut self, text: &str) -> bool {
        let input = Input::new(text).anchored(Anchored::Yes);
        self.machine.captures(&mut self.cache, input, &mut self.captures);
        self.captures.is_match()
    }

    /// Returns `replacement` if the whole text matches, with `$1` or `${name}` as in Java's
    /// `Matcher.replaceFirst`.
    pub fn replace_whole(&mut self, text: &str, replacement: &str) -> Option<String> {
        if !self.matches(text) {
            return None;
        }
        let groups = self.captures.group_info().pattern_len().min(1);
        let count = if groups == 0 { 0 } else { self.captures.group_len() };
        let group = |span: Option<regex_automata::Span>| {
            span.and_then(|span| text.get(span.start..span.end)).unwrap_or_default()
        };
        let mut out = String::new();
        let mut rest = replacement;
        while let Some(at) = rest.find(['$', '\\']) {
            out.push_str(&rest[..at]);
            let is_group = rest[at..].starts_with('$');
            rest = &rest[at + 1..];
            if !is_group {
                let Some(next) = rest.chars().next() else { break };
                out.push(next);
                rest = &rest[next.len_utf8()..];
                continue;
            }
            if let Some((name, after)) =
                rest.strip_prefix('{').and_then(|rest| rest.split_once('}'))
            {
                out.push_str(group(self.captures.get_group_by_name(name)));
                rest = after;
                continue;
            }
            // As many digits as there is a group for; the first always counts.
            let mut number = 0;
            let mut digits = 0;
            for digit in rest.bytes().take_while(u8::is_ascii_digit) {
                let next = number * 10 + usize::from(digit - b'0');
                if digits > 0 && next >= count {
                    break;
                }
                (number, digits) = (next, digits + 1);
            }
            out.push_str(if digits == 0 { "$" } else { group(self.captures.get_group(number)) });
            rest = &rest[digits..];
        }
        out.push_str(rest);
        Some(out)
    }
}

#[cfg(test)]
mod tests {
    use super::Pattern;

    #[test]
    fn replacements_are_those_of_java() {
        let replaced = |pattern: &str, text: &str, with: &str| {
            Pattern::new(pattern).expect(pattern).replace_whole(text, with)
        };
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(replaced("(.*)-v(\\d+)", "orders-v12", "$1_$2"), some("orders_12"));
        assert_eq!(replaced("a(?<rest>.*)", "abc", "${rest}$10"), some("bcbc0"));
        assert_eq!(replaced("(.*)", "a", "\\$1$"), some("$1$"));
        assert_eq!(replaced("a|ab", "ab", "x"), some("x"));
        assert_eq!(replaced("(?i)A(.*)", "aé", "$1"), some("é"));
        assert_eq!(replaced("orders", "my-orders", "x"), None);
        assert!(Pattern::new("(").is_err());
        assert!(Pattern::new("a)(b").is_err());
        assert!(Pattern::new("(?=a)").is_err());
    }
}
