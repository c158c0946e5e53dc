//! Joins of all kinds on equal keys, with a further condition.
//!
//! The changes of one side and key are matched together against the other side's stored rows, and
//! are then stored themselves. So each pair is found once, by the later of its rows.

use bytes::Bytes;
use sql_algebra::{JoinKey, JoinKind};
use sql_scalar::{Datum, Error, Result, Scalar, sort_key};
use sql_types::Value;

use super::{Context, Operator, Returned};
use crate::batch::{chunks, take_row};
use crate::key_table::Key;
use crate::pending::{Bag, Pending};
use crate::state::{Cursor, corrupt, decode_changes, encode_changes, pop_number};
use crate::{Change, Row, keys, row_bytes};

pub(super) const LEFT: usize = 0;
pub(super) const RIGHT: usize = 1;
/// The most rows in an entry of [`Layout::Batches`].
const BATCH_ROWS: usize = 64;
/// Keeps sums of weights far from overflowing.
const COPIES_MAX: u64 = 1 << 40;

/// How a side is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// An entry for each distinct row, with the number of its matches and of its copies.
    Rows,
    /// Rows that never change, each with its weight, and many in one entry.
    Batches,
    /// Only the number of rows of each key. The other side sees one empty row.
    Count,
}

#[derive(Clone)]
pub(crate) struct Condition {
    pub(crate) kind: JoinKind,
    pub(crate) keys: Vec<JoinKey>,
    pub(crate) residual: Option<Scalar>,
    pub(crate) widths: [usize; 2],
}

impl Condition {
    pub(crate) fn layout(&self, side: usize, is_append_only: bool) -> Layout {
        if side == RIGHT && !self.emits_pairs() && self.residual.is_none() {
            Layout::Count
        } else if is_append_only && self.alone_if_matched(side).is_none() {
            Layout::Batches
        } else {
            Layout::Rows
        }
    }

    pub(crate) fn emits_pairs(&self) -> bool {
        !matches!(self.kind, JoinKind::Semi | JoinKind::Anti)
    }

    /// If a side's rows are emitted without a partner: whether those are the ones with a match.
    pub(super) fn alone_if_matched(&self, side: usize) -> Option<bool> {
        match (self.kind, side) {
            (JoinKind::Semi, LEFT) => Some(true),
            (JoinKind::Left | JoinKind::Anti, LEFT)
            | (JoinKind::Right, RIGHT)
            | (JoinKind::Full, _) => Some(false),
            _ => None,
        }
    }

    /// Returns false if a null keeps the row from matching any other.
    #[inline]
    pub(super) fn key(
        &self,
        side: usize,
        row: &[Value],
        out: &mut Vec<u8>,
        cx: &Context<'_>,
    ) -> Result<bool> {
        out.clear();
        for key in &self.keys {
            let scalar = if side == LEFT { &key.left } else { &key.right };
            let value = scalar.eval_ref(row, cx.env)?;
            if value.is_null() && !key.null_safe {
                return Ok(false);
            }
            sort_key(&value, &scalar.ty, false, false, out);
        }
        keys::shorten(out, 0);
        Ok(true)
    }

    /// Returns whether two rows match, and emits them if the kind of join says so.
    #[inline]
    pub(super) fn pair(&self, rows: [&[Value]; 2], weight: i64, cx: &mut Context<'_>) -> bool {
        let is_emitted = self.emits_pairs() && weight != 0;
        if self.residual.is_none() && !is_emitted {
            return true;
        }
        let (env, mut is_match) = (cx.env, false);
        let added: Result<bool> = cx.out.try_add(weight, |values, start| {
            values.extend_from_slice(rows[LEFT]);
            values.extend_from_slice(rows[RIGHT]);
            let row = &values[start..];
            is_match = self.residual.as_ref().map_or(Ok(true), |it| it.test(row, env))?;
            Ok(is_match && is_emitted)
        });
        if let Err(error) = added {
            cx.failures.add(error, weight);
        }
        is_match
    }

    /// Emits a row without a partner, if the kind of join says so.
    #[inline]
    pub(super) fn alone(
        &self,
        side: usize,
        row: &[Value],
        is_matched: bool,
        weight: i64,
        cx: &mut Context<'_>,
    ) {
        if self.alone_if_matched(side) == Some(is_matched) {
            let width = if self.emits_pairs() { self.widths[1 - side] } else { 0 };
            let (own, nulls) = (row.iter().cloned(), std::iter::repeat_n(Value::Null, width));
            if side == LEFT {
                cx.emit(own.chain(nulls), weight);
            } else {
                cx.emit(nulls.chain(own), weight);
            }
        }
    }
}

pub(super) fn in_order<'a>(side: usize, own: &'a [Value], other: &'a [Value]) -> [&'a [Value]; 2] {
    if side == LEFT { [own, other] } else { [other, own] }
}

#[inline]
pub(super) fn copies_of_pair(weight: i64, copies: i64) -> Result<i64> {
    let product = weight.checked_mul(copies).filter(|it| it.unsigned_abs() <= COPIES_MAX);
    product.ok_or_else(|| Error::new("54000", "a join has too many equal rows"))
}

/// The changes of one side and key, on their way through the other side's rows.
struct Probe {
    side: usize,
    key: Key,
    changes: Vec<Change>,
    /// By change.
    matches: Vec<i64>,
    cursor: Cursor,
    /// The last entry of the cursor, and where the current row begins among its values.
    entry_key: Bytes,
    entry: Row,
    at: usize,
    /// The changes that have met the current row, and what they have added to its matches.
    met: usize,
    gained: i64,
}

impl Probe {
    /// Matches the changes against the current row, which has so many values. Returns false if the
    /// slice has ended first.
    fn meet(
        &mut self,
        on: &Condition,
        width: usize,
        copies: i64,
        cx: &mut Context<'_>,
    ) -> Result<bool> {
        let other = &self.entry[self.at..self.at + width];
        while let Some((row, weight)) = self.changes.get(self.met) {
            if on.pair(in_order(self.side, row, other), copies_of_pair(*weight, copies)?, cx) {
                self.matches[self.met] += copies;
                self.gained += weight;
            }
            self.met += 1;
            cx.work += 1;
            // The two halves of an update stay together.
            if self.met.is_multiple_of(2) && self.met < self.changes.len() && cx.is_spent() {
                return Ok(false);
            }
        }
        self.met = 0;
        Ok(true)
    }

    /// It is a stored format.
    fn to_stored(&self) -> Row {
        let numbers = [self.side as i64, self.at as i64, self.met as i64, self.gained];
        let keys = [&self.key[..], &self.entry_key[..]].map(|key| Value::Bytes(key.into()));
        let matches = self.matches.iter().copied().map(Value::Bigint).collect();
        let rows = [self.entry.clone(), encode_changes(&self.changes), matches];
        let parts = numbers.map(Value::Bigint).into_iter().chain(keys).chain(self.cursor.rest());
        parts.chain(rows.map(|row| Value::Struct(row.into()))).collect()
    }

    fn from_stored(stored: &[Value]) -> Option<Self> {
        let [side, at, met, gained, key, entry_key, from, to, entry, changes, matches] = stored
        else {
            return None;
        };
        Some(Self {
            side: side.int() as usize,
            key: Key::from(key.bytes()),
            changes: decode_changes(changes.items()),
            matches: matches.items().iter().map(Datum::int).collect(),
            cursor: Cursor::of_rest(from, to),
            entry_key: Bytes::copy_from_slice(entry_key.bytes()),
            entry: entry.items().to_vec(),
            at: at.int() as usize,
            met: met.int() as usize,
            gained: gained.int(),
        })
    }
}

pub(crate) struct Join {
    on: Condition,
    layouts: [Layout; 2],
    pending: [Pending<Vec<Change>>; 2],
    probe: Option<Probe>,
    has_ended: [bool; 2],
    /// Looks for the unmatched rows of a side, once the other has ended.
    sweep: Option<(usize, Cursor)>,
    key: Vec<u8>,
}

impl Join {
    pub(crate) fn new(on: Condition, layouts: [Layout; 2]) -> Self {
        Self {
            on,
            layouts,
            pending: Default::default(),
            probe: None,
            has_ended: [false; 2],
            sweep: None,
            key: Vec::new(),
        }
    }

    /// In a query that runs once, a row is not known to be unmatched until the other side ends.
    fn alone(&self, side: usize, row: &[Value], matches: i64, weight: i64, cx: &mut Context<'_>) {
        if matches > 0 || !cx.is_once || self.has_ended[1 - side] {
            self.on.alone(side, row, matches > 0, weight, cx);
        }
    }

    fn begin(
        &self,
        side: usize,
        key: Key,
        mut changes: Vec<Change>,
        cx: &mut Context<'_>,
    ) -> Result<Option<Probe>> {
        if self.layouts[side] == Layout::Count {
            let weight: i64 = changes.drain(..).map(|(_, weight)| weight).sum();
            if weight != 0
                && matches!(
                    cx.state.add(&cx.key(side as u8, &key, &[]), &[], weight)?,
                    (0, _) | (_, 0)
                )
            {
                changes.push((Row::new(), weight.signum()));
            }
        } else if changes.len() > 1
            && (self.on.widths[side] == 0 || changes.iter().any(|it| it.1 < 0))
        {
            let mut bag = Bag::default();
            changes.into_iter().for_each(|(row, weight)| bag.add(row, weight));
            changes = bag.take();
        }
        Ok((!changes.is_empty()).then(|| Probe {
            side,
            cursor: Cursor::all(cx.key(1 - side as u8, &key, &[])),
            key,
            matches: vec![0; changes.len()],
            changes,
            entry_key: Bytes::new(),
            entry: Row::new(),
            at: 0,
            met: 0,
            gained: 0,
        }))
    }

    /// Meets the next stored row, or goes on with the current one. Returns false after the last.
    fn advance(&self, probe: &mut Probe, cx: &mut Context<'_>) -> Result<bool> {
        if probe.at == probe.entry.len() {
            let Some((key, entry)) = probe.cursor.next(&mut cx.state)? else { return Ok(false) };
            probe.entry_key = key;
            probe.entry = entry;
            probe.at = 0;
        }
        let other = 1 - probe.side;
        let layout = self.layouts[other];
        // The values of the row, and those with the numbers after it.
        let (width, size) = match layout {
            Layout::Rows => (probe.entry.len().saturating_sub(2), probe.entry.len().max(2)),
            Layout::Batches => (self.on.widths[other], self.on.widths[other] + 1),
            Layout::Count => (0, 1),
        };
        let count = probe.entry.get(probe.at + size - 1).ok_or_else(corrupt)?.int();
        let copies = if layout == Layout::Count { 1 } else { count };
        if !probe.meet(&self.on, width, copies, cx)? {
            return Ok(true);
        }
        probe.at += size;
        let gained = std::mem::take(&mut probe.gained);
        if layout == Layout::Rows && gained != 0 && self.on.alone_if_matched(other).is_some() {
            let (row, old) = (&probe.entry[..width], probe.entry[width].int());
            let new = old + gained;
            cx.state.put(&probe.entry_key, &[row, &[new, copies].map(Value::Bigint)])?;
            if old == 0 || new == 0 {
                self.alone(other, row, old, -copies, cx);
                self.alone(other, row, new, copies, cx);
            }
        }
        Ok(true)
    }

    fn complete(&self, probe: Probe, cx: &mut Context<'_>) -> Result<()> {
        let Probe { side, key, changes, matches, .. } = probe;
        let layout = (!self.has_ended[1 - side]).then_some(self.layouts[side]);
        if layout == Some(Layout::Batches) {
            for batch in chunks(&changes, BATCH_ROWS) {
                let weights: Vec<_> =
                    batch.iter().map(|(_, weight)| [Value::Bigint(*weight)]).collect();
                let parts: Vec<_> = batch
                    .iter()
                    .zip(&weights)
                    .flat_map(|(it, weight)| [&it.0[..], weight])
                    .collect();
                let id = keys::number(cx.state.next_id());
                cx.state.put(&cx.key(side as u8, &key, &id), &parts)?;
            }
            return Ok(());
        }
        for ((mut row, weight), matches) in changes.into_iter().zip(matches) {
            self.alone(side, &row, matches, weight, cx);
            if layout == Some(Layout::Rows) {
                let identity = cx.state.identity(&row);
                row.push(Value::Bigint(matches));
                cx.state.add(&cx.key(side as u8, &key, &identity), &row, weight)?;
            }
        }
        Ok(())
    }
}

impl Operator for Join {
    fn push(
        &mut self,
        side: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        if self.on.key(side, row, &mut self.key, cx)? {
            let (changes, bytes) = self.pending[side].entry(&self.key);
            *bytes += row_bytes(row);
            changes.push((take_row(row), weight));
        } else {
            self.on.alone(side, row, false, weight, cx);
        }
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.iter_mut().for_each(Pending::flush);
    }

    fn end(&mut self, side: usize, cx: &mut Context<'_>) {
        self.has_ended[side] = true;
        if self.on.alone_if_matched(1 - side) == Some(false) {
            self.sweep = Some((1 - side, Cursor::all(cx.key(1 - side as u8, &[], &[]))));
        }
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if let Some(mut probe) = self.probe.take() {
            while self.advance(&mut probe, cx)? {
                if cx.is_spent() {
                    self.probe = Some(probe);
                    return Ok(true);
                }
            }
            self.complete(probe, cx)?;
            return Ok(true);
        }
        // With the right side first, fewer left rows are emitted as unmatched and then retracted.
        for side in [RIGHT, LEFT] {
            if let Some((key, changes)) = self.pending[side].next() {
                self.probe = self.begin(side, key, changes, cx)?;
                return Ok(true);
            }
        }
        let Some((side, cursor)) = &mut self.sweep else { return Ok(false) };
        if let Some((_, mut row)) = cursor.next(&mut cx.state)? {
            let (copies, matches) = (pop_number(&mut row), pop_number(&mut row));
            self.on.alone(*side, &row, matches > 0, copies, cx);
        } else {
            self.sweep = None;
        }
        Ok(true)
    }

    fn suspend(&mut self, returned: &mut Returned, _: &mut Context<'_>) -> Result<Row> {
        for (pending, returned) in self.pending.iter_mut().zip(returned) {
            returned.extend(pending.take_values().flatten());
        }
        Ok(self.probe.as_ref().map(Probe::to_stored).unwrap_or_default())
    }

    fn restore_position(&mut self, position: &[Value], _: &mut Context<'_>) -> Result<()> {
        self.probe = Some(Probe::from_stored(position).ok_or_else(corrupt)?);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.pending[LEFT].bytes + self.pending[RIGHT].bytes
    }
}
