//! The templates of `to_char`, `to_date` and `to_timestamp`.

use crate::Result;
use crate::text::template::{self, Piece};

/// A pattern comes before those that it starts with.
const PATTERNS: &[&str] = &[
    "YYYY", "MM", "DDD", "DD", "HH24", "HH12", "HH", "MI", "SSSSS", "SSSS", "SS", "MS", "US",
    "Y,YYY", "YYY", "YY", "Y", "MONTH", "Month", "MON", "Mon", "DAY", "Day", "DY", "Dy", "D",
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "P.M.", "PM", "CC", "FF1", "FF2", "FF3", "FF4",
    "FF5", "FF6", "FM", "FX", "IDDD", "ID", "IW", "IYYY", "IYY", "IY", "I", "J", "OF", "Q", "RM",
    "TM", "TZH", "TZM", "TZ", "WW", "W",
];

#[derive(Clone, Copy)]
pub(super) struct Field {
    /// The entry of [`PATTERNS`].
    pub name: &'static str,
    pub is_lower_case: bool,
    /// `FM` suppresses padding.
    pub is_compact: bool,
    /// `TH`, `th` or nothing.
    pub ordinal: &'static str,
}

#[derive(Clone, Copy)]
pub(super) enum Node {
    Field(Field),
    Literal { letter: char, is_quoted: bool },
}

pub(super) fn parse(text: &str) -> Result<Vec<Node>> {
    let mut pieces = template::Pieces::new(text, PATTERNS)?;
    let (mut nodes, mut prefix) = (Vec::new(), "");
    while let Some(piece) = pieces.next() {
        match piece {
            Piece::Pattern { name: name @ ("FM" | "TM"), .. } => {
                prefix = name;
                continue;
            }
            Piece::Pattern { name, is_lower_case } => {
                let ordinal =
                    ["TH", "th"].into_iter().find(|suffix| pieces.skip_text(suffix)).unwrap_or("");
                let is_compact = prefix == "FM"
                    || (prefix == "TM" && matches!(name, "MONTH" | "Month" | "DAY" | "Day"));
                nodes.push(Node::Field(Field { name, is_lower_case, is_compact, ordinal }));
            }
            Piece::Literal { letter, is_quoted } => nodes.push(Node::Literal { letter, is_quoted }),
        }
        prefix = "";
    }
    Ok(nodes)
}
