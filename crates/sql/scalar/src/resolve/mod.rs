//! Checked constructors, which follow the chapter "Type Conversion" of PostgreSQL's manual.

pub(crate) mod calls;
pub(crate) mod casts;
pub(crate) mod constructs;
mod conversions;
pub(crate) mod operators;
mod overloads;
mod polymorphic;
