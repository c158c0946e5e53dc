//! The delete of a key also deletes its earlier records in the errors table, which maintenance then
//! erases. This is committed before the main table, so that a crash only repeats it.

use std::collections::{BTreeMap, BTreeSet};

use client_core::Record;
use iceberg::{Commit, Value};
use twox_hash::XxHash3_64;

use super::replay::{RowsByFile, removal};
use crate::error::Error;
use crate::rows::{RecordId, Rows};
use crate::table::Table;

/// What a delete needs besides its key.
const DELETE_BYTES: usize = 96;
/// An errors table with more keys is scanned for each commit that has deletes.
const HASHES_MAX: usize = 1 << 16;

#[derive(Default)]
pub(super) struct DeletedKeys {
    /// The batch's last delete of each serialized key.
    deletes: BTreeMap<Vec<u8>, RecordId>,
    /// The hashes of all keys in the errors table, if they are known.
    rejected: Option<BTreeSet<u64>>,
}

impl DeletedKeys {
    /// Returns the bytes of memory that it takes.
    pub(super) fn add(&mut self, partition: i32, record: &Record) -> usize {
        let Some(key) = &record.key else { return 0 };
        let id = RecordId::of(partition, record);
        let last = self.deletes.entry(key.to_vec()).or_insert(id);
        if id.is_after(*last) {
            *last = id;
        }
        DELETE_BYTES + key.len()
    }

    pub(super) fn clear(&mut self) {
        self.deletes.clear();
    }

    pub(super) fn note_rejected(&mut self, record: &Record) {
        if let Some(key) = &record.key {
            remember(&mut self.rejected, key);
        }
    }

    pub(super) async fn apply(&mut self, errors: &mut Table) -> Result<(), Error> {
        let known = self.rejected.as_ref();
        if !self
            .deletes
            .keys()
            .any(|key| known.is_none_or(|it| it.contains(&XxHash3_64::oneshot(key))))
        {
            return Ok(());
        }
        let (mut found, mut kept) = (RowsByFile::new(), Some(BTreeSet::new()));
        {
            let mut rows = Rows::new(errors, &["_kafka.key"])?;
            while let Some(row) = rows.next().await? {
                let Value::Bytes(key) = &row.values[0] else { continue };
                let key: &[u8] = key;
                if self.deletes.get(key).is_some_and(|it| it.is_after(row.id)) {
                    found.entry(row.file).or_default().insert(row.position);
                } else {
                    remember(&mut kept, key);
                }
            }
        }
        if !found.is_empty() {
            if errors.metadata.next_row_id.is_some() {
                return Err(Error::Stop("format version 3 has no position deletes".to_owned()));
            }
            let mut changes = removal(errors, &found).await?;
            errors.commit_files(Commit::new(&errors.metadata), &mut changes).await?;
        }
        self.rejected = kept;
        Ok(())
    }
}

fn remember(hashes: &mut Option<BTreeSet<u64>>, key: &[u8]) {
    hashes.take_if(|it| it.len() >= HASHES_MAX);
    if let Some(hashes) = hashes {
        hashes.insert(XxHash3_64::oneshot(key));
    }
}
