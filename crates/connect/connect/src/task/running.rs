//! Starts a task, and watches it from the worker's thread.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use budget::Account;
use connector::Error;
use env::{Env, Task, TaskError};
use tokio::sync::watch;

use super::commands::{Command, Commands, stopped};
use super::permissions::run_while_permitted;
use super::status::TaskStatus;
use super::{AbortOnDrop, Context, Counts};
use crate::Properties;
use crate::herder::Ownership;
use crate::store::{State, TaskId};
use crate::worker::Worker;

/// What a task is made of.
pub(crate) struct Assignment {
    pub(crate) id: TaskId,
    pub(crate) settings: Arc<Properties>,
    pub(crate) command: Command,
    /// The generation of the group that assigned it.
    pub(crate) generation: i32,
    pub(crate) ownership: Ownership,
}

/// A task that was started here. It stops when this is dropped.
pub(crate) struct RunningTask {
    pub(crate) settings: Arc<Properties>,
    pub(crate) counts: Arc<Counts>,
    command: watch::Sender<Command>,
    done: Task<()>,
    /// Also maintains the status of a task that has failed.
    _status: AbortOnDrop<()>,
}

impl RunningTask {
    /// Starts a task on one of the worker's threads for tasks.
    pub(crate) fn start(worker: &Worker, assignment: Assignment) -> std::io::Result<Self> {
        let Assignment { id, settings, command, generation, ownership } = assignment;
        let thread = worker.threads().choose(worker.env())?;
        let counts = Arc::new(Counts::default());
        let (sender, commands) = Commands::new(command);
        let copy = settings.get(crate::copy::COPY).cloned();
        let status = Arc::new(TaskStatus::new(
            worker.clone(),
            id.clone(),
            generation,
            copy,
            Arc::clone(&counts),
        ));
        let maintained = worker.env().spawn("connector status", Arc::clone(&status).maintain());
        let supervisor = Supervisor {
            thread,
            worker: worker.clone(),
            id,
            settings: Arc::clone(&settings),
            ownership,
            commands,
            status,
            counts: Arc::clone(&counts),
        };
        let done = worker.env().spawn("connector", supervisor.run());
        Ok(RunningTask {
            settings,
            counts,
            command: sender,
            done,
            _status: AbortOnDrop(maintained),
        })
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.done.is_finished()
    }

    /// Tells the task what to do.
    pub(crate) fn command(&self, command: Command) {
        self.command.send_if_modified(|now| std::mem::replace(now, command) != command);
    }

    /// Stops the task, and waits until it has ended, or for at most `limit`.
    pub(crate) async fn stop(self, limit: Duration) {
        self.command(Command::Stop);
        let RunningTask { mut done, .. } = self;
        if tokio::time::timeout(limit, &mut done).await.is_err() {
            tracing::warn!("a task did not stop within {} ms and was cancelled", limit.as_millis());
            done.abort();
        }
    }
}

/// Runs apart from the task, so that it can also report a panic.
struct Supervisor {
    thread: Arc<Env>,
    worker: Worker,
    id: TaskId,
    settings: Arc<Properties>,
    ownership: Ownership,
    commands: Commands,
    status: Arc<TaskStatus>,
    counts: Arc<Counts>,
}

impl Supervisor {
    /// Runs the task until it ends. The task of a held connector starts again when that is resumed.
    async fn run(mut self) {
        let pool = self.thread.memory_pool().clone();
        let job = self.worker.job_id(&self.id.connector);
        loop {
            let (failure, is_held) = match pool.start_job(&job) {
                Ok(account) => (self.run_once(&account).await, account.check().is_err()),
                Err(held) => (Some(held.to_string()), true),
            };
            if let Some(trace) = &failure {
                tracing::error!("task {} failed: {trace}", self.id);
            }
            self.counts.disconnected();
            self.counts.waiting_since.store(0, Ordering::Relaxed);
            let state = if failure.is_some() { State::Failed } else { State::Unassigned };
            self.status.publish(state, failure).await;
            if !is_held {
                return;
            }
            tokio::select! {
                biased;
                () = stopped(&mut self.commands) => return,
                () = pool.resumed(&job) => {}
            }
        }
    }

    /// Returns why the task has failed, if it has.
    async fn run_once(&self, account: &Account) -> Option<String> {
        let context = Context {
            env: Env::clone(&self.thread),
            account: account.clone(),
            worker: self.worker.clone(),
            id: self.id.clone(),
            status: Arc::clone(&self.status),
            counts: Arc::clone(&self.counts),
        };
        let given = Arc::clone(&self.settings);
        let commands = self.commands.clone();
        let ownership = self.ownership.clone();
        let running = Box::pin(async move {
            let result = tokio::select! {
                biased;
                cause = context.account.stopped() => Err(Error::Failed(cause.to_string())),
                error = context.owner_lost(&given) => Err(error.into()),
                result = run_while_permitted(&context, commands, ownership, &given) => result,
                never = Box::pin(context.keep_record()) => match never {},
            };
            context.try_to_save_record(false).await;
            result
        });
        let running = self.thread.metered(account, running);
        let mut running = AbortOnDrop(self.thread.spawn("connector task", running));
        match (&mut running.0).await {
            Ok(Ok(())) | Err(TaskError::Aborted(_)) => None,
            Ok(Err(error)) => Some(self.counts.errors.trace(&error)),
            Err(TaskError::Panicked { message, .. }) => {
                Some(format!("the connector panicked: {message}"))
            }
        }
    }
}
