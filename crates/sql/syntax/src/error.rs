//! Positions in a statement, syntax errors, and suggestions for misspelled names.

use std::fmt;

/// A line and a column in characters, both from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub line: u32,
    pub column: u32,
}

impl Position {
    pub const START: Position = Position { line: 1, column: 1 };

    /// Returns the position after `text`, which begins here.
    pub(crate) fn after(self, text: &str) -> Position {
        text.chars().fold(self, |at, character| match character {
            '\n' => Position { line: at.line.saturating_add(1), column: 1 },
            _ => Position { column: at.column.saturating_add(1), ..at },
        })
    }
}

/// Writes `Line: 1, Col: 21`, as ksqlDB's analysis errors begin.
impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Line: {}, Col: {}", self.line, self.column)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {}:{}: {message}", position.line, position.column)]
pub struct SyntaxError {
    pub position: Position,
    pub message: String,
}

/// Returns the candidate that `name` is most likely a misspelling of, ignoring letter case.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.to_uppercase();
    let length = name.chars().count();
    let limit = (length / 3).min(4);
    let distances = candidates.into_iter().filter_map(|candidate| {
        let other = candidate.to_uppercase();
        let is_close = other.chars().count().abs_diff(length) <= limit && length <= 256;
        is_close.then(|| (strsim::osa_distance(&name, &other), candidate))
    });
    distances.filter(|(distance, _)| *distance <= limit).min().map(|(_, candidate)| candidate)
}
