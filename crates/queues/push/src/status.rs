//! The counters and the health of a subscription, for `ottla queue`, the console and metrics.

use std::sync::Arc;
use std::time::Duration;

use broker_reports::PushReport;
use jobs::{Halt, JobState, JobStatus};
use metrics::Text;
use metrics::table::push as table;
use parking_lot::{Mutex, MutexGuard};
use web::client::Unreachable;
use wire::Str;

use crate::outcome::Outcome;
use crate::window::FAILURES_MAX;

/// An idle subscription is not failing any more this long after its last failure.
const FAILING_MS: i64 = 60_000;
const RESULTS: [&str; 4] = ["ack", "nack", "timeout", "unreachable"];

/// It outlasts the restarts of a subscription's task on one broker.
#[derive(Clone, Default)]
pub struct SharedStatus(Arc<Mutex<Status>>);

impl SharedStatus {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Status> {
        self.0.lock()
    }
}

#[derive(Clone, Default)]
pub(crate) struct Status {
    pub(crate) halt: Option<Halt>,
    pub(crate) in_flight: usize,
    /// In the order of [`RESULTS`].
    requests: [u64; 4],
    duration: Duration,
    failures: u32,
    /// The delivery attempts that records have used up since the target last accepted one.
    rejections: u32,
    /// With its time in ms since the Unix epoch.
    last_error: Option<(i64, String)>,
    warned_ms: Option<i64>,
    /// The end of the last `Retry-After`.
    retry_at_ms: i64,
}

impl Status {
    pub(crate) fn count(
        &mut self,
        group: &str,
        (outcome, is_healthy): (&Outcome, bool),
        took: Duration,
        now_ms: i64,
    ) {
        // A response's body is never shown: it may hold what the group's users must not see.
        let (result, error) = match outcome {
            Outcome::Accepted => (0, None),
            Outcome::Unavailable { status, retry_after: Some(delay) } => {
                self.retry_at_ms = now_ms + delay.as_millis() as i64;
                let seconds = delay.as_secs();
                (1, Some(format!("the target responded with {status} and Retry-After {seconds}")))
            }
            Outcome::Unavailable { status: status @ 300..=399, .. } => {
                (1, Some(format!("the target responded with {status}; redirects are not followed")))
            }
            Outcome::Rejected(status) | Outcome::Unavailable { status, .. } => {
                (1, Some(format!("the target responded with {status}")))
            }
            Outcome::NoResponse(error @ Unreachable::Silent { .. }) => (2, Some(error.to_string())),
            Outcome::NoResponse(error) | Outcome::NoConnection(error) => {
                (3, Some(error.to_string()))
            }
        };
        self.requests[result] += 1;
        self.duration += took;
        self.rejections = match outcome {
            Outcome::Accepted => 0,
            Outcome::Rejected(_) | Outcome::NoResponse(_) => self.rejections.saturating_add(1),
            _ => self.rejections,
        };
        if is_healthy {
            self.failures = 0;
        }
        match error {
            Some(error) if is_healthy => self.note(error, now_ms),
            Some(error) => self.fail(group, error, now_ms),
            None => {}
        }
    }

    pub(crate) fn fail(&mut self, group: &str, error: String, now_ms: i64) {
        self.failures = self.failures.saturating_add(1);
        // At most once a minute for a target that alternates between success and failure.
        let is_quiet = self.warned_ms.is_none_or(|at_ms| now_ms - at_ms >= FAILING_MS);
        if self.failures >= FAILURES_MAX && is_quiet {
            self.warned_ms = Some(now_ms);
            tracing::warn!(group, "push subscription is failing: {error}");
        }
        self.note(error, now_ms);
    }

    /// Notes a record that is given up without a request.
    pub(crate) fn reject(&mut self, error: String, now_ms: i64) {
        self.rejections = self.rejections.max(FAILURES_MAX);
        self.note(error, now_ms);
    }

    /// Shows an error without counting it against the subscription's health.
    fn note(&mut self, error: String, now_ms: i64) {
        self.last_error = Some((now_ms, error));
    }

    fn state(&self, now_ms: i64) -> &'static str {
        let is_recent = self
            .last_error
            .as_ref()
            .is_some_and(|(at, _)| now_ms - self.retry_at_ms.max(*at) < FAILING_MS);
        match self.halt {
            Some(Halt::Paused) => "paused",
            Some(Halt::Standby(_)) => "standby",
            Some(Halt::Blocked(_) | Halt::Held(_) | Halt::Crashed) => "blocked",
            None if self.failures >= FAILURES_MAX && (is_recent || self.in_flight > 0) => "failing",
            None => "running",
        }
    }

    /// The lag and the dead letters are the share group's, so the subscription does not know them.
    pub(crate) fn health(&self, now_ms: i64) -> JobStatus {
        let is_failing = self.state(now_ms) == "failing";
        let error = self.last_error.as_ref().filter(|_| self.failures > 0 || self.rejections > 0);
        JobStatus {
            state: if is_failing { JobState::Retrying } else { JobState::Running },
            reason: error.map(|it| it.1.clone()),
            is_skipping: self.rejections >= FAILURES_MAX,
            ..JobStatus::default()
        }
    }

    pub(crate) fn report(&self, now_ms: i64) -> PushReport {
        let mut report = PushReport {
            state: self.state(now_ms).to_owned(),
            acknowledged: self.requests[0],
            failed: self.requests[1..].iter().sum(),
            ..PushReport::default()
        };
        match (&self.halt, &self.last_error) {
            (Some(halt), _) if *halt != Halt::Paused => report.error = Some(halt.to_string()),
            (_, Some((at_ms, error))) => {
                report.error = Some(error.clone());
                report.error_ms = Some(*at_ms);
            }
            (_, None) => {}
        }
        report
    }
}

pub(crate) fn write_metrics(text: &mut Text, all: &[(Str, Status)], now_ms: i64) {
    let mut family = text.family(&table::REQUESTS);
    for (group, status) in all {
        for (result, count) in RESULTS.into_iter().zip(status.requests) {
            family.sample([group, result], count);
        }
    }
    let mut gauge = |metric, value: &dyn Fn(&Status) -> f64| {
        let mut family = text.family(metric);
        all.iter().for_each(|(group, status)| family.sample([group.as_str()], value(status)));
    };
    gauge(&table::REQUEST_SECONDS, &|status| status.duration.as_secs_f64());
    gauge(&table::IN_FLIGHT, &|status| status.in_flight as f64);
    gauge(&table::FAILING, &|status| matches!(status.state(now_ms), "blocked" | "failing").into());
}
