//! Keeps a persistent query within its author's permissions after the statement.
//!
//! The query runs as the server, since the author's password is stored nowhere. So the server asks
//! its host what the ACLs say of the author, and stops the query while they deny it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::BoxFuture;
use parking_lot::Mutex;
use security::Operation;
use sql::PersistentQuery;

use crate::commands::Origin;
use crate::queries::written_topics;
use crate::server::Server;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Tells whether the ACLs deny the user of a name an operation on a topic, or why they cannot be read.
pub type IsDenied = Arc<
    dyn Fn(String, Operation, String) -> BoxFuture<'static, Result<bool, String>> + Send + Sync,
>;

/// What the ACLs last said of one query. While they cannot be read, that holds.
#[derive(Default)]
pub(crate) struct AuthorCheck {
    denial: Mutex<Option<String>>,
    has_warned: AtomicBool,
}

/// Returns the denial, if there is one.
async fn ask(
    is_denied: &IsDenied,
    user: &str,
    query: &PersistentQuery,
) -> Result<Option<String>, String> {
    let mut uses: Vec<_> = query.sources.iter().map(|it| (Operation::Read, &it.topic)).collect();
    uses.extend(written_topics(query).map(|topic| (Operation::Write, topic)));
    for (operation, topic) in uses {
        if is_denied(user.to_owned(), operation, topic.clone()).await? {
            return Ok(Some(format!(
                "Authorization denied to {operation:?} on topic(s): [{topic}] for {user}, the query's \
                 author"
            )));
        }
    }
    Ok(None)
}

impl AuthorCheck {
    pub(crate) async fn check(
        &self,
        server: &Server,
        query: &PersistentQuery,
        origin: &Origin,
    ) -> Result<(), String> {
        let (Some(is_denied), Some(user)) = (&server.is_denied, &origin.user) else {
            return Ok(());
        };
        let answer = ask(is_denied, user, query).await;
        let has_warned = self.has_warned.swap(answer.is_err(), Ordering::Relaxed);
        match answer {
            Ok(denial) => *self.denial.lock() = denial,
            Err(_) if has_warned => {}
            Err(error) => {
                tracing::warn!("cannot check the ACLs of the author of query {}: {error}", query.id)
            }
        }
        self.denial.lock().clone().map_or(Ok(()), Err)
    }

    /// Returns when the author has lost a permission that the query needs.
    pub(crate) async fn denied(
        &self,
        server: &Server,
        query: &PersistentQuery,
        origin: &Origin,
    ) -> String {
        while server.is_denied.is_some() && origin.user.is_some() {
            server.env.sleep(CHECK_INTERVAL).await;
            if let Err(denial) = self.check(server, query, origin).await {
                return denial;
            }
        }
        std::future::pending().await
    }
}
