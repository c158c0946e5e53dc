//! What the catalog keeps of a table or view of standard SQL. These types are stored in commands.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use sql_binder::{Dialect, Identities, RelationKind, View};

use crate::command::StoredDialect;
use crate::names::to_dialect;
use crate::statement::Outcome;

/// A table and a materialized view are also a [`crate::Source`] of the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declaration {
    /// Its name in the catalog, and in ksqlDB's dialect.
    pub name: String,
    /// Its name in PostgreSQL's dialect.
    pub standard_name: String,
    pub statement: String,
    /// The topics that its query read when it was defined, also through other views.
    pub topics: Vec<String>,
    /// For a plain view, the columns that it reads of each of them. Older servers did not store it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub read_columns: BTreeMap<String, Vec<String>>,
    pub(crate) kind: Kind,
    pub(crate) query: Option<ViewQuery>,
    /// The catalog's names of the relations in its query.
    pub(crate) uses: Vec<String>,
    /// Those of `topics` that are read without a declaration.
    pub(crate) undeclared: BTreeSet<String>,
    /// The name of the primary key's constraint.
    pub(crate) key_name: Option<String>,
    /// Its statement created its topic, so DROP deletes that.
    pub owns_topic: bool,
    /// Which topic of that name it is. Older servers did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<super::TopicOrigin>,
    /// The subjects that its statement created.
    pub(crate) subjects: Vec<String>,
    /// By column. Its own comment has the empty name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) comments: BTreeMap<String, String>,
    /// For each serial column, the highest number that a server has reserved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub serials: BTreeMap<String, i64>,
    /// The `standard_name` that it was created with, if it was renamed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_name: Option<String>,
    /// See [`View::renamed`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) renamed: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replacement: Option<Box<super::Replacement>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) indexes: Vec<Index>,
}

/// A secondary index, in the schema of its relation. Its names are those of PostgreSQL's dialect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
    /// If set, the columns include the relation's key, which enforces it.
    pub(crate) is_unique: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    #[default]
    Table,
    View,
    MaterializedView,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ViewQuery {
    pub(crate) text: String,
    pub(crate) dialect: StoredDialect,
    /// The names of its columns in that dialect.
    pub(crate) names: Vec<String>,
    /// Their names and types in PostgreSQL's.
    pub(crate) columns: Vec<(String, String)>,
    /// See [`View::inputs`].
    pub(crate) inputs: Vec<(String, Vec<String>)>,
    /// See [`View::identities`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) identities: BTreeMap<String, Identities>,
    /// See [`View::revision`]. Older servers did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<u32>,
}

impl Declaration {
    /// Returns words such as `materialized view`.
    pub fn noun(&self) -> String {
        self.kind.to_string()
    }

    pub(crate) fn columns(&self) -> &[(String, String)] {
        self.query.as_ref().map_or(&[], |query| &query.columns)
    }

    /// Whether two views have the same text over the same relations, and the same columns.
    pub(crate) fn has_query_of(&self, other: &Self) -> bool {
        let Some((own, theirs)) = self.query.as_ref().zip(other.query.as_ref()) else {
            return false;
        };
        own.text == theirs.text
            && own.dialect == theirs.dialect
            && own.columns == theirs.columns
            && self.uses == other.uses
            && self.topics == other.topics
    }

    /// Returns its query for a statement in the dialect `reader`.
    pub(crate) fn view(&self, reader: Dialect) -> Option<View> {
        let ViewQuery { text, dialect, names, columns, inputs, identities, revision } =
            self.query.clone()?;
        let dialect = Dialect::from(dialect);
        let folded = columns.iter().map(|(name, _)| to_dialect(name, reader));
        let columns = if dialect == reader { names } else { folded.collect() };
        let renamed = self.renamed.clone().into_iter().collect();
        Some(View {
            text,
            dialect,
            columns,
            inputs,
            identities,
            renamed,
            revision: revision.unwrap_or(0),
        })
    }

    /// Returns it without the texts that its readers do not need.
    pub(crate) fn brief(&self) -> Self {
        let query = self.query.clone().filter(|_| self.kind == Kind::View);
        Declaration {
            statement: String::new(),
            comments: BTreeMap::new(),
            query,
            replacement: None,
            ..self.clone()
        }
    }
}

impl Kind {
    /// Returns an outcome without effects, whose message is PostgreSQL's command tag.
    pub(crate) fn outcome(self, name: &str, action: &str) -> Outcome {
        let noun = if self == Kind::View { "view" } else { "table" };
        let message = format!("{action} {self}").to_uppercase();
        Outcome::new(format!("{noun}/`{name}`/{action}"), message, Vec::new())
    }
}

impl From<RelationKind> for Kind {
    fn from(kind: RelationKind) -> Self {
        match kind {
            RelationKind::Table => Kind::Table,
            RelationKind::View => Kind::View,
            RelationKind::MaterializedView => Kind::MaterializedView,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Table => "table",
            Kind::View => "view",
            Kind::MaterializedView => "materialized view",
        })
    }
}
