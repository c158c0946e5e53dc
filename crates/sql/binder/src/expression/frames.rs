//! Window frames.

use sql_algebra::{Frame, FrameBound, SortKey};
use sql_scalar::{CastContext, Datum, Result, Scalar, Type, Value, code};
use sqlparser::ast::WindowFrameBound::{self, CurrentRow, Following, Preceding};
use sqlparser::ast::{Expr, WindowFrame, WindowFrameUnits as Units};

use super::start;
use crate::binder::{Binder, error, unsupported};
use crate::plan::slots_of;
use crate::query::convert;

impl Binder<'_> {
    /// May widen the type of the sort key, so that it can hold the ends of the frame.
    pub(super) fn frame(&mut self, frame: &WindowFrame, order: &mut [SortKey]) -> Result<Frame> {
        let WindowFrame { units, start_bound, end_bound } = frame;
        let end_bound = end_bound.as_ref().unwrap_or(&CurrentRow);
        let problem = match (start_bound, end_bound) {
            (Following(None), _) => "frame start cannot be UNBOUNDED FOLLOWING",
            (_, Preceding(None)) => "frame end cannot be UNBOUNDED PRECEDING",
            (CurrentRow, Preceding(_)) => {
                "frame starting from current row cannot have preceding rows"
            }
            (Following(_), CurrentRow | Preceding(_)) => {
                "frame starting from following row cannot have preceding rows"
            }
            _ if *units == Units::Groups && order.is_empty() => {
                "GROUPS mode requires an ORDER BY clause"
            }
            _ => {
                let start = self.bound(start_bound, *units, order)?;
                return Ok(Frame { start, end: self.bound(end_bound, *units, order)? });
            }
        };
        Err(error(code::WINDOWING_ERROR, 0, problem))
    }

    fn bound(
        &mut self,
        bound: &WindowFrameBound,
        units: Units,
        order: &mut [SortKey],
    ) -> Result<FrameBound> {
        let precedes = matches!(bound, Preceding(_));
        let distance = match bound {
            Preceding(None) | Following(None) => return Ok(FrameBound::Unbounded),
            CurrentRow => 0,
            Preceding(Some(expr)) | Following(Some(expr)) => {
                if units == Units::Range {
                    return self.range_bound(expr, precedes, order).map(FrameBound::Value);
                }
                let offset = self.expr(expr)?;
                self.offset(offset, &Type::Int8, units, start(expr))?.int()
            }
        };
        let distance = if precedes { -distance } else { distance };
        Ok(if units == Units::Rows {
            FrameBound::Rows(distance)
        } else {
            FrameBound::Groups(distance)
        })
    }

    fn range_bound(
        &mut self,
        expr: &Expr,
        precedes: bool,
        order: &mut [SortKey],
    ) -> Result<Scalar> {
        let [key] = order else {
            let message =
                "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
            return Err(error(code::WINDOWING_ERROR, 0, message));
        };
        let (offset, at) = (self.expr(expr)?, start(expr));
        let types = match key.value.ty.base() {
            Type::Int2 | Type::Int4 | Type::Int8 => Some((Type::Int8, Type::Int8)),
            Type::Float4 | Type::Float8 => Some((Type::Float8, Type::Float8)),
            Type::Numeric(_) => Some((Type::NUMERIC, Type::NUMERIC)),
            Type::Date | Type::Timestamp(_) => Some((Type::TIMESTAMP, Type::Interval)),
            Type::Timestamptz(_) => Some((Type::TIMESTAMPTZ, Type::Interval)),
            Type::Time(_) | Type::Interval => Some((Type::Interval, Type::Interval)),
            _ => None,
        };
        let types =
            types.filter(|it| sql_scalar::can_cast(&offset.ty, &it.1, CastContext::Implicit));
        let Some((key_type, offset_type)) = types else {
            let what =
                format!("RANGE for column type {} and offset type {}", key.value.ty, offset.ty);
            return Err(unsupported(at, &what));
        };
        convert(&mut key.value, &key_type)?;
        let offset =
            Scalar::constant(self.offset(offset, &offset_type, Units::Range, at)?, offset_type);
        let symbol = if precedes == key.descending { "+" } else { "-" };
        sql_scalar::operator(symbol, vec![self.budget.copy(&key.value)?, offset])
    }

    fn offset(&self, offset: Scalar, ty: &Type, units: Units, at: usize) -> Result<Value> {
        if slots_of(&offset).iter().any(|it| self.slots.deferred(*it).is_none()) {
            let message = format!("argument of {units} must not contain variables");
            return Err(error(code::INVALID_COLUMN_REFERENCE, at, message));
        }
        let zero = sql_scalar::from_text("0", ty, self.env)?;
        match self.constant(offset, ty, &units.to_string(), at)? {
            Some(Value::Null) => {
                Err(error(code::NULL_VALUE_NOT_ALLOWED, at, "frame offset must not be null"))
            }
            Some(value) if sql_scalar::compare(&value, &zero, ty).is_lt() => {
                let message = "frame offset must not be negative";
                Err(error(code::INVALID_PRECEDING_OR_FOLLOWING_SIZE, at, message))
            }
            value => Ok(value.unwrap_or(zero)),
        }
    }
}
