//! Sorts and ranks inserted rows, and keeps only those that can be within the limit.
//!
//! It serves queries that run once, and reduces each batch of a view's top-N before the exchange.

use bytes::Bytes;
use sql_algebra::{Ranking, TopN};
use sql_scalar::{Result, compare};
use sql_types::Value;

use super::{Context, Operator};
use crate::batch::take_row;
use crate::key_table::Key;
use crate::pending::Pending;
use crate::spill::{Merge, RunWriter, Spill};
use crate::state::pop_number;
use crate::{Row, keys, row_bytes};

struct Item {
    key: Key,
    row: Row,
    copies: i64,
    /// Of the first copy, as of the last sort.
    rank: i64,
}

impl Item {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.key.len() + row_bytes(&self.row)
    }
}

/// Ranks the rows of a partition, which come in their order.
#[derive(Default)]
struct Ranker {
    last: i64,
    /// The ranks that the rows so far take.
    taken: i64,
}

impl Ranker {
    /// Returns the rank of a row's first copy. A peer has the sort key of the row before it.
    fn rank(&mut self, ranking: Ranking, is_peer: bool, copies: i64) -> i64 {
        if ranking == Ranking::RowNumber || !is_peer {
            self.last = self.taken + 1;
        }
        self.taken = if ranking == Ranking::DenseRank { self.last } else { self.taken + copies };
        self.last
    }
}

#[derive(Default)]
struct Partition {
    items: Vec<Item>,
    /// The number of items after the last sort.
    sorted: usize,
    /// Whether a row after those items would be beyond the limit.
    is_full: bool,
}

impl Partition {
    /// Sorts and ranks the items, and drops those after `last_rank`. Returns the memory freed.
    fn prune(&mut self, ranking: Ranking, last_rank: i64) -> usize {
        self.items.sort_by(|a, b| a.key[..].cmp(&b.key[..]));
        let mut ranker = Ranker::default();
        for index in 0..self.items.len() {
            let is_peer = index > 0 && self.items[index - 1].key[..] == self.items[index].key[..];
            let item = &mut self.items[index];
            item.rank = ranker.rank(ranking, is_peer, item.copies);
        }
        self.sorted = self.items.partition_point(|item| item.rank <= last_rank);
        self.is_full = ranker.taken >= last_rank;
        self.items.drain(self.sorted..).map(|item| item.bytes()).sum()
    }
}

/// Returns the last rank that is skipped, and the last that is kept.
pub(crate) fn ranks(top: &TopN) -> (i64, i64) {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    (
        signed(top.offset),
        top.limit.map_or(i64::MAX, |limit| signed(limit.saturating_add(top.offset))),
    )
}

/// Returns the [`Sort::bound`] of a full partition. Rows can be rejected by it only if there is no other
/// partition, and no further key that could fail.
fn bound(top: &TopN, partition: &Partition) -> Option<(usize, Value)> {
    let is_plain = top.order.iter().all(|key| key.value.as_column().is_some());
    let column = top.order.first().filter(|_| is_plain && top.partition.is_empty())?;
    let column = column.value.as_column()?;
    let last = partition.items.last().filter(|_| partition.is_full)?;
    last.row.get(column).filter(|value| !value.is_null()).map(|value| (column, value.clone()))
}

pub(crate) struct Sort {
    top: TopN,
    pending: Pending<Partition>,
    /// The rest of the partition that is being emitted, last first.
    due: Vec<Item>,
    due_bytes: usize,
    keys: [Vec<u8>; 2],
    /// The first sort key of a row that reaches the limit, with its column.
    bound: Option<(usize, Value)>,
    /// The key of the last row from the disk, and the ranks of its partition.
    restored: (Option<Bytes>, Ranker),
}

impl Sort {
    pub(crate) fn new(top: TopN) -> Self {
        Self {
            top,
            pending: Pending::default(),
            due: Vec::new(),
            due_bytes: 0,
            keys: Default::default(),
            bound: None,
            restored: Default::default(),
        }
    }

    /// Rejects most rows of a top-N by one comparison.
    #[inline]
    fn is_beyond_bound(&self, row: &[Value]) -> bool {
        let (Some((column, bound)), [first, ..]) = (&self.bound, &self.top.order[..]) else {
            return false;
        };
        let order = compare(&row[*column], bound, &first.value.ty);
        !row[*column].is_null() && if first.descending { order.is_lt() } else { order.is_gt() }
    }
}

impl Spill for Sort {
    fn gathered_bytes(&self) -> usize {
        self.pending.gathered_bytes()
    }

    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        for (group, mut partition) in self.pending.take_sorted() {
            let mut key = group.to_vec();
            partition.prune(self.top.ranking, ranks(&self.top).1);
            let group_len = key.len();
            for item in partition.items {
                key.truncate(group_len);
                key.extend_from_slice(&item.key);
                run.put_row(&key, &item.row, &[item.copies, group_len as i64])?;
            }
        }
        Ok(())
    }

    fn restore(&mut self, runs: &mut Merge, _: &mut Context<'_>) -> Result<bool> {
        let Some((key, mut row)) = runs.next()? else { return Ok(false) };
        let (group_len, copies) = (pop_number(&mut row) as usize, pop_number(&mut row));
        let (previous, ranker) = &mut self.restored;
        if previous.as_ref().is_none_or(|previous| !previous.starts_with(&key[..group_len])) {
            *ranker = Ranker::default();
        }
        let rank = ranker.rank(self.top.ranking, previous.as_ref() == Some(&key), copies);
        *previous = Some(key);
        if rank <= ranks(&self.top).1 {
            self.due.push(Item { key: Key::new(), row, copies, rank });
        }
        Ok(true)
    }
}

impl Operator for Sort {
    fn as_spill(&mut self, is_once: bool) -> Option<&mut dyn Spill> {
        if is_once { Some(self) } else { None }
    }

    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        copies: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        if self.is_beyond_bound(row) {
            return Ok(());
        }
        let [group, key] = &mut self.keys;
        keys::group(&self.top.partition, row, cx.env, group)?;
        key.clear();
        keys::append_order(&self.top.order, row, cx.env, key)?;
        cx.check_sort_key(key)?;
        let (partition, bytes) = self.pending.entry(group);
        // Among peers, a query that runs once prefers the earlier row.
        let loses_ties = cx.is_once && self.top.ranking == Ranking::RowNumber;
        let is_beyond = |last: &Item| {
            let order = key[..].cmp(&last.key[..]);
            order.is_gt() || order.is_eq() && loses_ties
        };
        if partition.is_full && partition.items[..partition.sorted].last().is_none_or(is_beyond) {
            return Ok(());
        }
        if !cx.is_once && self.top.ranking == Ranking::RowNumber {
            key.extend(cx.state.identity(row));
        }
        let item = Item { key: Key::from(&key[..]), row: take_row(row), copies, rank: 0 };
        *bytes += item.bytes();
        partition.items.push(item);
        if self.top.limit.is_some() && partition.items.len() >= 2 * partition.sorted {
            *bytes -= partition.prune(self.top.ranking, ranks(&self.top).1);
            self.bound = bound(&self.top, partition).filter(|_| cx.is_once);
        }
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let (skipped, last) = ranks(&self.top);
        let Some(Item { key, row, mut copies, rank }) = self.due.pop() else {
            self.due_bytes = 0;
            let Some((_, mut partition)) = self.pending.next() else { return Ok(false) };
            partition.prune(self.top.ranking, last);
            self.due_bytes = partition.items.iter().map(Item::bytes).sum();
            self.due = partition.items;
            self.due.reverse();
            return Ok(true);
        };
        let first = rank.max(skipped.saturating_add(1));
        if self.top.ranking == Ranking::RowNumber {
            copies = (rank + copies - 1).min(last) - first + 1;
            if self.top.with_rank && copies > 1 {
                self.due.push(Item { key, row: row.clone(), copies: copies - 1, rank: first + 1 });
                copies = 1;
            }
        } else if rank < first {
            copies = 0;
        }
        self.due_bytes = self.due_bytes.saturating_sub(row_bytes(&row));
        let rank = self.top.with_rank.then_some(Value::Bigint(first));
        cx.emit(row.into_iter().chain(rank), copies.max(0));
        Ok(true)
    }

    fn bytes(&self) -> usize {
        self.pending.bytes
    }

    fn buffer_bytes(&self) -> usize {
        self.due_bytes
    }
}
