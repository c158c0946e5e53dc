//! What tells that a relation has changed since a query was planned.

use std::collections::BTreeSet;

use parking_lot::RwLock;
use schema::framing::{Frame, SchemaId};
use sql_format::standard::{Form, RelationFields, is_schema_change};
use sql_format::{Error as ReadError, Schemas};
use sql_scalar::{Field, Type};

use super::{Shape, standard_type};
use crate::Source;
use crate::names::to_standard;

const ACCEPTED_MAX: usize = 1_000;

/// Rejects the values whose schema has dropped a field that a query reads.
pub(crate) struct SchemaCheck {
    topic: String,
    fields: RelationFields,
    accepted: RwLock<BTreeSet<SchemaId>>,
}

impl SchemaCheck {
    /// `columns` are those of the source's values, and `wanted` is as they are. Returns `None` if the
    /// values name no schemas, are change events, or have only the schemas that the catalog gives them.
    pub(crate) fn new(source: &Source, columns: &[Field], wanted: &[bool]) -> Option<Self> {
        let shape = Shape::of(source);
        let (kind, form) = match shape.codecs {
            Some([_, codec]) => (codec.kind, codec.form),
            None if source.value.is_wrapped() => (source.value.format.kind, Form::Record),
            None => (source.value.format.kind, Form::Bare),
        };
        if kind.schema_type().is_none()
            || form.is_envelope()
            || shape.own_format().is_some()
            || shape.unframed.is_some()
            || !wanted.contains(&true)
        {
            return None;
        }
        let mut fields = RelationFields::default();
        match columns {
            [only] if form == Form::Bare => {
                let Type::Record(parts) = &only.ty else { return None };
                parts.iter().for_each(|it| fields.add(it, true));
            }
            _ => columns.iter().zip(wanted).for_each(|(it, is_wanted)| fields.add(it, *is_wanted)),
        }
        Some(Self { topic: source.topic.clone(), fields, accepted: RwLock::default() })
    }

    /// As [`Self::new`], for the value fields that ksqlDB's language sees.
    pub(crate) fn in_ksql(source: &Source, wanted: &[bool]) -> Option<Self> {
        let fields = source.value.fields.iter();
        let columns = fields.map(|it| Field::new(to_standard(&it.name), standard_type(&it.ty)));
        Self::new(source, &Vec::from_iter(columns), wanted)
    }

    /// `header` is the record's `__value_schema_id`.
    pub(crate) fn check(
        &self,
        value: &[u8],
        header: Option<&[u8]>,
        schemas: &dyn Schemas,
    ) -> Result<(), ReadError> {
        let Some(id) = Frame::read(value, header).map(|it| it.id) else { return Ok(()) };
        if self.accepted.read().contains(&id) {
            return Ok(());
        }
        match self.fields.check(&self.topic, id, schemas) {
            // The registry lacks the schema, which the decoder reports if it needs that.
            Err(error @ ReadError::Invalid(_)) if !is_schema_change(&error) => return Ok(()),
            result => result?,
        }
        let mut accepted = self.accepted.write();
        if accepted.len() >= ACCEPTED_MAX {
            accepted.clear();
        }
        accepted.insert(id);
        Ok(())
    }
}

impl Source {
    /// Returns a text that is equal for two relations if these columns get the same values in both,
    /// and compare alike.
    pub fn signature(&self, columns: &[usize]) -> String {
        let shape = Shape::of(self);
        let describe = |at: &usize| {
            let column = &shape.columns[*at];
            let lineage = shape.observed.source_columns.get(&column.name);
            let identity = lineage.and_then(|it| it.identity(&column.name));
            let collation = shape.observed.collations.columns.get(&column.name);
            format!(
                "{:?} {:#} {:?} {identity:?} {collation:?}",
                column.name, column.ty, column.place
            )
        };
        let read: Vec<_> = columns.iter().map(describe).collect();
        let key: Vec<_> = shape.key.iter().flatten().map(describe).collect();
        let is_append_only = shape.is_append_only();
        let collation = &shape.observed.collations.default;
        format!("{} {:?} {is_append_only} {collation:?} {key:?} {read:?}", self.topic, shape.codecs)
    }
}
