//! What tells that a relation has changed since a view was planned.

use schema::framing::{Frame, Part, SchemaId};
use sql_format::standard::Codec;

use super::Shape;
use crate::error::Result;
use crate::planner::Context;
use crate::{Source, undeclared};

/// Returns the highest ID among the latest schema of a topic's values and those of its sample.
pub(super) fn newest_schema(
    context: &Context<'_>,
    topic: &str,
    codec: Codec,
) -> Result<Option<i32>> {
    let facts = &context.facts;
    if codec.kind.schema_type().is_none() || codec.form.is_envelope() || !facts.has_registry() {
        return Ok(None);
    }
    let mut newest = facts.subject(&Part::Value.subject(topic))?.map(|it| it.id);
    let mut ids = Vec::new();
    for (bytes, header) in undeclared::samples(context, topic, Part::Value)? {
        if let Some(SchemaId::Id(id @ 1..)) = Frame::read(bytes, header).map(|it| it.id) {
            ids.push(id);
        }
    }
    // A bad record can seem to name a schema, so only one that exists counts.
    if let Some(id) = ids.into_iter().max().filter(|id| Some(*id) > newest)
        && facts.schema(id)?.is_some()
    {
        newest = Some(id);
    }
    Ok(newest)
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
