//! Writes a node's audit events to their topic, as a client of the inter-broker listener.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use client_core::{NewTopic, Producer, ProducerConfig, ProducerRecord, StateTopic};
use config::ServerConfig;
use env::{Env, Task};
use metadata::Image;
use requests::{AuditQueue, AuditRecord};
use tokio::sync::oneshot;
use wire::Str;

use crate::error::StartError;
use crate::inter_broker::InterBroker;

const CLIENT_ID: &str = "ottla-audit";
/// Records that are in flight at a time.
const BATCH_MAX: usize = 1_024;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// While writes fail, every so many attempts are logged.
const ATTEMPTS_PER_WARNING: u32 = 30;
/// A node that stops waits this long for its last events to be written.
const FLUSH_MAX: Duration = Duration::from_secs(3);
/// Of a topic that is created here, so that no cluster-wide default weakens it. The retention is 90 days.
const SETTINGS: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "7776000000"),
    ("max.message.bytes", "1048588"),
    ("unclean.leader.election.enable", "false"),
];

const UNLIMITED: &[(&str, &str)] = &[("retention.bytes", "-1")];
/// Nobody has planned space for the default topic, and failed logins must not fill the disk: 1 GiB.
const LIMITED: &[(&str, &str)] =
    &[("retention.bytes", "1073741824"), ("segment.bytes", "134217728")];

/// The task that writes.
pub(crate) struct AuditTopic {
    task: Task<()>,
    stop: oneshot::Sender<()>,
}

struct Writer {
    env: Env,
    image: Arc<ArcSwap<Image>>,
    brokers: InterBroker,
    queue: AuditQueue,
    producer: Option<Producer>,
}

impl AuditTopic {
    pub(crate) fn start(
        env: &Env,
        config: &ServerConfig,
        image: Arc<ArcSwap<Image>>,
        queue: AuditQueue,
    ) -> Result<Self, StartError> {
        let brokers = InterBroker::of(config)?;
        let writer = Writer { env: env.clone(), image, brokers, queue, producer: None };
        let (stop, stopped) = oneshot::channel();
        Ok(Self { task: env.spawn("audit topic", writer.run(stopped)), stop })
    }

    /// Writes the events that are waiting, if the brokers take them soon.
    pub(crate) async fn stop(mut self) {
        _ = self.stop.send(());
        if tokio::time::timeout(FLUSH_MAX, &mut self.task).await.is_err() {
            tracing::warn!("stopping with audit events that are not written to their topic");
            self.task.abort();
        }
    }
}

impl Writer {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        let (mut batch, mut is_stopping) = (Vec::new(), false);
        loop {
            tokio::select! {
                biased;
                _ = &mut stopped, if !is_stopping => is_stopping = true,
                () = std::future::ready(()), if is_stopping && self.queue.records.is_empty() => return,
                count = self.queue.records.recv_many(&mut batch, BATCH_MAX) => if count == 0 {
                    return;
                },
            }
            let mut failures = 0;
            while !batch.is_empty() {
                if let Err(error) = Box::pin(self.write(&mut batch)).await {
                    failures += 1;
                    // The first attempts can come before any broker is ready.
                    if failures % ATTEMPTS_PER_WARNING == 3 {
                        tracing::warn!("cannot write to audit topic {}: {error}", self.queue.topic);
                    }
                    self.producer = None;
                    self.env.sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Removes the records that are acknowledged.
    async fn write(&mut self, batch: &mut Vec<AuditRecord>) -> Result<(), String> {
        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => self.connect().await?,
        };
        let mut deliveries = Vec::new();
        for AuditRecord { time_ms, value } in &*batch {
            let record = ProducerRecord {
                topic: Str::copy_from(&self.queue.topic),
                timestamp: Some(*time_ms),
                value: Some(value.clone()),
                ..ProducerRecord::default()
            };
            deliveries.push(producer.send(record).await.map_err(|error| error.to_string())?);
        }
        let mut outcome = Ok(());
        for (record, delivery) in std::mem::take(batch).into_iter().zip(deliveries) {
            match delivery.settled().await {
                Ok(_) => self.queue.written.add(1),
                Err(error) => {
                    outcome = Err(error.to_string());
                    batch.push(record);
                }
            }
        }
        self.producer = Some(producer);
        outcome
    }

    /// Creates the topic if it is missing.
    async fn connect(&self) -> Result<Producer, String> {
        let image = self.image.load_full();
        let cluster =
            self.brokers.client(&self.env, &image, CLIENT_ID).map_err(|it| it.to_string())?;
        if image.topics.by_name(&self.queue.topic).is_none() {
            let size = if self.queue.topic == system_topics::AUDIT { LIMITED } else { UNLIMITED };
            let settings = SETTINGS.iter().chain(size);
            let spec = NewTopic {
                partitions: Some(1),
                configs: settings.map(|&(name, value)| (name.into(), value.into())).collect(),
                ..NewTopic::default()
            };
            let topic = StateTopic::new(&cluster, Str::copy_from(&self.queue.topic));
            topic.create(spec).await.map_err(|error| error.to_string())?;
        }
        let config = ProducerConfig {
            buffer_memory: 8 << 20,
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        Ok(Producer::new(&cluster, config))
    }
}
