//! Where a query takes the rows of one input from.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sql::ResultRow;
use sql::standard::QueryInput;
use sql::table::Shape;
use sql_scalar::{Error, code};
use sql_types::Value;

use crate::error::Result;
use crate::queries::{Bound, Pull, Subject};
use crate::session::Session;
use crate::tables::{Change, TableRows};

const BATCH_ROWS: usize = 1_024;
/// How often a read that waits for a store looks whether a replacement has closed it.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) enum Origin {
    Store(Box<StoreRows>),
    /// From the store of a table.
    Table(Box<TableRows>),
    /// Without a bound, it is read to its last stable offsets.
    Topic(Option<Bound>),
}

/// The rows of a view in a snapshot of its store, with the changes up to a later epoch.
pub(crate) struct StoreRows {
    query_id: String,
    pull: Pull,
    /// The chunk whose reading has fixed the snapshot.
    first: Option<Vec<ResultRow>>,
    shape: Arc<Shape>,
    /// By [`Shape::identity`].
    changes: BTreeMap<Vec<u8>, Option<Vec<Value>>>,
}

/// Reads the next rows from the store of a view. Returns `None` if a replacement has closed it.
pub(crate) async fn unless_closed(
    session: &Session,
    query_id: &str,
    pull: &mut Pull,
) -> Option<Result<Option<Vec<ResultRow>>>> {
    let server = &session.server;
    let closed = async {
        while server.has_store(query_id) {
            server.env.sleep(CHECK_INTERVAL).await;
        }
    };
    let rows = tokio::select! {
        biased;
        rows = Box::pin(pull.next(session)) => rows,
        () = closed => return None,
    };
    (rows.is_ok() || server.has_store(query_id)).then_some(rows)
}

impl StoreRows {
    /// Returns `None` if the input has no store.
    pub(super) async fn open(session: &Session, input: &QueryInput) -> Result<Option<Box<Self>>> {
        let server = &session.server;
        let Some(plan) = input.pull.as_ref().filter(|it| server.has_store(&it.query_id)) else {
            return Ok(None);
        };
        let keys = input.keys.as_deref().filter(|_| plan.keys.is_some());
        let subject = Subject::view(keys, plan.index());
        let mut pull = Pull::new(&server.commands.snapshot(), subject, plan.clone());
        let Some(first) = unless_closed(session, &plan.query_id, &mut pull).await else {
            return Ok(None);
        };
        let shape = Shape::of(&input.source);
        Ok(Some(Box::new(Self {
            query_id: plan.query_id.clone(),
            pull,
            first: first?,
            shape,
            changes: BTreeMap::new(),
        })))
    }

    /// That of the snapshot. `None` if the view has no epochs, or no key is asked for.
    pub(super) fn epoch(&self) -> Option<i64> {
        self.pull.epoch
    }

    pub(super) fn apply(&mut self, changes: Vec<Change>) {
        self.changes.extend(changes.into_iter().map(|it| (it.identity, it.row)));
    }

    /// Returns `None` at the end. A batch may be empty.
    pub(crate) async fn next(&mut self, session: &Session) -> Result<Option<Vec<Vec<Value>>>> {
        let stored = match self.first.take() {
            None => unless_closed(session, &self.query_id, &mut self.pull).await.ok_or_else(
                || {
                    Error::new(
                        code::SERIALIZATION_FAILURE,
                        "the view was replaced or dropped during the scan",
                    )
                },
            )??,
            first => first,
        };
        let Some(stored) = stored else {
            let changed = std::iter::from_fn(|| self.changes.pop_first()).filter_map(|it| it.1);
            let rows: Vec<_> = changed.take(BATCH_ROWS).collect();
            return Ok((!rows.is_empty()).then_some(rows));
        };
        let mut rows: Vec<_> = stored.into_iter().map(|row| row.values).collect();
        if !self.changes.is_empty() {
            rows.retain(|row| {
                let key = self.shape.key.iter().flatten().filter_map(|at| row.get(*at));
                !self.changes.contains_key(&self.shape.identity(key))
            });
        }
        Ok(Some(rows))
    }
}
