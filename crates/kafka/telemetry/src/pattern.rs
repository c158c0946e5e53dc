//! Regular expressions that select clients.

use regex_automata::nfa::thompson;
use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};

/// The maximum size of a compiled expression in bytes.
const BYTES_MAX: usize = 1 << 18;

/// A regular expression that must match a whole property.
///
/// The syntax is that of RE2, without Java's look-around and back-references. So the time for a
/// match is limited by the lengths of the expression and the property.
pub struct Pattern(PikeVM);

/// The error for a text that is not a valid expression, or that is too large.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(Box<thompson::BuildError>);

impl Pattern {
    /// Compiles an expression.
    ///
    /// # Errors
    /// The expression is invalid or too large.
    pub fn new(text: &str) -> Result<Self, PatternError> {
        // The expression must be valid by itself: otherwise it could close the group that is added
        // around it.
        build(text)?;
        build(&format!("^(?:{text})$")).map(Self)
    }

    /// Tells whether the expression matches the whole `text`.
    pub fn matches(&self, text: &str) -> bool {
        let input = Input::new(text).anchored(Anchored::Yes).earliest(true);
        self.0.is_match(&mut Cache::new(&self.0), input)
    }
}

impl std::fmt::Debug for Pattern {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pattern")
    }
}

fn build(text: &str) -> Result<PikeVM, PatternError> {
    // As in Java, classes such as \w contain only ASCII characters.
    let syntax = syntax::Config::new().unicode(false).utf8(false);
    let size = thompson::Config::new().nfa_size_limit(Some(BYTES_MAX));
    let built = PikeVM::builder().syntax(syntax).thompson(size).build(text);
    built.map_err(|error| PatternError(Box::new(error)))
}
