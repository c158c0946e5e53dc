//! How far an initial snapshot is, so that it resumes after a restart.
//!
//! The remaining rows are then read as they are at that time. Streaming starts at the position of the
//! first attempt, so every change since follows as an event.

use std::sync::Arc;

use aws_lc_rs::digest;
use connector::Settings;
use serde_json::{Value as Json, json};

/// The key in offsets. Debezium neither writes nor minds it.
pub(crate) const OFFSET: &str = "snapshot_progress";
/// The rows between two marks, which a restart may read again.
const MARK_INTERVAL: u64 = 1_000;
const LOG_INTERVAL: u64 = 1_000_000;

fn fingerprint(of: &Json) -> String {
    crate::modes::hex(&digest::digest(&digest::SHA256, of.to_string().as_bytes()).as_ref()[..4])
}

/// Stands for the settings that may change the records. After such a change, a snapshot starts again.
pub(crate) fn settings_fingerprint(settings: &Settings) -> String {
    let has_effect = |name: &str| {
        let prefixes = [
            "database.password",
            "database.server.id",
            "database.ssl",
            "errors.",
            "max.",
            "producer.override.",
            "schema.history.internal.",
        ];
        !prefixes.iter().any(|it| name.starts_with(it)) && !name.ends_with("basic.auth.user.info")
    };
    let settings: Vec<_> = settings.values().iter().filter(|(name, _)| has_effect(name)).collect();
    fingerprint(&json!(settings))
}

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Of the settings and the tables.
    fingerprint: String,
    tables: Vec<String>,
    /// The index of the table that is being read.
    pub(crate) table: usize,
    /// Names the order in which that table is read, if a read can resume within it.
    order: Option<String>,
    /// The last row that was written, in that order. Empty at the start of a table.
    pub(crate) after: Vec<String>,
    rows: u64,
}

impl Progress {
    /// Continues from a mark, if it is of the same settings and tables.
    pub(crate) fn resume(mark: Option<&str>, settings: &str, tables: Vec<String>) -> Self {
        let start = Progress {
            fingerprint: fingerprint(&json!([settings, tables])),
            tables,
            ..Progress::default()
        };
        let Some(mark) = mark.and_then(|mark| serde_json::from_str::<Json>(mark).ok()) else {
            return start;
        };
        let table = start.tables.iter().position(|name| mark["table"] == *name);
        let Some(table) = table.filter(|_| mark["fingerprint"] == start.fingerprint) else {
            tracing::warn!("the snapshot starts again, since its settings or tables have changed");
            return start;
        };
        tracing::info!("resuming the snapshot in table {}", mark["table"]);
        Progress {
            table,
            order: mark["order"].as_str().map(str::to_owned),
            after: serde_json::from_value(mark["after"].clone()).unwrap_or_default(),
            rows: mark["rows"].as_u64().unwrap_or_default(),
            ..start
        }
    }

    /// Starts reading a table. `after` stays if the mark is within it, and the order is the same.
    pub(crate) fn begin(&mut self, table: usize, order: Option<String>) {
        if table != self.table || order.is_none() || order != self.order {
            (self.table, self.order, self.after, self.rows) = (table, order, Vec::new(), 0);
        }
    }

    /// Counts a row. Now and then it returns a mark, to be stored with that row.
    pub(crate) fn mark(&mut self, key: impl FnOnce() -> Vec<String>) -> Option<Arc<str>> {
        let (name, count) = (self.tables.get(self.table)?, self.tables.len());
        self.rows += 1;
        if self.rows.is_multiple_of(LOG_INTERVAL) {
            tracing::info!(
                "snapshot: {} rows of {name}, table {} of {count}",
                self.rows,
                self.table + 1
            );
        }
        (self.rows == 1 || self.rows.is_multiple_of(MARK_INTERVAL)).then(|| {
let mark = json!({"table": name, "rows": self.rows, "tables_done": self.table, "tables": count,
                "fingerprint": self.fingerprint, "order": self.order, "after": key()});
mark.to_string().into()
})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_holds_only_for_the_same_settings_tables_and_order() {
        let tables = |names: &str| names.split(' ').map(str::to_owned).collect();
        let mut first = Progress::resume(None, "s", tables("a b"));
        first.begin(1, Some("id".into()));
        let mark = first.mark(|| vec!["7".into()]);
        let resumed = |settings, names, order: &str| {
            let mut progress = Progress::resume(mark.as_deref(), settings, tables(names));
            progress.begin(progress.table, Some(order.into()));
            (progress.table, progress.after.len())
        };
        assert_eq!(resumed("s", "a b", "id"), (1, 1));
        assert_eq!(resumed("s", "a b", "name"), (1, 0));
        assert_eq!(resumed("t", "a b", "id"), (0, 0));
        assert_eq!(resumed("s", "a aa b", "id"), (0, 0));
    }
}
