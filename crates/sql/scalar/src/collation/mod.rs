//! The collations of the databases that are copied.
//!
//! Values of `text` always compare by code point. To compare as a collation does, a plan compares
//! their [keys](Collation::key), which are texts too. A table has the characters of common scripts;
//! the key of any other is an error.

mod keys;
mod table;

use std::sync::OnceLock;

use self::table::Table;
use crate::Body::Strict;
use crate::table::syntax;
use crate::text::{count, lower, string};
use crate::{Builtin, Datum, Error, Kind, Result, Scalar, Value, code};

const KEY: &str = "collation_key";
/// Separates a key from its text. It is less than anything in a key.
const KEY_END: char = '\0';

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    (KEY, &["(text, collation text, lowers bool) -> text"], "", Strict(key)),
    ("collation_fold", &["(text, collation text) -> text"], "", Strict(fold)),
    // Sorts like the key, so `min` and `max` can find the text.
    ("collation_entry", &["(key text, text) -> text"], "",
        Strict(|a, _| string(&format!("{}{KEY_END}{}", a[0].text(), a[1].text())))),
    ("collation_text", &["(entry text) -> text"], "",
        Strict(|a, _| string(a[0].text().split_once(KEY_END).map_or("", |(_, text)| text)))),
    // ICU may turn one letter into several, as `ß` into `SS`.
    ("icu_lower", &["(text) -> text"], "", Strict(|a, _| string(&a[0].text().to_lowercase()))),
    ("icu_upper", &["(text) -> text"], "", Strict(|a, _| string(&a[0].text().to_uppercase()))),
    ("ascii_lower", &["(text) -> text"], "", Strict(|a, _| string(&a[0].text().to_ascii_lowercase()))),
    ("ascii_upper", &["(text) -> text"], "", Strict(|a, _| string(&a[0].text().to_ascii_uppercase()))),
    ("ascii_only", &["(text) -> text"], "", Strict(ascii_only)),
    ("enum_position", &["(text, labels text[]) -> int4"], "", Strict(enum_position)),
];

macro_rules! recorded {
    ($($name:literal),*) => {
        [$(($name, include_str!(concat!("weights/", $name, ".txt")))),*]
    };
}

static RECORDED: [(&str, &str); 9] = recorded!(
    "iso14651",
    "icu",
    "general_ci",
    "unicode_ci",
    "unicode_520_ci",
    "0900_ai_ci",
    "uca1400_ai_ci",
    "latin1_swedish_ci",
    "latin1_bin"
);

/// A position in [`RECORDED`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weights(usize);

impl Weights {
    fn named(name: &str) -> Option<Self> {
        RECORDED.iter().position(|(known, _)| *known == name).map(Weights)
    }

    fn table(self) -> &'static Table {
        static PARSED: [OnceLock<Table>; 9] = [const { OnceLock::new() }; 9];
        let Weights(at) = self;
        let (_, text) = RECORDED[at];
        PARSED[at].get_or_init(|| Table::parse(text))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collation {
    CodePoints,
    /// PostgreSQL with the locales of glibc.
    Glibc(Weights),
    /// PostgreSQL with those of ICU.
    Icu(Weights),
    /// MySQL and MariaDB. With `pads`, trailing spaces do not count.
    Mysql {
        weights: Option<Weights>,
        pads: bool,
    },
}

impl Collation {
    /// Takes the name that the events of a database copy have.
    pub fn find(name: &str) -> Option<Self> {
        let unicode = ["utf8mb4_", "utf8mb3_", "utf8_", "ascii_"];
        let rest = unicode.iter().find_map(|it| name.strip_prefix(it));
        Some(match (name, rest) {
            ("C", _) | (_, Some("0900_bin" | "nopad_bin")) => Self::CodePoints,
            ("iso14651", _) => Self::Glibc(Weights::named(name)?),
            ("und-x-icu", _) => Self::Icu(Weights::named("icu")?),
            (_, Some("bin")) => Self::Mysql { weights: None, pads: true },
            _ => Self::Mysql {
                weights: Some(Weights::named(rest.unwrap_or(name))?),
                pads: rest != Some("0900_ai_ci"),
            },
        })
    }

    /// Whether only identical texts are equal.
    pub fn is_deterministic(self) -> bool {
        !matches!(self, Self::Mysql { .. })
    }

    /// Whether different characters may be equal.
    pub fn folds(self) -> bool {
        matches!(self, Self::Mysql { weights: Some(it), .. } if Some(it) != Weights::named("latin1_bin"))
    }

    /// Returns `None` if the text has a character that is not in the collation's table.
    pub fn key(self, text: &str) -> Option<String> {
        match self {
            Self::CodePoints => Some(text.to_owned()),
            Self::Glibc(weights) => keys::glibc(weights.table(), text),
            Self::Icu(weights) => keys::icu(weights.table(), text),
            Self::Mysql { weights, pads } => keys::mysql(weights.map(Weights::table), pads, text),
        }
    }
}

fn named(name: &Value) -> Result<Collation> {
    let unknown = || Error::new(code::UNDEFINED_OBJECT, "the collation does not exist");
    Collation::find(name.text()).ok_or_else(unknown)
}

/// An accent or a special space cannot be told by its looks alone.
fn describe(character: char) -> String {
    format!("the character \"{}\" (U+{:04X})", character.escape_debug(), u32::from(character))
}

/// The way out is in the message, since a view stores no hint for a failing row.
fn unknown_character(collation: Collation, name: &Value, text: &str) -> Error {
    let unknown = text.chars().find(|it| collation.key(&it.to_string()).is_none());
    let message = format!(
        "cannot compare a text as its database does: the place of {} in the collation {} is \
         unknown; to compare by code point, add COLLATE \"C\"",
        unknown.map_or_else(|| "a character".to_owned(), describe),
        name.text()
    );
    Error::new(code::CHARACTER_NOT_IN_REPERTOIRE, message)
}

fn key(args: &[Value], _: &crate::Call<'_>) -> Result<Value> {
    let text = args[0].text();
    let lowered: Option<String> = args[2].bool().then(|| text.chars().map(lower).collect());
    let compared = lowered.as_deref().unwrap_or(text);
    let collation = named(&args[1])?;
    let key = collation.key(compared);
    string(&key.ok_or_else(|| unknown_character(collation, &args[1], compared))?)
}

fn fold(args: &[Value], _: &crate::Call<'_>) -> Result<Value> {
    let collation = named(&args[1])?;
    let Collation::Mysql { weights: Some(weights), .. } = collation else {
        return Ok(args[0].clone());
    };
    let folded = keys::folded(weights.table(), args[0].text());
    string(&folded.ok_or_else(|| unknown_character(collation, &args[1], args[0].text()))?)
}

/// Guards a function that would give other letters than ASCII's a case.
fn ascii_only(args: &[Value], _: &crate::Call<'_>) -> Result<Value> {
    let Some(other) = args[0].text().chars().find(|it| !it.is_ascii()) else {
        return Ok(args[0].clone());
    };
    let message = format!(
        "initcap and ~* do not support {} in a collation such as \"C\", in which only ASCII letters \
         have a case; for the letter case of Unicode, add COLLATE pg_c_utf8",
        describe(other)
    );
    Err(Error::new(code::CHARACTER_NOT_IN_REPERTOIRE, message))
}

/// MySQL stores an invalid value as the empty string, which comes first.
fn enum_position(args: &[Value], _: &crate::Call<'_>) -> Result<Value> {
    match args[1].items().iter().position(|it| *it == args[0]) {
        Some(at) => count(at + 1),
        None if args[0].text().is_empty() => Ok(Value::Integer(0)),
        None => Err(Error::new(
            code::DATA_EXCEPTION,
            "an enum has a label whose place in its order is unknown; a materialized view learns \
             new labels when it is replaced",
        )),
    }
}

/// What the text of a statement says about a collation, and types do not show. A plan has it only
/// until the collations of its comparisons are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollationMark {
    /// `COLLATE pg_c_utf8`.
    CodePoints,
    /// `COLLATE "C"`, in which only ASCII letters have a case.
    Ascii,
    /// A cast to `text`, which ends the behavior of a `citext` or of an enum.
    PlainText,
}

impl CollationMark {
    fn name(self) -> &'static str {
        match self {
            Self::CodePoints => "COLLATE",
            Self::Ascii => "COLLATE C",
            Self::PlainText => "AS text",
        }
    }

    pub fn apply(self, value: Scalar) -> Scalar {
        let ty = value.ty.clone();
        syntax::call(self.name(), vec![value], ty, Strict(|a, _| Ok(a[0].clone())))
    }

    /// Removes the mark of this node, if it is one.
    pub fn take(node: &mut Scalar) -> Option<Self> {
        let Kind::Call { function, args } = &mut node.kind else { return None };
        let mut marks = [Self::CodePoints, Self::Ascii, Self::PlainText].into_iter();
        let mark = marks.find(|it| it.name() == function.name())?;
        *node = args.pop()?;
        Some(mark)
    }
}

impl Scalar {
    /// Returns the text of which this is the key in a collation.
    pub fn collated_text(&self) -> Option<&Scalar> {
        match &self.kind {
            Kind::Call { function, args } if function.name() == KEY => args.first(),
            _ => None,
        }
    }
}
