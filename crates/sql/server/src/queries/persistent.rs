//! One persistent query on this server: a Streams application, and the task that keeps it running.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use metrics::Counter;
use ottla_streams::{Embedding, ErrorResponse, KafkaStreams, LocalState, Mode, StreamsConfig};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql::PersistentQuery;
use tokio::sync::watch;

use super::encrypted;
use super::hooks::hooks;
use super::topics::Dependencies;
use crate::authors::AuthorCheck;
use crate::commands::Origin;
use crate::peers::address_text;
use crate::processing_log::QueryLog;
use crate::server::Server;

/// Where ksqlDB's defaults differ from those of Streams.
const DEFAULTS: [(&str, &str); 2] =
    [("cache.max.bytes.buffering", "10000000"), ("commit.interval.ms", "2000")];
/// The first restart delay of a replaced query, which fails until the other servers have stopped
/// its old version.
const REPLACED_BACKOFF: Duration = Duration::from_millis(250);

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
    Run(Arc<PersistentQuery>, Arc<Origin>),
    /// Close, and keep state and internal topics.
    ShutDown,
    Terminate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Changing,
    /// It runs, or has failed.
    Settled,
    Ended,
}

#[derive(Default)]
pub(super) struct Status {
    /// The last application, which may have failed.
    pub(super) application: Option<Arc<KafkaStreams>>,
    pub(super) is_paused: bool,
    pub(super) has_failed: bool,
    pub(super) errors: VecDeque<QueryError>,
}

pub(crate) struct Running {
    pub(crate) id: String,
    /// Tells apart queries that had the same ID one after the other.
    pub(super) created: i64,
    pub(crate) log: Arc<QueryLog>,
    pub(crate) restarts: Counter,
    pub(super) status: Mutex<Status>,
    author: AuthorCheck,
    desired: watch::Sender<Desired>,
    progress: watch::Sender<Progress>,
}

impl Running {
    /// Starts a query, after the `previous` one with its ID has deleted its state.
    pub(super) fn start(
        server: &Arc<Server>,
        (query, origin): (&Arc<PersistentQuery>, &Arc<Origin>),
        is_paused: bool,
        previous: Option<Arc<Running>>,
    ) -> Arc<Self> {
        let running = Arc::new(Self {
            id: query.id.clone(),
            created: origin.created,
            log: QueryLog::new(&server.log, &query.id),
            restarts: Counter::new(),
            status: Mutex::new(Status { is_paused, ..Status::default() }),
            author: AuthorCheck::default(),
            desired: watch::Sender::new(Desired::Run(Arc::clone(query), Arc::clone(origin))),
            progress: watch::Sender::new(Progress::Changing),
        });
        let (own, shared) = (Arc::clone(&running), Arc::clone(server));
        drop(server.env.spawn("sql query", async move {
            if let Some(previous) = previous {
                previous.settled().await;
            }
            own.supervise(&shared).await;
            own.progress.send_replace(Progress::Ended);
        }));
        running
    }

    pub(super) fn update(
        &self,
        query: &Arc<PersistentQuery>,
        origin: &Arc<Origin>,
        is_paused: bool,
    ) {
        if !matches!(&*self.desired.borrow(), Desired::Run(old, _) if Arc::ptr_eq(old, query)) {
            self.request(Desired::Run(Arc::clone(query), Arc::clone(origin)));
        }
        let mut status = self.status.lock();
        if std::mem::replace(&mut status.is_paused, is_paused) != is_paused
            && let Some(application) = &status.application
        {
            if is_paused { application.pause() } else { application.resume() }
        }
    }

    pub(super) fn terminate(&self) {
        self.request(Desired::Terminate);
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

    pub(super) fn last_error(&self) -> Option<String> {
        self.status.lock().errors.back().map(|error| error.error_message.clone())
    }

    /// The application, unless it has failed.
    pub(super) fn application(&self) -> Option<Arc<KafkaStreams>> {
        let status = self.status.lock();
        status.application.clone().filter(|_| !status.has_failed)
    }

    async fn supervise(&self, server: &Server) {
        let mut desired = self.desired.subscribe();
        let mut backoff = server.config.backoff_initial;
        loop {
            let wanted = desired.borrow_and_update().clone();
            let last = self.status.lock().application.clone();
            if let Some(last) = last {
                self.close(&last, matches!(wanted, Desired::Terminate)).await;
            }
            let Desired::Run(query, origin) = wanted else { return };
            tokio::select! {
                biased;
                _ = desired.changed() => backoff = REPLACED_BACKOFF.min(server.config.backoff_initial),
                () = self.run_and_back_off(server, (&query, &origin), &mut backoff) => self.restarts.add(1),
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

    async fn run_and_back_off(
        &self,
        server: &Server,
        query: (&PersistentQuery, &Origin),
        backoff: &mut Duration,
    ) {
        let began = server.env.now();
        let mut message =
            self.run(server, query).await.err().unwrap_or_else(|| "It stopped".to_owned());
        // The library's remedy is for its own applications.
        if let Some(at) = message.find("kafka-streams-application-reset") {
            message.truncate(message[..at].rfind(". ").unwrap_or(at));
            message.push_str(". Drop the query's sink, and create it again");
        }
        if server.env.now().saturating_duration_since(began) > server.config.backoff_max {
            *backoff = server.config.backoff_initial;
        }
        tracing::error!("query {} failed: {message}", self.id);
        self.log.failed(&message);
        {
            let mut status = self.status.lock();
            status.has_failed = true;
            status.errors.push_back(QueryError::new(server, message));
            if status.errors.len() > server.config.errors_max.max(1) {
                status.errors.pop_front();
            }
        }
        self.progress.send_replace(Progress::Settled);
        if !Dependencies::returned(server, query.0).await {
            server.env.sleep(*backoff).await;
            *backoff = (*backoff * 2).min(server.config.backoff_max);
        }
    }

    /// Runs the application until it fails.
    async fn run(
        &self,
        server: &Server,
        (query, origin): (&PersistentQuery, &Origin),
    ) -> Result<(), String> {
        let mut application = self.install(self.build(server, query, false).await?);
        // Only now, because terminating the query needs the application for its internal topics.
        self.author.check(server, query, origin).await?;
        let mut dependencies = Dependencies::new(server, query);
        dependencies.check().await?;
        let in_memory = encrypted::needs_memory(server, query).await?;
        if in_memory {
            application = self.install(self.build(server, query, true).await?);
        }
        self.status.lock().has_failed = false;
        let running = async {
            application.start()?;
            application.running().await?;
            tracing::info!("query {} is running", self.id);
            self.progress.send_replace(Progress::Settled);
            application.stopped().await
        };
        let result = tokio::select! {
            biased;
            result = running => result.map_err(|error| error.to_string()),
            denial = self.author.denied(server, query, origin) => Err(denial),
            problem = dependencies.lost() => Err(problem),
            problem = encrypted::outgrown(server, &application), if in_memory => Err(problem),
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

    async fn build(
        &self,
        server: &Server,
        query: &PersistentQuery,
        in_memory: bool,
    ) -> Result<KafkaStreams, String> {
        let workers = server.workers().await.map_err(|error| error.message)?;
        let hooks = hooks(server, &server.own, &self.log);
        let topology = query.topology(&hooks).map_err(|it| it.to_string())?;
        let mut config = StreamsConfig::new(&server.config.group_of(&query.id), "localhost:9092");
        let of_server = server.config.settings.streams_properties();
        let given = of_server.iter().chain(&query.streams_properties);
        let given = given.map(|(name, value)| (name.as_str(), value.as_str()));
        let address = server.peers.own().map(address_text).unwrap_or_default();
        let fixed = [
            ("application.server", address.as_str()),
            // Sources have their own policy. This one is for repartition topics.
            ("auto.offset.reset", "earliest"),
            ("allow.auto.create.topics", "false"),
        ];
        for (name, value) in DEFAULTS.into_iter().chain(given).chain(fixed) {
            config.set(name, value).map_err(|error| error.to_string())?;
        }
        let (listener, skips) = (hooks.late_record_listener(), query.skips_unwritable_results);
        config.set_late_record_listener(move |late| listener(late));
        config.set_production_handler(move |error: &ottla_streams::Error| {
            hooks.log_production_error(error);
            if skips { ErrorResponse::Continue } else { ErrorResponse::Fail }
        });
        let state = if in_memory { LocalState::in_memory() } else { workers.state.clone() };
        let cluster = workers.cluster.clone();
        KafkaStreams::embedded(topology, config, Embedding { cluster, state, mode: Mode::Group })
            .map_err(|error| error.to_string())
    }
}
