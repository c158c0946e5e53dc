//! The syntax tree. A name is upper-cased unless it was quoted, and has lost its quotes.

mod expression;
mod query;
mod statement;

pub use expression::*;
pub use query::*;
pub use statement::*;

pub type Name = sql_types::SmolStr;
