//! Warns of the rows that a sink has written with Debezium's placeholder for an unchanged TOAST value.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use connector::debezium::{self, Envelope};
use connector::{Distortion, Errors, Refused, SinkRecord, Value};

use crate::change::{Action, Change};
use crate::row_key::key_text;
use crate::settings::InsertMode;
use crate::table::TableName;

/// With as many rows that have a placeholder, a table keeps its warning.
const INCOMPLETE_ROWS_MAX: usize = 10_000;

/// The rows that were inserted with a placeholder.
pub(crate) struct IncompleteRows {
    insert: InsertMode,
    errors: Arc<dyn Errors>,
    keys: HashMap<TableName, HashSet<String>>,
}

impl IncompleteRows {
    pub(crate) fn new(insert: InsertMode, errors: Arc<dyn Errors>) -> Self {
        IncompleteRows { insert, errors, keys: HashMap::new() }
    }

    /// Warns if a change with a placeholder is known to insert its row, as after a change of its key.
    pub(crate) fn check(&mut self, record: &SinkRecord, change: &Change) {
        let table = &change.shape.table;
        let operation = Envelope::by_schema(&record.record.value).and_then(Envelope::operation);
        if self.insert == InsertMode::Insert || operation == Some(debezium::Operation::Create) {
            let text = format!(
                "a new row of table {table} has a placeholder instead of an unchanged TOAST value; \
                 set converge.enabled=true in the source, and take a new snapshot"
            );
            self.errors.count(Distortion::ToastPlaceholder, &table.to_string(), &text);
            let keys = self.keys.entry(table.clone()).or_default();
            if keys.len() < INCOMPLETE_ROWS_MAX {
                keys.insert(key_text(&change.values[..change.shape.keys]));
            }
        }
    }

    /// Ends that warning once its rows are deleted or replaced. Even `converge.enabled` leaves a
    /// placeholder in a row whose delete follows.
    pub(crate) fn forget(&mut self, change: &Change) {
        let shape = &change.shape;
        let Some(keys) = self.keys.get_mut(&shape.table) else { return };
        if change.action == Action::Truncate {
            keys.clear();
        } else if shape.keys > 0 && keys.len() < INCOMPLETE_ROWS_MAX {
            keys.remove(&key_text(&change.values[..shape.keys]));
        }
        if keys.is_empty() {
            self.keys.remove(&shape.table);
            self.errors.clear_warning(&Distortion::ToastPlaceholder.key(&shape.table.to_string()));
        }
    }
}

/// Adds the remedy to the error for a row that has Debezium's placeholder for a TOAST value.
pub(crate) fn explained(reason: String, row: &[Value]) -> Refused {
    const PLACEHOLDER: &str = debezium::UNAVAILABLE;
    let is_in_row = row.iter().filter_map(Value::as_text).any(|text| text.contains(PLACEHOLDER));
    if !is_in_row && !reason.contains(PLACEHOLDER) {
        return Refused(reason);
    }
    Refused(format!(
        "{reason}; the record has {PLACEHOLDER} for an unchanged TOAST value, and skipping it loses \
         the update; to prevent this, run ALTER TABLE … REPLICA IDENTITY FULL on the source table"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_toast_placeholder_names_the_remedy() {
        let reason = |text: &str| explained("invalid JSON".to_owned(), &[Value::text(text)]).0;
        assert!(reason("__debezium_unavailable_value").contains("REPLICA IDENTITY FULL"));
        assert_eq!(reason("{"), "invalid JSON");
    }
}
