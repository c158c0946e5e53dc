//! Keeps the holds of this broker's memory pool in step with the cluster's [`Incidents`].

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use budget::{JobEvent, JobId, Recorder, Service};
use env::{Backoff, Env};
use job_status::{Resume, Resumption};
use jobs::{Incidents, Journal, Occasion, StoredIncidents};
use node::BrokerView;
use node::commands::{Command, Malformed, Rejection, Reply, Row, table};
use requests::RequestContext;
use security::{Operation, Resource};
use tokio::sync::watch;
use wire::{Bytes, Uuid};

use crate::Running;

/// In the directory of the metadata log. It exists only while it has something.
const JOURNAL: &str = "job-incidents";
/// For the controller, and again for this broker's metadata to have what it has stored.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(10);

type Edits = BTreeMap<String, Option<String>>;

struct Keeper {
    env: Env,
    view: BrokerView,
    node_id: i32,
    changes: watch::Receiver<()>,
    recorder: Recorder,
    incidents: Incidents,
    path: PathBuf,
    /// What the file has.
    written: Journal,
    /// The jobs whose holds are logged.
    logged: Vec<JobId>,
}

/// Puts the holds in force, which must precede the start of any job, and keeps them current.
pub(crate) async fn start(
    env: &Env,
    view: &BrokerView,
    node_id: i32,
    directory: PathBuf,
    running: &mut Running,
) {
    let path = directory.join(JOURNAL);
    let written = read_journal(env, path.clone()).await.unwrap_or_else(|error| {
        tracing::warn!("cannot read {}, so its incidents hold no job: {error}", path.display());
        Journal::default()
    });
    let mut keeper = Keeper {
        env: env.clone(),
        view: view.clone(),
        node_id,
        changes: view
            .changes_where(|it| it.changes.cluster_settings || !it.changes.brokers.is_empty()),
        recorder: env.memory_pool().recorder(),
        incidents: Incidents::recover(written.clone(), env.oom_kills().as_ref()),
        path,
        written,
        logged: Vec::new(),
    };
    keeper.follow();
    running.also(env.spawn("held jobs", Box::pin(keeper.run())));
    let env = env.clone();
    view.add_command::<ResumeJob>(Box::new(move |sender, request| {
        Box::pin(resume(env.clone(), authorize(sender, &request)))
    }));
}

async fn read_journal(env: &Env, path: PathBuf) -> io::Result<Journal> {
    let files = env.files().clone();
    match env.blocking(move || files.read(path)).await {
        Ok(json) => Ok(serde_json::from_slice(&json)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Journal::default()),
        Err(error) => Err(error),
    }
}

impl Keeper {
    async fn run(mut self) {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        while self.follow() {
            self.write_journal().await;
            let edits = self.incidents.edits();
            // An earlier release would take incidents for settings, and back them up. Until the last broker
            // is upgraded, they stay in the journal and hold jobs only here.
            let may_store = self.view.image().is_some_and(|image| image.cluster.grows_topics());
            if !may_store {
                self.recorder.note_saved();
            }
            let is_stored = edits.is_empty() || may_store && self.store(&edits).await;
            if is_stored {
                backoff.reset();
                self.incidents.note_stored();
                self.write_journal().await;
                self.recorder.note_saved();
                if !edits.is_empty() {
                    continue;
                }
            }
            let pause = if is_stored { Duration::ZERO } else { backoff.next(self.env.random()) };
            tokio::select! {
                biased;
                () = self.recorder.wait() => {}
                changed = self.changes.changed() => if changed.is_err() { return },
                () = self.env.sleep(pause), if may_store && !is_stored => {}
            }
        }
    }

    /// Applies the new events and the metadata. Returns `false` once the broker has stopped.
    fn follow(&mut self) -> bool {
        let Some(image) = self.view.image() else { return false };
        let stored = StoredIncidents::read(&image);
        let time_ms = self.env.clock().wall_ms();
        self.incidents.expire(&stored, time_ms);
        for event in self.recorder.take() {
            let id = Uuid(self.env.random().uuid()).to_string();
            let is_suspicion = matches!(event, JobEvent::Suspected(Some(_)));
            let oom_kills = is_suspicion.then(|| self.env.oom_kills()).flatten();
            let occasion = Occasion { id, broker: self.node_id, time_ms, oom_kills };
            self.incidents.apply(event, occasion, &stored);
        }
        let holds = self.incidents.holds(&stored);
        for (job, reason) in holds.iter().filter(|(job, _)| !self.logged.contains(job)) {
            let service = job.service.label();
            tracing::warn!(service, tenant = job.tenant, "job {} is held: {reason}", job.name);
        }
        self.logged = holds.keys().cloned().collect();
        self.recorder.set_holds(holds);
        true
    }

    /// Without the file, an incident is lost only if the process dies before the metadata has it.
    async fn write_journal(&mut self) {
        let journal = self.incidents.journal().clone();
        if journal == self.written {
            return;
        }
        let json = (journal != Journal::default()).then(|| serde_json::json!(journal).to_string());
        let files = self.env.files().clone();
        let path = self.path.clone();
        let write = move || match json {
            Some(json) => files.write_atomically(&path, json.as_bytes()),
            None => files.remove_file(&path),
        };
        match self.env.blocking(write).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!("cannot write {}: {error}", self.path.display());
            }
            _ => self.written = journal,
        }
    }

    /// Returns whether the controller has the edits. A new event ends the attempt, since it must reach
    /// the journal at once.
    async fn store(&mut self, edits: &Edits) -> bool {
        let is_stored = tokio::select! {
            biased;
            stored = self.view.store_hidden_settings(edits) => {
                stored.inspect_err(|error| tracing::debug!("cannot store incidents: {error}")).is_ok()
            }
            () = self.recorder.wait() => false,
            () = self.env.sleep(STORE_TIMEOUT) => false,
        };
        if !is_stored {
            return false;
        }
        // Until then, the metadata alone would give the former holds. Another broker may have changed the
        // same settings again, so they may never be seen.
        let deadline = self.env.now() + STORE_TIMEOUT;
        while self.view.image().is_some_and(|image| {
            edits.iter().any(|(name, value)| image.cluster_settings.get(name) != value.as_deref())
        }) {
            tokio::select! {
                biased;
                Ok(()) = self.changes.changed() => {}
                () = self.env.sleep_until(deadline) => break,
            }
        }
        true
    }
}

struct ResumeJob;

impl Command for ResumeJob {
    type Request = Resume;
    type Response = Resumption;

    const ROW: &'static Row = table::RESUME_JOB;

    fn decode(bytes: &Bytes) -> Result<Resume, Malformed> {
        Ok(serde_json::from_slice(bytes)?)
    }

    fn encode(outcome: Resumption) -> Reply {
        serde_json::to_vec(&outcome).unwrap_or_default().into()
    }

    fn reject(rejection: Rejection) -> Reply {
        Self::encode(match rejection {
            Rejection::Malformed(_) => Resumption::Invalid,
            Rejection::Denied(..) => Resumption::Denied,
        })
    }
}

/// Whoever may pause a push subscription or a mirror link may resume it too. The other services have
/// commands of their own, with their own permissions.
fn authorize(sender: &RequestContext, request: &Resume) -> Result<JobId, Resumption> {
    let service = Service::of_job_kind(&request.kind).ok_or(Resumption::Invalid)?;
    let own_tenant = sender.access.tenant().map(|tenant| tenant.name.as_str());
    let may_pause = own_tenant.is_none()
        && match service {
            Service::Push => {
                sender.may_unlogged(Operation::AlterConfigs, Resource::Group(&request.name))
            }
            Service::Mirror => {
                sender.may_unlogged(Operation::Write, Resource::Topic(system_topics::MIRROR_LINKS))
            }
            _ => false,
        };
    if !may_pause && !sender.may_on_own_cluster(Operation::AlterConfigs) {
        return Err(Resumption::Denied);
    }
    Ok(JobId::new(service, own_tenant.or(request.tenant.as_deref()), &request.name))
}

async fn resume(env: Env, job: Result<JobId, Resumption>) -> Resumption {
    let job = match job {
        Ok(job) => job,
        Err(outcome) => return outcome,
    };
    let pool = env.memory_pool();
    if pool.hold_of(&job).is_none() {
        return Resumption::NotHeld;
    }
    pool.resume_job(&job);
    tokio::select! {
        biased;
        () = pool.saved() => Resumption::Resumed,
        () = env.sleep(STORE_TIMEOUT) => Resumption::NotStored,
    }
}
