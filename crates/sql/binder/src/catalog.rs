//! What the binder asks of the catalog.

use std::collections::BTreeMap;
use std::fmt;

use sql_algebra::Relation;
use sql_scalar::{Error, Scalar, SetCall, Type};
use sql_types::Value;

use crate::Dialect;

/// Looks up names. An error ends the binding and is returned with its code and message.
pub trait Resolver {
    /// `dialect` is that of the text with the name, which may be a view's. `None` becomes 42P01.
    fn relation(&self, name: &Name, dialect: Dialect) -> Result<Option<Source>, Error>;

    /// A temporary table of the session. It comes before other relations, but views do not see it.
    fn temporary(&self, _name: &Name) -> Option<Source> {
        None
    }

    /// Calls an outside function, whose name comes without its schema. `None` leaves the call to
    /// `sql_scalar`.
    fn function(&self, _name: &str, _args: &[Scalar], _: Dialect) -> Result<Option<Call>, Error> {
        Ok(None)
    }

    /// Rejects a call of an outside function in a condition, if a constant fails it for every row.
    fn check_constants(&self, _name: &str, _args: &[Scalar]) -> Result<(), Error> {
        Ok(())
    }

    /// Whether the statement has state from a release with other results of `to_char`, and of equal
    /// keys in grouping sets. It is asked only for those.
    fn keeps_old_results(&self) -> bool {
        false
    }

    /// Whether expressions get their [`sql_scalar::CollationMark`]s.
    fn marks_collations(&self) -> bool {
        false
    }
}

/// A resolved call, with its arguments coerced.
pub enum Call {
    Scalar(Scalar),
    Set(SetCall),
}

/// The one or more parts of a dotted name, without quotes and with their case folded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Name(pub Vec<String>);

/// Quotes any name, since this parser has keywords that PostgreSQL lacks.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

impl Name {
    pub fn quoted(&self) -> String {
        self.0.iter().map(|part| quoted(part)).collect::<Vec<_>>().join(".")
    }

    pub fn last(&self) -> &str {
        self.0.last().map_or("", String::as_str)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join("."))
    }
}

pub enum Source {
    /// A table, topic, stream or materialized view.
    Table(Table),
    View(View),
    /// Constant rows, as those of a system catalog.
    Rows {
        columns: Vec<(String, Type)>,
        rows: Vec<Vec<Value>>,
    },
}

/// Columns are given by their positions in `relation`.
#[derive(Clone, Debug)]
pub struct Table {
    pub relation: Relation,
    /// Columns that `*` leaves out. They cannot be written, and are null in new rows.
    pub hidden: Vec<usize>,
    /// The texts of [`Column::default`].
    pub defaults: Vec<(usize, String)>,
    pub checks: Vec<Check>,
    /// For `ON CONFLICT ON CONSTRAINT`. `None` stands for `<table>_pkey`.
    pub primary_key_name: Option<String>,
    pub identities: Identities,
}

impl Table {
    pub fn new(relation: Relation) -> Self {
        Self {
            relation,
            hidden: vec![],
            defaults: vec![],
            checks: vec![],
            primary_key_name: None,
            identities: Identities::new(),
        }
    }
}

/// By name, what the columns of a captured table keep when its database renames them. The identity of
/// any other column is its name.
pub type Identities = BTreeMap<String, String>;

/// What has to be stored of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// The query after `AS`.
    pub text: String,
    pub dialect: Dialect,
    /// The names of its columns.
    pub columns: Vec<String>,
    /// Each relation in `text`, with the columns that it had then. The view does not see columns
    /// that were added later, so `*` keeps its meaning and no name becomes ambiguous.
    pub inputs: Vec<(String, Vec<String>)>,
    /// By relation, the identities that those columns had.
    pub identities: BTreeMap<String, Identities>,
    /// Those of them that were renamed since, with their present names.
    pub renamed: Vec<(String, String)>,
    /// The rules by which it is bound. A correction that changes plans applies only from a new
    /// revision on, so stored views keep the layout of their state.
    pub revision: u32,
}

/// The definition of a column.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    pub name: String,
    pub ty: Type,
    pub not_null: bool,
    /// An expression in PostgreSQL's dialect, for [`crate::bind_default`].
    pub default: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    pub name: String,
    /// A condition in PostgreSQL's dialect.
    pub text: String,
}
