//! How far an initial snapshot is, so that it resumes after a restart.
//!
//! The remaining rows are then read as they are at that time. Streaming starts at the position of the
//! first attempt, so every change since follows as an event.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use aws_lc_rs::digest;
use connector::Settings;
use serde_json::{Value as Json, json};

/// The key in offsets. Debezium neither writes nor minds it.
pub(crate) const OFFSET: &str = "snapshot_progress";
/// The rows between two marks, which a restart may read again.
const MARK_INTERVAL: u64 = 1_000;
const LOG_INTERVAL: u64 = 1_000_000;

pub(crate) fn fingerprint(of: &Json) -> String {
    hex::encode(&digest::digest(&digest::SHA256, of.to_string().as_bytes()).as_ref()[..4])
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
            "ottla.marks",
            "producer.override.",
            "schema.history.internal.",
            "snapshot.max.threads",
        ];
        !prefixes.iter().any(|it| name.starts_with(it)) && !name.ends_with("basic.auth.user.info")
    };
    let settings: Vec<_> = settings.values().iter().filter(|(name, _)| has_effect(name)).collect();
    fingerprint(&json!(settings))
}

/// A table that was begun and is not complete.
#[derive(Debug, Default)]
struct OpenTable {
    /// Names the order in which the table is read, if a read can resume within it.
    order: Option<String>,
    /// The key of a row that was written, in that order. Empty at the start of the table.
    after: Vec<String>,
    rows: u64,
}

/// Tables are known by their index. One below `begun` is complete unless it is in `open`.
#[derive(Debug)]
pub(crate) struct Progress {
    /// Of the settings and the tables; `None` for a snapshot that cannot resume.
    fingerprint: Option<String>,
    pub(crate) tables: Vec<String>,
    begun: usize,
    open: BTreeMap<usize, OpenTable>,
    /// The tables that no connection has taken yet.
    waiting: VecDeque<usize>,
}

/// Tells whether the row with this number, from 1, is stored with its key.
pub(crate) fn is_marked(row: u64) -> bool {
    row == 1 || row.is_multiple_of(MARK_INTERVAL)
}

impl Progress {
    pub(crate) fn without_marks(tables: Vec<String>) -> Self {
        let waiting = (0..tables.len()).collect();
        Progress { fingerprint: None, tables, begun: 0, open: BTreeMap::new(), waiting }
    }

    /// Continues from a mark, if it is of the same settings and tables.
    pub(crate) fn resume(mark: Option<&str>, settings: &str, tables: Vec<String>) -> Self {
        let fingerprint = Some(fingerprint(&json!([settings, tables])));
        let start = Progress { fingerprint, ..Progress::without_marks(tables) };
        let Some(mark) = mark else { return start };
        let Some((begun, open)) = start.parse(mark) else {
            tracing::warn!("the snapshot starts again, since its settings or tables have changed");
            return start;
        };
        let waiting: VecDeque<_> = open.keys().copied().chain(begun..start.tables.len()).collect();
        tracing::info!(
            "resuming the snapshot: {} of {} tables remain",
            waiting.len(),
            start.tables.len()
        );
        Progress { begun, open, waiting, ..start }
    }

    fn parse(&self, mark: &str) -> Option<(usize, BTreeMap<usize, OpenTable>)> {
        let mark: Json = serde_json::from_str(mark).ok()?;
        let mut open = BTreeMap::new();
        for entry in mark["reading"].as_array()? {
            let table = OpenTable {
                order: entry["order"].as_str().map(str::to_owned),
                after: serde_json::from_value(entry["after"].clone()).ok()?,
                rows: entry["rows"].as_u64()?,
            };
            open.insert(self.tables.iter().position(|name| entry["table"] == *name)?, table);
        }
        let begun = usize::try_from(mark["tables_done"].as_u64()?).ok()?.checked_add(open.len())?;
        (mark["fingerprint"].as_str() == self.fingerprint.as_deref()).then_some((begun, open))
    }

    pub(crate) fn is_at_start(&self) -> bool {
        self.begun == 0
    }

    /// Returns whether a table is read after the key of an earlier attempt.
    pub(crate) fn is_resumed(&self, table: usize) -> bool {
        self.open.get(&table).is_some_and(|open| !open.after.is_empty())
    }

    pub(crate) fn is_at_last_table(&self) -> bool {
        self.waiting.is_empty() && self.open.len() == 1
    }

    pub(crate) fn waiting_tables(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn take_table(&mut self) -> Option<usize> {
        let table = self.waiting.pop_front()?;
        self.begun = self.begun.max(table + 1);
        self.open.entry(table).or_default();
        Some(table)
    }

    /// Returns the key after which a table is read in this order: empty unless a mark has the same order.
    pub(crate) fn resume_key(&mut self, table: usize, order: Option<String>) -> Vec<String> {
        let open = self.open.entry(table).or_default();
        if order.is_none() || order != open.order {
            *open = OpenTable { order, ..OpenTable::default() };
        }
        open.after.clone()
    }

    /// Counts a row as written. For one with a key it returns a mark, to be stored with that row.
    pub(crate) fn written(&mut self, table: usize, key: Option<Vec<String>>) -> Option<Arc<str>> {
        let open = self.open.get_mut(&table)?;
        open.rows += 1;
        if open.rows.is_multiple_of(LOG_INTERVAL) {
            let (name, count) = (&self.tables[table], self.tables.len());
            tracing::info!(
                "snapshot: {} rows of {name}, table {} of {count}",
                open.rows,
                table + 1
            );
        }
        open.after = key?;
        let reading = self.open.iter().map(|(table, OpenTable { order, after, rows })| {
            json!({"table": self.tables[*table], "rows": rows, "order": order, "after": after})
        });
        let mark = json!({"tables": self.tables.len(), "tables_done": self.begun - self.open.len(),
            "reading": reading.collect::<Vec<_>>(), "fingerprint": self.fingerprint.as_ref()?});
        Some(mark.to_string().into())
    }

    /// Notes that all rows of a table were written.
    pub(crate) fn complete(&mut self, table: usize) {
        self.open.remove(&table);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tables(names: &str) -> Vec<String> {
        names.split(' ').map(str::to_owned).collect()
    }

    /// Lists the tables that remain, each with the key after which it is read.
    fn remaining(mut progress: Progress, order: &str) -> String {
        let mut found = Vec::new();
        while let Some(table) = progress.take_table() {
            let key = progress.resume_key(table, Some(order.into())).concat();
            found.push(format!("{}{key}", progress.tables[table]));
        }
        found.join(" ")
    }

    /// Three connections: `a` has no row yet, `b` is complete, and `c` is at key 7.
    fn mark() -> Option<Arc<str>> {
        let mut progress = Progress::resume(None, "s", tables("a b c d"));
        assert_eq!([(); 3].map(|()| progress.take_table()), [0, 1, 2].map(Some));
        progress.complete(1);
        progress.resume_key(2, Some("id".into()));
        progress.written(2, Some(vec!["7".into()]))
    }

    #[test]
    fn a_mark_holds_only_for_the_same_settings_tables_and_order() {
        let resumed =
            |settings, names| Progress::resume(mark().as_deref(), settings, tables(names));
        assert_eq!(remaining(resumed("s", "a b c d"), "id"), "a c7 d");
        assert_eq!(remaining(resumed("s", "a b c d"), "name"), "a c d");
        assert_eq!(remaining(resumed("t", "a b c d"), "id"), "a b c d");
        assert_eq!(remaining(resumed("s", "a aa b c d"), "id"), "a aa b c d");
    }

    #[test]
    fn an_attempt_with_fewer_connections_keeps_the_keys_of_waiting_tables() {
        let mut second = Progress::resume(mark().as_deref(), "s", tables("a b c d"));
        assert_eq!(second.take_table(), Some(0));
        second.resume_key(0, Some("id".into()));
        let mark = second.written(0, Some(vec!["3".into()]));
        assert_eq!(
            remaining(Progress::resume(mark.as_deref(), "s", tables("a b c d")), "id"),
            "a3 c7 d"
        );
    }
}
