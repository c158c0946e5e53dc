//! Removes the last records of a topic, so that it can mirror a log from which it has diverged.
//!
//! A leader truncates only in a leader epoch that has no records, and asks for one when it needs it.

use std::time::Duration;

use client_core::{Cluster, TopicSnapshot};
use env::Backoff;
use wire::extension::{Extension, tag};
use wire::extensions::{TruncateRequest, TruncateResponse};
use wire::messages::elect_leaders_request::TopicPartitions;
use wire::messages::{AlterReplicaLogDirsRequest, ElectLeadersRequest};
use wire::{Bytes, ErrorCode, Str};

use crate::error::{During, Error};

/// How long errors are retried without progress. It outlasts a failover and a shrinking ISR.
const RETRY_FOR: Duration = Duration::from_secs(90);
/// How long a broker waits for its followers or the controller.
const TIMEOUT_MS: i32 = 2_000;

/// Returns the reason if truncating partitions to these end offsets would not leave their logs as
/// they were at those offsets. It changes nothing.
pub async fn check(
    cluster: &Cluster,
    topic: &Str,
    ends: &[(i32, i64)],
) -> Result<Option<String>, Error> {
    match (Truncation { cluster, topic, gate: None }).complete(ends).await {
        Err(Error::Rejected(reason)) => Ok(Some(reason)),
        result => result.map(|()| None),
    }
}

/// Truncates partitions of a topic whose `mirror.link` is `gate`, on all in-sync replicas. A log
/// ends below its offset if there is no batch right before that. It is safe to repeat.
pub async fn run(
    cluster: &Cluster,
    topic: &Str,
    gate: &str,
    ends: &[(i32, i64)],
) -> Result<(), Error> {
    Truncation { cluster, topic, gate: None }.complete(ends).await?;
    Truncation { cluster, topic, gate: Some(gate) }.complete(ends).await
}

struct Truncation<'a> {
    cluster: &'a Cluster,
    topic: &'a Str,
    /// Without it, the truncation is only validated.
    gate: Option<&'a str>,
}

impl Truncation<'_> {
    async fn complete(&self, ends: &[(i32, i64)]) -> Result<(), Error> {
        let (env, mut pending) = (self.cluster.env(), ends.to_vec());
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
        let mut deadline = env.now() + RETRY_FOR;
        loop {
            let before = pending.len();
            let Err(error) = self.round(&mut pending).await else { return Ok(()) };
            if pending.len() < before {
                deadline = env.now() + RETRY_FOR;
            }
            if !is_transient(&error) || env.now() >= deadline {
                return Err(error);
            }
            env.sleep(backoff.next(env.random())).await;
        }
    }

    /// Takes one step for each partition. Those that fail or need another step stay in `pending`.
    async fn round(&self, pending: &mut Vec<(i32, i64)>) -> Result<(), Error> {
        let topic = self.topic;
        let layout = self.cluster.snapshot(Some(std::slice::from_ref(topic))).await;
        let mut layout = layout.during(format_args!("describe topic {topic}"))?;
        if let Some(error) = layout.errors.remove(topic) {
            return Err(error).during(format_args!("describe topic {topic}"));
        }
        let missing = || Error::Unavailable(format!("topic {topic} does not exist"));
        let (layout, mut result) = (layout.topics.get(topic).ok_or_else(missing)?, Ok(()));
        for (index, end) in std::mem::take(pending) {
            match self.step(layout, index, end).await {
                Err(error) if is_transient(&error) => {
                    pending.push((index, end));
                    result = Err(error);
                }
                other => other?,
            }
        }
        result
    }

    async fn step(&self, layout: &TopicSnapshot, index: i32, end: i64) -> Result<(), Error> {
        let name = format!("{}-{index}", self.topic);
        let partition = layout.partitions.iter().find(|it| it.partition_index == index);
        let Some(partition) = partition.filter(|it| it.leader_id >= 0) else {
            return Err(Error::Unavailable(format!("{name} has no leader")));
        };
        let request = TruncateRequest {
            topic: self.topic.clone(),
            topic_id: layout.id,
            partition: index,
            end_offset: end,
            link: Str::copy_from(self.gate.unwrap_or_default()),
            validate_only: self.gate.is_none(),
            timeout_ms: TIMEOUT_MS,
            ..TruncateRequest::default()
        };
        if request.validate_only {
            // A replica outside the ISR that has compacted too far fetches its log again.
            for broker in &partition.isr_nodes {
                self.send(*broker, &request).await?;
            }
            return Ok(());
        }
        let spent = self.send(partition.leader_id, &request).await?.spent_leader_epoch;
        if spent < 0 {
            return Ok(());
        }
        if spent >= partition.leader_epoch {
            let renewed = self.renew_epoch(partition.leader_id, index).await;
            renewed.during(format!("start a new leader epoch of {name}"))?;
        }
        Err(Error::Unavailable(format!("{name} has not got a new leader epoch")))
    }

    async fn send(
        &self,
        broker: i32,
        request: &TruncateRequest,
    ) -> Result<TruncateResponse, Error> {
        let TruncateRequest { topic, partition, end_offset, .. } = request;
        let step = format!("truncate {topic}-{partition} to offset {end_offset}");
        let rejected = |why: &str| Error::Rejected(format!("broker {broker} cannot {step}: {why}"));
        let call = async {
            let unknown_tagged_fields = request.to_tags()?;
            let carrier =
                AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
            let response = self.cluster.broker(broker).await?.call(&carrier).await?;
            let response = TruncateResponse::from_tags(&response.unknown_tagged_fields);
            response.transpose().map_err(client_core::Error::from)
        };
        let Some(response) = call.await.during(&step)? else {
            return Err(rejected("it runs Apache Kafka or an older version of Ottla"));
        };
        let message = response.error_message.as_deref();
        if response.error_code == ErrorCode::PolicyViolation.code() {
            return Err(rejected(message.unwrap_or_default()));
        }
        client_core::check(response.error_code, message).during(&step)?;
        Ok(response)
    }

    async fn renew_epoch(&self, broker: i32, index: i32) -> Result<(), client_core::Error> {
        let (topic, partitions) = (self.topic.clone(), vec![index]);
        let mut request = ElectLeadersRequest {
            topic_partitions: Some(vec![TopicPartitions {
                topic,
                partitions,
                ..Default::default()
            }]),
            timeout_ms: TIMEOUT_MS,
            ..ElectLeadersRequest::default()
        };
        request.unknown_tagged_fields.push(tag::NEW_LEADER_EPOCH, Bytes::new());
        let response = self.cluster.broker(broker).await?.call(&request).await?;
        client_core::check(response.error_code, None)?;
        let topics = response.replica_election_results.iter();
        let mut results = topics.flat_map(|topic| &topic.partition_result);
        results.try_for_each(|it| client_core::check(it.error_code, it.error_message.as_deref()))
    }
}

fn is_transient(error: &Error) -> bool {
    // The leader may not have applied the topic's new `mirror.link` yet.
    error.code() == Some(ErrorCode::InvalidConfig)
        || matches!(error, Error::Unavailable(_))
        || matches!(error, Error::Cluster { source, .. } if source.may_pass())
}
