//! The relational operators.

use sql_scalar::{Scalar, Type};
use sql_types::Value;

use crate::{AggregateCall, SetCall, SortKey, WindowCall};

/// A query with the parts that apply to its result as a whole.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub rel: Rel,
    /// The names of the first columns of `rel`. Further columns only serve `order`.
    pub names: Vec<String>,
    pub order: Vec<SortKey>,
    pub offset: u64,
    pub limit: Option<u64>,
}

/// A bag of rows with positional columns.
#[derive(Clone, Debug, PartialEq)]
pub enum Rel {
    Scan(Scan),
    /// Literal rows, whose expressions read no column.
    Values {
        types: Vec<Type>,
        rows: Vec<Vec<Scalar>>,
    },
    /// The rows for which `predicate` is true.
    Filter {
        input: Box<Rel>,
        predicate: Scalar,
    },
    Project {
        input: Box<Rel>,
        columns: Vec<Scalar>,
    },
    /// The input's columns, those of each call, and with `ordinality` a `bigint` counting from 1.
    /// The calls advance together, and those that end early are padded with nulls.
    FlatMap {
        input: Box<Rel>,
        calls: Vec<SetCall>,
        ordinality: bool,
    },
    Join(Box<Join>),
    /// Joins each left row with the version of a right row that was current at `time`, a
    /// timestamp over the left row. The kind is `Inner` or `Left`.
    ///
    /// The right side is a [`Scan`] of versions. Its last [`VERSION_COLUMNS`] columns are not part
    /// of the output, or of the row that `residual` reads. After optimizing, the keys are exactly
    /// the right side's unique key, and `residual` applies to the version that they find.
    TemporalJoin {
        join: Box<Join>,
        time: Scalar,
    },
    /// The values of `group`, then a column for each call. Without `group` there is exactly one
    /// row, even if the input is empty. `DISTINCT` is an aggregate without calls.
    Aggregate {
        input: Box<Rel>,
        group: Vec<Scalar>,
        calls: Vec<AggregateCall>,
    },
    /// `UNION ALL` of one or more inputs with the same types.
    Union(Vec<Rel>),
    TopN {
        input: Box<Rel>,
        top: TopN,
    },
    /// The input's columns, then a column for each call.
    Window {
        input: Box<Rel>,
        partition: Vec<Scalar>,
        order: Vec<SortKey>,
        calls: Vec<WindowCall>,
    },
    /// The input's columns, then the start and the end of the row's session, with the type of
    /// `time`. Neighbors at most `gap` microseconds apart share a session, which ends `gap` after
    /// its last row. Rows with a null time are dropped.
    Session {
        input: Box<Rel>,
        partition: Vec<Scalar>,
        time: Scalar,
        gap: i64,
    },
    /// Evaluates `subquery` for each input row. The optimizer removes this operator.
    ///
    /// Within `subquery`, `Outer { depth: 1, index }` is a column of `input`, depth 2 is the input
    /// of the `Apply` whose subquery holds this one, and so on.
    Apply {
        input: Box<Rel>,
        subquery: Box<Rel>,
        kind: ApplyKind,
    },
    /// The rows of `body`, in which each [`Rel::Shared`] with this `id` has those of `shared`. That is
    /// computed once with all its columns, and reads no outer row.
    With {
        body: Box<Rel>,
        id: u64,
        shared: Box<Rel>,
    },
    Shared {
        id: u64,
        types: Vec<Type>,
        is_append_only: bool,
    },
}

/// A scan of versions appends the version's time (`timestamptz`), its offset (`bigint`), and
/// whether it is a deletion (`boolean`). A deletion has only its key columns set.
pub const VERSION_COLUMNS: usize = 3;

/// A stored table, stream or materialized view.
#[derive(Clone, Debug, PartialEq)]
pub struct Relation {
    /// Chosen by whoever resolves names, and equal for scans of the same relation.
    pub id: u64,
    pub name: String,
    pub column_names: Vec<String>,
    pub types: Vec<Type>,
    /// Columns in which no two rows agree, with nulls counted as equal.
    pub unique_key: Option<Vec<usize>>,
    pub append_only: bool,
    /// Only an append-only relation has one.
    pub watermark: Option<Watermark>,
}

/// A row is late if its timestamp is more than a delay behind that of an earlier row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermark {
    pub column: usize,
    pub delay_micros: i64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Scan {
    pub relation: Relation,
    /// The columns of the relation that the scan yields, in ascending order.
    pub columns: Vec<usize>,
    /// Whether it yields every version of each row, with [`VERSION_COLUMNS`] more columns.
    pub versions: bool,
    /// If set, only rows whose unique key equals one of these distinct values are needed. The
    /// filter that implies this stays in the plan, so a reader may yield other rows too.
    pub keys: Option<Vec<Vec<Value>>>,
}

/// The left columns, then the right ones unless the kind is `Semi` or `Anti`.
///
/// The binder may put the whole condition into `residual`: the optimizer finds the keys.
#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub kind: JoinKind,
    pub left: Rel,
    pub right: Rel,
    pub keys: Vec<JoinKey>,
    /// A further condition for a match, over the left columns followed by the right ones.
    pub residual: Option<Scalar>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// The left rows that have a match.
    Semi,
    /// The left rows that have none.
    Anti,
}

/// Two expressions that are equal exactly if their sort keys are.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinKey {
    /// Over the left row.
    pub left: Scalar,
    /// Over the right row alone, so its first column is 0.
    pub right: Scalar,
    /// Whether null matches null.
    pub null_safe: bool,
}

/// Keeps the rows of each partition with `offset < rank <= offset + limit`.
#[derive(Clone, Debug, PartialEq)]
pub struct TopN {
    pub partition: Vec<Scalar>,
    pub order: Vec<SortKey>,
    pub offset: u64,
    pub limit: Option<u64>,
    pub ranking: Ranking,
    /// Whether the rank is appended as a `bigint` column.
    pub with_rank: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ranking {
    RowNumber,
    Rank,
    DenseRank,
}

/// What [`Rel::Apply`] appends to each input row.
#[derive(Clone, Debug, PartialEq)]
pub enum ApplyKind {
    /// The subquery's one column: null without a row, and error 21000 with several.
    Scalar,
    /// Whether the subquery has a row.
    Exists,
    /// The three-valued `OR` of a test over the subquery's rows. The test's columns are the
    /// input's followed by the subquery's, and its `Outer` references count as in the input.
    /// `x op ALL (q)` is `NOT Any(NOT (x op q))`.
    Any(Scalar),
    /// The columns of each row of the subquery.
    Lateral,
    /// Like `Lateral`, with nulls if there is no row. `ON` is a filter within the subquery.
    LeftLateral,
}
