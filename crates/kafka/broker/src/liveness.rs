//! Liveness probes: an ApiVersions request, which fails with a connection error on a dead broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use peers::Purpose;
use wire::messages::ApiVersionsRequest;
use wire::{ErrorCode, Request, Response, Str};

use crate::other_brokers::{RemoteRequest, Waiting};
use crate::state::Broker;

/// A broker whose probe times out counts as alive: only its session timeout can declare it dead.
const ANSWER_MAX: Duration = Duration::from_millis(20);

pub(crate) struct Probe;

#[derive(Debug, Default)]
pub(crate) struct Probes {
    waiting: Waiting<Probe>,
    /// For brokers whose last probe failed: the broker epoch, and the time of its first failure.
    failing: Mutex<BTreeMap<i32, (i64, Instant)>>,
}

impl Probes {
    fn failing(&self) -> MutexGuard<'_, BTreeMap<i32, (i64, Instant)>> {
        self.failing.lock()
    }

    /// Records a failure, and returns the time of the first consecutive one in this broker epoch.
    fn failed(&self, node_id: i32, broker_epoch: i64, now: Instant) -> Instant {
        let mut failing = self.failing();
        let first = failing.entry(node_id).or_insert((broker_epoch, now));
        if first.0 != broker_epoch {
            *first = (broker_epoch, now);
        }
        first.1
    }
}

impl RemoteRequest for Probe {
    type Answer = ();

    const PURPOSE: Purpose = Purpose::Liveness;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.probes.waiting
    }

    fn fits(&self, _: &[Self]) -> bool {
        true
    }

    fn request(_: &[Self]) -> Request {
        ApiVersionsRequest {
            client_software_name: Str::from_static("ottla"),
            client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        }
        .into()
    }

    fn answers(questions: &[Self], _: Response) -> Vec<Option<()>> {
        vec![Some(()); questions.len()]
    }
}

impl Broker {
    /// Probes brokers concurrently, and returns the dead ones. Omits a broker whose probes were
    /// failing before `since`: no failover followed, so only the network path to it is broken.
    pub(crate) async fn probe(
        self: &Arc<Self>,
        image: &Image,
        brokers: BTreeSet<i32>,
        since: Instant,
    ) -> Vec<i32> {
        let registered = brokers.into_iter().filter_map(|id| image.cluster.broker(id));
        let asked: Vec<_> = registered.map(|it| (it, self.ask_broker(it.id, Probe))).collect();
        let (probes, deadline) = (&self.remote_requests.probes, self.env.now() + ANSWER_MAX);
        let mut dead = Vec::new();
        for (broker, answer) in asked {
            let confirmed = async {
                match answer.await {
                    // A live broker may have just closed an idle connection.
                    Err(ErrorCode::NetworkException) => self.ask_broker(broker.id, Probe).await,
                    answer => answer,
                }
            };
            let answer = tokio::select! {
                biased;
                answer = confirmed => answer,
                () = self.env.sleep_until(deadline) => continue,
            };
            if answer != Err(ErrorCode::NetworkException) {
                probes.failing().remove(&broker.id);
            } else if probes.failed(broker.id, broker.epoch, self.env.now()) >= since {
                dead.push(broker.id);
            }
        }
        dead
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_count_from_the_first_one_of_a_broker_epoch() {
        let (probes, start) = (Probes::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(probes.failed(1, 7, at(0)), at(0));
        assert_eq!(probes.failed(1, 7, at(5)), at(0));
        assert_eq!(probes.failed(2, 8, at(6)), at(6));
        assert_eq!(probes.failed(1, 9, at(7)), at(7));
    }
}
