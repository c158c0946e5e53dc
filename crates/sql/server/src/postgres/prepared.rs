//! Turns text into prepared statements, and those into portals. Nothing here has an effect.

use bytes::Bytes;
use sql_binder::{Dialect, Parsed, SessionCommand, Statement};
use sql_scalar::{CastContext, Env, Error, Type, Value, code};
use sql_syntax::{Position, StatementText};

use super::columns::{Columns, Formats};
use super::error::{PgError, Result};
use super::portal::{Portal, Work};
use super::settings::TIME_ZONE;
use super::state::{State, unknown_statement};
use super::{administration, show};
use crate::session::statements;
use crate::standard::{self, Call, Planned};

/// A statement of a request.
pub(super) enum Text {
    Administration(String),
    Standard(Parsed),
}

pub(super) enum Prepared {
    Administration(String),
    Standard { parsed: Parsed, types: Vec<Type>, columns: Option<Columns> },
}

impl Prepared {
    /// About the bytes of its text.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Administration(text) => text.len(),
            Self::Standard { parsed, types, .. } => parsed.text().len() + size_of_val(&types[..]),
        }
    }
}

fn declared_type(oid: u32) -> Result<Option<Type>, Error> {
    match Type::from_oid(oid) {
        None if oid != 0 => Err(Error::unsupported(format_args!("the type with OID {oid}"))),
        ty => Ok(ty.filter(|ty| *ty != Type::Unknown)),
    }
}

/// Reads a parameter, or a field of `COPY`.
pub(super) fn read_value(
    bytes: &[u8],
    ty: &Type,
    is_binary: bool,
    env: &Env,
) -> Result<Value, Error> {
    if is_binary {
        return sql_scalar::from_binary(bytes, ty, env);
    }
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).ok_or_else(|| {
        Error::new(code::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\"")
    })?;
    sql_scalar::from_text(text, ty, env)
}

/// Splits a script that has statements of both parsers, such as `CREATE SINK` after its view. Returns
/// `None` if all are standard SQL.
fn split_mixed(script: &str) -> Option<Result<Vec<Text>, Error>> {
    let mut rest = StatementText { text: script, position: Position::START };
    let mut parts = Vec::new();
    while let Some((statement, _)) = rest.take_first(true) {
        let end = script.len() - rest.text.len();
        parts.push((end - statement.text.len(), statement.text));
    }
    if !parts.iter().any(|(_, text)| standard::is_administration(text)) {
        return None;
    }
    let parse = |start: usize, text: &str| {
        if standard::is_administration(text) {
            return Ok(Some(Text::Administration(text.to_owned())));
        }
        let parsed = sql_binder::parse(text, Dialect::Postgres).map_err(|mut error| {
            error.position = error.position.map(|at| at + script[..start].chars().count());
            error
        });
        Ok(parsed?.map(Text::Standard))
    };
    Some(parts.into_iter().filter_map(|(start, text)| parse(start, text).transpose()).collect())
}

impl State {
    pub(super) fn split(script: &str) -> Result<Vec<Text>> {
        if standard::is_administration(script) {
            let all = statements(script)?;
            return Ok(all.iter().map(|it| Text::Administration(it.text.into())).collect());
        }
        match sql_binder::split(script, Dialect::Postgres) {
            Ok(all) => Ok(all.into_iter().map(Text::Standard).collect()),
            Err(error) => Ok(split_mixed(script).unwrap_or(Err(error))?),
        }
    }

    pub(super) async fn parse(&self, script: &str, oids: Vec<u32>) -> Result<Prepared> {
        let mut texts = Self::split(script)?;
        if texts.len() > 1 {
            return Err(PgError::new(code::SYNTAX_ERROR, "a prepared statement is one statement"));
        }
        match texts.pop().unwrap_or(Text::Administration(String::new())) {
            Text::Administration(text) => Ok(Prepared::Administration(text)),
            Text::Standard(parsed) => {
                let declared = oids.into_iter().map(declared_type).collect::<Result<_, _>>()?;
                self.prepare(parsed, declared).await
            }
        }
    }

    pub(super) async fn prepare(
        &self,
        parsed: Parsed,
        declared: Vec<Option<Type>>,
    ) -> Result<Prepared> {
        self.check_not_failed(parsed.session_command())?;
        if let Some(command) = parsed.session_command() {
            let columns = self.columns_of(command)?;
            return Ok(Prepared::Standard { parsed, types: Vec::new(), columns });
        }
        let mut call = self.call(parsed.clone()).await?;
        call.declared = Some(declared);
        let Planned { bound, .. } = *self.session.bind(call).await?;
        let columns = match &bound.statement {
            Statement::Execute { name, .. } => self.standard(name)?.2.cloned(),
            other => standard::columns(other).map(|it| Columns::new(it, Env::default())),
        };
        Ok(Prepared::Standard { parsed, types: bound.parameters, columns })
    }

    /// Returns the types of the parameters, and the columns if the statement returns rows.
    pub(super) async fn describe(&self, name: &str) -> Result<(Vec<u32>, Option<Columns>)> {
        match self.prepared.get(name).ok_or_else(|| unknown_statement(name))? {
            Prepared::Administration(text) => {
                Ok((Vec::new(), administration::columns(&self.session, text).await?))
            }
            Prepared::Standard { types, columns, .. } => {
                Ok((types.iter().map(Type::oid).collect(), columns.clone()))
            }
        }
    }

    pub(super) async fn bind(
        &self,
        name: &str,
        values: &[Option<Bytes>],
        formats: &Formats,
    ) -> Result<Box<Portal>> {
        if let Some(Prepared::Administration(text)) = self.prepared.get(name) {
            if !values.is_empty() {
                return Err(Error::unsupported("a parameter in this statement").into());
            }
            return Ok(Portal::new(Work::Administration(text.clone()), None));
        }
        let (parsed, types, columns) = self.standard(name)?;
        if values.len() != types.len() || !formats.fit(types.len()) {
            let message =
                format!("the statement needs values and formats for {} parameters", types.len());
            return Err(Error::new(code::PROTOCOL_VIOLATION, message).into());
        }
        let read = |index: usize, env: &Env| match &values[index] {
            Some(bytes) => read_value(bytes, &types[index], formats.is_binary(index), env),
            None => Ok(Value::Null),
        };
        let mut portal = self.portal(parsed, types, &read).await?;
        portal.described = columns.map(Columns::oids);
        portal.check_described().map(|()| portal)
    }

    pub(super) async fn without_parameters(&self, text: Text) -> Result<Box<Portal>> {
        match text {
            Text::Administration(text) => Ok(Portal::new(Work::Administration(text), None)),
            Text::Standard(parsed) => self.portal(&parsed, &[], &|_, _| Ok(Value::Null)).await,
        }
    }

    async fn portal(
        &self,
        parsed: &Parsed,
        types: &[Type],
        value: Argument<'_>,
    ) -> Result<Box<Portal>> {
        self.check_not_failed(parsed.session_command())?;
        if let Some(command) = parsed.session_command() {
            return Ok(Portal::new(Work::Command(command.clone()), self.columns_of(command)?));
        }
        let mut planned = self.plan(parsed, types, value).await?;
        if let Statement::Execute { name, arguments } = &planned.bound.statement {
            let (parsed, types, _) = self.standard(name)?;
            if arguments.len() != types.len() {
                let message =
                    format!("wrong number of parameters for prepared statement \"{name}\"");
                return Err(PgError::new(code::SYNTAX_ERROR, message));
            }
            let evaluate = |index: usize, env: &Env| {
                let argument = arguments[index].clone();
                sql_scalar::cast(argument, &types[index], CastContext::Assignment)?.eval(&[], env)
            };
            planned = self.plan(parsed, types, &evaluate).await?;
        }
        let columns = planned_columns(&planned);
        Ok(Portal::new(Work::Standard(planned), columns))
    }

    async fn plan(
        &self,
        parsed: &Parsed,
        types: &[Type],
        value: Argument<'_>,
    ) -> Result<Box<Planned>> {
        let mut call = self.call(parsed.clone()).await?;
        for (index, ty) in types.iter().enumerate() {
            call.values.push((ty.clone(), value(index, &call.env)?));
        }
        Ok(self.session.bind(call).await?)
    }

    async fn call(&self, parsed: Parsed) -> Result<Call> {
        let settings = self.settings.all().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let identity =
            sql_system::Session { settings: settings.collect(), ..self.identity.clone() };
        let clock = self.session.server.env.clock();
        let now_ms = self.transaction.as_ref().map_or_else(|| clock.wall_ms(), |it| it.began_ms);
        Ok(self.session.call(parsed, identity, (now_ms, self.settings.get(TIME_ZONE))).await?)
    }

    fn standard(&self, name: &str) -> Result<(&Parsed, &[Type], Option<&Columns>)> {
        match self.prepared.get(name) {
            Some(Prepared::Standard { parsed, types, columns }) => {
                Ok((parsed, types, columns.as_ref()))
            }
            _ => Err(unknown_statement(name)),
        }
    }

    fn columns_of(&self, command: &SessionCommand) -> Result<Option<Columns>> {
        Ok(match command {
            SessionCommand::Show(name) => Some(show::columns(name.as_deref())?),
            SessionCommand::Fetch { cursor, is_move: false, .. } => {
                self.portals.get(cursor).and_then(|portal| portal.columns.clone())
            }
            _ => None,
        })
    }
}

/// Returns the value of the parameter at an index.
type Argument<'a> = &'a (dyn Fn(usize, &Env) -> Result<Value, Error> + Sync);

pub(super) fn planned_columns(Planned { call, bound, .. }: &Planned) -> Option<Columns> {
    Some(Columns::new(standard::columns(&bound.statement)?, call.env.clone()))
}
