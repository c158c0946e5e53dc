//! A database copy as a database: in the database `shop`, the topic `shop.sales.orders` is the table
//! `sales.orders`.
//!
//! Tables, views and topics have one namespace in all databases, and keep their names in a copy's. So
//! a statement is first bound as it is written, and only then with the copy's tables.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client_core::Admin;
use env::Instant;
use parking_lot::Mutex;
use sql::standard::is_command;
use sql_binder::{Dialect, Name, ShortNames};
use sql_scalar::code;

use super::named_tables::{Named, identifiers};
use super::topics::ReadableTopic;
use super::{Call, DATABASE, Planned, Severity};
use crate::commands::Snapshot;
use crate::error::{ApiError, Code, Result};
use crate::session::Session;
use crate::staleness::hides_jobs;

const PUBLIC: &str = "public";
/// A copy's source connector has the copy's name and this.
pub(crate) const SOURCE_SUFFIX: &str = ".source";
/// How long a deleted copy can remain a database.
const COPIES_AGE_MAX: Duration = Duration::from_secs(5);

/// The database that a client has connected to. Any name is accepted.
pub(crate) struct Database {
    pub(super) name: String,
    /// Whether it was a copy when the connection first read a relation.
    was_copy: OnceLock<bool>,
}

impl Database {
    pub(crate) fn new(name: &str) -> Arc<Self> {
        Arc::new(Self { name: name.to_owned(), was_copy: OnceLock::new() })
    }
}

/// The copies that a server has last seen.
#[derive(Default)]
pub(crate) struct CopyCache(Mutex<Option<(Instant, Arc<Copies>)>>);

#[derive(Default)]
pub(super) struct Copies {
    names: BTreeSet<String>,
    /// Some broker has not listed its jobs, so the names of the topics decide.
    is_partial: bool,
}

impl Copies {
    pub(super) fn only(name: &str) -> Self {
        Copies { names: [name.to_owned()].into(), is_partial: false }
    }

    fn may_have(&self, name: &str) -> bool {
        self.is_partial || self.names.contains(name)
    }

    /// Returns the table of a copy that a topic holds. The name of another copy may begin alike.
    fn table_of(&self, copy: &str, topic: &str) -> Option<CopiedTable> {
        let table = CopiedTable::of(copy, topic)?;
        (!self.names.contains(&format!("{copy}.{}", table.schema))).then_some(table)
    }
}

/// What a topic is in the session's database.
#[derive(Clone)]
pub(super) enum Role {
    Topic,
    Table(CopiedTable),
    /// A table whose name means another relation, so it goes by its topic's.
    HiddenTable(CopiedTable),
    /// The database is a copy, and does not list this topic. Statements can still name it.
    Outside,
}

#[derive(Clone)]
pub(super) struct CopiedTable {
    pub(super) schema: String,
    pub(super) name: String,
    /// Whether `name` alone refers to it.
    pub(super) is_on_search_path: bool,
}

impl CopiedTable {
    pub(super) fn of(copy: &str, topic: &str) -> Option<Self> {
        let (rest, name) = topic.rsplit_once('.')?;
        let (database, schema) = rest.rsplit_once('.')?;
        let is_table = database == copy && !schema.is_empty() && !name.is_empty();
        is_table.then(|| Self {
            schema: schema.to_owned(),
            name: name.to_owned(),
            is_on_search_path: false,
        })
    }

    /// Its schema, unless that is `public`.
    pub(super) fn schema(&self) -> Option<&str> {
        Some(self.schema.as_str()).filter(|it| *it != PUBLIC)
    }

    /// Its name as the catalog would have it.
    pub(super) fn local_name(&self) -> String {
        self.schema().map_or_else(|| self.name.clone(), |schema| format!("{schema}.{}", self.name))
    }
}

/// The source connector of the copy that would have a table in this topic.
pub(crate) fn source_of(topic: &str) -> Option<String> {
    topic.rsplitn(3, '.').nth(2).map(|copy| format!("{copy}{SOURCE_SUFFIX}"))
}

/// Returns the schemas in which a name without one is looked up. A copy of one schema needs no
/// `search_path`, and each copy of MySQL is such.
pub(super) fn search_path<'a>(
    setting: Option<&'a str>,
    schemas: &BTreeSet<&'a str>,
) -> Vec<&'a str> {
    let listed = setting.unwrap_or(PUBLIC).split(',').map(|it| it.trim().trim_matches('"'));
    listed.chain(schemas.first().copied().filter(|_| schemas.len() == 1)).collect()
}

fn short_names(database: &str, topics: &[ReadableTopic]) -> ShortNames {
    let mut names = ShortNames::new();
    for topic in topics {
        let Role::Table(CopiedTable { schema, name, is_on_search_path }) = &topic.role else {
            continue;
        };
        names.insert(vec![schema.clone(), name.clone()], Name(vec![database.to_owned()]));
        if *is_on_search_path {
            names.insert(vec![name.clone()], Name(vec![database.to_owned(), schema.clone()]));
        }
    }
    names
}

/// The brokers deny a name that a user may not describe, whether or not a topic has it.
fn is_unknown_name(error: &ApiError) -> bool {
    error.code == Code::KafkaAccess
        || error.sql.as_ref().is_some_and(|it| it.code == code::UNDEFINED_TABLE)
}

impl Session {
    /// Resolves the names of a statement in the session's database.
    pub(super) async fn bind_in_database(&self, call: Call) -> Result<Box<Planned>> {
        if self.database.name == DATABASE || call.parsed.dialect() != Dialect::Postgres {
            return self.bind_to_latest(call).await;
        }
        let unknown = match self.bind_to_latest(call.clone()).await {
            Ok(planned) => {
                Box::pin(self.warn_of_hidden_tables(&planned)).await;
                return Ok(planned);
            }
            Err(error) if is_unknown_name(&error) => error,
            Err(error) => return Err(error),
        };
        let snapshot = self.server.commands.snapshot();
        let path = call.system.setting("search_path");
        let words = identifiers(call.parsed.text());
        let is_named = |table: &CopiedTable| words.contains(&table.name);
        let named = Box::pin(self.named_tables(&snapshot, path.as_deref(), &is_named)).await?;
        if let Named::Topics(topics) = named {
            match self.bind_with_tables(call.clone(), &topics).await {
                Ok(Some(planned)) => return Ok(planned),
                Err(error) if !is_unknown_name(&error) => return Err(error),
                Ok(None) | Err(_) => {}
            }
        }
        let topics = Box::pin(self.topics_in_database(&snapshot, path.as_deref())).await?;
        self.bind_with_tables(call, &topics).await?.ok_or(unknown)
    }

    /// Returns `None` if the copy has no table among the topics.
    async fn bind_with_tables(
        &self,
        mut call: Call,
        topics: &[ReadableTopic],
    ) -> Result<Option<Box<Planned>>> {
        let names = short_names(&self.database.name, topics);
        if names.is_empty() {
            return Ok(None);
        }
        call.parsed = call.parsed.with_short_names(names);
        call.is_sessionless = false;
        let mut planned = self.bind_to_latest(call).await?;
        Box::pin(self.warn_of_hidden_tables(&planned)).await;
        if is_command(&planned.bound.statement) {
            let Planned { mut call, bound, .. } = *planned;
            call.parsed = call.parsed.qualified(&bound.qualifiers)?;
            planned = self.bind_to_latest(call).await?;
        }
        Ok(Some(planned))
    }

    /// Costs a connection to another database one request, and a query of views none.
    async fn warn_of_hidden_tables(&self, planned: &Planned) {
        let sources = planned.bound.scope.sources();
        if sources.iter().all(|it| it.is_materialized_view())
            || self.database.was_copy.get() == Some(&false)
        {
            return;
        }
        match self.namesakes(planned).await {
            Ok(topics) => self.warn_of_hidden_among(planned, &topics),
            // The statement is valid without this list.
            Err(error) => tracing::debug!(%error, "cannot list the tables of a database"),
        }
    }

    /// Returns at least those tables of the copy that have the name of a statement's relation.
    async fn namesakes(&self, planned: &Planned) -> Result<Vec<ReadableTopic>> {
        let relations = planned.bound.relations.iter();
        let names: BTreeSet<String> = relations.map(sql::local_name).collect();
        let is_named = |table: &CopiedTable| names.contains(&table.local_name());
        let was_copy = &self.database.was_copy;
        match self.named_tables(&planned.snapshot, None, &is_named).await? {
            Named::Topics(topics) => {
                was_copy.get_or_init(|| true);
                Ok(topics)
            }
            Named::NotACopy => {
                was_copy.get_or_init(|| false);
                Ok(Vec::new())
            }
            Named::Unknown => {
                let topics = self.topics_in_database(&planned.snapshot, None).await?;
                was_copy.get_or_init(|| topics.iter().any(|it| !matches!(it.role, Role::Topic)));
                Ok(topics)
            }
        }
    }

    fn warn_of_hidden_among(&self, planned: &Planned, topics: &[ReadableTopic]) {
        for topic in topics {
            let Role::HiddenTable(table) = &topic.role else { continue };
            let name = table.local_name();
            if planned.bound.relations.iter().any(|it| sql::local_name(it) == name) {
                let message = format!(
                    "\"{name}\" is not the copy's table, because another relation or topic has \
                     that name; write \"{}\" for the copy's",
                    topic.name
                );
                self.notices.push(Severity::Warning, message);
            }
        }
    }

    /// Returns the undeclared topics that the user may read, each with its role. `path` is the
    /// parameter `search_path`.
    pub(super) async fn topics_in_database(
        &self,
        snapshot: &Snapshot,
        path: Option<&str>,
    ) -> Result<Vec<ReadableTopic>> {
        let mut topics = self.undeclared_topics(snapshot).await?;
        if let Some(pending) = &self.pending {
            topics.retain(|it| !pending.lock().draft.deletes(&it.name));
        }
        let database = self.database.name.as_str();
        if database == DATABASE
            || topics.iter().all(|it| CopiedTable::of(database, &it.name).is_none())
        {
            return Ok(topics);
        }
        let copies = self.copies(Some(database)).await;
        if !copies.may_have(database) {
            return Ok(topics);
        }
        let tables: Vec<_> =
            topics.iter().filter_map(|it| copies.table_of(database, &it.name)).collect();
        let path = search_path(path, &tables.iter().map(|it| it.schema.as_str()).collect());
        self.assign_roles(snapshot, &copies, &path, &mut topics).await?;
        Ok(topics)
    }

    /// Gives topics their roles in the session's database, which is one of the copies.
    pub(super) async fn assign_roles(
        &self,
        snapshot: &Snapshot,
        copies: &Copies,
        path: &[&str],
        topics: &mut [ReadableTopic],
    ) -> Result<()> {
        let database = self.database.name.as_str();
        let names: BTreeSet<String> = topics.iter().map(|it| it.name.to_string()).collect();
        let tables: Vec<_> = names.iter().filter_map(|it| copies.table_of(database, it)).collect();
        let catalog = &snapshot.catalog;
        let has_namesake = |it: &CopiedTable| {
            catalog.has_relation(&it.name) || catalog.has_relation(&it.local_name())
        };
        // The permissions on all declared relations are rarely needed.
        let mut visible = None;
        if tables.iter().any(has_namesake) {
            visible = Some(self.user.visible(catalog).await?);
        }
        let is_taken = |name: &str| {
            names.contains(name) || visible.as_ref().is_some_and(|it| it.has_relation(name))
        };
        let local_names: BTreeSet<_> = tables.iter().map(CopiedTable::local_name).collect();
        for topic in topics {
            topic.role = match copies.table_of(database, &topic.name) {
                Some(table) if is_taken(&table.local_name()) => Role::HiddenTable(table),
                Some(mut table) => {
                    let has_table = |schema: &&&str| {
                        names.contains(&format!("{database}.{schema}.{}", table.name))
                    };
                    let is_first = path.iter().find(has_table) == Some(&table.schema.as_str());
                    table.is_on_search_path = is_first
                        && !is_taken(&table.name)
                        && !sql_system::is_catalog(None, &table.name);
                    Role::Table(table)
                }
                None if local_names.contains(topic.name.as_str()) => Role::Topic,
                None => Role::Outside,
            };
        }
        Ok(())
    }

    /// Returns the other databases: the copies of which the user may read a table, and from one of
    /// them also the default database.
    pub(super) async fn other_databases(&self, topics: &[ReadableTopic]) -> Vec<String> {
        if topics.iter().all(|it| it.name.matches('.').count() < 2) {
            return Vec::new();
        }
        let copies = self.copies(None).await;
        let is_readable =
            |copy: &&String| topics.iter().any(|it| copies.table_of(copy, &it.name).is_some());
        let mut names: BTreeSet<String> =
            copies.names.iter().filter(is_readable).cloned().collect();
        if names.contains(&self.database.name) {
            names.insert(DATABASE.to_owned());
        }
        names.remove(&self.database.name);
        names.into_iter().collect()
    }

    /// Lists the copies of the server's tenant, unless a recent list has the `wanted` one. A user
    /// needs no permission on connectors, and learns only of copies whose topics it may read.
    async fn copies(&self, wanted: Option<&str>) -> Arc<Copies> {
        let server = &self.server;
        let now = server.env.now();
        let known = server.own.copies.0.lock().clone();
        if let Some((at, copies)) = known
            && now < at + COPIES_AGE_MAX
            && wanted.is_some_and(|name| copies.may_have(name))
        {
            return copies;
        }
        let copies = Arc::new(match job_status::list(&Admin::new(&server.own.cluster)).await {
            Ok(list) => {
                let sources = list.jobs.iter().filter(|job| job.kind == "source");
                let names = sources.filter_map(|job| job.name.strip_suffix(SOURCE_SUFFIX));
                let is_silent = |reason: &job_status::NoReport| {
                    hides_jobs(reason) || matches!(reason, job_status::NoReport::Starting)
                };
                Copies {
                    names: names.map(str::to_owned).collect(),
                    is_partial: list.unknown.iter().any(|it| is_silent(&it.1)),
                }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot list the database copies");
                Copies { is_partial: true, ..Copies::default() }
            }
        });
        *server.own.copies.0.lock() = Some((server.env.now(), Arc::clone(&copies)));
        copies
    }
}
