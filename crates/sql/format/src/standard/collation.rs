//! What the schema of a change event tells of how its database compares a column.

use connector::Schema;
use connector::fidelity::{COLLATION, enum_labels, pg_collation};
use serde::{Deserialize, Serialize};

/// What a copy of MySQL has for a collation that ignores letter case, if it does not know which.
const UNNAMED: &str = "default_ci";

/// Commands store this.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ColumnCollation {
    /// `None` for the default of the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether its values are compared in lower case.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_citext: bool,
    /// For an enum of MySQL, the labels in the order of `ORDER BY`. A `SET` has none, since it
    /// sorts by a number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Vec<String>>,
}

impl ColumnCollation {
    /// Returns `None` if the column is like any text of its database.
    pub(super) fn of(column: &Schema, is_mysql_copy: bool) -> Option<Self> {
        let is_set = column.is("io.debezium.data.EnumSet");
        let labels = if is_set { Some(Vec::new()) } else { enum_labels(column) };
        let labels = labels.filter(|_| is_mysql_copy && !has_other_values(column));
        let name = column.parameters.get(COLLATION).cloned();
        let source_type = column.parameters.get("__debezium.source.column.type");
        let found = ColumnCollation {
            name: name.or_else(|| labels.is_some().then(|| UNNAMED.to_owned())),
            is_citext: source_type.is_some_and(|it| it == "CITEXT"),
            labels,
        };
        (found != Self::default()).then_some(found)
    }

    /// Whether only identical texts are equal in a collation whose order is unknown.
    pub fn is_deterministic(name: &str) -> bool {
        name.starts_with(pg_collation::DETERMINISTIC)
    }

    /// Names a collation whose order is unknown.
    pub fn unknown(description: &str, is_deterministic: bool) -> String {
        let prefix = if is_deterministic { pg_collation::DETERMINISTIC } else { "" };
        format!("{prefix}{description}")
    }

    /// Says why a collation is unknown.
    pub fn explain(name: &str) -> String {
        match name.strip_prefix(pg_collation::DETERMINISTIC).unwrap_or(name) {
            UNNAMED => "the copy tells its collation only with the table's next change".to_owned(),
            name => format!("the collation {name} is not supported"),
        }
    }
}

/// A mask leaves the schema of an enum with other values.
pub(super) fn has_other_values(column: &Schema) -> bool {
    ["masked", "truncateLength"].iter().any(|it| column.parameters.contains_key(*it))
}
