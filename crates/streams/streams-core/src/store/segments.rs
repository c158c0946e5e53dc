//! Window and session stores as bytes: entries are grouped into segments of time, then by key.
//!
//! The time of an entry is a window's start or a session's end. An entry is expired, and hidden
//! from reads, once the store has seen a time that is a retention period later.

use bytes::Bytes;

use super::{Cursor, Key, PROGRESS_KEY, StateStore, StoreKind, Stored, concat};
use crate::Window;
use crate::bytes_reader::{Reader, i64_at};
use crate::error::Result;
use crate::record::RecordContext;
use crate::windows::DAY_MS;

/// The segment and the key length, which a changelog key lacks.
pub(super) const PREFIX: usize = 12;

impl StateStore {
    pub(super) fn retention(&self) -> Option<i64> {
        match self.descriptor.kind {
            StoreKind::Window { retention, .. } | StoreKind::Session { retention } => {
                Some(retention)
            }
            _ => None,
        }
    }

    /// The length of what follows the plain key.
    fn suffix(&self) -> usize {
        if matches!(self.descriptor.kind, StoreKind::Session { .. }) { 16 } else { 12 }
    }

    pub(super) fn segment(&self, time: i64) -> i64 {
        time - time % self.progress.segment_interval
    }

    #[inline(always)]
    fn segment_key(&self, segment: i64, key: &[u8], time: i64, rest: &[u8]) -> Key {
        let length = (key.len() as u32).to_be_bytes();
        concat(&[&segment.to_be_bytes(), &length, key, &time.to_be_bytes(), rest])
    }

    /// The storage key of a serialized key in a window or session.
    pub(crate) fn window_key(&self, key: &[u8], Window { start, end }: Window) -> Key {
        if matches!(self.descriptor.kind, StoreKind::Session { .. }) {
            self.segment_key(self.segment(end), key, end, &start.to_be_bytes())
        } else {
            self.segment_key(self.segment(start), key, start, &[0; 4])
        }
    }

    pub(super) fn time_of(&self, key: &[u8]) -> i64 {
        i64_at(key, key.len().saturating_sub(self.suffix()))
    }

    pub(crate) fn window_of(&self, key: &[u8]) -> Window {
        let time = self.time_of(key);
        match self.descriptor.kind {
            StoreKind::Window { size, .. } => {
                Window { start: time, end: time.saturating_add(size) }
            }
            _ => Window { start: i64_at(key, key.len().saturating_sub(8)), end: time },
        }
    }

    pub(super) fn plain_key<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        key.get(PREFIX..key.len().saturating_sub(self.suffix())).unwrap_or_default()
    }

    /// The earliest time that is not expired.
    pub(crate) fn live_from(&self) -> i64 {
        let retention = self.retention().unwrap_or(i64::MAX);
        self.progress.observed.saturating_sub(retention).saturating_add(1).max(0)
    }

    pub(super) fn is_expired(&self, key: &[u8]) -> bool {
        self.retention().is_some() && self.time_of(key) < self.live_from()
    }

    /// Takes note of the time of an entry that is being written, and deletes expired segments.
    pub(super) fn observe(&mut self, key: &[u8]) -> Result<()> {
        if self.retention().is_none() {
            return Ok(());
        }
        if self.keeps_duplicates() || matches!(self.descriptor.kind, StoreKind::Session { .. }) {
            let segment = i64_at(key, 0);
            if segment > self.progress.observed {
                self.recent_keys.begin(segment);
            }
            let plain = self.plain_key(key);
            self.recent_keys.insert(segment, plain);
        }
        if self.time_of(key) <= self.progress.observed {
            return Ok(());
        }
        self.progress.observed = self.time_of(key);
        let live = self.live_from();
        let keep = match self.held_from {
            Some(held) => live.min(held),
            // While restoring it is not known what was emitted: keep what the changelog keeps.
            None if self.descriptor.definition.emits_on_close => live - DAY_MS,
            None => live,
        };
        let bound = self.segment(keep.max(0));
        if bound > self.deleted_below {
            self.deleted_below = bound;
            self.storage.delete_below(&bound.to_be_bytes())?;
        }
        Ok(())
    }

    fn keeps_duplicates(&self) -> bool {
        matches!(self.descriptor.kind, StoreKind::Window { duplicates: true, .. })
    }

    /// Writes a window of a store that may keep duplicates. There, a null deletes nothing.
    pub(crate) fn put_window(
        &mut self,
        key: &[u8],
        start: i64,
        value: Option<Stored>,
        context: &RecordContext,
    ) -> Result<()> {
        if self.keeps_duplicates() {
            self.progress.sequence = self.progress.sequence.wrapping_add(1) & i32::MAX;
        }
        let sequence = self.progress.sequence.to_be_bytes();
        let key = self.segment_key(self.segment(start), key, start, &sequence);
        if value.is_none() && self.ignores_nulls() {
            self.log(&key, None, context);
            return Ok(());
        }
        self.put(&key, value, context)
    }

    /// Kafka Streams' persistent stores do not even let such a null advance their time.
    fn ignores_nulls(&self) -> bool {
        self.keeps_duplicates() && !self.descriptor.in_memory
    }

    pub(super) fn restore_window(&mut self, key: &[u8], value: Option<Stored>) -> Result<()> {
        let split = key.len().checked_sub(self.suffix()).map(|at| key.split_at(at));
        let Some((plain, suffix)) = split else { return Err(self.descriptor.corrupt()) };
        let (time, rest) = (i64_at(suffix, 0), &suffix[8..]);
        if self.keeps_duplicates() {
            self.progress.sequence = Reader(rest).i32().unwrap_or(0);
        }
        if time < 0 || value.is_none() && self.ignores_nulls() {
            return Ok(());
        }
        let key = self.segment_key(self.segment(time), plain, time, rest);
        self.observe(&key)?;
        self.write(&key, value)
    }

    /// Appends the live entries of a serialized key with `from <= time <= to`, earliest first.
    pub(crate) fn fetch(
        &mut self,
        key: &[u8],
        times: (i64, i64),
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        self.fetch_within(key, times, usize::MAX, out)
    }

    /// As [`Self::fetch`], with empty values in place of those that would exceed `room` bytes.
    pub(crate) fn fetch_within(
        &mut self,
        key: &[u8],
        (from, to): (i64, i64),
        mut room: usize,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        let (from, to) = (from.max(self.live_from()), to.min(self.progress.observed));
        if from > to {
            return Ok(());
        }
        let (interval, last) = (self.progress.segment_interval, self.segment(to));
        let mut segment = self.segment(from);
        while segment <= last {
            if !self.recent_keys.lacks(segment, key) {
                let lower = self.segment_key(segment, key, from, &[]);
                let upper = self.segment_key(segment, key, to, &[u8::MAX; 9]);
                let mut entries = Cursor::new(lower, upper, false);
                while let Some((window, Stored(value))) = entries.next(self)? {
                    room = room.saturating_sub(value.len());
                    out.push((window, if room > 0 { value } else { Bytes::new() }));
                }
            }
            let Some(next) = segment.checked_add(interval) else { break };
            segment = next;
            if (last - next) / interval > 2 {
                // Skip the segments that do not exist.
                let first = self.first((&next.to_be_bytes(), PROGRESS_KEY), false)?;
                let Some((key, _)) = first else { break };
                segment = i64_at(&key, 0).max(next);
            }
        }
        Ok(())
    }

    /// The sessions of a serialized key that end at or after one time and start by another.
    pub(crate) fn find_sessions(
        &mut self,
        key: &[u8],
        earliest_end: i64,
        latest_start: i64,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let mut sessions = Vec::new();
        self.fetch(key, (earliest_end, i64::MAX), &mut sessions)?;
        sessions.retain(|(key, _)| self.window_of(key).start <= latest_start);
        Ok(sessions)
    }
}
