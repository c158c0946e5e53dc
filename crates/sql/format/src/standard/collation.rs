//! What a change event tells of how its database compares a column.

use connector::Schema;
pub use connector::fidelity::COLLATIONS;
use connector::fidelity::{COLLATION, PgType, TableCollations, enum_labels, pg_collation};
use serde::{Deserialize, Serialize};
use sql_scalar::Type;

use super::SourceTable;

/// Stands for a collation that the events do not name. In MySQL it may ignore letter case.
const UNNAMED: &str = "default_ci";
/// Stands for the order of PostgreSQL's enums, which are plain text outside a copy.
const ENUM: &str = "enum";

/// How `lower`, `upper` and `ILIKE` map letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LetterCase {
    /// Each letter of Unicode to one letter.
    Unicode,
    Ascii,
    /// ICU's root rules, by which `ß` becomes `SS`.
    Icu,
    /// By rules that SQL does not have, such as those of Turkish.
    Unknown,
}

impl LetterCase {
    const SUFFIXES: [(Self, &str); 3] = [
        (Self::Ascii, pg_collation::ASCII_CASE),
        (Self::Icu, pg_collation::ICU_CASE),
        (Self::Unknown, pg_collation::OWN_CASE),
    ];

    /// Splits the name of a collation into that of its order, and its letter case.
    pub fn split(name: &str) -> (&str, Self) {
        let mut suffixes = Self::SUFFIXES.into_iter();
        let found = suffixes.find_map(|(case, suffix)| Some((name.strip_suffix(suffix)?, case)));
        found.unwrap_or_else(|| (name, Self::implied_by(name)))
    }

    /// The inverse of [`Self::split`].
    pub fn join(self, order: &str) -> String {
        let is_own = |(case, _): &(Self, &str)| *case == self && self != Self::implied_by(order);
        let suffix = Self::SUFFIXES.into_iter().find(is_own).map_or("", |(_, suffix)| suffix);
        format!("{order}{suffix}")
    }

    fn implied_by(order: &str) -> Self {
        match order {
            pg_collation::ICU => Self::Icu,
            // MySQL's and MariaDB's.
            _ if order.contains("_turkish_") || order.contains("_tr_") => Self::Unknown,
            _ => Self::Unicode,
        }
    }
}

/// What the events of a table say about its collations outside their schema.
pub struct EventCollations {
    /// As in `source.connector`.
    connector: String,
    is_copy: bool,
    named: Option<TableCollations>,
}

#[derive(Deserialize)]
struct PlainEvent {
    source: PlainSource,
}

#[derive(Deserialize)]
struct PlainSource {
    connector: String,
}

impl EventCollations {
    /// `table` is from the events' schema, if they have one, and `header` is [`COLLATIONS`].
    pub fn new(table: Option<&SourceTable>, event: Option<&[u8]>, header: Option<&[u8]>) -> Self {
        let of_event = || Some(serde_json::from_slice::<PlainEvent>(event?).ok()?.source.connector);
        let connector = table.and_then(|it| it.connector.clone()).or_else(of_event);
        Self {
            connector: connector.unwrap_or_default(),
            is_copy: table.is_some_and(|it| it.definition.is_some()),
            named: header.and_then(|it| serde_json::from_slice(it).ok()),
        }
    }

    /// Whether a column is a `char(n)`, whose trailing spaces do not count.
    pub fn is_padded(&self, column: &str) -> bool {
        self.named.iter().flat_map(|it| &it.padded).any(|it| it.eq_ignore_ascii_case(column))
    }

    fn is_postgres(&self) -> bool {
        self.connector == "postgresql"
    }

    /// Returns the default of the database, for events whose schema does not have it.
    pub fn database(&self) -> Option<String> {
        let unnamed = || LetterCase::Unknown.join(&ColumnCollation::unknown(UNNAMED, true));
        let named = self.named.as_ref().and_then(|it| it.database.clone());
        named.or_else(|| self.is_postgres().then(unnamed))
    }

    /// Adds to what the schema tells of a column that has text.
    pub fn complete(&self, column: &str, collation: &mut ColumnCollation) {
        let Some(named) = &self.named else {
            let may_fold = matches!(self.connector.as_str(), "mysql" | "mariadb" | "sqlserver");
            if may_fold && !self.is_copy {
                collation.name.get_or_insert_with(|| UNNAMED.to_owned());
            }
            return;
        };
        let is_among = |names: &[String]| names.iter().any(|it| it.eq_ignore_ascii_case(column));
        if let Some((name, _)) = named.columns.iter().find(|(_, columns)| is_among(columns)) {
            collation.name = Some(name.clone());
        }
        collation.is_citext |= is_among(&named.citext);
        match (is_among(&named.enums), named.database.is_some()) {
            (true, true) => collation.name = Some(ColumnCollation::unknown(ENUM, true)),
            (true, false) => _ = collation.labels.get_or_insert_default(),
            (false, _) => {}
        }
    }
}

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
    /// sorts by a number, and neither has an enum of events without a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Vec<String>>,
}

impl ColumnCollation {
    /// Returns `None` if the column is like any text of its database.
    pub(super) fn of(column: &Schema, is_mysql: bool) -> Option<Self> {
        let is_set = column.is("io.debezium.data.EnumSet");
        let labels = if is_set { Some(Vec::new()) } else { enum_labels(column) };
        let labels = labels.filter(|_| is_mysql && !has_other_values(column));
        let name = column.parameters.get(COLLATION).cloned();
        let found = ColumnCollation {
            name: name.or_else(|| labels.is_some().then(|| UNNAMED.to_owned())),
            is_citext: has_base_type(column, "citext"),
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
            UNNAMED => "its newest change event names no collation; a copy or a built-in CDC \
                        source does from the table's next change on"
                .to_owned(),
            ENUM => "only a database copy has the order of an enum's labels".to_owned(),
            name => format!("the collation {name} is not supported"),
        }
    }
}

/// Whether a column has this type of PostgreSQL, also in an array or below a domain.
pub(super) fn has_base_type(column: &Schema, name: &str) -> bool {
    fn is_base(of: &PgType, wanted: &str) -> bool {
        match of {
            PgType::Builtin(name, _) | PgType::Extension { name, .. } => name == wanted,
            PgType::Array(inner) | PgType::Domain { base: inner, .. } => is_base(inner, wanted),
            _ => false,
        }
    }
    // Debezium names an array as its element after an underscore, and a domain only by its own name.
    let named = column.parameters.get("__debezium.source.column.type");
    named.is_some_and(|it| it.trim_start_matches('_').eq_ignore_ascii_case(name))
        || PgType::of(column).is_some_and(|it| is_base(&it, name))
}

/// Returns the type of a `char(n)`, or of an array of them, that a schema has as text. It has no
/// length, which a migration may raise; the values are padded already.
pub fn padded(ty: Type) -> Type {
    match ty {
        Type::Text => Type::BPCHAR,
        Type::Array(element) if *element == Type::Text => Type::array(Type::BPCHAR),
        other => other,
    }
}

/// A mask leaves the schema of an enum with other values.
pub(super) fn has_other_values(column: &Schema) -> bool {
    ["masked", "truncateLength"].iter().any(|it| column.parameters.contains_key(*it))
}
