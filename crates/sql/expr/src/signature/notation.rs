//! Reads the signatures of the built-in functions: `(text STRING, length INT?) -> STRING`.
//!
//! `?` marks a parameter from which on the arguments may be left out, and `...` one that repeats. A
//! signature with the name of a family stands for one variant for each type of the family.

use sql_types::SqlType;

use super::{Parameter, Pattern, Variant};

const FAMILIES: &[(&str, &[&str])] = &[
    ("NUMBER", &["INT", "BIGINT", "DOUBLE", "DECIMAL"]),
    ("PRIMITIVE", &["INT", "BIGINT", "DOUBLE"]),
    ("TEXT", &["STRING", "BYTES"]),
    (
        "SCALAR",
        &[
            "BOOLEAN",
            "INT",
            "BIGINT",
            "DOUBLE",
            "DECIMAL",
            "STRING",
            "BYTES",
            "TIME",
            "DATE",
            "TIMESTAMP",
        ],
    ),
];

/// Returns the variants of a signature; none if it is malformed.
pub(crate) fn parse(text: &str) -> Vec<Variant> {
    match FAMILIES.iter().find(|(family, _)| text.contains(family)) {
        Some((family, types)) => {
            types.iter().flat_map(|ty| parse(&text.replace(family, ty))).collect()
        }
        None => Cursor(text).variants().unwrap_or_default(),
    }
}

struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    fn eat(&mut self, token: &str) -> bool {
        self.0.trim_start().strip_prefix(token).map(|rest| self.0 = rest).is_some()
    }

    fn expect(&mut self, token: &str) -> Option<()> {
        self.eat(token).then_some(())
    }

    fn word(&mut self) -> &'a str {
        let text = self.0.trim_start();
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
        self.0 = &text[end..];
        &text[..end]
    }

    fn variants(mut self) -> Option<Vec<Variant>> {
        let (mut parameters, mut lengths) = (Vec::new(), Vec::new());
        self.expect("(")?;
        while !self.eat(")") {
            let (name, pattern) = (self.word(), self.pattern()?);
            if self.eat("?") {
                lengths.push(parameters.len());
            }
            parameters.push(Parameter::new(name, pattern, self.eat("...")));
            self.eat(",");
        }
        self.expect("->")?;
        let result = self.pattern().filter(|_| self.0.is_empty())?;
        lengths.push(parameters.len());
        let variant = |length| Variant::new(parameters[..length].to_vec(), result.clone());
        Some(lengths.into_iter().map(variant).collect())
    }

    fn inner(&mut self, before: &str, after: &str) -> Option<Box<Pattern>> {
        self.expect(before)?;
        let pattern = self.pattern()?;
        self.expect(after).map(|()| Box::new(pattern))
    }

    fn pattern(&mut self) -> Option<Pattern> {
        if self.eat("(") {
            let mut inputs = Vec::new();
            while !self.eat(")") {
                inputs.push(self.pattern()?);
                self.eat(",");
            }
            return Some(Pattern::Lambda(inputs, self.inner("=>", "")?));
        }
        Some(match self.word() {
            "BOOLEAN" => Pattern::Exact(SqlType::Boolean),
            "INT" => Pattern::Exact(SqlType::Integer),
            "BIGINT" => Pattern::Exact(SqlType::Bigint),
            "DOUBLE" => Pattern::Exact(SqlType::Double),
            "STRING" => Pattern::Exact(SqlType::String),
            "BYTES" => Pattern::Exact(SqlType::Bytes),
            "TIME" => Pattern::Exact(SqlType::Time),
            "DATE" => Pattern::Exact(SqlType::Date),
            "TIMESTAMP" => Pattern::Exact(SqlType::Timestamp),
            "DECIMAL" if self.eat("(p - s, 0)") => Pattern::WholeDecimal,
            "DECIMAL" => Pattern::Decimal,
            "ANY" => Pattern::Any,
            "UNIT" => Pattern::Unit,
            "ARRAY" => Pattern::Array(self.inner("<", ">")?),
            "MAP" => Pattern::Map(self.inner("<", ",")?, self.inner("", ">")?),
            "STRUCT" => Pattern::Entry(self.inner("<K", ",")?, self.inner("V", ">")?),
            letter => Pattern::Variable(letter.parse().ok()?),
        })
    }
}
