//! Applies changes to an ordered partition, and loads the rows around them that they can affect.

use std::collections::VecDeque;

use sql_scalar::{Datum, Env, Result};

use super::Context;
use super::window::{Over, Reach};
use crate::state::{Cursor, add_copies, pop_number};
use crate::{Change, Row, row_bytes};

pub(super) struct Item {
    /// The sort key and the identity.
    pub(super) key: Vec<u8>,
    pub(super) row: Row,
    /// Before and after the changes.
    pub(super) copies: [i64; 2],
}

impl Item {
    /// The rows of sessions end with their time.
    pub(super) fn time(&self) -> i64 {
        self.row.last().map_or(0, Datum::int)
    }
}

struct Loader<'a> {
    prefix: &'a [u8],
    over: &'a Over,
    env: &'a Env,
    items: Vec<Item>,
    bytes: usize,
    /// The part of that for the positions of the copies.
    position_bytes: usize,
    /// The unchanged rows since the last change, and the time of the last row.
    distance: i64,
    time: i64,
    /// For [`Reach::Range`]: the sort key of the last change.
    changed: Option<i64>,
}

impl Loader<'_> {
    fn read(&self, cursor: &mut Cursor, cx: &mut Context<'_>) -> Result<Option<Item>> {
        if matches!(self.over.reach, Reach::Rows(rows) if self.distance >= rows) {
            return Ok(None);
        }
        Ok(cursor.next(&mut cx.state)?.map(|(key, mut row)| Item {
            key: key[self.prefix.len()..].to_vec(),
            copies: [pop_number(&mut row); 2],
            row,
        }))
    }

    /// Returns the sort key for [`Reach::Range`], unless it is null. It was computed before, without an error.
    fn range_key(&self, row: &Row) -> Option<i64> {
        let Reach::Range(_) = self.over.reach else { return None };
        let value = self.over.order[0].value.eval_ref(row, self.env).ok()?;
        (!value.is_null()).then(|| value.int())
    }

    fn reaches(&self, row: &Row) -> bool {
        match self.over.reach {
            Reach::Range(width) => match (self.range_key(row), self.changed) {
                (Some(key), Some(changed)) => key.abs_diff(changed) <= width,
                (key, changed) => key == changed,
            },
            Reach::Partition => true,
            Reach::Rows(rows) => self.distance < rows,
            Reach::Gap(gap) => {
                row.last().map_or(0, Datum::int).abs_diff(self.time) <= gap.unsigned_abs()
            }
        }
    }

    fn add(&mut self, mut item: Item, cx: &mut Context<'_>) -> Result<()> {
        let [old, new] = item.copies;
        self.distance = if old == new { self.distance + old } else { 0 };
        self.time = item.time();
        if old != new {
            self.changed = self.range_key(&item.row);
        }
        if let Reach::Rows(rows) = self.over.reach {
            // Copies that only see each other have the same results before and after.
            let spare = (old.min(new) - rows).max(0);
            item.copies = [old - spare, new - spare];
        }
        let copies = item.copies[0].max(item.copies[1]) as usize;
        let position_bytes = copies * 3 * size_of::<usize>();
        self.position_bytes += position_bytes;
        self.bytes += item.key.len() + row_bytes(&item.row) + position_bytes;
        self.items.push(item);
        cx.work += 1;
        if cx.is_once {
            // The rows are the changes, which the pool counts already.
            super::check_memory(self.bytes, cx.bytes_max)?;
            return cx.reserve(self.position_bytes);
        }
        cx.load(self.bytes)
    }
}

/// Applies the first of the sorted changes and those near it, and returns their neighborhood.
pub(super) fn load(
    prefix: &[u8],
    over: &Over,
    changes: &mut VecDeque<(Vec<u8>, Change)>,
    cx: &mut Context<'_>,
) -> Result<Vec<Item>> {
    let Some((first, (row, _))) = changes.front() else { return Ok(Vec::new()) };
    let time = row.last().map_or(0, Datum::int);
    let mut loader = Loader {
        prefix,
        over,
        env: cx.env,
        items: Vec::new(),
        bytes: 0,
        position_bytes: 0,
        distance: 0,
        time,
        changed: None,
    };
    loader.changed = loader.range_key(row);
    let (mut earlier, mut later) = (Cursor::before(prefix, first), Cursor::starting(prefix, first));
    while let Some(item) = loader.read(&mut earlier, cx)?.filter(|item| loader.reaches(&item.row)) {
        loader.add(item, cx)?;
    }
    loader.items.reverse();
    (loader.distance, loader.time) = (0, time);
    let mut stored = loader.read(&mut later, cx)?;
    loop {
        let is_next = |key: &Vec<u8>| stored.as_ref().is_none_or(|item| *key <= item.key);
        let is_due =
            changes.front().is_some_and(|(key, (row, _))| is_next(key) && loader.reaches(row));
        let was_stored;
        if is_due && let Some((key, (row, weight))) = changes.pop_front() {
            let old = stored.take_if(|item| item.key == key).map_or(0, |item| item.copies[0]);
            let new = add_copies(old, weight)?;
            if !cx.is_once {
                cx.state.put_copies(&[prefix, &key].concat(), &row, new)?;
            }
            was_stored = old > 0;
            loader.add(Item { key, row, copies: [old, new] }, cx)?;
        } else if let Some(item) = stored.take_if(|item| loader.reaches(&item.row)) {
            was_stored = true;
            loader.add(item, cx)?;
        } else {
            return Ok(loader.items);
        }
        if was_stored {
            stored = loader.read(&mut later, cx)?;
        }
    }
}
