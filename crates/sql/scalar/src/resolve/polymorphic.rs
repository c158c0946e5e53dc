//! The actual types behind the pseudo-types of a call.

use super::casts::known_type;
use super::constructs::array_of;
use crate::table::signature::Pattern;
use crate::{CastContext, Error, Result, Type, can_cast, code, common_type};

pub(super) struct Bindings {
    /// For `anyelement`, `anynonarray` and the elements of `anyarray`.
    element: Option<Type>,
    /// For `anycompatible` and the elements of `anycompatiblearray`.
    compatible: Type,
}

impl Bindings {
    /// Returns `None` unless implicit casts fit the arguments to the patterns.
    pub(super) fn new(patterns: &[&Pattern], types: &[Type]) -> Option<Self> {
        let (mut elements, mut compatibles) = (Vec::new(), Vec::new());
        for (pattern, ty) in patterns.iter().zip(types).filter(|(_, ty)| **ty != Type::Unknown) {
            match pattern {
                Pattern::Of(declared) if !can_cast(ty, declared, CastContext::Implicit) => {
                    return None;
                }
                Pattern::Record if !matches!(ty, Type::Record(_)) => return None,
                Pattern::NonArray if ty.element().is_some() => return None,
                Pattern::Element | Pattern::NonArray => elements.push(ty),
                Pattern::Array => elements.push(ty.element()?),
                Pattern::Compatible => compatibles.push(ty.clone()),
                Pattern::CompatibleArray => compatibles.push(ty.element()?.clone()),
                Pattern::Of(_) | Pattern::Any | Pattern::Record => {}
            }
        }
        let compatible = common_type(&compatibles, "argument").ok()?;
        let element = elements.first().map(|ty| known_type(ty));
        elements
            .iter()
            .all(|ty| ty.oid() == elements[0].oid())
            .then_some(Bindings { element, compatible })
    }

    /// Returns the type that a pattern stands for, given the type of its argument.
    pub(super) fn resolve(&self, pattern: &Pattern, actual: &Type) -> Result<Type> {
        let element = || {
            let message = "could not determine polymorphic type because input has type unknown";
            self.element.clone().ok_or_else(|| Error::new(code::DATATYPE_MISMATCH, message))
        };
        match pattern {
            Pattern::Of(ty) => Ok(ty.clone()),
            Pattern::Record if *actual == Type::Unknown => Ok(Type::record([])),
            Pattern::Any | Pattern::Record => Ok(known_type(actual)),
            Pattern::Element | Pattern::NonArray => element(),
            Pattern::Array if matches!(actual, Type::Int2Vector | Type::OidVector) => {
                Ok(actual.clone())
            }
            Pattern::Array => array_of(element()?),
            Pattern::Compatible => Ok(self.compatible.clone()),
            Pattern::CompatibleArray => array_of(self.compatible.clone()),
        }
    }
}
