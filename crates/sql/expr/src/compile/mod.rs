//! Walks an expression, checks its types and builds its code.

mod arithmetic;
mod call;
mod comparison;
mod interval;
mod like;
mod lists;
mod nested;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

pub(crate) use call::Call;
use sql_syntax::{Comparison, Expr, ExprKind, Logical, Name};
use sql_types::{SqlType, Value};

use crate::cast::{can_cast, widest};
use crate::code::{Code, Frame, Node};
use crate::{Compiler, Error, EvalError, Kind, Scope};

pub(crate) struct Builder<'a> {
    compiler: &'a Compiler,
    scope: &'a dyn Scope,
    /// The parameters of the enclosing lambdas, outermost first.
    locals: Vec<(Name, SqlType)>,
    columns: BTreeSet<usize>,
    /// Counts slots, lambda variables and calls: what adds none of them is a constant.
    variables: usize,
    /// How many of those are calls.
    calls: usize,
    /// It compiles a clause such as WHERE, in which a failure would only show as missing rows.
    pub(crate) is_condition: bool,
}

impl<'a> Builder<'a> {
    pub(crate) fn new(compiler: &'a Compiler, scope: &'a dyn Scope) -> Self {
        Builder {
            compiler,
            scope,
            locals: Vec::new(),
            columns: BTreeSet::new(),
            variables: 0,
            calls: 0,
            is_condition: false,
        }
    }

    pub(crate) fn columns(&self) -> Arc<[usize]> {
        self.columns.iter().copied().collect()
    }

    pub(crate) fn node(&mut self, expr: &Expr) -> Result<Node, Error> {
        if let Some(slot) = self.scope.resolve(expr).map_err(|error| error.at(expr.position))? {
            self.variables += 1;
            self.columns.insert(slot.index);
            return Ok(Node::new(slot.sql_type, Code::Column(slot.index)));
        }
        let variables = self.variables;
        let node = self.build(expr).map_err(|error| error.at(expr.position))?;
        Ok(if self.variables == variables {
            Node { code: node.code.folded(), ..node }
        } else {
            node
        })
    }

    fn build(&mut self, expr: &Expr) -> Result<Node, Error> {
        match &expr.kind {
            ExprKind::Literal(value) => Ok(literal(value)),
            ExprKind::Column { name, .. } => Err(self.unknown_column(expr, name)),
            ExprKind::LambdaVariable(name) => self.local(name),
            ExprKind::Lambda { .. } | ExprKind::Unit(_) => Err(only_an_argument(expr)),
            ExprKind::Interval(_) => Err(interval::misplaced()),
            ExprKind::Call { .. } => self.scalar_call(expr),
            ExprKind::Field { base, name } => self.field(base, name),
            ExprKind::Subscript { base, index } => self.subscript(base, index),
            ExprKind::Sign { is_minus, operand } => self.sign(expr, *is_minus, operand),
            ExprKind::Arithmetic { operator, left, right } => {
                self.arithmetic(expr, *operator, left, right)
            }
            ExprKind::Comparison { operator, left, right } => {
                self.comparison(*operator, left, right)
            }
            ExprKind::Logical { operator, left, right } => self.logical(*operator, left, right),
            ExprKind::Not(operand) => self.not(operand),
            ExprKind::IsNull { operand, is_negated } => self.is_null(operand, *is_negated),
            ExprKind::Between { operand, low, high } => self.between(operand, low, high),
            ExprKind::In { operand, list } => self.in_list(operand, list),
            ExprKind::Like { operand, pattern, escape } => self.like(operand, pattern, *escape),
            ExprKind::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())
            }
            ExprKind::Cast { operand, ty } => explicit_cast(self.node(operand)?, ty),
            ExprKind::Array(items) => self.array(items),
            ExprKind::Map(entries) => self.map(entries),
            ExprKind::Struct(fields) => self.structure(fields),
        }
    }

    fn scalar_call(&mut self, expr: &Expr) -> Result<Node, Error> {
        self.variables += 1;
        self.calls += 1;
        let call = self.bind(expr, Kind::Scalar)?;
        // ksqlDB accepts a call that always fails, outside of conditions.
        let is_checked = self.is_condition || call.function.is_standard();
        let invalid = Rc::clone(&call.invalid_constant);
        let node = Node::new(call.returns.clone(), call.into_code()?);
        match invalid.take() {
            Some(error) if is_checked && self.compiler.options.checks_constants => {
                Err(error.into())
            }
            _ => Ok(node),
        }
    }

    /// Compiles an operand of a comparison. In a condition, one that reads no column must not fail.
    fn comparand(&mut self, expr: &Expr) -> Result<Node, Error> {
        let inputs = self.variables - self.calls;
        let node = self.node(expr)?;
        if self.is_condition && self.variables - self.calls == inputs {
            self.check_constant(&node.code)?;
        }
        Ok(node)
    }

    /// Returns code for an implicit cast, which a constant must survive.
    fn coerced(&self, node: Node, to: &SqlType) -> Result<Code, Error> {
        let is_constant = node.code.constant().is_some();
        let code = node.converted(to);
        if is_constant {
            self.check_constant(&code)?;
        }
        Ok(code)
    }

    fn check_constant(&self, code: &Code) -> Result<(), Error> {
        let mut errors = Vec::new();
        let is_null = self.compiler.options.checks_constants
            && code.eval_or_null(&mut Frame::new(&[], &mut errors)).is_null();
        errors.pop().filter(|_| is_null).map_or(Ok(()), |error| Err(error.into()))
    }

    fn unknown_column(&self, expr: &Expr, name: &str) -> Error {
        let names = self.scope.names();
        let locals = self.locals.iter().map(|(name, _)| name.as_str());
        Error::new(format!("Column '{expr:#}' cannot be resolved."))
            .suggest(name, names.iter().map(String::as_str).chain(locals))
    }

    fn local(&mut self, name: &str) -> Result<Node, Error> {
        self.variables += 1;
        let index = self.locals.iter().rposition(|(local, _)| local == name);
        let index =
            index.ok_or_else(|| Error::new(format!("Unknown lambda variable '{name}'.")))?;
        let code = Code::new(move |frame| Ok(frame.locals.get(index).cloned().unwrap_or_default()));
        Ok(Node::new(self.locals[index].1.clone(), code))
    }

    /// Compiles an operand that must have the given type.
    fn operand(&mut self, expr: &Expr, ty: &SqlType, of: &str) -> Result<Code, Error> {
        let node = self.node(expr)?;
        if node.ty.as_ref().is_some_and(|actual| actual != ty) {
            let message = format!("{of} needs a {ty}, but {expr:#} is {}.", node.type_name());
            return Err(Error::new(message).at(expr.position));
        }
        Ok(node.code)
    }

    fn logical(&mut self, operator: Logical, left: &Expr, right: &Expr) -> Result<Node, Error> {
        let (name, decisive) = if operator == Logical::And { ("AND", false) } else { ("OR", true) };
        let left = self.operand(left, &SqlType::Boolean, name)?;
        let right = self.operand(right, &SqlType::Boolean, name)?;
        Ok(boolean(move |frame| {
            if truth(&left, frame)? == decisive { Ok(decisive) } else { truth(&right, frame) }
        }))
    }

    fn not(&mut self, operand: &Expr) -> Result<Node, Error> {
        let operand = self.operand(operand, &SqlType::Boolean, "NOT")?;
        Ok(boolean(move |frame| Ok(!truth(&operand, frame)?)))
    }

    fn is_null(&mut self, operand: &Expr, is_negated: bool) -> Result<Node, Error> {
        let operand = self.node(operand)?.code;
        Ok(boolean(move |frame| Ok(operand.get(frame)?.is_null() != is_negated)))
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        branches: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
    ) -> Result<Node, Error> {
        let operand = operand.map(|expr| Ok::<_, Error>((expr, self.node(expr)?))).transpose()?;
        let mut conditions = Vec::new();
        for (when, _) in branches {
            conditions.push(match operand.clone() {
                Some(left) => {
                    let right = (when, self.comparand(when)?);
                    comparison::build(self, Comparison::Equal, left, right)?.code
                }
                None => self.operand(when, &SqlType::Boolean, "WHEN")?,
            });
        }
        let (mut results, mut common) = (Vec::new(), None::<SqlType>);
        for expr in branches.iter().map(|(_, then)| then).chain(otherwise) {
            let node = self.node(expr)?;
            if let Some(ty) = &node.ty {
                let known = common.as_ref().unwrap_or(ty);
                let message = || {
                    format!(
                        "Invalid Case expression. Type for all 'THEN' clauses should be the same.\n\
                         THEN expression '{expr:#}' has type: {ty}.\nPrevious THEN expression(s) \
                         type: {known}."
                    )
                };
                common =
                    Some(widest(known, ty).ok_or_else(|| Error::new(message()).at(expr.position))?);
            }
            results.push(node);
        }
        let untyped = || Error::new("Invalid Case expression. All case branches have NULL type");
        let ty = common.ok_or_else(untyped)?;
        let results: Vec<Code> = results.into_iter().map(|node| node.converted(&ty)).collect();
        let code = Code::new(move |frame| {
            for (condition, result) in conditions.iter().zip(&results) {
                if truth(condition, frame)? {
                    return result.eval(frame);
                }
            }
            results.get(conditions.len()).map_or(Ok(Value::Null), |result| result.eval(frame))
        });
        Ok(Node::new(ty, code))
    }
}

fn literal(value: &Value) -> Node {
    let ty = match value {
        Value::Boolean(_) => SqlType::Boolean,
        Value::Integer(_) => SqlType::Integer,
        Value::Bigint(_) => SqlType::Bigint,
        Value::Double(_) => SqlType::Double,
        Value::Decimal(number) => SqlType::of_decimal(number),
        Value::String(_) => SqlType::String,
        Value::Bytes(_) => SqlType::Bytes,
        Value::Time(_) => SqlType::Time,
        Value::Date(_) => SqlType::Date,
        Value::Timestamp(_) => SqlType::Timestamp,
        Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            return Node { ty: None, code: Code::Constant(Value::Null) };
        }
    };
    Node::new(ty, Code::Constant(value.clone()))
}

fn only_an_argument(expr: &Expr) -> Error {
    Error::new(format!("{expr:#} is only valid as the argument of a function."))
}

pub(crate) fn explicit_cast(node: Node, to: &SqlType) -> Result<Node, Error> {
    match &node.ty {
        Some(from) if !can_cast(from, to) => {
            Err(Error::new(format!("Cast of {from} to {to} is not supported")))
        }
        _ => Ok(Node::new(to.clone(), node.converted(to))),
    }
}

pub(crate) fn untyped_null() -> Error {
    Error::new(
        "Can't infer a type of null. Please explicitly cast it to a required type, e.g. CAST(null \
         AS VARCHAR).",
    )
}

fn boolean(
    test: impl Fn(&mut Frame<'_>) -> Result<bool, EvalError> + Send + Sync + 'static,
) -> Node {
    Node::new(SqlType::Boolean, Code::new(move |frame| test(frame).map(Value::Boolean)))
}

/// Evaluates a condition. There is no three-valued logic, so null is an error.
fn truth(code: &Code, frame: &mut Frame<'_>) -> Result<bool, EvalError> {
    match *code.get(frame)? {
        Value::Boolean(value) => Ok(value),
        _ if frame.allows_null => Ok(false),
        _ => Err(EvalError::new("A condition is null").into_null()),
    }
}
