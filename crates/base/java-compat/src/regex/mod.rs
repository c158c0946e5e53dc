//! Regular expressions in the syntax of `java.util.regex.Pattern`, for settings and schemas that
//! were written for a Java program.
//!
//! An expression is translated for `fancy-regex` and means what it means in Java, or it is rejected.
//! Not supported are `\G`, `\X`, `\N{...}`, `\b{g}`, Unicode blocks, and POSIX classes with the flag
//! `U`. Matching takes linear time unless the expression needs backtracking, which is limited.

mod class;
mod replacement;
mod translate;

use std::ops::Range;
use std::sync::OnceLock;

use translate::{Anchoring, translate};

/// The size limit of a compiled expression.
const COMPILED_BYTES_MAX: usize = 8 << 20;
/// The limit on backtracking steps in one match.
const BACKTRACKS_MAX: usize = 1_000_000;

/// Why an expression cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("{pattern:?} is not a valid regular expression: {reason}")]
    Syntax { pattern: String, reason: String },
    #[error("{replacement:?} is not a valid replacement: {reason}")]
    Replacement { replacement: String, reason: String },
    #[error("the regular expression {pattern:?} needs too much backtracking; simplify it")]
    Backtracking { pattern: String },
}

/// A compiled expression.
#[derive(Clone, Debug)]
pub struct Regex {
    pattern: String,
    ignore_case: bool,
    /// The names of groups, with their numbers.
    names: Vec<(String, usize)>,
    whole: fancy_regex::Regex,
    /// Compiled on first use: most expressions only meet whole texts.
    anywhere: OnceLock<Result<fancy_regex::Regex, Error>>,
}

impl Regex {
    /// Compiles an expression, as `Pattern.compile` does.
    ///
    /// # Errors
    /// It is invalid, unsupported or too large.
    pub fn new(pattern: &str) -> Result<Self, Error> {
        Self::with_case(pattern, false)
    }

    /// Compiles an expression with `Pattern.CASE_INSENSITIVE`, which covers ASCII letters.
    ///
    /// # Errors
    /// As [`Regex::new`].
    pub fn case_insensitive(pattern: &str) -> Result<Self, Error> {
        Self::with_case(pattern, true)
    }

    fn with_case(pattern: &str, ignore_case: bool) -> Result<Self, Error> {
        let (whole, names) = compile(pattern, ignore_case, Anchoring::Whole)?;
        let pattern = pattern.to_owned();
        Ok(Regex { pattern, ignore_case, names, whole, anywhere: OnceLock::new() })
    }

    /// The expression as it was given.
    pub fn as_str(&self) -> &str {
        &self.pattern
    }

    /// Returns whether the whole text matches, as `Matcher.matches` does.
    ///
    /// # Errors
    /// The backtracking limit is reached.
    pub fn matches(&self, text: &str) -> Result<bool, Error> {
        self.whole.is_match(text).map_err(|_| self.backtracking())
    }

    /// Returns whether a part of the text matches, as `Matcher.find` does.
    ///
    /// # Errors
    /// The backtracking limit is reached.
    pub fn find(&self, text: &str) -> Result<bool, Error> {
        self.anywhere()?.is_match(text).map_err(|_| self.backtracking())
    }

    /// The number of capturing groups, as `Matcher.groupCount`.
    pub fn group_count(&self) -> usize {
        self.whole.captures_len() - 1
    }

    /// Returns for each match where a group lies, or `None` if it took no part. Group 0 is the match.
    ///
    /// # Errors
    /// As [`Regex::new`]; an item fails as [`Regex::find`] does.
    pub fn find_all(
        &self,
        text: &str,
        group: usize,
    ) -> Result<impl Iterator<Item = Result<Option<Range<usize>>, Error>>, Error> {
        Ok(self.anywhere()?.captures_iter(text).map(move |captures| {
            Ok(captures.map_err(|_| self.backtracking())?.get(group).map(|found| found.range()))
        }))
    }

    /// If the whole text matches, returns the result of `Matcher.replaceFirst`: Kafka's and
    /// Debezium's routers make these two calls. `$1` and `${name}` refer to groups.
    ///
    /// # Errors
    /// As [`Regex::matches`] and [`Regex::check_replacement`].
    pub fn replace_whole(&self, text: &str, replacement: &str) -> Result<Option<String>, Error> {
        if !self.matches(text)? {
            return Ok(None);
        }
        let captures = self.anywhere()?.captures(text).map_err(|_| self.backtracking())?;
        let group = |number| captures.as_ref().and_then(|captures| captures.get(number));
        let Some(found) = group(0) else { return Ok(None) };
        let middle = self.expand(replacement, &|n| group(n).map_or("", |group| group.as_str()))?;
        Ok(Some([&text[..found.start()], &middle, &text[found.end()..]].concat()))
    }

    /// If the whole text matches, expands each replacement with the groups of that match. Also returns
    /// the position at which the last of the used groups ends.
    ///
    /// # Errors
    /// As [`Regex::replace_whole`].
    pub fn expand_whole(
        &self,
        text: &str,
        replacements: &[String],
    ) -> Result<Option<(Vec<String>, usize)>, Error> {
        let Some(captures) = self.whole.captures(text).map_err(|_| self.backtracking())? else {
            return Ok(None);
        };
        let end = std::cell::Cell::new(0_usize);
        let group = |number| {
            let range = captures.get(number).map_or(0..0, |group| group.range());
            end.set(end.get().max(range.end));
            &text[range]
        };
        let expanded = replacements.iter().map(|it| self.expand(it, &group));
        let expanded = expanded.collect::<Result<Vec<_>, _>>()?;
        Ok(Some((expanded, end.get())))
    }

    /// Replaces every match, as `String.replaceAll` does.
    ///
    /// # Errors
    /// As [`Regex::replace_whole`].
    pub fn replace_all(&self, text: &str, replacement: &str) -> Result<String, Error> {
        let (mut replaced, mut copied) = (String::new(), 0);
        for captures in self.anywhere()?.captures_iter(text) {
            let captures = captures.map_err(|_| self.backtracking())?;
            let Some(found) = captures.get(0) else { continue };
            replaced.push_str(&text[copied..found.start()]);
            let group = |number| captures.get(number).map_or("", |group| group.as_str());
            replaced.push_str(&self.expand(replacement, &group)?);
            copied = found.end();
        }
        Ok(replaced + &text[copied..])
    }

    /// Checks a replacement before it is needed.
    ///
    /// # Errors
    /// It is malformed, or refers to a group that the expression does not have.
    pub fn check_replacement(&self, replacement: &str) -> Result<(), Error> {
        self.expand(replacement, &|_| "").map(drop)
    }

    fn expand<'t>(&self, text: &str, group: &dyn Fn(usize) -> &'t str) -> Result<String, Error> {
        replacement::expand(text, self.whole.captures_len(), &self.names, group)
            .map_err(|reason| Error::Replacement { replacement: text.to_owned(), reason })
    }

    fn anywhere(&self) -> Result<&fancy_regex::Regex, Error> {
        let compiled = || compile(&self.pattern, self.ignore_case, Anchoring::Anywhere);
        self.anywhere.get_or_init(|| Ok(compiled()?.0)).as_ref().map_err(Clone::clone)
    }

    fn backtracking(&self) -> Error {
        Error::Backtracking { pattern: self.pattern.clone() }
    }
}

fn compile(
    pattern: &str,
    ignore_case: bool,
    anchoring: Anchoring,
) -> Result<(fancy_regex::Regex, Vec<(String, usize)>), Error> {
    let invalid = |reason| Error::Syntax { pattern: pattern.to_owned(), reason };
    let (translated, names) = translate(pattern, ignore_case, anchoring).map_err(invalid)?;
    let compiled = fancy_regex::RegexBuilder::new(&translated)
        .backtrack_limit(BACKTRACKS_MAX)
        .delegate_size_limit(COMPILED_BYTES_MAX)
        .build();
    Ok((compiled.map_err(|error| invalid(error.to_string()))?, names))
}

#[cfg(test)]
mod tests;
