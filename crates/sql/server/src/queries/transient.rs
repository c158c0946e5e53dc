//! The queries that read topics for a client: their number, their IDs, and closing them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use budget::Account;
use parking_lot::Mutex;
use serde_json::json;
use sql::ResultColumn;
use tokio::sync::Notify;

use crate::error::{ApiError, Code, Result};
use crate::http::CLOSE_LOCAL_PATH;
use crate::server::Server;
use crate::user::User;

pub(crate) const PREFIX: &str = "transient_";
pub(super) const SCALABLE_PREFIX: &str = "SCALABLE_PUSH_QUERY_";

pub(crate) fn is_transient_id(id: &str) -> bool {
    let starts_with =
        |prefix: &str| id.get(..prefix.len()).is_some_and(|it| it.eq_ignore_ascii_case(prefix));
    starts_with(PREFIX) || starts_with(SCALABLE_PREFIX)
}

pub(crate) struct Transient {
    pub(crate) id: String,
    pub(crate) statement: String,
    pub(crate) columns: Vec<ResultColumn>,
    pub(crate) sources: Vec<String>,
    pub(crate) account: Account,
    pub(super) user: Option<String>,
    pub(super) closed: Notify,
}

pub(crate) struct Transients {
    count_max: u32,
    /// By ID in upper case, since statements fold names.
    open: Mutex<BTreeMap<String, Arc<Transient>>>,
}

/// A query is listed until this is dropped.
pub(crate) struct Registration {
    pub(super) query: Arc<Transient>,
    all: Arc<Transients>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.all.open.lock().remove(&self.query.id.to_uppercase());
    }
}

impl Transients {
    pub(super) fn new(count_max: u32) -> Arc<Self> {
        Arc::new(Self { count_max, open: Mutex::default() })
    }

    /// For a query that reads only views, or rows by key. It does not count.
    pub(crate) fn unlisted(self: &Arc<Self>, query: Transient) -> Registration {
        Registration { query: Arc::new(query), all: Arc::clone(self) }
    }

    pub(crate) fn register(self: &Arc<Self>, query: Transient) -> Result<Registration> {
        let mut open = self.open.lock();
        if open.len() >= self.count_max as usize {
            let message = format!(
                "Not executing statement(s) as it would cause the number of active, push queries to \
                 exceed the configured limit. Terminate existing PUSH queries, or increase the \
                 'ksql.max.push.queries' setting. Configured limit: {}.",
                self.count_max
            );
            return Err(ApiError::new(Code::TooManyPushQueries, message));
        }
        let query = Arc::new(query);
        open.insert(query.id.to_uppercase(), Arc::clone(&query));
        Ok(Registration { query, all: Arc::clone(self) })
    }

    pub(crate) fn count(&self) -> usize {
        self.open.lock().len()
    }

    pub(crate) fn of(&self, user: &User) -> Vec<Arc<Transient>> {
        self.open
            .lock()
            .values()
            .filter(|query| query.user.as_deref() == user.name())
            .cloned()
            .collect()
    }

    pub(crate) fn close_all_of(&self, user: &User) {
        self.of(user).iter().for_each(|query| query.closed.notify_one());
    }

    pub(super) fn close_all(&self) {
        self.open.lock().values().for_each(|query| query.closed.notify_one());
    }
}

impl Server {
    /// Ends a push query, which may run on another server if `anywhere`.
    pub(crate) async fn close_query(&self, user: &User, id: &str, anywhere: bool) -> Result<()> {
        let query = self.queries.transient.open.lock().get(&id.to_uppercase()).cloned();
        if let Some(query) = query {
            if query.user.as_deref() != user.name() {
                user.require_administrator("Closing another user's query").await?;
            }
            query.closed.notify_one();
            return Ok(());
        }
        let others = if anywhere { self.other_servers().await } else { BTreeSet::new() };
        for address in others {
            let body = json!({"queryId": id}).to_string().into();
            let closed =
                self.peers.post::<serde_json::Value>((&address, CLOSE_LOCAL_PATH), user, body);
            if closed.await.is_ok() {
                return Ok(());
            }
        }
        Err(ApiError::request(format!("No query with id {id}")))
    }
}
