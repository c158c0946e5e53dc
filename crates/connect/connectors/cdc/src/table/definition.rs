//! Puts a copied table's definition into the schema of its rows.

use std::sync::Arc;

use connector::definition::{DEFINITION, Definition, Lineage};
use connector::{Kind, Schema};

use super::Table;
use crate::options::Options;

impl Table {
    /// Takes a definition under the names of the source's columns. It says no more than the rows do:
    /// nothing of an excluded column, and the masked value of a masked one.
    pub(crate) fn defined(self, options: &Options, definition: Option<Definition>) -> Self {
        let Some(mut definition) = definition else { return self };
        let field_name = |name: &str| options.field_names.field_name(name);
        let mut lineages = std::mem::take(&mut definition.columns);
        for (place, column) in self.columns.iter().enumerate() {
            let Some(mut lineage) = lineages.remove(&column.name) else { continue };
            lineage.was = lineage.was.map(|it| field_name(&it));
            // Targets drop their rows for a new key.
            lineage.loading &= self.key.as_ref().is_none_or(|key| !key.places.contains(&place));
            let mask = self.masks.iter().find(|it| it.0 == place);
            if let Some((fill, (_, mask))) = lineage.fill.as_mut().zip(mask) {
                mask.apply(&mut fill.0);
            }
            if !self.excluded.contains(&place) && lineage != Lineage::default() {
                definition.columns.insert(field_name(&column.name), lineage);
            }
        }
        self.with_row_parameter(DEFINITION, definition.text())
    }

    pub(super) fn with_row_parameter(mut self, name: &str, value: String) -> Self {
        let Some((_, after)) = self.envelope.field("after") else { return self };
        let row = Arc::new(Schema::clone(&after.schema).parameter(name, value));
        if let Kind::Struct(fields) = &mut Arc::make_mut(&mut self.envelope).kind {
            let rows = fields.iter_mut().filter(|it| matches!(&*it.name, "before" | "after"));
            rows.for_each(|it| it.schema = Arc::clone(&row));
        }
        self
    }
}
