//! The expressions of streaming SQL: type checking, evaluation, functions and aggregates.
//!
//! A [`Compiler`] checks an expression against a [`Scope`] and turns it into closures over a row.
//! What is wrong with a statement is an [`Error`]. What is wrong with one row is an [`EvalError`]:
//! the result is then null, and the query goes on.

mod aggregates;
mod cast;
mod code;
mod compile;
mod compiler;
mod context;
mod datetime;
mod error;
mod functions;
mod insert;
mod json;
mod order;
mod registry;
mod signature;
mod values;

pub use aggregates::Aggregate;
pub use cast::cast;
pub use compiler::{Compiled, Compiler, Scope, Slot, TableFunction};
pub use context::{Context, FixedContext, Options};
pub use datetime::{DateTimePattern, Zone};
pub use error::{Error, EvalError};
pub use insert::from_json;
pub use json::to_json;
pub use order::compare;
pub use registry::{ExternalBody, Function, Functions, Kind};
pub use signature::{Parameter, Variant};
pub use values::deep_size;
