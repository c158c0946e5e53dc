//! Sliding windows. A record at `t` belongs to the windows that exist around it, and may create
//! three: its left window, which ends at `t`; its right window, which starts at `t + 1`, if later
//! records are in it; and the right window of the record before it.
//!
//! The timestamp of a window's aggregate is that of its latest record, so it tells which records
//! a window has. Records before the first possible window end share the window that starts at 0.

use super::aggregate::{Aggregation, Input};
use crate::error::Result;
use crate::store::Stored;
use crate::{Context, Window};

struct Sliding<'a> {
    aggregation: &'a Aggregation,
    size: i64,
    input: &'a Input<'a>,
    time: i64,
    /// The key's windows near the record, as they were before it: start and aggregate.
    windows: Vec<(i64, Stored)>,
}

pub(super) fn add(
    aggregation: &Aggregation,
    size: i64,
    input: &Input<'_>,
    cx: &mut Context<'_>,
) -> Result<()> {
    let (store, time, mut found) =
        (cx.store(aggregation.table.store), input.record.timestamp, Vec::new());
    let near = (time.saturating_sub(size.saturating_mul(2)), time.saturating_add(1));
    store.fetch(input.key_bytes, near, &mut found)?;
    let windows =
        found.into_iter().map(|(key, value)| (store.window_of(&key).start, Stored(value)));
    let sliding = Sliding { aggregation, size, input, time, windows: windows.collect() };
    if time < size { sliding.add_early(cx) } else { sliding.add(cx) }
}

impl Sliding<'_> {
    fn add(&self, cx: &mut Context<'_>) -> Result<()> {
        let (mut left, mut right, mut previous, mut has_left) = (None, None, None, false);
        for (start, aggregate) in self.windows.iter().rev().filter(|(start, _)| *start <= self.time)
        {
            let end = start.saturating_add(self.size);
            if end < self.time {
                (left, previous) = (Some(aggregate), Some(aggregate.timestamp()));
                break;
            }
            self.update(*start, Some((aggregate, aggregate.timestamp())), cx)?;
            if end > self.time {
                right = right.or(Some(aggregate));
            } else if aggregate.timestamp() < self.time {
                (has_left, previous) = (true, Some(aggregate.timestamp()));
            } else {
                // An earlier record with this timestamp has created all windows.
                return Ok(());
            }
        }
        if let Some(start) = previous.map(|previous| previous + 1)
            && !self.exists(start)
            && start.saturating_add(self.size) >= self.time
        {
            self.update(start, None, cx)?;
        }
        if !has_left {
            let start = self.time - self.size;
            let earlier = left.filter(|_| previous.is_some_and(|previous| previous >= start));
            self.update(start, earlier.map(|aggregate| (aggregate, self.time)), cx)?;
        }
        self.create_right(right, cx)
    }

    fn add_early(&self, cx: &mut Context<'_>) -> Result<()> {
        let first = self.windows.first().filter(|(start, _)| *start == 0).map(|(_, first)| first);
        let mut right = first;
        for (start, aggregate) in &self.windows {
            if (1..=self.time).contains(start) {
                right = Some(aggregate);
                self.update(*start, Some((aggregate, aggregate.timestamp())), cx)?;
            }
        }
        self.create_right(right, cx)?;
        if let Some(previous) = first.map(Stored::timestamp)
            && previous < self.time
            && !self.exists(previous + 1)
        {
            self.update(previous + 1, None, cx)?;
        }
        self.update(0, first.map(|first| (first, first.timestamp())), cx)
    }

    fn exists(&self, start: i64) -> bool {
        self.windows.iter().any(|(existing, _)| *existing == start)
    }

    fn window(&self, start: i64) -> Window {
        Window { start, end: start.saturating_add(self.size) }
    }

    /// Adds the record to an aggregate, and writes that as the window at `start`.
    fn update(&self, start: i64, base: Option<(&Stored, i64)>, cx: &mut Context<'_>) -> Result<()> {
        let window = self.window(start);
        if window.end < self.input.close_time {
            return cx.drop_late(Some(window));
        }
        let store = cx.store(self.aggregation.table.store);
        let key = store.window_key(self.input.key_bytes, window);
        let current = match base {
            Some((aggregate, timestamp)) => store.decode(aggregate)?.zip(Some(timestamp)),
            None => None,
        };
        self.aggregation.add(self.input.record, (self.input.key, &key), Some(window), current, cx)
    }

    /// The record's right window has the later records of the last window that contains it.
    fn create_right(&self, last: Option<&Stored>, cx: &mut Context<'_>) -> Result<()> {
        let last = last.filter(|last| last.timestamp() > self.time && !self.exists(self.time + 1));
        let Some(last) = last else { return Ok(()) };
        let (window, table) = (self.window(self.time + 1), self.aggregation.table);
        let store = cx.store(table.store);
        let key = store.window_key(self.input.key_bytes, window);
        let change = self.input.record.derive(Some(self.input.key.clone()), store.decode(last)?);
        table.update(cx, &key, Some(window), change.at(last.timestamp()))
    }
}
