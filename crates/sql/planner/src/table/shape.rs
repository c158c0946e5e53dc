//! The columns of a relation as standard SQL sees them, and where its records hold them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sql_format::FormatKind;
use sql_format::standard::{Codec, Convention, EpochUnit, Form, OtherMembers, SourceColumn};
use sql_scalar::{Field, Type};

use super::Collations;
use crate::Source;

/// Commands store this.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shape {
    /// The declared columns come first, in their order.
    pub columns: Vec<Attribute>,
    /// With an empty key it has at most one row.
    pub key: Option<Vec<usize>>,
    /// The names and conditions of its CHECK constraints.
    pub checks: Vec<(String, String)>,
    /// Of the key and of the value. `None` for ksqlDB's streams and tables, which have their own.
    pub(super) codecs: Option<[Codec; 2]>,
    #[serde(default, skip_serializing_if = "Observed::is_nothing")]
    pub observed: Observed,
    /// The option of that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) timestamp_unit: Option<EpochUnit>,
    /// The ID of the schema for binary values that name none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unframed: Option<i32>,
    /// The name of a column, and the delay in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) watermark: Option<(String, i64)>,
}

/// What a topic was like when its columns were inferred or declared.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Observed {
    /// It holds a table, and its first records had been deleted.
    pub lacks_start: bool,
    /// Change events with a later timestamp have all the columns, unless the database has lost one.
    pub(super) columns_at_ms: Option<i64>,
    /// It has the change events of a table without a key, whose updates and deletes are applied.
    pub(super) counts_copies: bool,
    /// As `columns_at_ms`, for single columns of a declared table or of events without a schema.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) required_after_ms: BTreeMap<String, i64>,
    /// By name, the columns of which change events have told more than that and their type.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) source_columns: BTreeMap<String, SourceColumn>,
    #[serde(skip_serializing_if = "Collations::is_empty")]
    pub(crate) collations: Collations,
    /// Its columns are those of a sample of plain JSON, and the statement takes them with `*`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) wants_all_members: bool,
}

impl Observed {
    fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Attribute {
    pub name: String,
    #[serde(flatten, serialize_with = "write_type", deserialize_with = "read_type")]
    pub ty: Type,
    /// `*` leaves it out.
    pub is_hidden: bool,
    pub not_null: bool,
    /// An expression in PostgreSQL's dialect.
    pub default: Option<String>,
    pub(crate) place: Place,
}

/// The part of a record that holds a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Place {
    /// A column of [`Shape::key`] is in the key too.
    Value,
    Key,
    /// A header column of ksqlDB's, or if it is hidden, all headers as `jsonb`.
    Header,
    Timestamp,
    TimestampMillis,
    Partition,
    Offset,
}

impl Attribute {
    /// Whether it is the generated key of a table without a primary key.
    pub fn is_row_id(&self) -> bool {
        self.is_hidden && self.default.is_some()
    }

    pub fn new(name: impl Into<String>, ty: Type) -> Self {
        Attribute {
            name: name.into(),
            ty,
            is_hidden: false,
            not_null: false,
            default: None,
            place: Place::Value,
        }
    }
}

impl Shape {
    pub(super) fn new(columns: Vec<Attribute>) -> Self {
        Shape {
            columns,
            key: None,
            checks: Vec::new(),
            codecs: None,
            timestamp_unit: None,
            observed: Observed::default(),
            unframed: None,
            watermark: None,
        }
    }

    pub fn of(source: &Source) -> Arc<Shape> {
        source.shape.clone().unwrap_or_else(|| Arc::new(super::ksql::shape(source)))
    }

    /// Whether its records are the change events of a database.
    pub fn is_captured(&self) -> bool {
        self.codecs.is_some_and(|[_, value]| value.form.is_envelope())
    }

    /// Whether its columns are known to be those of a database copy's table.
    pub fn is_copied(&self) -> bool {
        self.observed.source_columns.values().any(SourceColumn::is_copied)
    }

    /// Whether its columns were inferred from change events.
    pub(crate) fn is_inferred(&self) -> bool {
        self.observed.columns_at_ms.is_some()
    }

    /// Whether a record with this timestamp is later than the events that its columns were inferred from.
    pub(crate) fn follows_inference(&self, timestamp: i64) -> bool {
        self.observed.columns_at_ms.is_some_and(|at_ms| timestamp > at_ms)
    }

    /// The format of its values, if standard SQL has chosen how its records hold the rows.
    pub fn own_format(&self) -> Option<FormatKind> {
        let [_, value] = self.codecs?;
        (value.convention == Convention::Own).then_some(value.kind)
    }

    pub(crate) fn is_append_only(&self) -> bool {
        self.key.is_none() && !self.observed.counts_copies
    }

    /// Returns the columns of the value, if they were inferred from samples of plain JSON.
    pub(crate) fn guessed_columns(&self) -> Option<Vec<usize>> {
        let plain =
            Codec { kind: FormatKind::Json, form: Form::Record, convention: Convention::Plain };
        let visible = self.columns_in(Place::Value).into_iter();
        let visible = visible.filter(|at| !self.columns[*at].is_hidden);
        // A declared table has no ROWTIME.
        (self.codecs?[1] == plain && !self.columns_in(Place::TimestampMillis).is_empty())
            .then(|| visible.collect())
    }

    /// Returns the hidden column with the members that are not among [`Self::guessed_columns`].
    pub(crate) fn rest_column(&self) -> Option<usize> {
        self.guessed_columns()?;
        self.columns.iter().position(|it| it.place == Place::Value && it.is_hidden)
    }

    pub(super) fn other_members(&self) -> OtherMembers {
        let rest = self.rest_column();
        let field = self.columns_in(Place::Value).iter().position(|at| Some(*at) == rest);
        OtherMembers { field, are_wanted: self.observed.wants_all_members }
    }

    /// Appends a hidden column. Its name gets more underscores while another column has it.
    pub(super) fn add_hidden(&mut self, name: &str, ty: Type, place: Place) {
        let mut name = name.to_owned();
        while self.columns.iter().any(|column| column.name == name) {
            name.insert(0, '_');
        }
        self.columns.push(Attribute { is_hidden: true, place, ..Attribute::new(name, ty) });
    }

    pub(super) fn add_metadata(&mut self) {
        self.add_hidden("_timestamp", Type::TIMESTAMPTZ, Place::Timestamp);
        self.add_hidden("_partition", Type::Int4, Place::Partition);
        self.add_hidden("_offset", Type::Int8, Place::Offset);
    }

    /// Adds ksqlDB's pseudocolumns. ROWTIME is left out if it is not the record's timestamp.
    pub(super) fn add_pseudocolumns(&mut self, has_record_time: bool) {
        if has_record_time {
            self.add_hidden("rowtime", Type::Int8, Place::TimestampMillis);
        }
        self.add_hidden("rowpartition", Type::Int4, Place::Partition);
        self.add_hidden("rowoffset", Type::Int8, Place::Offset);
    }

    /// Returns the positions of the columns with these names, if it has them all.
    pub(crate) fn positions(&self, names: &[String]) -> Option<Vec<usize>> {
        names.iter().map(|name| self.columns.iter().position(|it| it.name == *name)).collect()
    }

    pub(super) fn columns_in(&self, place: Place) -> Vec<usize> {
        (0..self.columns.len()).filter(|at| self.columns[*at].place == place).collect()
    }

    /// Returns the columns in a record's key, which an append-only relation can have too.
    pub(super) fn record_key(&self) -> Vec<usize> {
        self.key.clone().unwrap_or_else(|| self.columns_in(Place::Key))
    }

    pub(super) fn fields(&self, columns: &[usize]) -> Vec<Field> {
        let columns = columns.iter().map(|at| &self.columns[*at]);
        columns.map(|column| Field::new(&*column.name, column.ty.clone())).collect()
    }

    /// Returns bytes that are equal for the values of two keys if SQL calls those equal.
    pub fn identity<'a>(&self, key: impl IntoIterator<Item = &'a sql_types::Value>) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (value, at) in key.into_iter().zip(self.key.iter().flatten()) {
            sql_scalar::sort_key(value, &self.columns[*at].ty, false, false, &mut bytes);
        }
        bytes
    }
}

#[derive(Serialize, Deserialize)]
struct StoredType {
    ty: String,
    /// The same with the labels of its enums, which older servers cannot parse.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    labeled_ty: Option<String>,
}

fn write_type<S: Serializer>(ty: &Type, serializer: S) -> Result<S::Ok, S::Error> {
    let plain = ty.to_string();
    let labeled_ty = Some(format!("{ty:#}")).filter(|it| *it != plain);
    StoredType { ty: plain, labeled_ty }.serialize(serializer)
}

fn read_type<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Type, D::Error> {
    let StoredType { ty, labeled_ty } = StoredType::deserialize(deserializer)?;
    labeled_ty.unwrap_or(ty).parse().map_err(serde::de::Error::custom)
}
