//! An expression over records. It is compiled for each combination of types that its paths have.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::Arc;

use connector::{Data, Record, Schema, SettingError, Value};
use convert::TransformError;
use sql_expr::{Compiled, Compiler, FixedContext, Functions, Options, Slot};
use sql_syntax::{Expr, ExprKind, Logical, parse_expression};
use sql_types::SqlType;

use crate::path::Path;
use crate::values;

const COMPILED_MAX: usize = 256;
/// Without arguments, they would give another result when a record is read again.
const NONDETERMINISTIC: [&str; 4] = ["RANDOM", "UUID", "UNIX_TIMESTAMP", "UNIX_DATE"];
const NULL_FUNCTIONS: [&str; 2] = ["COALESCE", "IFNULL"];
/// An error lists at most so many members of an object.
const MEMBERS_MAX: usize = 30;

/// The type of each path. A null without a schema has none.
type Types = Vec<Option<SqlType>>;

pub(crate) struct Expression {
    setting: String,
    syntax: Expr,
    paths: Vec<Path>,
    /// The paths that it tests for NULL, which plain JSON may therefore lack.
    optional: Arc<[Path]>,
    /// The two sides of an `AND` or an `OR`.
    operands: Vec<Expression>,
    compiler: Compiler,
    /// Each with the schema of its result.
    compiled: HashMap<Types, (Compiled, Option<Arc<Schema>>)>,
}

/// Returns the longest paths in an expression, each once.
fn paths_in(expr: &Expr) -> Vec<Path> {
    if let Some(path) = Path::of(expr) {
        return vec![path];
    }
    let mut paths = Vec::new();
    for path in expr.children().into_iter().flat_map(paths_in) {
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths
}

/// Returns the paths for whose NULL an expression has a case.
fn optional_paths(syntax: &Expr) -> Vec<Path> {
    let mut paths = Vec::new();
    syntax.walk(&mut |expr| match &expr.kind {
        ExprKind::IsNull { operand, .. } => paths.extend(paths_in(operand)),
        ExprKind::Call { name, .. } if NULL_FUNCTIONS.contains(&&*name.to_uppercase()) => {
            paths.extend(paths_in(expr));
        }
        _ => {}
    });
    paths
}

impl Expression {
    pub(crate) fn parse(setting: &str, text: &str) -> Result<Self, SettingError> {
        let syntax =
            parse_expression(text).map_err(|it| SettingError::new(setting, it.to_string()))?;
        let (functions, mut rejection) = (Functions::builtin(), None);
        syntax.walk(&mut |expr| {
            if let ExprKind::Column { name, .. } = &expr.kind
                && ["ROWPARTITION", "ROWOFFSET"].contains(&name.as_str())
            {
                rejection =
                    Some(format!("names {name}, which is not available; add it with InsertField"));
            }
            let ExprKind::Call { name, arguments } = &expr.kind else { return };
            if functions.get(name).is_none() {
                rejection = Some(format!("calls the unknown function {name}"));
            } else if arguments.is_empty() && NONDETERMINISTIC.contains(&&*name.to_uppercase()) {
                rejection = Some(format!("calls {name}(), which is not deterministic"));
            }
        });
        if let Some(reason) = rejection {
            return Err(SettingError::new(setting, reason));
        }
        let optional = optional_paths(&syntax).into();
        Ok(Expression::new(setting, syntax, &Arc::new(functions), &optional))
    }

    fn new(
        setting: &str,
        syntax: Expr,
        functions: &Arc<Functions>,
        optional: &Arc<[Path]>,
    ) -> Self {
        let operand = |it: &Expr| Expression::new(setting, it.clone(), functions, optional);
        let operands = match &syntax.kind {
            ExprKind::Logical { left, right, .. } => vec![operand(left), operand(right)],
            _ => Vec::new(),
        };
        let context = Arc::new(FixedContext::new(0, 0));
        Expression {
            setting: setting.to_owned(),
            paths: paths_in(&syntax),
            optional: Arc::clone(optional),
            operands,
            syntax,
            compiler: Compiler::new(Arc::clone(functions), context, Options::default()),
            compiled: HashMap::new(),
        }
    }

    pub(crate) fn reads_fields(&self) -> bool {
        self.paths.iter().any(Path::is_field)
    }

    pub(crate) fn error(&self, reason: impl Display) -> TransformError {
        TransformError(format!("the SQL expression of {}: {reason}", self.setting))
    }

    pub(crate) fn evaluate(&mut self, record: &Record) -> Result<Data, TransformError> {
        let read: Result<(Types, Vec<_>), String> =
            self.paths.iter().map(|path| path.read(record)).collect();
        let (types, row) =
            read.map_err(|reason| self.error(format!("{reason} (topic {})", record.topic)))?;
        if types.contains(&None)
            && let Err(missing) = self.check_members(record)
            && !self.is_decided_by_one_side(record)
        {
            return Err(missing);
        }
        if !self.compiled.contains_key(&types) {
            let mut assumed: Vec<_> =
                types.iter().map(|it| it.clone().unwrap_or(SqlType::String)).collect();
            self.infer(&self.syntax, &types, &mut assumed);
            let compiled = self.compile(&self.syntax, &assumed).map_err(|it| self.error(it))?;
            let schema = compiled
                .sql_type()
                .map(values::schema_of)
                .transpose()
                .map_err(|it| self.error(it))?;
            if self.compiled.len() >= COMPILED_MAX {
                self.compiled.clear();
            }
            self.compiled.insert(types.clone(), (compiled, schema));
        }
        let ((compiled, schema), mut errors) = (&self.compiled[&types], Vec::new());
        let value = values::from_sql(&compiled.eval_allowing_null(&row, &mut errors));
        if let Some(error) = errors.first() {
            return Err(self.error(error));
        }
        Ok(Data { schema: schema.clone(), value })
    }

    /// Whether the result is the same whatever the other side is, as in `kind = 'order' AND total > 1`
    /// for a record of another kind.
    fn is_decided_by_one_side(&mut self, record: &Record) -> bool {
        let is_or = matches!(self.syntax.kind, ExprKind::Logical { operator: Logical::Or, .. });
        let mut results = self.operands.iter_mut().map(|it| it.evaluate(record));
        results.any(|result| result.is_ok_and(|it| it.value == Value::Boolean(is_or)))
    }

    /// Without a schema, a misspelled name looks like an optional member. So a member may be missing only
    /// if the expression has a case for that.
    fn check_members(&self, record: &Record) -> Result<(), TransformError> {
        for path in &self.paths {
            let is_optional = self.optional.iter().any(|it| path.starts_with(it));
            if let Some(mut members) = path.missing_among(record).filter(|_| !is_optional) {
                members.truncate(MEMBERS_MAX);
                return Err(self.error(format!(
                    "a record of topic {} has no field {path}, only [{}]; correct the name, or if \
                     the field is optional, test it with IS NOT NULL or use COALESCE",
                    record.topic,
                    members.join(", ")
                )));
            }
        }
        Ok(())
    }

    fn compile(&self, expr: &Expr, types: &[SqlType]) -> Result<Compiled, sql_expr::Error> {
        let scope = |expr: &Expr| {
            let index =
                Path::of(expr).and_then(|path| self.paths.iter().position(|it| *it == path));
            Ok(index.map(|index| Slot { index, sql_type: types[index].clone() }))
        };
        self.compiler.compile(expr, &scope)
    }

    /// Chooses types for the nulls that have none, from the innermost operation outwards.
    fn infer(&self, expr: &Expr, known: &Types, assumed: &mut Vec<SqlType>) {
        if Path::of(expr).is_some() || !known.contains(&None) {
            return;
        }
        expr.children().into_iter().for_each(|child| self.infer(child, known, assumed));
        if self.compile(expr, assumed).is_ok() {
            return;
        }
        let scalars =
            [SqlType::Bigint, SqlType::Boolean, SqlType::Double, SqlType::Integer, SqlType::String];
        for paths in expr.children().into_iter().chain([expr]).map(paths_in) {
            for candidate in scalars.iter().cloned().chain(scalars.clone().map(SqlType::array)) {
                let mut tried = assumed.clone();
                for index in (0..known.len())
                    .filter(|at| known[*at].is_none() && paths.contains(&self.paths[*at]))
                {
                    tried[index] = candidate.clone();
                }
                if self.compile(expr, &tried).is_ok() {
                    *assumed = tried;
                    return;
                }
            }
        }
    }
}
