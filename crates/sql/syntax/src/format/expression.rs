//! Writes expressions. Every operator gets its parentheses.

use std::fmt::{self, Display, Formatter};

use sql_types::{SqlType, Value, time, write_double};

use super::{Quoted, each, in_backquotes, list, optional, put, quote_string, when};
use crate::{Arithmetic, Comparison, Expr, ExprKind, Logical, TimeUnit};

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.kind {
            ExprKind::Literal(value) => Literal(value).fmt(f),
            ExprKind::Column { source: None, name } | ExprKind::LambdaVariable(name) => {
                Quoted(name).fmt(f)
            }
            ExprKind::Column { source: Some(source), name } => {
                // A dot before a digit would begin a number.
                if name.starts_with(|it: char| it.is_ascii_digit()) && !f.alternate() {
                    return put!(f, Quoted(source), ".", in_backquotes(name));
                }
                put!(f, Quoted(source), ".", Quoted(name))
            }
            ExprKind::Lambda { parameters, body } => {
                put!(f, "(", each(parameters, |name, f| Quoted(name).fmt(f)), ") => ", body)
            }
            ExprKind::Unit(unit) => unit.fmt(f),
            ExprKind::Interval(text) => put!(f, "INTERVAL ", quote_string(text)),
            // Stored layouts of state have this text.
            ExprKind::Call { name, arguments } if name == crate::COUNT_DISTINCT_EXACT => {
                put!(f, "COUNT_DISTINCT_EXACT(", list(arguments), ")")
            }
            ExprKind::Call { name, arguments } => {
                let star = when(arguments.is_empty() && name == "COUNT", "*");
                put!(f, Quoted(name), "(", star, list(arguments), ")")
            }
            ExprKind::Field { base, name } => put!(f, Operand(base), "->", Quoted(name)),
            ExprKind::Subscript { base, index } => put!(f, Operand(base), "[", index, "]"),
            ExprKind::Sign { is_minus, operand } => {
                put!(f, if *is_minus { "-" } else { "+" }, Operand(operand))
            }
            ExprKind::Arithmetic { operator, left, right } => infix(f, left, operator, right),
            ExprKind::Comparison { operator, left, right } => infix(f, left, operator, right),
            ExprKind::Logical { operator, left, right } => infix(f, left, operator, right),
            ExprKind::Not(operand) => put!(f, "(NOT ", operand, ")"),
            ExprKind::IsNull { operand, is_negated } => {
                put!(f, "(", operand, " IS ", when(*is_negated, "NOT "), "NULL)")
            }
            ExprKind::Between { operand, low, high } => {
                put!(f, "(", operand, " BETWEEN ", low, " AND ", high, ")")
            }
            ExprKind::In { operand, list: items } => {
                put!(f, "(", operand, " IN (", list(items), "))")
            }
            ExprKind::Like { operand, pattern, escape } => {
                let escape = escape.map(|escape| quote_string(&escape.to_string()));
                put!(f, "(", operand, " LIKE ", pattern, optional(" ESCAPE ", escape), ")")
            }
            ExprKind::Case { operand, branches, otherwise } => {
                put!(f, "(CASE", optional(" ", operand.as_ref()))?;
                branches
                    .iter()
                    .try_for_each(|(when, then)| put!(f, " WHEN ", when, " THEN ", then))?;
                put!(f, optional(" ELSE ", otherwise.as_ref()), " END)")
            }
            ExprKind::Cast { operand, ty } => put!(f, "CAST(", operand, " AS ", Type(ty), ")"),
            ExprKind::Array(items) => put!(f, "ARRAY[", list(items), "]"),
            ExprKind::Map(entries) => {
                put!(f, "MAP(", each(entries, |(key, value), f| put!(f, key, ":=", value)), ")")
            }
            ExprKind::Struct(fields) => {
                put!(
                    f,
                    "STRUCT(",
                    each(fields, |(name, value), f| put!(f, Quoted(name), ":=", value)),
                    ")"
                )
            }
        }
    }
}

fn infix(f: &mut Formatter<'_>, left: &Expr, operator: &dyn Display, right: &Expr) -> fmt::Result {
    put!(f, "(", left, " ", operator, " ", right, ")")
}

/// The operand of a sign or a postfix operator. Without parentheses two minus signs would start a
/// comment, and a sign would become a part of its number.
struct Operand<'a>(&'a Expr);

impl Display for Operand<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.0.kind {
            ExprKind::Literal(Value::String(_) | Value::Null | Value::Boolean(_)) => self.0.fmt(f),
            ExprKind::Sign { .. } | ExprKind::Literal(_) => put!(f, "(", self.0, ")"),
            _ => self.0.fmt(f),
        }
    }
}

pub(super) struct Literal<'a>(pub(super) &'a Value);

impl Display for Literal<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let text = match self.0 {
            Value::Boolean(value) => value.to_string(),
            Value::Integer(number) => number.to_string(),
            Value::Bigint(number) => number.to_string(),
            // Without a point it would be an integer, and a double without an exponent a decimal.
            Value::Decimal(number) => {
                number.plain() + when(number.scale() <= 0 && !f.alternate(), ".")
            }
            Value::Double(number) => {
                let mut text = String::new();
                write_double(&mut text, *number);
                let exponent = when(!text.contains('E') && !f.alternate(), "E0");
                text + exponent
            }
            Value::String(text) => quote_string(text),
            // The parser makes none of the following, but a planner may fold constants into them.
            Value::Time(millis) => quote_string(&time::format_time(*millis)),
            Value::Date(days) => quote_string(&time::format_date(*days)),
            Value::Timestamp(millis) => quote_string(&time::format_timestamp(*millis)),
            Value::Null => "null".to_owned(),
            other => format!("{other:?}"),
        };
        f.write_str(&text)
    }
}

/// A type whose field names are quoted only where they need it.
pub(super) struct Type<'a>(pub(super) &'a SqlType);

impl Display for Type<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            SqlType::Array(item) => put!(f, "ARRAY<", Type(item), ">"),
            SqlType::Map(key, value) => put!(f, "MAP<", Type(key), ", ", Type(value), ">"),
            SqlType::Struct(fields) if !fields.is_empty() => {
                put!(
                    f,
                    "STRUCT<",
                    each(fields, |field, f| put!(f, Quoted(&field.name), " ", Type(&field.ty))),
                    ">"
                )
            }
            other => other.fmt(f),
        }
    }
}

impl Display for Arithmetic {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Arithmetic::Add => "+",
            Arithmetic::Subtract => "-",
            Arithmetic::Multiply => "*",
            Arithmetic::Divide => "/",
            Arithmetic::Modulus => "%",
        })
    }
}

impl Display for Comparison {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Comparison::Equal => "=",
            Comparison::NotEqual => "<>",
            Comparison::Less => "<",
            Comparison::LessOrEqual => "<=",
            Comparison::Greater => ">",
            Comparison::GreaterOrEqual => ">=",
            Comparison::IsDistinctFrom => "IS DISTINCT FROM",
            Comparison::IsNotDistinctFrom => "IS NOT DISTINCT FROM",
        })
    }
}

impl Display for Logical {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Logical::And { "AND" } else { "OR" })
    }
}

impl Display for TimeUnit {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_ascii_uppercase())
    }
}
