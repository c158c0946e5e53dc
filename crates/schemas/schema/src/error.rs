//! Errors in a schema or a record, with their locations.

use std::fmt;

use smallvec::SmallVec;

/// Why a schema or a record is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text or the bytes break a rule of their format.
    #[error("{0}")]
    Invalid(Box<Problem>),
    /// A record can be neither accepted nor rejected, such as by a stored schema with an invalid
    /// pattern.
    #[error("{0}")]
    Undecidable(String),
    /// A bound of [`crate::limits`] is exceeded.
    #[error("too large: {what}, at most {limit}")]
    TooLarge {
        /// The quantity that exceeds the limit.
        what: &'static str,
        limit: usize,
    },
}

/// A validation error and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The reference whose schema has the error; none for the schema itself and for records.
    pub reference: Option<String>,
    /// Line and column in the text, both 1-based; none where the location is a path only.
    pub position: Option<(u32, u32)>,
    /// The path from the root to the error, such as `fields[2].type`; empty at the root.
    pub path: String,
    /// What is wrong, as a sentence without a full stop.
    pub what: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        if let Some(reference) = &self.reference {
            write!(f, "reference '{reference}'")?;
            separator = ", ";
        }
        if let Some((line, column)) = self.position {
            write!(f, "{separator}line {line}, column {column}")?;
            separator = ", ";
        }
        if !self.path.is_empty() {
            write!(f, "{separator}at {}", self.path)?;
            separator = ", ";
        }
        let colon = if separator.is_empty() { "" } else { ": " };
        write!(f, "{colon}{}", self.what)
    }
}

impl Error {
    /// A problem at an offset in a text.
    pub(crate) fn in_text(text: &str, offset: usize, path: &str, what: impl Into<String>) -> Self {
        let position = Some(position(text, offset));
        let (path, what) = (path.to_owned(), what.into());
        Error::Invalid(Box::new(Problem { reference: None, position, path, what }))
    }

    /// A problem at a path in a record.
    pub(crate) fn in_record(path: &Path, what: impl Into<String>) -> Self {
        let (path, what) = (path.to_string(), what.into());
        Error::Invalid(Box::new(Problem { reference: None, position: None, path, what }))
    }

    pub(crate) fn of_reference(self, name: &str) -> Self {
        match self {
            Error::Invalid(mut problem) => {
                problem.reference = Some(name.to_owned());
                Error::Invalid(problem)
            }
            other => other,
        }
    }
}

/// Line and column of an offset in a text, both 1-based, the column in characters.
fn position(text: &str, offset: usize) -> (u32, u32) {
    let before = &text.as_bytes()[..offset.min(text.len())];
    let line = before.iter().filter(|&&byte| byte == b'\n').count() + 1;
    let start = before.iter().rposition(|&byte| byte == b'\n').map_or(0, |at| at + 1);
    // UTF-8 continuation bytes do not count as columns.
    let column = before[start..].iter().filter(|&&byte| byte & 0xC0 != 0x80).count() + 1;
    (u32::try_from(line).unwrap_or(u32::MAX), u32::try_from(column).unwrap_or(u32::MAX))
}

/// The current location in a traversal of a schema or a record. It changes for every value of a
/// record, so a usual one allocates nothing.
#[derive(Debug, Default)]
pub(crate) struct Path {
    steps: SmallVec<Step, 8>,
    /// The names of the steps, one after another.
    names: SmallVec<u8, 128>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// With the length of its name.
    Field(usize),
    Index(usize),
}

impl Path {
    #[inline]
    pub(crate) fn enter(&mut self, field: &str) {
        self.names.extend_from_slice_copy(field.as_bytes());
        self.steps.push(Step::Field(field.len()));
    }

    #[inline]
    pub(crate) fn enter_index(&mut self, index: usize) {
        self.steps.push(Step::Index(index));
    }

    #[inline]
    pub(crate) fn leave(&mut self) {
        if let Some(Step::Field(length)) = self.steps.pop() {
            self.names.truncate(self.names.len() - length);
        }
    }

    /// Returns to an earlier depth after a step failed.
    pub(crate) fn truncate(&mut self, depth: usize) {
        while self.depth() > depth {
            self.leave();
        }
    }

    #[inline]
    pub(crate) fn depth(&self) -> usize {
        self.steps.len()
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = self.names.as_slice();
        for (at, step) in self.steps.iter().enumerate() {
            match *step {
                Step::Field(length) => {
                    let name = names.split_off(..length).unwrap_or_default();
                    let dot = if at == 0 { "" } else { "." };
                    write!(f, "{dot}{}", String::from_utf8_lossy(name))?;
                }
                Step::Index(index) => write!(f, "[{index}]")?,
            }
        }
        Ok(())
    }
}
