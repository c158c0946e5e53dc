//! The definitions of a transaction: `CREATE`, `ALTER`, `DROP` and `COMMENT`.
//!
//! A command in the command topic cannot be taken back, so a definition goes one of two ways:
//!
//! - It is *deferred* (`draft`): planned and checked at its statement, and applied to a copy of the
//!   catalog that only the transaction sees. `commit` runs it.
//! - A new relation or schema destroys nothing. Unless something is deferred already, it is created at
//!   once, so that the transaction can use its topic and its query. A rollback drops it (`creations`).
//!
//! A crash before the commit leaves only such creations, without the transaction's rows. A crash during
//! the commit leaves the first of its commands.

mod commit;
mod creations;
mod draft;
mod script;

pub(crate) use self::commit::{commit, leaves_outcome_open};
use self::creations::Creations;
pub(crate) use self::draft::{Deferred, Draft, uncommitted};
pub(crate) use self::script::run_transaction;
