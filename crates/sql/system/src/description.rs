//! What the server says about a session and about the relations that its user may see.

use std::collections::BTreeMap;
use std::sync::Arc;

use budget::Reservation;
use sql_scalar::{Type, Value};

#[derive(Clone, Debug, Default)]
pub struct Session {
    pub user: String,
    pub database: String,
    /// The process ID of `BackendKeyData`.
    pub backend_pid: i32,
    /// The names and values of `SHOW ALL`. `version()` reads `server_version`.
    pub settings: Vec<(String, String)>,
    /// By name.
    pub temporary: BTreeMap<String, Arc<TemporaryTable>>,
}

/// The result of a query, which only its session sees.
#[derive(Debug)]
pub struct TemporaryTable {
    pub columns: Vec<(String, Type)>,
    pub rows: Vec<Vec<Value>>,
    /// The topic config that encrypts the source of its rows.
    pub encryption: Option<(String, String)>,
    /// What its rows take of the memory pool.
    pub memory: Reservation,
}

impl Session {
    /// Finds a temporary table by the parts of a dotted name.
    pub fn temporary_table(&self, parts: &[String]) -> Option<&Arc<TemporaryTable>> {
        match parts {
            [name] => self.temporary.get(name),
            [schema, name] if schema == "pg_temp" => self.temporary.get(name),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RelationKind {
    /// A table, a stream or a topic.
    #[default]
    Table,
    View,
    MaterializedView,
}

#[derive(Clone, Debug, Default)]
pub struct Relation {
    /// The name in PostgreSQL's dialect, without quotes.
    pub name: String,
    /// Unless that is `public`. `name` then begins with it and a dot.
    pub schema: Option<String>,
    /// Whether its name alone refers to it, although it is not in `public`.
    pub is_on_search_path: bool,
    pub kind: RelationKind,
    /// The columns of `SELECT *`.
    pub columns: Vec<Column>,
    /// Positions in `columns`. A table's key is its primary key, a view's a unique index.
    pub key: Vec<usize>,
    /// Those of `CREATE INDEX`.
    pub indexes: Vec<Index>,
    /// The names of the relations in the query of a view.
    pub uses: Vec<String>,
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
    pub comment: Option<String>,
}

impl Column {
    pub fn new(name: &str, ty: Type) -> Self {
        Column { name: name.to_owned(), ty, not_null: false, default: None, comment: None }
    }
}

#[derive(Clone, Debug)]
pub struct Index {
    pub name: String,
    /// Positions in [`Relation::columns`].
    pub columns: Vec<usize>,
    pub is_unique: bool,
}

/// A schema that a user has created.
#[derive(Clone, Debug)]
pub struct Namespace {
    pub name: String,
    pub comment: Option<String>,
}

/// A user-defined function.
#[derive(Clone, Debug)]
pub struct Routine {
    pub name: String,
    pub arguments: Vec<Type>,
    pub result: Type,
}

/// The objects that a user may see.
#[derive(Clone, Debug, Default)]
pub struct Objects {
    /// Those beside the session's.
    pub databases: Vec<String>,
    pub schemas: Vec<Namespace>,
    pub relations: Vec<Relation>,
    pub routines: Vec<Routine>,
}
