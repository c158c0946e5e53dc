//! Delays changes while the audit topic is behind, so that none goes unrecorded.

use std::time::Duration;

use net::{Call, Reply};
use security::{Operation, Resource};
use wire::ApiKey;

use crate::actions;
use crate::audit_events::AuditLog;
use crate::context::RequestContext;

/// Nodes and administrators go on after this time, since it can take a change to repair the topic.
const REPAIR_DELAY_MAX: Duration = Duration::from_secs(5);

/// A request that has to wait for the audit topic.
#[derive(Debug)]
pub struct AuditDelay {
    log: AuditLog,
    may_repair: bool,
}

impl AuditDelay {
    /// `None` if the request can be served now.
    pub fn of(log: &AuditLog, api: ApiKey, sender: &RequestContext) -> Option<Self> {
        // Applications send these in their normal work.
        let is_traffic =
            matches!(api, ApiKey::OffsetCommit | ApiKey::LeaveGroup | ApiKey::WriteTxnMarkers);
        (actions::is_described(api) && !is_traffic && log.is_behind()).then(|| Self {
            log: log.clone(),
            may_repair: sender.may_unlogged(Operation::ClusterAction, Resource::Cluster),
        })
    }

    /// Calls `serve` when the topic has caught up. If that takes too long, it closes the connection.
    pub fn before(self, serve: impl FnOnce() -> Call + Send + 'static) -> Call {
        Call::exclusive(async move {
            let limit = if self.may_repair { REPAIR_DELAY_MAX } else { AuditLog::DELAY_MAX };
            if !self.log.catch_up(limit).await && !self.may_repair {
                return Reply::close(AuditLog::BEHIND);
            }
            let waiting = match serve() {
                Call::Ready(reply) => return reply,
                Call::Pending(it) | Call::Exclusive(it) | Call::Unordered(it) => it,
            };
            waiting.await
        })
    }
}
