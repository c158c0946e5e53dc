//! The typed view of a key-value store.

use std::marker::PhantomData;

use bytes::Bytes;

use super::{Cursor, DATA, StateStore, StoreKind, Stored, concat};
use crate::error::Result;
use crate::object::AnyData;
use crate::record::RecordContext;
use crate::{Data, Timestamped};

/// A map whose entries have timestamps, ordered by serialized key.
///
/// Writes fail in interactive queries, and on global stores outside their own processor.
pub struct KeyValueStore<'a, K, V> {
    store: &'a mut StateStore,
    context: Option<&'a RecordContext>,
    types: PhantomData<fn(K, V)>,
}

impl StateStore {
    /// A read-only view. Fails if the store has another kind or other types.
    pub fn key_value<K: Data, V: Data>(&mut self) -> Result<KeyValueStore<'_, K, V>> {
        KeyValueStore::new(self, None)
    }

    fn range(
        &mut self,
        from: Option<&AnyData>,
        to: Option<&AnyData>,
        reverse: bool,
    ) -> Result<Cursor> {
        let from = from.map_or_else(|| Ok(concat(&[&[DATA]])), |k| self.encode_key(&[DATA], k))?;
        let to = match to {
            Some(key) => concat(&[&self.encode_key(&[DATA], key)?, &[0]]),
            None => concat(&[&[DATA + 1]]),
        };
        Ok(Cursor::new(from, to, reverse))
    }
}

impl<'a, K: Data, V: Data> KeyValueStore<'a, K, V> {
    pub(crate) fn new(
        store: &'a mut StateStore,
        context: Option<&'a RecordContext>,
    ) -> Result<Self> {
        store.view::<K, V>(store.descriptor.kind == StoreKind::KeyValue, "key-value")?;
        Ok(Self { store, context, types: PhantomData })
    }

    /// The value of a key, if it has one.
    pub fn get(&mut self, key: &K) -> Result<Option<V>> {
        Ok(self.get_timestamped(key)?.map(|found| found.value))
    }

    /// The value of a key with its timestamp.
    pub fn get_timestamped(&mut self, key: &K) -> Result<Option<Timestamped<V>>> {
        let key = self.store.encode_key(&[DATA], key)?;
        let found = self.store.get_decoded(&key)?;
        Ok(found.map(|(value, timestamp)| Timestamped { value: value.take(), timestamp }))
    }

    /// Writes with the timestamp of the current record.
    pub fn put(&mut self, key: &K, value: &V) -> Result<()> {
        self.put_timestamped(key, value, self.store.writer(self.context)?.timestamp)
    }

    /// Writes a value with this timestamp instead of the current record's.
    pub fn put_timestamped(&mut self, key: &K, value: &V, timestamp: i64) -> Result<()> {
        let context = self.store.writer(self.context)?;
        let key = self.store.encode_key(&[DATA], key)?;
        let value = self.store.encode(Some(value), super::windowed::valid_time(timestamp)?)?;
        self.store.put(&key, value, context)
    }

    /// Removes a key. A missing key is not an error.
    pub fn delete(&mut self, key: &K) -> Result<()> {
        let context = self.store.writer(self.context)?;
        let key = self.store.encode_key(&[DATA], key)?;
        self.store.put(&key, None, context)
    }

    /// The entries from one key to another, both included; `None` leaves that end open.
    pub fn range(&mut self, from: Option<&K>, to: Option<&K>) -> Range<'_, K, V> {
        let cursor = self.store.range(from.map(|k| k as _), to.map(|k| k as _), false);
        self.walk(cursor)
    }

    /// The entries of [`range`](Self::range), last first.
    pub fn reverse_range(&mut self, from: Option<&K>, to: Option<&K>) -> Range<'_, K, V> {
        let cursor = self.store.range(from.map(|k| k as _), to.map(|k| k as _), true);
        self.walk(cursor)
    }

    /// All entries, in the order of their serialized keys.
    pub fn all(&mut self) -> Range<'_, K, V> {
        self.range(None, None)
    }

    /// The entries whose serialized key starts with `prefix`.
    pub fn prefix_scan(&mut self, prefix: &[u8]) -> Range<'_, K, V> {
        self.walk(Ok(Cursor::prefix(prefix)))
    }

    /// An estimate of the number of entries.
    pub fn approximate_len(&mut self) -> Result<u64> {
        self.store.write_back()?;
        // With a TTL, each entry has a second one in the expiry index.
        let per_entry = 1 + u64::from(self.store.descriptor.definition.ttl.is_some());
        Ok(self.store.storage.approximate_len() / per_entry)
    }

    fn walk(&mut self, cursor: Result<Cursor>) -> Range<'_, K, V> {
        Range { store: self.store, cursor: Some(cursor), types: PhantomData }
    }
}

/// Access to the serialized entries, without owned keys and without reading ahead.
#[doc(hidden)]
impl KeyValueStore<'_, Bytes, Bytes> {
    pub fn get_bytes(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.store.get(&concat(&[&[DATA], key]))?.map(Stored::into_value))
    }

    /// `None` deletes.
    pub fn put_bytes(&mut self, key: &[u8], value: Option<&[u8]>, timestamp: i64) -> Result<()> {
        self.store.writer(self.context)?;
        let context = RecordContext { timestamp, ..RecordContext::default() };
        let value = value.map(|value| Stored::new(timestamp, value));
        self.store.put(&concat(&[&[DATA], key]), value, &context)
    }

    /// As [`Storage::scan`](crate::Storage::scan).
    pub fn scan_bytes(
        &mut self,
        (from, to): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let (from, to, mut found) = (concat(&[&[DATA], from]), concat(&[&[DATA], to]), Vec::new());
        self.store.scan((&from, &to), reverse, limit, &mut found)?;
        for (key, value) in &mut found {
            bytes::Buf::advance(key, 1);
            *value = Stored(std::mem::take(value)).into_value();
        }
        Ok(found)
    }
}

/// Entries of a key-value store, read in chunks. It ends after an error.
pub struct Range<'a, K, V> {
    store: &'a mut StateStore,
    cursor: Option<Result<Cursor>>,
    types: PhantomData<fn(K, V)>,
}

impl<K: Data, V: Data> Range<'_, K, V> {
    /// The same entries with their timestamps.
    pub fn timestamped(mut self) -> impl Iterator<Item = Result<(K, Timestamped<V>)>> {
        std::iter::from_fn(move || self.step().transpose())
    }

    fn step(&mut self) -> Result<Option<(K, Timestamped<V>)>> {
        let Some(mut cursor) = self.cursor.take().transpose()? else { return Ok(None) };
        while let Some((key, stored)) = cursor.next(self.store)? {
            if let Some((value, timestamp)) = self.store.decode_timestamped(&stored)? {
                let key = self.store.decode_key(&key[1..])?.take();
                self.cursor = Some(Ok(cursor));
                return Ok(Some((key, Timestamped { value: value.take(), timestamp })));
            }
        }
        Ok(None)
    }
}

impl<K: Data, V: Data> Iterator for Range<'_, K, V> {
    type Item = Result<(K, V)>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.step().transpose()?.map(|(key, found)| (key, found.value)))
    }
}
