//! What an aggregate has gathered for its groups since its last flush, in a few flat arrays.

use sql_scalar::Running;
use sql_types::Value;

use super::accumulator::{Accumulator, Entries, Method};
use crate::Row;
use crate::batch::{Batch, take_row, take_values};
use crate::key_table::{Key, KeyTable};

/// An entry's key begins with the numbers of its group and of its call.
const NUMBERS_BYTES: usize = 2 * size_of::<u32>();

/// The changes of one group.
pub(super) struct Delta {
    /// The key, then a state for each call.
    pub(super) values: Row,
    pub(super) rows: i64,
    /// By call, if any has entries.
    pub(super) entries: Vec<Entries>,
}

#[derive(Default)]
pub(super) struct Groups {
    /// The values in a key, and the calls.
    width: usize,
    calls: usize,
    pub(super) keys: KeyTable,
    /// These three are by group.
    values: Vec<Value>,
    states: Vec<Running>,
    pub(super) rows: Vec<i64>,
    /// The entries of all groups and calls, and the arguments and the weight of each.
    entry_keys: KeyTable,
    entries: Batch,
    /// The numbers of the entries that [`Self::take`] yields, in the order of their keys.
    order: Vec<usize>,
    /// The memory of `values`, `states` and `rows`.
    bytes: usize,
    buffer: Vec<u8>,
}

impl Groups {
    pub(super) fn new(width: usize, calls: usize) -> Self {
        Self { width, calls, ..Self::default() }
    }

    /// Removes and returns all groups.
    pub(super) fn take_all(&mut self) -> Self {
        std::mem::replace(self, Self::new(self.width, self.calls))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
            + self.keys.memory_bytes()
            + self.entry_keys.memory_bytes()
            + self.entries.bytes()
    }

    /// Returns the number of a group. Only a new one reads `values`.
    #[inline]
    pub(super) fn group(&mut self, key: &[u8], values: impl Iterator<Item = Value>) -> usize {
        let (group, is_new) = self.keys.insert(key);
        if is_new {
            self.values.extend(values);
            self.states.resize_with(self.states.len() + self.calls, Running::default);
            self.rows.push(0);
            let content: usize =
                self.values[group * self.width..].iter().map(Value::memory_bytes).sum();
            self.bytes += content + self.calls * size_of::<Running>() + size_of::<i64>();
        }
        group
    }

    #[inline]
    pub(super) fn update(&mut self, group: usize, call: usize, update: impl FnOnce(&mut Running)) {
        let state = &mut self.states[group * self.calls + call];
        let before = state.heap_bytes();
        update(state);
        self.bytes = self.bytes + state.heap_bytes() - before;
    }

    /// The weights of one key add up, and its first arguments stay.
    #[inline]
    pub(super) fn add_entry(
        &mut self,
        (group, call): (usize, usize),
        key: &[u8],
        args: &[Value],
        weight: i64,
    ) {
        self.buffer.clear();
        self.buffer.extend_from_slice(&((group as u64) << 32 | call as u64).to_be_bytes());
        self.buffer.extend_from_slice(key);
        match self.entry_keys.insert(&self.buffer) {
            (_, true) => self.entries.add(args.iter().cloned(), weight),
            (entry, false) => self.entries.add_weight(entry, weight),
        }
    }

    /// Returns the group and the call of an entry.
    fn owner(&self, entry: usize) -> (usize, usize) {
        let numbers = self.entry_keys.key(entry).first_chunk::<NUMBERS_BYTES>();
        let numbers = numbers.map_or(0, |it| u64::from_be_bytes(*it));
        ((numbers >> 32) as usize, numbers as u32 as usize)
    }

    /// Prepares [`Self::take`].
    pub(super) fn sort_entries(&mut self) {
        self.order = self.entry_keys.sorted();
    }

    /// Prepares [`Self::take`] if these are all rows of the query. Distinct values then need no order.
    pub(super) fn fold_distinct(&mut self, calls: &[Accumulator]) {
        for entry in 0..self.entries.len() {
            let (group, call) = self.owner(entry);
            if calls[call].method == Method::Distinct {
                let state = &mut self.states[group * self.calls + call];
                calls[call].call.function.accumulate(state, self.entries.row(entry).0, 1);
            }
        }
        if calls.iter().any(|it| it.method == Method::Recomputed) {
            let mut order = self.entry_keys.sorted();
            order.retain(|entry| calls[self.owner(*entry).1].method == Method::Recomputed);
            self.order = order;
        }
    }

    /// Moves the changes of a group out.
    pub(super) fn take(&mut self, group: usize) -> Delta {
        let mut values = Row::with_capacity(self.width + self.calls + 1);
        values.extend(take_values(&mut self.values[group * self.width..][..self.width]));
        let states = &mut self.states[group * self.calls..][..self.calls];
        values.extend(states.iter_mut().map(|it| std::mem::take(it.state())));
        let mut entries = Vec::new();
        let first = self.order.partition_point(|entry| self.owner(*entry).0 < group);
        for position in first..self.order.len() {
            let entry = self.order[position];
            let (owner, call) = self.owner(entry);
            if owner != group {
                break;
            }
            let (args, weight) = self.entries.row_mut(entry);
            if weight != 0 {
                let key = Key::from(&self.entry_keys.key(entry)[NUMBERS_BYTES..]);
                entries.resize_with(self.calls, Entries::new);
                entries[call].push((key, (take_row(args), weight)));
            }
        }
        Delta { values, rows: self.rows[group], entries }
    }
}
