//! Calls of functions that read or yield several rows.

use sql_scalar::{Aggregate, Scalar, Type};

use crate::Ranking;

#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    pub value: Scalar,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct AggregateCall {
    pub function: Aggregate,
    pub args: Vec<Scalar>,
    pub distinct: bool,
    pub filter: Option<Scalar>,
    pub order: Vec<SortKey>,
}

/// Yields any number of rows for one input row.
#[derive(Clone, Debug, PartialEq)]
pub enum SetCall {
    Function(sql_scalar::SetCall),
    /// The start and the end, with the type of `time`, of each hopping window that contains
    /// `time`. Windows are `size` microseconds long and start at multiples of `slide` since 1970.
    Hop {
        time: Scalar,
        slide: i64,
        size: i64,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub struct WindowCall {
    pub function: WindowFunction,
    pub args: Vec<Scalar>,
    /// Only for aggregates.
    pub filter: Option<Scalar>,
    pub frame: Frame,
    pub ty: Type,
}

#[derive(Clone, Debug, PartialEq)]
pub enum WindowFunction {
    Ranking(Ranking),
    PercentRank,
    CumeDist,
    /// The number of buckets.
    Ntile(u64),
    /// `lag` (negative) and `lead`: the first argument at the row this far away. If there is no
    /// such row, the optional second argument at the current row.
    Shift(i64),
    FirstValue,
    LastValue,
    /// Counts from 1.
    NthValue(u64),
    Aggregate(Aggregate),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    pub start: FrameBound,
    pub end: FrameBound,
}

/// An inclusive end of a frame. Negative distances precede the current row.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    Unbounded,
    Rows(i64),
    /// A distance in peer groups. `RANGE ... CURRENT ROW` is `Groups(0)`.
    Groups(i64),
    /// `RANGE` with an offset: the value of the one sort key at which the frame ends, such as
    /// `time - interval '1 hour'`. It is an expression over the current row with the key's type.
    Value(Scalar),
}

impl Default for Frame {
    fn default() -> Self {
        Self { start: FrameBound::Unbounded, end: FrameBound::Groups(0) }
    }
}
