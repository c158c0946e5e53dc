//! How the database of a copied table, or of a view's inputs, compares the texts of a relation.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_format::standard::ColumnCollation;

use super::Defined;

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

impl Defined {
    /// Gives the columns of a view the collations of its query.
    pub(crate) fn collate(&mut self, collations: &Collations) {
        if let Some(shape) = &mut self.source.shape {
            Arc::make_mut(shape).observed.collations.clone_from(collations);
        }
    }
}
