//! The signatures of functions, and how arguments are matched with them.

mod notation;

use std::fmt;

pub(crate) use notation::parse;
use sql_types::{Field, SqlType};

use crate::Error;
use crate::cast::{digits, is_implicit, widest};

/// One way to call a function.
#[derive(Clone, Debug)]
pub struct Variant {
    pub parameters: Vec<Parameter>,
    /// The name of the result's type.
    pub returns: String,
    pub(crate) result: Pattern,
}

/// A parameter of a function.
#[derive(Clone, Debug)]
pub struct Parameter {
    pub name: String,
    pub type_name: String,
    /// It stands for any number of arguments, also none.
    pub is_variadic: bool,
    pattern: Pattern,
}

impl Parameter {
    pub(crate) fn new(name: &str, pattern: Pattern, is_variadic: bool) -> Self {
        Parameter { name: name.to_owned(), type_name: pattern.to_string(), is_variadic, pattern }
    }
}

/// A type, or a family of types.
#[derive(Clone, Debug)]
pub(crate) enum Pattern {
    Exact(SqlType),
    /// Any type, unrelated to that of other arguments.
    Any,
    /// Any type, the same wherever the letter stands.
    Variable(char),
    /// The narrowest decimal type that holds all such arguments.
    Decimal,
    /// That type without its decimal places.
    WholeDecimal,
    Array(Box<Pattern>),
    Map(Box<Pattern>, Box<Pattern>),
    /// `STRUCT<K, V>`, only in a result.
    Entry(Box<Pattern>, Box<Pattern>),
    Unit,
    Lambda(Vec<Pattern>, Box<Pattern>),
}

/// What is known of an argument before a variant is chosen.
pub(crate) enum Argument<'a> {
    Value(&'a SqlType),
    Null,
    Unit,
    /// A lambda with so many parameters.
    Lambda(usize),
}

/// The variable that [`Pattern::Decimal`] binds.
const DECIMAL: char = '.';

/// The types that a call gives to the variables of a variant.
#[derive(Default)]
pub(crate) struct Bindings(Vec<(char, SqlType)>);

impl Variant {
    pub(crate) fn new(parameters: Vec<Parameter>, result: Pattern) -> Self {
        Variant { parameters, returns: result.to_string(), result }
    }

    /// Returns the pattern for each of `count` arguments, if the variant takes so many.
    pub(crate) fn patterns(&self, count: usize) -> impl Iterator<Item = &Pattern> {
        let repeats = (count + 1).saturating_sub(self.parameters.len());
        self.parameters.iter().flat_map(move |parameter| {
            std::iter::repeat_n(&parameter.pattern, if parameter.is_variadic { repeats } else { 1 })
        })
    }

    pub(crate) fn bind(&self, arguments: &[Argument<'_>], implicit: bool) -> Option<Bindings> {
        if self.patterns(arguments.len()).count() != arguments.len() {
            return None;
        }
        let mut bindings = Bindings::default();
        let fits = self.patterns(arguments.len()).zip(arguments).all(|pair| match pair {
            (Pattern::Lambda(inputs, _), Argument::Lambda(count)) => inputs.len() == *count,
            (Pattern::Unit, Argument::Unit) => true,
            (Pattern::Lambda(..) | Pattern::Unit, _)
            | (_, Argument::Lambda(_) | Argument::Unit) => false,
            (_, Argument::Null) => true,
            (pattern, Argument::Value(ty)) => bindings.bind(pattern, ty, implicit),
        });
        fits.then_some(bindings)
    }
}

impl Bindings {
    fn bind(&mut self, pattern: &Pattern, ty: &SqlType, implicit: bool) -> bool {
        match (pattern, ty) {
            (Pattern::Any, _) => true,
            (Pattern::Exact(exact), _) => exact == ty || (implicit && is_implicit(ty, exact)),
            (Pattern::Variable(name), _) => self.widen(*name, ty, implicit),
            (Pattern::Decimal, SqlType::Decimal { .. }) => self.widen(DECIMAL, ty, true),
            (Pattern::Decimal, _) if implicit => digits(ty).is_some_and(|(precision, scale)| {
                self.widen(DECIMAL, &SqlType::Decimal { precision, scale }, true)
            }),
            (Pattern::Array(pattern), SqlType::Array(item)) => self.bind(pattern, item, implicit),
            (Pattern::Map(k, v), SqlType::Map(key, value)) => {
                self.bind(k, key, implicit) && self.bind(v, value, implicit)
            }
            _ => false,
        }
    }

    fn widen(&mut self, name: char, ty: &SqlType, implicit: bool) -> bool {
        match self.0.iter_mut().find(|(known, _)| *known == name) {
            None => self.0.push((name, ty.clone())),
            Some((_, known)) if known == ty || (implicit && is_implicit(ty, known)) => {}
            Some((_, known)) => match widest(known, ty) {
                Some(wider) if implicit => *known = wider,
                _ => return false,
            },
        }
        true
    }

    /// Returns the type that a lambda's body is converted to. It may bind a variable, not widen one.
    pub(crate) fn bind_result(
        &mut self,
        pattern: &Pattern,
        ty: Option<&SqlType>,
    ) -> Result<SqlType, Error> {
        match (self.resolve(pattern), ty) {
            (Some(needed), Some(ty)) if !is_implicit(ty, &needed) => Err(Error::new(format!(
                "The lambda returns {ty}, but {needed} is needed. Use CAST() to convert it."
            ))),
            (Some(needed), _) => Ok(needed),
            (None, Some(ty)) => {
                self.bind(pattern, ty, false);
                Ok(ty.clone())
            }
            (None, None) => Err(crate::compile::untyped_null()),
        }
    }

    /// Returns the type that a pattern stands for, if the arguments determine it.
    pub(crate) fn resolve(&self, pattern: &Pattern) -> Option<SqlType> {
        let bound =
            |name| self.0.iter().find(|(known, _)| *known == name).map(|(_, ty)| ty.clone());
        Some(match pattern {
            Pattern::Exact(ty) => ty.clone(),
            Pattern::Variable(name) => bound(*name)?,
            Pattern::Decimal => bound(DECIMAL)?,
            Pattern::WholeDecimal => {
                let (precision, scale) = digits(&bound(DECIMAL)?)?;
                SqlType::Decimal { precision: (precision - scale).max(1), scale: 0 }
            }
            Pattern::Array(item) => SqlType::array(self.resolve(item)?),
            Pattern::Map(key, value) => SqlType::map(self.resolve(key)?, self.resolve(value)?),
            Pattern::Entry(key, value) => SqlType::structure([
                Field::new("K", self.resolve(key)?),
                Field::new("V", self.resolve(value)?),
            ]),
            Pattern::Any | Pattern::Unit | Pattern::Lambda(..) => return None,
        })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pattern::Exact(ty) => write!(f, "{ty:#}"),
            Pattern::Any => f.write_str("ANY"),
            Pattern::Variable(name) => write!(f, "{name}"),
            Pattern::Decimal | Pattern::WholeDecimal => f.write_str("DECIMAL"),
            Pattern::Array(item) => write!(f, "ARRAY<{item}>"),
            Pattern::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Pattern::Entry(key, value) => write!(f, "STRUCT<K {key}, V {value}>"),
            Pattern::Unit => f.write_str("UNIT"),
            Pattern::Lambda(inputs, output) => {
                let inputs: Vec<String> = inputs.iter().map(Pattern::to_string).collect();
                write!(f, "({}) => {output}", inputs.join(", "))
            }
        }
    }
}

impl fmt::Display for Argument<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Argument::Value(ty) => write!(f, "{ty}"),
            Argument::Null => f.write_str("null"),
            Argument::Unit => f.write_str("UNIT"),
            Argument::Lambda(count) => write!(f, "LAMBDA of {count}"),
        }
    }
}

/// Writes `(name TYPE, ...) -> TYPE`.
impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parameters = self.parameters.iter().map(|parameter| {
            let dots = if parameter.is_variadic { "..." } else { "" };
            format!("{} {}{dots}", parameter.name, parameter.type_name)
        });
        write!(f, "({}) -> {}", parameters.collect::<Vec<_>>().join(", "), self.returns)
    }
}
