//! PostgreSQL's types, operators, functions and aggregates.
//!
//! Constructors such as [`call`], [`operator`] and [`cast`] resolve overloads and build a typed
//! [`Scalar`], which is evaluated on rows of [`Value`]s.
//!
//! Invariants:
//! - A value has meaning only with its [`Type`], which documents the representation.
//! - Nothing here does I/O or reads a clock. The time, `random()` and the catalog come from [`Env`].
//! - A tree from the checked constructors is at most [`DEPTH_MAX`] deep, so recursion is safe.
//! - [`sort_key`] and [`compare`] agree. Sort keys and aggregate states are stored by materialized
//!   views: changing either changes a stored format.
//! - The result of an invertible [`Aggregate`] depends only on the rows that remain, never on the
//!   order of additions and retractions.

mod aggregates;
mod arrays;
pub mod code;
mod collation;
mod datetime;
mod datum;
mod env;
mod error;
mod json;
mod numbers;
mod numeric;
mod order;
mod resolve;
pub mod stored;
mod table;
mod text;
mod tree;
mod types;
mod wire;

pub use aggregates::{Aggregate, AggregateClass, Running, aggregate};
pub use collation::{Collation, CollationMark};
pub use datetime::interval_with_fields;
pub use datum::{Datum, VALUE_BYTES_MAX, check_size};
pub use env::{Catalog, Env};
pub use error::{Error, Report, Result};
pub(crate) use numbers::convert_number;
pub use order::{compare, sort_key};
pub use resolve::calls::{SetCall, call, call_named, call_overloads, set_call};
pub use resolve::casts::{CastContext, can_cast, cast, common_type, condition, resolved};
pub use resolve::constructs::{array, case, field, null_test, row, slice, subscript};
pub use resolve::operators::{in_list, not_distinct, operator, quantified};
pub use sql_types::{Decimal, SmolStr, Value};
pub(crate) use table::{Body, Builtin};
pub use table::{
    Call, Closure, Function, FunctionKind, Rows, Volatility, function_kind, function_list,
    reference,
};
pub use text::{parse_ident, quote_ident};
pub use tree::{Comparison, DEPTH_MAX, Kind, Parameter, Scalar, ValueSet};
pub use types::{Field, Type};
pub use wire::{from_binary, from_text, to_text, write_binary, write_text};
