//! The join of a query that runs once, while its rows fit in memory.
//!
//! Both sides are gathered by key until one of them ends. That one is the build side: the rows of the
//! other only look up their matches in it, and are not kept. If memory runs out before a side has
//! ended, all rows move to a [`Join`], whose store can spill.

use sql_scalar::Result;
use sql_types::Value;

use super::join::{Condition, Join, LEFT, Layout, RIGHT, copies_of_pair, in_order};
use super::{Context, Operator};
use crate::Row;
use crate::batch::{BATCH_BYTES, Batch, Unread, take_row, take_values};
use crate::key_table::KeyTable;

/// Ends the rows of a key.
const NO_ROW: u32 = u32::MAX;

struct Link {
    /// The next row with the same key.
    next: u32,
    is_matched: bool,
}

#[derive(Default)]
struct Side {
    keys: KeyTable,
    /// By key: its first and its last row.
    chains: Vec<[u32; 2]>,
    rows: Batch,
    /// By row.
    links: Vec<Link>,
}

impl Side {
    fn bytes(&self) -> usize {
        let links = size_of_val(&self.chains[..]) + size_of_val(&self.links[..]);
        self.keys.memory_bytes() + self.rows.bytes() + links
    }

    /// If only the keys matter, it keeps one row of each.
    fn add(&mut self, key: &[u8], row: &mut [Value], weight: i64, is_counted: bool) {
        let number = self.rows.len() as u32;
        match self.keys.insert(key) {
            (_, true) => self.chains.push([number; 2]),
            (_, false) if is_counted => return,
            (known, false) if row.is_empty() => {
                return self.rows.add_weight(self.chains[known][0] as usize, weight);
            }
            (known, false) => {
                let last = std::mem::replace(&mut self.chains[known][1], number);
                self.links[last as usize].next = number;
            }
        }
        self.rows.add(take_values(row), weight);
        self.links.push(Link { next: NO_ROW, is_matched: false });
    }
}

/// A row's way through the rows of its key on the build side.
struct Walk {
    side: usize,
    weight: i64,
    next: u32,
    is_matched: bool,
}

pub(crate) struct HashJoin {
    on: Condition,
    layouts: [Layout; 2],
    sides: [Side; 2],
    is_built: bool,
    /// Gathered rows that have yet to look up their matches or to move, each with its side. The last
    /// come first.
    backlog: Vec<(usize, Unread)>,
    /// A row with more matches than a slice takes.
    unfinished: Option<(Row, Walk)>,
    /// The build side and its next row, while its unmatched rows are emitted.
    sweep: Option<(usize, usize)>,
    stored: Option<Box<Join>>,
    key: Vec<u8>,
}

impl HashJoin {
    pub(crate) fn new(on: Condition, layouts: [Layout; 2]) -> Self {
        Self {
            on,
            layouts,
            sides: Default::default(),
            is_built: false,
            backlog: Vec::new(),
            unfinished: None,
            sweep: None,
            stored: None,
            key: Vec::new(),
        }
    }

    fn make_backlog(&mut self, side: usize) {
        let rows = std::mem::take(&mut self.sides[side]).rows;
        self.backlog.push((side, Unread::new(rows)));
    }

    /// Returns false if the slice has ended first.
    #[inline]
    fn walk(&mut self, row: &[Value], walk: &mut Walk, cx: &mut Context<'_>) -> Result<bool> {
        let (side, on) = (walk.side, &self.on);
        let Side { rows, links, .. } = &mut self.sides[1 - side];
        while let Some(link) = links.get_mut(walk.next as usize) {
            // An earlier row has matched all rows of this key.
            if link.is_matched && self.layouts[side] == Layout::Count {
                break;
            }
            let (other, copies) = rows.row(walk.next as usize);
            if on.pair(in_order(side, row, other), copies_of_pair(walk.weight, copies)?, cx) {
                walk.is_matched = true;
                if !std::mem::replace(&mut link.is_matched, true) {
                    on.alone(1 - side, other, true, copies, cx);
                }
            }
            walk.next = link.next;
            cx.work += 1;
            if walk.next != NO_ROW && cx.is_spent() {
                return Ok(false);
            }
        }
        on.alone(side, row, walk.is_matched, walk.weight, cx);
        Ok(true)
    }

    /// Takes some rows of the backlog.
    fn catch_up(&mut self, side: usize, rows: &mut Unread, cx: &mut Context<'_>) -> Result<()> {
        let moved_bytes_max = BATCH_BYTES.min(cx.bytes_max / 8);
        while let Some((row, weight)) = rows.next_row() {
            cx.work += 1;
            self.push(side, row, weight, cx)?;
            if cx.is_spent()
                || self.unfinished.is_some()
                || self.stored.as_ref().is_some_and(|join| join.bytes() > moved_bytes_max)
            {
                break;
            }
        }
        self.flush();
        Ok(())
    }

    #[inline(never)]
    fn resume_due(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if let Some(join) = &mut self.stored
            && join.resume(cx)?
        {
            return Ok(true);
        }
        if let Some((row, mut walk)) = self.unfinished.take() {
            if !self.walk(&row, &mut walk, cx)? {
                self.unfinished = Some((row, walk));
            }
        } else if let Some((side, mut rows)) = self.backlog.pop() {
            self.catch_up(side, &mut rows, cx)?;
            if !rows.is_empty() {
                self.backlog.push((side, rows));
            }
        } else if let Some((side, next)) = self.sweep.take()
            && let Some(link) = self.sides[side].links.get(next)
        {
            if !link.is_matched {
                let (row, copies) = self.sides[side].rows.row(next);
                self.on.alone(side, row, false, copies, cx);
            }
            self.sweep = Some((side, next + 1));
        } else {
            return Ok(false);
        }
        Ok(true)
    }
}

impl Operator for HashJoin {
    #[inline]
    fn push(
        &mut self,
        side: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        if let Some(join) = &mut self.stored {
            return join.push(side, row, weight, cx);
        }
        if !self.on.key(side, row, &mut self.key, cx)? {
            self.on.alone(side, row, false, weight, cx);
        } else if self.is_built {
            let build = &self.sides[1 - side];
            let next = build.keys.find(&self.key).map_or(NO_ROW, |key| build.chains[key][0]);
            let mut walk = Walk { side, weight, next, is_matched: false };
            if !self.walk(row, &mut walk, cx)? {
                self.unfinished = Some((take_row(row), walk));
            }
        } else {
            self.sides[side].add(&self.key, row, weight, self.layouts[side] == Layout::Count);
        }
        Ok(())
    }

    #[inline]
    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let is_idle = self.stored.is_none()
            && self.unfinished.is_none()
            && self.backlog.is_empty()
            && self.sweep.is_none();
        if is_idle { Ok(false) } else { self.resume_due(cx) }
    }

    fn flush(&mut self) {
        if let Some(join) = &mut self.stored {
            join.flush();
        }
    }

    fn end(&mut self, side: usize, cx: &mut Context<'_>) {
        if let Some(join) = &mut self.stored {
            join.end(side, cx);
        } else if !std::mem::replace(&mut self.is_built, true) {
            self.make_backlog(1 - side);
        } else if self.on.alone_if_matched(1 - side) == Some(false) {
            self.sweep = Some((1 - side, 0));
        }
    }

    fn movable_bytes(&self) -> usize {
        if self.is_built { 0 } else { self.sides.iter().map(Side::bytes).sum() }
    }

    fn move_to_store(&mut self) {
        self.stored = Some(Box::new(Join::new(self.on.clone(), self.layouts)));
        self.make_backlog(LEFT);
        self.make_backlog(RIGHT);
    }

    fn bytes(&self) -> usize {
        let stored = self.stored.as_ref().map_or(0, |join| join.bytes());
        stored + self.sides.iter().map(Side::bytes).sum::<usize>()
    }

    fn buffer_bytes(&self) -> usize {
        self.backlog.iter().map(|(_, rows)| rows.bytes()).sum()
    }
}
