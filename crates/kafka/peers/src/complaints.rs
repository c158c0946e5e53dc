//! Logs errors that retries cannot fix, so that a rejected node does not wait forever in silence.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::Error;
use env::{Env, Instant};
use parking_lot::Mutex;
use wire::{ErrorCode, Response};

use crate::pool::Address;

/// The minimum interval between warnings about one node.
const PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Complaints(Mutex<BTreeMap<Address, Instant>>);

impl Complaints {
    /// Logs a connection failure that requires a configuration change on either side.
    pub(crate) fn of_connection(&self, env: &Env, to: &Address, error: &Error) {
        if error.needs_change() && self.is_due(env, to) {
            tracing::warn!(
                "cannot connect to the node at {to}, and retrying will not help until the \
                 configuration is fixed: {error}"
            );
        }
    }

    /// Logs a CLUSTER_AUTHORIZATION_FAILED response from a controller.
    pub(crate) fn of_answer(&self, env: &Env, to: &Address, answer: &Response) {
        let code = match answer {
            Response::Fetch(answer) => answer.error_code,
            Response::FetchSnapshot(answer) => answer.error_code,
            Response::Vote(answer) => answer.error_code,
            Response::BeginQuorumEpoch(answer) => answer.error_code,
            Response::BrokerRegistration(answer) => answer.error_code,
            Response::BrokerHeartbeat(answer) => answer.error_code,
            Response::ControllerRegistration(answer) => answer.error_code,
            Response::Envelope(answer) => answer.error_code,
            _ => return,
        };
        if code == ErrorCode::ClusterAuthorizationFailed.code() && self.is_due(env, to) {
            tracing::warn!(
                "the controller at {to} denied this node access to the cluster: add the node's \
                 principal to super.users on every controller (their audit log shows it; on a \
                 PLAINTEXT listener it is User:ANONYMOUS), or grant it ClusterAction on the \
                 cluster with kafka-acls"
            );
        }
    }

    fn is_due(&self, env: &Env, to: &Address) -> bool {
        let mut last = self.0.lock();
        let now = env.now();
        last.retain(|_, at| now < *at + PAUSE);
        if last.contains_key(to) {
            return false;
        }
        last.insert(to.clone(), now);
        true
    }
}
