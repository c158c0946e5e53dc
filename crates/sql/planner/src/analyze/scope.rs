//! The columns that a query can name, and their positions in its rows.

use std::cell::Cell;
use std::ops::Range;

use sorting::SharedSort as _;
use sql_expr::Slot;
use sql_syntax::{Expr, ExprKind, Name, Position, Query, SelectItem};
use sql_types::SqlType;

use super::{Analyzer, Mode};
use crate::error::{Error, Result, enumerate, reject, suggestion};
use crate::logical::Evaluated;
use crate::source::{ROWKEY, ROWOFFSET, ROWPARTITION, RowColumn, RowColumnKind, is_window_bound};

/// An item of the FROM clause.
pub(super) struct Input {
    pub(super) alias: Name,
    /// The name of the stream or table, which also qualifies its columns.
    pub(super) name: Name,
    pub(super) columns: Vec<RowColumn>,
    pub(super) is_subquery: bool,
    used: Vec<Cell<bool>>,
}

/// The rows of a query's FROM clause: the columns of all inputs, then a join's synthetic key.
pub(super) struct Scope {
    pub(super) inputs: Vec<Input>,
    mode: Mode,
    /// The query has a WINDOW clause, whose bounds it can select.
    has_window: bool,
    /// The type of the synthetic key, once the joins are known to have one.
    pub(super) synthetic_type: Option<SqlType>,
}

/// Maps expressions to positions in a row.
pub(super) struct Bindings<'a> {
    pub(super) scope: &'a Scope,
    /// The positions of the scope's columns that the row holds, which begin it.
    visible: Range<usize>,
    /// What follows them: results of table functions, or the keys and results of an aggregation.
    computed: Vec<(Expr, SqlType)>,
}

pub(super) fn column(source: Option<Name>, name: Name, position: Position) -> Expr {
    Expr::new(ExprKind::Column { source, name }, position)
}

impl Input {
    pub(super) fn new(alias: Name, name: Name, columns: Vec<RowColumn>, is_subquery: bool) -> Self {
        let used = vec![Cell::new(false); columns.len()];
        Input { alias, name, columns, is_subquery, used }
    }

    /// A stored column hides a pseudo column of the same name.
    fn find(&self, name: &str) -> Option<usize> {
        self.columns.iter().rposition(|column| column.name == name)
    }

    pub(super) fn used(&self) -> Vec<bool> {
        self.used.iter().map(Cell::get).collect()
    }
}

impl Scope {
    pub(super) fn new(inputs: Vec<Input>, mode: Mode, has_window: bool) -> Self {
        Scope { inputs, mode, has_window, synthetic_type: None }
    }

    pub(super) fn is_join(&self) -> bool {
        self.inputs.len() > 1
    }

    /// Returns the positions that the columns of these inputs have in the joined row.
    pub(super) fn positions(&self, inputs: Range<usize>) -> Range<usize> {
        let width = |count| self.inputs[..count].iter().map(|input| input.columns.len()).sum();
        width(inputs.start)..width(inputs.end)
    }

    /// Returns the positions of the key columns, if the query reads one source.
    pub(super) fn key_positions(&self) -> Option<Range<usize>> {
        let [input] = &self.inputs[..] else { return None };
        let is_key = |column: &RowColumn| column.kind == RowColumnKind::Key;
        let first = input.columns.iter().position(is_key).filter(|_| !input.is_subquery)?;
        let count = input.columns.iter().filter(|column| is_key(column)).count();
        Some(first..first + count)
    }

    pub(super) fn has_column(&self, name: &str) -> bool {
        self.inputs.iter().any(|input| input.find(name).is_some())
    }

    pub(super) fn is_shared(&self, name: &str) -> bool {
        self.inputs.iter().filter(|input| input.find(name).is_some()).count() > 1
    }

    /// Returns the name of the key of a join that has none among its columns.
    pub(super) fn synthetic_name(&self) -> Name {
        let mut name = Name::new_static(ROWKEY);
        let mut number = 0;
        while self.has_column(&name) {
            number += 1;
            name = format!("{ROWKEY}_{number}").into();
        }
        name
    }

    /// Returns the resolved reference to a column of an input.
    pub(super) fn reference(&self, input: &Input, name: &Name, position: Position) -> Expr {
        column(self.is_join().then(|| input.alias.clone()), name.clone(), position)
    }

    /// Like [`Self::reference`], for a column that the query reads.
    pub(super) fn select(&self, input: &Input, index: usize, position: Position) -> Expr {
        input.used[index].set(true);
        self.reference(input, &input.columns[index].name, position)
    }

    pub(super) fn input(&self, qualifier: &str, position: Position) -> Result<usize> {
        let by_alias = self.inputs.iter().position(|input| input.alias == qualifier);
        by_alias.or_else(|| self.inputs.iter().position(|input| input.name == qualifier)).ok_or_else(|| {
            let hint = suggestion(qualifier, self.inputs.iter().map(|input| input.alias.as_str()));
            Error::Rejected(format!(
                "Failed to prepare statement: '{qualifier}' is not a valid stream/table name or \
                 alias.{hint} ({position})"
            ))
        })
    }

    /// Returns the input and index of a column, or `None` if there is no such column.
    fn locate(
        &self,
        source: Option<&str>,
        name: &str,
        at: Position,
    ) -> Result<Option<(usize, usize)>> {
        if let Some(source) = source {
            let input = self.input(source, at)?;
            return Ok(self.inputs[input].find(name).map(|index| (input, index)));
        }
        let inputs = self.inputs.iter().enumerate();
        let mut found = inputs.filter_map(|(at, input)| Some((at, input.find(name)?)));
        let first = found.next();
        if found.next().is_some() {
            let owners = self.inputs.iter().filter(|input| input.find(name).is_some());
            let names: Vec<_> = owners.map(|input| format!("{}.{name}", input.alias)).collect();
            reject!(
                "Exception while preparing statement: {at}: Column '{name}' is ambiguous. Could be {}.",
                enumerate(&names, "or")
            );
        }
        Ok(first)
    }

    /// Rejects unknown qualifiers and ambiguous columns, which ksqlDB reports before other errors.
    pub(super) fn check_sources(&self, query: &Query) -> Result<()> {
        let selected = query.select.iter().filter_map(|item| match item {
            SelectItem::All { .. } => None,
            SelectItem::StructAll(expression) | SelectItem::Single { expression, .. } => {
                Some(expression)
            }
        });
        let mut columns = Vec::new();
        for expr in query.joins.iter().map(|join| &join.on).chain(selected) {
            expr.walk(&mut |expr| match &expr.kind {
                ExprKind::Column { source, name } if !self.is_own_bound(expr) => {
                    columns.push((source.as_deref(), name, expr.position));
                }
                _ => {}
            });
        }
        columns.shared_sort_by_key(|(source, ..)| source.is_none());
        columns
            .into_iter()
            .try_for_each(|(source, name, at)| self.locate(source, name, at).map(drop))
    }

    /// Returns whether it names a bound of the query's own window.
    pub(super) fn is_own_bound(&self, expr: &Expr) -> bool {
        self.has_window
            && matches!(&expr.kind, ExprKind::Column { source: None, name } if is_window_bound(name))
    }

    /// Returns the expression with its columns in normal form, and marks them as used.
    pub(super) fn resolve(&self, expr: &Expr, clause: &str) -> Result<Expr> {
        let mut expr = expr.clone();
        self.resolve_in_place(&mut expr, clause)?;
        Ok(expr)
    }

    fn resolve_in_place(&self, expr: &mut Expr, clause: &str) -> Result<()> {
        let ExprKind::Column { source, name } = &expr.kind else {
            let mut children = expr.children_mut().into_iter();
            return children.try_for_each(|child| self.resolve_in_place(child, clause));
        };
        let at = expr.position;
        if clause == "SELECT" && self.is_own_bound(expr) {
            return Ok(());
        }
        if let Some((input, index)) = self.locate(source.as_deref(), name, at)? {
            let input = &self.inputs[input];
            if self.mode == Mode::Pull
                && input.columns[index].kind == RowColumnKind::Pseudo
                && matches!(name.as_str(), ROWPARTITION | ROWOFFSET)
            {
                reject!(at at, "Pull queries don't support the following columns in {clause} clauses: `{name}`");
            }
            *expr = self.select(input, index, at);
            return Ok(());
        }
        if self.has_window && is_window_bound(name) {
            match clause {
                "SELECT" => *expr = column(None, name.clone(), at),
                "WHERE" => reject!(at at, "Error in WHERE expression: Unknown column {name}."),
                _ => return Err(misplaced_bound(name, at)),
            }
            return Ok(());
        }
        if self.is_join()
            && source.is_none()
            && clause != "JOIN ON"
            && *name == self.synthetic_name()
        {
            return Ok(());
        }
        reject!(at at, "{clause} column '{expr:#}' cannot be resolved.{}", self.hint(name))
    }

    fn hint(&self, name: &str) -> String {
        let columns = self.inputs.iter().flat_map(|input| &input.columns);
        suggestion(name, columns.map(|column| column.name.as_str()))
    }

    /// Returns the inputs that a resolved expression reads.
    pub(super) fn inputs_of(&self, expr: &Expr) -> Vec<usize> {
        let mut inputs = Vec::new();
        expr.walk(&mut |expr| {
            if let ExprKind::Column { source: Some(alias), .. } = &expr.kind {
                inputs.extend(self.inputs.iter().position(|input| input.alias == *alias));
            }
        });
        inputs.sort_unstable();
        inputs.dedup();
        inputs
    }

    /// Returns a resolved expression with qualified columns, even if there is only one source.
    pub(super) fn qualified(&self, expr: &Expr) -> Expr {
        fn qualify(expr: &mut Expr, alias: &Name) {
            match &mut expr.kind {
                ExprKind::Column { source, .. } => *source = Some(alias.clone()),
                _ => expr.children_mut().into_iter().for_each(|child| qualify(child, alias)),
            }
        }
        let mut expr = expr.clone();
        if let [only] = &self.inputs[..] {
            qualify(&mut expr, &only.alias);
        }
        expr
    }

    fn slot(&self, source: Option<&str>, name: &str) -> Option<Slot> {
        let mut offset = 0;
        for input in &self.inputs {
            if (!self.is_join() || source == Some(input.alias.as_str()))
                && let Some(index) = input.find(name)
            {
                let sql_type = input.columns[index].sql_type.clone();
                return Some(Slot { index: offset + index, sql_type });
            }
            offset += input.columns.len();
        }
        let sql_type = self.synthetic_type.clone().filter(|_| name == self.synthetic_name())?;
        Some(Slot { index: offset, sql_type })
    }
}

pub(super) fn misplaced_bound(name: &str, position: Position) -> Error {
    Error::at(
        position,
        format_args!(
            "Window bounds column {name} can only be used in the SELECT clause of windowed \
             aggregations and can't be passed to aggregate functions."
        ),
    )
}

impl<'a> Bindings<'a> {
    pub(super) fn of(scope: &'a Scope) -> Self {
        let width = scope.positions(0..scope.inputs.len()).end;
        let visible = 0..width + usize::from(scope.synthetic_type.is_some());
        Bindings { scope, visible, computed: Vec::new() }
    }

    /// For rows of only some inputs, or of none.
    pub(super) fn of_inputs(scope: &'a Scope, inputs: Range<usize>) -> Self {
        Bindings { scope, visible: scope.positions(inputs), computed: Vec::new() }
    }

    pub(super) fn width(&self) -> usize {
        self.visible.len() + self.computed.len()
    }

    pub(super) fn append(&mut self, expr: Expr, sql_type: SqlType) {
        self.computed.push((expr, sql_type));
    }

    /// Returns the first column of an expression that the row does not hold.
    pub(super) fn unbound<'e>(&self, expr: &'e Expr) -> Option<&'e Expr> {
        match (self.slot(expr), &expr.kind) {
            (Some(_), _) => None,
            (None, ExprKind::Column { .. }) => Some(expr),
            (None, _) => expr.children().into_iter().find_map(|child| self.unbound(child)),
        }
    }

    fn slot(&self, expr: &Expr) -> Option<Slot> {
        // A literal stays one, even if it is also a grouping expression: some functions need that.
        if !matches!(expr.kind, ExprKind::Literal(_))
            && let Some(index) = self.computed.iter().rposition(|(other, _)| other == expr)
        {
            let sql_type = self.computed[index].1.clone();
            return Some(Slot { index: self.visible.len() + index, sql_type });
        }
        let ExprKind::Column { source, name } = &expr.kind else { return None };
        let slot = self.scope.slot(source.as_deref(), name)?;
        let is_visible = self.visible.contains(&slot.index);
        is_visible.then(|| Slot { index: slot.index - self.visible.start, ..slot })
    }

    /// Rewrites `A.X` in a message to `A_X`, the name that ksqlDB gives a column of a join.
    fn explain(&self, expr: &Expr, mut error: sql_expr::Error) -> Error {
        expr.walk(&mut |expr| {
            if let ExprKind::Column { source: Some(alias), name } = &expr.kind {
                error.message =
                    error.message.replace(&format!("{expr:#}"), &format!("{alias}_{name}"));
            }
        });
        error.into()
    }
}

impl sql_expr::Scope for Bindings<'_> {
    fn resolve(&self, expr: &Expr) -> Result<Option<Slot>, sql_expr::Error> {
        Ok(self.slot(expr))
    }
}

impl Analyzer<'_> {
    pub(super) fn compile(&self, expr: Expr, bindings: &Bindings<'_>) -> Result<Evaluated> {
        match self.compiler.compile(&expr, bindings) {
            Ok(compiled) => Ok(Evaluated { compiled, expr }),
            Err(error) => Err(bindings.explain(&expr, error)),
        }
    }

    pub(super) fn predicate(
        &self,
        expr: Expr,
        bindings: &Bindings<'_>,
        clause: &str,
    ) -> Result<Evaluated> {
        match self.compiler.predicate(&expr, bindings, clause) {
            Ok(compiled) => Ok(Evaluated { compiled, expr }),
            Err(error) => Err(bindings.explain(&expr, error)),
        }
    }
}
