//! Arrays of one dimension. Subscripts start at 1, but at 0 in `int2vector` and `oidvector`.

mod functions;
mod literal;

pub(crate) use literal::{parse, write};

pub(crate) const TABLES: &[&[crate::Builtin]] = &[functions::OPERATORS, functions::FUNCTIONS];
