//! What the server says about a session and about the relations that its user may see.

use sql_scalar::Type;

#[derive(Clone, Debug, Default)]
pub struct Session {
    pub user: String,
    pub database: String,
    /// The process ID of `BackendKeyData`.
    pub backend_pid: i32,
    /// The names and values of `SHOW ALL`. `version()` reads `server_version`.
    pub settings: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    /// A table, a stream or a topic.
    Table,
    View,
    MaterializedView,
}

/// A relation of the schema `public`.
#[derive(Clone, Debug)]
pub struct Relation {
    /// The name in PostgreSQL's dialect, without quotes.
    pub name: String,
    pub kind: RelationKind,
    /// The columns of `SELECT *`.
    pub columns: Vec<Column>,
    /// Positions in `columns`. A table's key is its primary key, a view's a unique index.
    pub key: Vec<usize>,
    /// Without an owner, the relation appears as the session user's.
    pub owner: Option<String>,
    /// The query of a view.
    pub definition: Option<String>,
    /// The expressions of a table's `CHECK` constraints, each after the constraint's name.
    pub checks: Vec<(String, String)>,
    pub comment: Option<String>,
    pub may_read: bool,
    pub may_write: bool,
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub ty: Type,
    pub not_null: bool,
    /// The text of the `DEFAULT` expression.
    pub default: Option<String>,
}

/// A user-defined function.
#[derive(Clone, Debug)]
pub struct Routine {
    pub name: String,
    pub arguments: Vec<Type>,
    pub result: Type,
}

/// The objects of the schema `public` that a user may see.
#[derive(Clone, Debug, Default)]
pub struct Objects {
    pub relations: Vec<Relation>,
    pub routines: Vec<Routine>,
}
