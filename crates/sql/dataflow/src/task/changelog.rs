//! Reads the rows of a view from the changelog of a store of its last stage.

use sql_scalar::Result;

use crate::store::MemoryStore;
use crate::{Row, Store, keys};

/// What a record of the changelog does.
pub enum Logged {
    /// It sets the published row of its key, or removes that.
    Row(Option<Row>),
    Other,
}

/// For one partition. It keeps only the pieces of large entries.
#[derive(Default)]
pub struct Changelog(MemoryStore);

impl Changelog {
    /// Compaction may have removed the pieces of an entry that a later record replaces, so an error
    /// counts only if it is the last result of its key.
    pub fn read(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<Logged> {
        if key.starts_with(keys::PIECES) {
            self.0.put(key, value)?;
        } else if key.starts_with(keys::RESULTS) {
            let mut rows = Vec::new();
            self.0.put(key, value)?;
            let scanned = super::scan(&mut self.0, &[], &mut rows);
            self.0.put(key, None)?;
            return scanned.map(|_| Logged::Row(rows.pop()));
        }
        Ok(Logged::Other)
    }
}
