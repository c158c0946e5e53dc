//! Makes a bound query compare texts as the databases of its captured tables do, or rejects it.
//!
//! Each expression gets a collation from its columns. Where equality or order in that collation
//! differs from that of code points, the query compares [keys](sql_scalar::Collation::key) in place
//! of the texts. So the optimizer and the operators know nothing of collations.

mod aggregates;
mod derived;
mod expressions;

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_algebra::{ApplyKind, Join, Query, Rel, Scan, SetCall, SortKey};
use sql_scalar::{Kind, Result, Scalar};

use self::derived::{Derived, Need, Strength};
use self::expressions::{check_search, take};
use crate::Source;
use crate::table::{Collations, has_text};

struct Collator<'a> {
    /// By the ids of their relations.
    sources: &'a [Arc<Source>],
    /// The default of the first database that the statement reads.
    default: Option<&'a str>,
    /// The rows of the enclosing queries, the innermost last.
    outer: Vec<Vec<Derived>>,
    /// The rows that a [`Rel::Shared`] stands for.
    shared: BTreeMap<u64, Vec<Derived>>,
}

fn collations(source: &Source) -> Option<&Collations> {
    source.shape.as_ref().map(|it| &it.observed.collations).filter(|it| !it.is_empty())
}

pub(super) fn has_collations(sources: &[Arc<Source>]) -> bool {
    sources.iter().any(|it| collations(it).is_some())
}

/// Rewrites a query, and returns the collations of its result.
pub(super) fn collate(query: &mut Query, sources: &[Arc<Source>]) -> Result<Collations> {
    let default = sources.iter().find_map(|it| collations(it)?.default.as_deref());
    let mut collator = Collator { sources, default, outer: Vec::new(), shared: BTreeMap::new() };
    let row = collator.rel(&mut query.rel)?;
    collator.order(&mut query.order, &row)?;
    let columns = query.names.iter().zip(query.types()).zip(row);
    let columns = columns.filter(|((_, ty), _)| has_text(ty));
    let columns = columns.filter_map(|((name, _), it)| Some((name.clone(), it.stored(default)?)));
    Ok(Collations { default: default.map(str::to_owned), columns: columns.collect() })
}

impl Collator<'_> {
    fn default(&self, strength: Strength) -> Derived {
        Derived::new(strength, self.default)
    }

    /// Rewrites an operator and its inputs, and returns the collation of each column.
    fn rel(&mut self, rel: &mut Rel) -> Result<Vec<Derived>> {
        if let Rel::Apply { input, subquery, kind } = rel {
            let row = self.apply(input, subquery, kind)?;
            return Ok(self.completed(row, rel));
        }
        if let Rel::With { body, id, shared } = rel {
            let row = self.rel(shared)?;
            self.shared.insert(*id, row);
            return self.rel(body);
        }
        let mut inputs = Vec::new();
        for input in rel.inputs_mut() {
            inputs.push(self.rel(input)?);
        }
        let row = self.operator(rel, inputs)?;
        Ok(self.completed(row, rel))
    }

    /// Drops the columns that an operator does not yield, and adds its ranks, times and the like.
    fn completed(&self, mut row: Vec<Derived>, rel: &Rel) -> Vec<Derived> {
        row.resize(rel.arity(), self.default(Strength::Computed));
        row
    }

    /// Keeps its large frame out of the recursion.
    #[inline(never)]
    fn operator(&self, rel: &mut Rel, inputs: Vec<Vec<Derived>>) -> Result<Vec<Derived>> {
        let mut row = inputs.concat();
        match rel {
            Rel::Scan(scan) => return Ok(self.scan(scan)),
            Rel::Values { rows, .. } => {
                let rows = rows.iter_mut().map(|it| self.scalars(it, &[]));
                return Ok(united(rows.collect::<Result<_>>()?));
            }
            Rel::Union(_) => return Ok(united(inputs)),
            Rel::Project { columns, .. } => return self.scalars(columns, &row),
            Rel::Aggregate { .. } => return self.aggregate(rel, &row),
            Rel::Window { .. } => return self.window(rel, row),
            Rel::Filter { predicate, .. } => _ = self.scalar(predicate, &row)?,
            Rel::FlatMap { calls, .. } => {
                for call in calls {
                    let collation = self.set_call(call, &row)?;
                    row.extend(call.types().iter().map(|_| collation.clone()));
                }
            }
            Rel::Join(join) => self.join(join, &row)?,
            Rel::TemporalJoin { join, time } => {
                self.scalar(time, &row)?;
                self.join(join, &row)?;
                check_temporal_keys(join, &row)?;
            }
            Rel::TopN { top, .. } => {
                self.partition(&mut top.partition, &row)?;
                self.order(&mut top.order, &row)?;
            }
            Rel::Session { partition, time, .. } => {
                self.scalar(time, &row)?;
                self.partition(partition, &row)?;
            }
            Rel::Shared { id, .. } => return Ok(self.shared.get(id).cloned().unwrap_or_default()),
            Rel::Apply { .. } | Rel::With { .. } => {}
        }
        Ok(row)
    }

    fn scan(&self, scan: &Scan) -> Vec<Derived> {
        let source = usize::try_from(scan.relation.id).ok().and_then(|id| self.sources.get(id));
        let known = source.and_then(|it| collations(it).zip(it.shape.as_ref()));
        let column = |at: &usize| {
            let found = known.and_then(|(all, shape)| Some((all, &shape.columns.get(*at)?.name)));
            let Some((all, name)) = found else { return Derived::new(Strength::Local, None) };
            let own = all.columns.get(name).cloned().unwrap_or_default();
            let strength = if own.name.is_some() { Strength::Column } else { Strength::Database };
            Derived {
                is_citext: own.is_citext,
                citext_case: Derived::new(strength, all.default.as_deref()).case,
                labels: own.labels.map(Arc::from),
                column: Some(name.as_str().into()),
                ..Derived::new(strength, own.name.as_deref().or(all.default.as_deref()))
            }
        };
        scan.columns.iter().map(column).collect()
    }

    fn apply(
        &mut self,
        input: &mut Rel,
        subquery: &mut Rel,
        kind: &mut ApplyKind,
    ) -> Result<Vec<Derived>> {
        let row = self.rel(input)?;
        self.outer.push(row);
        let inner = self.rel(subquery)?;
        let mut row = self.outer.pop().unwrap_or_default();
        row.extend(inner);
        if let ApplyKind::Any(test) = kind {
            self.scalar(test, &row)?;
        }
        Ok(row)
    }

    fn join(&self, join: &mut Join, row: &[Derived]) -> Result<()> {
        let (left, right) = row.split_at(join.left.arity());
        for key in &mut join.keys {
            let one = self.scalar(&mut key.left, left)?;
            let collation = one.with(self.scalar(&mut key.right, right)?);
            key.left = collation.key(take(&mut key.left), Need::Equality)?;
            key.right = collation.key(take(&mut key.right), Need::Equality)?;
        }
        join.residual.iter_mut().try_for_each(|it| self.scalar(it, row).map(drop))
    }

    fn set_call(&self, call: &mut SetCall, row: &[Derived]) -> Result<Derived> {
        match call {
            SetCall::Function(call) => {
                let collation = self.common(self.scalars(&mut call.args, row)?);
                check_search(call.function.name(), &collation)?;
                Ok(collation.plain())
            }
            SetCall::Hop { time, .. } => self.scalar(time, row),
        }
    }

    fn scalars(&self, scalars: &mut [Scalar], row: &[Derived]) -> Result<Vec<Derived>> {
        scalars.iter_mut().map(|it| self.scalar(it, row)).collect()
    }

    fn partition(&self, values: &mut [Scalar], row: &[Derived]) -> Result<()> {
        for value in values {
            *value = self.scalar(value, row)?.key(take(value), Need::Equality)?;
        }
        Ok(())
    }

    fn order(&self, keys: &mut [SortKey], row: &[Derived]) -> Result<()> {
        for SortKey { value, .. } in keys {
            *value = self.scalar(value, row)?.sort_key(take(value))?;
        }
        Ok(())
    }
}

/// The collations of the columns in which these rows meet.
fn united(rows: Vec<Vec<Derived>>) -> Vec<Derived> {
    let both = |one: Vec<Derived>, other: Vec<Derived>| {
        one.into_iter().zip(other).map(|(one, other)| one.with(other)).collect()
    };
    rows.into_iter().reduce(both).unwrap_or_default()
}

/// Versions are stored by the primary key as it is.
fn check_temporal_keys(join: &Join, row: &[Derived]) -> Result<()> {
    let (Rel::Scan(scan), Some(residual)) = (&join.right, &join.residual) else { return Ok(()) };
    let conditions = match &residual.kind {
        Kind::And(parts) => parts.as_slice(),
        _ => std::slice::from_ref(residual),
    };
    let sides = conditions.iter().filter_map(Scalar::as_equality).flat_map(|(a, b, _)| [a, b]);
    let columns = sides.filter_map(|it| it.collated_text()?.uncast().as_column());
    for column in columns {
        let own = column.checked_sub(join.left.arity());
        if own.is_some_and(|own| scan.relation.unique_key.iter().flatten().any(|it| *it == own)) {
            return Err(row[column].rejection("FOR SYSTEM_TIME finds only an identical key"));
        }
    }
    Ok(())
}
