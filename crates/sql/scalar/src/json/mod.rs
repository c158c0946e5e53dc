//! `json` and `jsonb`.
//!
//! Both are valid JSON text: `json` as it was written, and `jsonb` as PostgreSQL prints it. A part of
//! such a text is again one, so operators return slices and build no tree.

mod build;
mod canonical;
mod compare;
mod modify;
mod read;
mod scan;

pub(crate) use build::{write_key, write_value};
pub(crate) use canonical::parse;
pub(crate) use compare::sort_key;

pub(crate) const TABLES: &[&[crate::Builtin]] =
    &[read::OPERATORS, compare::OPERATORS, modify::FUNCTIONS, read::FUNCTIONS, build::FUNCTIONS];
