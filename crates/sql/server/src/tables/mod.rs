//! Writes to tables, and reads of their stored rows.
//!
//! A table is its topic. A statement takes the topic's transactional ID, reads, decides, and commits
//! one transaction. The commit fails if another server took the ID meanwhile, and then the statement
//! starts over, so the statements on one table are serializable.
//! In a transaction block, its records are `pending` until the block's `commit`.
//!
//! The stores and producers are shared, so they use the server's connections. Each entry point
//! first asks the brokers what the user may do with the topic.

mod audit;
mod changes;
mod commit;
mod copied;
mod decision;
mod difference;
mod disk;
mod entry;
mod layer;
mod log;
mod lookup;
mod map;
mod outgoing;
mod pending;
mod rows;
mod send;
mod statement;
mod store;
mod tail;
mod takeover;
mod writer;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client_core::{BoxFuture, Cluster};
use security::Operation;
use sql::standard::Scope;
use sql::{PersistentQuery, Source, UpgradeCheck};
use sql_binder::{CopyFrom, Statement};
use sql_types::Value;
use tokio::sync::{OnceCell, oneshot};

pub(crate) use self::copied::{Copied, CopySender};
use self::lookup::Lookup;
use self::outgoing::Outgoing;
pub(crate) use self::pending::Pending;
pub(crate) use self::rows::{TableBatch, TableRows, open};
use self::statement::{Action, Write};
use self::store::Stores;
pub(crate) use self::tail::{Change, tail};
use self::writer::Writers;
use crate::error::{ApiError, Result};
use crate::server::Server;
use crate::session::Session;
use crate::standard::Call;

type Row = Vec<Value>;
/// A key as [`sql::table::Shape::identity`] gives it.
type Identity = Vec<u8>;

/// Below the brokers' default limit. Of a commit that runs its definitions first, a topic would reject a
/// record only after those.
const LATE_RECORD_BYTES_MAX: usize = 1_000_000;
const REOPEN_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(crate) struct Tables {
    of_statements: OnceLock<Cluster>,
    of_workers: OnceLock<Cluster>,
    stores: OnceCell<Arc<Stores>>,
    writers: Writers,
    /// Only in a node.
    are_nodes_upgraded: Option<UpgradeCheck>,
    pub(crate) serials: crate::standard::Serials,
}

impl Tables {
    pub(crate) fn new(are_nodes_upgraded: Option<UpgradeCheck>) -> Self {
        Self { are_nodes_upgraded, ..Self::default() }
    }

    async fn stores(&self, server: &Arc<Server>) -> Result<&Arc<Stores>> {
        self.stores.get_or_try_init(|| Box::pin(Stores::open(server))).await
    }
}

/// Opens the stores that an earlier process has left below these directories. Even if no statement uses
/// them, they must lose what is erased from their topics.
pub(crate) async fn reopen(server: &Arc<Server>, state_dirs: &[PathBuf]) {
    let files = server.env.files();
    let entries = state_dirs.iter().flat_map(|root| {
        files.read_dir(root).unwrap_or_default().into_iter().map(move |entry| root.join(entry.name))
    });
    let paths = Vec::from_iter(entries.map(|it| it.join(store::DIRECTORY)));
    if !paths.iter().any(|it| ottla_streams::LocalState::has_database(files, it)) {
        return;
    }
    while let Err(error) = server.tables.stores(server).await {
        tracing::warn!("cannot open the stores of tables yet: {error}");
        server.env.sleep(REOPEN_INTERVAL).await;
    }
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
    call: &Call,
    scope: &Scope,
    statement: Statement,
) -> Result<Written> {
    let actions = match statement {
        Statement::Insert(insert) => vec![Action::Insert(insert)],
        Statement::Update(update) => vec![Action::Update(update)],
        Statement::Delete(delete) => vec![Action::Delete(delete)],
        Statement::Truncate(tables) => tables.into_iter().map(Action::Truncate).collect(),
        _ => return Err(ApiError::server("The statement writes no rows")),
    };
    run(session, call, scope, actions, None).await
}

/// Inserts the lines of `COPY FROM`.
pub(crate) async fn copy(
    session: &Session,
    call: &Call,
    scope: &Scope,
    copy: CopyFrom,
    lines: Option<Copied>,
) -> Result<Written> {
    run(session, call, scope, vec![Action::Copy(copy)], lines).await
}

async fn run(
    session: &Session,
    call: &Call,
    scope: &Scope,
    actions: Vec<Action>,
    mut lines: Option<Copied>,
) -> Result<Written> {
    let mut writes = Vec::new();
    for action in actions {
        writes.push(Arc::new(Box::pin(Write::prepare(session, call, scope, action)).await?));
    }
    let mut written = Written::default();
    for write in writes {
        written.topics.extend(session.pending.is_none().then(|| write.lookup.topic.to_string()));
        (written.count, written.rows) = Box::pin(write.run(lines.take())).await?;
    }
    Ok(written)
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
    let tables = pending.tables.into_values().collect();
    Box::pin(commit::run(&session.server, tables, &commit::conflict())).await
}

/// Fails if the commit of these records would, as far as that shows without the tables' locks.
pub(crate) async fn check_unchanged(session: &Session, pending: &Pending) -> Result<()> {
    let tables = pending.tables.values().cloned().collect();
    let outgoing = Box::pin(Outgoing::survey(&session.server, tables)).await?;
    if outgoing.record_bytes_max > LATE_RECORD_BYTES_MAX {
        let message = "a row of this size cannot be committed together with a table's definition";
        return Err(crate::standard::uncommitted(message.to_owned()));
    }
    for table in pending.tables.values().filter(|it| it.topic_id.is_some()) {
        session.user.require(Operation::Write, &table.source.topic).await?;
        let lookup = Lookup::new(&session.server, &table.source).await?;
        let (_, check) = Box::pin(commit::compare(table, &lookup, &commit::conflict())).await?;
        if let Some(check) = check {
            let table = table.clone();
            on_workers(&session.server, Box::pin(async move { check.run_on_all(&table).await }))
                .await?;
        }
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
            let log = log::Log::of_statement(&session.server, &table.source.topic);
            table.topic_id = Some(log.layout().await?.id);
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
