//! The store of an ad hoc query or a subscription: a map in memory, over runs once it has spilled.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use sql_scalar::Result;

use super::Disk;
use super::merge::Runs;
use super::run::Purpose;
use crate::Store;

/// The memory of an entry beside its bytes.
const ENTRY_BYTES: usize = 80;
/// The entries in one slice of a compaction.
const SLICE_ENTRIES: usize = 2_048;

/// A value is kept with one more byte, so that an empty one can stand for a deletion.
#[derive(Default)]
pub(crate) struct SpillStore {
    newest: BTreeMap<Box<[u8]>, Box<[u8]>>,
    /// The memory that [`Self::spill`] would free.
    pub(crate) gathered_bytes: usize,
    runs: Option<Box<Runs>>,
}

fn unless_deleted(kept: &[u8]) -> Option<Bytes> {
    kept.get(1..).map(Bytes::copy_from_slice)
}

impl SpillStore {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.gathered_bytes + self.runs.as_ref().map_or(0, |runs| runs.memory_bytes())
    }

    pub(crate) fn buffer_bytes(&self) -> usize {
        self.runs.as_ref().map_or(0, |runs| runs.buffer_bytes())
    }

    pub(crate) fn spill(&mut self, disk: &Arc<dyn Disk>) -> Result<()> {
        let runs =
            self.runs.get_or_insert_with(|| Box::new(Runs::new(Arc::clone(disk), Purpose::Store)));
        let mut run = runs.writer()?;
        for (key, value) in std::mem::take(&mut self.newest) {
            run.put(&key, &value)?;
        }
        self.gathered_bytes = 0;
        runs.add(run)
    }

    /// Does a slice of a compaction. Returns false if none is due.
    pub(crate) fn compact(&mut self) -> Result<bool> {
        self.runs.as_mut().map_or(Ok(false), |runs| runs.compact(SLICE_ENTRIES))
    }
}

impl Store for SpillStore {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        if let Some(kept) = self.newest.get(key) {
            return Ok(unless_deleted(kept));
        }
        for run in self.runs.iter().flat_map(|runs| runs.all.iter().rev()) {
            if let Some(kept) = run.get(key)? {
                return Ok(unless_deleted(&kept));
            }
        }
        Ok(None)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let size = |kept: &[u8]| ENTRY_BYTES + key.len() + kept.len();
        let old = if value.is_none() && self.runs.is_none() {
            self.newest.remove(key)
        } else {
            let kept = value.map(|value| [&[0_u8][..], value].concat()).unwrap_or_default();
            self.gathered_bytes += size(&kept);
            self.newest.insert(key.into(), kept.into())
        };
        self.gathered_bytes -= old.as_deref().map_or(0, size);
        Ok(())
    }

    fn scan(
        &mut self,
        range: (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let mut own =
            self.newest.range::<[u8], _>((Bound::Included(range.0), Bound::Excluded(range.1)));
        let mut own =
            std::iter::from_fn(|| if reverse { own.next_back() } else { own.next() }).peekable();
        let mut spilled =
            self.runs.as_ref().map(|runs| runs.merge(Some(range), reverse)).transpose()?;
        let mut entries = Vec::new();
        while entries.len() < limit {
            let newer = own.peek().map(|entry| &entry.0[..]);
            let is_due =
                |key: &[u8]| newer.is_none_or(|it| if reverse { key >= it } else { key <= it });
            if let Some(spilled) = &mut spilled
                && spilled.peek().is_some_and(is_due)
                && let Some((key, kept)) = spilled.next_newest()?
            {
                if newer != Some(&key[..]) {
                    entries.extend(unless_deleted(&kept).map(|value| (key, value)));
                }
                continue;
            }
            let Some((key, kept)) = own.next() else { break };
            entries.extend(unless_deleted(kept).map(|value| (Bytes::copy_from_slice(key), value)));
        }
        Ok(entries)
    }
}
