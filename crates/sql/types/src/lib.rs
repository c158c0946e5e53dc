//! The types and values of streaming SQL, and their text forms.

pub mod binary;
mod double;
pub mod time;
mod types;
mod value;

pub use connector::{Decimal, Rounding};
pub use double::write_double;
pub use smol_str::SmolStr;
pub use types::{Field, PRECISION_MAX, SqlType};
pub use value::Value;
