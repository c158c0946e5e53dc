//! Makes groups, aggregates and window functions follow their collations.

use sql_algebra::{AggregateCall, Rel, WindowFunction};
use sql_scalar::{Aggregate, AggregateClass, CastContext, Result, Scalar, Type, aggregate, cast};

use super::Collator;
use super::derived::{Derived, Need, Strength, text_of_entry};
use super::expressions::take;
use crate::table::has_text;

/// Adds a projection, unless the operator has these columns.
fn project(rel: &mut Rel, columns: Vec<Scalar>) {
    *rel = std::mem::replace(rel, Rel::Union(Vec::new())).project(columns);
}

/// Makes `min` or `max` of a text that of its entries. `result` is the column that has it.
fn extreme(
    function: &mut Aggregate,
    args: &mut Vec<Scalar>,
    collation: &Derived,
    result: &mut Scalar,
) -> Result<()> {
    let is_extreme = matches!(function.class(), AggregateClass::Min | AggregateClass::Max);
    if let Some(value) =
        args.first().filter(|it| is_extreme && collation.changes(&it.ty, Need::Order))
    {
        let entry = collation.entry(value.clone())?;
        (*function, *args) = aggregate(function.name(), vec![entry])?;
        let ty = std::mem::replace(&mut result.ty, Type::Text);
        *result = text_of_entry(take(result), &ty)?;
    }
    Ok(())
}

impl Collator<'_> {
    pub(super) fn aggregate(&self, rel: &mut Rel, row: &[Derived]) -> Result<Vec<Derived>> {
        let mut columns = rel.columns();
        let Rel::Aggregate { group, calls, .. } = rel else { return Ok(Vec::new()) };
        let mut collations = self.scalars(group, row)?;
        for (call, result) in calls.iter_mut().zip(&mut columns[group.len()..]) {
            collations.push(self.aggregate_call(call, row, result)?);
        }
        let width = group.len();
        for ((value, collation), column) in group.iter_mut().zip(&collations).zip(&mut columns) {
            if !collation.changes(&value.ty, Need::Equality) {
                continue;
            }
            // A database shows any one spelling of a group's text. The least is always the same.
            let key = collation.key(value.clone(), Need::Equality)?;
            let (function, args) = aggregate("min", vec![std::mem::replace(value, key)])?;
            let least = Scalar::column(width + calls.len(), function.ty().clone());
            *column = cast(least, &column.ty, CastContext::Assignment)?;
            let order = Vec::new();
            calls.push(AggregateCall { function, args, distinct: false, filter: None, order });
        }
        project(rel, columns);
        Ok(collations)
    }

    fn aggregate_call(
        &self,
        call: &mut AggregateCall,
        row: &[Derived],
        result: &mut Scalar,
    ) -> Result<Derived> {
        let collation = self.common(self.scalars(&mut call.args, row)?);
        self.scalars(call.filter.as_mut_slice(), row)?;
        self.order(&mut call.order, row)?;
        let name = call.function.name().to_owned();
        let is_inexact = call.args.iter().any(|it| collation.changes(&it.ty, Need::Equality));
        match name.as_str() {
            "min" | "max" => extreme(&mut call.function, &mut call.args, &collation, result)?,
            "count" if call.distinct && is_inexact => {
                let keys = call.args.drain(..).map(|it| collation.key(it, Need::Equality));
                (call.function, call.args) = aggregate(&name, keys.collect::<Result<_>>()?)?;
            }
            _ if is_inexact && (call.distinct || name == "mode") => {
                let reason = format!("{name} would tell different spellings apart");
                return Err(collation.rejection(&reason));
            }
            _ => {}
        }
        Ok(self.of_result(collation, &name, &result.ty))
    }

    pub(super) fn window(&self, rel: &mut Rel, mut row: Vec<Derived>) -> Result<Vec<Derived>> {
        let mut columns = rel.columns();
        let Rel::Window { partition, order, calls, .. } = rel else { return Ok(row) };
        self.partition(partition, &row)?;
        self.order(order, &row)?;
        let width = row.len();
        for (call, result) in calls.iter_mut().zip(&mut columns[width..]) {
            let mut collation = self.common(self.scalars(&mut call.args, &row)?);
            self.scalars(call.filter.as_mut_slice(), &row)?;
            if let WindowFunction::Aggregate(function) = &mut call.function {
                extreme(function, &mut call.args, &collation, result)?;
                call.ty = function.ty().clone();
                collation = self.of_result(collation, function.name(), &call.ty);
            }
            row.push(collation);
        }
        project(rel, columns);
        Ok(row)
    }

    fn of_result(&self, of_args: Derived, function: &str, ty: &Type) -> Derived {
        match function {
            _ if !has_text(ty) => self.default(Strength::Computed),
            "string_agg" => of_args.plain(),
            _ => of_args,
        }
    }
}
