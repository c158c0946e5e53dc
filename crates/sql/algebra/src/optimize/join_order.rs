//! Orders adjacent inner joins: as written, except that an input waits until a condition connects
//! it with those before it.

use sorting::SharedSort as _;
use sql_scalar::Scalar;

use super::join::{for_side, implied_constants, set_conditions};
use super::pushdown::Pushdown;
use crate::expression::{
    can_inline, columns_of, conjuncts, extract, inlined, is_volatile, oriented, reads_only,
    renumber, shifted, size,
};
use crate::{Join, JoinKind, Rel};

/// The most joins that are ordered together.
const JOINS_MAX: usize = 40;
/// The largest expression that is moved from an input to after the joins.
const LIFTED_NODES_MAX: usize = 64;

/// Rebuilds the inner joins at the top of `rel` with the predicates that it removes from `above`.
pub(super) fn reorder(pushdown: Pushdown, rel: &mut Rel, above: &mut Vec<Scalar>) {
    let mut product = Product::default();
    let mut columns = product.gather(rel, true);
    product.predicates.extend(inlined(extract(above, &|it| can_inline(it, &columns)), &columns));
    product.predicates.extend(implied_constants(&product.predicates, &product.predicates));
    let mut start = 0;
    for input in &mut product.inputs {
        let side = start..start + input.arity();
        pushdown.push(input, for_side(pushdown, &mut product.predicates, &side));
        start = side.end;
    }
    *rel = product.into_joins(pushdown, &mut columns).project(columns);
}

/// A filtered cross product.
#[derive(Default)]
struct Product {
    inputs: Vec<Rel>,
    /// For each column, the input that it comes from.
    owners: Vec<usize>,
    predicates: Vec<Scalar>,
    joins: usize,
}

impl Product {
    /// Takes `rel` apart, and returns its columns as expressions over the product.
    ///
    /// Computed columns are lifted over one level only, which bounds their size.
    fn gather(&mut self, rel: &mut Rel, can_lift: bool) -> Vec<Scalar> {
        match rel {
            Rel::Join(join) if join.kind == JoinKind::Inner && self.joins < JOINS_MAX => {
                self.joins += 1;
                let conditions = join.take_conditions();
                let mut columns = self.gather(&mut join.left, can_lift);
                columns.extend(self.gather(&mut join.right, can_lift));
                self.predicates.extend(inlined(conditions, &columns));
                return columns;
            }
            Rel::Filter { input, predicate } if is_product(input) && !is_volatile(predicate) => {
                let columns = self.gather(input, can_lift);
                self.predicates.extend(inlined(conjuncts(predicate.clone()), &columns));
                return columns;
            }
            // PostgreSQL computes a subquery's columns only for the rows that find a match.
            Rel::Project { input, columns }
                if is_product(input) || columns.iter().any(Scalar::can_fail) =>
            {
                let is_plain = columns.iter().all(|it| it.as_column().is_some());
                let is_movable = |it| size(it) <= LIFTED_NODES_MAX && !is_volatile(it);
                if is_plain || (can_lift && columns.iter().all(is_movable)) {
                    let definitions = self.gather(input, can_lift && is_plain);
                    return inlined(std::mem::take(columns), &definitions);
                }
            }
            _ => {}
        }
        let (start, columns) = (self.owners.len(), rel.columns());
        if *rel != Rel::unit() {
            self.owners.resize(start + columns.len(), self.inputs.len());
            self.inputs.push(rel.take());
        }
        columns.into_iter().map(|column| shifted(column, start)).collect()
    }

    fn order(&self) -> Vec<usize> {
        let (mut order, mut waiting) = (Vec::new(), Vec::from_iter(0..self.inputs.len()));
        let reads = |scalar: &Scalar, inputs: &[usize]| {
            let columns = columns_of(scalar);
            !columns.is_empty() && columns.iter().all(|&it| inputs.contains(&self.owners[it]))
        };
        while !waiting.is_empty() {
            let has_key = |&next: &usize| {
                self.predicates.iter().any(|predicate| {
                    oriented(predicate, &|it| reads(it, &order), &|it| reads(it, &[next])).is_some()
                })
            };
            let has_condition = |&next: &usize| {
                let both = [&order[..], &[next]].concat();
                let connects = |it| reads(it, &both) && !reads(it, &order) && !reads(it, &[next]);
                self.predicates.iter().any(connects)
            };
            let next =
                waiting.iter().position(has_key).or_else(|| waiting.iter().position(has_condition));
            order.push(waiting.remove(next.unwrap_or(0)));
        }
        order
    }

    /// Joins the inputs, and rewrites `columns` for the result.
    fn into_joins(mut self, pushdown: Pushdown, columns: &mut [Scalar]) -> Rel {
        let order = self.order();
        let mut sources = Vec::from_iter(0..self.owners.len());
        sources
            .shared_sort_by_key(|&column| order.iter().position(|&it| it == self.owners[column]));
        let mut positions = vec![0; sources.len()];
        sources.iter().enumerate().for_each(|(position, &source)| positions[source] = position);
        for scalar in columns.iter_mut().chain(&mut self.predicates) {
            renumber(scalar, &|column| positions[column]);
        }
        let mut inputs = order.iter().map(|&index| self.inputs[index].take());
        let mut left = inputs.next().unwrap_or_else(Rel::unit);
        while let Some(right) = inputs.next() {
            let (joined, is_last) = (0..left.arity() + right.arity(), inputs.len() == 0);
            let is_variable = |it: &Scalar| !columns_of(it).is_empty();
            let conditions = extract(&mut self.predicates, &|it| {
                let may_be_key = oriented(it, &is_variable, &is_variable).is_some();
                // A join tests its condition once for all copies of a pair.
                !is_volatile(it)
                    && reads_only(it, &joined)
                    && (is_last || may_be_key || pushdown.can_move(it))
            });
            let mut join =
                Join { kind: JoinKind::Inner, left, right, keys: Vec::new(), residual: None };
            set_conditions(pushdown, &mut join, conditions);
            left = Rel::Join(Box::new(join));
        }
        left.filter_all(self.predicates)
    }
}

fn is_product(rel: &Rel) -> bool {
    match rel {
        Rel::Filter { input, .. } | Rel::Project { input, .. } => is_product(input),
        Rel::Join(join) => join.kind == JoinKind::Inner,
        _ => false,
    }
}
