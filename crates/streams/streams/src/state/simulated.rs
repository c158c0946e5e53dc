//! A database in memory, which stands in for fjall in simulations: fjall has its own files and
//! threads.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::database::{Batch, Database, Entries, FixedEntries, Table};
use crate::StreamsError;

#[derive(Default)]
pub(super) struct SimulatedDatabase {
    tables: Mutex<BTreeMap<String, Arc<dyn Table>>>,
    instances: Mutex<BTreeMap<String, String>>,
}

#[derive(Default)]
struct SimulatedTable {
    entries: Mutex<BTreeMap<Bytes, Bytes>>,
    checkpoint: Mutex<Option<Bytes>>,
}

impl Database for SimulatedDatabase {
    fn table(&self, name: &str) -> Result<Option<Arc<dyn Table>>, StreamsError> {
        Ok(self.tables.lock().get(name).cloned())
    }

    fn create_table(&self, name: &str) -> Result<Arc<dyn Table>, StreamsError> {
        let table: Arc<dyn Table> = Arc::new(SimulatedTable::default());
        self.tables.lock().insert(name.to_owned(), Arc::clone(&table));
        Ok(table)
    }

    fn delete_table(&self, name: &str) -> Result<(), StreamsError> {
        self.tables.lock().remove(name);
        Ok(())
    }

    fn table_names(&self) -> Result<Vec<String>, StreamsError> {
        Ok(self.tables.lock().keys().cloned().collect())
    }

    fn read_instance(&self, application_id: &str) -> Option<String> {
        self.instances.lock().get(application_id).cloned()
    }

    fn write_instance(&self, application_id: &str, note: Option<&str>) -> Result<(), StreamsError> {
        let mut instances = self.instances.lock();
        match note {
            Some(note) => instances.insert(application_id.to_owned(), note.to_owned()),
            None => instances.remove(application_id),
        };
        Ok(())
    }
}

impl Table for SimulatedTable {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StreamsError> {
        Ok(self.entries.lock().get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], reverse: bool) -> Entries<'_> {
        let entries = self.entries.lock();
        let range = entries.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let mut found: Vec<_> =
            range.map(|(key, value)| Ok((key.clone(), value.clone()))).collect();
        if reverse {
            found.reverse();
        }
        Box::new(found.into_iter())
    }

    fn entries(&self) -> FixedEntries {
        Box::new(self.entries.lock().clone().into_iter().map(Ok))
    }

    fn checkpoint(&self) -> Result<Option<Bytes>, StreamsError> {
        Ok(self.checkpoint.lock().clone())
    }

    fn write(&self, batch: Batch<'_, '_>) -> Result<(), StreamsError> {
        let mut entries = self.entries.lock();
        for (key, value) in batch.changes {
            match value {
                Some(value) => {
                    entries.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))
                }
                None => entries.remove(key),
            };
        }
        *self.checkpoint.lock() = Some(batch.checkpoint);
        Ok(())
    }

    fn expire(&self, floor: &Bytes) -> Result<(), StreamsError> {
        self.entries.lock().retain(|key, _| key >= floor);
        Ok(())
    }

    fn approximate_len(&self) -> u64 {
        self.entries.lock().len() as u64
    }

    fn disk_bytes(&self) -> u64 {
        self.entries.lock().iter().map(|(key, value)| (key.len() + value.len()) as u64).sum()
    }
}
