//! Binds a call to one variant of its function.

use std::cell::Cell;
use std::rc::Rc;

use smallvec::SmallVec;
use sql_syntax::{Expr, ExprKind, Name};
use sql_types::{SqlType, Value};

use super::{Builder, untyped_null};
use crate::code::{Code, Node};
use crate::registry::Body;
use crate::signature::{Argument, Bindings, Pattern};
use crate::values::{Content, Outcome};
use crate::{Compiler, Error, EvalError, Function, Kind, Variant};

/// A call whose arguments have the types of the parameters.
pub(crate) struct Call<'a> {
    pub(crate) compiler: &'a Compiler,
    pub(crate) function: &'a Function,
    /// A lambda is its body, and a time unit is its length in milliseconds.
    pub(crate) arguments: Vec<Node>,
    pub(crate) returns: SqlType,
    /// Set while its code is built, if a constant such as a pattern will fail every call.
    pub(crate) invalid_constant: Rc<Cell<Option<EvalError>>>,
}

impl<'a> Builder<'a> {
    pub(crate) fn bind(&mut self, expr: &Expr, kind: Kind) -> Result<Call<'a>, Error> {
        let ExprKind::Call { name, arguments } = &expr.kind else {
            return Err(Error::new(format!("{expr:#} is not a function call.")));
        };
        let function = self.compiler.functions().of_kind(name, kind)?;
        let mut nodes = Vec::new();
        for argument in arguments {
            nodes.push(match &argument.kind {
                ExprKind::Lambda { .. } => None,
                ExprKind::Unit(unit) => {
                    Some(Node::new(SqlType::Bigint, Code::Constant(Value::Bigint(unit.millis()))))
                }
                _ => Some(self.node(argument)?),
            });
        }
        let (variant, mut bindings) = select(function, arguments, &nodes)?;
        let mut bound = Vec::new();
        for ((argument, node), pattern) in
            arguments.iter().zip(nodes).zip(variant.patterns(arguments.len()))
        {
            bound.push(match (node, &argument.kind, pattern) {
                (None, ExprKind::Lambda { parameters, body }, Pattern::Lambda(inputs, output)) => {
                    self.lambda((parameters, body), (inputs, output), &mut bindings)?
                }
                (node, ..) => {
                    let node = node.ok_or_else(untyped_null)?;
                    match bindings.resolve(pattern) {
                        Some(ty) => Node::new(ty.clone(), self.coerced(node, &ty)?),
                        None => node,
                    }
                }
            });
        }
        let returns = bindings.resolve(&variant.result).ok_or_else(untyped_null)?;
        Ok(Call {
            compiler: self.compiler,
            function,
            arguments: bound,
            returns,
            invalid_constant: Rc::default(),
        })
    }

    fn lambda(
        &mut self,
        (parameters, body): (&[Name], &Expr),
        (inputs, output): (&[Pattern], &Pattern),
        bindings: &mut Bindings,
    ) -> Result<Node, Error> {
        let depth = self.locals.len();
        for (name, input) in parameters.iter().zip(inputs) {
            self.locals.push((name.clone(), bindings.resolve(input).ok_or_else(untyped_null)?));
        }
        let node = self.node(body)?;
        self.locals.truncate(depth);
        let ty = bindings.bind_result(output, node.ty.as_ref()).map_err(|e| e.at(body.position))?;
        Ok(Node::new(ty.clone(), node.converted(&ty)))
    }
}

/// Takes the one variant that fits exactly, or else the one that fits with implicit casts.
fn select<'f>(
    function: &'f Function,
    exprs: &[Expr],
    nodes: &[Option<Node>],
) -> Result<(&'f Variant, Bindings), Error> {
    let arguments = exprs.iter().zip(nodes).map(|(expr, node)| match &expr.kind {
        ExprKind::Lambda { parameters, .. } => Argument::Lambda(parameters.len()),
        ExprKind::Unit(_) => Argument::Unit,
        _ => {
            node.as_ref().and_then(|node| node.ty.as_ref()).map_or(Argument::Null, Argument::Value)
        }
    });
    let arguments: Vec<Argument<'_>> = arguments.collect();
    let mut problem = "does not accept parameters";
    for implicit in [false, true] {
        let mut fitting = (function.variants().iter())
            .filter_map(|variant| Some((variant, variant.bind(&arguments, implicit)?)));
        match (fitting.next(), fitting.next()) {
            (Some(only), None) => return Ok(only),
            (Some(_), Some(_)) => {
                problem = "cannot be resolved due to ambiguous method parameters";
                break;
            }
            _ => {}
        }
    }
    let types: Vec<String> = arguments.iter().map(Argument::to_string).collect();
    let variants =
        function.variants().iter().map(|variant| format!("\n{}{variant}", function.name()));
    Err(Error::new(format!(
        "Function '{}' {problem} ({}).\nUse CAST() to choose one of these:{}",
        function.label(),
        types.join(", "),
        variants.collect::<String>()
    )))
}

impl Call<'_> {
    pub(crate) fn into_code(self) -> Result<Code, Error> {
        Ok(match &self.function.body {
            Body::Strict(run) | Body::Table(run) => self.strict(*run),
            Body::Lenient(run) => self.lenient(*run),
            Body::Build(build) => build(self),
            Body::External(body) => {
                let body = body.clone();
                self.lenient(move |arguments| body(arguments))
            }
            Body::Aggregate(_) => {
                return Err(Error::new("An aggregate function is not allowed here."));
            }
        })
    }

    pub(crate) fn codes(self) -> Vec<Code> {
        self.arguments.into_iter().map(|node| node.code).collect()
    }

    /// The type of an argument; STRING for an untyped NULL.
    pub(crate) fn type_of(&self, index: usize) -> SqlType {
        self.arguments.get(index).and_then(|node| node.ty.clone()).unwrap_or(SqlType::String)
    }

    /// Returns code that is null if an argument is, and otherwise calls `run`.
    pub(crate) fn strict(self, run: impl Fn(&[Value]) -> Outcome + Send + Sync + 'static) -> Code {
        self.lenient(
            move |values| {
                if values.iter().any(Value::is_null) { Ok(Value::Null) } else { run(values) }
            },
        )
    }

    /// Returns code that calls `run` with the values of the arguments. One that fails is null.
    pub(crate) fn lenient(self, run: impl Fn(&[Value]) -> Outcome + Send + Sync + 'static) -> Code {
        let name = Name::from(self.function.name());
        let is_legacy = self.compiler.options.is_legacy;
        let arguments = self.codes();
        Code::new(move |frame| {
            let mut values = SmallVec::<Value, 4>::new();
            for argument in &arguments {
                values.push(if is_legacy {
                    argument.eval(frame)?
                } else {
                    argument.eval_or_null(frame)
                });
            }
            let value = run(&values).map_err(|error| EvalError::new(format!("{name}: {error}")))?;
            frame.charge(value.shallow_size())?;
            Ok(value)
        })
    }
}
