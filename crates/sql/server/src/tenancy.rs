//! The SQL servers of a node's tenants, behind the listeners of the node's own.
//!
//! Such a server works inside its tenant as the service user, so the brokers isolate it. Only its
//! command topic is outside, where no user of the tenant can forge the author of a query.

use std::collections::HashMap;
use std::sync::Arc;

use client_core::{ClientConfig, Cluster};
use env::Env;
use parking_lot::Mutex;
use security::Operation;
use sql::PersistentQuery;

use crate::authors::IsDenied;
use crate::error::{ApiError, Code, Result};
use crate::server::Server;
use crate::user::{User, allows, topic_metadata};

/// Above this number of authors, their connections are dropped.
const AUTHORS_MAX: usize = 256;

/// The stored names that a tenant's server works with.
pub struct TenantNames {
    pub command_topic: String,
    pub service_user: String,
}

/// Asks the brokers as the author. Without an answer the query stops: otherwise a tenant at its
/// connection limit would keep permissions that it has lost.
pub(crate) fn is_denied(env: &Env, node: &ClientConfig) -> IsDenied {
    let (env, node) = (env.clone(), node.clone());
    let authors = Mutex::new(HashMap::new());
    Arc::new(move |user, operation, topic| {
        let mut authors = authors.lock();
        if authors.len() >= AUTHORS_MAX {
            authors.clear();
        }
        let connect = |user: &String| Cluster::new(&env, node.impersonating(user));
        let cluster = authors.entry(user).or_insert_with_key(connect).clone();
        Box::pin(async move {
            let request = topic_metadata(&topic);
            let response = cluster.retrying(|| cluster.call(&request)).await;
            let found = response.ok().and_then(|mut it| it.topics.pop());
            Ok(!found.is_some_and(|it| allows(it.topic_authorized_operations, operation)))
        })
    })
}

impl Server {
    /// Rejects a new query of a tenant whose author the brokers know only while it is logged in.
    pub(crate) async fn check_author(&self, user: &User, query: &PersistentQuery) -> Result<()> {
        let is_denied = self.is_denied.as_ref().filter(|_| self.is_of_tenant);
        let (Some(is_denied), Some(name)) = (is_denied, user.name()) else { return Ok(()) };
        for source in &query.sources {
            if is_denied(name.to_owned(), Operation::Read, source.topic.clone()).await != Ok(false)
            {
                let message = format!(
                    "The author of a persistent query must be a SCRAM or PLAIN user of the tenant \
                     who may read {}, and {name} is not",
                    source.topic
                );
                return Err(ApiError::new(Code::Forbidden, message));
            }
        }
        Ok(())
    }
}
