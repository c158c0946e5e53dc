//! Tasks of connectors.

mod added;
mod batch;
mod batch_size;
mod commands;
mod counts;
pub(crate) mod cuts;
mod distortions;
mod errors;
mod guarantee;
mod handover;
mod inputs;
mod keys;
mod last_headers;
mod leased;
mod marks;
mod memory;
mod parking;
mod permissions;
mod pipeline;
mod read_rules;
mod record;
mod recovered;
mod replay;
mod reporter;
mod resync;
mod rows;
mod running;
mod schema_ids;
mod sent;
mod sink;
mod sink_offsets;
mod source;
mod source_commits;
mod status;
mod sweep;
mod tables;
mod topics;
mod transaction;
pub(crate) mod upgrade;
mod versions;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use budget::Account;
use client_core::{BoxFuture, Cluster, Consumer, Producer};
use connector::{Error, Plugin, SettingError, Settings};
use env::{Backoff, Env, Task};
use java_compat::Regex;
use system_topics::jobs::SINK_GROUP_PREFIX;
use wire::Str;

pub(crate) use batch_size::BATCH_BYTES_MAX;
pub(crate) use commands::Command;
pub(crate) use counts::Counts;
pub(crate) use errors::{Cause, Failure, Stage};
pub(crate) use guarantee::check_guarantee;
pub(crate) use inputs::REUSED_PREFIX;
pub(crate) use pipeline::{Conversion, Pipeline};
pub(crate) use running::{Assignment, RunningTask};
pub(crate) use topics::NewTopics;
pub(crate) use transaction::TransactionalId;

use crate::Properties;
use crate::client_settings::{ClientSettings, Purpose};
use crate::connector_settings::{TOPICS, TOPICS_REGEX};
use crate::herder::Ownership;
use crate::owner::check_owner;
use crate::review::review;
use crate::store::{State, TaskId};
use crate::worker::Worker;
use commands::Commands;
use errors::ErrorPolicy;
use guarantee::Guarantee;
use handover::Handover;
use permissions::report_suspension;
use sent::Sent;
use sink::SinkRun;
use source::SourceRun;
use status::TaskStatus;
use topics::KnownTopics;

/// The pause before the other side is tried again after it was away.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), RETRY_PAUSE_MAX);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// How long work waits until others know its state.
const STATUS_WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// A call of the connector that takes longer is shown in the task's status.
const SLOW_CALL: Duration = Duration::from_secs(60);
const OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// What the parts of a running task share.
struct Context {
    env: Env,
    account: Account,
    worker: Worker,
    id: TaskId,
    status: Arc<TaskStatus>,
    counts: Arc<Counts>,
}

/// A task that ends, where it waits next, with whoever looks after it.
pub(crate) struct AbortOnDrop<T>(pub(crate) Task<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Context {
    /// Returns when the task has an owner that no longer exists.
    async fn owner_lost(&self, given: &Properties) -> SettingError {
        let Some(cluster) = self.worker.as_owner(&self.env, given) else {
            return std::future::pending().await;
        };
        let lost = async {
            loop {
                if let Err(error) = check_owner(&cluster).await {
                    return error;
                }
                self.env.sleep(OWNER_CHECK_INTERVAL).await;
            }
        };
        let Ok(client) = &cluster else { return lost.await };
        tokio::select! {
            biased;
            error = lost => error,
            never = Box::pin(report_suspension(self, client)) => match never {},
        }
    }

    /// Notes that the task reads a topic.
    async fn uses(&self, topic: &str) {
        if !self.worker.settings().tracks_topics {
            return;
        }
        let now = self.env.clock().wall_ms();
        // Without this note only a list in the REST interface is shorter.
        if let Err(error) = self.worker.statuses().use_topic(&self.id, topic, now).await {
            tracing::warn!("task {}: cannot record active topic {topic}: {error}", self.id);
        }
    }

    fn is_waiting(&self) -> bool {
        self.counts.waiting_since.load(Ordering::Relaxed) != 0
    }

    async fn paused(&self) {
        self.counts.waiting_since.store(0, Ordering::Relaxed);
        self.status.publish(State::Paused, None).await;
    }

    /// Puts into the status why the task waits, unless it is paused.
    async fn waits(&self, trace: String) {
        let told = async {
            let (state, last) = self.status.last().await.unzip();
            if state == Some(State::Paused) || last.flatten().as_ref() == Some(&trace) {
                return;
            }
            if !self.is_waiting() {
                let now_ms = self.env.clock().wall_ms().max(1);
                self.counts.waiting_since.store(now_ms, Ordering::Relaxed);
            }
            self.status.publish(State::Running, Some(trace)).await;
        };
        // The cluster that keeps the status may be what is away.
        let _ = tokio::time::timeout(STATUS_WRITE_TIMEOUT, Box::pin(told)).await;
    }

    async fn retries(&self, reason: &str) {
        self.counts.errors.retried();
        self.waits(format!("{reason}. The task is retrying")).await;
    }

    /// Awaits a call of the connector, and reports it if it hangs.
    async fn watch<T>(&self, action: &str, mut call: BoxFuture<'_, T>) -> T {
        tokio::select! {
            biased;
            result = &mut call => return result,
            () = self.env.sleep(SLOW_CALL) => {}
        }
        if !self.is_waiting() {
            let seconds = SLOW_CALL.as_secs();
            let trace = format!(
                "{action} has taken over {seconds} s; check that the external system responds"
            );
            tracing::warn!("task {}: {trace}", self.id);
            self.waits(trace).await;
        }
        call.await
    }

    /// Tells that the task works.
    async fn works(&self) {
        self.counts.waiting_since.store(0, Ordering::Relaxed);
        self.status.publish(State::Running, None).await;
    }

    /// Tells that the task works again, if it was said that it waits.
    async fn goes_on(&self) {
        if self.is_waiting() {
            self.works().await;
        }
    }

    /// Waits before the next try, longer each time, or until there is a command. The status of the
    /// task says why.
    async fn wait(&self, reason: &str, commands: &mut Commands, backoff: &mut Backoff) {
        let delay = backoff.next(self.env.random());
        tracing::warn!("task {}: {reason}; retrying in {:.1} s", self.id, delay.as_secs_f32());
        self.retries(reason).await;
        tokio::select! {
            biased;
            _ = commands.changed() => {}
            () = self.env.sleep(delay) => {}
        }
    }
}

async fn run(
    context: &Context,
    (commands, ownership): (Commands, Ownership),
    given: &Properties,
) -> Result<(), Error> {
    let worker = &context.worker;
    let class = given.get("connector.class").map(String::as_str).unwrap_or_default();
    let catalogue = worker.catalogue().clone();
    let plugin = catalogue.connector(class).ok_or_else(|| {
        Error::Failed(format!("connector class {class} is not available on this worker"))
    })?;
    let settings = worker.resolve(given, plugin)?;
    reject_unsupported(worker, plugin, &settings)?;
    let pipeline = pipeline(context, &settings)?;
    let class = plugin.connector().description().class;
    let counts = Arc::clone(&context.counts.errors);
    let errors = ErrorPolicy::new((&context.id, class), &settings, counts)?;
    let client =
        |purpose| ClientSettings { worker: worker.settings(), connector: Some(&settings), purpose };
    let produce = client(Purpose::Produce);
    let cluster =
        Cluster::new(&context.env, produce.cluster(&format!("connector-producer-{}", context.id))?);
    let mut producer = produce.producer()?;
    match plugin {
        Plugin::Source(source) => {
            let cluster = cluster.counted(&context.counts.traffic);
            producer.isolates_invalid_records = errors.tolerates;
            let run = SourceRun {
                context,
                commands,
                pipeline,
                errors,
                topics: known_topics(context, &cluster, &settings)?,
                tables: tables::TableTopics::new(context, &cluster, &settings),
                offsets: worker.offsets().clone(),
                ownership,
                guarantee: Guarantee::new(context, source.as_ref(), &settings)?,
                transactions: None,
                producer: Producer::new(&cluster, producer.clone()),
                producer_config: producer,
                memory: memory::SourceMemory::new(&context.account),
                sent: Sent::default(),
                committed: Sent::default(),
                rejected: parking::source::RejectedRecords::default(),
                handover: Handover::default(),
                cuts: None,
                marks: None,
            };
            run_source(run, source.as_ref(), settings).await
        }
        Plugin::Sink(sink) => {
            let errors = errors.for_sink(sink.settings(), &settings, &cluster, producer).await?;
            let consume = client(Purpose::Consume);
            let config = consume.cluster(&format!("connector-consumer-{}", context.id))?;
            let group =
                consume.consumer(&format!("{SINK_GROUP_PREFIX}{}", context.id.connector))?;
            let cluster = Cluster::new(&context.env, config).counted(&context.counts.traffic);
            let group_id = group.group_id.clone().unwrap_or_default();
            Box::pin(upgrade::note_origin(context, commands.clone(), &cluster, &group_id)).await?;
            let batch_size = batch_size::BatchSize::new(&context.account, group.poll_records_max);
            let mut consumer = Consumer::new(&cluster, group);
            subscribe(&mut consumer, &settings)?;
            let conversion = (pipeline, Arc::new(errors));
            let cluster = cluster.separate();
            let run = SinkRun::new(context, commands, conversion, consumer, cluster, batch_size);
            run.run(sink.as_ref(), settings).await
        }
    }
}

fn pipeline(context: &Context, settings: &Settings) -> Result<Pipeline, Error> {
    let worker = &context.worker;
    let mut pipeline =
        Pipeline::new(worker.catalogue(), (worker.settings(), settings), &context.env)?;
    pipeline.keys = keys::KeySchemas::of_source(&worker.settings().all, settings);
    Ok(pipeline)
}

/// Runs a source, and beside it the verifications of its copy.
async fn run_source(
    run: SourceRun<'_>,
    source: &dyn connector::Source,
    settings: Settings,
) -> Result<(), Error> {
    let verifier = Arc::new(crate::verify::Verifier {
        worker: run.context.worker.clone(),
        name: run.context.id.connector.clone(),
        settings: settings.clone(),
        counts: Arc::clone(&run.context.counts),
    });
    tokio::select! {
        biased;
        result = Box::pin(run.run(source, settings)) => result,
        result = Box::pin(verifier.serve()), if source.source_tables().is_some() => result,
    }
}

fn known_topics(
    context: &Context,
    cluster: &Cluster,
    settings: &Settings,
) -> Result<KnownTopics, Error> {
    let worker = &context.worker;
    Ok(KnownTopics {
        id: context.id.clone(),
        cluster: cluster.clone(),
        new: if worker.settings().creates_topics {
            let mut new = NewTopics::new(settings)?;
            new.added = crate::copy::AddedTopics::new(worker, settings);
            new
        } else {
            NewTopics::none()
        },
        statuses: worker.settings().tracks_topics.then(|| worker.statuses().clone()),
        known: HashMap::new(),
    })
}

/// A stored config may be older than the rules of validation, or come from another worker.
fn reject_unsupported(worker: &Worker, plugin: &Plugin, settings: &Settings) -> Result<(), Error> {
    let found = review(worker.catalogue(), plugin, (&worker.settings().all, settings));
    found.rejected.into_iter().next().map_or(Ok(()), |error| Err(error.into()))
}

/// Compiles `topics.regex`.
pub(crate) fn topics_regex(settings: &Settings) -> Result<Regex, SettingError> {
    let regex = Regex::new(settings.required(&TOPICS_REGEX)?.trim());
    regex.map_err(|error| SettingError::new(TOPICS_REGEX.name, error.to_string()))
}

/// Returns whether a sink consumes a topic.
pub(crate) fn topic_filter(settings: &Settings) -> Result<impl Fn(&str) -> bool + use<>, Error> {
    let topics: Vec<String> = settings.list(&TOPICS)?.into_iter().map(str::to_owned).collect();
    let regex = topics.is_empty().then(|| topics_regex(settings)).transpose()?;
    Ok(move |topic: &str| match &regex {
        None => topics.iter().any(|it| it == topic),
        Some(regex) => regex.matches(topic).unwrap_or_else(|error| {
            tracing::error!("topic {topic} is not consumed: topics.regex: {error}");
            false
        }),
    })
}

fn subscribe(consumer: &mut Consumer, settings: &Settings) -> Result<(), Error> {
    let topics: Vec<Str> = settings.list(&TOPICS)?.into_iter().map(Str::copy_from).collect();
    if !topics.is_empty() {
        consumer.subscribe(&topics);
        return Ok(());
    }
    consumer.subscribe_matching(topic_filter(settings)?);
    consumer.discover_topics_early();
    Ok(())
}
