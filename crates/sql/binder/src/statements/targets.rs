//! What all writes share, and `UPDATE` and `DELETE`.

use sorting::SharedSort as _;
use sql_algebra::Rel;
use sql_scalar::{CastContext, Result, Scalar, Type, code};
use sqlparser::ast::{Expr, Ident, TableWithJoins};

use super::definitions::duplicate_column;
use crate::binder::{Binder, error, located, unsupported};
use crate::expression::{prefixed, start};
use crate::plan::{Plan, locate, slots_of};
use crate::query::{convert, unordered};
use crate::scope::Clause;
use crate::syntax::tree::{Action, Change, Write};
use crate::syntax::{position, repeated, syntax_error};
use crate::{Insert, Modify, Statement, Table, Target, bind_default};

/// Converts a value to the type of the column that stores it.
pub(super) fn assigned(mut value: Scalar, column: &str, ty: &Type, at: usize) -> Result<Scalar> {
    if !sql_scalar::can_cast(&value.ty, ty, CastContext::Assignment) {
        let (wanted, given) = (ty.base(), value.ty.base());
        let message =
            format!("column \"{column}\" is of type {wanted} but expression is of type {given}");
        let hint = "You will need to rewrite or cast the expression.";
        return Err(error(code::DATATYPE_MISMATCH, at, message).with_hint(hint));
    }
    convert(&mut value, ty).map_err(|it| located(it, at))?;
    Ok(value)
}

/// The columns of a scan of the table, as slots.
pub(super) fn row_of(table: &Table, scan: &Plan) -> Vec<Scalar> {
    scan.slots
        .iter()
        .zip(&table.relation.types)
        .map(|(slot, ty)| Scalar::column(*slot, ty.clone()))
        .collect()
}

impl Binder<'_> {
    pub(super) fn write(&mut self, write: &Write) -> Result<Statement> {
        let Write { with, table: path, alias, action, returning } = write;
        self.define_ctes(with.as_ref(), false)?;
        let mut target = self.target(path)?;
        let table = &target.table;
        let (scan, mut item) = self.scan(table, path, Rel::scan(table.relation.clone()))?;
        if let Some(alias) = alias {
            (item.name, item.schema) = (self.name(alias), None);
        }
        let slots = scan.slots.clone();
        let mut default_counts = vec![usize::MAX; table.relation.types.len()];
        let (rows, on_conflict) = match action {
            Action::Insert { columns, rows, conflict } => {
                let rows = self.inserted(table, columns, rows.as_deref(), &mut default_counts)?;
                self.scopes.add(item)?;
                (rows, conflict.as_ref().map(|it| self.conflict(table, &scan, it)).transpose()?)
            }
            Action::Modify { change, from } => {
                self.scopes.add(item)?;
                (self.modified(table, scan, change, from)?, None)
            }
        };
        self.scopes.enter(Clause::Plain("RETURNING"));
        for column in self.select_list(returning)? {
            let mut value = sql_scalar::resolved(column.value)?;
            if slots_of(&value).iter().any(|it| !slots.contains(it)) {
                return Err(unsupported(0, "RETURNING a column of another table"));
            }
            locate(&mut value, &slots);
            target.returning.push((column.name, value));
        }
        Ok(match action {
            Action::Insert { .. } => {
                Statement::Insert(Insert { target, rows, default_counts, on_conflict })
            }
            Action::Modify { change, .. } if change.columns.is_empty() => {
                Statement::Delete(Modify { target, rows })
            }
            Action::Modify { .. } => Statement::Update(Modify { target, rows }),
        })
    }

    pub(super) fn target(&mut self, path: &[Ident]) -> Result<Target> {
        let table = self.stored_table(path)?;
        let (relation, mut checks) = (&table.relation, Vec::new());
        for check in &table.checks {
            let (names, types) = (&relation.column_names, &relation.types);
            let test = self.stored_check(&check.text, &relation.name, names, types)?;
            checks.push((check.name.clone(), test));
        }
        // PostgreSQL tests them in this order.
        checks.shared_sort_by(|a, b| a.0.cmp(&b.0));
        Ok(Target { table, checks, returning: vec![] })
    }

    /// The indexes of the named columns, or of all if none is named.
    pub(super) fn target_columns(&self, table: &Table, idents: &[Ident]) -> Result<Vec<usize>> {
        let names = &table.relation.column_names;
        let writable = || (0..names.len()).filter(|it| !table.hidden.contains(it));
        let mut indexes = Vec::new();
        for ident in idents {
            let (name, at) = (self.name(ident), position(ident.span));
            let Some(index) = writable().find(|it| names[*it] == name) else {
                let table = &table.relation.name;
                let message = format!("column \"{name}\" of relation \"{table}\" does not exist");
                return Err(error(code::UNDEFINED_COLUMN, at, message));
            };
            if indexes.contains(&index) {
                return Err(duplicate_column(&name, at));
            }
            indexes.push(index);
        }
        Ok(if idents.is_empty() { writable().collect() } else { indexes })
    }

    /// The row of `DEFAULT VALUES`.
    pub(super) fn defaults(&self, table: &Table) -> Result<Vec<Scalar>> {
        let mut row: Vec<_> = table.relation.types.iter().cloned().map(Scalar::null).collect();
        for (index, text) in &table.defaults {
            row[*index] = bind_default(text, &row[*index].ty, self.resolver, self.env)?;
        }
        Ok(row)
    }

    /// An expression or `DEFAULT`, for the column with this index.
    pub(super) fn stored_value(
        &mut self,
        expr: &Expr,
        table: &Table,
        index: usize,
        defaults: &[Scalar],
    ) -> Result<Scalar> {
        if let Some(("default", _)) = prefixed(expr) {
            return self.budget.copy(&defaults[index]);
        }
        let relation = &table.relation;
        assigned(
            self.expr(expr)?,
            &relation.column_names[index],
            &relation.types[index],
            start(expr),
        )
    }

    /// Applies the assignments of `SET` to a row.
    pub(super) fn updated(
        &mut self,
        table: &Table,
        mut row: Vec<Scalar>,
        change: &Change,
    ) -> Result<Vec<Scalar>> {
        let names = self.names(&change.columns);
        if let Some(index) = repeated(names.iter()) {
            return Err(syntax_error(format!(
                "multiple assignments to same column \"{}\"",
                names[index]
            )));
        }
        let defaults = self.defaults(table)?;
        for (index, expr) in
            self.target_columns(table, &change.columns)?.into_iter().zip(&change.values)
        {
            row[index] = self.stored_value(expr, table, index, &defaults)?;
        }
        Ok(row)
    }

    fn modified(
        &mut self,
        table: &Table,
        scan: Plan,
        change: &Change,
        from: &[TableWithJoins],
    ) -> Result<sql_algebra::Query> {
        let mut columns = row_of(table, &scan);
        let mut plan = self.sources(Some(scan), from)?;
        self.where_clause(&mut plan, change.condition.as_ref())?;
        if !change.columns.is_empty() {
            self.scopes.enter(Clause::Row("UPDATE"));
            columns.extend(self.updated(table, columns.clone(), change)?);
        }
        let names =
            table.relation.column_names.iter().cycle().take(columns.len()).cloned().collect();
        Ok(unordered(self.project(plan, columns)?, names))
    }
}
