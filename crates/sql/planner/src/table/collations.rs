//! How the database of a captured table, or of a view's inputs, compares the texts of a relation.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_format::standard::{COLLATIONS, ColumnCollation, EventCollations, Inference, padded};
use sql_scalar::Type;

use super::{Defined, Shape};
use crate::error::Result;
use crate::planner::Context;

/// Commands store this. Without it, texts compare by code point.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Collations {
    /// That of the database, which also applies to texts that a statement computes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) default: Option<String>,
    /// By name, the columns that differ from it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) columns: BTreeMap<String, ColumnCollation>,
}

impl Collations {
    pub(crate) fn is_empty(&self) -> bool {
        self.default.is_none() && self.columns.is_empty()
    }
}

/// An enum of PostgreSQL has its own order, and a `name` that of code points.
pub(crate) fn has_text(ty: &Type) -> bool {
    matches!(ty, Type::Text | Type::Varchar(_) | Type::Bpchar(_))
        || ty.element().is_some_and(has_text)
        || ty.fields().iter().any(|it| has_text(&it.ty))
}

fn newest_event(
    context: &Context<'_>,
    topic: &str,
    found: Option<&Inference>,
) -> Result<EventCollations> {
    let newest = context.facts.sample(topic)?.iter().rfind(|it| it.value.is_some());
    let header = newest.and_then(|it| it.headers.iter().rfind(|(name, _)| name == COLLATIONS));
    Ok(EventCollations::new(
        found.and_then(|it| it.table.as_ref()),
        newest.and_then(|it| it.value.as_deref()),
        header.and_then(|(_, value)| value.as_deref()),
    ))
}

impl Shape {
    /// Gives the type `char` to the inferred columns that the newest event calls padded.
    pub(super) fn observe_padding(&mut self, context: &Context<'_>, topic: &str) -> Result<()> {
        let event = newest_event(context, topic, None)?;
        for column in &mut self.columns {
            if event.is_padded(&column.name) {
                column.ty = padded(column.ty.clone());
            }
        }
        Ok(())
    }

    /// Adds the collations that the schema of the topic's events, `found`, lacks. Where the events name
    /// none, these columns get an unknown one.
    pub(super) fn complete_collations(
        &mut self,
        context: &Context<'_>,
        topic: &str,
        found: Option<&Inference>,
        names: &[String],
    ) -> Result<()> {
        let events = newest_event(context, topic, found)?;
        let collations = &mut self.observed.collations;
        collations.default = collations.default.take().or_else(|| events.database());
        for column in self.columns.iter().filter(|it| has_text(&it.ty) && names.contains(&it.name))
        {
            let mut own = collations.columns.remove(&column.name).unwrap_or_default();
            events.complete(&column.name, &mut own);
            if own != ColumnCollation::default() {
                collations.columns.insert(column.name.clone(), own);
            }
        }
        Ok(())
    }
}

impl Defined {
    /// Gives the columns of a view the collations of its query.
    pub(crate) fn collate(&mut self, collations: &Collations) {
        if let Some(shape) = &mut self.source.shape {
            Arc::make_mut(shape).observed.collations.clone_from(collations);
        }
    }
}
