//! Arithmetic: Java's for integers and doubles, and exact for decimals.

use sql_syntax::{Arithmetic, Expr, ExprKind};
use sql_types::{Decimal, PRECISION_MAX, SqlType, Value};

use super::Builder;
use crate::cast::{digits, integer, widest};
use crate::code::{Code, Node};
use crate::values::{Content, Outcome, check_bytes};
use crate::{Error, EvalError};

impl Builder<'_> {
    pub(super) fn sign(
        &mut self,
        expr: &Expr,
        is_minus: bool,
        operand: &Expr,
    ) -> Result<Node, Error> {
        let node = self.node(operand)?;
        if !node.ty.as_ref().is_some_and(SqlType::is_number) {
            let ty = node.type_name();
            return Err(invalid(expr, &format!("A sign on type {ty} is not supported.")));
        }
        if !is_minus {
            return Ok(node);
        }
        let operand = node.code;
        let code = Code::new(move |frame| match &*operand.get(frame)? {
            Value::Integer(number) => integer(-i128::from(*number), &SqlType::Integer),
            Value::Bigint(number) => integer(-i128::from(*number), &SqlType::Bigint),
            Value::Double(number) => Ok(Value::Double(-number)),
            Value::Decimal(number) => Ok(Value::decimal(-&**number)),
            _ => null_operand(frame.allows_null),
        });
        Ok(Node { ty: node.ty, code })
    }

    pub(super) fn arithmetic(
        &mut self,
        expr: &Expr,
        operator: Arithmetic,
        left: &Expr,
        right: &Expr,
    ) -> Result<Node, Error> {
        match (operator, &left.kind, &right.kind) {
            (Arithmetic::Add | Arithmetic::Subtract, _, ExprKind::Interval(text)) => {
                return self.shift(left, text, operator == Arithmetic::Subtract);
            }
            (Arithmetic::Add, ExprKind::Interval(text), _) => {
                return self.shift(right, text, false);
            }
            _ => {}
        }
        let (left, right) = (self.node(left)?, self.node(right)?);
        build(operator, left, right).map_err(|reason| invalid(expr, &reason))
    }
}

fn invalid(expr: &Expr, reason: &str) -> Error {
    Error::new(format!("Error processing expression: {expr:#}. {reason}"))
}

fn build(operator: Arithmetic, left: Node, right: Node) -> Result<Node, String> {
    let (Some(a), Some(b)) = (left.ty.clone(), right.ty.clone()) else {
        let (a, b) = (left.type_name(), right.type_name());
        return Err(format!("Arithmetic on types {a} and {b} are not supported."));
    };
    Ok(match widest(&a, &b) {
        Some(ty @ (SqlType::Integer | SqlType::Bigint)) => Node::new(
            ty.clone(),
            binary(left.code, right.code, move |a, b| {
                integer(integers(operator, a.long().into(), b.long().into())?, &ty)
            }),
        ),
        Some(ty @ SqlType::Double) => {
            let (left, right) = (left.converted(&ty), right.converted(&ty));
            let run = move |a: &Value, b: &Value| Ok(doubles(operator, a.double(), b.double()));
            Node::new(ty, binary(left, right, run))
        }
        Some(SqlType::Decimal { .. }) => {
            let (precision, scale) = decimal_type(operator, &a, &b)?;
            let run = move |a: &Value, b: &Value| decimals(operator, &a.exact(), &b.exact(), scale);
            Node::new(SqlType::Decimal { precision, scale }, binary(left.code, right.code, run))
        }
        Some(ty @ SqlType::String) if operator == Arithmetic::Add => {
            Node::new(ty, concatenation(left.code, right.code))
        }
        _ => {
            return Err(format!(
                "Unsupported arithmetic types. {} {}",
                a.base_name(),
                b.base_name()
            ));
        }
    })
}

fn binary(
    left: Code,
    right: Code,
    run: impl Fn(&Value, &Value) -> Outcome + Send + Sync + 'static,
) -> Code {
    Code::new(move |frame| {
        let (a, b) = (left.get(frame)?, right.get(frame)?);
        if a.is_null() || b.is_null() { null_operand(frame.allows_null) } else { run(&a, &b) }
    })
}

fn concatenation(left: Code, right: Code) -> Code {
    let joined = binary(left, right, |a, b| {
        check_bytes(a.text().len() + b.text().len())?;
        Ok(Value::string([a.text(), b.text()].concat()))
    });
    Code::new(move |frame| {
        let value = joined.eval(frame)?;
        frame.charge(value.shallow_size())?;
        Ok(value)
    })
}

fn null_operand(is_allowed: bool) -> Outcome {
    if is_allowed {
        Ok(Value::Null)
    } else {
        Err(EvalError::new("An operand of arithmetic is null").into_null())
    }
}

fn division_by_zero() -> EvalError {
    EvalError::new("Division by zero")
}

/// The operands have at most 64 bits, so nothing overflows.
fn integers(operator: Arithmetic, a: i128, b: i128) -> Result<i128, EvalError> {
    Ok(match operator {
        Arithmetic::Add => a + b,
        Arithmetic::Subtract => a - b,
        Arithmetic::Multiply => a * b,
        Arithmetic::Divide | Arithmetic::Modulus if b == 0 => return Err(division_by_zero()),
        Arithmetic::Divide => a / b,
        Arithmetic::Modulus => a % b,
    })
}

fn doubles(operator: Arithmetic, a: f64, b: f64) -> Value {
    Value::Double(match operator {
        Arithmetic::Add => a + b,
        Arithmetic::Subtract => a - b,
        Arithmetic::Multiply => a * b,
        Arithmetic::Divide => a / b,
        Arithmetic::Modulus => a % b,
    })
}

fn decimals(operator: Arithmetic, a: &Decimal, b: &Decimal, scale: u32) -> Outcome {
    let inexact = || {
        EvalError::new(format!(
            "Rounding necessary: {a} / {b} has more than {scale} decimal places; cast an operand \
             to DOUBLE"
        ))
    };
    Ok(Value::decimal(match operator {
        Arithmetic::Add => a + b,
        Arithmetic::Subtract => a - b,
        Arithmetic::Multiply => a * b,
        Arithmetic::Divide if b.signum() == 0 => return Err(division_by_zero()),
        Arithmetic::Divide => a.divide_exact(b, scale as i32).ok_or_else(inexact)?,
        Arithmetic::Modulus => a.remainder(b).ok_or_else(division_by_zero)?,
    }))
}

/// Returns the precision and scale of the result.
fn decimal_type(operator: Arithmetic, a: &SqlType, b: &SqlType) -> Result<(u32, u32), String> {
    let ((p1, s1), (p2, s2)) = (digits(a).unwrap_or_default(), digits(b).unwrap_or_default());
    let (whole, scale) = match operator {
        Arithmetic::Add | Arithmetic::Subtract => ((p1 - s1).max(p2 - s2) + 1, s1.max(s2)),
        Arithmetic::Multiply => (p1 - s1 + p2 - s2 + 1, s1 + s2),
        Arithmetic::Divide => (p1 - s1 + s2, (s1 + p2 + 1).max(6)),
        Arithmetic::Modulus => ((p1 - s1).min(p2 - s2), s1.max(s2)),
    };
    match whole + scale {
        precision @ ..=PRECISION_MAX => Ok((precision, scale)),
        precision => {
            Err(format!("The result has precision {precision}; the limit is {PRECISION_MAX}."))
        }
    }
}
