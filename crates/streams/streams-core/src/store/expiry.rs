//! The index by time through which entries with a TTL, and old versions, are found and deleted.
//!
//! For a TTL, a key is indexed when it appears and not on every update. When its index entry comes
//! due, the key is either expired or indexed again under its current timestamp.

use bytes::Bytes;

use super::{INDEX, Key, StateStore, Stored, concat};
use crate::bytes_reader::i64_at;
use crate::error::Result;

impl StateStore {
    pub(super) fn index(&mut self, key: &[u8], timestamp: i64) -> Result<()> {
        let timestamp = timestamp.max(0);
        self.next_expiry = self.next_expiry.min(timestamp);
        self.storage.put(&concat(&[&[INDEX], &timestamp.to_be_bytes(), key]), Bytes::new())
    }

    /// Removes the earliest index entry if it is not after `time`, and returns it.
    pub(super) fn pop_indexed(&mut self, time: i64) -> Result<Option<(Key, i64)>> {
        if self.next_expiry > time || self.next_expiry == i64::MAX {
            return Ok(None);
        }
        let (from, mut first) = (concat(&[&[INDEX], &self.next_expiry.to_be_bytes()]), Vec::new());
        self.storage.scan(&from, &[INDEX + 1], false, 1, &mut first)?;
        self.next_expiry = first.first().map_or(i64::MAX, |(entry, _)| i64_at(entry, 1));
        let Some((entry, _)) = first.pop().filter(|_| self.next_expiry <= time) else {
            return Ok(None);
        };
        self.storage.delete(&entry)?;
        Ok(Some((Key::from(entry.get(9..).unwrap_or_default()), self.next_expiry)))
    }

    /// To be called before `value` is written.
    pub(super) fn index_for_ttl(&mut self, key: &[u8], value: Option<&Stored>) -> Result<()> {
        let (Some(_), Some(value)) = (self.descriptor.definition.ttl, value) else { return Ok(()) };
        if self.get(key)?.is_none_or(|old| value.timestamp() < old.timestamp()) {
            self.index(key, value.timestamp())?;
        }
        Ok(())
    }

    /// The next entry whose TTL has passed at `stream_time`. The caller deletes it.
    pub(crate) fn next_expired(&mut self, stream_time: i64) -> Result<Option<(Key, Stored)>> {
        let Some(ttl) = self.descriptor.definition.ttl else { return Ok(None) };
        let limit = stream_time.saturating_sub(ttl);
        while let Some((key, _)) = self.pop_indexed(limit)? {
            match self.get(&key)? {
                Some(value) if value.timestamp() <= limit => return Ok(Some((key, value))),
                Some(value) => self.index(&key, value.timestamp())?,
                None => {}
            }
        }
        Ok(None)
    }
}
