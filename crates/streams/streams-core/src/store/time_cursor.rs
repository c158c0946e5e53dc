//! Walks a window or session store by time and key, in bounded memory.
//!
//! A segment is ordered by key length, key and time. One pass over it sorts the entries of as many
//! times as fit in memory. The entries of a single time that do not fit need no sorting: those of
//! each key length are in order already, and are merged.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::segments::PREFIX;
use super::{Cursor, Key, PROGRESS_KEY, StateStore, Stored, concat};
use crate::bytes_reader::i64_at;
use crate::error::Result;

/// The memory for the entries that are sorted together.
const SORTED_BYTES_MAX: usize = if cfg!(test) { 1 << 10 } else { 8 << 20 };

type Entry = (Bytes, Stored);

/// The entries with `from <= time <= to`, including those that are expired but not deleted.
pub(crate) struct TimeCursor {
    /// The first time that is in neither `sorted` nor `merge`; `None` after the last.
    from: Option<i64>,
    to: i64,
    sorted: std::vec::IntoIter<Entry>,
    merge: Merge,
}

/// The entries of one time.
#[derive(Default)]
struct Merge {
    time: i64,
    /// For each key length, by its plain key: the next entry, and those after it.
    heads: BTreeMap<Key, (Entry, Cursor)>,
}

impl TimeCursor {
    pub(crate) fn new(from: i64, to: i64) -> Self {
        Self {
            from: Some(from.max(0)),
            to,
            sorted: Vec::new().into_iter(),
            merge: Merge::default(),
        }
    }

    pub(crate) fn next(&mut self, store: &mut StateStore) -> Result<Option<Entry>> {
        loop {
            if let Some(entry) = self.sorted.next() {
                return Ok(Some(entry));
            }
            if let Some((_, (entry, rest))) = self.merge.heads.pop_first() {
                self.merge.add(rest, store)?;
                return Ok(Some(entry));
            }
            let to = self.to.min(store.progress.observed);
            let Some(from) = self.from.take().filter(|from| *from <= to) else { return Ok(None) };
            let start = store.segment(from).to_be_bytes();
            if let Some((first, _)) = store.first((&start, PROGRESS_KEY), false)? {
                let segment = i64_at(&first, 0);
                let last = segment.saturating_add(store.progress.segment_interval - 1);
                self.from = self.load(store, from.max(segment), to.min(last))?.checked_add(1);
            }
        }
    }

    /// Takes the earliest of these times, which are in one segment, and returns the last it took.
    fn load(&mut self, store: &mut StateStore, from: i64, mut to: i64) -> Result<i64> {
        if from > to {
            return Ok(to);
        }
        let segment = store.segment(from);
        let (lower, upper) = (segment.to_be_bytes(), (segment as u64 + 1).to_be_bytes());
        let mut all = Cursor::new(concat(&[&lower]), concat(&[&upper]), false);
        let size = |(key, value): &Entry| key.len() + value.0.len() + size_of::<Entry>();
        let (mut entries, mut bytes, mut earliest) = (Vec::new(), 0, i64::MAX);
        while let Some(entry) = all.next(store)? {
            let time = store.time_of(&entry.0);
            if !(from..=to).contains(&time) {
                continue;
            }
            (bytes, earliest) = (bytes + size(&entry), earliest.min(time));
            entries.push(entry);
            if bytes > SORTED_BYTES_MAX {
                let middle = entries.len() / 2;
                let (_, (key, _), _) =
                    entries.select_nth_unstable_by_key(middle, |(key, _)| store.time_of(key));
                to = store.time_of(key) - 1;
                entries.retain(|(key, _)| store.time_of(key) <= to);
                bytes = entries.iter().map(size).sum();
            }
        }
        if entries.is_empty() && earliest < i64::MAX {
            self.merge.start(earliest, (&lower, &upper), store)?;
            return Ok(earliest);
        }
        entries.sort_unstable_by(|(a, _), (b, _)| {
            (store.time_of(a), store.plain_key(a), a).cmp(&(
                store.time_of(b),
                store.plain_key(b),
                b,
            ))
        });
        self.sorted = entries.into_iter();
        Ok(to)
    }
}

impl Merge {
    fn start(&mut self, time: i64, segment: (&[u8], &[u8]), store: &mut StateStore) -> Result<()> {
        self.time = time;
        let mut from = Key::from(segment.0);
        while let Some((key, _)) = store.first((&from, segment.1), false)? {
            let length = key.get(8..PREFIX).and_then(|bytes| bytes.try_into().ok());
            let next = length.and_then(|length| u32::from_be_bytes(length).checked_add(1));
            let next = next.ok_or_else(|| store.descriptor.corrupt())?;
            let to = concat(&[segment.0, &next.to_be_bytes()]);
            self.add(Cursor::new(std::mem::replace(&mut from, to.clone()), to, false), store)?;
        }
        Ok(())
    }

    fn add(&mut self, mut cursor: Cursor, store: &mut StateStore) -> Result<()> {
        while let Some(entry) = cursor.next(store)? {
            if store.time_of(&entry.0) == self.time {
                self.heads.insert(Key::from(store.plain_key(&entry.0)), (entry, cursor));
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Consumed, Grouped, MemoryStorage, StreamsBuilder, TimeWindows, Window};

    #[test]
    fn entries_come_by_time_and_key_however_many_there_are() {
        let builder = StreamsBuilder::new();
        let grouped = builder.stream::<String, String>("in", Consumed::default());
        let windows = TimeWindows::of_size(Duration::from_secs(1_000));
        grouped.group_by_key(Grouped::default()).windowed_by(windows).count();
        let topology = builder.build().unwrap().metadata("app");
        let descriptor = &topology.subtopologies[0].stores[0];
        for seed in 0..200_u64 {
            let mut state = seed;
            let mut below = |bound: u64| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 33) % bound
            };
            let storage = Box::new(MemoryStorage::default());
            let mut store = StateStore::open(descriptor.clone(), storage).unwrap();
            let (times, mut all) = (1 + below(60), std::collections::BTreeSet::new());
            for _ in 0..below(300) {
                let (start, plain) = (below(times) as i64 * 15_000, below(2_000).to_string());
                let key = store.window_key(plain.as_bytes(), Window { start, end: start });
                store.put(&key, Some(Stored::new(0, b"")), &Default::default()).unwrap();
                all.insert((start, plain.into_bytes()));
            }
            let (from, to) = (below(3) as i64 * 10_000, below(1_200_000) as i64);
            let (mut cursor, mut found) = (TimeCursor::new(from, to), Vec::new());
            while let Some((key, _)) = cursor.next(&mut store).unwrap() {
                assert!(cursor.sorted.len() * size_of::<Entry>() <= SORTED_BYTES_MAX);
                found.push((store.time_of(&key), store.plain_key(&key).to_vec()));
            }
            all.retain(|(time, _)| (from..=to).contains(time));
            assert_eq!(found, Vec::from_iter(all), "seed {seed}");
        }
    }
}
