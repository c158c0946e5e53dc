//! How to read the text of a command in standard SQL.

use serde::{Deserialize, Serialize};
use sql_binder::Dialect;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Syntax {
    pub(crate) dialect: StoredDialect,
    /// The session's time zone.
    pub(crate) zone: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StoredDialect {
    Postgres,
    Ksql,
}

impl From<Dialect> for StoredDialect {
    fn from(dialect: Dialect) -> Self {
        match dialect {
            Dialect::Postgres => Self::Postgres,
            Dialect::Ksql => Self::Ksql,
        }
    }
}

impl From<StoredDialect> for Dialect {
    fn from(dialect: StoredDialect) -> Self {
        match dialect {
            StoredDialect::Postgres => Self::Postgres,
            StoredDialect::Ksql => Self::Ksql,
        }
    }
}
