//! The topics of captured tables, which exist before the first row and do not lose rows to retention.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Cluster, ConfigChange, ConfigEntry, NewTopic, TOPIC_RESOURCE};
use connector::{Error, Record, Settings, SourceTable, Warnings};
use env::Instant;
use wire::messages::CreateTopicsRequest;
use wire::{ErrorCode, Str};

use super::pipeline::Pipeline;
use super::topics::KnownTopics;
use crate::client_settings::{ClientSettings, Purpose};
use crate::worker::Worker;

const POLICY: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";
const LAG: &str = "min.compaction.lag.ms";
const AUTO_CREATE: &str = "auto.create.topics.enable";
/// Keeps all records, with or without a key.
const UNCOMPACTED: [(&str, &str); 3] =
    [(POLICY, "delete"), (RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")];
/// How long the leaders get to learn a topic's new settings.
const PROPAGATION_TIME: Duration = Duration::from_secs(2);
/// Kafka's default, for a connector that may not read the cluster's.
const WEEK_MS: &str = "604800000";
/// How often the topics that have a warning are described again.
const REVIEW_INTERVAL: Duration = Duration::from_secs(30);
const REVIEW_TIMEOUT: Duration = Duration::from_secs(5);

/// What a table asks of its topic's settings.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// The connector's settings decide, or the last record of a key is not a row.
    Nothing,
    Compaction,
    /// A compacted topic cannot hold its TRUNCATE events as Debezium writes them.
    UnlimitedRetention,
    /// Its records have no key.
    NoCompaction,
}

/// The settings of a topic.
struct Configs(Vec<(Str, Str)>);

impl Configs {
    fn of(entries: Vec<ConfigEntry>) -> Self {
        Configs(entries.into_iter().filter_map(|it| Some((it.name, it.value?))).collect())
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|it| &*it.0 == name).map(|it| &*it.1)
    }

    fn has_policy(&self, policy: &str) -> bool {
        self.get(POLICY).unwrap_or("delete").contains(policy)
    }

    fn retention_ms(&self) -> Option<&str> {
        Some(self.get(RETENTION_MS).unwrap_or(WEEK_MS)).filter(|it| *it != "-1")
    }

    /// Whether it is compacted as [`Self::changes`] asks, and not as a user has chosen.
    fn has_own_compaction(&self) -> bool {
        self.get(POLICY) == Some("compact")
            && self.get(LAG).is_some_and(|lag| lag == WEEK_MS || Some(lag) == self.retention_ms())
    }

    /// The settings to change so that no row expires.
    fn changes(&self, need: Need) -> Vec<(&'static str, &str)> {
        let is_limited =
            self.retention_ms().is_some() || self.get(RETENTION_BYTES).is_some_and(|it| it != "-1");
        match need {
            _ if self.has_own_compaction() => Vec::new(),
            Need::NoCompaction | Need::UnlimitedRetention if self.has_policy("compact") => {
                UNCOMPACTED.to_vec()
            }
            _ if !is_limited || !self.has_policy("delete") => Vec::new(),
            Need::Compaction => {
                vec![(POLICY, "compact"), (LAG, self.retention_ms().unwrap_or(WEEK_MS))]
            }
            Need::UnlimitedRetention => vec![(RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")],
            Need::Nothing | Need::NoCompaction => Vec::new(),
        }
    }
}

pub(super) struct TableTopics {
    cluster: Cluster,
    worker: Worker,
    /// The result of [`Self::may_create`] for a connector without `topic.creation.*`.
    auto_creates: Option<bool>,
    warnings: Warnings,
    /// Receives the examples of a copy.
    counts: Option<Arc<super::Counts>>,
    needs: BTreeMap<Arc<str>, Need>,
    /// The compacted topics, and whether that was this module's choice.
    compacted: BTreeMap<String, bool>,
    /// The topics that have a warning, or whose settings are unknown.
    unsettled: BTreeSet<String>,
    review_due: Instant,
}

impl TableTopics {
    pub(super) fn new(context: &super::Context, cluster: &Cluster, settings: &Settings) -> Self {
        // The registry tells SQL nothing of keys that contain their schema.
        let keeps_examples = settings.given(crate::copy::COPY).is_some()
            && settings.given("key.converter").is_some_and(|it| it.ends_with("JsonConverter"));
        TableTopics {
            counts: keeps_examples.then(|| Arc::clone(&context.counts)),
            cluster: cluster.clone(),
            worker: context.worker.clone(),
            auto_creates: None,
            warnings: context.counts.warnings.clone(),
            needs: BTreeMap::new(),
            compacted: BTreeMap::new(),
            unsettled: BTreeSet::new(),
            review_due: context.env.now(),
        }
    }

    pub(super) fn is_compacted(&self, topic: &str) -> bool {
        self.compacted.contains_key(topic)
    }

    /// Ends the compaction that a table's topic got here, since it would reject a record without a key.
    ///
    /// # Errors
    /// [`Error::Retry`] until the connector or an administrator has changed the topic.
    pub(super) async fn allow_keyless(&mut self, topic: &str) -> Result<(), Error> {
        if self.compacted.get(topic) != Some(&true) {
            return Ok(());
        }
        let (name, admin) = (Str::copy_from(topic), Admin::new(&self.cluster));
        let retry = |error: client_core::Error| {
            Error::Retry(format!(
                "a record has no key, so topic {topic} needs {}, which the connector cannot set: {error}",
                list(&UNCOMPACTED)
            ))
        };
        if self.describe(&name).await.map_err(retry)?.has_own_compaction() {
            let changes = UNCOMPACTED
                .map(|it| (Str::from_static(it.0), ConfigChange::Set(Str::from_static(it.1))));
            admin.alter_configs(TOPIC_RESOURCE, &name, changes.into()).await.map_err(retry)?;
            tracing::warn!("a record has no key, so topic {topic} is no longer compacted");
        }
        self.cluster.env().sleep(PROPAGATION_TIME).await;
        self.compacted.remove(topic);
        Ok(())
    }

    /// Creates a table's topic, or checks the one that exists.
    ///
    /// # Errors
    /// The cluster is away. What it rejects fails the task only once the table has a row.
    pub(super) async fn declare(
        &mut self,
        table: &SourceTable,
        pipeline: &mut Pipeline,
        topics: &mut KnownTopics,
    ) -> Result<(), Error> {
        pipeline.follow_database();
        let Some(example) = pipeline.transform_in_place(&table.example) else { return Ok(()) };
        Box::pin(self.keep_example(&example, pipeline)).await;
        let (topic, name) = (&example.topic, Str::copy_from(&example.topic));
        let asked = topics.new.topic(&name)?;
        let is_asked = asked.is_some();
        let new = NewTopic { name: name.clone(), ..asked.unwrap_or_default() };
        let is_configured =
            new.configs.iter().any(|it| matches!(&*it.0, POLICY | RETENTION_MS | RETENTION_BYTES));
        let need = match table {
            _ if example.key.value.is_null() => Need::NoCompaction,
            _ if is_configured || !table.has_unique_key => Need::Nothing,
            SourceTable { has_truncates: true, .. } => Need::UnlimitedRetention,
            _ => Need::Compaction,
        };
        if self.needs.get(topic) == Some(&need) {
            return Ok(());
        }
        let is_missing = self.is_missing(&name).await;
        let is_absent = matches!(is_missing, Ok(true));
        let creates = is_absent && (is_asked || self.may_create().await?);
        let prepared = match is_missing {
            Ok(true) if creates => {
                // First, so that whoever waits for the topic finds its schemas. A real record has
                // the same failure, and the task's error handling then applies.
                if let Err(failure) = pipeline.write(&example).await {
                    tracing::warn!("cannot register the schemas of {topic}: {}", failure.message);
                }
                self.create(new, need).await.map(Some)
            }
            Ok(true) => Ok(None),
            Ok(false) => self.describe(&name).await.map(Some),
            Err(error) => Err(error),
        };
        match prepared {
            Ok(None) => _ = self.unsettled.insert(topic.to_string()),
            Ok(Some(configs)) => {
                topics.prepare(topic).await?;
                self.check(topic, need, &configs);
            }
            Err(error) if error.may_pass() => {
                return Err(Error::Retry(format!("cannot prepare topic {topic}: {error}")));
            }
            Err(error) => {
                tracing::warn!("cannot create or describe topic {topic}: {error}");
                self.unsettled.insert(topic.to_string());
            }
        }
        self.needs.insert(Arc::clone(topic), need);
        Ok(())
    }

    /// SQL takes the columns of an empty table from its example.
    async fn keep_example(&self, example: &Record, pipeline: &mut Pipeline) {
        let Some(counts) = &self.counts else { return };
        let topic = &example.topic;
        match pipeline.write(example).await {
            Ok(written) => {
                let parts = [written.key, written.value].map(Option::unwrap_or_default);
                counts.examples.lock().insert(Arc::clone(topic), parts);
            }
            Err(failure) => tracing::warn!("cannot describe {topic}: {}", failure.message),
        }
    }

    /// Whether the first record would create a topic anyway. If the brokers tell that neither to the
    /// connector nor to the worker, the ACLs decide.
    async fn may_create(&mut self) -> Result<bool, Error> {
        let worker = self.worker.settings();
        if !worker.creates_topics {
            return Ok(false);
        }
        if let Some(known) = self.auto_creates {
            return Ok(known);
        }
        let mut found = auto_creates(&self.cluster).await;
        if let Some(error) = found.as_ref().err().filter(|it| it.may_pass()) {
            return Err(Error::Retry(format!("cannot read the brokers' {AUTO_CREATE}: {error}")));
        }
        if found.is_err() {
            let client = ClientSettings { worker, connector: None, purpose: Purpose::Produce };
            let cluster = Cluster::new(self.cluster.env(), client.cluster("connect")?);
            found = auto_creates(&cluster).await;
        }
        let found = found
            .inspect_err(|error| tracing::info!("cannot read the brokers' {AUTO_CREATE}: {error}"));
        Ok(*self.auto_creates.insert(found.unwrap_or(true)))
    }

    async fn is_missing(&self, name: &Str) -> Result<bool, client_core::Error> {
        let topics = self.cluster.metadata(Some(std::slice::from_ref(name))).await?.topics;
        Ok(topics.iter().all(|it| it.error_code == ErrorCode::UnknownTopicOrPartition.code()))
    }

    async fn create(&self, mut new: NewTopic, need: Need) -> Result<Configs, client_core::Error> {
        let name = new.name.clone();
        let defaults = Configs(self.defaults(&new).await?);
        for (setting, value) in defaults.changes(need) {
            if new.configs.iter().all(|it| &*it.0 != setting) {
                new.configs.push((Str::copy_from(setting), Str::copy_from(value)));
            }
        }
        let configs = Configs([new.configs.clone(), defaults.0].concat());
        let admin = Admin::new(&self.cluster);
        match admin.create_topics(vec![new]).await?.pop().and_then(|it| it.1.err()) {
            None => Ok(configs),
            Some(client_core::Error::Refused { code: ErrorCode::TopicAlreadyExists, .. }) => {
                self.describe(&name).await
            }
            Some(error) => Err(error),
        }
    }

    /// The settings that a topic would get; none if the cluster does not tell them.
    async fn defaults(&self, new: &NewTopic) -> Result<Vec<(Str, Str)>, client_core::Error> {
        let mut request = CreateTopicsRequest { validate_only: true, ..Default::default() };
        request.topics.push(Default::default());
        let topic = &mut request.topics[0];
        topic.name = new.name.clone();
        topic.num_partitions = new.partitions.unwrap_or(-1);
        topic.replication_factor = new.replication_factor.unwrap_or(-1);
        let results = self.cluster.call(&request).await?.topics;
        let configs = results.into_iter().filter_map(|it| it.configs).flatten();
        Ok(configs.filter_map(|it| Some((it.name, it.value?))).collect())
    }

    async fn describe(&self, name: &Str) -> Result<Configs, client_core::Error> {
        let admin = Admin::new(&self.cluster);
        let found = admin.describe_configs(TOPIC_RESOURCE, std::slice::from_ref(name)).await?.pop();
        Ok(Configs::of(found.map(|it| it.1).transpose()?.unwrap_or_default()))
    }

    fn check(&mut self, topic: &str, need: Need, configs: &Configs) {
        if configs.has_policy("compact") {
            self.compacted
                .insert(topic.to_owned(), need != Need::Nothing && configs.has_own_compaction());
        } else {
            self.compacted.remove(topic);
        }
        let (key, changes) = (format!("{topic} retention"), configs.changes(need));
        if changes.is_empty() {
            self.unsettled.remove(topic);
            return self.warnings.clear(&key);
        }
        let changes = list(&changes);
        let text = if need != Need::Compaction && configs.has_policy("compact") {
            format!(
                "topic {topic} is compacted, so it rejects events without a key; set {changes} on it"
            )
        } else {
            format!(
                "retention deletes rows of a captured table from topic {topic}; set {changes} on the \
                 topic, and take a new snapshot if rows are gone"
            )
        };
        self.unsettled.insert(topic.to_owned());
        if self.warnings.set(&key, &text) {
            tracing::warn!("{text}");
        }
    }

    /// Checks the topics again that had a warning or were unknown.
    pub(super) async fn review(&mut self) {
        let now = self.cluster.env().now();
        if self.unsettled.is_empty() || now < self.review_due {
            return;
        }
        self.review_due = now + REVIEW_INTERVAL;
        let names: Vec<Str> = self.unsettled.iter().map(|it| Str::copy_from(it)).collect();
        let admin = Admin::new(&self.cluster);
        let describing = admin.describe_configs(TOPIC_RESOURCE, &names);
        // Without a response the warnings stay.
        let Ok(Ok(found)) = tokio::time::timeout(REVIEW_TIMEOUT, describing).await else { return };
        for (topic, entries) in found {
            match (entries, self.needs.get(&*topic).copied()) {
                (Ok(entries), Some(need)) => self.check(&topic, need, &Configs::of(entries)),
                // Asking again would fill the audit log with denials.
                (Err(error), _) if !error.may_pass() => {
                    tracing::warn!("cannot check the retention of topic {topic}: {error}");
                    self.unsettled.remove(&*topic);
                }
                _ => {}
            }
        }
    }
}

fn list(settings: &[(&str, &str)]) -> String {
    settings.iter().map(|it| format!("{}={}", it.0, it.1)).collect::<Vec<_>>().join(",")
}

async fn auto_creates(cluster: &Cluster) -> Result<bool, client_core::Error> {
    let brokers = cluster.metadata(Some(&[])).await?.brokers;
    let Some(broker) = brokers.first() else { return Ok(true) };
    let entries = Admin::new(cluster).report(broker.node_id, AUTO_CREATE).await?;
    Ok(!entries.iter().any(|it| &*it.0 == AUTO_CREATE && it.1.eq_ignore_ascii_case("false")))
}
