//! Operations that go on after their request, with their progress and results.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use backup::Progress;
use budget::Service;
use client_core::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use web::Response;

use crate::api::authorization::{Right, has};
use crate::call::{Call, json as answer};
use crate::error::Error;

const FINISHED_MAX: usize = 10;

/// A console runs one job of each kind at a time.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    Backup,
    Restore,
    Reverse,
    Tier,
}

pub(super) struct Outcome {
    /// What was done, or why it failed.
    pub(super) result: Result<String, Error>,
    pub(super) warnings: Vec<String>,
}

impl From<Result<String, Error>> for Outcome {
    fn from(result: Result<String, Error>) -> Self {
        Self { result, warnings: Vec::new() }
    }
}

struct Job {
    id: u64,
    kind: Kind,
    title: String,
    began_ms: i64,
    progress: Arc<Progress>,
    outcome: OnceLock<Outcome>,
}

impl Job {
    fn is_running(&self) -> bool {
        self.outcome.get().is_none()
    }

    fn shown(&self) -> Value {
        let outcome = self.outcome.get();
        let (state, message) = match outcome.map(|it| &it.result) {
            None => ("running", None),
            Some(Ok(text)) => ("succeeded", Some(text)),
            Some(Err(error)) => ("failed", Some(&error.message)),
        };
        json!({
            "id": self.id,
            "kind": self.kind,
            "title": self.title,
            "began_ms": self.began_ms,
            "percent": self.progress.percent(),
            "bytes": self.progress.bytes(),
            "activity": self.progress.activity(),
            "state": state,
            "message": message,
            "warnings": outcome.map(|it| it.warnings.as_slice()).unwrap_or_default(),
        })
    }
}

/// Newest first.
#[derive(Default)]
pub(super) struct Jobs(Mutex<VecDeque<Arc<Job>>>);

impl Jobs {
    fn add(&self, kind: Kind, title: String, began_ms: i64) -> Result<Arc<Job>, Error> {
        let mut jobs = self.0.lock();
        if let Some(other) = jobs.iter().find(|it| it.kind == kind && it.is_running()) {
            return Err(Error::new(409, format!("{} is still running", other.title)));
        }
        let mut finished = 0;
        jobs.retain(|job| {
            finished += usize::from(!job.is_running());
            job.is_running() || finished <= FINISHED_MAX
        });
        let id = jobs.front().map_or(1, |newest| newest.id + 1);
        let (progress, outcome) = (Arc::default(), OnceLock::new());
        let job = Arc::new(Job { id, kind, title, began_ms, progress, outcome });
        jobs.push_front(Arc::clone(&job));
        Ok(job)
    }
}

/// Runs `work` in the background, and responds with its job.
pub(super) fn start(
    call: &Call,
    (kind, title): (Kind, String),
    work: impl FnOnce(Arc<Progress>) -> BoxFuture<'static, Outcome>,
) -> Result<Response, Error> {
    let env = call.cluster().env();
    let job = call.console.operations().jobs.add(kind, title, env.clock().wall_ms())?;
    let response = answer(&job.shown());
    tracing::info!("{} has started", job.title);
    let service = if kind == Kind::Reverse { Service::Mirror } else { Service::Backup };
    let account = env.memory_pool().account(service, &job.title);
    let working = env.metered(&account, work(Arc::clone(&job.progress)));
    let task = env.spawn("console operation", async move {
        tokio::select! {
            biased;
            cause = account.stopped() => Outcome::from(Err(Error::new(503, cause.to_string()))),
            outcome = working => outcome,
        }
    });
    drop(env.spawn("console operation result", async move {
        let outcome =
            task.await.unwrap_or_else(|error| Err(Error::new(500, error.to_string())).into());
        outcome.warnings.iter().for_each(|text| tracing::warn!("{}: {text}", job.title));
        match &outcome.result {
            Ok(text) => tracing::info!("{}: {text}", job.title),
            Err(error) => tracing::error!("{} failed: {error}", job.title),
        }
        _ = job.outcome.set(outcome);
    }));
    response
}

/// Results can name any topic, so only users who may start a job see them.
pub(super) async fn list(call: Call) -> Result<Response, Error> {
    let may_start = has(&call, Right::Alter).await?;
    let jobs = call.console.operations().jobs.0.lock();
    let shown: Vec<Value> = jobs.iter().filter(|_| may_start).map(|job| job.shown()).collect();
    answer(&json!({"may_start": may_start, "operations": shown}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_job_excludes_its_kind_and_is_never_forgotten() {
        let jobs = Jobs::default();
        jobs.add(Kind::Restore, "Restore".to_owned(), 0).unwrap();
        for _ in 0..FINISHED_MAX * 2 {
            let job = jobs.add(Kind::Backup, "Backup".to_owned(), 0).unwrap();
            _ = job.outcome.set(Ok(String::new()).into());
        }
        let second = jobs.add(Kind::Restore, String::new(), 0).err();
        assert_eq!(second, Some(Error::new(409, "Restore is still running")));
        assert_eq!(jobs.0.lock().len(), FINISHED_MAX + 2);
    }
}
