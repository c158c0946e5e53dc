//! What a query's conditions on hidden columns say of a record before it is decoded.

use std::ops::RangeInclusive;

use sql_algebra::{Rel, Scan};
use sql_scalar::{Comparison, Env, Kind, Scalar, Value, Volatility};

use super::Shape;
use super::shape::Place;
use crate::InputRecord;

/// The row that the conditions read.
const PLACES: [Place; 4] =
    [Place::Partition, Place::Offset, Place::Timestamp, Place::TimestampMillis];

const ANY: RangeInclusive<i64> = i64::MIN..=i64::MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordBounds {
    pub partitions: RangeInclusive<i64>,
    pub offsets: RangeInclusive<i64>,
    /// The records' timestamps.
    pub times_ms: RangeInclusive<i64>,
}

impl Default for RecordBounds {
    fn default() -> Self {
        Self { partitions: ANY, offsets: ANY, times_ms: ANY }
    }
}

#[derive(Clone)]
pub struct RecordFilter {
    /// A record is needed if it meets all conditions of one scan.
    scans: Vec<Vec<Scalar>>,
    env: Env,
}

impl RecordFilter {
    /// For the relation `id` of an optimized plan. Returns `None` if every record may matter, as it
    /// does wherever a record can replace a row.
    pub(crate) fn new(rel: &Rel, id: u64, shape: &Shape, env: &Env) -> Option<Self> {
        let mut scans = Vec::new();
        for operator in rel.operators() {
            if let Rel::Filter { input, predicate } = operator
                && let Rel::Scan(scan) = &**input
                && scan.relation.id == id
                && scan.relation.append_only
            {
                let parts = conjuncts(predicate).iter();
                scans.push(Vec::from_iter(parts.filter_map(|it| over_places(it, scan, shape))));
            }
        }
        scans.retain(|conditions| !conditions.is_empty());
        let count = rel.scans().iter().filter(|it| it.relation.id == id).count();
        (scans.len() == count).then(|| Self { scans, env: env.clone() })
    }

    /// Whether the query has no use for the record. A condition that fails excludes nothing.
    pub fn excludes(&self, record: &InputRecord) -> bool {
        let InputRecord { partition, offset, timestamp, .. } = *record;
        let row = PLACES.map(|place| place_value(place, partition, offset, timestamp));
        let is_false = |condition: &Scalar| matches!(condition.test(&row, &self.env), Ok(false));
        self.scans.iter().all(|conditions| conditions.iter().any(is_false))
    }

    /// No record outside these is needed.
    pub fn bounds(&self) -> RecordBounds {
        let hull = |range_of: &dyn Fn(&[Scalar]) -> RangeInclusive<i64>| {
            let ranges = || self.scans.iter().map(|conditions| range_of(conditions));
            let first = ranges().map(|it| *it.start()).min().unwrap_or(i64::MIN);
            first..=ranges().map(|it| *it.end()).max().unwrap_or(i64::MAX)
        };
        RecordBounds {
            partitions: hull(&|it| range(it, Place::Partition).unwrap_or(ANY)),
            offsets: hull(&|it| range(it, Place::Offset).unwrap_or(ANY)),
            times_ms: hull(&times_ms),
        }
    }
}

/// Returns a hidden column of a record.
pub(super) fn place_value(place: Place, partition: i32, offset: i64, timestamp: i64) -> Value {
    match place {
        Place::Partition => Value::Integer(partition),
        Place::Offset => Value::Bigint(offset),
        Place::Timestamp => {
            timestamp.checked_mul(1_000).filter(|it| *it >= 0).map_or(Value::Null, Value::Bigint)
        }
        Place::TimestampMillis => Value::Bigint(timestamp),
        Place::Value | Place::Key | Place::Header => Value::Null,
    }
}

/// Whether a scan's filter is true for all records within its [`RecordBounds`].
pub(super) fn is_only_bounds(predicate: &Scalar, scan: &Scan, shape: &Shape) -> bool {
    let is_bound = |it: Scalar| PLACES.iter().any(|place| compared_range(&it, *place).is_some());
    conjuncts(predicate).iter().all(|it| over_places(it, scan, shape).is_some_and(is_bound))
}

fn conjuncts(predicate: &Scalar) -> &[Scalar] {
    match &predicate.kind {
        Kind::And(parts) => parts,
        _ => std::slice::from_ref(predicate),
    }
}

fn intersect(one: RangeInclusive<i64>, other: RangeInclusive<i64>) -> RangeInclusive<i64> {
    *one.start().max(other.start())..=*one.end().min(other.end())
}

/// Returns `None` if no condition bounds the column.
fn range(conditions: &[Scalar], place: Place) -> Option<RangeInclusive<i64>> {
    conditions.iter().filter_map(|it| compared_range(it, place)).reduce(intersect)
}

fn times_ms(conditions: &[Scalar]) -> RangeInclusive<i64> {
    let millis = range(conditions, Place::TimestampMillis).unwrap_or(ANY);
    let Some(micros) = range(conditions, Place::Timestamp) else { return millis };
    // The column is NULL for a negative timestamp, and for one that it cannot hold.
    let first = (*micros.start()).max(0).unsigned_abs().div_ceil(1_000) as i64;
    intersect(millis, first..=micros.end().div_euclid(1_000))
}

/// Returns a condition of a scan as one over [`PLACES`], if it depends on nothing else.
fn over_places(condition: &Scalar, scan: &Scan, shape: &Shape) -> Option<Scalar> {
    let (mut moved, mut fits) = (condition.clone(), condition.volatility() <= Volatility::Zoned);
    moved.walk_mut(&mut |node| {
        if let Kind::Column(at) = &mut node.kind {
            let column = scan.columns.get(*at).and_then(|it| shape.columns.get(*it));
            match column.and_then(|column| PLACES.iter().position(|it| *it == column.place)) {
                Some(position) => *at = position,
                None => fits = false,
            }
        }
    });
    fits.then_some(moved)
}

fn compared_range(condition: &Scalar, place: Place) -> Option<RangeInclusive<i64>> {
    let Kind::Compare { op, left, right } = &condition.kind else { return None };
    let (op, column, constant) =
        if left.as_constant().is_some() { (op.flipped(), right, left) } else { (*op, left, right) };
    let value = match constant.as_constant()? {
        Value::Integer(value) => i64::from(*value),
        Value::Bigint(value) => *value,
        _ => return None,
    };
    match op {
        _ if PLACES[column.uncast().as_column()?] != place => None,
        Comparison::Eq | Comparison::NotDistinct => Some(value..=value),
        Comparison::Lt => Some(i64::MIN..=value.saturating_sub(1)),
        Comparison::LtEq => Some(i64::MIN..=value),
        Comparison::Gt => Some(value.saturating_add(1)..=i64::MAX),
        Comparison::GtEq => Some(value..=i64::MAX),
        Comparison::NotEq => None,
    }
}
