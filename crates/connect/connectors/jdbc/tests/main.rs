//! The JDBC source and sink on SQLite.

mod source;
mod sqlite;
