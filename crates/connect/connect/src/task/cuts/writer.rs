//! Writes the cuts of a copy's source.

use std::time::Duration;

use bytes::Bytes;
use client_core::{Cluster, NewTopic, Producer, ProducerConfig, ProducerRecord, StateTopic};
use connector::{Error, Record, Settings, SourceTask};
use env::Instant;
use wire::Str;

use super::boundaries::{Boundaries, Marker};
use super::{Cut, commits_topic, list_ends, own_topics};
use crate::task::source::SourceRun;
use crate::task::transaction::COMMIT_PAUSE;

/// The least time between two cuts, and the most while records flow. A change waits for the next one.
const INTERVAL_MIN: Duration = Duration::from_millis(5);
const INTERVAL_MAX: Duration = Duration::from_secs(2);
/// The least time after a cut that has failed. Each failure is logged, and some are immediate.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The source sends nothing during a cut, so it works this many times as long before the next.
const INTERVAL_FACTOR: u32 = 10;
const TIMEOUT: Duration = Duration::from_secs(10);
/// All cuts have one key, so compaction leaves the newest.
const KEY: &[u8] = b"cut";
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "16777216")];

pub(in crate::task) struct CutWriter {
    copy: String,
    topic: Str,
    /// Its records are in no Kafka transaction, and do not wait behind rows.
    producer: Producer,
    boundaries: Boundaries,
    last: Cut,
    /// Whether a topic may have grown since the last cut.
    is_outdated: bool,
    due: Instant,
}

impl CutWriter {
    async fn append(&mut self, cut: Cut) -> Result<(), client_core::Error> {
        let record = ProducerRecord {
            topic: self.topic.clone(),
            partition: Some(0),
            key: Some(Bytes::from_static(KEY)),
            value: Some(serde_json::json!(cut).to_string().into()),
            ..ProducerRecord::default()
        };
        let delivered = self.producer.send(record).await?.settled().await;
        delivered.map_err(std::sync::Arc::unwrap_or_clone)?;
        self.last = cut;
        Ok(())
    }

    /// The topics of an earlier run stay in the cuts, since the sink may not have read them yet.
    async fn cut(
        &mut self,
        cluster: &Cluster,
        mut names: Vec<Str>,
    ) -> Result<(), client_core::Error> {
        let own = own_topics(&self.copy);
        names.extend(self.last.ends.keys().map(|it| Str::copy_from(it)));
        names.retain(|name| own.iter().all(|it| **it != **name));
        let names = Vec::from_iter(std::collections::BTreeSet::from_iter(names));
        let ends = list_ends(cluster, &names).await?;
        if ends != self.last.ends {
            self.append(Cut { horizon_ms: self.boundaries.horizon_ms(), ends }).await?;
        }
        Ok(())
    }
}

fn failed(topic: &Str, error: &client_core::Error) -> Error {
    let text = format!("cannot keep the source's commits in topic {topic}: {error}");
    if error.may_pass() { Error::Retry(text) } else { Error::Failed(text) }
}

impl SourceRun<'_> {
    /// Creates the topic of a copy's cuts, before any row is written. `resumes` if there is an offset.
    pub(in crate::task) async fn open_cuts(
        &mut self,
        settings: &Settings,
        resumes: bool,
    ) -> Result<(), Error> {
        let Some(copy) = settings.given(crate::copy::COPY) else { return Ok(()) };
        // A view that has begun without the transaction topic waits only briefly for its first END.
        let is_standard = ["provide.transaction.metadata", "topic.transaction", "transforms"]
            .iter()
            .all(|it| settings.given(it).is_none());
        if is_standard {
            let [_, transactions] = own_topics(copy);
            self.topics.prepare(&transactions.into()).await?;
        }
        let (cluster, name) = (&self.topics.cluster, Str::from(commits_topic(copy)));
        let topic = StateTopic::new(cluster, name.clone());
        let mut new =
            NewTopic { partitions: Some(1), ..self.topics.new.topic(&name)?.unwrap_or_default() };
        new.configs.retain(|it| {
            !it.0.starts_with("iceberg.") && CONFIGS.iter().all(|own| *own.0 != *it.0)
        });
        new.configs.extend(CONFIGS.map(|it| (Str::from_static(it.0), Str::from_static(it.1))));
        let opened = async {
            if !topic.exists().await? && topic.create(new).await? {
                return Ok(None);
            }
            Cut::newest(&topic).await.map(|it| it.0)
        };
        let last = opened.await.map_err(|error| failed(&name, &error))?;
        let config = ProducerConfig { linger: Duration::ZERO, ..self.producer_config.clone() };
        self.cuts = Some(Box::new(CutWriter {
            copy: copy.to_owned(),
            topic: name,
            producer: Producer::new(cluster, config),
            boundaries: Boundaries::new(resumes, last.as_ref().map(|it| it.horizon_ms)),
            last: last.unwrap_or_default(),
            is_outdated: true,
            due: self.context.env.now(),
        }));
        Ok(())
    }

    /// Follows each poll, before its records are sent. The runtime may write records of its own then.
    pub(in crate::task) fn note_poll(&mut self, task: &dyn SourceTask) {
        let Some(cuts) = &mut self.cuts else { return };
        cuts.is_outdated = true;
        if task.meter().is_some_and(|it| it.take_caught_up()) {
            cuts.boundaries.caught_up();
        }
    }

    /// Precedes each record. Under load no poll may end between transactions, so a BEGIN can get a cut.
    pub(in crate::task) async fn note_record(&mut self, record: &Record) -> Result<(), Error> {
        let Some((cuts, marker)) = self.cuts.as_mut().zip(Marker::of(record)) else {
            return Ok(());
        };
        let Marker::Begin { id, time_ms } = marker else {
            cuts.boundaries.end();
            return Ok(());
        };
        cuts.boundaries.before_begin(id, time_ms);
        let is_overdue = cuts.is_outdated && cuts.due + COMMIT_PAUSE <= self.context.env.now();
        if is_overdue && cuts.boundaries.is_between() && !self.sent.is_empty() {
            self.commit_paced().await?;
        }
        self.cut_if_due().await;
        if let Some(transactions) = &mut self.transactions {
            transactions.begin(&self.producer)?;
            transactions.has_part = true;
        }
        let Some(cuts) = &mut self.cuts else { return Ok(()) };
        cuts.is_outdated = true;
        if cuts.boundaries.begin(id, time_ms) {
            let cut = Cut { horizon_ms: cuts.boundaries.horizon_ms(), ..cuts.last.clone() };
            Box::pin(cuts.append(cut)).await.map_err(|error| failed(&cuts.topic, &error))?;
        }
        Ok(())
    }

    /// When to write the next cut; `None` if there is nothing to cut. The records of an open Kafka
    /// transaction may still be aborted.
    pub(in crate::task) fn cut_due(&self) -> Option<Instant> {
        let cuts = self.cuts.as_ref().filter(|it| it.is_outdated && it.boundaries.is_between())?;
        self.transactions.as_ref().is_none_or(|it| !it.is_open).then_some(cuts.due)
    }

    /// Lets the sink write all whole transactions before the source pauses or stops.
    pub(in crate::task) async fn cut_now(&mut self) {
        if let Some(cuts) = &mut self.cuts {
            cuts.due = self.context.env.now();
        }
        self.cut_if_due().await;
    }

    /// A cut that fails is tried again later, and the sink waits meanwhile.
    pub(in crate::task) async fn cut_if_due(&mut self) {
        let Some(due) = self.cut_due() else { return };
        let (env, began) = (&self.context.env, self.context.env.now());
        let Some(cuts) = self.cuts.as_mut().filter(|_| began >= due) else { return };
        let cutting = async {
            self.producer.flush().await;
            // The task stops for a lost record, or marks its table, before the next cut.
            if self.sent.failure().is_some() {
                return Ok(false);
            }
            let names = self.topics.known.values().cloned().collect();
            cuts.cut(&self.topics.cluster, names).await.map(|()| true)
        };
        let outcome = tokio::time::timeout(TIMEOUT, Box::pin(cutting)).await;
        let id = &self.context.id;
        match outcome {
            Ok(Ok(is_written)) => cuts.is_outdated = !is_written,
            Ok(Err(error)) => tracing::warn!("task {id}: {}", failed(&cuts.topic, &error)),
            Err(_) => tracing::warn!("task {id}: timed out listing the ends of the copy's topics"),
        }
        let pause_min = if cuts.is_outdated { RETRY_PAUSE } else { INTERVAL_MIN };
        let pause = ((env.now() - began) * INTERVAL_FACTOR).clamp(pause_min, INTERVAL_MAX);
        cuts.due = env.now() + pause;
    }
}
