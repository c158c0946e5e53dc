//! Writes to tables, and reads of their rows by key.
//!
//! A table is its topic. A statement takes the topic's transactional ID, reads, decides, and commits
//! one transaction. The commit fails if another server took the ID meanwhile, and then the statement
//! starts over, so the statements on one table are serializable.
//! In a transaction block, its records are `pending` until the block's `commit`.
//!
//! The indexes and producers are shared, so they use the server's connections. Each entry point
//! first asks the brokers what the user may do with the topic.

mod audit;
mod changes;
mod commit;
mod difference;
mod index;
mod indexes;
mod log;
mod pending;
mod statement;
mod tail;
mod writer;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use client_core::{BoxFuture, Cluster};
use security::Operation;
use sql::standard::Scope;
use sql::table::Shape;
use sql::{InputRecord, PersistentQuery, Source};
use sql_binder::{CopyFrom, Statement};
use sql_scalar::Env;
use sql_types::Value;
use tokio::sync::oneshot;

use self::indexes::{Indexes, Lookup};
pub(crate) use self::pending::Pending;
use self::statement::{Action, Write};
pub(crate) use self::tail::{Change, tail};
use self::writer::Writers;
use crate::error::{ApiError, Result};
use crate::server::Server;
use crate::session::Session;

type Row = Vec<Value>;

/// Below the brokers' default limit. Of a commit that runs its definitions first, a topic would reject a
/// record only after those.
const LATE_RECORD_BYTES_MAX: usize = 1_000_000;

#[derive(Default)]
pub(crate) struct Tables {
    cluster: OnceLock<Cluster>,
    indexes: Indexes,
    writers: Writers,
    pub(crate) serials: crate::standard::Serials,
}

#[derive(Default)]
pub(crate) struct Written {
    pub(crate) count: u64,
    /// Of `RETURNING`.
    pub(crate) rows: Vec<Row>,
    pub(crate) topics: Vec<String>,
}

/// Runs INSERT, UPDATE, DELETE or TRUNCATE. Returns once `read_committed` consumers see the records.
pub(crate) async fn write(
    session: &Session,
    scope: &Scope,
    statement: Statement,
    env: &Env,
) -> Result<Written> {
    let actions = match statement {
        Statement::Insert(insert) => vec![Action::Insert(insert)],
        Statement::Update(update) => vec![Action::Update(update)],
        Statement::Delete(delete) => vec![Action::Delete(delete)],
        Statement::Truncate(tables) => tables.into_iter().map(Action::Truncate).collect(),
        _ => return Err(ApiError::server("The statement writes no rows")),
    };
    run(session, scope, actions, env).await
}

/// Inserts the lines of `COPY FROM`, whose fields have their columns' types.
pub(crate) async fn copy(
    session: &Session,
    scope: &Scope,
    copy: CopyFrom,
    lines: Vec<Row>,
    env: &Env,
) -> Result<Written> {
    run(session, scope, vec![Action::Copy(copy, lines)], env).await
}

async fn run(session: &Session, scope: &Scope, actions: Vec<Action>, env: &Env) -> Result<Written> {
    let mut writes = Vec::new();
    for action in actions {
        writes.push(Box::pin(Write::prepare(session, scope, action, env)).await?);
    }
    if let Some(pending) = &session.pending {
        let mut written = Written::default();
        for write in writes {
            // They are added here, so a cancelled statement cannot add them after a rollback.
            let staging = Box::pin(async move { write.stage().await });
            let (staged, effect) = on_workers(&session.server, staging).await?;
            pending.lock().add(staged);
            (written.count, written.rows) = (effect.count, effect.returned);
        }
        return Ok(written);
    }
    let work = async move {
        let mut written = Written::default();
        for write in writes {
            (written.count, written.rows) = write.run().await?;
            written.topics.push(write.topic().to_owned());
        }
        Ok(written)
    };
    on_workers(&session.server, Box::pin(work)).await
}

/// Writes the records of a transaction block, all or none.
pub(crate) async fn commit(session: &Session, pending: Pending) -> Result<()> {
    if pending.tables.is_empty() {
        return Ok(());
    }
    for topic in pending.tables.keys() {
        session.user.require(Operation::Write, topic).await?;
        session.writes.lock().note(topic);
    }
    let server = Arc::clone(&session.server);
    on_workers(&session.server, Box::pin(async move { commit::run(&server, &pending).await })).await
}

/// Fails if the commit of these records would, as far as that shows without the tables' locks.
pub(crate) async fn check_unchanged(session: &Session, pending: &Pending) -> Result<()> {
    let is_large = |table: &pending::Table| {
        let mut last = table.keys.values().filter_map(|it| it.records.last());
        last.any(|record| index::size(&[], record) > LATE_RECORD_BYTES_MAX)
    };
    if pending.tables.values().any(is_large) {
        let message = "a row of this size cannot be committed together with a table's definition";
        return Err(crate::standard::uncommitted(message.to_owned()));
    }
    for table in pending.tables.values().filter(|it| it.topic_id.is_some()) {
        session.user.require(Operation::Write, &table.source.topic).await?;
        let lookup = Lookup::new(&session.server, &table.source).await?;
        let table = table.clone();
        let checking = async move { commit::validate(&table, &lookup).await };
        on_workers(&session.server, Box::pin(checking)).await?;
    }
    Ok(())
}

/// As [`commit`], after the transaction's definitions. `created` has its new tables, by the topics
/// that it has planned for them.
pub(crate) async fn commit_to_created(
    session: &Session,
    mut pending: Pending,
    created: &BTreeMap<String, Arc<Source>>,
) -> Result<()> {
    for (topic, mut table) in std::mem::take(&mut pending.tables) {
        if table.topic_id.is_none() {
            table.source = Arc::clone(created.get(&topic).ok_or_else(commit::conflict)?);
            let log = log::Log::new(&session.server, &table.source.topic).await?;
            let describing = async move { Ok(log.describe().await?.0) };
            table.topic_id = Some(on_workers(&session.server, Box::pin(describing)).await?);
        }
        pending.tables.insert(table.source.topic.clone(), table);
    }
    commit(session, pending).await
}

/// Gives a view's topic the rows of the query that replaces it.
pub(crate) async fn write_difference(
    server: &Arc<Server>,
    query: &Arc<PersistentQuery>,
) -> Result<()> {
    let (own, query) = (Arc::clone(server), Arc::clone(query));
    on_workers(server, Box::pin(async move { difference::write(&own, &query).await })).await
}

/// Makes sure that the topics of a materialized view agree, before it runs.
pub(crate) async fn audit(server: &Arc<Server>, query: &Arc<PersistentQuery>) -> Result<()> {
    if query.exchange_depth().is_none() {
        return Ok(());
    }
    let (own, query) = (Arc::clone(server), Arc::clone(query));
    on_workers(server, Box::pin(async move { audit::run(&own, &query).await })).await
}

/// Returns the newest records of these keys, or of all, with their memory, which is at most
/// `room`. `None` tells the caller to scan the topic.
pub(crate) async fn lookup(
    session: &Session,
    source: &Arc<Source>,
    keys: Option<&[Row]>,
    room: usize,
) -> Result<Option<(Vec<InputRecord>, usize)>> {
    let shape = Shape::of(source);
    // A scan of any large topic should not evict the indexes of the tables that are written.
    if shape.key.is_none() || (keys.is_none() && source.read_only) {
        return Ok(None);
    }
    session.user.require(Operation::Read, &source.topic).await?;
    let keys: Option<Vec<_>> =
        keys.map(|keys| keys.iter().map(|key| shape.identity(key)).collect());
    let lookup = Lookup::new(&session.server, source).await?;
    let notices = Arc::clone(&session.notices);
    on_workers(
        &session.server,
        Box::pin(async move { lookup.records(keys.as_deref(), room, &notices).await }),
    )
    .await
}

/// Runs `work` on the queries' threads, where a decoder may wait for a schema, until this is dropped.
pub(crate) async fn on_workers<T: Send + 'static>(
    server: &Server,
    work: BoxFuture<'static, Result<T>>,
) -> Result<T> {
    let (mut sender, result) = oneshot::channel();
    drop(server.workers().await?.env.spawn("sql table", async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            done = work => drop(sender.send(done)),
        }
    }));
    result.await.map_err(|_| ApiError::server("The statement was interrupted"))?
}

/// The changelog topic of the view whose query has this group.
pub(crate) fn view_changelog(group: &str) -> String {
    format!("{group}-View-changelog")
}
