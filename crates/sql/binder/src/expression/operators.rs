//! Infix and postfix operators.

use sql_scalar::{Result, Scalar, Type, call, code, operator};
use sqlparser::ast::{BinaryOperator as Op, Expr, InTarget};

use super::labels::query_start;
use super::{bare, prefixed, row_items, start};
use crate::binder::{Binder, error, located, unsupported};
use crate::limits::too_deep;

fn negate_if(negated: bool, test: Result<Scalar>) -> Result<Scalar> {
    test.map(|it| if negated { !it } else { it })
}

fn is_comparison(op: &Op) -> bool {
    matches!(op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq)
}

fn symbol(op: &Op) -> String {
    match op {
        Op::PGCustomBinaryOperator(path) => path.join(".").replacen("pg_catalog.", "", 1),
        _ => op.to_string(),
    }
}

impl Binder<'_> {
    pub(super) fn operation(&mut self, node: &Expr) -> Result<Scalar> {
        match node {
            Expr::BinaryOp { left: _, op: op @ (Op::And | Op::Or), right: _ } => {
                self.junction(node, op)
            }
            Expr::BinaryOp { left, op: Op::Overlaps, right } => self.overlaps(left, right),
            Expr::BinaryOp { left: _, op: _, right: _ } => self.chain(node),
            Expr::IsNull(expr) => self.expr(expr).and_then(|it| sql_scalar::null_test(it, false)),
            Expr::IsNotNull(expr) => self.expr(expr).and_then(|it| sql_scalar::null_test(it, true)),
            Expr::IsTrue(expr) => self.truth(expr, "IS TRUE"),
            Expr::IsNotTrue(expr) => self.truth(expr, "IS NOT TRUE"),
            Expr::IsFalse(expr) => self.truth(expr, "IS FALSE"),
            Expr::IsNotFalse(expr) => self.truth(expr, "IS NOT FALSE"),
            Expr::IsUnknown(expr) => self.truth(expr, "IS UNKNOWN"),
            Expr::IsNotUnknown(expr) => self.truth(expr, "IS NOT UNKNOWN"),
            Expr::IsDistinctFrom(left, right) => negate_if(true, self.not_distinct(left, right)),
            Expr::IsNotDistinctFrom(left, right) => self.not_distinct(left, right),
            Expr::In { expr, target, negated, global: false } => {
                negate_if(*negated, self.membership(expr, target))
            }
            Expr::Between { expr, negated, low, high } => {
                negate_if(*negated, self.between(expr, low, high))
            }
            Expr::Like { negated, any: false, expr, pattern, escape_char } => {
                self.pattern("~~", *negated, expr, pattern, escape_char.as_deref())
            }
            Expr::ILike { negated, any: false, expr, pattern, escape_char } => {
                self.pattern("~~*", *negated, expr, pattern, escape_char.as_deref())
            }
            Expr::SimilarTo { negated, expr, pattern, escape_char } => {
                self.pattern("~", *negated, expr, pattern, escape_char.as_deref())
            }
            Expr::AtTimeZone { timestamp, time_zone } => {
                call("timezone", vec![self.expr(time_zone)?, self.expr(timestamp)?])
            }
            _ => Err(unsupported(0, "this expression")),
        }
    }

    /// `a AND b AND ...` or `a OR b OR ...`, without recursion.
    fn junction(&mut self, mut node: &Expr, kind: &Op) -> Result<Scalar> {
        let mut operands = Vec::new();
        while let Expr::BinaryOp { left, op, right } = bare(node)
            && op == kind
        {
            operands.push(&**right);
            node = left;
        }
        operands.push(node);
        let (name, mut tests) = (symbol(kind), Vec::new());
        for operand in operands.into_iter().rev() {
            tests.push(self.condition(operand, &name)?);
        }
        Ok(if *kind == Op::And { Scalar::and(tests) } else { Scalar::or(tests) })
    }

    /// `a + b - c ...`, without recursion.
    fn chain(&mut self, mut node: &Expr) -> Result<Scalar> {
        let mut steps = Vec::new();
        while let Expr::BinaryOp { left, op, right } = node
            && !matches!(op, Op::And | Op::Or | Op::Overlaps)
        {
            steps.push((left, op, right));
            node = left;
        }
        if steps.len() > sql_scalar::DEPTH_MAX {
            return Err(too_deep());
        }
        let (mut value, mut is_compared) = (self.expr(node)?, false);
        for (left, op, right) in steps.into_iter().rev() {
            if is_compared && is_comparison(op) {
                let message = format!("syntax error at or near \"{op}\"");
                return Err(error(code::SYNTAX_ERROR, self.before(start(right)), message));
            }
            let is_quantified = matches!(prefixed(right), Some(("any" | "some" | "all", _)));
            is_compared = is_comparison(op) && !is_quantified;
            value = self.binary(left, value, &symbol(op), right)?;
        }
        Ok(value)
    }

    fn binary(&mut self, left: &Expr, value: Scalar, symbol: &str, right: &Expr) -> Result<Scalar> {
        let at = self.before(start(right));
        if let Some((word @ ("any" | "some" | "all"), set)) = prefixed(right) {
            let is_all = word == "all";
            let result = match set {
                Expr::Subquery(query) => self.quantified(left, value, symbol, is_all, query, at),
                array => sql_scalar::quantified(symbol, value, self.expr(array)?, is_all),
            };
            return result.map_err(|error| located(error, at));
        }
        let other = match (row_items(left), bare(right)) {
            (Some(_), Expr::Subquery(query)) => {
                self.row_subquery(query, value.ty.fields().len(), at)
            }
            _ => self.expr(right),
        }?;
        let literal = if other.ty == Type::Unknown { right } else { left };
        operator(symbol, vec![value, other]).map_err(|error| {
            let is_bad_literal = error.code.starts_with("22");
            located(error, if is_bad_literal { start(literal) } else { at })
        })
    }

    fn truth(&mut self, expr: &Expr, test: &str) -> Result<Scalar> {
        let value = self.condition(expr, test)?;
        let result = match test.rsplit(' ').next() {
            Some("TRUE") => value.is_true(),
            Some("FALSE") => (!value).is_true(),
            _ => value.is_null(),
        };
        negate_if(test.contains("NOT"), Ok(result))
    }

    fn not_distinct(&mut self, left: &Expr, right: &Expr) -> Result<Scalar> {
        sql_scalar::not_distinct(self.expr(left)?, self.expr(right)?)
    }

    fn membership(&mut self, expr: &Expr, target: &InTarget) -> Result<Scalar> {
        let value = self.expr(expr)?;
        match target {
            InTarget::Subquery(query) => {
                let at = self.before(query_start(query));
                self.quantified(expr, value, "=", false, query, at).map_err(|it| located(it, at))
            }
            InTarget::List(list) if row_items(expr).is_some() => {
                let mut tests = Vec::new();
                for item in list {
                    let value = self.budget.copy(&value)?;
                    tests.push(self.binary(expr, value, "=", item)?);
                }
                Ok(Scalar::or(tests))
            }
            InTarget::List(list) => {
                let at = self.before(list.first().map_or(0, start));
                sql_scalar::in_list(value, self.exprs(list)?).map_err(|it| located(it, at))
            }
            _ => Err(unsupported(0, "IN without parentheses")),
        }
    }

    fn between(&mut self, expr: &Expr, low: &Expr, high: &Expr) -> Result<Scalar> {
        let ranges = match prefixed(low) {
            Some(("symmetric", low)) => vec![(low, high), (high, low)],
            Some(("asymmetric", low)) => vec![(low, high)],
            _ => vec![(low, high)],
        };
        let (value, mut tests) = (self.expr(expr)?, Vec::new());
        for (low, high) in ranges {
            let mut bounds = Vec::new();
            for (symbol, bound) in [(">=", low), ("<=", high)] {
                let value = self.budget.copy(&value)?;
                bounds.push(self.binary(expr, value, symbol, bound)?);
            }
            tests.push(Scalar::and(bounds));
        }
        Ok(Scalar::or(tests))
    }

    fn pattern(
        &mut self,
        symbol: &str,
        negated: bool,
        expr: &Expr,
        pattern: &Expr,
        escape: Option<&Expr>,
    ) -> Result<Scalar> {
        let (value, is_similar) = (self.expr(expr)?, symbol == "~");
        let symbol = format!("{}{symbol}", if negated { "!" } else { "" });
        if !is_similar && escape.is_none() {
            return self.binary(expr, value, &symbol, pattern);
        }
        let mut args = vec![self.expr(pattern)?];
        args.extend(self.optional(escape)?);
        let pattern = call(if is_similar { "similar_to_escape" } else { "like_escape" }, args)?;
        operator(&symbol, vec![value, pattern])
    }

    fn overlaps(&mut self, left: &Expr, right: &Expr) -> Result<Scalar> {
        let mut args = Vec::new();
        for (side, period) in [("left", left), ("right", right)] {
            let Some(ends @ [_, _]) = row_items(period) else {
                let message =
                    format!("wrong number of parameters on {side} side of OVERLAPS expression");
                return Err(error(code::SYNTAX_ERROR, start(period), message));
            };
            args.extend(self.exprs(ends)?);
        }
        call("overlaps", args)
    }
}
