//! The statements of one request or connection, with its properties and variables.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use security::Owner;
use sql::{Catalog, Facts, Planner, Settings};
use sql_syntax::{Statement, StatementText, parse_statement, split, substitute};

use crate::commands::Snapshot;
use crate::config::{self, PER_REQUEST, SETTINGS};
use crate::error::{ApiError, Result};
use crate::hidden_topics::NameUse;
use crate::server::Server;
use crate::standard::{DATABASE, Database, Notices, Position, Writes};
use crate::tables::Pending;
use crate::user::User;
use crate::{compat, facts};

/// Statements of one request.
const STATEMENTS_MAX: usize = 1_000;
const HIDDEN_CONFLICT: &str =
    "The statement conflicts with a stream, table or query whose topics you may not describe";
/// Variables of one session.
const VARIABLES_MAX: usize = 1_000;
const WAIT_MAX: Duration = Duration::from_secs(20);

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) server: Arc<Server>,
    pub(crate) user: Arc<User>,
    /// The overrides of the request and of `SET`. Their names are valid.
    properties: BTreeMap<String, String>,
    /// The account that owns the persistent queries and connectors of this session, instead of its user.
    pub(crate) owner: Option<String>,
    pub(crate) variables: BTreeMap<String, String>,
    pub(crate) notices: Arc<Notices>,
    pub(crate) writes: Arc<Mutex<Writes>>,
    /// In a transaction block of PostgreSQL's dialect, its records.
    pub(crate) pending: Option<Arc<Mutex<Pending>>>,
    /// In a `REPEATABLE READ` block, the time of its first query.
    pub(crate) snapshot: Option<Arc<OnceLock<Position>>>,
    /// How long a view may take to catch up. No limit if the client hears notices meanwhile.
    pub(crate) wait_max: Option<Duration>,
    /// That of its port, or the one that its HTTP request has chosen.
    pub(crate) dialect: sql_binder::Dialect,
    pub(crate) database: Arc<Database>,
    pub(crate) is_http: bool,
    /// Present if the request repeats definitions of standard SQL: their spelling and time zone.
    pub(crate) repeated: Option<(sql_binder::Dialect, String)>,
    /// Gets the changes of the running command.
    pub(crate) recorder: Option<Arc<web::audit::ChangeRecorder>>,
}

/// A statement after its variables were replaced.
#[derive(Clone)]
pub(crate) struct Parsed {
    pub(crate) statement: Statement,
    pub(crate) text: String,
}

/// Returns the statements of a request. The last one needs no semicolon.
pub(crate) fn statements(text: &str) -> Result<Vec<StatementText<'_>>> {
    let mut script = split(text);
    script.statements.extend(script.rest);
    check_count(script.statements.len())?;
    Ok(script.statements)
}

pub(crate) fn check_count(statements: usize) -> Result<()> {
    if statements > STATEMENTS_MAX {
        return Err(ApiError::request(format!(
            "A request has at most {STATEMENTS_MAX} statements"
        )));
    }
    Ok(())
}

fn parse<T: FromStr>(value: &str) -> Result<T, T::Err> {
    value.trim().to_ascii_lowercase().parse()
}

impl Server {
    /// Fails unless a request may override a property of this name.
    pub(crate) fn check_override(&self, name: &str) -> Result<(), String> {
        let is_denied = |denied: &String| {
            let bare = denied.strip_prefix(config::STREAMS_PREFIX).unwrap_or(denied);
            bare == config::without_prefixes(name)
                || bare == name.strip_prefix(config::STREAMS_PREFIX).unwrap_or(name)
        };
        let is_in = |table: &[&config::Setting]| table.iter().any(|setting| setting.name == name);
        if self.config.denylist.iter().any(is_denied)
            || config::is_reserved(name)
            || (is_in(SETTINGS) && !is_in(PER_REQUEST))
        {
            return Err(format!(
                "One or more properties overrides set locally are prohibited by the KSQL server \
                 (use UNSET to reset their default value): [{name}]"
            ));
        }
        if name == Owner::SETTING
            || is_in(PER_REQUEST)
            || config::is_query_property(name)
            || compat::is_ignored(name, "")?
        {
            return Ok(());
        }
        Err(format!("Not recognizable as ksql, streams, consumer, or producer property: '{name}'"))
    }

    /// Checks the name and the value of an override. Returns false if it has no effect.
    pub(crate) fn check_property(&self, name: &str, value: &str) -> Result<bool, String> {
        self.check_override(name)?;
        if name == Owner::SETTING || !config::is_defined(name) && compat::is_ignored(name, value)? {
            return Ok(false);
        }
        let invalid = |error: &dyn Display| format!("Invalid value {value} for {name}: {error}");
        if name == config::STANDBY_LAG_MAX.name {
            parse::<i64>(value).map_err(|error| invalid(&error))?;
        } else if PER_REQUEST.iter().any(|setting| setting.name == name) {
            parse::<bool>(value).map_err(|error| invalid(&error))?;
        } else {
            config::check_streams_property(name, value)?;
            let checked = self.config.settings.with([(name.to_owned(), value.to_owned())]);
            checked.map_err(|error| error.to_string())?;
        }
        Ok(true)
    }
}

impl Session {
    pub(crate) fn new(server: &Arc<Server>, user: Arc<User>) -> Self {
        Self {
            server: Arc::clone(server),
            owner: None,
            properties: BTreeMap::new(),
            variables: BTreeMap::new(),
            notices: Arc::default(),
            writes: Arc::clone(&user.writes),
            pending: None,
            snapshot: None,
            wait_max: Some(WAIT_MAX),
            dialect: sql_binder::Dialect::Ksql,
            database: Database::new(DATABASE),
            is_http: false,
            repeated: None,
            recorder: None,
            user,
        }
    }

    /// Forgets the properties and variables.
    pub(crate) fn reset(&mut self) {
        (self.owner, self.properties, self.variables) = Default::default();
    }

    pub(crate) fn properties(&self) -> &BTreeMap<String, String> {
        &self.properties
    }

    /// Returns it with the overrides that a view was created with.
    pub(crate) fn for_view(&self, snapshot: &Snapshot, name: &str) -> Option<Self> {
        let origin = snapshot.queries.get(snapshot.catalog.source(name)?.query_id.as_deref()?)?;
        Some(Self { properties: origin.properties.clone(), ..self.clone() })
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if self.server.check_property(name, value)? {
            self.unset(name);
            self.properties.insert(name.to_owned(), value.to_owned());
        } else if name == Owner::SETTING {
            self.owner = Some(value.to_owned());
        }
        Ok(())
    }

    /// Removes an override, whether it was given with `ksql.streams.` or without.
    pub(crate) fn unset(&mut self, name: &str) {
        self.owner.take_if(|_| name == Owner::SETTING);
        let bare = name.strip_prefix(config::STREAMS_PREFIX).unwrap_or(name);
        self.properties
            .retain(|known, _| known.strip_prefix(config::STREAMS_PREFIX).unwrap_or(known) != bare);
    }

    pub(crate) fn define(&mut self, name: &str, value: &str) -> Result<(), String> {
        if self.variables.len() >= VARIABLES_MAX && !self.variables.contains_key(name) {
            return Err(format!("A session has at most {VARIABLES_MAX} variables"));
        }
        self.variables.retain(|known, _| !known.eq_ignore_ascii_case(name));
        self.variables.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    /// The override of a setting of [`PER_REQUEST`].
    fn own<T: FromStr>(&self, setting: &config::Setting) -> Option<T> {
        parse(self.properties.get(setting.name)?).ok()
    }

    /// How far a standby may be behind; `None` if standbys do not answer.
    pub(crate) fn standby_lag_max(&self) -> Option<i64> {
        let config = &self.server.config;
        let reads = self.own(config::STANDBY_READS).unwrap_or(config.standby_reads);
        reads.then(|| self.own(config::STANDBY_LAG_MAX).unwrap_or(config.standby_lag_max))
    }

    pub(crate) fn settings(&self, snapshot: &Snapshot) -> Result<Settings> {
        let own = |name: &str| PER_REQUEST.iter().any(|setting| setting.name == name);
        let overrides = self.properties.iter().filter(|(name, _)| !own(name));
        Ok(snapshot.settings.with(overrides.map(|(name, value)| (name.clone(), value.clone())))?)
    }

    /// Replaces the variables in a statement.
    pub(crate) fn substitute(&self, text: &str) -> Result<String> {
        let variable = |name: &str| {
            let found = self.variables.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.as_str())
        };
        let is_on =
            || self.own(config::SUBSTITUTION).unwrap_or(self.server.config.substitutes_variables);
        Ok(if text.contains("${") && is_on() {
            substitute(text, &variable)?
        } else {
            text.to_owned()
        })
    }

    pub(crate) fn parse(&self, catalog: &Catalog, source: StatementText<'_>) -> Result<Parsed> {
        let parse = || {
            let text = self.substitute(source.text)?;
            let mut statement =
                parse_statement(&text, source.position, &|it| catalog.custom_type(it))?;
            // A view's name stands for its query. The command gets the ID, which older servers know.
            if let Statement::Control { query: Some(name), .. } = &mut statement
                && let Some(query) = catalog.query_of_view(name)
            {
                *name = query.id.as_str().into();
                return Ok(Parsed { text: format!("{statement};"), statement });
            }
            Ok(Parsed { statement, text })
        };
        parse().map_err(|error: ApiError| error.in_statement(source.text))
    }

    /// Calls the planner until it has all the facts that it needs.
    pub(crate) async fn plan<T>(
        &self,
        (catalog, settings): (&Catalog, &Settings),
        facts: &mut Facts,
        plan: impl Fn(&Planner<'_>) -> Result<T, sql::Error>,
    ) -> Result<T> {
        // A rejection can name other sources and queries, so it is made from those that the user sees.
        let mut visible = None;
        loop {
            let catalog = visible.as_ref().unwrap_or(catalog);
            let need = match plan(&Planner { catalog, settings, facts, host: &self.server.host }) {
                Err(sql::Error::Needs(need)) => need,
                Err(sql::Error::Rejected(_) | sql::Error::Sql(_))
                    if visible.is_none() && self.user.credentials.is_some() =>
                {
                    visible = Some(Box::pin(self.user.visible(catalog)).await?);
                    continue;
                }
                Ok(_) if visible.is_some() => return Err(ApiError::statement(HIDDEN_CONFLICT)),
                planned => return Ok(planned?),
            };
            Box::pin(facts::fetch(self, need, facts)).await?;
        }
    }

    /// Plans a statement against a snapshot, with fresh facts.
    pub(crate) async fn plan_statement(
        &self,
        snapshot: &Snapshot,
        parsed: &Parsed,
    ) -> Result<sql::Plan> {
        Box::pin(self.user.check_names(snapshot, &parsed.statement)).await?;
        if self.user.credentials.is_some()
            && !matches!(parsed.statement, Statement::DropSource { .. })
        {
            let names: Vec<_> =
                sql::source_names(&parsed.statement).into_iter().map(|it| it.as_str()).collect();
            let is_query = matches!(parsed.statement, Statement::Query(_));
            let usage = if is_query { NameUse::Read } else { NameUse::Change };
            Box::pin(self.check_used_names(snapshot, &names, usage)).await?;
        }
        let settings = self.settings(snapshot)?;
        let plan = |planner: &Planner<'_>| planner.plan(&parsed.statement, &parsed.text);
        self.plan((&snapshot.catalog, &settings), &mut facts::empty(&self.user), plan).await
    }
}
