//! Has the queries without transactions commit and wait while a cut is taken.

use client_core::{BoxFuture, Cluster};
use serde::{Deserialize, Serialize};
use wire::extension::tag::BARRIER;

use crate::NoReport;
use crate::list::{ask, decode};

/// Raises or lifts a barrier. One that is not lifted expires after a few seconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Barrier {
    pub id: u64,
    pub is_raised: bool,
}

/// One broker's part of a query.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Waiting {
    pub group: String,
    /// How many input partitions wait; `None` if more will come, or the barrier has expired.
    pub partitions: Option<usize>,
}

impl Barrier {
    /// Returns the broker's queries, without waiting for them.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn send(
        self,
        cluster: &Cluster,
        broker: i32,
    ) -> BoxFuture<'_, Result<Vec<Waiting>, NoReport>> {
        Box::pin(async move {
            let body = serde_json::to_vec(&self)?;
            decode(&ask(cluster, broker, BARRIER, body).await?.unwrap_or_default())
        })
    }
}
