//! Jobs that may not run, because they have endangered a process.
//!
//! A service opens the account of a job with [`Pool::start_job`]. If the guard stops that account,
//! the job is *held*: it cannot start again until [`Pool::resume_job`].
//!
//! The pool knows only of its own process. In a broker, a [`Recorder`] takes what happens here to the
//! cluster, and brings back the holds of all nodes.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::account::Listeners;
use crate::exhausted::Refusal;
use crate::{Account, Exhausted, Pool, Service};

/// Names a job as its status does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId {
    pub service: Service,
    pub tenant: Option<String>,
    /// Without the tenant's prefix.
    pub name: String,
}

/// What the cluster must learn about a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobEvent {
    /// The guard has stopped it.
    Stopped {
        job: JobId,
        reason: String,
    },
    /// The process is about to die of this signal, which the job has caused.
    Crashed {
        job: JobId,
        signal: &'static str,
    },
    /// The job to blame if the kernel kills the process for its memory now; `None` takes that back.
    Suspected(Option<JobId>),
    Resumed(JobId),
}

#[derive(Default)]
pub(crate) struct Holds {
    /// The reason of each.
    held: BTreeMap<JobId, String>,
    recorders: usize,
    events: Vec<JobEvent>,
    is_unsaved: bool,
    listeners: Listeners,
}

impl JobId {
    #[must_use]
    pub fn new(service: Service, tenant: Option<&str>, name: &str) -> Self {
        Self { service, tenant: tenant.map(str::to_owned), name: name.to_owned() }
    }

    /// Returns the error of this job while it is held.
    pub(crate) fn held(&self, reason: &str) -> Exhausted {
        let name = &self.name;
        let command = match self.service {
            Service::Sql => format!("RESUME {name}"),
            Service::Connect => format!("ottla connector restart {name}"),
            Service::Iceberg => format!("ottla table resume {name}"),
            Service::Mirror => format!("ottla mirror resume {name}"),
            Service::Push => format!("ottla queue push resume {name}"),
            _ => format!("ottla job resume {name}"),
        };
        let text = format!("the job is held: {reason}; remove the cause, then run `{command}`");
        Exhausted(Refusal::Held(Arc::from(text)))
    }
}

impl Holds {
    fn apply(&mut self, event: &JobEvent) {
        match event {
            JobEvent::Stopped { job, reason } => _ = self.held.insert(job.clone(), reason.clone()),
            JobEvent::Resumed(job) => _ = self.held.remove(job),
            JobEvent::Crashed { .. } | JobEvent::Suspected(_) => {}
        }
    }
}

impl Pool {
    /// Opens an account for a job, or for one of its tasks. The owner runs the work metered, drops it
    /// when the account is [stopped](Account::stopped), and shows the error as the job's failure.
    ///
    /// # Errors
    /// The job is held. The owner shows this error too, and tries again once the job is
    /// [resumed](Self::resumed).
    pub fn start_job(&self, job: &JobId) -> Result<Account, Exhausted> {
        // The account is listed first, so that a hold that comes after the check stops it.
        let account = self.open(job.service, &job.name, Some(job.clone()));
        self.hold_of(job).map_or(Ok(account), Err)
    }

    /// Returns why the job is held, if it is.
    #[must_use]
    pub fn hold_of(&self, job: &JobId) -> Option<Exhausted> {
        self.lock().holds.held.get(job).map(|reason| job.held(reason))
    }

    /// Returns the jobs that are held.
    #[must_use]
    pub fn held_jobs(&self) -> Vec<JobId> {
        self.lock().holds.held.keys().cloned().collect()
    }

    /// Waits until the job is not held. Cancel-safe.
    pub async fn resumed(&self, job: &JobId) {
        self.until(|holds| !holds.held.contains_key(job)).await;
    }

    /// Ends a job's hold on all nodes, and forgets its crashes. Call this on the one node that serves a
    /// user's request to resume, restart, change or delete the job, and never for a replayed one.
    pub fn resume_job(&self, job: &JobId) {
        self.report(JobEvent::Resumed(job.clone()));
    }

    /// Notes an event, and passes it to the recorder.
    pub fn report(&self, event: JobEvent) {
        self.change_holds(|holds| {
            holds.apply(&event);
            if holds.recorders > 0 {
                holds.is_unsaved = true;
                holds.events.push(event);
            }
        });
    }

    /// Returns whether the recorder has yet to save an event.
    #[must_use]
    pub fn has_unsaved_events(&self) -> bool {
        self.lock().holds.is_unsaved
    }

    /// Waits until the recorder has saved all events. Cancel-safe.
    pub async fn saved(&self) {
        self.until(|holds| !holds.is_unsaved).await;
    }

    /// Collects the events from now on.
    #[must_use]
    pub fn recorder(&self) -> Recorder {
        self.lock().holds.recorders += 1;
        Recorder(self.clone())
    }

    fn change_holds(&self, change: impl FnOnce(&mut Holds)) {
        let mut state = self.lock();
        change(&mut state.holds);
        let wakers = std::mem::take(&mut state.holds.listeners.wakers);
        drop(state);
        wakers.into_values().for_each(Waker::wake);
    }

    async fn until(&self, is_met: impl Fn(&Holds) -> bool) {
        let id = self.lock().next_id();
        let _listening = Listening { pool: self, id };
        poll_fn(|cx| {
            let mut state = self.lock();
            if is_met(&state.holds) {
                return Poll::Ready(());
            }
            let replaced = state.holds.listeners.wakers.insert(id, cx.waker().clone());
            drop(state);
            drop(replaced);
            Poll::Pending
        })
        .await;
    }
}

/// Removes a waker of [`Pool::until`].
struct Listening<'a> {
    pool: &'a Pool,
    id: u64,
}

impl Drop for Listening<'_> {
    fn drop(&mut self) {
        let removed = self.pool.lock().holds.listeners.wakers.remove(&self.id);
        drop(removed);
    }
}

/// Connects the holds of a pool with those of its cluster.
#[derive(Debug)]
pub struct Recorder(Pool);

impl Recorder {
    /// Waits until there are events. Cancel-safe.
    pub async fn wait(&self) {
        self.0.until(|holds| !holds.events.is_empty()).await;
    }

    #[must_use]
    pub fn take(&self) -> Vec<JobEvent> {
        std::mem::take(&mut self.0.lock().holds.events)
    }

    /// Says that the events that were taken would outlast the process.
    pub fn note_saved(&self) {
        self.0.change_holds(|holds| holds.is_unsaved = !holds.events.is_empty());
    }

    /// Replaces the holds, given the reason of each, and stops the jobs among them that run here. The
    /// holds must include the effect of all events that were taken.
    pub fn set_holds(&self, held: BTreeMap<JobId, String>) {
        let mut has_holds = false;
        self.0.change_holds(|holds| {
            holds.held = held;
            let events = std::mem::take(&mut holds.events);
            events.iter().for_each(|event| holds.apply(event));
            holds.events = events;
            has_holds = !holds.held.is_empty();
        });
        for account in if has_holds { self.0.accounts() } else { Vec::new() } {
            if let Some(hold) = account.job().and_then(|job| self.0.hold_of(job)) {
                account.end(hold);
            }
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.0.change_holds(|holds| {
            holds.recorders -= 1;
            if holds.recorders == 0 {
                holds.is_unsaved = false;
                holds.events.clear();
            }
        });
    }
}
