//! Finds the keys and window bounds in the WHERE clause of a pull query.
//!
//! The clause is still applied to every row that is read, so a look-up may find too much, but never
//! too little.

use std::collections::HashMap;

use sql_syntax::{Comparison, Expr, ExprKind, Logical};
use sql_types::{Field, SqlType, Value};

use crate::Source;
use crate::error::{Result, list, reject};
use crate::planner::Context;
use crate::run::Key;
use crate::settings::{RANGE_SCAN, TABLE_SCAN};
use crate::source::{WINDOWEND, WINDOWSTART};

/// Beyond these, the table is scanned.
const DISJUNCTS_MAX: usize = 1_024;
const KEYS_MAX: usize = 100_000;
const TERMS_MAX: usize = 500_000;

#[derive(Clone)]
pub(super) struct Lookup {
    pub(super) key: Key,
    /// Bounds on the start of a window, both included.
    pub(super) first_start: i64,
    pub(super) last_start: i64,
}

/// What the conditions that are joined by AND say.
struct Disjunct {
    /// For each key column, the values that it may have.
    values: Vec<Option<Vec<Value>>>,
    /// For each key column, the number of comparisons on it.
    comparisons: Vec<usize>,
    first_start: i64,
    last_start: i64,
    /// Why ksqlDB needs a table scan for one of the conditions.
    objection: Option<&'static str>,
}

/// Returns the keys to look up, or `None` for a scan.
pub(super) fn plan(
    context: &Context<'_>,
    source: &Source,
    filter: Option<&Expr>,
) -> Result<Option<Vec<Lookup>>> {
    let may_scan = context.settings.is_on(&TABLE_SCAN);
    let scan = |reason: &str| {
        if may_scan {
            return Ok(None);
        }
        reject!(
            "{reason}.\nQuery requires table scan to be enabled: set \
             {}=true, or look up keys with = or IN.",
            TABLE_SCAN.name
        )
    };
    let Some(filter) = filter else { return scan("Missing WHERE clause") };
    let Some(disjuncts) = disjuncts(filter) else {
        return scan("The WHERE clause has too many alternatives");
    };
    let (mut lookups, mut seen) = (Some(Vec::<Lookup>::new()), HashMap::<Key, usize>::new());
    for conditions in &disjuncts {
        let disjunct = Disjunct::new(context, source, conditions)?;
        if !may_scan && let Some(reason) = disjunct.objection(context, source, conditions) {
            return scan(&reason);
        }
        let (Some(all), Some(keys)) = (&mut lookups, disjunct.keys()) else {
            lookups = None;
            continue;
        };
        let Disjunct { first_start, last_start, .. } = disjunct;
        for key in keys {
            if let Some(known) = seen.get(&key).map(|&index| &mut all[index]) {
                known.first_start = known.first_start.min(first_start);
                known.last_start = known.last_start.max(last_start);
            } else {
                seen.insert(key.clone(), all.len());
                all.push(Lookup { key, first_start, last_start });
            }
        }
        if all.len() > KEYS_MAX {
            return scan("The WHERE clause has too many keys");
        }
    }
    Ok(lookups)
}

/// Returns the disjunctive normal form, unless it is too large.
fn disjuncts(expr: &Expr) -> Option<Vec<Vec<&Expr>>> {
    let ExprKind::Logical { operator, left, right } = &expr.kind else {
        return Some(vec![vec![expr]]);
    };
    let (mut left, right) = (disjuncts(left)?, disjuncts(right)?);
    if *operator == Logical::Or {
        left.extend(right);
        return (left.len() <= DISJUNCTS_MAX).then_some(left);
    }
    // Each side's conditions are repeated for every alternative of the other.
    let terms =
        |side: &[Vec<&Expr>]| side.iter().flatten().map(|condition| size(condition)).sum::<usize>();
    if left.len() * right.len() > DISJUNCTS_MAX
        || terms(&left) * right.len() + terms(&right) * left.len() > TERMS_MAX
    {
        return None;
    }
    Some(
        left.iter()
            .flat_map(|left| right.iter().map(move |right| [&left[..], right].concat()))
            .collect(),
    )
}

fn size(expr: &Expr) -> usize {
    1 + expr.children().into_iter().map(size).sum::<usize>()
}

fn column_name(expr: &Expr) -> Option<&str> {
    if let ExprKind::Column { name, .. } = &expr.kind { Some(name) } else { None }
}

fn is_constant(expr: &Expr) -> bool {
    column_name(expr).is_none() && expr.children().into_iter().all(is_constant)
}

fn mirrored(operator: Comparison) -> Comparison {
    match operator {
        Comparison::Less => Comparison::Greater,
        Comparison::LessOrEqual => Comparison::GreaterOrEqual,
        Comparison::Greater => Comparison::Less,
        Comparison::GreaterOrEqual => Comparison::LessOrEqual,
        other => other,
    }
}

impl Disjunct {
    fn new(context: &Context<'_>, source: &Source, conditions: &[&Expr]) -> Result<Self> {
        let count = source.key_count();
        let mut disjunct = Disjunct {
            values: vec![None; count],
            comparisons: vec![0; count],
            first_start: 0,
            last_start: i64::MAX,
            objection: None,
        };
        for condition in conditions {
            let (column, operator, operands) = match &condition.kind {
                ExprKind::Comparison { operator, left, right } if column_name(left).is_some() => {
                    (left, *operator, std::slice::from_ref(&**right))
                }
                ExprKind::Comparison { operator, left, right } => {
                    (right, mirrored(*operator), std::slice::from_ref(&**left))
                }
                ExprKind::In { operand, list } => (operand, Comparison::Equal, &list[..]),
                ExprKind::Like { operand, .. } if column_name(operand).is_none() => {
                    disjunct.objection = Some("Like condition must be between strings");
                    continue;
                }
                _ => continue,
            };
            match column_name(column) {
                None => {
                    disjunct.objection = Some("A comparison must directly reference a key column")
                }
                Some(_) if !operands.iter().all(is_constant) => {
                    disjunct.objection = Some(
                        "A comparison must be between a key column and a resolvable expression",
                    );
                }
                Some(name) => disjunct.restrict(context, source, name, operator, operands)?,
            }
        }
        Ok(disjunct)
    }

    fn restrict(
        &mut self,
        context: &Context<'_>,
        source: &Source,
        name: &str,
        operator: Comparison,
        operands: &[Expr],
    ) -> Result<()> {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
        if let Some(index) = source.key.fields.iter().position(|field| field.name == name) {
            self.comparisons[index] += 1;
            if operator == Equal && self.values[index].is_none() {
                self.values[index] = key_values(context, &source.key.fields[index], operands)?;
            }
            return Ok(());
        }
        // The end of a session does not tell its start, except that the start is not later.
        let size = match (name, source.window) {
            (WINDOWSTART, Some(_)) => Some(0),
            (WINDOWEND, Some(window)) => window.size_ms,
            _ => return Ok(()),
        };
        let [operand] = operands else { return Ok(()) };
        let Ok(Value::Bigint(time)) = context.compiler.constant(operand, &SqlType::Bigint) else {
            return Ok(());
        };
        let start = time.saturating_sub(size.unwrap_or(0));
        if matches!(operator, Equal | Greater | GreaterOrEqual) && size.is_some() {
            self.first_start = self.first_start.max(start);
        }
        if matches!(operator, Equal | Less | LessOrEqual) {
            self.last_start = self.last_start.min(start);
        }
        Ok(())
    }

    /// Returns every combination of the key columns' values, if all have some and there are not too many.
    fn keys(&self) -> Option<Vec<Key>> {
        self.values.iter().try_fold(vec![Key::default()], |keys, values| {
            let values = values.as_ref().filter(|values| keys.len() * values.len() <= KEYS_MAX)?;
            let extended = |key: &Key, value: &Value| {
                let mut key = key.clone();
                key.values.push(value.clone());
                key
            };
            Some(
                keys.iter()
                    .flat_map(|key| values.iter().map(move |value| extended(key, value)))
                    .collect(),
            )
        })
    }

    /// Returns why it is rejected while table scans are disabled.
    fn objection(
        &self,
        context: &Context<'_>,
        source: &Source,
        conditions: &[&Expr],
    ) -> Option<String> {
        let fields = || source.key.fields.iter().zip(&self.comparisons);
        let names = |all: bool| {
            list(fields().filter(|(_, n)| all || **n > 0).map(|(f, _)| format!("`{}`", f.name)))
        };
        let is_string_range = context.settings.is_on(&RANGE_SCAN)
            && source.window.is_none()
            && matches!(&source.key.fields[..], [only] if only.ty == SqlType::String);
        Some(if let Some(objection) = self.objection {
            objection.to_owned()
        } else if self.comparisons.iter().any(|count| *count > 1) {
            "A comparison condition on the key column cannot be combined with other comparisons such as an IN predicate"
                .to_owned()
        } else if self.comparisons.iter().all(|count| *count == 0) {
            let conditions: Vec<_> =
                conditions.iter().map(|condition| format!("{condition:#}")).collect();
            format!("WHERE clause missing key column for disjunct: {}", conditions.join(" AND "))
        } else if self.comparisons.contains(&0) {
            format!(
                "Multi-column sources must specify every key in the WHERE clause. Specified: [{}] Expected: [{}]",
                names(false),
                names(true)
            )
        } else if self.keys().is_none() && !is_string_range {
            "The WHERE clause does not name the keys to look up".to_owned()
        } else {
            return None;
        })
    }
}

/// Returns the constants as values of a key column, or `None` if one cannot be converted.
fn key_values(
    context: &Context<'_>,
    column: &Field,
    operands: &[Expr],
) -> Result<Option<Vec<Value>>> {
    let mut values = Vec::with_capacity(operands.len());
    for operand in operands {
        let is_text = matches!(operand.kind, ExprKind::Literal(Value::String(_)));
        if is_text && (column.ty.is_number() || column.ty == SqlType::Boolean) {
            reject!(
                at operand.position,
                "{operand:#} can not be converted to the type of the key column: {column:#} KEY"
            );
        }
        match context.compiler.constant(operand, &column.ty) {
            Ok(Value::Null) => {}
            // Both zeros are equal, but they are different keys.
            Ok(Value::Double(0.0)) => values.extend([Value::Double(0.0), Value::Double(-0.0)]),
            Ok(value) => values.push(value),
            Err(_) => return Ok(None),
        }
    }
    Ok(Some(values))
}
