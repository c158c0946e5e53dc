//! One persistent query on this server: a Streams application, and the task that keeps it running.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metrics::Counter;
use ottla_streams::KafkaStreams;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql::{PersistentQuery, QueryDefinition, RunMode};
use tokio::sync::watch;

use super::application::{Run, build, follow_indexes, with_sql_remedy};
use super::bad_records::{check_alignment, describe};
use super::encrypted;
use super::placement::{Observed, Seat};
use super::topics::Dependencies;
use crate::authors::AuthorCheck;
use crate::commands::Origin;
use crate::epochs::feed;
use crate::peers::Address;
use crate::processing_log::QueryLog;
use crate::server::Server;
use crate::standard::{Step, drive_replacement};

/// The first restart delay of a replaced query, which fails until the other servers have stopped
/// its old version.
const REPLACED_BACKOFF: Duration = Duration::from_millis(250);
/// Lets the reads end that were planned for the stores of a view before its switch.
const HOLD_DELAY: Duration = Duration::from_millis(500);

/// An error that stopped a query, as `EXPLAIN` shows it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct QueryError {
    pub(crate) timestamp: i64,
    pub(crate) error_message: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
}

impl QueryError {
    pub(super) fn new(server: &Server, error_message: String) -> Self {
        Self { timestamp: server.env.clock().wall_ms(), error_message, kind: "UNKNOWN".into() }
    }
}

#[derive(Clone)]
enum Desired {
    Run(Arc<QueryDefinition>, Arc<Origin>, RunMode),
    /// Close, and keep state and internal topics.
    ShutDown,
    Terminate(Arc<QueryDefinition>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Changing,
    /// It runs, or has failed.
    Settled,
    Ended,
}

/// Why a run of the application has ended without an error.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Stopped,
    /// Other servers have taken the query.
    Moved,
}

#[derive(Default)]
pub(super) struct Status {
    /// The last application, which may have failed.
    pub(super) application: Option<Arc<KafkaStreams>>,
    /// The servers that should run the query, while this one only observes it.
    pub(super) placed_on: Option<Vec<Address>>,
    pub(super) is_paused: bool,
    pub(super) has_failed: bool,
    /// Set while a view has long been waiting for another.
    pub(super) wait: Option<String>,
    pub(super) errors: VecDeque<QueryError>,
}

pub(crate) struct Running {
    pub(crate) id: String,
    /// Tells apart queries that had the same ID one after the other.
    pub(super) created: i64,
    pub(crate) log: Arc<QueryLog>,
    pub(crate) restarts: Counter,
    /// Whether this server has seen it at the end of its input since it last failed.
    pub(crate) has_caught_up: AtomicBool,
    /// Set while it is replacing a view.
    pub(crate) step: Mutex<Option<Step>>,
    pub(super) status: Mutex<Status>,
    pub(super) observed: Observed,
    author: AuthorCheck,
    desired: watch::Sender<Desired>,
    progress: watch::Sender<Progress>,
}

impl Running {
    /// Starts a query, after the `previous` one with its ID has deleted its state.
    pub(super) fn start(
        server: &Arc<Server>,
        (query, origin): (&Arc<QueryDefinition>, &Arc<Origin>),
        mode: RunMode,
        is_paused: bool,
        previous: Option<Arc<Running>>,
    ) -> Arc<Self> {
        let running = Arc::new(Self {
            id: query.id.clone(),
            created: origin.created,
            log: QueryLog::new(&server.log, &query.id),
            restarts: Counter::new(),
            has_caught_up: AtomicBool::new(false),
            status: Mutex::new(Status { is_paused, ..Status::default() }),
            step: Mutex::default(),
            observed: Observed::default(),
            author: AuthorCheck::default(),
            desired: watch::Sender::new(Desired::Run(Arc::clone(query), Arc::clone(origin), mode)),
            progress: watch::Sender::new(Progress::Changing),
        });
        let (own, shared) = (Arc::clone(&running), Arc::clone(server));
        drop(server.env.spawn("sql query", async move {
            if let Some(previous) = previous {
                previous.settled().await;
            }
            let replacing = async {
                drive_replacement(&shared, &own).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                () = own.supervise(&shared) => {}
                () = replacing => {}
                () = Box::pin(own.keep_warnings(&shared)) => {}
            }
            own.progress.send_replace(Progress::Ended);
        }));
        running
    }

    pub(super) fn update(
        &self,
        query: &Arc<QueryDefinition>,
        origin: &Arc<Origin>,
        mode: RunMode,
        is_paused: bool,
    ) {
        if !matches!(&*self.desired.borrow(), Desired::Run(old, by, was)
            if old.is_same(query) && *was == mode && by.user == origin.user
                && by.address == origin.address)
        {
            self.request(Desired::Run(Arc::clone(query), Arc::clone(origin), mode));
        }
        let mut status = self.status.lock();
        if std::mem::replace(&mut status.is_paused, is_paused) != is_paused
            && let Some(application) = &status.application
        {
            if is_paused { application.pause() } else { application.resume() }
        }
    }

    pub(super) fn terminate(&self) {
        let desired = self.desired.borrow().clone();
        if let Desired::Run(query, ..) = desired {
            self.request(Desired::Terminate(query));
        }
    }

    pub(super) fn shut_down(&self) {
        self.request(Desired::ShutDown);
    }

    fn request(&self, desired: Desired) {
        self.desired.send_replace(desired);
        self.progress.send_if_modified(|progress| {
            *progress != Progress::Ended
                && std::mem::replace(progress, Progress::Changing) != Progress::Changing
        });
    }

    pub(super) fn has_ended(&self) -> bool {
        *self.progress.borrow() == Progress::Ended
    }

    /// Waits until the last request has been carried out.
    pub(super) async fn settled(&self) {
        _ = self.progress.subscribe().wait_for(|progress| *progress != Progress::Changing).await;
    }

    pub(crate) fn last_error(&self) -> Option<String> {
        self.status.lock().errors.back().map(|error| error.error_message.clone())
    }

    /// The error that has stopped it, until it is restarted.
    pub(crate) fn failure(&self) -> Option<String> {
        let has_failed = self.status.lock().has_failed;
        has_failed.then(|| self.last_error())?
    }

    /// The application, unless it has failed.
    pub(crate) fn application(&self) -> Option<Arc<KafkaStreams>> {
        let status = self.status.lock();
        status.application.clone().filter(|_| !status.has_failed)
    }

    async fn supervise(&self, server: &Arc<Server>) {
        let mut desired = self.desired.subscribe();
        let mut backoff = server.config.backoff_initial;
        loop {
            let wanted = desired.borrow_and_update().clone();
            if matches!(wanted, Desired::Run(_, _, RunMode::Held)) {
                server.env.sleep(HOLD_DELAY).await;
            }
            let last = self.status.lock().application.clone();
            if let Some(last) = last {
                self.close(&last, matches!(wanted, Desired::Terminate(_))).await;
            } else if let Desired::Terminate(query) = &wanted
                && let Err(error) = server.delete_state(query).await
            {
                tracing::debug!("query {} left internal topics or its group: {error}", self.id);
            }
            let job = server.job_id(&self.id);
            let pool = server.env.memory_pool();
            if matches!(wanted, Desired::Terminate(_)) && pool.hold_of(&job).is_some() {
                pool.resume_job(&job);
            }
            let Desired::Run(query, origin, mode) = wanted else { return };
            if mode == RunMode::Held {
                self.progress.send_replace(Progress::Settled);
                _ = desired.changed().await;
                continue;
            }
            let query = match query.plan() {
                Ok(query) => Arc::clone(query),
                Err(error) => {
                    // Functions are loaded at the start, so only another statement can help.
                    self.fail(server, error.to_string());
                    _ = desired.changed().await;
                    continue;
                }
            };
            tokio::select! {
                biased;
                _ = desired.changed() => backoff = REPLACED_BACKOFF.min(server.config.backoff_initial),
                () = self.run_unless_held(server, (&query, &origin), mode, &mut backoff) => {}
            }
        }
    }

    async fn close(&self, application: &KafkaStreams, is_terminated: bool) {
        // Closing returns the error that the application failed with, which is known already.
        if !is_terminated {
            _ = application.close().await;
            return;
        }
        _ = application.close_and_clean_up().await;
        // This fails while another server still runs the query. That one tries again.
        if let Err(error) = application.delete_internal_topics().await {
            tracing::debug!("query {} left internal topics or its group: {error}", self.id);
        }
        tracing::info!("query {} was terminated", self.id);
    }

    /// Runs it once, metered. If it is held, or the memory guard stops it, this waits until it is resumed.
    async fn run_unless_held(
        &self,
        server: &Arc<Server>,
        query: (&Arc<PersistentQuery>, &Origin),
        mode: RunMode,
        backoff: &mut Duration,
    ) {
        let pool = server.env.memory_pool();
        let job = server.job_id(&self.id);
        let cause = match pool.start_job(&job) {
            Err(hold) => hold,
            Ok(account) => {
                let is_muted = mode == RunMode::Muted;
                let run = Run { cuts: Arc::default(), rules: Arc::default(), account, is_muted };
                let running = Box::pin(self.run_and_back_off(server, query, &run, backoff));
                tokio::select! {
                    biased;
                    cause = run.account.stopped() => cause,
                    () = server.env.metered(&run.account, running) => return,
                }
            }
        };
        let last = self.status.lock().application.clone();
        if let Some(last) = last {
            self.close(&last, false).await;
        }
        self.fail(server, pool.hold_of(&job).unwrap_or(cause).to_string());
        pool.resumed(&job).await;
        self.restarts.add(1);
    }

    async fn run_and_back_off(
        &self,
        server: &Arc<Server>,
        query: (&Arc<PersistentQuery>, &Origin),
        run: &Run,
        backoff: &mut Duration,
    ) {
        let began = server.env.now();
        let mut tasks = None;
        let result = self.run(server, query, run, &mut tasks).await;
        if result == Ok(End::Moved) {
            tracing::info!("query {} has moved to other servers", self.id);
            return;
        }
        if let Some(before) = tasks
            && server.fit_input_tasks(query.0).await.is_ok_and(|now| now > before)
        {
            tracing::info!("query {} restarts for the new partitions of its inputs", self.id);
            self.restarts.add(1);
            return;
        }
        let message = result.err().unwrap_or_else(|| "It stopped".to_owned());
        if server.env.now().saturating_duration_since(began) > server.config.backoff_max {
            *backoff = server.config.backoff_initial;
        }
        self.fail(server, with_sql_remedy(message));
        if !Dependencies::returned(server, query.0).await {
            let doubled = (*backoff * 2).min(server.config.backoff_max);
            *backoff = tokio::select! {
                biased;
                () = server.env.sleep(*backoff) => doubled,
                () = Box::pin(Dependencies::changed(server, query.0)) => doubled,
                // A long suspension must delay neither the restart nor the retries after it.
                () = self.author.denial_changed(server, query.0, query.1) => {
                    server.config.backoff_initial
                }
            };
        }
        self.restarts.add(1);
    }

    fn fail(&self, server: &Server, message: String) {
        tracing::error!("query {} failed: {message}", self.id);
        self.log.failed(&message);
        // While it restarts, a read must wait to see whether it gets past the error.
        self.has_caught_up.store(false, Ordering::Relaxed);
        {
            let mut status = self.status.lock();
            status.has_failed = true;
            status.placed_on = None;
            status.errors.push_back(QueryError::new(server, message));
            if status.errors.len() > server.config.errors_max.max(1) {
                status.errors.pop_front();
            }
        }
        self.progress.send_replace(Progress::Settled);
    }

    /// Runs the application until it fails or moves. `tasks` gets the result of
    /// [`Server::fit_input_tasks`].
    async fn run(
        &self,
        server: &Arc<Server>,
        (query, origin): (&Arc<PersistentQuery>, &Origin),
        run: &Run,
        tasks: &mut Option<i32>,
    ) -> Result<End, String> {
        let Run { cuts, rules, .. } = run;
        let mut application =
            self.install(build(server, (&**query, origin), &self.log, false, run).await?);
        let mut seat = Seat::new(server, self, Arc::clone(&application)).await;
        Box::pin(seat.wait(|| _ = self.progress.send_replace(Progress::Settled))).await;
        // Only now, because terminating the query needs the application for its internal topics.
        self.author.check(server, query, origin)?;
        let mut dependencies = Dependencies::new(server, query);
        dependencies.check().await?;
        Box::pin(check_alignment(server, query)).await?;
        // A server that cannot reach the command topic keeps its queries running.
        if let Err(error) = Box::pin(self.compare_topics(server, query, origin)).await {
            tracing::warn!("query {} cannot compare the IDs of its topics: {error}", self.id);
        }
        Box::pin(rules.load(server, query.schema_ids())).await.map_err(|error| error.message)?;
        for source in &query.sources {
            Box::pin(server.load_read_rules(&source.topic)).await;
        }
        crate::tables::audit(server, query).await.map_err(|error| error.message)?;
        *tasks = Some(server.fit_input_tasks(query).await.map_err(|error| error.message)?);
        let in_memory = encrypted::needs_memory(server, query).await?;
        if in_memory {
            application =
                self.install(build(server, (&**query, origin), &self.log, true, run).await?);
        }
        self.status.lock().has_failed = false;
        let running = async {
            application.start()?;
            application.running().await?;
            tracing::info!("query {} is running", self.id);
            self.progress.send_replace(Progress::Settled);
            application.stopped().await
        };
        let report = |wait: Option<String>| self.status.lock().wait = wait;
        let result = tokio::select! {
            biased;
            result = running => result.map(|()| End::Stopped).map_err(|error| describe(query, &error)),
            () = Box::pin(seat.displaced(&application)) => Ok(End::Moved),
            denial = self.author.denied(server, query, origin) => Err(denial),
            () = follow_indexes(server, query, &application) => Ok(End::Stopped),
            () = Box::pin(feed(server, &self.id, cuts, &report)), if query.has_epochs() => {
                // It restarts at once, even if the new partitions need no new task.
                *tasks = Some(0);
                Ok(End::Stopped)
            }
            problem = dependencies.lost() => Err(problem),
            problem = encrypted::outgrown(server, &application), if in_memory => Err(problem),
            problem = encrypted::erased(server, query), if in_memory => Err(problem),
        };
        _ = application.close().await;
        result
    }

    fn install(&self, application: KafkaStreams) -> Arc<KafkaStreams> {
        let mut status = self.status.lock();
        if status.is_paused {
            application.pause();
        }
        Arc::clone(status.application.insert(Arc::new(application)))
    }
}
