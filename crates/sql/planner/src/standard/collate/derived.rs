//! The collation of an expression, which follows from those of its operands as in PostgreSQL.

use std::sync::Arc;

use sql_format::standard::{ColumnCollation, LetterCase};
use sql_scalar::{CastContext, Collation, Error, Kind, Result, Scalar, Type, Value, call, code};

use crate::table::has_text;

const CODE_POINTS: &str = "C";
const HINT: &str = "To compare by code point, add COLLATE \"C\" to it. To ignore letter case too, \
                    write lower(...) COLLATE \"C\".";
const CASE_HINT: &str = "For the letter case of Unicode, add COLLATE pg_c_utf8 to it. For that of \
                         ASCII alone, add COLLATE \"C\".";
const CITEXT_HINT: &str = "To compare by code point, add ::text COLLATE \"C\" to it.";

/// Where a collation comes from. Of two operands, the stronger one decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Strength {
    Literal,
    /// A text that is made of other types.
    Computed,
    /// A column of no database.
    Local,
    /// A column with the default of its database.
    Database,
    Column,
    Explicit,
    /// A literal with `COLLATE`.
    ExplicitLiteral,
}

/// What a comparison depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Equality,
    Order,
}

#[derive(Clone)]
pub(super) struct Derived {
    pub(super) strength: Strength,
    /// That of its order.
    pub(super) name: Arc<str>,
    pub(super) case: LetterCase,
    pub(super) is_citext: bool,
    /// That of its database, by which a `citext` is compared whatever its collation.
    pub(super) citext_case: LetterCase,
    /// As in [`ColumnCollation`].
    pub(super) labels: Option<Arc<[String]>>,
    /// For messages: a column that the text is made of.
    pub(super) column: Option<Arc<str>>,
}

impl Derived {
    /// Without a name, it is the order of code points.
    pub(super) fn new(strength: Strength, name: Option<&str>) -> Self {
        let (name, case) = LetterCase::split(name.unwrap_or(CODE_POINTS));
        Derived {
            strength,
            name: name.into(),
            case,
            is_citext: false,
            citext_case: case,
            labels: None,
            column: None,
        }
    }

    /// With `COLLATE`. As in PostgreSQL, a `citext` still ignores letter case.
    pub(super) fn by_code_point(self, case: LetterCase) -> Self {
        let strength =
            if self.is_literal() { Strength::ExplicitLiteral } else { Strength::Explicit };
        Derived { strength, name: CODE_POINTS.into(), case, labels: None, ..self }
    }

    fn is_literal(&self) -> bool {
        matches!(self.strength, Strength::Literal | Strength::ExplicitLiteral)
    }

    /// For a text that a function has made of this one.
    pub(super) fn plain(self) -> Self {
        let strength = self.strength.clamp(Strength::Computed, Strength::Explicit);
        Derived { strength, is_citext: false, labels: None, ..self }
    }

    /// The collation in which this is compared with another text.
    pub(super) fn with(self, other: Self) -> Self {
        // PostgreSQL compares a `citext` with any other text as `text`.
        let allows = |it: &Self| it.is_citext || it.is_literal();
        let are_literals = self.is_literal() && other.is_literal();
        let is_citext = (self.is_citext || other.is_citext) && allows(&self) && allows(&other);
        let is_same = self.name == other.name
            || self.collation().is_some_and(|it| Some(it) == other.collation());
        let is_case_disputed = self.strength == other.strength && self.case != other.case;
        let mut merged = if self.strength == other.strength && !is_same {
            let both = format!("{} together with {}", self.name, other.name);
            let is_deterministic = self.is_deterministic() && other.is_deterministic();
            Derived { name: ColumnCollation::unknown(&both, is_deterministic).into(), ..self }
        } else if other.strength > self.strength {
            other
        } else {
            self
        };
        merged.is_citext = is_citext;
        if is_case_disputed {
            merged.case = LetterCase::Unknown;
        }
        if !are_literals {
            merged.strength = merged.strength.min(Strength::Explicit);
        }
        merged.labels = None;
        merged
    }

    pub(super) fn collation(&self) -> Option<Collation> {
        Collation::find(&self.name)
    }

    pub(super) fn is_deterministic(&self) -> bool {
        let known = self.collation().map(Collation::is_deterministic);
        known.unwrap_or_else(|| ColumnCollation::is_deterministic(&self.name))
    }

    /// Whether different characters may be equal.
    pub(super) fn folds(&self) -> bool {
        self.is_citext
            || self.collation().map_or_else(|| !self.is_deterministic(), Collation::folds)
    }

    /// Whether values of this type compare otherwise than by code point.
    pub(super) fn changes(&self, ty: &Type, need: Need) -> bool {
        let is_plain = match need {
            Need::Equality => self.is_deterministic(),
            Need::Order => self.collation() == Some(Collation::CodePoints),
        };
        has_text(ty) && (self.is_citext || !is_plain)
    }

    /// Returns what to compare in place of a value.
    pub(super) fn key(&self, value: Scalar, need: Need) -> Result<Scalar> {
        if !self.changes(&value.ty, need) {
            return Ok(value);
        }
        if let Some(element) = value.ty.element() {
            let element = Box::new(self.key(Scalar::column(0, element.clone()), need)?);
            let ty = Type::array(element.ty.clone());
            return Ok(Scalar { ty, kind: Kind::MapArray { array: Box::new(value), element } });
        }
        if !value.ty.is_string() {
            return Err(self.rejection("a comparison of whole rows is not supported"));
        }
        let is_exact = need == Need::Equality && self.is_deterministic();
        let name = if is_exact { CODE_POINTS } else { self.known_name()? };
        // The function itself knows only the letter case of Unicode.
        let lowers = self.is_citext && self.citext_case == LetterCase::Unicode;
        let value = if self.is_citext && !lowers { self.folded(value)? } else { value };
        call("collation_key", vec![value, Scalar::text(name), Scalar::boolean(lowers)])
    }

    /// As [`Self::key`], for `ORDER BY`.
    pub(super) fn sort_key(&self, value: Scalar) -> Result<Scalar> {
        let Some(labels) = self.labels.as_ref().filter(|_| value.ty.is_string()) else {
            return self.key(value, Need::Order);
        };
        if labels.is_empty() {
            return Err(self.rejection("the order of a SET is not supported"));
        }
        let labels = Value::Array(labels.iter().map(|it| Value::string(it.as_str())).collect());
        call("enum_position", vec![value, Scalar::constant(labels, Type::array(Type::Text))])
    }

    /// Returns a text that sorts like the value, and from which [`text_of_entry`] takes it.
    pub(super) fn entry(&self, value: Scalar) -> Result<Scalar> {
        if !value.ty.is_string() {
            return Err(self.rejection("the least or greatest array or row is not supported"));
        }
        let key = self.key(value.clone(), Need::Order)?;
        call("collation_entry", vec![key, padded_text(value)])
    }

    /// Returns what `LIKE` matches in place of a text or a pattern.
    pub(super) fn folded(&self, value: Scalar) -> Result<Scalar> {
        if self.is_citext {
            return self.in_case(self.citext_case, "lower", value);
        }
        call("collation_fold", vec![value, Scalar::text(self.known_name()?)])
    }

    /// Calls `lower` or `upper` as the collation has them.
    pub(super) fn in_case(&self, case: LetterCase, name: &str, value: Scalar) -> Result<Scalar> {
        let prefix = match case {
            LetterCase::Unicode => "",
            LetterCase::Ascii => "ascii_",
            LetterCase::Icu => "icu_",
            LetterCase::Unknown => return Err(self.case_rejection()),
        };
        call(&format!("{prefix}{name}"), vec![value])
    }

    pub(super) fn case_rejection(&self) -> Error {
        let reason = match self.collation() {
            Some(_) if self.case == LetterCase::Icu && !self.is_citext => {
                "initcap lacks ICU's rules for the beginnings of words".to_owned()
            }
            Some(_) => "the rules of its collation are not supported".to_owned(),
            None => ColumnCollation::explain(&self.name),
        };
        let what = self.subject();
        let message = format!(
            "cannot change or ignore the letter case of {what} as its database does: {reason}"
        );
        let hint = if self.is_citext { CITEXT_HINT } else { CASE_HINT };
        Error::new(code::INDETERMINATE_COLLATION, message).with_hint(hint)
    }

    fn known_name(&self) -> Result<&str> {
        let unknown = || self.rejection(&ColumnCollation::explain(&self.name));
        self.collation().map(|_| &*self.name).ok_or_else(unknown)
    }

    fn subject(&self) -> String {
        self.column.as_ref().map_or_else(|| "a text".to_owned(), |it| format!("column \"{it}\""))
    }

    pub(super) fn rejection(&self, reason: &str) -> Error {
        let what = self.subject();
        let message = format!("cannot compare {what} as its database does: {reason}");
        Error::new(code::INDETERMINATE_COLLATION, message).with_hint(if self.is_citext {
            CITEXT_HINT
        } else {
            HINT
        })
    }

    /// Describes it for a column of a view whose database has the `default`.
    pub(super) fn stored(&self, default: Option<&str>) -> Option<ColumnCollation> {
        let name = self.case.join(&self.name);
        let is_default = name == default.unwrap_or(CODE_POINTS);
        let found = ColumnCollation {
            name: (!is_default || self.strength >= Strength::Explicit && default.is_some())
                .then_some(name),
            is_citext: self.is_citext,
            labels: self.labels.as_deref().map(<[String]>::to_vec),
        };
        (found != ColumnCollation::default()).then_some(found)
    }
}

/// Converts to `text`. Unlike a cast, it does not trim a `char(n)`.
pub(super) fn padded_text(value: Scalar) -> Scalar {
    Scalar { ty: Type::Text, kind: Kind::Cast(Box::new(value)) }
}

pub(super) fn text_of_entry(entry: Scalar, ty: &Type) -> Result<Scalar> {
    sql_scalar::cast(call("collation_text", vec![entry])?, ty, CastContext::Assignment)
}
