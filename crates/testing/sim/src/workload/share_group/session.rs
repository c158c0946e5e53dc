//! The share session of a member: fetches records and acknowledges them.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Connection, Error, check};
use env::Random;
use wire::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use wire::messages::share_fetch_request::{FetchPartition, FetchTopic};
use wire::messages::{ShareAcknowledgeRequest, ShareFetchRequest};

use super::super::leader;
use super::{LOCK, Member};
use crate::audit::is_corrupt;
use crate::history::{Event, Status, Verdict};

/// The epoch that ends a session.
const FINAL: i32 = -1;

/// Records that a member has acquired.
pub(super) struct Acquired {
    index: i32,
    offsets: (i64, i64),
    delivery_count: i16,
    asked_at: Duration,
    from: Duration,
}

impl Acquired {
    /// Splits the records into two parts, or keeps them together.
    pub(super) fn split(self, random: &Random) -> Vec<Self> {
        let (first, last) = self.offsets;
        let len = u64::try_from(last - first).unwrap_or(0);
        if len == 0 || random.chance(1, 2) {
            return vec![self];
        }
        let middle = first + random.below(len) as i64;
        vec![
            Self { offsets: (first, middle), ..self },
            Self { offsets: (middle + 1, last), ..self },
        ]
    }
}

/// A share session. It ends with its connection.
pub(super) struct Session {
    connection: Connection,
    epoch: i32,
}

impl Session {
    /// Opens a session, which begins with the first fetch.
    pub(super) async fn open(member: &Member) -> Result<Self, Error> {
        // In a cluster, a share group has a topic with one partition.
        let partition = (member.topic.to_string(), 0);
        Ok(Self { connection: leader(&member.cluster, &partition).await?, epoch: 0 })
    }

    fn went_on(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    /// Fetches records. Also returns whether all partitions could be read.
    pub(super) async fn fetch(
        &mut self,
        member: &Member,
        max_records: i32,
    ) -> Result<(Vec<Acquired>, bool), Error> {
        let partition =
            |index: &i32| FetchPartition { partition_index: *index, ..FetchPartition::default() };
        let topic = FetchTopic {
            topic_id: member.partitions.0,
            partitions: member.partitions.1.iter().map(partition).collect(),
            ..FetchTopic::default()
        };
        let request = ShareFetchRequest {
            group_id: Some(member.group.clone()),
            member_id: Some(member.member_id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: 300,
            min_bytes: 1,
            max_bytes: 1 << 20,
            max_records,
            batch_size: max_records,
            topics: if self.epoch == 0 { vec![topic] } else { Vec::new() },
            ..ShareFetchRequest::default()
        };
        let asked_at = member.history.now();
        let answer = self.connection.call(&request).await?;
        check(answer.error_code, answer.error_message.as_deref())?;
        self.went_on();
        let from = member.history.now();
        let mut is_whole = true;
        let partitions = answer.responses.into_iter().flat_map(|topic| topic.partitions);
        let acquired = partitions.flat_map(|partition| {
            let index = partition.partition_index;
            if let Err(error) = check(partition.error_code, partition.error_message.as_deref()) {
                // A share group cannot get past a corrupt range until an operator gives it up.
                is_whole &= is_corrupt(&error) || waits_at_rot(member, index, &error);
                member.add(Event::Note(format!("{}, partition {index}: {error}", member.group)));
            }
            partition.acquired_records.into_iter().map(move |range| Acquired {
                index,
                offsets: (range.first_offset, range.last_offset),
                delivery_count: range.delivery_count,
                asked_at,
                from,
            })
        });
        let acquired = acquired.collect();
        Ok((acquired, is_whole))
    }

    /// Acknowledges records and records the result.
    pub(super) async fn acknowledge(
        &mut self,
        member: &Member,
        verdicts: Vec<(Acquired, Verdict)>,
    ) -> Result<(), Error> {
        let said_at = member.history.now();
        let mut partitions: BTreeMap<i32, Vec<AcknowledgementBatch>> = BTreeMap::new();
        for (acquired, verdict) in &verdicts {
            let Some(code) = code(*verdict) else { continue };
            partitions.entry(acquired.index).or_default().push(AcknowledgementBatch {
                first_offset: acquired.offsets.0,
                last_offset: acquired.offsets.1,
                acknowledge_types: vec![code],
                ..AcknowledgementBatch::default()
            });
        }
        let answers = if partitions.is_empty() {
            Ok(BTreeMap::new())
        } else {
            self.send(member, partitions).await
        };
        for (acquired, verdict) in verdicts {
            let told = answers.as_ref().ok().and_then(|answers| answers.get(&acquired.index));
            let status = match told {
                Some(0) => Status::Done,
                Some(code) => Status::Unknown(Error::refused(*code, None).to_string()),
                None => Status::Unknown("no answer".to_owned()),
            };
            member.add(Event::Acquired {
                group: member.group.to_string(),
                member: member.member_id.to_string(),
                partition: (member.topic.to_string(), acquired.index),
                offsets: acquired.offsets,
                delivery_count: acquired.delivery_count,
                asked_at: acquired.asked_at,
                from: acquired.from,
                until: said_at.min(acquired.asked_at + LOCK),
                verdict,
                status,
            });
        }
        answers.map(|_| ())
    }

    async fn send(
        &mut self,
        member: &Member,
        partitions: BTreeMap<i32, Vec<AcknowledgementBatch>>,
    ) -> Result<BTreeMap<i32, i16>, Error> {
        let partitions =
            partitions.into_iter().map(|(partition_index, acknowledgement_batches)| {
                AcknowledgePartition {
                    partition_index,
                    acknowledgement_batches,
                    ..AcknowledgePartition::default()
                }
            });
        let topic = AcknowledgeTopic {
            topic_id: member.partitions.0,
            partitions: partitions.collect(),
            ..AcknowledgeTopic::default()
        };
        let request = self.request(member, self.epoch, vec![topic]);
        let answer = self.connection.call(&request).await?;
        check(answer.error_code, answer.error_message.as_deref())?;
        self.went_on();
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.map(|found| (found.partition_index, found.error_code)).collect())
    }

    fn request(
        &self,
        member: &Member,
        share_session_epoch: i32,
        topics: Vec<AcknowledgeTopic>,
    ) -> ShareAcknowledgeRequest {
        ShareAcknowledgeRequest {
            group_id: Some(member.group.clone()),
            member_id: Some(member.member_id.clone()),
            share_session_epoch,
            topics,
            ..ShareAcknowledgeRequest::default()
        }
    }

    /// Ends the session. This releases the records that the member still has.
    pub(super) async fn close(&mut self, member: &Member) -> Result<(), Error> {
        if self.epoch == 0 {
            return Ok(());
        }
        let answer = self.connection.call(&self.request(member, FINAL, Vec::new())).await?;
        check(answer.error_code, answer.error_message.as_deref())
    }
}

fn code(verdict: Verdict) -> Option<i8> {
    match verdict {
        Verdict::Accept => Some(1),
        Verdict::Release => Some(2),
        Verdict::Reject => Some(3),
        Verdict::Nothing => None,
    }
}

/// At a corrupt batch, a share consumer gets a storage error.
fn waits_at_rot(member: &Member, index: i32, error: &Error) -> bool {
    let partition = (member.topic.to_string(), index);
    let is_rotten = |event: &Event| matches!(event, Event::BitRot(it) if it.partition == partition);
    matches!(error, Error::Refused { code: wire::ErrorCode::KafkaStorageError, .. })
        && member.history.state().entries.iter().any(|entry| is_rotten(&entry.event))
}
