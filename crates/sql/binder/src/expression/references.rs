//! Columns, whole rows, fields, subscripts and `*`.

use sql_scalar::{Error, Result, Scalar, Type, code};
use sqlparser::ast::{AccessExpr, Expr, Ident, Subscript};

use super::{bare, start};
use crate::Dialect;
use crate::binder::{Binder, error, unsupported};
use crate::plan::slots_of;
use crate::scope::{Named, only, unqualified};
use crate::syntax::position;

fn is_star(name: &Ident) -> bool {
    name.quote_style.is_none() && name.value == "*"
}

/// The number of fields at all depths.
fn size(ty: &Type) -> usize {
    1 + ty.element().unwrap_or(ty).fields().iter().map(|it| size(&it.ty)).sum::<usize>()
}

impl Binder<'_> {
    pub(crate) fn names(&self, path: &[Ident]) -> Vec<String> {
        path.iter().map(|it| self.name(it)).collect()
    }

    /// Notes that columns are read, for the checks of `GROUP BY`.
    fn note_use(&mut self, value: &Scalar, at: usize) -> Result<()> {
        for slot in slots_of(value) {
            let scope = &mut self.scopes.0[self.slots.0[slot].level];
            if scope.clause.follows_grouping() {
                scope.uses.push((slot, at));
            }
        }
        self.budget.spend_on(value)
    }

    pub(super) fn reference(&mut self, path: &[Ident]) -> Result<Scalar> {
        let (names, at) = (self.names(path), path.first().map_or(0, |it| position(it.span)));
        let (mut value, length) = if path.last().is_some_and(is_star) {
            (self.whole_row(&names[..names.len() - 1], at)?, names.len())
        } else {
            self.leading_column(&names, at)?
        };
        self.note_use(&value, at)?;
        for name in &path[length..] {
            value = self.field(value, name)?;
        }
        Ok(value)
    }

    /// The column that a path starts with, and the number of its names. As in Flink, the fields of
    /// a record may follow without parentheses.
    fn leading_column(&mut self, names: &[String], at: usize) -> Result<(Scalar, usize)> {
        for length in 1..names.len().min(8) {
            if let Some(item) = self.scopes.item(&names[..length]) {
                let Some(column) = only(&mut item.columns.iter(), &names[length], at)? else {
                    let shown = format!("{}.{}", item.name, names[length]);
                    return Err(self.undefined_column(&shown, &names[length], at));
                };
                return Ok((column.value.clone(), length + 1));
            }
        }
        match (self.scopes.column(&names[0], at)?, names) {
            (Some(column), _) if names.len() == 1 || !column.value.ty.fields().is_empty() => {
                Ok((column.value.clone(), 1))
            }
            (_, [.., table, _]) => Err(self.scopes.missing_item(table, at)),
            _ if self.scopes.item(names).is_some() => Ok((self.whole_row(names, at)?, 1)),
            _ => Err(self.undefined_column(&format!("\"{}\"", names[0]), &names[0], at)),
        }
    }

    fn undefined_column(&self, shown: &str, name: &str, at: usize) -> Error {
        let error = error(code::UNDEFINED_COLUMN, at, format!("column {shown} does not exist"));
        let mut columns = unqualified(&self.scopes.top().items).map(|it| &it.name);
        match columns.find(|it| *it != name && it.eq_ignore_ascii_case(name)) {
            Some(other) => {
                error.with_hint(format!("Perhaps you meant \"{other}\", with the quotes."))
            }
            None => error,
        }
    }

    fn whole_row(&mut self, path: &[String], at: usize) -> Result<Scalar> {
        let item =
            self.scopes.item(path).ok_or_else(|| self.scopes.missing_item(&path.join("."), at))?;
        if item.is_scalar {
            return Ok(item.columns[0].value.clone());
        }
        let (presence, columns) = (item.presence.clone(), item.star().cloned().collect());
        let row = self.record(columns)?;
        match presence {
            Some(presence) => sql_scalar::case(None, vec![(!presence.is_null(), row)], None),
            None => Ok(row),
        }
    }

    fn record(&mut self, fields: Vec<Named>) -> Result<Scalar> {
        fields.iter().try_for_each(|it| self.budget.spend(size(&it.value.ty)))?;
        sql_scalar::row(fields.into_iter().map(|it| (it.name.into(), it.value)).collect())
    }

    pub(super) fn anonymous_record(&mut self, values: Vec<Scalar>) -> Result<Scalar> {
        self.record((1..).zip(values).map(|(at, it)| Named::new(format!("f{at}"), it)).collect())
    }

    pub(super) fn row(&mut self, items: &[Expr]) -> Result<Scalar> {
        let mut values = Vec::new();
        for item in items {
            match self.expand(item)? {
                Some(columns) => values.extend(columns.into_iter().map(|it| it.value)),
                None => values.push(self.expr(item)?),
            }
        }
        self.anonymous_record(values)
    }

    fn field(&self, record: Scalar, name: &Ident) -> Result<Scalar> {
        let folds = self.dialect == Dialect::Ksql && name.quote_style.is_none();
        let mut fields = record.ty.fields().iter();
        let found = fields.find(|it| folds && it.name.eq_ignore_ascii_case(&name.value));
        let name = found.map_or_else(|| self.name(name), |it| it.name.to_string());
        sql_scalar::field(record, &name)
    }

    pub(super) fn access(&mut self, root: &Expr, chain: &[AccessExpr]) -> Result<Scalar> {
        self.budget.descend(chain.len())?;
        let mut value = self.expr(root)?;
        for step in chain {
            value = match step {
                AccessExpr::Dot(Expr::Identifier(name)) => self.field(value, name),
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    sql_scalar::subscript(value, self.expr(index)?)
                }
                AccessExpr::Subscript(Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    stride: None,
                }) => {
                    let from = self.optional(lower_bound.as_ref())?;
                    sql_scalar::slice(value, from, self.optional(upper_bound.as_ref())?)
                }
                _ => Err(unsupported(0, "this field or subscript")),
            }?;
        }
        self.budget.ascend(chain.len());
        Ok(value)
    }

    /// The columns of `*`.
    pub(crate) fn star(&mut self, at: usize) -> Result<Vec<Named>> {
        let items = &self.scopes.top().items;
        if items.is_empty() {
            return Err(error(
                code::SYNTAX_ERROR,
                at,
                "SELECT * with no tables specified is not valid",
            ));
        }
        let columns: Vec<_> = unqualified(items).filter(|it| !it.is_hidden).cloned().collect();
        columns.iter().try_for_each(|it| self.note_use(&it.value, at))?;
        Ok(columns)
    }

    /// The columns of `table.*` or `(record).*`, and `None` for any other expression.
    pub(crate) fn expand(&mut self, expr: &Expr) -> Result<Option<Vec<Named>>> {
        let at = start(expr);
        let record = match bare(expr) {
            Expr::CompoundIdentifier(path) if path.last().is_some_and(is_star) => {
                let path = self.names(&path[..path.len() - 1]);
                let Some(item) = self.scopes.item(&path) else {
                    return Err(self.scopes.missing_item(&path.join("."), at));
                };
                let columns: Vec<_> = item.star().cloned().collect();
                columns.iter().try_for_each(|it| self.note_use(&it.value, at))?;
                return Ok(Some(columns));
            }
            Expr::CompoundFieldAccess { root, access_chain } => match &access_chain[..] {
                [chain @ .., AccessExpr::Dot(Expr::Identifier(last))] if is_star(last) => {
                    self.access(root, chain)?
                }
                _ => return Ok(None),
            },
            _ => return Ok(None),
        };
        self.fields(&record).map(Some)
    }

    pub(crate) fn fields(&mut self, record: &Scalar) -> Result<Vec<Named>> {
        let Type::Record(fields) = &record.ty else {
            return Err(error(
                code::WRONG_OBJECT_TYPE,
                0,
                format!("type {} is not composite", record.ty),
            ));
        };
        let mut columns = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            let kind =
                sql_scalar::Kind::Field { record: Box::new(self.budget.copy(record)?), index };
            columns.push(Named::new(field.name.to_string(), Scalar { ty: field.ty.clone(), kind }));
        }
        Ok(columns)
    }
}
