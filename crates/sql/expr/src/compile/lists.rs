//! The common type of the elements of IN, ARRAY and MAP. It is the first element's, widened; only
//! literals are converted further.

use sql_syntax::{Expr, ExprKind};
use sql_types::{PRECISION_MAX, SqlType, Value};

use super::comparison::Operand;
use crate::Error;
use crate::cast::{invalid_syntax, parse, parse_boolean, trim, unite, widest};
use crate::code::Code;

/// Converts the elements to their common type; `None` if all are untyped nulls.
pub(super) fn coerce(operands: Vec<Operand<'_>>) -> Result<Option<(SqlType, Vec<Code>)>, Error> {
    let mut common: Option<SqlType> = None;
    for (expr, node) in &operands {
        let Some(ty) = &node.ty else { continue };
        let known = common.as_ref().unwrap_or(ty);
        let merged = merge(known, Some(expr), ty).map_err(|mismatch| match mismatch {
            Mismatch::Literal(error) => error,
            Mismatch::Types => Error::new(format!(
                "operator does not exist: {known} = {ty} ({expr:#})\nHint: You might need to add \
                 explicit type casts."
            )),
        });
        common = Some(merged.map_err(|error| error.at(expr.position))?);
    }
    Ok(common.map(|ty| {
        let codes = operands.into_iter().map(|(_, node)| node.converted(&ty)).collect();
        (ty, codes)
    }))
}

enum Mismatch {
    Types,
    Literal(Error),
}

/// Widens `known` for an element of type `ty`, whose expression may be at hand.
fn merge(known: &SqlType, expr: Option<&Expr>, ty: &SqlType) -> Result<SqlType, Mismatch> {
    use SqlType as T;
    let all = |known: &SqlType, exprs: &mut dyn Iterator<Item = &Expr>, ty: &SqlType| {
        let mut merged = known.clone();
        for expr in exprs {
            merged = merge(&merged, Some(expr), ty)?;
        }
        Ok(merged)
    };
    match (expr.map(|expr| &expr.kind), known, ty) {
        _ if known == ty => Ok(known.clone()),
        (Some(ExprKind::Literal(Value::Null)), ..) | (Some(ExprKind::Literal(_)), T::String, _) => {
            Ok(known.clone())
        }
        (Some(ExprKind::Literal(Value::String(text))), _, T::String) if !known.is_nested() => {
            let invalid = || Mismatch::Literal(invalid_syntax(text, known).into());
            widen_for_text(known, text).ok_or_else(invalid)
        }
        (Some(ExprKind::Array(items)), T::Array(known), T::Array(ty)) => {
            Ok(T::array(all(known, &mut items.iter(), ty)?))
        }
        (Some(ExprKind::Map(entries)), T::Map(known_key, known_value), T::Map(key, value)) => {
            let key = all(known_key, &mut entries.iter().map(|(key, _)| key), key)?;
            Ok(T::map(key, all(known_value, &mut entries.iter().map(|(_, value)| value), value)?))
        }
        (Some(ExprKind::Struct(values)), T::Struct(known), T::Struct(fields)) => {
            unite(known, fields, &mut |index, known, ty| {
                merge(known, values.get(index).map(|(_, value)| value), ty)
            })
        }
        _ => widest(known, ty).ok_or(Mismatch::Types),
    }
}

fn widen_for_text(known: &SqlType, text: &str) -> Option<SqlType> {
    if *known == SqlType::Boolean {
        return parse_boolean(text).map(|_| SqlType::Boolean);
    }
    if !known.is_number() {
        return parse(text, known).ok().map(|_| known.clone());
    }
    let whole = [SqlType::Integer, SqlType::Bigint].into_iter().find(|ty| parse(text, ty).is_ok());
    let ty = whole.or_else(|| Some(SqlType::of_decimal(&trim(text).parse().ok()?)))?;
    let fits = |ty: &SqlType| !matches!(ty, SqlType::Decimal { precision, .. } if *precision > PRECISION_MAX);
    widest(known, &Some(ty).filter(fits)?)
}
