//! Records the versions of suspected rows that the source task writes during a comparison. A row
//! that changes all the time is right if the target has any of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use connector::debezium::is_unavailable;
use connector::verify::{Projection, Scan, Wanted};
use connector::{Record, SourceRecord, Value};
use parking_lot::Mutex;

const VERSIONS_MAX: usize = 500_000;

#[derive(Debug, Default)]
pub(crate) struct Versions(Mutex<Option<Watch>>);

#[derive(Debug)]
struct Watch {
    topic: Arc<str>,
    scan: Scan,
    /// The hashes of keys and rows; no row for a delete.
    seen: BTreeSet<(u64, Option<u64>)>,
    /// The keys of which a version is not in `seen`.
    uncertain: BTreeSet<u64>,
    /// Whether rows may have been deleted without a record that names their key.
    is_disturbed: bool,
}

/// Ends the recording when it is dropped.
pub(super) struct Watching<'a>(&'a Versions);

impl Drop for Watching<'_> {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}

impl Watching<'_> {
    pub(super) fn has_seen(&self, key: u64, row: Option<u64>) -> bool {
        self.0.0.lock().as_ref().is_some_and(|it| it.seen.contains(&(key, row)))
    }

    pub(super) fn has_seen_all(&self, key: u64) -> bool {
        self.0.0.lock().as_ref().is_some_and(|it| !it.is_disturbed && !it.uncertain.contains(&key))
    }
}

impl Versions {
    pub(super) fn watch(&self, topic: Arc<str>, scan: Scan) -> Watching<'_> {
        let (seen, uncertain) = (BTreeSet::new(), BTreeSet::new());
        *self.0.lock() = Some(Watch { topic, scan, seen, uncertain, is_disturbed: false });
        Watching(self)
    }

    /// Takes the records of a poll, before they are written.
    pub(crate) fn observe(&self, records: &[SourceRecord]) {
        if let Some(watch) = &mut *self.0.lock() {
            for polled in records {
                if polled.rows.is_empty() || polled.record.topic != watch.topic {
                    watch.observe(&polled.record);
                } else {
                    polled.clone().into_each().for_each(|it| watch.observe(&it.record));
                }
            }
        }
    }

    /// Hears that the runtime is about to delete the stale keys of a topic.
    pub(crate) fn sweeps(&self, topic: &str) {
        if let Some(watch) = &mut *self.0.lock() {
            watch.is_disturbed |= *watch.topic == *topic;
        }
    }
}

impl Watch {
    fn observe(&mut self, record: &Record) {
        if record.topic != self.topic {
            return;
        }
        let (Some(key_schema), Value::Struct(key)) = (&record.key.schema, &record.key.value) else {
            self.is_disturbed = true;
            return;
        };
        let (after, schema) = match record.value.field("after") {
            Some((Value::Struct(values), Some(schema))) => (Some(values.as_slice()), schema),
            _ => (None, key_schema),
        };
        let row = Projection::new(&self.scan.columns, key_schema, schema)
            .row(key, after.unwrap_or_default());
        let mut buffer = Vec::new();
        let key = self.scan.hash(&row, true, &mut buffer);
        if !matches!(&self.scan.wanted, Wanted::Rows(keys) if keys.contains(&key)) {
            return;
        }
        if self.seen.len() >= VERSIONS_MAX || row.iter().any(is_unavailable) {
            self.uncertain.insert(key);
        } else {
            self.seen.insert((key, after.map(|_| self.scan.hash(&row, false, &mut buffer))));
        }
    }
}
