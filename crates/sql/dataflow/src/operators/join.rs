//! Joins of all kinds on equal keys, with a further condition.
//!
//! The changes of one side and key are matched together against the other side's stored rows, and
//! are then stored themselves. So each pair is found once, by the later of its rows.

use sql_algebra::{JoinKey, JoinKind};
use sql_scalar::{Error, Result, Scalar, sort_key};
use sql_types::Value;

use super::{Context, Operator};
use crate::pending::{Bag, Pending};
use crate::state::{Cursor, pop_number};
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
    fn alone_if_matched(&self, side: usize) -> Option<bool> {
        match (self.kind, side) {
            (JoinKind::Semi, LEFT) => Some(true),
            (JoinKind::Left | JoinKind::Anti, LEFT)
            | (JoinKind::Right, RIGHT)
            | (JoinKind::Full, _) => Some(false),
            _ => None,
        }
    }

    /// Returns false if a null keeps the row from matching any other.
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
    pub(super) fn pair(&self, rows: [&[Value]; 2], weight: i64, cx: &mut Context<'_>) -> bool {
        let row = rows.concat();
        let test = self.residual.as_ref().map_or(Ok(true), |it| it.test(&row, cx.env));
        let is_match = test.map_err(|error| cx.failures.add(error, weight)) == Ok(true);
        if is_match && self.emits_pairs() {
            cx.emit(row, weight);
        }
        is_match
    }

    /// Emits a row without a partner, if the kind of join says so.
    pub(super) fn alone(
        &self,
        side: usize,
        row: &[Value],
        is_matched: bool,
        weight: i64,
        cx: &mut Context<'_>,
    ) {
        if self.alone_if_matched(side) == Some(is_matched) {
            let nulls =
                vec![Value::Null; if self.emits_pairs() { self.widths[1 - side] } else { 0 }];
            cx.emit(in_order(side, row, &nulls).concat(), weight);
        }
    }
}

fn in_order<'a>(side: usize, own: &'a [Value], other: &'a [Value]) -> [&'a [Value]; 2] {
    if side == LEFT { [own, other] } else { [other, own] }
}

/// The changes of one side and key, on their way through the other side's rows.
struct Probe {
    side: usize,
    key: Vec<u8>,
    changes: Vec<Change>,
    /// By change.
    matches: Vec<i64>,
    cursor: Cursor,
    /// What is left of an entry of [`Layout::Batches`].
    batch: std::vec::IntoIter<Value>,
}

impl Probe {
    /// Matches all changes against one stored row. Returns the change of that row's matches.
    fn meet(
        &mut self,
        on: &Condition,
        other: &[Value],
        copies: i64,
        cx: &mut Context<'_>,
    ) -> Result<i64> {
        let mut gained = 0;
        cx.work += self.changes.len();
        for ((row, weight), matches) in self.changes.iter().zip(&mut self.matches) {
            let product = weight.checked_mul(copies).filter(|it| it.unsigned_abs() <= COPIES_MAX);
            let product =
                product.ok_or_else(|| Error::new("54000", "a join has too many equal rows"))?;
            if on.pair(in_order(self.side, row, other), product, cx) {
                *matches += copies;
                gained += weight;
            }
        }
        Ok(gained)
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
        key: Vec<u8>,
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
            batch: Vec::new().into_iter(),
        }))
    }

    /// Meets the next stored row. Returns false after the last.
    fn advance(&self, probe: &mut Probe, cx: &mut Context<'_>) -> Result<bool> {
        let other = 1 - probe.side;
        if probe.batch.len() > 0 {
            let mut row: Row = probe.batch.by_ref().take(self.on.widths[other] + 1).collect();
            let copies = pop_number(&mut row);
            probe.meet(&self.on, &row, copies, cx)?;
            return Ok(true);
        }
        let Some((key, mut row)) = probe.cursor.next(&mut cx.state)? else { return Ok(false) };
        match self.layouts[other] {
            Layout::Batches => probe.batch = row.into_iter(),
            Layout::Count => _ = probe.meet(&self.on, &[], 1, cx)?,
            Layout::Rows => {
                let (copies, old) = (pop_number(&mut row), pop_number(&mut row));
                let new = old + probe.meet(&self.on, &row, copies, cx)?;
                if new != old && self.on.alone_if_matched(other).is_some() {
                    cx.state.put(&key, &[&row, &[new, copies].map(Value::Bigint)])?;
                    if old == 0 || new == 0 {
                        self.alone(other, &row, old, -copies, cx);
                        self.alone(other, &row, new, copies, cx);
                    }
                }
            }
        }
        Ok(true)
    }

    fn complete(&self, probe: Probe, cx: &mut Context<'_>) -> Result<()> {
        let Probe { side, key, changes, matches, .. } = probe;
        let layout = (!self.has_ended[1 - side]).then_some(self.layouts[side]);
        if layout == Some(Layout::Batches) {
            for batch in changes.chunks(BATCH_ROWS) {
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
    fn push(&mut self, side: usize, row: Row, weight: i64, cx: &mut Context<'_>) -> Result<()> {
        if self.on.key(side, &row, &mut self.key, cx)? {
            let (changes, bytes) = self.pending[side].entry(&self.key);
            *bytes += row_bytes(&row);
            changes.push((row, weight));
        } else {
            self.on.alone(side, &row, false, weight, cx);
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

    fn bytes(&self) -> usize {
        self.pending[LEFT].bytes + self.pending[RIGHT].bytes
    }
}
