//! Prepared statements, and portals: statements with their parameters, which run when they are read.

use std::collections::VecDeque;

use bytes::Bytes;
use sql::Plan;
use sql_syntax::{Emit, Position, Query, Statement, StatementText, tokenize};
use sql_types::{Field, SqlType, Value};

use super::driver::{self, Command};
use super::entities;
use super::error::{NOT_SUPPORTED, PgError, Result, UNKNOWN_PORTAL};
use super::parameters::{self, Template};
use super::types::{self, Formats};
use crate::queries::{Rows, RowsKind};
use crate::session::{Parsed, Session};

/// What a connection's statements change.
pub(super) struct State {
    session: Session,
    /// Between BEGIN and COMMIT: whether a statement has changed anything since.
    transaction: Option<bool>,
}

/// What is left for the connection to do after a statement.
pub(super) enum Effect {
    None,
    Notice(String),
    /// Forget one prepared statement, or all.
    Deallocate(Option<String>),
}

/// A result that is complete.
#[derive(Default)]
pub(super) struct Table {
    pub(super) columns: Vec<Field>,
    pub(super) rows: VecDeque<Vec<Value>>,
}

/// What a statement is, by its first word.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Query,
    Inquiry,
    Other,
}

fn classify(text: &str) -> Class {
    let first = tokenize(text).next();
    let is_any =
        |words: &[&str]| first.is_some_and(|first| words.iter().any(|word| first.is(word)));
    match () {
        () if is_any(&["SELECT", "PRINT"]) => Class::Query,
        () if is_any(&["SHOW", "LIST", "DESCRIBE", "EXPLAIN"]) => Class::Inquiry,
        () => Class::Other,
    }
}

fn fields(columns: &[sql::ResultColumn]) -> Vec<Field> {
    columns.iter().map(|column| Field::new(&column.name, column.sql_type.clone())).collect()
}

impl State {
    pub(super) fn new(session: Session) -> Self {
        Self { session, transaction: None }
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    fn parse(&self, text: &str) -> Result<Parsed> {
        let catalog = &self.session.server.commands.snapshot().catalog;
        Ok(self.session.parse(catalog, StatementText { text, position: Position::START })?)
    }

    /// Parses a statement with the types that other servers have created too.
    async fn parse_latest(&self, text: &str) -> Result<Parsed> {
        self.session.server.commands.latest().await?;
        self.parse(text)
    }

    /// Plans a query without running it. The clauses that choose rows are left out.
    async fn columns(&self, query: Query) -> Result<Vec<Field>> {
        let query =
            Query { filter: None, having: None, order_by: Vec::new(), limit: None, ..query };
        let statement = Statement::Query(Box::new(query));
        let parsed = Parsed { text: format!("{statement};"), statement };
        let commands = &self.session.server.commands;
        let plan = match self.session.plan_statement(&commands.snapshot(), &parsed).await {
            Ok(plan) => plan,
            Err(_) => self.session.plan_statement(&*commands.latest().await?, &parsed).await?,
        };
        Ok(match plan {
            Plan::Pull(plan) => fields(&plan.columns),
            Plan::Local(plan) => fields(&plan.columns),
            _ => Vec::new(),
        })
    }

    /// Runs a statement that is not a query.
    async fn execute(&mut self, text: &str) -> Result<Option<serde_json::Value>> {
        let parsed = self.parse_latest(text).await?;
        Ok(Box::pin(crate::statements::execute(&mut self.session, &parsed)).await?)
    }

    fn apply(&mut self, command: Command) -> Result<Effect> {
        match command {
            Command::Begin => _ = self.transaction.get_or_insert(false),
            Command::Commit => self.transaction = None,
            Command::Rollback if self.transaction.take() == Some(true) => {
                let message = "cannot roll back: there are no transactions, so the statements have taken effect";
                return Err(PgError::new(NOT_SUPPORTED, message));
            }
            Command::Rollback | Command::Set => {}
            Command::Deallocate(name) => return Ok(Effect::Deallocate(name)),
            Command::Discard => {
                *self = State::new(Session::new(&self.session.server, self.session.user.clone()));
                return Ok(Effect::Deallocate(None));
            }
        }
        Ok(Effect::None)
    }
}

/// A statement with placeholders.
pub(super) struct Prepared {
    template: Template,
    /// For each parameter its type's OID; 0 while it is unknown.
    oids: Vec<u32>,
}

impl Prepared {
    pub(super) fn new(text: &str, mut oids: Vec<u32>) -> Result<Self> {
        let template = Template::new(text)?;
        oids.resize(oids.len().max(template.count()), 0);
        oids.iter_mut().filter(|oid| **oid == types::UNKNOWN).for_each(|oid| *oid = 0);
        Ok(Self { template, oids })
    }

    /// About its bytes in memory.
    pub(super) fn size(&self) -> usize {
        self.template.size() + self.oids.len() * 4
    }

    /// Gives each untyped parameter the type of what it is compared with or inserted into, or else text.
    async fn infer(&mut self, state: &State) -> Result<()> {
        if !self.oids.contains(&0) {
            return Ok(());
        }
        let mut inferred = self.template.limits();
        let statement = state.parse(&self.template.with_markers()?).map(|parsed| parsed.statement);
        if let Some((probe, numbers)) = statement.ok().and_then(parameters::probe) {
            // A push query can read every source. If it fails, so will the statement, with a better message.
            let columns = state.columns(Query { emit: Some(Emit::Changes), ..probe }).await;
            let Ok(columns) = columns else { return Ok(()) };
            inferred.extend(
                numbers.into_iter().zip(columns).filter_map(|(index, it)| Some((index?, it.ty))),
            );
        }
        for (index, oid) in self.oids.iter_mut().enumerate().filter(|(_, oid)| **oid == 0) {
            let ty = inferred.iter().find(|(known, _)| *known == index).map(|(_, ty)| ty);
            *oid = types::oid(ty.unwrap_or(&SqlType::String));
        }
        Ok(())
    }

    /// Returns the types of the parameters, and the columns if the statement returns rows.
    pub(super) async fn describe(
        &mut self,
        state: &State,
    ) -> Result<(Vec<u32>, Option<Vec<Field>>)> {
        Box::pin(self.infer(state)).await?;
        let nulls: Vec<_> = self.oids.iter().map(|oid| parameters::null(*oid)).collect();
        let text = self.template.render(&nulls, Some("1"))?;
        let columns = match (driver::table(&state.session, &text)?, classify(&text)) {
            (Some(table), _) => Some(table.columns),
            (None, Class::Other) => None,
            (None, Class::Query) => match state.parse_latest(&text).await?.statement {
                Statement::Query(query) => Some(state.columns(*query).await?),
                _ => Some(fields(&state.session.query(&text).await?.columns)),
            },
            (None, Class::Inquiry) => {
                let entity = State::new(state.session.clone()).execute(&text).await?;
                Some(entities::table(&entity.unwrap_or_default()).columns)
            }
        };
        Ok((self.oids.clone(), columns))
    }

    pub(super) async fn bind(
        &mut self,
        state: &State,
        values: &[Option<Bytes>],
        (formats, result_formats): (Formats, Formats),
    ) -> Result<Portal> {
        Box::pin(self.infer(state)).await?;
        let literals = parameters::literals(&self.oids, values, &formats)?;
        Ok(Portal::new(self.template.render(&literals, None)?, result_formats))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Bound,
    Started,
    Failed,
}

/// A statement that is ready to run, or running.
pub(super) struct Portal {
    text: String,
    pub(super) formats: Formats,
    stage: Stage,
    /// The columns, and the rows that are read but not sent.
    table: Table,
    query: Option<Rows>,
}

impl Portal {
    pub(super) fn new(text: String, formats: Formats) -> Self {
        Self { text, formats, stage: Stage::Bound, table: Table::default(), query: None }
    }

    pub(super) fn returns_rows(&self) -> bool {
        classify(&self.text) != Class::Other
    }

    /// Valid after [`start`](Self::start).
    pub(super) fn columns(&self) -> &[Field] {
        &self.table.columns
    }

    /// Runs the statement, or starts the query, at the first call.
    pub(super) async fn start(&mut self, state: &mut State) -> Result<Effect> {
        let effect = match std::mem::replace(&mut self.stage, Stage::Failed) {
            Stage::Bound if self.text.is_empty() => Effect::None,
            Stage::Bound => self.run(state).await?,
            Stage::Started => Effect::None,
            Stage::Failed => {
                return Err(PgError::new(UNKNOWN_PORTAL, "the portal's statement has failed"));
            }
        };
        self.stage = Stage::Started;
        Ok(effect)
    }

    async fn run(&mut self, state: &mut State) -> Result<Effect> {
        if let Some(command) = driver::command(&self.text)? {
            return state.apply(command);
        }
        match (driver::table(&state.session, &self.text)?, classify(&self.text)) {
            (Some(table), _) => self.table = table,
            (None, Class::Query) => {
                let query = state.session.query(&self.text).await?;
                self.table.columns = fields(&query.columns);
                self.query = Some(query);
            }
            (None, Class::Inquiry) => {
                self.table = entities::table(&state.execute(&self.text).await?.unwrap_or_default());
            }
            (None, Class::Other) => {
                let entity = state.execute(&self.text).await?;
                let is_change = entity.is_some() || self.keyword() == "INSERT";
                state.transaction = state.transaction.map(|has_changes| has_changes || is_change);
                return Ok(entity
                    .as_ref()
                    .and_then(entities::message)
                    .map_or(Effect::None, Effect::Notice));
            }
        }
        Ok(Effect::None)
    }

    /// Whether the next row may take any time, so that the rows before it should be sent.
    pub(super) fn would_wait(&self) -> bool {
        self.table.rows.is_empty()
            && self.query.as_ref().is_some_and(|it| it.kind != RowsKind::Table)
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Value>>> {
        if let Some(query) = self.query.as_mut().filter(|_| self.table.rows.is_empty()) {
            match query.next().await? {
                Some(rows) => self.table.rows.extend(rows.into_iter().map(|row| row.values)),
                None => self.query = None,
            }
        }
        Ok(self.table.rows.pop_front())
    }

    pub(super) fn count_sent(&self, bytes: usize) {
        self.query.iter().for_each(|query| query.admission.count_sent(bytes));
    }

    pub(super) fn fail(&mut self) {
        (self.stage, self.query) = (Stage::Failed, None);
    }

    fn keyword(&self) -> String {
        tokenize(&self.text).next().map(|it| it.text.to_ascii_uppercase()).unwrap_or_default()
    }

    /// The command tag after `count` rows; `None` for an empty statement.
    pub(super) fn tag(&self, count: u64) -> Option<String> {
        Some(match self.keyword().as_str() {
            "" => return None,
            _ if self.returns_rows() => format!("SELECT {count}"),
            "INSERT" => {
                format!("INSERT 0 {}", u8::from(tokenize(&self.text).any(|it| it.is("VALUES"))))
            }
            keyword => keyword.to_owned(),
        })
    }
}
