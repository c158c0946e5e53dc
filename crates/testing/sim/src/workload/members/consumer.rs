//! A member with the protocol of KIP-848, in which heartbeats carry everything.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{Error, check};
use wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use wire::{Str, Uuid};

use super::holding::{Holding, is_end};
use super::{BEAT_MS_MAX, Member, NextAction};

/// The epochs with which a member joins and leaves.
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
/// The time that a member has to give back partitions. It must be long enough even if responses get
/// lost.
const REBALANCE_TIMEOUT_MS: i32 = 30_000;

/// Runs one member until it leaves or is removed.
pub(super) async fn live(member: &Member) -> Result<(), Error> {
    let topic = Str::copy_from(member.topic_name());
    let metadata = member.client.cluster.metadata(Some(std::slice::from_ref(&topic))).await?;
    let found = metadata.topics.first().ok_or(Error::Closed)?;
    check(found.error_code, None)?;
    let member_id = Str::from(format!("{:032x}", u128::from_be_bytes(member.client.random.uuid())));
    let holding = Holding::new(member, member_id);
    let mut life = Life { member, topic, topic_id: found.topic_id, holding, epoch: JOIN };
    let ended = life.run().await;
    life.holding.give_up_all();
    ended
}

struct Life<'a> {
    member: &'a Member,
    topic: Str,
    topic_id: Uuid,
    holding: Holding<'a>,
    epoch: i32,
}

impl Life<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        let client = &self.member.client;
        // After a lost response, the member sends its full state and gets the full assignment.
        let mut says_all = true;
        loop {
            let asked_at = client.history.now();
            let answer = self.member.call(&self.heartbeat(self.epoch, says_all), i16::MAX).await;
            let answer = answer.and_then(|answer| {
                check(answer.error_code, answer.error_message.as_deref()).map(|()| answer)
            });
            says_all = answer.is_err();
            match answer {
                Ok(answer) => {
                    if self.take(answer, asked_at) {
                        // Other members may wait for the partitions that were given back.
                        continue;
                    }
                }
                Err(error @ Error::Refused { .. }) if is_end(&error) => return Err(error),
                Err(_) => {}
            }
            match self.member.next_action() {
                NextAction::Work if self.epoch > JOIN => self.holding.work(self.epoch).await?,
                NextAction::Work => {}
                NextAction::Stall(time) => {
                    client.env.sleep(time).await;
                    // The member may have been removed without knowing it.
                    self.holding.work(self.epoch).await?;
                }
                NextAction::Vanish => return Ok(()),
                NextAction::Leave => {
                    self.holding.give_up_all();
                    let leave = self.heartbeat(LEAVE, false);
                    return self.member.call(&leave, i16::MAX).await.map(|_| ());
                }
            }
            let pause = 50 + client.random.below(BEAT_MS_MAX);
            client.env.sleep(Duration::from_millis(pause)).await;
        }
    }

    fn heartbeat(&self, member_epoch: i32, says_all: bool) -> ConsumerGroupHeartbeatRequest {
        let partitions = self.holding.indexes();
        let owned = if partitions.is_empty() {
            Vec::new()
        } else {
            vec![TopicPartitions {
                topic_id: self.topic_id,
                partitions,
                ..TopicPartitions::default()
            }]
        };
        ConsumerGroupHeartbeatRequest {
            group_id: self.member.group.clone(),
            member_id: self.holding.member_id.clone(),
            member_epoch,
            rebalance_timeout_ms: if says_all { REBALANCE_TIMEOUT_MS } else { -1 },
            subscribed_topic_names: says_all.then(|| vec![self.topic.clone()]),
            topic_partitions: (member_epoch >= JOIN).then_some(owned),
            ..ConsumerGroupHeartbeatRequest::default()
        }
    }

    /// Applies the coordinator's response. Returns whether the member must send another heartbeat
    /// at once.
    fn take(&mut self, answer: ConsumerGroupHeartbeatResponse, asked_at: Duration) -> bool {
        self.epoch = answer.member_epoch;
        self.holding.heard(asked_at);
        let Some(assignment) = answer.assignment else { return false };
        let indexes: BTreeSet<i32> =
            assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect();
        self.holding.assign(&indexes, asked_at)
    }
}
