//! Infers unique keys from functional dependencies.
//!
//! Each value in a plan is an attribute, and so is the identity of each operator's rows. Columns
//! are a key if they determine that identity. Nulls count as equal throughout.

use sorting::SharedSort as _;
use sql_scalar::{AggregateClass, Kind, Scalar};

use crate::expression::{is_exact, is_volatile, without_widening};
use crate::{AggregateCall, Join, JoinKind, Ranking, Rel, Scan, SetCall, TopN};

type Attribute = usize;

/// The attribute that determines all constants.
const CONSTANT: Attribute = 0;

impl Rel {
    /// Columns in which no two rows agree, in ascending order. An empty key means at most one row.
    pub fn unique_key(&self) -> Option<Vec<usize>> {
        let mut dependencies = Dependencies::default();
        let rows = dependencies.of(self);
        // A key column that a filter fixes stays in the key if it is selected.
        [None, Some(CONSTANT)].into_iter().find_map(|given| {
            let is_key = |key: &[usize]| dependencies.identify(&rows, key, given);
            let mut key = Vec::from_iter(0..rows.columns.len());
            let mut candidates = is_key(&key).then(|| key.clone())?;
            candidates
                .shared_sort_by_key(|&column| !rows.preferred.contains(&rows.columns[column]));
            for column in candidates.into_iter().rev() {
                let smaller: Vec<_> = key.iter().copied().filter(|&it| it != column).collect();
                if is_key(&smaller) {
                    key = smaller;
                }
            }
            Some(key)
        })
    }

    /// Whether no two rows agree in `columns`.
    pub fn is_unique_in(&self, columns: &[usize]) -> bool {
        let mut dependencies = Dependencies::default();
        let rows = dependencies.of(self);
        dependencies.identify(&rows, columns, Some(CONSTANT))
    }
}

/// The attributes of an operator's output.
struct Rows {
    identity: Attribute,
    columns: Vec<Attribute>,
    /// The key that the query's author would name.
    preferred: Vec<Attribute>,
}

#[derive(Default)]
struct Dependencies {
    last: Attribute,
    /// Rows that agree in the first attributes also agree in the second.
    rules: Vec<(Vec<Attribute>, Vec<Attribute>)>,
}

impl Dependencies {
    fn identify(&self, rows: &Rows, columns: &[usize], given: Option<Attribute>) -> bool {
        let mut known = vec![false; self.last + 1];
        let mut found: Vec<_> = columns.iter().map(|&it| rows.columns[it]).chain(given).collect();
        let mut unused = Vec::from_iter(&self.rules);
        loop {
            found.drain(..).for_each(|attribute| known[attribute] = true);
            let applicable = unused.extract_if(.., |(from, _)| from.iter().all(|&it| known[it]));
            found.extend(applicable.flat_map(|(_, to)| to));
            if known[rows.identity] || found.is_empty() {
                return known[rows.identity];
            }
        }
    }

    fn attribute(&mut self) -> Attribute {
        self.last += 1;
        self.last
    }

    /// Appends columns that depend only on the row, up to `width`.
    fn widen(&mut self, mut rows: Rows, width: usize) -> Rows {
        rows.columns.resize_with(width, || self.attribute());
        self.rules.push((vec![rows.identity], rows.columns.clone()));
        rows
    }

    fn unrelated(&mut self, width: usize) -> Rows {
        let rows = Rows { identity: self.attribute(), columns: Vec::new(), preferred: Vec::new() };
        self.widen(rows, width)
    }

    fn declare_key(&mut self, rows: &mut Rows, key: Vec<Attribute>) {
        self.rules.push((key.clone(), vec![rows.identity]));
        rows.preferred = key;
    }

    fn equate(&mut self, one: Attribute, other: Attribute) {
        self.rules.extend([(vec![one], vec![other]), (vec![other], vec![one])]);
    }

    /// The attributes of expressions. One that is computed from an earlier one depends on it, as
    /// the end of a tumbling window does on its start.
    fn values(&mut self, scalars: &[Scalar], rows: &Rows) -> Vec<Attribute> {
        let mut known = Vec::new();
        for scalar in scalars {
            known.push((scalar, self.value(scalar, rows, &known)));
        }
        known.into_iter().map(|(_, attribute)| attribute).collect()
    }

    fn value(&mut self, scalar: &Scalar, rows: &Rows, known: &[(&Scalar, Attribute)]) -> Attribute {
        let scalar = without_widening(scalar);
        if let Some(index) = scalar.as_column() {
            return rows.columns[index];
        }
        let (attribute, mut from) = (self.attribute(), Vec::new());
        self.rules.push((vec![rows.identity], vec![attribute]));
        let mut pending = vec![scalar];
        let mut is_determined = !is_volatile(scalar);
        while let Some(node) = pending.pop() {
            let earlier = || known.iter().find(|(it, _)| *it == node).map(|&(_, it)| it);
            if let Some(source) = node.as_column().map(|it| rows.columns[it]).or_else(earlier) {
                is_determined &= is_exact(&node.ty);
                from.push(source);
            } else {
                pending.extend(node.children());
            }
        }
        if is_determined {
            self.rules.push((if from.is_empty() { vec![CONSTANT] } else { from }, vec![attribute]));
        }
        attribute
    }

    fn assume(&mut self, predicate: &Scalar, rows: &Rows) {
        if let Kind::And(parts) = &predicate.kind {
            parts.iter().for_each(|part| self.assume(part, rows));
        } else if let Some((one, other, _)) = predicate.as_equality() {
            let (one, other) = (self.value(one, rows, &[]), self.value(other, rows, &[]));
            self.equate(one, other);
        }
    }

    fn of(&mut self, rel: &Rel) -> Rows {
        let rows = match rel {
            Rel::Scan(scan) if !scan.versions => self.scan(scan),
            Rel::Values { rows, .. } if rows.len() <= 1 => self.keyed_by(Vec::new()),
            Rel::Filter { input, predicate } => {
                let rows = self.of(input);
                self.assume(predicate, &rows);
                rows
            }
            Rel::Project { input, columns } => {
                let rows = self.of(input);
                Rows { columns: self.values(columns, &rows), ..rows }
            }
            Rel::FlatMap { input, calls, ordinality } => {
                let rows = self.of(input);
                self.flat_map(rows, rel.arity(), calls, *ordinality)
            }
            Rel::Join(join) => self.join(join),
            Rel::TemporalJoin { join, .. } => self.of(&join.left),
            // A group's values are those of one input row, so the input's dependencies still hold.
            Rel::Aggregate { input, group, calls } => {
                let rows = self.of(input);
                self.aggregate(&rows, group, calls)
            }
            Rel::TopN { input, top } => {
                let rows = self.of(input);
                self.top(rows, top)
            }
            Rel::Window { input, .. } | Rel::With { body: input, .. } => self.of(input),
            Rel::Session { input, partition, .. } => {
                let mut rows = self.of(input);
                let partition = self.values(partition, &rows);
                let (start, end) = (self.attribute(), self.attribute());
                for bound in [start, end] {
                    self.rules.push(([&partition[..], &[bound]].concat(), vec![start, end]));
                    rows.columns.push(bound);
                }
                rows
            }
            Rel::Scan(_)
            | Rel::Values { .. }
            | Rel::Union(_)
            | Rel::Apply { .. }
            | Rel::Shared { .. } => self.unrelated(0),
        };
        self.widen(rows, rel.arity())
    }

    fn keyed_by(&mut self, columns: Vec<Attribute>) -> Rows {
        let mut rows = self.unrelated(0);
        self.declare_key(&mut rows, columns.clone());
        Rows { columns, ..rows }
    }

    /// Where texts are grouped by their keys in a collation, the least of them tells its group.
    fn aggregate(&mut self, input: &Rows, group: &[Scalar], calls: &[AggregateCall]) -> Rows {
        let keys = self.values(group, input);
        let mut rows = self.keyed_by(keys);
        for call in calls {
            let result = self.attribute();
            rows.columns.push(result);
            if matches!(call.function.class(), AggregateClass::Min)
                && call.filter.is_none()
                && let Some(at) =
                    group.iter().position(|it| it.collated_text() == call.args.first())
            {
                self.rules.push((vec![result], vec![rows.columns[at]]));
                rows.preferred.push(result);
            }
        }
        rows
    }

    fn scan(&mut self, scan: &Scan) -> Rows {
        let mut rows = self.unrelated(scan.relation.types.len());
        if let Some(key) = &scan.relation.unique_key {
            let key = key.iter().map(|&column| rows.columns[column]).collect();
            self.declare_key(&mut rows, key);
        }
        Rows { columns: scan.columns.iter().map(|&column| rows.columns[column]).collect(), ..rows }
    }

    fn flat_map(&mut self, input: Rows, width: usize, calls: &[SetCall], ordinality: bool) -> Rows {
        let (parent, first, identity) = (input.identity, input.columns.len(), self.attribute());
        let mut rows = self.widen(Rows { identity, ..input }, width);
        let position = match calls {
            [SetCall::Hop { .. }] => {
                self.equate(rows.columns[first], rows.columns[first + 1]);
                rows.columns[first]
            }
            _ if ordinality => rows.columns[width - 1],
            _ => return rows,
        };
        self.rules.push((vec![parent, position], vec![identity]));
        rows.preferred.push(position);
        rows
    }

    fn top(&mut self, mut rows: Rows, top: &TopN) -> Rows {
        let mut key = self.values(&top.partition, &rows);
        if top.ranking != Ranking::RowNumber {
            return rows;
        }
        if top.limit.is_some_and(|limit| limit <= 1) {
            self.declare_key(&mut rows, key);
        } else if top.with_rank {
            let rank = self.attribute();
            rows.columns.push(rank);
            key.push(rank);
            self.declare_key(&mut rows, key);
        }
        rows
    }

    fn join(&mut self, join: &Join) -> Rows {
        match join.kind {
            JoinKind::Semi | JoinKind::Anti => return self.of(&join.left),
            // A key that is null cannot be told from the padding.
            JoinKind::Full | JoinKind::Right => return self.unrelated(0),
            JoinKind::Inner | JoinKind::Left => {}
        }
        let left = self.of(&join.left);
        let first_rule = self.rules.len();
        let right = self.of(&join.right);
        let rows = Rows {
            identity: self.attribute(),
            columns: [&left.columns[..], &right.columns].concat(),
            preferred: [&left.preferred[..], &right.preferred].concat(),
        };
        for key in &join.keys {
            let one = self.value(&key.left, &left, &[]);
            let other = self.value(&key.right, &right, &[]);
            self.equate(one, other);
        }
        if let Some(residual) = &join.residual {
            self.assume(residual, &rows);
        }
        if join.kind == JoinKind::Left {
            // Padding breaks these rules, except among the rows that one left row yields.
            self.rules[first_rule..].iter_mut().for_each(|(from, _)| from.push(left.identity));
        }
        let both = vec![left.identity, right.identity];
        self.rules.extend([(both.clone(), vec![rows.identity]), (vec![rows.identity], both)]);
        rows
    }
}
