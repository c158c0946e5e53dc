//! The SELECT list: expands `*` and `s->*`, and names the columns.

use std::collections::BTreeMap;

use sql_syntax::{Expr, ExprKind, Name, Position, Query, SelectItem};
use sql_types::{SqlType, Value};

use super::scope::{Bindings, Input, Scope, column};
use super::{Analyzer, Clauses, is_null};
use crate::error::{Result, reject};
use crate::logical::{KeyOrigin, Relation};
use crate::source::{COLUMNS_MAX, RowColumnKind, is_system_column};

pub(super) struct Item {
    pub(super) name: Name,
    pub(super) expr: Expr,
    /// The synthetic key in `*`, which is dropped if the join turns out to have none.
    is_tentative: bool,
}

impl Item {
    fn new(name: Name, expr: Expr) -> Self {
        Item { name, expr, is_tentative: false }
    }
}

/// Generates names that no source column has.
struct Aliases<'a> {
    scope: &'a Scope,
    /// The next number for each prefix.
    numbers: BTreeMap<Name, usize>,
}

impl Aliases<'_> {
    fn of(&mut self, expr: &Expr) -> Name {
        const UNNAMED: &Name = &Name::new_static("KSQL_COL");
        let prefix = match &expr.kind {
            ExprKind::Column { source: Some(alias), name } if self.scope.is_shared(name) => {
                return format!("{alias}_{name}").into();
            }
            ExprKind::Column { name, .. } => return name.clone(),
            ExprKind::Field { name, .. } => name,
            _ => UNNAMED,
        };
        let next = self.numbers.entry(prefix.clone()).or_default();
        loop {
            let is_plain = *next == 0 && prefix != UNNAMED;
            let name = if is_plain { prefix.clone() } else { format!("{prefix}_{next}").into() };
            *next += 1;
            if !self.scope.has_column(&name) {
                return name;
            }
        }
    }

    /// Names a column of `*`.
    fn in_star(&mut self, expr: Expr) -> Item {
        let name = match &expr.kind {
            ExprKind::Column { source: Some(alias), name } => format!("{alias}_{name}").into(),
            _ => self.of(&expr),
        };
        Item::new(name, expr)
    }
}

impl Analyzer<'_> {
    /// `has_bounds` says whether `*` includes the window bounds of a single source.
    pub(super) fn items(
        &self,
        query: &Query,
        scope: &Scope,
        partition_by: &[Expr],
        has_bounds: bool,
    ) -> Result<Vec<Item>> {
        let mut aliases = Aliases { scope, numbers: BTreeMap::new() };
        let mut items = Vec::new();
        for item in &query.select {
            match item {
                SelectItem::Single { expression, alias } => {
                    let expr = scope.resolve(expression, "SELECT")?;
                    items.push(Item::new(alias.clone().unwrap_or_else(|| aliases.of(&expr)), expr));
                }
                SelectItem::StructAll(base) => items.extend(self.fields(base, scope)?),
                SelectItem::All { source, position } => {
                    let inputs = match source {
                        Some(source) => {
                            std::slice::from_ref(&scope.inputs[scope.input(source, *position)?])
                        }
                        None => &scope.inputs[..],
                    };
                    let is_whole = inputs.len() == scope.inputs.len();
                    if is_whole && !partition_by.is_empty() {
                        let exprs = repartitioned_star(scope, partition_by, *position);
                        items.extend(exprs.into_iter().map(|expr| aliases.in_star(expr)));
                        continue;
                    }
                    if is_whole && scope.is_join() {
                        let name = scope.synthetic_name();
                        let expr = column(None, name.clone(), *position);
                        items.push(Item { name, expr, is_tentative: true });
                    }
                    for input in inputs {
                        let exprs = star(scope, input, has_bounds || scope.is_join(), *position);
                        items.extend(exprs.into_iter().map(|expr| aliases.in_star(expr)));
                    }
                }
            }
            if items.len() > COLUMNS_MAX {
                reject!(at query.position, "A query can select at most {COLUMNS_MAX} columns.");
            }
        }
        Ok(items)
    }

    fn fields(&self, base: &Expr, scope: &Scope) -> Result<Vec<Item>> {
        let base = self.compile(scope.resolve(base, "SELECT")?, &Bindings::of(scope))?;
        let position = base.expr.position;
        let SqlType::Struct(fields) = base.compiled.require_type()? else {
            reject!(at position, "Column {:#} is not a STRUCT, so ->* cannot be applied to it.", base.expr);
        };
        let item = |name: &Name| {
            let kind = ExprKind::Field { base: Box::new(base.expr.clone()), name: name.clone() };
            Item::new(name.clone(), Expr::new(kind, position))
        };
        Ok(fields.iter().map(|field| item(&field.name)).collect())
    }
}

fn of_kinds(
    scope: &Scope,
    input: &Input,
    kinds: &[RowColumnKind],
    position: Position,
) -> Vec<Expr> {
    let indexes =
        |kind| (0..input.columns.len()).filter(move |&index| input.columns[index].kind == kind);
    kinds
        .iter()
        .flat_map(|&kind| indexes(kind))
        .map(|index| scope.select(input, index, position))
        .collect()
}

fn star(scope: &Scope, input: &Input, has_bounds: bool, position: Position) -> Vec<Expr> {
    use RowColumnKind::{Header, Key, Value, WindowBound};
    if input.is_subquery {
        let selected = (0..input.columns.len()).filter(|&at| input.columns[at].kind != WindowBound);
        return selected.map(|index| scope.select(input, index, position)).collect();
    }
    of_kinds(
        scope,
        input,
        if has_bounds { &[Key, WindowBound, Value, Header] } else { &[Key, Value, Header] },
        position,
    )
}

/// After PARTITION BY, `*` is the new key, then each source's values and old key. In a join, ksqlDB
/// includes the pseudo columns.
fn repartitioned_star(scope: &Scope, partition_by: &[Expr], position: Position) -> Vec<Expr> {
    use RowColumnKind::{Header, Key, Pseudo, Value};
    let kinds: &[_] =
        if scope.is_join() { &[Value, Header, Pseudo, Key] } else { &[Value, Header, Key] };
    let rest = scope.inputs.iter().flat_map(|input| of_kinds(scope, input, kinds, position));
    let key = partition_by.iter().filter(|expr| !is_null(expr)).cloned();
    key.chain(rest.filter(|expr| !partition_by.contains(expr))).collect()
}

/// Rejects system column names as aliases, and in a sink also as names.
pub(super) fn check_reserved_names(query: &Query, is_sink: bool, scope: &Scope) -> Result<()> {
    for item in &query.select {
        let SelectItem::Single { expression, alias } = item else { continue };
        let own = match &expression.kind {
            ExprKind::Column { name, .. } => Some(name),
            _ => None,
        };
        let unprefixed =
            own.filter(|name| !scope.is_shared(name) || scope.is_own_bound(expression));
        let Some(name) = alias.as_ref().or(unprefixed).filter(|name| is_system_column(name)) else {
            continue;
        };
        if own != Some(name) {
            reject!(
                at expression.position,
                "`{name}` is a reserved column name. You cannot use it as an alias for a column."
            );
        }
        if is_sink {
            reject!(
                at expression.position,
                "Reserved column name in select: `{name}`. Please remove or alias the column."
            );
        }
    }
    Ok(())
}

/// Resolves an item of ORDER BY: the name or position of a selected column, or an expression.
pub(super) fn sort_key(expr: &Expr, items: &[Item], scope: &Scope) -> Result<Expr> {
    let selected = match &expr.kind {
        ExprKind::Column { source: None, name } => items.iter().find(|item| item.name == *name),
        ExprKind::Literal(Value::Integer(number)) => {
            let item = usize::try_from(*number).ok().and_then(|n| items.get(n.checked_sub(1)?));
            if item.is_none() {
                reject!(at expr.position, "ORDER BY position {number} is not in the SELECT list.");
            }
            item
        }
        _ => None,
    };
    selected.map_or_else(|| scope.resolve(expr, "ORDER BY"), |item| Ok(item.expr.clone()))
}

impl Scope {
    /// Keeps the synthetic key in `*` only if the join has one and it is still the key.
    pub(super) fn place_synthetic_key(
        &self,
        mut items: Vec<Item>,
        joined: &Relation,
        clauses: &Clauses,
    ) -> Result<Vec<Item>> {
        let has_key = joined.key_origin == KeyOrigin::SyntheticJoin;
        items.retain(|item| !item.is_tentative || (has_key && clauses.group_by.is_empty()));
        if self.is_join() && !has_key {
            let name = self.synthetic_name();
            let key = column(None, name.clone(), Position::START);
            let mut found = None;
            for item in &items {
                item.expr.walk(&mut |expr| {
                    if *expr == key {
                        found = Some(expr.position);
                    }
                });
            }
            if let Some(position) = found {
                reject!(at position, "SELECT column '{name}' cannot be resolved.");
            }
        }
        Ok(items)
    }
}
