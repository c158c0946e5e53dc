//! Constructors of plans.

use sql_scalar::{Comparison, Scalar, Type};

use crate::expression::{conjuncts, shifted};
use crate::{
    AggregateCall, ApplyKind, Join, JoinKind, Query, Ranking, Rel, Relation, Scan, SortKey, TopN,
};

impl Rel {
    pub fn scan(relation: Relation) -> Self {
        Self::Scan(Scan::new(relation, false))
    }

    /// The right side of a temporal join.
    pub fn versions(relation: Relation) -> Self {
        Self::Scan(Scan::new(relation, true))
    }

    /// One row without columns.
    pub fn unit() -> Self {
        Self::Values { types: Vec::new(), rows: vec![Vec::new()] }
    }

    /// Moves the plan out, for rewriting in place.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Union(Vec::new()))
    }

    pub fn filter(self, predicate: Scalar) -> Self {
        Self::Filter { input: Box::new(self), predicate }
    }

    pub(crate) fn filter_all(self, predicates: Vec<Scalar>) -> Self {
        if predicates.is_empty() { self } else { self.filter(Scalar::and(predicates)) }
    }

    /// Adds no operator if `columns` are the input's own.
    pub fn project(self, columns: Vec<Scalar>) -> Self {
        if columns == self.columns() {
            return self;
        }
        Self::Project { input: Box::new(self), columns }
    }

    /// Appends computed columns.
    pub fn extend(self, more: Vec<Scalar>) -> Self {
        let mut columns = self.columns();
        columns.extend(more);
        self.project(columns)
    }

    pub fn select(self, indexes: &[usize]) -> Self {
        let columns = self.columns();
        self.project(indexes.iter().map(|&index| columns[index].clone()).collect())
    }

    pub fn distinct(self) -> Self {
        let columns = self.columns();
        if columns.is_empty() {
            // Without a group, an empty input would yield a row.
            return self.aggregate(vec![Scalar::boolean(true)], Vec::new()).project(columns);
        }
        self.aggregate(columns, Vec::new())
    }

    pub fn aggregate(self, group: Vec<Scalar>, calls: Vec<AggregateCall>) -> Self {
        Self::Aggregate { input: Box::new(self), group, calls }
    }

    pub fn join(self, kind: JoinKind, right: Self, on: Option<Scalar>) -> Self {
        Self::Join(Box::new(Join { kind, left: self, right, keys: Vec::new(), residual: on }))
    }

    pub(crate) fn join_on_all(self, kind: JoinKind, right: Self, on: Vec<Scalar>) -> Self {
        self.join(kind, right, (!on.is_empty()).then(|| Scalar::and(on)))
    }

    pub fn apply(self, subquery: Self, kind: ApplyKind) -> Self {
        Self::Apply { input: Box::new(self), subquery: Box::new(subquery), kind }
    }

    pub fn top(self, top: TopN) -> Self {
        Self::TopN { input: Box::new(self), top }
    }
}

impl Scan {
    fn new(relation: Relation, versions: bool) -> Self {
        Self { columns: (0..relation.types.len()).collect(), relation, versions, keys: None }
    }
}

impl Join {
    /// Removes the keys and the residual, and returns them as conjuncts over both rows.
    pub(crate) fn take_conditions(&mut self) -> Vec<Scalar> {
        let width = self.left.arity();
        let keys = self.keys.drain(..).map(|key| {
            let op = if key.null_safe { Comparison::NotDistinct } else { Comparison::Eq };
            Scalar::compare(op, key.left, shifted(key.right, width))
        });
        keys.chain(self.residual.take().into_iter().flat_map(conjuncts)).collect()
    }
}

impl TopN {
    /// `ORDER BY` with `OFFSET` and `LIMIT`.
    pub fn rows(order: Vec<SortKey>, offset: u64, limit: Option<u64>) -> Self {
        let ranking = Ranking::RowNumber;
        Self { partition: Vec::new(), order, offset, limit, ranking, with_rank: false }
    }
}

impl Query {
    /// The types of the named columns.
    pub fn types(&self) -> Vec<Type> {
        let mut types = self.rel.types();
        types.truncate(self.names.len());
        types
    }

    /// The query's rows without their order, as in a view.
    pub fn into_rel(self) -> Rel {
        let Self { mut rel, names, order, offset, limit } = self;
        if offset > 0 || limit.is_some() {
            rel = rel.top(TopN::rows(order, offset, limit));
        }
        rel.select(&Vec::from_iter(0..names.len()))
    }
}
