//! Bounds on a statement. `docs/reference/standard-sql.md` lists them for users.

use sql_scalar::{Error, code};

pub(crate) const TOKENS_MAX: usize = 500_000;
/// A query's syntax tree takes several kilobytes, however short its text is.
pub(crate) const QUERIES_MAX: usize = 10_000;
/// Operators and keywords on one path of the syntax tree, which is dropped recursively.
pub(crate) const CHAIN_MAX: usize = 4_000;
/// Joins that wait for their `ON`. `sqlparser` does not count this recursion.
pub(crate) const OPEN_JOINS_MAX: usize = 4;
/// The parser's recursion, which takes up to 25 KiB a level of a stack of 2 MiB.
pub(crate) const SYNTAX_DEPTH_MAX: usize = 60;
/// The binder's recursion, which continues into views. An expression counts as 1.
pub(crate) const BIND_DEPTH_MAX: usize = 160;
pub(crate) const QUERY_DEPTH: usize = 4;
/// Nodes of expressions, after views, CTEs and other shorthands are expanded.
pub(crate) const SIZE_MAX: usize = 1_000_000;
/// What a relational operator counts toward [`SIZE_MAX`].
pub(crate) const OPERATOR_SIZE: usize = 100;
/// The bytes of a constant that count as one more node.
pub(crate) const NODE_BYTES: usize = 256;
/// Record types inside of each other.
pub(crate) const RECORD_DEPTH_MAX: usize = 16;
pub(crate) const COLUMNS_MAX: usize = 1_664;
pub(crate) const TABLE_COLUMNS_MAX: usize = 1_600;
pub(crate) const JOIN_COLUMNS_MAX: usize = 5_000;
pub(crate) const GROUPING_SETS_MAX: usize = 256;
pub(crate) const PARAMETERS_MAX: usize = 65_535;
/// The hopping windows that one row is in.
pub(crate) const HOPS_MAX: i64 = 10_000;

pub(crate) fn too_many(limit: usize, what: &str) -> Error {
    let message = format!("statement is too complex: it has more than {limit} {what}");
    Error::new(code::STATEMENT_TOO_COMPLEX, message)
}

pub(crate) fn too_deep() -> Error {
    Error::new(code::STATEMENT_TOO_COMPLEX, "statement is too complex: it is nested too deeply")
}
