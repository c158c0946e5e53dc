//! Calls that only syntax builds, and that overload resolution never finds.

use super::signature::Signature;
use crate::{Body, Function, Scalar, Type};

pub(crate) const CAST: &str = "::";
pub(crate) const ARRAY: &str = "ARRAY[]";
pub(crate) const ROW: &str = "ROW()";
pub(crate) const SUBSCRIPT: &str = "[]";

pub(crate) fn call(name: &str, args: Vec<Scalar>, ty: Type, body: Body) -> Scalar {
    Function::new(name, Signature::of(Vec::new(), ty.clone()), body).of(args, ty)
}
