//! Signatures, written as `(string text, start int4, count int4?) -> text FLAGS`.
//!
//! - A parameter's name is optional. Its type is a `pg_type.typname`, an array or a pseudo-type.
//! - `t?` may be omitted, `t=0` has a default, `t...` is repeated, and `t...?` may also be absent.
//! - The result may be several columns: `-> (key text, value jsonb)`.
//! - Flags: `zoned`, `stable` or `volatile`; `total` if it cannot fail; and for a cast, `implicit`
//!   or `assignment`.

use crate::{CastContext, Error, Result, Scalar, SmolStr, Type, Volatility, wire};

/// A type or pseudo-type.
#[derive(Clone, PartialEq)]
pub(crate) enum Pattern {
    Of(Type),
    Any,
    Element,
    NonArray,
    Array,
    Compatible,
    CompatibleArray,
    Record,
}

/// A parameter, or a column of the result.
#[derive(Clone, PartialEq)]
pub(crate) struct Slot {
    pub(crate) name: SmolStr,
    pub(crate) pattern: Pattern,
    pub(crate) default: Option<SmolStr>,
    pub(crate) is_optional: bool,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Signature {
    pub(crate) parameters: Vec<Slot>,
    pub(crate) is_variadic: bool,
    /// At least one.
    pub(crate) results: Vec<Slot>,
    pub(crate) volatility: Volatility,
    pub(crate) is_total: bool,
    pub(crate) context: CastContext,
}

impl Signature {
    pub(crate) fn of(parameters: Vec<Type>, result: Type) -> Self {
        let slot = |ty| Slot {
            name: SmolStr::default(),
            pattern: Pattern::Of(ty),
            default: None,
            is_optional: false,
        };
        Signature::new(parameters.into_iter().map(slot).collect(), vec![slot(result)])
    }

    fn new(parameters: Vec<Slot>, results: Vec<Slot>) -> Self {
        Signature {
            parameters,
            is_variadic: false,
            results,
            volatility: Volatility::Immutable,
            is_total: false,
            context: CastContext::Explicit,
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self> {
        let invalid = || Error::internal(format!("invalid signature {text}"));
        let (parameters, results, flags) = split(text).ok_or_else(invalid)?;
        let mut signature = Signature::new(slots(parameters)?, slots(results)?);
        signature.is_variadic = parameters.contains("...");
        for flag in flags.split_whitespace() {
            match flag {
                "zoned" => signature.volatility = Volatility::Zoned,
                "stable" => signature.volatility = Volatility::Stable,
                "volatile" => signature.volatility = Volatility::Volatile,
                "total" => signature.is_total = true,
                "implicit" => signature.context = CastContext::Implicit,
                "assignment" => signature.context = CastContext::Assignment,
                _ => return Err(invalid()),
            }
        }
        if signature.results.is_empty() { Err(invalid()) } else { Ok(signature) }
    }

    /// A function that takes any type may format its arguments, which can need the catalog.
    pub(crate) fn volatility_with(&self, args: &[Scalar]) -> Volatility {
        if self.parameters.iter().all(|slot| matches!(slot.pattern, Pattern::Of(_))) {
            return self.volatility;
        }
        args.iter().map(|arg| wire::volatility(&arg.ty)).fold(self.volatility, Ord::max)
    }
}

/// Returns the parameters, the result and the flags.
pub(super) fn split(text: &str) -> Option<(&str, &str, &str)> {
    let (parameters, rest) = text.split_once(" -> ")?;
    let end = rest.find(')').map(|at| at + 1).or_else(|| rest.find(' ')).unwrap_or(rest.len());
    Some((parameters, &rest[..end], &rest[end..]))
}

fn slots(list: &str) -> Result<Vec<Slot>> {
    list.trim_matches(['(', ')']).split_terminator(", ").map(slot).collect()
}

fn slot(text: &str) -> Result<Slot> {
    let (text, default) = text.split_once('=').map_or((text, None), |(a, b)| (a, Some(b.into())));
    let (name, ty) = text.split_once(' ').unwrap_or(("", text));
    let pattern = match ty.trim_end_matches(['?', '.']) {
        "any" => Pattern::Any,
        "anyelement" => Pattern::Element,
        "anynonarray" => Pattern::NonArray,
        "anyarray" => Pattern::Array,
        "anycompatible" => Pattern::Compatible,
        "anycompatiblearray" => Pattern::CompatibleArray,
        "record" => Pattern::Record,
        "char" => Pattern::Of(Type::Char),
        name => Pattern::Of(name.parse()?),
    };
    Ok(Slot { name: name.into(), pattern, default, is_optional: ty.ends_with('?') })
}
