//! Names each position of a row by what it holds, so that the rows of two plans can be matched.

use serde::{Deserialize, Serialize};
use sorting::SharedSort as _;
use sql_expr::Aggregate;
use sql_syntax::{Expr, ExprKind, Name};
use sql_types::SqlType;

use super::Matching;
use crate::error::list;
use crate::logical::{Evaluated, Node, Step};
use crate::source::{ROWKEY, WINDOWEND, WINDOWSTART};

/// Ids contain those of their inputs, so they can grow with each subquery.
const ID_BYTES_MAX: usize = 16_384;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Slot {
    /// `SOURCE.COLUMN`, or an expression with the ids of what it reads.
    pub(super) id: String,
    #[serde(with = "crate::command::stored_type")]
    pub(super) ty: SqlType,
}

/// A slot with the columns of sources that it comes from.
#[derive(Clone)]
pub(super) struct Traced {
    pub(super) slot: Slot,
    /// The slot is null, or an empty aggregate, whenever one of these is null.
    needs: Vec<Path>,
}

/// The id of a source's column, and the names of fields in it.
type Path = (String, Vec<Name>);

pub(super) fn of(node: &Node) -> Vec<Slot> {
    traced(node).into_iter().map(|traced| traced.slot).collect()
}

pub(super) fn traced(node: &Node) -> Vec<Traced> {
    match node {
        Node::Read(read) => read
            .source
            .row_columns()
            .into_iter()
            .map(|column| {
                let id = format!("{}.{}", read.source.name, column.name);
                Traced {
                    needs: vec![(id.clone(), Vec::new())],
                    slot: Slot { id, ty: column.sql_type },
                }
            })
            .collect(),
        Node::Steps { input, steps } => after_steps(input, steps),
        Node::Aggregate(aggregation) => {
            let (row, is_table) = (traced(&aggregation.input), aggregation.input.is_table());
            let calls = aggregation.calls.iter().zip(aggregation.aggregates.iter());
            calls.map(|(call, function)| Traced::state(call, function, &row, is_table)).collect()
        }
        _ => node.inputs().into_iter().flat_map(traced).collect(),
    }
}

pub(super) fn after_steps(input: &Node, steps: &[Step]) -> Vec<Traced> {
    let mut row = traced(input);
    for step in steps {
        match step {
            Step::Filter(_) | Step::Require(_) | Step::Prune(_) => {}
            Step::Explode(functions) => {
                for (function, call) in functions {
                    let id = id(call, function.columns(), &row, false);
                    row.push(Traced::new(id, function.sql_type().clone()));
                }
            }
            Step::AppendKey => row.push(Traced::key(ROWKEY.to_owned())),
            Step::AppendWindow => {
                row.extend([WINDOWSTART, WINDOWEND].map(|name| Traced::key(name.to_owned())))
            }
            Step::Finish { key_count, aggregates } => {
                for (state, function) in row.iter_mut().zip(aggregates.iter()) {
                    state.slot.ty = function.sql_type().clone();
                }
                row.splice(
                    ..0,
                    (0..*key_count).map(|index| Traced::key(format!("{ROWKEY}_{index}"))),
                );
            }
            Step::Project(columns) => {
                row = columns
                    .iter()
                    .map(|column| Traced::computed(column, &row, input.is_table()))
                    .collect();
            }
        }
    }
    row
}

impl Traced {
    fn new(id: String, ty: SqlType) -> Self {
        Traced { slot: Slot { id, ty }, needs: Vec::new() }
    }

    /// A part of the key never changes its type, so the slot need not know it.
    fn key(id: String) -> Self {
        Self::new(id, SqlType::Bytes)
    }

    /// `is_repeated` tells that the expression must give the same result when it sees an old row again.
    pub(super) fn computed(value: &Evaluated, row: &[Traced], is_repeated: bool) -> Self {
        let Evaluated { compiled, expr } = value;
        let ty = compiled.sql_type().cloned().unwrap_or(SqlType::Bytes);
        let (id, needs) = match compiled.as_column().and_then(|at| row.get(at)) {
            Some(same) => (same.slot.id.clone(), same.needs.clone()),
            None => (
                id(expr, compiled.columns(), row, is_repeated),
                needs(expr, compiled.columns(), row),
            ),
        };
        Traced { slot: Slot { id, ty }, needs }
    }

    /// The state of `SUM(x)` is continued by `SUM(CAST(x AS a wider type))`.
    fn state(call: &Expr, function: &Aggregate, row: &[Traced], is_repeated: bool) -> Self {
        let (mut call, columns) = (call.clone(), function.columns());
        if let Some(argument) = call.children_mut().into_iter().next()
            && let ExprKind::Cast { operand, ty } = &argument.kind
            && column(operand, columns, row)
                .is_some_and(|from| Matching::ByName.widens(&from.slot.ty, ty))
        {
            *argument = Expr::clone(operand);
        }
        let argument = call.children().into_iter().next();
        let computes =
            argument.is_some_and(|argument| path_types(argument, columns, row).is_empty());
        let mut id = id(&call, columns, row, is_repeated && computes);
        if let Some(ty) = function.hashed_type() {
            id = format!("{id} as {ty}");
        }
        let needs = argument.map(|argument| needs(argument, columns, row)).unwrap_or_default();
        Traced { slot: Slot { id, ty: function.state_type().clone() }, needs }
    }

    /// Returns whether it needs a column or field that these columns of sources lack.
    pub(super) fn is_absent_from(&self, inputs: &[Slot]) -> bool {
        self.needs.iter().any(|(id, names)| {
            let Some(input) = inputs.iter().find(|input| input.id == *id) else { return true };
            let found = names.iter().try_fold(&input.ty, |ty, name| match ty {
                SqlType::Struct(fields) => {
                    fields.iter().find(|field| field.name == *name).map(|field| &field.ty)
                }
                _ => Some(ty),
            });
            found.is_none()
        })
    }
}

/// With `is_repeated`, it includes the types of the numbers, since a wider one changes `a * b` or `a / b`.
fn id(expr: &Expr, columns: &[usize], row: &[Traced], is_repeated: bool) -> String {
    let inputs = list(columns.iter().filter_map(|&at| Some(&row.get(at)?.slot.id)));
    let mut id =
        if columns.is_empty() { format!("{expr:#}") } else { format!("{expr:#} of ({inputs})") };
    let (mut numbers, mut computes) = (Vec::new(), false);
    expr.walk(&mut |part| {
        computes |= matches!(
            part.kind,
            ExprKind::Arithmetic { .. } | ExprKind::Cast { .. } | ExprKind::Call { .. }
        );
        numbers.extend(path_types(part, columns, row).into_iter().filter(|ty| ty.is_number()));
    });
    if is_repeated && computes && !numbers.is_empty() {
        id = format!("{id} with {}", list(numbers));
    }
    id.truncate(id.floor_char_boundary(ID_BYTES_MAX));
    id
}

/// Returns the type of a column or of a member of it; several if the column cannot be told.
fn path_types<'a>(expr: &Expr, columns: &[usize], row: &'a [Traced]) -> Vec<&'a SqlType> {
    let member = |ty: &'a SqlType| match (ty, &expr.kind) {
        (SqlType::Struct(fields), ExprKind::Field { name, .. }) => {
            fields.iter().find(|field| field.name == *name).map(|field| &field.ty)
        }
        (SqlType::Array(item) | SqlType::Map(_, item), _) => Some(&**item),
        _ => None,
    };
    match (&expr.kind, column(expr, columns, row)) {
        (_, Some(found)) => vec![&found.slot.ty],
        (ExprKind::Column { .. }, _) => {
            columns.iter().filter_map(|&at| Some(&row.get(at)?.slot.ty)).collect()
        }
        (ExprKind::Field { base, .. } | ExprKind::Subscript { base, .. }, _) => {
            path_types(base, columns, row).into_iter().filter_map(member).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the slot that an expression names, among the `columns` that are read around it.
fn column<'a>(expr: &Expr, columns: &[usize], row: &'a [Traced]) -> Option<&'a Traced> {
    let ExprKind::Column { name, .. } = &expr.kind else { return None };
    let is_named =
        |traced: &&Traced| columns.len() == 1 || traced.slot.id.ends_with(&format!(".{name}"));
    let mut found = columns.iter().filter_map(|&at| row.get(at)).filter(is_named);
    found.next().filter(|_| found.next().is_none())
}

fn needs(expr: &Expr, columns: &[usize], row: &[Traced]) -> Vec<Path> {
    let inner = || expr.children().into_iter().flat_map(|child| needs(child, columns, row));
    let mut paths: Vec<Path> = match &expr.kind {
        ExprKind::Field { name, .. } => {
            inner().map(|(id, names)| (id, [names, vec![name.clone()]].concat())).collect()
        }
        ExprKind::Arithmetic { .. } | ExprKind::Sign { .. } | ExprKind::Cast { .. } => {
            inner().collect()
        }
        _ => column(expr, columns, row).map(|traced| traced.needs.clone()).unwrap_or_default(),
    };
    paths.shared_sort();
    paths.dedup();
    paths
}
