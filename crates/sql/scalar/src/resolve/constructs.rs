//! `CASE`, and the syntax of arrays and records.

use super::casts::{cast_all, unify};
use super::operators::operand_type;
use super::overloads::coerce;
use crate::Body::{Lenient, Strict};
use crate::table::syntax;
use crate::{
    Call, CastContext, Datum, Error, Field, Kind, Result, Scalar, SmolStr, Type, Value, can_cast,
    cast, code, condition, datum, operator, resolved,
};

/// Each level of records and arrays doubles the quotes in a value's text.
const NESTING_MAX: usize = 8;
/// Counts the fields of nested records too.
const FIELDS_MAX: usize = 10_000;

pub fn case(
    operand: Option<Scalar>,
    branches: Vec<(Scalar, Scalar)>,
    otherwise: Option<Scalar>,
) -> Result<Scalar> {
    let (tests, mut results): (Vec<_>, Vec<_>) = branches.into_iter().unzip();
    let (operand, tests) = match operand {
        Some(operand) => case_tests(operand, tests)?,
        None => {
            (None, tests.into_iter().map(|it| condition(it, "CASE/WHEN")).collect::<Result<_>>()?)
        }
    };
    // ELSE has the most weight in the choice of the type.
    results.insert(0, otherwise.unwrap_or_else(|| Scalar::null(Type::Unknown)));
    let (mut results, ty) = unify(results, "CASE")?;
    let otherwise = Box::new(results.remove(0));
    let branches = tests.into_iter().zip(results).collect();
    Scalar { ty, kind: Kind::Case { operand, branches, otherwise } }.checked()
}

/// Keeps the operand, which is then evaluated once, if all branches compare it in the same type.
fn case_tests(operand: Scalar, values: Vec<Scalar>) -> Result<(Option<Box<Scalar>>, Vec<Scalar>)> {
    let operand = resolved(operand)?;
    let types = values.iter().map(|value| operand_type("=", &operand.ty, &value.ty));
    let mut types = types.collect::<Result<Vec<_>>>()?;
    types.dedup();
    if let [ty] = types.as_slice() {
        return Ok((
            Some(Box::new(coerce(operand, ty)?)),
            cast_all(values, ty, CastContext::Implicit)?,
        ));
    }
    operand.check_copies(values.len())?;
    let tests = values.into_iter().map(|value| operator("=", vec![operand.clone(), value]));
    Ok((None, tests.collect::<Result<_>>()?))
}

/// `IS NULL` or `IS NOT NULL`. For a record, the test must hold for every field.
pub fn null_test(value: Scalar, negated: bool) -> Result<Scalar> {
    let value = if value.ty == Type::Unknown { value } else { resolved(value)? };
    let test = match (&value.ty, negated) {
        (Type::Record(_), false) => {
            let body = Lenient(|a, _| Ok(Value::Boolean(a[0].items().iter().all(Value::is_null))));
            syntax::call("row_is_null", vec![value], Type::Bool, body)
        }
        (Type::Record(_), true) => {
            let body = Lenient(|a, _| {
                Ok(Value::Boolean(!a.iter().chain(a[0].items()).any(Value::is_null)))
            });
            syntax::call("row_is_not_null", vec![value], Type::Bool, body)
        }
        (_, false) => value.is_null(),
        (_, true) => !value.is_null(),
    };
    test.checked()
}

pub(super) fn array_of(element: Type) -> Result<Type> {
    if element.is_array() {
        return Err(Error::unsupported("a multidimensional array"));
    }
    Ok(Type::array(element))
}

/// `ARRAY[items]`. `element` comes from a cast that directly follows the constructor.
pub fn array(items: Vec<Scalar>, element: Option<&Type>) -> Result<Scalar> {
    for item in &items {
        array_of(item.ty.clone())?;
    }
    let (items, element) = match element {
        Some(ty) => (cast_all(items, ty, CastContext::Explicit)?, ty.clone()),
        None if items.is_empty() => {
            let error =
                Error::new(code::INDETERMINATE_DATATYPE, "cannot determine type of empty array");
            return Err(error.with_hint("Add a cast, as in ARRAY[]::integer[]."));
        }
        None => unify(items, "ARRAY")?,
    };
    let body = Lenient(|a, _| datum::collect(&mut a.iter().cloned().map(Ok)).map(Value::Array));
    syntax::call(syntax::ARRAY, items, array_of(element)?, body).checked()
}

/// `ROW(fields)`.
pub fn row(fields: Vec<(SmolStr, Scalar)>) -> Result<Scalar> {
    let ty =
        Type::record(fields.iter().map(|(name, value)| Field::new(name.clone(), value.ty.clone())));
    if !is_within_limits(&ty, 0, &mut 0) {
        let message =
            format!("a record can have at most {NESTING_MAX} levels and {FIELDS_MAX} fields");
        return Err(Error::new(code::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let body = Lenient(|a, _| datum::collect(&mut a.iter().cloned().map(Ok)).map(Value::Struct));
    syntax::call(syntax::ROW, fields.into_iter().map(|(_, value)| value).collect(), ty, body)
        .checked()
}

fn is_within_limits(ty: &Type, depth: usize, fields: &mut usize) -> bool {
    *fields += ty.fields().len();
    let mut inner = ty.fields().iter().map(|field| &field.ty).chain(ty.element());
    depth <= NESTING_MAX
        && *fields <= FIELDS_MAX
        && inner.all(|ty| is_within_limits(ty, depth + 1, fields))
}

/// Returns the fields of a row constructor.
pub(super) fn row_items(value: &Scalar) -> Option<&[Scalar]> {
    match &value.kind {
        Kind::Call { function, args } if function.name() == syntax::ROW => Some(args),
        _ => None,
    }
}

/// `(record).name`.
pub fn field(record: Scalar, name: &str) -> Result<Scalar> {
    let Type::Record(fields) = &record.ty else {
        let message =
            format!("cannot select field \"{name}\" of type {}, which is not a record", record.ty);
        return Err(Error::new(code::WRONG_OBJECT_TYPE, message));
    };
    let Some(index) = fields.iter().position(|field| field.name == name) else {
        let message = format!("could not identify column \"{name}\" in record data type");
        return Err(Error::new(code::UNDEFINED_COLUMN, message));
    };
    field_at(&record, index).checked()
}

pub(super) fn field_at(record: &Scalar, index: usize) -> Scalar {
    if let Some(items) = row_items(record) {
        return items[index].clone();
    }
    let ty = record.ty.fields()[index].ty.clone();
    Scalar { ty, kind: Kind::Field { record: Box::new(record.clone()), index } }
}

/// `value[index]`, of an array or `jsonb`.
pub fn subscript(value: Scalar, index: Scalar) -> Result<Scalar> {
    if value.ty == Type::Jsonb {
        if ![Type::Int4, Type::Text].iter().any(|ty| can_cast(&index.ty, ty, CastContext::Implicit))
        {
            return Err(Error::new(
                code::DATATYPE_MISMATCH,
                "jsonb subscript must have type integer or text",
            ));
        }
        return operator("#>", vec![value, array(vec![index], Some(&Type::Text))?]);
    }
    let element = subscripted(&value.ty)?;
    let body = Strict(|a, call| {
        let index = usize::try_from(offset(&a[1], call)).ok();
        Ok(index.and_then(|index| a[0].items().get(index)).cloned().unwrap_or_default())
    });
    syntax::call(syntax::SUBSCRIPT, vec![value, bound(index)?], element, body).checked()
}

/// `value[from:to]`.
pub fn slice(value: Scalar, from: Option<Scalar>, to: Option<Scalar>) -> Result<Scalar> {
    let ty = Type::array(subscripted(&value.ty)?);
    let from = bound(from.unwrap_or_else(|| Scalar::int4(0)))?;
    let to = bound(to.unwrap_or_else(|| Scalar::int4(i32::MAX)))?;
    let body = Strict(|a, call| {
        let end = (offset(&a[2], call) + 1).clamp(0, a[0].items().len() as i64);
        let start = offset(&a[1], call).clamp(0, end);
        Ok(Value::Array(a[0].items()[start as usize..end as usize].into()))
    });
    syntax::call(syntax::SUBSCRIPT, vec![value, from, to], ty, body).checked()
}

fn offset(subscript: &Value, call: &Call<'_>) -> i64 {
    subscript.int() - i64::from(call.args[0].ty.is_array())
}

fn subscripted(ty: &Type) -> Result<Type> {
    let invalid = || Error::new(code::DATATYPE_MISMATCH, format!("cannot subscript type {ty}"));
    ty.element().cloned().ok_or_else(invalid)
}

fn bound(index: Scalar) -> Result<Scalar> {
    if !can_cast(&index.ty, &Type::Int4, CastContext::Assignment) {
        return Err(Error::new(code::DATATYPE_MISMATCH, "array subscript must have type integer"));
    }
    cast(index, &Type::Int4, CastContext::Assignment)
}
