//! Follows the columns of a captured table through its migrations.
//!
//! A relation keeps a [`SourceColumn`] for each column that it has seen in a change event. With it, a
//! reader finds the column in older and newer events: under another name, or as the default with
//! which it was added. What a reader cannot follow is a [schema change](is_schema_change).

use connector::Schema;
use connector::definition::{Definition, Identity, Source};
use serde::{Deserialize, Serialize};
use sql_scalar::{Field, Type};
use sql_types::Value;

use super::schema_read::Conversion;
use super::{find_name, text};
use crate::Error;

const SCHEMA_CHANGE: &str = "the table has changed in the database";
pub(super) const NEW_SCHEMA: &str = "the topic's schema has changed";
const NOT_LOADED: &str = "the value is unknown until the copy has read the table again";

/// A column of a captured table, as a change event has described it. Commands store this.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceColumn {
    /// Its name in the database, if the relation spells it otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// The part of a copy's [`Definition`] that concerns it.
    #[serde(skip_serializing_if = "Option::is_none")]
    definition: Option<String>,
    /// The text of the value that rows have from before it was added.
    #[serde(skip_serializing_if = "Option::is_none")]
    fill: Option<String>,
    /// Its type in the events, if the relation declares one of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    ty: Option<String>,
}

/// Where the rows of one schema have a column.
pub(super) enum Location {
    Field(usize),
    /// This field has the column's name, but a migration has given it that name.
    Namesake(usize),
    /// They are older than the column, and have this value.
    Before(Value),
    /// They lack it, and may be newer than the relation.
    Missing,
    /// They are older than the column's values. A later record of each key has those.
    NotLoaded,
    /// They are newer, and a new type has replaced the column's values.
    Replaced,
}

impl SourceColumn {
    /// Describes a field of a row's schema, which the relation has as `column`.
    pub(super) fn new(
        field: &connector::Field,
        column: &Field,
        of_row: Option<&Definition>,
    ) -> Self {
        let own_part = |whole: &Definition| {
            let lineage = whole.columns.get_key_value(&*field.name);
            let columns =
                lineage.map(|(name, it)| (name.clone(), it.clone())).into_iter().collect();
            Definition { epoch: whole.epoch, version: whole.version, columns }.text()
        };
        let fill = of_row.and_then(|it| it.fill(&field.name));
        let fill =
            fill.and_then(|it| Conversion::new(&field.schema, &column.ty, true).apply(it).ok());
        SourceColumn {
            name: (*field.name != *column.name).then(|| field.name.to_string()),
            definition: of_row.map(own_part),
            fill: fill.filter(|it| !it.is_null()).map(|it| text::show(&it, &column.ty)),
            ty: None,
        }
    }

    /// Returns it for a declared table, whose column may differ from the `inferred` one.
    pub fn declared(&self, inferred: &Field) -> Self {
        SourceColumn {
            name: Some(self.name.clone().unwrap_or_else(|| inferred.name.to_string())),
            ty: Some(inferred.ty.to_string()),
            ..self.clone()
        }
    }

    /// Whether a database copy has described it.
    pub fn is_copied(&self) -> bool {
        self.definition.is_some()
    }

    /// Returns what a rename keeps of the relation's column `name`, unless that is this name.
    pub fn identity(&self, name: &str) -> Option<String> {
        let definition = Definition::parse(self.definition.as_ref()?)?;
        match definition.identity(self.name.as_deref().unwrap_or(name)) {
            Identity::First(first) => (!first.eq_ignore_ascii_case(name)).then_some(first),
            Identity::Added(id) => Some(format!("\0{}.{id}", definition.epoch)),
        }
    }

    /// Whether events have the `found` type in place of the one that the relation has seen.
    pub(super) fn is_retyped(&self, column: &Field, found: &Type, is_inferred: bool) -> bool {
        match &self.ty {
            Some(known) => *known != found.to_string(),
            None => is_inferred && column.ty.without_labels() != *found,
        }
    }

    pub(super) fn locate(
        &self,
        column: &Field,
        row: &Schema,
        of_row: Option<&Definition>,
    ) -> Location {
        let names = || row.fields().iter().map(|it| &*it.name);
        let Some(own) = self.definition.as_deref().and_then(Definition::parse) else {
            // The relation is older than all definitions, so it has the column's first name.
            let first_name = |name: &str| match of_row.map(|it| it.identity(name)) {
                Some(Identity::First(first)) => first,
                _ => String::new(),
            };
            let first_names: Vec<_> = names().map(first_name).collect();
            let found = find_name(first_names.iter().map(String::as_str), &column.name);
            let namesake = || find_name(names(), &column.name).map(Location::Namesake);
            return found.map(Location::Field).or_else(namesake).unwrap_or(Location::Missing);
        };
        let is_older = of_row.is_none_or(|it| it.is_older_than(&own));
        match own.source_of(self.name.as_deref().unwrap_or(column.name.as_str()), of_row, row) {
            Source::Field(at) => Location::Field(at),
            Source::Unknown if is_older => Location::NotLoaded,
            Source::Unknown => Location::Replaced,
            Source::Value(_) if !is_older => Location::Missing,
            // An earlier release writes no definitions, also after a downgrade.
            Source::Value(fill) if fill.is_null() && of_row.is_none() => Location::Missing,
            Source::Value(fill) if fill.is_null() => Location::Before(Value::Null),
            Source::Value(_) => {
                let fill = self.fill.as_ref().and_then(|it| text::parse(it, &column.ty).ok());
                fill.map_or(Location::NotLoaded, Location::Before)
            }
        }
    }
}

/// Whether an error concerns all later records of a topic, and not the one at hand. A reader
/// must stop at it: to leave out each record would delete every row that the database writes again.
pub fn is_schema_change(error: &Error) -> bool {
    matches!(error, Error::Invalid(message) if message.starts_with(SCHEMA_CHANGE) || message.starts_with(NEW_SCHEMA))
}

/// Whether a record is sound, but a later one of its key has the value of a column.
pub fn is_not_loaded(error: &Error) -> bool {
    matches!(error, Error::Invalid(message) if message.ends_with(NOT_LOADED))
}

pub(super) fn not_loaded(column: &str) -> Error {
    Error::invalid(NOT_LOADED).inside(column)
}

pub(super) fn dropped(column: &str) -> Error {
    Error::Invalid(format!("{SCHEMA_CHANGE}: column \"{column}\" was dropped or renamed"))
}

pub(super) fn retyped(column: &str) -> Error {
    Error::Invalid(format!("{SCHEMA_CHANGE}: column \"{column}\" has another type"))
}
