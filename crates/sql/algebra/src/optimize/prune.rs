//! Removes the columns that nothing reads, so that they are neither decoded nor kept as state.

use sql_scalar::Scalar;

use crate::expression::{can_inline, columns_of, inline, renumber};
use crate::{Join, Rel, VERSION_COLUMNS};

pub(super) fn run(rel: &mut Rel) {
    let sorters = rel.operators().filter(|it| matches!(it, Rel::TopN { .. } | Rel::Window { .. }));
    let sorters: Vec<_> = sorters.map(signature).collect();
    let repeated = sorters.iter().enumerate().filter(|&(index, it)| sorters[..index].contains(it));
    let pruning = Pruning { repeated: repeated.map(|(_, it)| it.clone()).collect() };
    pruning.exactly(rel, &Vec::from_iter(0..rel.arity()));
}

/// What the copies of an operator share, even after they have got different filters.
type Signature = (Vec<Scalar>, Vec<u64>);

fn signature(rel: &Rel) -> Signature {
    let relations = rel.scans().into_iter().map(|scan| scan.relation.id);
    (rel.scalars().into_iter().cloned().collect(), relations.collect())
}

/// Lists of columns are ascending, and number the columns as before pruning.
struct Pruning {
    /// The sorting operators that occur several times, such as in a CTE. Ties are broken by the
    /// whole row, so the copies agree only if they keep the same columns.
    repeated: Vec<Signature>,
}

impl Pruning {
    fn exactly(&self, rel: &mut Rel, needed: &[usize]) {
        let kept = self.at_least(rel, needed);
        *rel = rel.take().select(&Vec::from_iter(needed.iter().map(|&it| position(&kept, it))));
    }

    /// Returns the columns that `rel` still has.
    fn at_least(&self, rel: &mut Rel, needed: &[usize]) -> Vec<usize> {
        match rel {
            Rel::Scan(scan) => retain(&mut scan.columns, 0, needed),
            Rel::Values { types, rows } => {
                retain(types, 0, needed);
                rows.iter_mut().for_each(|row| retain(row, 0, needed));
            }
            Rel::Union(inputs) => inputs.iter_mut().for_each(|input| self.exactly(input, needed)),
            Rel::Project { columns, .. } => {
                retain(columns, 0, needed);
                absorb_projections(rel);
                self.input(rel, Vec::new());
                if let Rel::Project { input, columns } = rel {
                    *rel = input.take().project(std::mem::take(columns));
                }
            }
            Rel::Aggregate { group, calls, .. } => {
                let kept = sorted((0..group.len()).chain(needed.iter().copied()).collect());
                retain(calls, group.len(), needed);
                absorb_projections(rel);
                self.input(rel, Vec::new());
                return kept;
            }
            Rel::Join(join) => return self.join(join, None, needed),
            Rel::TemporalJoin { join, time } => return self.join(join, Some(time), needed),
            Rel::With { body, shared, .. } => {
                let all = Vec::from_iter(0..shared.arity());
                self.exactly(shared, &all);
                return self.at_least(body, needed);
            }
            Rel::Shared { types, .. } => return (0..types.len()).collect(),
            _ => return self.appending(rel, needed),
        }
        needed.to_vec()
    }

    /// Prunes an operator that passes its input's columns on.
    fn appending(&self, rel: &mut Rel, needed: &[usize]) -> Vec<usize> {
        let width = rel.inputs()[0].arity();
        let (mut passed, mut added): (Vec<_>, Vec<_>) = needed.iter().partition(|&&it| it < width);
        if !self.repeated.is_empty() && self.repeated.contains(&signature(rel)) {
            passed = (0..width).collect();
        }
        match rel {
            Rel::Window { input, .. } if added.is_empty() => {
                *rel = input.take();
                return self.at_least(rel, needed);
            }
            Rel::Window { calls, .. } => retain(calls, width, needed),
            Rel::TopN { top, .. } => top.with_rank = !added.is_empty(),
            _ => added = (width..rel.arity()).collect(),
        }
        [self.input(rel, passed), added].concat()
    }

    /// Prunes the one input to `needed` and what the operator reads, and returns its columns.
    fn input(&self, rel: &mut Rel, mut needed: Vec<usize>) -> Vec<usize> {
        needed.extend(rel.scalars().into_iter().flat_map(columns_of));
        let mut kept = sorted(needed);
        let copies_rows =
            !matches!(rel, Rel::Filter { .. } | Rel::Project { .. } | Rel::Aggregate { .. });
        for input in rel.inputs_mut() {
            if copies_rows {
                self.exactly(input, &kept);
            } else {
                kept = self.at_least(input, &kept);
            }
        }
        rel.scalars_mut().into_iter().for_each(|scalar| adjust(scalar, &kept));
        kept
    }

    fn join(&self, join: &mut Join, time: Option<&mut Scalar>, needed: &[usize]) -> Vec<usize> {
        let width = join.left.arity();
        let mut both = needed.to_vec();
        both.extend(join.residual.iter().chain(time.as_deref()).flat_map(columns_of));
        for key in &join.keys {
            both.extend(columns_of(&key.left));
            both.extend(columns_of(&key.right).into_iter().map(|column| column + width));
        }
        let both = sorted(both);
        let (left, right) = both.split_at(position(&both, width));
        let mut right: Vec<_> = right.iter().map(|column| column - width).collect();
        if time.is_some() {
            right.extend(join.right.arity() - VERSION_COLUMNS..join.right.arity());
        }
        self.exactly(&mut join.left, left);
        self.exactly(&mut join.right, &right);
        for key in &mut join.keys {
            adjust(&mut key.left, left);
            adjust(&mut key.right, &right);
        }
        join.residual.iter_mut().chain(time).for_each(|scalar| adjust(scalar, &both));
        if join.kind.yields_right() { both } else { left.to_vec() }
    }
}

/// Inlines the projections below an operator, whose `CASE` or `FILTER` then also guards them.
fn absorb_projections(rel: &mut Rel) {
    while let [Rel::Project { columns, .. }] = rel.inputs()[..]
        && rel.scalars().into_iter().all(|scalar| can_inline(scalar, columns))
    {
        let Rel::Project { input, columns } = rel.inputs_mut()[0].take() else { return };
        rel.scalars_mut().into_iter().for_each(|scalar| inline(scalar, &columns));
        *rel.inputs_mut()[0] = *input;
    }
}

/// Keeps the needed ones of `items`, which stand for the columns from `first` on.
fn retain<T>(items: &mut Vec<T>, first: usize, needed: &[usize]) {
    let mut columns = first..;
    items.retain(|_| columns.next().is_some_and(|column| needed.binary_search(&column).is_ok()));
}

fn sorted(mut columns: Vec<usize>) -> Vec<usize> {
    columns.sort_unstable();
    columns.dedup();
    columns
}

fn position(kept: &[usize], column: usize) -> usize {
    kept.partition_point(|&it| it < column)
}

fn adjust(scalar: &mut Scalar, kept: &[usize]) {
    renumber(scalar, &|column| position(kept, column));
}
