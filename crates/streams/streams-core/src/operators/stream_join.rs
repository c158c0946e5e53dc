//! Windowed joins of two streams.
//!
//! Each side keeps its records in a window store, which the other side searches. For left and
//! outer joins, unmatched records wait in a shared store until their window closes. Its keys are
//! the timestamp, the side (1 is left) and the key; its values are lists of records.

use std::task::Waker;

use bytes::Bytes;

use super::{JoinKind, Joiner, Operator, Step, Timing, serialize_for, step};
use crate::bytes_reader::{Reader, i64_at, write_sized};
use crate::error::{Result, catch_panic};
use crate::object::{AnySerde, Object};
use crate::record::Message;
use crate::store::{Cursor, DATA, Key, Stored, concat};
use crate::task::{Calls, Unfinished};
use crate::topology::{NodeId, StoreId};
use crate::{Context, ErrorKind, JoinWindows};

/// The first byte of a list in which each element has its own length.
const VARIABLE_SIZE: u8 = 1;
/// Of the matches of a record, the values beyond these are read again when their turn comes.
const MATCHED_BYTES_MAX: usize = 1 << 20;

/// Stores a record after the join has seen it, so that it does not match itself twice.
pub(crate) fn remember(id: StoreId) -> Step {
    step(move |record, cx| {
        let Some(key) = &record.key else { return cx.forward(record) };
        let (store, timestamp) = (cx.store(id), record.timestamp);
        let key = store.encode_key(&[], key.any())?;
        let value = store.encode(record.value.as_ref().map(Object::any), timestamp)?;
        store.check(&key, value.as_ref(), timestamp)?;
        cx.forward(record)?;
        let (store, context) = cx.task.store(id);
        let is_late = value.is_some() && timestamp < store.live_from();
        store.put_window(&key, timestamp, value, context)?;
        // It has met the records that are still stored, but no later one will find it.
        if is_late { cx.drop_late(None) } else { Ok(()) }
    })
}

#[derive(Clone)]
pub(crate) struct StreamJoin {
    pub kind: JoinKind,
    pub windows: JoinWindows,
    pub joiner: Joiner,
    /// The node whose slot holds what the two sides share.
    pub shared: NodeId,
    /// The window stores and the serdes of the right and the left side.
    pub stores: [StoreId; 2],
    pub values: [AnySerde; 2],
    pub key: AnySerde,
    pub unmatched: Option<StoreId>,
}

/// When to look for unmatched records whose window has closed.
#[derive(Clone, Copy)]
pub(crate) struct Unmatched {
    /// Kafka Streams' estimate of the earliest one, which decides when they are emitted.
    pub estimate: i64,
    /// None is earlier.
    earliest: i64,
    /// The wall-clock time of the next search.
    next_search: i64,
    /// The stream time of the last search.
    searched: i64,
}

impl Default for Unmatched {
    fn default() -> Self {
        Self { estimate: i64::MAX, earliest: 0, next_search: 0, searched: 0 }
    }
}

pub(crate) struct Side {
    pub join: StreamJoin,
    pub left: bool,
    pub unfinished: Unfinished<Matches>,
}

/// A record, and the entries of the other side that it has yet to be joined with.
pub(crate) struct Matches {
    record: Message,
    entries: std::vec::IntoIter<(Bytes, Bytes)>,
    /// The store of unmatched records and the key in it, if the other side has such records.
    held: Option<(StoreId, Vec<u8>)>,
}

/// Without the timer, unmatched records are emitted exactly when Kafka Streams emits them.
fn has_timer(cx: &Context<'_>) -> bool {
    cx.task.emit_timer.is_enabled && cx.task.config.outer_join_emit_interval_ms > 0
}

fn unmatched_key(timestamp: i64, left: bool, key: &[u8]) -> Key {
    concat(&[&[DATA], &timestamp.to_be_bytes(), &[u8::from(left)], key])
}

/// The values of a list, each without the byte for its side.
fn elements(list: &[u8]) -> Option<Vec<&[u8]>> {
    let mut reader = Reader(list.strip_prefix(&[VARIABLE_SIZE])?);
    (0..reader.i32()?).map(|_| reader.sized()??.get(1..)).collect()
}

impl StreamJoin {
    fn apply(
        &self,
        left: bool,
        key: Option<&Object>,
        this: Option<&Object>,
        other: Option<&Object>,
    ) -> Option<Object> {
        if left { (self.joiner)(key, this, other) } else { (self.joiner)(key, other, this) }
    }

    /// Joins a record of a side with its next match. Returns false after the last.
    fn emit_match(&self, left: bool, work: &mut Matches, cx: &mut Context<'_>) -> Result<bool> {
        let Matches { record, entries, held } = work;
        let Some((window, value)) = entries.next() else { return Ok(false) };
        let store = cx.store(self.stores[usize::from(!left)]);
        let stored = if value.is_empty() { store.get(&window)? } else { Some(Stored(value)) };
        let Some(stored) = stored else { return Ok(true) };
        let (at, matched) = (store.window_of(&window).start, store.decode(&stored)?);
        if let Some((id, key)) = held {
            let key = unmatched_key(at, !left, key);
            if cx.store(*id).get(&key)?.is_some() {
                cx.put(*id, &key, None)?;
            }
        }
        let value = self.apply(left, record.key.as_ref(), record.value.as_ref(), matched.as_ref());
        let result = record.derive(record.key.clone(), value).at(record.timestamp.max(at));
        cx.forward(result).map(|()| true)
    }

    /// How far after a record of a side its match can be.
    fn reach(&self, left: bool) -> i64 {
        if left { self.windows.after } else { self.windows.before }
    }

    fn hold(&self, id: StoreId, key: &[u8], value: &[u8], cx: &mut Context<'_>) -> Result<()> {
        let timestamp = cx.timestamp();
        let state = &mut cx.task.nodes[self.shared].unmatched;
        state.estimate = state.estimate.min(timestamp);
        state.earliest = state.earliest.min(timestamp);
        let list = cx.store(id).get(key)?;
        let mut reader =
            Reader(list.as_ref().and_then(|list| list.value().get(1..)).unwrap_or(&[]));
        let count = reader.i32().unwrap_or(0).saturating_add(1);
        let mut list = [&[VARIABLE_SIZE], &count.to_be_bytes()[..], reader.0].concat();
        write_sized(&mut list, Some(&[&key[9..10], value].concat()));
        cx.put(id, key, Some(Stored::new(timestamp, &list)))
    }

    fn set_emit_timer(&self, cx: &mut Context<'_>) {
        let interval = cx.task.config.outer_join_emit_interval_ms;
        if self.unmatched.is_some() && has_timer(cx) {
            cx.task.emit_timer.set(cx.task.now.saturating_add(interval));
        }
    }

    /// Searches at most once per emit interval, and only if the estimate says it is worthwhile.
    fn emit_unmatched_if_due(&self, id: StoreId, left: bool, cx: &mut Context<'_>) -> Result<()> {
        let (time, now, has_timer) = (cx.observe(self.shared, -1), cx.task.now, has_timer(cx));
        let state = &mut cx.task.nodes[self.shared].unmatched;
        let interval = cx.task.config.outer_join_emit_interval_ms;
        if has_timer {
            // In stream time, so that the results of a backlog are not late for the next operator.
            if time - state.searched < interval || state.earliest >= time {
                return Ok(());
            }
            state.searched = time;
            return self.emit_unmatched(id, time, cx);
        }
        // The sum wraps while there is no estimate, as in Kafka Streams.
        let closes = state.estimate.wrapping_add(self.reach(left)).wrapping_add(self.windows.grace);
        if closes >= time || now < state.next_search {
            return Ok(());
        }
        state.next_search = now.saturating_add(interval);
        self.emit_unmatched(id, time, cx)
    }

    fn emit_unmatched(&self, id: StoreId, time: i64, cx: &mut Context<'_>) -> Result<()> {
        let from = concat(&[&[DATA], &cx.task.nodes[self.shared].unmatched.earliest.to_be_bytes()]);
        let mut cursor = Cursor::new(from.clone(), concat(&[&[DATA + 1]]), false);
        let (mut estimate, mut earliest, mut open) = (i64::MAX, i64::MAX, [false; 2]);
        while let Some((key, list)) = cursor.next(cx.store(id))? {
            let (timestamp, left) = (i64_at(&key, 1), key.get(9) == Some(&1));
            estimate = timestamp;
            if open == [true; 2] {
                break;
            }
            if timestamp.saturating_add(self.reach(left)).saturating_add(self.windows.grace) < time
            {
                self.emit_list(id, &key, &list, left, cx)?;
                continue;
            }
            (open[usize::from(left)], earliest) = (true, earliest.min(timestamp));
            if self.kind == JoinKind::Left {
                // All that follow are open too, and the search would end at the last.
                let last = cx.store(id).first((&from, &[DATA + 1]), true)?;
                estimate = last.map_or(timestamp, |(key, _)| i64_at(&key, 1));
                break;
            }
            if open == [true; 2] && elements(list.value()).is_some_and(|list| list.len() > 1) {
                break;
            }
        }
        let state = &mut cx.task.nodes[self.shared].unmatched;
        (state.estimate, state.earliest) = (estimate, earliest);
        Ok(())
    }

    fn emit_list(
        &self,
        id: StoreId,
        key: &[u8],
        list: &Stored,
        left: bool,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let store = cx.store(id).descriptor.clone();
        let parts = key.get(10..).zip(elements(list.value()));
        let (plain, values) = parts.ok_or_else(|| store.corrupt())?;
        let typed = store.read(&self.key, plain)?;
        for value in values {
            let value = store.read(&self.values[usize::from(left)], value)?;
            let join = || Ok(self.apply(left, typed.as_ref(), value.as_ref(), None));
            // The record that closed the window is not to blame for a panic, and goes on.
            match catch_panic(ErrorKind::Processing, join) {
                Ok(value) => {
                    let headers = cx.headers().clone();
                    cx.forward(Message::new(typed.clone(), value, i64_at(key, 1), headers))?;
                }
                Err(error) => cx.with_record(Default::default(), |cx| cx.handle(Some(error)))?,
            }
        }
        cx.put(id, key, None)
    }
}

impl Operator for Side {
    fn process(&mut self, record: Message, cx: &mut Context<'_>) -> Result<()> {
        let Self { join, left, unfinished } = self;
        let (left, timestamp) = (*left, record.timestamp);
        let (time, outer) = (cx.observe(join.shared, timestamp), join.kind.keeps(left));
        join.set_emit_timer(cx);
        let alone = || {
            let value = join.apply(left, record.key.as_ref(), record.value.as_ref(), None);
            record.derive(record.key.clone(), value)
        };
        let (key, value) = match (&record.key, &record.value) {
            (Some(key), Some(value)) => (key, value),
            (None, Some(_)) if outer => return cx.forward(alone()),
            _ => return cx.drop_record(),
        };
        if let Some(id) = join.unmatched.filter(|_| timestamp == time) {
            join.emit_unmatched_if_due(id, left, cx)?;
        }
        let other = join.stores[usize::from(!left)];
        let range = (timestamp - join.reach(!left), timestamp.saturating_add(join.reach(left)));
        let key_bytes = cx.store(other).encode_key(&[], key.any())?;
        let mut matches = Vec::new();
        cx.store(other).fetch_within(&key_bytes, range, MATCHED_BYTES_MAX, &mut matches)?;
        if matches.is_empty() && outer {
            // Kafka Streams ignores the grace period here, although a match can still arrive.
            let grace = if has_timer(cx) { join.windows.grace } else { 0 };
            let Some(id) = join.unmatched.filter(|_| range.1.saturating_add(grace) >= time) else {
                return cx.forward(alone());
            };
            let topic = &cx.store(id).descriptor.topic;
            let key = unmatched_key(timestamp, left, &serialize_for(&join.key, topic, key)?);
            let value = serialize_for(&join.values[usize::from(left)], topic, value)?;
            return join.hold(id, &key, &value, cx);
        }
        if matches.is_empty() {
            return Ok(());
        }
        // Serdes may write a key differently for another topic.
        let held = match join.unmatched.filter(|_| join.kind.keeps(!left)) {
            Some(id) => Some((id, serialize_for(&join.key, &cx.store(id).descriptor.topic, key)?)),
            None => None,
        };
        let work = Matches { record, entries: matches.into_iter(), held };
        unfinished.begin(work, &|it, cx| join.emit_match(left, it, cx), cx)
    }

    fn poll(&mut self, _: &Waker, cx: &mut Context<'_>) -> Result<()> {
        let Self { join, left, unfinished } = self;
        unfinished.resume(&|it, cx| join.emit_match(*left, it, cx), cx)
    }

    fn report(&self, calls: &mut Calls) {
        self.unfinished.report(calls);
    }

    fn init(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.join.set_emit_timer(cx);
        // Kafka Streams commits no estimate.
        if let Some(id) = self.join.unmatched
            && cx.task.nodes[self.join.shared].unmatched.estimate == i64::MAX
            && let Some((key, _)) = cx.store(id).first((&[DATA], &[DATA + 1]), false)?
        {
            cx.task.nodes[self.join.shared].unmatched.estimate = i64_at(&key, 1);
        }
        Ok(())
    }

    fn emit_overdue(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.advance(-1, cx)
    }

    fn timing(&self) -> Timing {
        Timing::Windowed { holds_results: self.join.unmatched.is_some() }
    }

    fn follow(&mut self, time: i64, cx: &mut Context<'_>) {
        cx.observe(self.join.shared, time);
        self.join.set_emit_timer(cx);
    }

    fn advance(&mut self, time: i64, cx: &mut Context<'_>) -> Result<()> {
        let time = cx.observe(self.join.shared, time);
        let unmatched = self.join.unmatched.filter(|_| self.left);
        unmatched.map_or(Ok(()), |id| self.join.emit_unmatched(id, time, cx))
    }
}
