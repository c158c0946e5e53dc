//! Expressions. `sql_scalar` resolves their overloads and coercions.

mod aggregates;
mod calls;
mod frames;
mod labels;
mod operators;
mod references;
mod subqueries;
mod windows;

use sql_scalar::{
    CastContext, CollationMark, Kind, Parameter, Result, Scalar, Type, Value, Volatility, code,
};
use sqlparser::ast::{self, CaseWhen, DataType, Expr, Ident, ObjectName, TypeModifier};

pub(crate) use self::calls::{Argument, Invocation, idents};
pub(crate) use self::labels::{bare, first_column, prefixed, row_items, start};
pub(crate) use self::windows::WindowDefinition;
use crate::binder::{Binder, error, located, unsupported};
use crate::plan::{Deferred, slots_of};
use crate::scope::Clause;
use crate::syntax::{among, position, types};

impl Binder<'_> {
    pub(crate) fn expr(&mut self, expr: &Expr) -> Result<Scalar> {
        let before = self.budget;
        self.budget.descend(1)?;
        let scalar = self.node(bare(expr)).map_err(|error| located(error, start(expr)));
        self.budget.ascend(1);
        scalar.and_then(|it| self.budget.cover(&it, before).map(|()| it))
    }

    pub(crate) fn exprs(&mut self, exprs: &[Expr]) -> Result<Vec<Scalar>> {
        let mut scalars = Vec::with_capacity(exprs.len());
        for expr in exprs {
            scalars.push(self.expr(expr)?);
        }
        Ok(scalars)
    }

    fn optional(&mut self, expr: Option<&Expr>) -> Result<Option<Scalar>> {
        expr.map(|it| self.expr(it)).transpose()
    }

    pub(crate) fn condition(&mut self, expr: &Expr, of: &str) -> Result<Scalar> {
        sql_scalar::condition(self.expr(expr)?, of).map_err(|error| located(error, start(expr)))
    }

    fn node(&mut self, expr: &Expr) -> Result<Scalar> {
        match expr {
            Expr::Identifier(name) => self.reference(std::slice::from_ref(name)),
            Expr::CompoundIdentifier(path) => self.reference(path),
            Expr::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            Expr::Value(literal) => self.literal(&literal.value),
            Expr::Function(function) => self.function(function),
            Expr::Prefixed { prefix, value } => self.prefixed(prefix, value),
            Expr::Subquery(query) => self.scalar_subquery(query, start(expr)),
            Expr::Tuple(items) if !items.is_empty() => self.row(items),
            Expr::Tuple(_) => Err(error(code::SYNTAX_ERROR, 0, "syntax error at or near \")\"")),
            Expr::Cast { kind: _, expr, data_type, format: None } => self.cast(expr, data_type),
            Expr::Collate { expr, collation } => self.collate(expr, collation),
            Expr::Case { case_token: _, end_token: _, operand, conditions, else_result } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            // This is how `sqlparser` reads a string in a window frame.
            Expr::Interval(ast::Interval {
                value,
                leading_field: None,
                leading_precision: None,
                last_field: None,
                fractional_seconds_precision: None,
            }) => self.expr(value),
            _ => self.operation(expr),
        }
    }

    fn literal(&self, literal: &ast::Value) -> Result<Scalar> {
        match literal {
            ast::Value::Number(digits, _) => Scalar::number(digits),
            ast::Value::SingleQuotedString(text) => Ok(Scalar::unknown(text)),
            ast::Value::Boolean(value) => Ok(Scalar::boolean(*value)),
            ast::Value::Null => Ok(Scalar::null(Type::Unknown)),
            ast::Value::Placeholder(number) => {
                let index = number.parse::<usize>().unwrap_or(0).wrapping_sub(1);
                let value =
                    self.values.get(index).map(|it| Scalar::constant(it.1.clone(), it.0.clone()));
                value.or_else(|| self.inferred.get(index).map(Parameter::scalar)).ok_or_else(|| {
                    error(code::UNDEFINED_PARAMETER, 0, format!("there is no parameter ${number}"))
                })
            }
            _ => Err(unsupported(0, "this literal")),
        }
    }

    fn prefixed(&mut self, prefix: &Ident, operand: &Expr) -> Result<Scalar> {
        let at = position(prefix.span);
        match (prefix.value.as_str(), bare(operand)) {
            ("not", _) => self.condition(operand, "NOT").map(|it| !it),
            ("cast", _) => self.expr(operand),
            ("exists", Expr::Subquery(query)) => self.exists(query, at),
            ("array", Expr::Subquery(query)) => self.array_subquery(query, at),
            ("array", Expr::Array(array)) => sql_scalar::array(self.exprs(&array.elem)?, None),
            ("row", Expr::Tuple(items)) => self.row(items),
            ("default", _) => {
                Err(error(code::SYNTAX_ERROR, at, "DEFAULT is not allowed in this context"))
            }
            ("-", Expr::Value(literal)) if matches!(literal.value, ast::Value::Number(..)) => {
                Scalar::number(&format!("-{literal}"))
            }
            (word, _) if word.starts_with(char::is_alphabetic) => {
                Err(error(code::SYNTAX_ERROR, at, format!("syntax error at or near \"{word}\"")))
            }
            (symbol, _) => sql_scalar::operator(symbol, vec![self.expr(operand)?]),
        }
    }

    fn cast(&mut self, expr: &Expr, data_type: &DataType) -> Result<Scalar> {
        let parts = types::parts(data_type);
        if let Some((_, [TypeModifier::String(leading), rest @ ..])) = parts
            && let (Expr::Value(literal), DataType::Custom(..)) = (expr, data_type)
            && let ast::Value::SingleQuotedString(text) = &literal.value
        {
            let last =
                if let [TypeModifier::String(last)] = rest { Some(last.as_str()) } else { None };
            let value = sql_scalar::interval_with_fields(text, leading, last)?;
            return Ok(Scalar::constant(value, Type::Interval));
        }
        let ty = types::resolve(data_type, self.dialect)?;
        let value = match prefixed(expr) {
            Some(("array", Expr::Array(array))) => {
                sql_scalar::array(self.exprs(&array.elem)?, ty.element())
            }
            _ => self.expr(expr),
        }?;
        let at = match parts {
            Some((name, _)) if value.ty != Type::Unknown => self.before(position(name.span)),
            _ => start(expr),
        };
        let is_text = value.ty == Type::Text && value.as_constant().is_none();
        let value = if is_text && ty.is_string() && self.resolver.marks_collations() {
            CollationMark::PlainText.apply(value)
        } else {
            value
        };
        sql_scalar::cast(value, &ty, CastContext::Explicit).map_err(|error| located(error, at))
    }

    fn collate(&mut self, expr: &Expr, collation: &ObjectName) -> Result<Scalar> {
        let (value, (name, at)) = (self.expr(expr)?, calls::system_name(collation)?);
        let (ty, at) = (value.ty.element().unwrap_or(&value.ty), self.before(at));
        if !ty.is_string() && *ty != Type::Unknown {
            let message = format!("collations are not supported by type {ty}");
            return Err(error(code::DATATYPE_MISMATCH, at, message));
        }
        let is_ascii = among(name, "C POSIX ucs_basic");
        if !is_ascii && !among(name, "default pg_c_utf8 C.utf8") {
            let message = format!("collation \"{name}\" for encoding \"UTF8\" does not exist");
            let hint = "Text collates as \"C\", or in a database copy as in its source.";
            return Err(error(code::UNDEFINED_OBJECT, at, message).with_hint(hint));
        }
        // A collation asks for the order of text.
        let text = value.ty.without_labels();
        let value = sql_scalar::cast(value, &text, CastContext::Implicit)?;
        if among(name, "default") || !self.resolver.marks_collations() {
            return Ok(value);
        }
        let mark = if is_ascii { CollationMark::Ascii } else { CollationMark::CodePoints };
        Ok(mark.apply(sql_scalar::resolved(value)?))
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        whens: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<Scalar> {
        let operand = self.optional(operand)?;
        let mut branches = Vec::new();
        for CaseWhen { condition, result } in whens {
            let test = if operand.is_some() {
                self.expr(condition)
            } else {
                self.condition(condition, "CASE/WHEN")
            };
            branches.push((test?, self.expr(result)?));
        }
        let case = sql_scalar::case(operand, branches, self.optional(otherwise)?)?;
        self.without_sets(case, "CASE")
    }

    /// A set-returning call cannot be evaluated conditionally.
    fn without_sets(&self, scalar: Scalar, construct: &'static str) -> Result<Scalar> {
        for slot in slots_of(&scalar) {
            if let Some(call @ Deferred::Set(_)) = self.slots.deferred(slot) {
                call.check_allowed(Clause::Row(construct), self.slots.0[slot].position)?;
            }
        }
        Ok(scalar)
    }

    /// The value of an expression that shapes the plan. `None` if it waits for a parameter.
    pub(crate) fn constant(
        &self,
        scalar: Scalar,
        ty: &Type,
        of: &str,
        at: usize,
    ) -> Result<Option<Value>> {
        if !sql_scalar::can_cast(&scalar.ty, ty, CastContext::Assignment) {
            let message = format!("argument of {of} must be type {ty}, not type {}", scalar.ty);
            return Err(error(code::DATATYPE_MISMATCH, at, message));
        }
        let scalar =
            sql_scalar::cast(scalar, ty, CastContext::Assignment).map_err(|it| located(it, at))?;
        if !slots_of(&scalar).is_empty() || scalar.volatility() > Volatility::Zoned {
            return Err(unsupported(at, &format!("an argument of {of} that is not constant")));
        }
        let mut is_known = true;
        scalar.walk(&mut |it| is_known &= !matches!(it.kind, Kind::Parameter(_)));
        is_known.then(|| scalar.eval(&[], self.env)).transpose()
    }
}

/// Checks that values of a type can be grouped (`equality`) or sorted (`ordering`).
pub(crate) fn comparable(ty: &Type, operator: &str, at: usize) -> Result<()> {
    if ty.is_comparable() {
        return Ok(());
    }
    let message = format!("could not identify an {operator} operator for type {ty}");
    Err(error(code::UNDEFINED_FUNCTION, at, message))
}
