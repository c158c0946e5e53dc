//! A stream thread: one member of the group, with its tasks, its consumers and its producer.
//!
//! Every fault that can pass is handled in one way. The thread drops its producer, rolls its stores
//! back, and starts its tasks again from the group's offsets and the changelogs. That is right even
//! if it cannot know whether its last commit succeeded.

mod assignment;
mod calls;
mod commit;
mod output;
mod output_topics;
mod overruns;
mod start;
mod tasks;

use std::sync::Arc;
use std::time::Duration;

use client_core::{BoxFuture, Consumer, PartitionRecords};
use env::{Backoff, Instant, watch};

pub(crate) use output::{Output, TaskOutput};
pub(crate) use output_topics::OutputTopic;

use crate::error::Fault;
use crate::group::{Member, TaskSets};
use crate::instance::Instance;
use crate::lifecycle::Control;
use crate::state::Account;
use crate::supervisor::{Session, fail};
use crate::task::Clock;
use crate::{State, StreamsError, UncaughtErrorResponse};
use commit::Schedule;
use overruns::Overruns;
use tasks::Tasks;

/// The longest sleep of an idle thread.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(60);
/// How long a thread that has failed tries to abort its transaction and to leave the group.
const FAREWELL_MAX: Duration = Duration::from_secs(5);
/// A fault after the tasks have run this long does not continue an earlier one.
const RECOVERED_AFTER: Duration = Duration::from_secs(10);

pub(crate) struct StreamThread {
    session: Arc<Session>,
    instance: Arc<Instance>,
    index: usize,
    member: Member,
    /// What the group wants; `None` while the thread waits to be told.
    target: Option<TaskSets>,
    /// When the tasks are next brought in line with the target; `None` if they are.
    reconcile_due: Option<Instant>,
    /// Since when all its active tasks run.
    running_since: Option<Instant>,
    tasks: Tasks,
    /// `None` from a fault until the next step.
    output: Option<Output>,
    schedule: Schedule,
    account: Account,
    control: watch::Receiver<Control>,
    /// The epoch of the partitions that its tasks read.
    layout_epoch: u64,
    /// The first fault since the last progress.
    failing_since: Option<Instant>,
    backoff: Backoff,
    /// When it began to process what it has not committed.
    work_began: Option<Instant>,
    overruns: Overruns,
}

impl StreamThread {
    pub(crate) fn new(session: Arc<Session>, index: usize) -> Self {
        let instance = Arc::clone(&session.instance);
        Self {
            index,
            member: Member::join(&session, index),
            target: None,
            reconcile_due: None,
            running_since: None,
            tasks: Tasks::new(&instance),
            output: None,
            schedule: Schedule::default(),
            account: instance.local.budget().account(&instance.config.account),
            control: instance.lifecycle.subscribe(),
            layout_epoch: instance.lifecycle.control().layout_epoch,
            failing_since: None,
            work_began: None,
            overruns: Overruns::default(),
            backoff: Backoff::new(Duration::from_millis(50), Duration::from_secs(5)),
            instance,
            session,
        }
    }

    pub(crate) fn run(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let instance = Arc::clone(&self.instance);
            let timeout = instance.cluster.config().request_timeout;
            let overdue = async {
                instance.lifecycle.wait_for(State::is_stopping).await;
                instance.env().sleep(timeout).await;
            };
            let result = tokio::select! {
                biased;
                result = Box::pin(self.work()) => result,
                () = overdue => Err(StreamsError::Kafka(format!(
                    "the last commit did not succeed within {} ms (request.timeout.ms)",
                    timeout.as_millis()
                ))),
            };
            if let Err(error) = result {
                fail(&instance, error);
            }
            if let Err(error) = Box::pin(self.close()).await {
                fail(&instance, error);
            }
        })
    }

    /// Runs until the instance stops, and commits then.
    async fn work(&mut self) -> Result<(), StreamsError> {
        while !self.control.borrow_and_update().state.is_stopping() {
            if let Err(fault) = self.step().await {
                Box::pin(self.recover(fault)).await?;
            }
        }
        match Box::pin(self.commit()).await {
            Err(Fault::Transient(error)) => {
                tracing::warn!("{self} could not commit before it stopped: {error}");
                Ok(())
            }
            other => other.map_err(Fault::into_error),
        }
    }

    async fn step(&mut self) -> Result<(), Fault> {
        self.follow_layout().await?;
        if self.output.is_none() {
            let opened = Box::pin(async {
                let mut output =
                    Output::open(&self.session, &self.member, self.index, self.overruns).await?;
                output.add_failed_topics().await.map(|()| output)
            });
            let Some(output) = self.instance.unless_stopping(opened).await else { return Ok(()) };
            self.output = Some(output?);
        }
        self.follow_group().await?;
        let Control { is_paused, has_barrier, .. } = *self.control.borrow();
        if has_barrier {
            Box::pin(self.commit_and_wait()).await?;
        }
        let has_more = match &mut self.output {
            Some(output) if !is_paused => {
                self.work_began.get_or_insert_with(|| self.instance.env().now());
                let has_more = self.tasks.process(output)?;
                output.ready().await?;
                has_more
            }
            _ => false,
        };
        self.keep_schedule().await?;
        if !self.schedule.awaits_commit() {
            self.work_began = None;
        }
        self.fetch(has_more, is_paused).await
    }

    /// Takes what the consumers have. Without `has_more`, it waits until there is anything to do.
    async fn fetch(&mut self, has_more: bool, is_paused: bool) -> Result<(), Fault> {
        let clock = Clock::read(self.instance.env());
        let tasks = if is_paused { None } else { self.tasks.plan(clock) };
        let due = [tasks, self.schedule.deadline(), self.reconcile_due].into_iter().flatten().min();
        let timeout = due.map_or(IDLE_MAX, |due| due.saturating_duration_since(clock.now));
        let mut fetched = self.poll_consumers().await?;
        if !has_more && !timeout.is_zero() && !fetched {
            self.publish();
            let Tasks { consumer, restore_consumer, prober, calls, .. } = &mut self.tasks;
            tokio::select! {
                biased;
                _ = self.control.changed() => {}
                () = self.member.changed() => {}
                () = self.account.pressure() => {}
                () = calls.0.notified() => {}
                snapshot = prober.changed() => self.tasks.accept_probe(snapshot),
                records = consumer.poll_partitions(timeout.min(IDLE_MAX)) => {
                    let records = records.inspect_err(|error| self.warn_of_truncation(error))?;
                    self.tasks.accept_input(records);
                }
                records = poll(restore_consumer) => {
                    self.tasks.accept_changelogs(records?)?;
                    fetched = true;
                }
            }
        } else {
            tokio::select! {
                biased;
                snapshot = self.tasks.prober.changed() => self.tasks.accept_probe(snapshot),
                () = std::future::ready(()) => {}
            }
        }
        if fetched && !self.tasks.restoring.is_empty() {
            self.schedule.restored(&self.instance);
        }
        Ok(())
    }

    /// Returns true if something has arrived, or a lag has become known.
    async fn poll_consumers(&mut self) -> Result<bool, Fault> {
        let caught_up = |tasks: &Tasks| tasks.active.values().map(|t| t.caught_up()).sum::<usize>();
        let before = caught_up(&self.tasks);
        let polled = self.tasks.consumer.poll_partitions(Duration::ZERO).await;
        let records = polled.inspect_err(|error| self.warn_of_truncation(error))?;
        let mut fetched = !records.is_empty();
        self.tasks.accept_input(records);
        if let Some(consumer) = &mut self.tasks.restore_consumer {
            let records = consumer.poll_partitions(Duration::ZERO).await?;
            fetched |= !records.is_empty();
            self.tasks.accept_changelogs(records)?;
        }
        Ok(fetched || caught_up(&self.tasks) != before)
    }

    /// The tasks start again at their committed offsets, and keep what they made of the lost records.
    fn warn_of_truncation(&self, error: &client_core::Error) {
        if let (client_core::Error::Truncated { .. }, Some(warnings)) =
            (error, &self.instance.config.warnings)
        {
            warnings
                .warn_inexact(&format!("{error}, so results may have records that it has lost"));
        }
    }

    fn publish(&mut self) {
        self.tasks.publish();
        if let Some(output) = &mut self.output {
            let produced = std::mem::take(&mut output.produced);
            self.instance.count(|metrics| metrics.records_produced_total += produced);
        }
    }

    fn set_running(&mut self, is_running: bool) {
        if self.running_since.is_some() != is_running {
            self.running_since = is_running.then(|| self.instance.env().now());
            self.instance.lifecycle.set_running(self.index, is_running);
        }
    }

    /// Drops all that is not committed. The next producer aborts the transaction.
    fn abandon(&mut self) {
        self.set_running(false);
        self.tasks.stop_all();
        self.output = None;
        self.reconcile_due = Some(self.instance.env().now());
    }

    async fn recover(&mut self, fault: Fault) -> Result<(), StreamsError> {
        let instance = Arc::clone(&self.instance);
        let env = instance.env();
        if let Some(began) = self.work_began.take() {
            let before = self.running_since.map(|since| began.saturating_duration_since(since));
            let configured = instance.config.producer().transaction_timeout;
            self.overruns.note(configured, before.unwrap_or_default(), env.now() - began);
        }
        if self.running_since.is_some_and(|since| env.now() - since >= RECOVERED_AFTER) {
            self.failing_since = None;
            self.backoff.reset();
        }
        let failing = env.now() - *self.failing_since.get_or_insert_with(|| env.now());
        match fault {
            Fault::Transient(error)
                if failing < instance.config.task_timeout && instance.has_group() =>
            {
                tracing::warn!("{self} resumes from its committed offsets: {error}");
                instance.lifecycle.set_transient_error(self.index, Some(error));
            }
            Fault::Transient(error) | Fault::Fatal(error) => Box::pin(self.handle(error)).await?,
        }
        instance.count(|metrics| metrics.recovery_total += 1);
        self.abandon();
        instance.unless_stopping(env.sleep(self.backoff.next(env.random()))).await;
        Ok(())
    }

    /// Asks the application's handler, and returns the error unless the thread starts again.
    async fn handle(&mut self, error: StreamsError) -> Result<(), StreamsError> {
        self.instance.count(|metrics| metrics.failed_stream_threads += 1);
        let is_final = matches!(error, StreamsError::ShutdownRequested(_));
        let response = if is_final || !self.instance.has_group() {
            UncaughtErrorResponse::ShutdownClient
        } else {
            self.instance.lifecycle.response_to(&error)
        };
        if response == UncaughtErrorResponse::ReplaceThread {
            tracing::error!("{self} is replaced: {error}");
            self.instance.lifecycle.set_transient_error(self.index, Some(error));
            self.failing_since = None;
            if self.member.has_failed() {
                (self.member, self.target) = (Member::join(&self.session, self.index), None);
            }
            return Ok(());
        }
        if response == UncaughtErrorResponse::ShutdownApplication {
            self.member.request_shutdown();
        }
        // Dead letters of the failed record are among these, if there are no transactions.
        if let Some(output) = self.output.as_mut().filter(|_| !self.instance.is_transactional()) {
            let delivered = async {
                _ = output.ready().await;
                output.producer.flush().await;
            };
            self.instance.within(FAREWELL_MAX, delivered).await;
        }
        Err(error)
    }

    /// Checkpoints the committed state, closes the tasks, and leaves the group.
    async fn close(mut self) -> Result<(), StreamsError> {
        let instance = Arc::clone(&self.instance);
        let is_clean = self.output.is_some() && !self.schedule.is_committing();
        let is_clean = is_clean && self.tasks.active.values().all(|task| !task.needs_commit());
        self.abandon();
        let mut result = Ok(());
        for stores in std::mem::take(&mut self.tasks.stopped).into_values() {
            result = result.and(stores.checkpoint().await);
        }
        let farewell = async {
            if instance.is_transactional() && !is_clean {
                // Readers need not wait for `transaction.timeout.ms`.
                Output::open(&self.session, &self.member, self.index, Overruns::default()).await?;
            }
            self.member.leave().await.map_err(Fault::from)
        };
        if let Some(Err(fault)) = instance.within(FAREWELL_MAX, Box::pin(farewell)).await {
            tracing::debug!("leaving group {}: {}", instance.id(), fault.into_error());
        }
        result
    }
}

/// Waits forever without a consumer.
async fn poll(
    consumer: &mut Option<Consumer>,
) -> Result<Vec<PartitionRecords>, client_core::Error> {
    match consumer {
        Some(consumer) => consumer.poll_partitions(IDLE_MAX).await,
        None => std::future::pending().await,
    }
}

impl std::fmt::Display for StreamThread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "thread {} of application {}", self.index + 1, self.instance.id())
    }
}
