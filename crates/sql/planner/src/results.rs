//! The rows that a SELECT returns to its client, with DISTINCT, ORDER BY, OFFSET and LIMIT.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use budget::{Account, Exhausted, Reservation};
use sql_expr::{compare, deep_size};
use sql_syntax::Query;
use sql_types::{SqlType, Value};

use crate::analyze::Projection;
use crate::error::{Result, reject};
use crate::settings::TRANSIENT_STATE_BYTES;
use crate::{RunError, Settings};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultColumn {
    pub name: String,
    pub sql_type: SqlType,
    /// Only pull queries on tables mark their keys.
    pub is_key: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultRow {
    pub values: Vec<Value>,
    /// The row of a table was deleted. Only its key columns have values.
    pub tombstone: bool,
}

impl ResultRow {
    /// Returns roughly the memory that it takes.
    pub fn bytes(&self) -> usize {
        row_bytes(&self.values)
    }
}

pub(crate) fn row_bytes(values: &[Value]) -> usize {
    size_of::<ResultRow>() + values.iter().map(deep_size).sum::<usize>()
}

#[derive(Clone, Copy, Debug)]
struct Direction {
    is_descending: bool,
    nulls_first: bool,
}

/// A row as a struct. Hashing would not do: the hash of a map is only its length.
#[derive(Clone, Debug)]
struct DistinctRow(Value);

impl Ord for DistinctRow {
    fn cmp(&self, other: &Self) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for DistinctRow {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DistinctRow {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for DistinctRow {}

/// What a query holds of the memory pool. A copy of a plan's merger begins without an account.
#[derive(Debug, Default)]
struct Reserved {
    reservation: Option<Reservation>,
    refusal: Option<Exhausted>,
}

impl Clone for Reserved {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl Reserved {
    /// Returns false if the pool refuses, or has stopped the query.
    fn cover(&mut self, bytes: usize) -> bool {
        const STEP_BYTES: usize = 256 << 10;
        let Some(reservation) = &mut self.reservation else { return true };
        let mut result = reservation.account().check();
        if bytes.abs_diff(reservation.bytes()) > STEP_BYTES {
            result = result.and_then(|()| reservation.try_resize(bytes));
        }
        self.refusal = result.err();
        self.refusal.is_none()
    }
}

/// Applies DISTINCT, ORDER BY, OFFSET and LIMIT to rows that end with their sort keys.
#[derive(Clone, Debug, Default)]
pub struct Merger {
    /// The number of result columns.
    width: usize,
    order: Vec<Direction>,
    /// What is left of OFFSET.
    offset: usize,
    remaining: Option<usize>,
    /// With DISTINCT, the rows so far.
    seen: Option<BTreeSet<DistinctRow>>,
    seen_bytes: usize,
    kept: Vec<Vec<Value>>,
    kept_bytes: usize,
    /// The memory limit of the whole query.
    pub(crate) bytes_max: usize,
    reserved: Reserved,
}

impl Merger {
    pub(crate) fn new(query: &Query, projection: &Projection, settings: &Settings) -> Result<Self> {
        for key in projection.sort_keys.iter().map(|key| &key.value.expr) {
            if query.is_distinct && projection.outputs.iter().all(|it| it.value.expr != *key) {
                reject!(at key.position, "With DISTINCT, the expressions of ORDER BY must be selected.");
            }
        }
        // As in PostgreSQL, null is larger than any value.
        let order = query.order_by.iter().map(|item| Direction {
            is_descending: item.is_descending,
            nulls_first: item.nulls_first.unwrap_or(item.is_descending),
        });
        let remaining = query.limit.and_then(|limit| usize::try_from(limit).ok());
        Ok(Merger {
            width: projection.outputs.len(),
            order: order.collect(),
            offset: query.offset.unwrap_or(0),
            remaining,
            seen: query.is_distinct.then(BTreeSet::new),
            ..Self::unordered(settings)
        })
    }

    /// Returns one that passes every row on.
    pub(crate) fn unordered(settings: &Settings) -> Self {
        Merger { bytes_max: settings.transient_bytes_max(), ..Self::default() }
    }

    /// Makes [`Self::check_memory`] reserve from the memory pool.
    pub fn set_account(&mut self, account: &Account) {
        self.reserved.reservation = Some(account.reservation());
    }

    /// Whether it keeps rows, and has no account for them yet.
    pub fn needs_account(&self) -> bool {
        self.reserved.reservation.is_none() && self.kept_bytes + self.seen_bytes > 0
    }

    /// Takes a row of [`crate::PullPlan`], and appends it to `out` unless it has to be sorted.
    pub fn push(&mut self, values: Vec<Value>, out: &mut Vec<ResultRow>) {
        self.push_row(ResultRow { values, tombstone: false }, out);
    }

    pub(crate) fn push_row(&mut self, row: ResultRow, out: &mut Vec<ResultRow>) {
        if self.is_done() {
            return;
        }
        if let Some(seen) = &mut self.seen {
            if !seen.insert(DistinctRow(Value::Struct(row.values[..self.width].into()))) {
                return;
            }
            self.seen_bytes += row.bytes();
        }
        if self.order.is_empty() {
            if self.offset > 0 {
                self.offset -= 1;
                return;
            }
            self.remaining = self.remaining.map(|remaining| remaining - 1);
            return out.push(row);
        }
        self.kept_bytes += row.bytes();
        self.kept.push(row.values);
        if self.kept.len() > self.needed().saturating_mul(2) {
            self.shrink();
        }
    }

    /// Returns the number of distinct rows up to the end of the result.
    fn needed(&self) -> usize {
        self.remaining.unwrap_or(usize::MAX).saturating_add(self.offset)
    }

    fn shrink(&mut self) {
        let mut kept = std::mem::take(&mut self.kept);
        self.keep_first(&mut kept);
        self.kept_bytes = kept.iter().map(|row| row_bytes(row)).sum();
        self.kept = kept;
    }

    /// Returns the memory that is left, if the rest of the query takes `other_bytes`.
    ///
    /// # Errors
    /// The query needs more than `ksql.query.transient.state.max.bytes`, or than the pool has.
    pub fn check_memory(&mut self, other_bytes: usize) -> Result<usize, RunError> {
        let other_bytes = other_bytes + self.seen_bytes;
        if self.kept_bytes + other_bytes > self.bytes_max {
            self.shrink();
            // Without some room, every further row would be followed by a sort.
            if self.kept_bytes + self.kept_bytes / 8 + other_bytes > self.bytes_max {
                return Err(self.exceeded());
            }
        }
        if !self.reserved.cover(self.kept_bytes + other_bytes) {
            return Err(self.exceeded());
        }
        Ok(self.bytes_max - self.kept_bytes - other_bytes)
    }

    pub(crate) fn exceeded(&self) -> RunError {
        if let Some(refusal) = &self.reserved.refusal {
            return RunError(refusal.to_string());
        }
        RunError(format!(
            "The state of the query exceeds {} ({} bytes). Use CREATE TABLE AS SELECT or CREATE STREAM AS \
             SELECT, which keep their state on disk.",
            TRANSIENT_STATE_BYTES.name, self.bytes_max
        ))
    }

    /// Returns whether LIMIT is reached, so that no further row matters.
    pub fn is_done(&self) -> bool {
        self.remaining == Some(0)
    }

    /// Appends the sorted rows.
    pub fn finish(&mut self, out: &mut Vec<ResultRow>) {
        let mut kept = std::mem::take(&mut self.kept);
        self.keep_first(&mut kept);
        out.extend(kept.into_iter().skip(self.offset).map(|mut values| {
            values.truncate(self.width);
            ResultRow { values, tombstone: false }
        }));
    }

    /// Keeps only the rows that can be in the result.
    pub(crate) fn cut(&self, rows: &mut Vec<Vec<Value>>) {
        if self.seen.is_none() && rows.len() > self.needed() {
            self.keep_first(rows);
        }
    }

    fn keep_first(&self, rows: &mut Vec<Vec<Value>>) {
        if !self.order.is_empty() {
            rows.sort_by(|a, b| self.compare(a, b));
        }
        rows.truncate(self.needed());
    }

    /// Returns whether so many unsorted rows are enough.
    pub(crate) fn is_satisfied_by(&self, rows: usize) -> bool {
        self.is_done() || (self.order.is_empty() && self.seen.is_none() && rows >= self.needed())
    }

    fn compare(&self, a: &[Value], b: &[Value]) -> Ordering {
        let keys = a.iter().zip(b).skip(self.width).zip(&self.order);
        let mut orderings = keys.map(|((a, b), direction)| match (a.is_null(), b.is_null()) {
            (false, false) if direction.is_descending => compare(b, a),
            (false, false) => compare(a, b),
            (a, b) if direction.nulls_first => b.cmp(&a),
            (a, b) => a.cmp(&b),
        });
        orderings.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
    }
}
