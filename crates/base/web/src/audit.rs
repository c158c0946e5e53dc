//! How a service reports its users' actions to the audit log, and their effects to the change history.
//!
//! A listener runs each request or connection in a [`Trail::scope`], which knows the client. Code in
//! that task names the user with [`identify`], and an action with [`begin`], [`detail`] and
//! [`finish`]. Outside a scope, these functions do nothing; a spawned task has to [`inherit`] one.

use std::cell::RefCell;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use change_history::Change;
use serde_json::{Map, Value};

use crate::Response;

tokio::task_local! {
    static SCOPE: RefCell<Scope>;
}

/// What a user asked for. It must contain no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    pub name: &'static str,
    /// A type and a name, such as `Subject:orders-value`.
    pub resource: String,
    pub details: Map<String, Value>,
    pub outcome: Outcome,
}

/// The result of an action. An error is a code and not a message, which could quote a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Success,
    Denied(String),
    Failure(String),
    /// There was no response, so the action may have taken effect.
    Unknown,
}

impl Outcome {
    /// The outcome that an HTTP status or an AMQP reply code stands for.
    pub fn of_status(status: u16) -> Self {
        match status {
            ..300 => Self::Success,
            401 | 403 => Self::Denied(status.to_string()),
            _ => Self::Failure(status.to_string()),
        }
    }
}

/// An authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub name: String,
    /// Such as `local` or `token`; `None` if the brokers do not tell.
    pub source: Option<String>,
}

type Record = dyn Fn(IpAddr, Option<&User>, Action) + Send + Sync;
type Store = dyn Fn(IpAddr, Option<&User>, Vec<Change>) -> Stored + Send + Sync;

/// Completes when changes are in the history, or after a short time. Dropping it loses nothing.
pub type Stored = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Receives the actions of one service. The default discards them.
#[derive(Clone, Default)]
pub struct Trail(Option<Arc<Record>>, Option<Arc<Store>>);

impl Trail {
    pub fn new(record: impl Fn(IpAddr, Option<&User>, Action) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(record)), None)
    }

    /// Also passes on the changes that a [`ChangeRecorder`] gets.
    #[must_use]
    pub fn with_history(
        self,
        store: impl Fn(IpAddr, Option<&User>, Vec<Change>) -> Stored + Send + Sync + 'static,
    ) -> Self {
        Self(self.0, Some(Arc::new(store)))
    }

    /// Runs a request or a connection of the client at `host`.
    pub fn scope<F: Future>(
        &self,
        host: IpAddr,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        SCOPE.scope(RefCell::new(Scope { trail: self.clone(), host, user: None, open: None }), work)
    }
}

struct Scope {
    trail: Trail,
    host: IpAddr,
    user: Option<User>,
    open: Option<Action>,
}

impl Scope {
    fn finish(&mut self, outcome: Outcome) {
        if let (Some(action), Some(record)) = (self.open.take(), &self.trail.0) {
            record(self.host, self.user.as_ref(), Action { outcome, ..action });
        }
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        self.finish(Outcome::Unknown);
    }
}

fn in_scope<T>(work: impl FnOnce(&mut Scope) -> T) -> Option<T> {
    SCOPE.try_with(|scope| work(&mut scope.borrow_mut())).ok()
}

/// Keeps the current scope for a response that another task makes.
pub fn inherit<F: Future<Output = Response>>(answering: F) -> impl Future<Output = Response> {
    carry(async move {
        let response = answering.await;
        finish(Outcome::of_status(response.status));
        response
    })
}

/// Keeps the current scope for work that outlasts its request, such as an upgraded connection.
pub fn carry<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let scope = in_scope(|it| Scope {
        trail: it.trail.clone(),
        host: it.host,
        user: it.user.clone(),
        open: None,
    });
    async move {
        match scope {
            Some(scope) => SCOPE.scope(RefCell::new(scope), work).await,
            None => work.await,
        }
    }
}

/// Names the client's user. The first call counts: later logins are made on that user's behalf.
pub fn identify(name: &str, source: Option<&str>) {
    let user = || User { name: name.to_owned(), source: source.map(str::to_owned) };
    in_scope(|scope| _ = scope.user.get_or_insert_with(user));
}

/// Returns the user that [`identify`] named.
pub fn user() -> Option<User> {
    in_scope(|scope| scope.user.clone())?
}

/// Adds a client's changes to the history, from any task.
pub struct ChangeRecorder {
    store: Arc<Store>,
    host: IpAddr,
    user: Option<User>,
}

impl ChangeRecorder {
    /// That of the current scope's client, if the node keeps a history.
    pub fn current() -> Option<Self> {
        in_scope(|it| {
            Some(Self { store: it.trail.1.clone()?, host: it.host, user: it.user.clone() })
        })?
    }

    pub fn record(&self, changes: Vec<Change>) -> Stored {
        (self.store)(self.host, self.user.as_ref(), changes)
    }
}

/// Begins an action, before it is authorized. An HTTP listener finishes it with the response's status.
pub fn begin(name: &'static str, resource: String) {
    in_scope(|scope| {
        scope.finish(Outcome::Unknown);
        scope.open =
            Some(Action { name, resource, details: Map::new(), outcome: Outcome::Unknown });
    });
}

/// Adds to the action that has begun, if there is one.
pub fn detail(name: &str, value: impl Into<Value>) {
    in_scope(|scope| scope.open.as_mut()?.details.insert(name.to_owned(), value.into()));
}

/// Records the action that has begun, if there is one.
pub fn finish(outcome: Outcome) {
    in_scope(|scope| scope.finish(outcome));
}
