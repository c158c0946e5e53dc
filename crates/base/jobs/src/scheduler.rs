//! Follows the cluster's metadata, and runs the jobs of one kind that belong to this broker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use budget::{Account, JobId};
use client_core::{BoxFuture, ClientConfig};
use config::ServerConfig;
use env::{Env, Task};
use job_status::{CHECK_INTERVAL, History};
use metadata::{ConfigResource, Image, ResourceType, Update};
use parking_lot::Mutex;
use requests::{Operation, RequestContext};
use sorting::SharedSort as _;
use tokio::sync::{OnceCell, oneshot, watch};
use wire::Str;

use crate::{Definition, Halt, Host, JobState, JobStatus, Permit, Runner};

/// Between two reactions to changes of the metadata.
const DELAY: Duration = Duration::from_millis(50);

/// Creates the runner. It is called again after a failure.
pub type Open<R> = Box<dyn Fn(ClientConfig) -> Result<R, Halt> + Send + Sync>;
type Planned<R> = Result<(<R as Runner>::Plan, Permit), Halt>;
type Entries<R> = BTreeMap<Str, Entry<R>>;

/// Without jobs, it has no thread, connection or timer.
pub struct Scheduler<R: Runner> {
    pub env: Env,
    pub host: Box<dyn Host>,
    open: Open<R>,
    runner: OnceCell<R>,
    entries: Mutex<Entries<R>>,
    /// The topics that this broker's jobs read. `None` while the jobs are being planned.
    topics: Mutex<Option<BTreeSet<Str>>>,
}

/// A job of this broker. One that has crashed has both a plan and a halt.
pub struct Job<R: Runner> {
    pub plan: Option<R::Plan>,
    pub halt: Option<Halt>,
    pub status: R::Status,
}

/// Dropping this tells the task to stop.
struct Entry<R: Runner> {
    job: Job<R>,
    id: JobId,
    /// That of the last task.
    account: Option<Account>,
    stop: Option<oneshot::Sender<()>>,
    /// The last task, which may have been told to stop.
    task: Option<Task<()>>,
    history: History,
}

impl<R: Runner> Scheduler<R> {
    pub fn new(env: &Env, host: Box<dyn Host>, open: Open<R>) -> Self {
        Self {
            env: env.clone(),
            host,
            open,
            runner: OnceCell::new(),
            entries: Mutex::default(),
            topics: Mutex::default(),
        }
    }

    /// Whether an update with these changed topics can start, stop, move or change a job here. The
    /// answer costs as much as the update, whereas [`settle`](Self::settle) visits every job.
    pub fn concerns<'a>(&self, update: &Update, mut topics: impl Iterator<Item = &'a Str>) -> bool {
        let Update { before, after, changes } = update;
        let defines_job = |resource: &ConfigResource| {
            let mut settings =
                [before, after].into_iter().filter_map(|it| it.configs.get(resource));
            resource.resource_type == ResourceType::of_job(R::KIND)
                && settings.any(|it| it.contains_key(R::KIND.enabled_by))
        };
        if changes.features
            || changes.cluster_settings
            || !changes.brokers.is_empty()
            || changes.configs_changed(ResourceType::Broker)
            || changes.configs.iter().any(defines_job)
        {
            return true;
        }
        let has_new_permissions =
            !changes.acls.is_empty() || changes.scram || changes.delegation_tokens;
        self.topics.lock().as_ref().is_none_or(|own| {
            (has_new_permissions && !own.is_empty()) || topics.any(|it| own.contains(it))
        })
    }

    /// Runs until the broker stops. `changes` signals the changes of the metadata that
    /// [concern](Self::concerns) it, and those of the service's own topics.
    pub fn run(&self, mut changes: watch::Receiver<()>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while self.settle().await {
                let has_jobs = !self.entries.lock().is_empty();
                self.env.sleep(DELAY).await;
                tokio::select! {
                    biased;
                    changed = changes.changed() => if changed.is_err() {
                        return;
                    },
                    // Also for a failed start, and for the owners' groups and accounts in the
                    // directory, whose revocation has to take effect within ten seconds.
                    () = self.env.sleep(CHECK_INTERVAL / 2), if has_jobs => {}
                }
            }
        })
    }

    /// Ends the jobs. Call it after [`run`](Self::run) was dropped.
    pub async fn stop(&self) {
        let entries = std::mem::take(&mut *self.entries.lock());
        let tasks: Vec<_> = entries.into_values().filter_map(|entry| entry.task).collect();
        let deadline = self.env.now() + R::STOP_TIMEOUT;
        for task in tasks {
            tokio::select! {
                biased;
                _ = task => {}
                () = self.env.sleep_until(deadline) => {}
            }
        }
    }

    pub async fn runner(&self) -> Result<&R, Halt> {
        let open = || async {
            let client = self.host.client().await?;
            (self.open)(client)
        };
        self.runner.get_or_try_init(open).await
    }

    /// The runner, if a job or a command has needed it.
    pub fn opened(&self) -> Option<&R> {
        self.runner.get()
    }

    pub fn job(&self, name: &str) -> Option<Job<R>> {
        self.entries.lock().get(name).map(Entry::snapshot)
    }

    /// The jobs of this broker, by stored name.
    pub fn jobs<T>(&self, map: fn(Job<R>) -> T) -> Vec<(Str, T)> {
        self.entries.lock().iter().map(|(name, it)| (name.clone(), map(it.snapshot()))).collect()
    }

    /// The jobs that the sender may describe. Those of other brokers are unknown, so that a list of
    /// the cluster has them even if their broker is down.
    pub fn statuses(&self, sender: &RequestContext) -> Vec<JobStatus> {
        let Some((image, config)) = self.host.state() else { return Vec::new() };
        let (mut all, now_ms) = (Vec::new(), self.env.clock().wall_ms());
        for job in Definition::all(R::KIND, &image) {
            if !sender.may_unlogged(Operation::Describe, job.resource()) {
                continue;
            }
            let health = self.entries.lock().get_mut(job.name).map(|it| it.observe(now_ms));
            let mut status = job.describe(health.unwrap_or_default());
            status.reads.extend(R::group(&job).map(crate::Endpoint::Group));
            status.broker = R::broker(&image, &config, job.name);
            status.writes = R::writes(&job);
            if !sender.may_unlogged(Operation::DescribeConfigs, job.resource()) {
                status.hide_details();
            }
            all.push(status);
        }
        all
    }

    /// Ends the hold of a job of this broker, if it has one. The next [`settle`](Self::settle) starts it.
    pub fn resume(&self, name: &str) {
        if let Some(entry) = self.entries.lock().get(name) {
            self.env.memory_pool().resume_job(&entry.id);
        }
    }

    /// Starts a job again. Returns `false` if it no longer runs here with this plan.
    pub fn restart(&self, name: &str, plan: R::Plan, request: R::Request, permit: Permit) -> bool {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(name).filter(|it| it.job.plan.as_ref() == Some(&plan));
        let Some((entry, runner)) = entry.zip(self.runner.get()) else { return false };
        entry.start(runner, plan, request, permit);
        true
    }

    /// Makes the jobs match the metadata. Returns `false` once the broker has stopped.
    pub async fn settle(&self) -> bool {
        let mut runner = self.runner.get().map(Ok);
        loop {
            {
                // The metadata is read under the lock, so that an older plan never follows a newer.
                let mut entries = self.entries.lock();
                *self.topics.lock() = None;
                let Some((image, config)) = self.host.state() else { return false };
                let plans = self.plans(&image, &config, &entries);
                if runner.is_some() || plans.iter().all(|(.., planned)| planned.is_err()) {
                    let mut before = std::mem::take(&mut *entries);
                    for (name, id, planned) in plans {
                        let mut entry = before.remove(&name).unwrap_or_else(|| Entry::new(id));
                        entry.follow(&name, planned, runner.as_ref());
                        entry.observe(self.env.clock().wall_ms());
                        entries.insert(name, entry);
                    }
                    self.stop_moved(before, &image);
                    return true;
                }
            }
            runner = Some(self.runner().await);
        }
    }

    /// Of the jobs that have left this broker, tells those that still exist that they have moved. A
    /// deleted one must not leave its hold to a later job of its name.
    fn stop_moved(&self, mut left: Entries<R>, image: &Image) {
        if left.is_empty() {
            return;
        }
        for job in Definition::all(R::KIND, image) {
            if let Some(stop) = left.remove(job.name).and_then(|entry| entry.stop) {
                _ = stop.send(());
            }
        }
        left.values().for_each(|deleted| self.env.memory_pool().resume_job(&deleted.id));
    }

    fn plans(
        &self,
        image: &Image,
        config: &ServerConfig,
        entries: &Entries<R>,
    ) -> Vec<(Str, JobId, Planned<R>)> {
        let (mut plans, mut counts) = (Vec::new(), BTreeMap::new());
        let mut topics = BTreeSet::new();
        for job in Definition::all(R::KIND, image) {
            let earlier = counts.entry(job.tenant.map(|tenant| &tenant.name)).or_insert(0);
            if R::broker(image, config, job.name) == Some(config.node.node_id) {
                plans.push((
                    job.name.clone(),
                    job.id(R::SERVICE),
                    self.plan(&job, config, *earlier),
                ));
                topics.extend(job.topic().ok().map(Str::copy_from));
            }
            *earlier += 1;
        }
        *self.topics.lock() = Some(topics);
        // A new job does not displace one that runs.
        plans.shared_sort_by_key(|(name, ..)| entries.get(name).is_none_or(|it| it.stop.is_none()));
        let (setting, max) = R::limit(config);
        let runnable = plans.iter_mut().filter(|(.., planned)| planned.is_ok());
        for (.., planned) in runnable.skip(usize::try_from(max).unwrap_or(0)) {
            *planned = Err(Halt::Blocked(format!("its broker already runs {setting} ({max})")));
        }
        plans
    }

    /// `earlier` counts the jobs of the same tenant that sort before this one.
    fn plan(&self, job: &Definition<'_>, config: &ServerConfig, earlier: usize) -> Planned<R> {
        let plan = R::plan(job, config, &*self.host);
        // These come before a problem of the plan, which can reveal something about the topic.
        if matches!(plan, Ok(_) | Err(Halt::Blocked(_))) {
            if let Some(reason) = job.tenant.and_then(|it| it.limits.job_refusal(R::KIND, earlier))
            {
                return Err(Halt::Blocked(reason));
            }
            job.check_owner(&*self.host)?;
        }
        let planned = (plan?, self.host.admit(job.topic()?)?);
        match self.env.memory_pool().hold_of(&job.id(R::SERVICE)) {
            Some(hold) => Err(Halt::Held(hold)),
            None => Ok(planned),
        }
    }
}

impl<R: Runner> Entry<R> {
    fn new(id: JobId) -> Self {
        let job = Job { plan: None, halt: None, status: R::Status::default() };
        Self { job, id, account: None, stop: None, task: None, history: History::default() }
    }

    fn follow(&mut self, name: &str, planned: Planned<R>, runner: Option<&Result<&R, Halt>>) {
        // It may have been stopped and resumed since the last call.
        let is_stopped = self.account.as_ref().is_some_and(Account::is_stopped);
        let halt = match (planned, runner) {
            (Err(halt), _) => halt,
            (Ok(_), Some(Err(halt))) => halt.clone(),
            (Ok((plan, permit)), Some(Ok(runner)))
                if is_stopped || self.job.plan.as_ref() != Some(&plan) =>
            {
                return self.start(runner, plan, R::Request::default(), permit);
            }
            (Ok(_), _) => return,
        };
        if let Halt::Blocked(reason) = &halt
            && self.job.halt.as_ref() != Some(&halt)
        {
            R::warn_blocked(name, reason);
        }
        self.end(halt);
    }

    fn end(&mut self, halt: Halt) {
        self.job.plan = None;
        self.job.halt = Some(halt);
        self.stop = None;
        self.account = None;
    }

    fn start(&mut self, runner: &R, plan: R::Plan, request: R::Request, permit: Permit) {
        let account = match runner.env().memory_pool().start_job(&self.id) {
            Ok(account) => self.account.insert(account).clone(),
            Err(hold) => return self.end(Halt::Held(hold)),
        };
        let (stop, stopped) = oneshot::channel();
        let running = runner.run(&mut self.job, plan.clone(), request, stopped);
        let running = runner.env().metered(&account, running);
        (self.job.plan, self.job.halt, self.stop) = (Some(plan), None, Some(stop));
        let previous = self.task.take();
        self.task = Some(runner.env().spawn(R::KIND.title, async move {
            if let Some(previous) = previous {
                _ = previous.await;
            }
            tokio::select! {
                biased;
                _ = account.stopped() => {}
                () = running => {}
            }
            drop(permit);
        }));
    }

    fn halt(&self) -> Option<Halt> {
        let has_ended = self.task.as_ref().is_some_and(Task::is_finished);
        let held = || self.account.as_ref()?.check().err().map(Halt::Held);
        self.job.halt.clone().or_else(held).or_else(|| has_ended.then_some(Halt::Crashed))
    }

    fn snapshot(&self) -> Job<R> {
        Job { plan: self.job.plan.clone(), halt: self.halt(), status: self.job.status.clone() }
    }

    /// Returns the job's health, and notes when its state has changed.
    fn observe(&mut self, now_ms: i64) -> JobStatus {
        let mut health = R::health(&self.job.status, now_ms);
        if let Some(halt) = self.halt() {
            (health.reason, health.lag) = (Some(halt.to_string()), None);
            health.state = match halt {
                Halt::Paused => JobState::Paused,
                Halt::Standby(_) => JobState::Standby,
                Halt::Blocked(_) => JobState::Blocked,
                Halt::Held(_) => JobState::Failed,
                Halt::Crashed => R::CRASHED,
            };
        }
        self.history.observe(&mut health, now_ms);
        health
    }
}
