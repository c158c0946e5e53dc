//! Push subscriptions as jobs of the scheduler.

use std::sync::Arc;
use std::time::Duration;

use broker_reports::Report as _;
use client_core::{BoxFuture, Cluster};
use config::{PushUrl, ServerConfig};
use env::Env;
use jobs::{Definition, Endpoint, Halt, Host, Job, JobKind, JobState, JobStatus, Scheduler};
use metrics::Text;
use tls::Connector;
use tokio::sync::oneshot;

use crate::runner::{DRAIN_TIMEOUT, Runner};
use crate::status::{self, SharedStatus, Status};
use crate::subscription::{Subscription, URL};

/// What the subscriptions of a broker share.
pub struct Subscriptions {
    cluster: Cluster,
    tls: Connector,
    registry: Option<Arc<schema_client::Client>>,
}

impl Subscriptions {
    pub fn new(cluster: Cluster, truststore: &str) -> Self {
        // Targets never get the broker's own certificate, which would let a subscription act as it.
        let tls = Connector::new(tls::Settings::new(|name| {
            (name == "ssl.truststore.location").then(|| truststore.to_owned())
        }));
        Self { cluster, tls, registry: None }
    }

    /// Sets the registry whose rules for readers the subscriptions apply.
    #[must_use]
    pub fn with_registry(self, registry: Option<schema_client::Client>) -> Self {
        Self { registry: registry.map(Arc::new), ..self }
    }
}

impl jobs::Runner for Subscriptions {
    const KIND: &'static JobKind = &system_topics::jobs::PUSH_SUBSCRIPTION;
    const SERVICE: budget::Service = budget::Service::Push;
    const STOP_TIMEOUT: Duration = DRAIN_TIMEOUT.saturating_add(Duration::from_secs(1));
    const CRASHED: JobState = JobState::Blocked;
    type Plan = Subscription;
    type Status = SharedStatus;
    type Request = ();

    fn limit(config: &ServerConfig) -> (&'static str, i32) {
        ("push.max.subscriptions", config.products.push_max_subscriptions)
    }

    fn plan(job: &Definition<'_>, config: &ServerConfig, _: &dyn Host) -> Result<Self::Plan, Halt> {
        Subscription::read(job, config)
    }

    fn env(&self) -> &Env {
        self.cluster.env()
    }

    fn run(
        &self,
        job: &mut Job<Self>,
        subscription: Subscription,
        _: (),
        stop: oneshot::Receiver<()>,
    ) -> BoxFuture<'static, ()> {
        tracing::info!(group = %subscription.group, "pushing to {}", subscription.url);
        let (cluster, tls, status) = (self.cluster.clone(), self.tls.clone(), job.status.clone());
        let registry = self.registry.clone();
        Box::pin(Runner { cluster, subscription, tls, registry, status }.run(stop))
    }

    fn writes(job: &Definition<'_>) -> Vec<Endpoint> {
        let url = job.text(URL).and_then(|it| PushUrl::parse(it).ok());
        let dead_letters = job.text(wire::queue::DEAD_LETTER_TOPIC).map(str::to_owned);
        let target = url.map(|it| Endpoint::External(it.to_string()));
        target.into_iter().chain(dead_letters.map(Endpoint::Topic)).collect()
    }

    fn health(status: &SharedStatus, now_ms: i64) -> JobStatus {
        status.lock().health(now_ms)
    }

    fn warn_blocked(group: &str, reason: &str) {
        tracing::warn!(%group, "push subscription is blocked: {reason}");
    }
}

fn status_of(job: Job<Subscriptions>) -> Status {
    let mut status = job.status.lock().clone();
    if matches!(job.halt, Some(Halt::Crashed | Halt::Held(_))) {
        status.in_flight = 0;
    }
    status.halt = job.halt;
    status
}

/// The status of a group's subscription as names and values; empty unless it belongs here.
pub fn report(scheduler: &Scheduler<Subscriptions>, group: &str) -> Vec<(String, String)> {
    let now_ms = scheduler.env.clock().wall_ms();
    scheduler.job(group).map(|job| status_of(job).report(now_ms).encode()).unwrap_or_default()
}

pub fn write_metrics(scheduler: &Scheduler<Subscriptions>, text: &mut Text) {
    let all = scheduler.jobs(status_of);
    if !all.is_empty() {
        status::write_metrics(text, &all, scheduler.env.clock().wall_ms());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::Outcome;

    #[test]
    fn a_crashed_subscription_is_blocked_and_has_no_open_requests() {
        let status = SharedStatus::default();
        status.lock().in_flight = 2;
        let status = status_of(Job { plan: None, halt: Some(Halt::Crashed), status });
        assert_eq!((status.report(0).state.as_str(), status.in_flight), ("blocked", 0));
        assert_eq!(<Subscriptions as jobs::Runner>::CRASHED, JobState::Blocked);
    }

    #[test]
    fn a_target_that_rejects_its_few_records_is_reported_until_it_accepts_one() {
        let mut status = Status::default();
        for is_skipping in [false, false, true] {
            status.count("g", (&Outcome::Rejected(400), true), Duration::ZERO, 0);
            let job = status.health(3_600_000);
            assert_eq!((job.is_skipping, job.reason.is_some()), (is_skipping, true));
        }
        status.count("g", (&Outcome::Accepted, true), Duration::ZERO, 0);
        assert_eq!(
            status.health(0),
            JobStatus { state: JobState::Running, ..JobStatus::default() }
        );
    }
}
