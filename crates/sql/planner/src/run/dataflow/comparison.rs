//! Compares the rows in a view's changelog with the records in its topic, for a share of the keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_dataflow::{Changelog, Logged};

use super::{Dataflow, Ledger};
use crate::{InputRecord, PersistentQuery, RunError};

/// The memory of an entry besides its bytes.
const ENTRY_BYTES: usize = 128;

/// A key, and a value unless it is a tombstone.
type Record = (Vec<u8>, Option<Vec<u8>>);

pub struct Comparison {
    view: Arc<Dataflow>,
    /// Its keys are those whose hash, divided by the second number, leaves the first.
    share: (i64, i64),
    changelogs: BTreeMap<i32, Changelog>,
    /// By partition and key in the store. One without a value could not be read.
    stored: BTreeMap<(i32, Vec<u8>), Record>,
    /// The hashes of the topic's values, by key.
    written: BTreeMap<Vec<u8>, i64>,
    /// Its memory.
    pub bytes: usize,
}

impl Comparison {
    /// Returns `None` unless the query maintains a view with keys.
    pub fn new(query: &PersistentQuery, share: (i64, i64)) -> Option<Self> {
        let view = Arc::clone(query.dataflow().filter(|it| it.plan.is_keyed())?);
        let (changelogs, stored, written) = Default::default();
        Some(Self { view, share, changelogs, stored, written, bytes: 0 })
    }

    fn has(&self, key: &[u8]) -> bool {
        Ledger::hash(key).rem_euclid(self.share.1) == self.share.0
    }

    /// Takes the next record of the changelog.
    pub fn add_stored(&mut self, record: &InputRecord) {
        let (at, encoder) = (record.key.as_deref().unwrap_or_default(), &self.view.encoder);
        let changelog = self.changelogs.entry(record.partition).or_default();
        let new = match changelog.read(at, record.value.as_deref()) {
            Ok(Logged::Other) => return,
            Ok(Logged::Row(None)) => None,
            Ok(Logged::Row(Some(row))) => match encoder.key(&row) {
                Ok(Some(key)) => self.has(&key).then(|| (key, encoder.value(&row).ok())),
                _ => Some(Record::default()),
            },
            Err(_) => Some(Record::default()),
        };
        let size = |(key, value): &Record| {
            ENTRY_BYTES + at.len() + key.len() + value.as_ref().map_or(0, Vec::len)
        };
        let place = (record.partition, at.to_vec());
        self.bytes += new.as_ref().map_or(0, size);
        self.bytes -= self.stored.remove(&place).as_ref().map_or(0, size);
        self.stored.extend(new.map(|new| (place, new)));
    }

    /// Takes the next record of the view's topic.
    pub fn add_written(&mut self, record: &InputRecord) {
        let Some(key) = record.key.as_deref().filter(|key| self.has(key)) else { return };
        if self.written.remove(key).is_some() {
            self.bytes -= ENTRY_BYTES + key.len();
        }
        if let Some(value) = &record.value {
            self.written.insert(key.to_vec(), Ledger::hash(value));
            self.bytes += ENTRY_BYTES + key.len();
        }
    }

    /// Returns the records that give the topic the changelog's rows.
    ///
    /// # Errors
    /// A stored row is corrupt.
    pub fn repairs(mut self) -> Result<Vec<Record>, RunError> {
        let mut repairs = Vec::new();
        for (key, value) in self.stored.into_values() {
            let value =
                value.ok_or_else(|| RunError("the state of the view is corrupt".to_owned()))?;
            if self.written.remove(&key) != Some(Ledger::hash(&value)) {
                repairs.push((key, Some(value)));
            }
        }
        repairs.extend(self.written.into_keys().map(|key| (key, None)));
        Ok(repairs)
    }
}
