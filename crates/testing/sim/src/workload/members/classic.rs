//! A member with the classic protocol, which gives back all partitions before it joins again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use client_core::{Error, check};
use wire::consumer_protocol::consumer_protocol_assignment as assigned;
use wire::consumer_protocol::consumer_protocol_subscription::ConsumerProtocolSubscription;
use wire::messages::join_group_request::JoinGroupRequestProtocol;
use wire::messages::leave_group_request::MemberIdentity;
use wire::messages::sync_group_request::SyncGroupRequestAssignment;
use wire::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
};
use wire::{ErrorCode, Reader, Str, Writer};

use super::holding::{Holding, is_end};
use super::{BEAT_MS_MAX, Member, NextAction, SESSION};

const PROTOCOL_TYPE: &str = "consumer";
const ASSIGNOR: &str = "turns";
/// The version of encoded subscriptions and assignments.
const PROTOCOL_VERSION: i16 = 1;
/// The time that members have to join. Sessions expire earlier.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause of a client before a retry (`retry.backoff.ms`).
const BACKOFF: Duration = Duration::from_millis(100);
/// The maximum time for a response that waits for other members.
const WAIT_MAX: Duration = Duration::from_secs(12);

/// Runs one member until it leaves or is removed.
pub(super) async fn live(member: &Member) -> Result<(), Error> {
    let mut holding = Holding::new(member, Str::new());
    let ended = loop {
        match generation(member, &mut holding).await {
            Ok(true) => holding.give_up_all(),
            Ok(false) => break Ok(()),
            Err(error) => break Err(error),
        }
    };
    holding.give_up_all();
    ended
}

/// Joins and stays for one generation. Returns whether to join the next one.
async fn generation(member: &Member, holding: &mut Holding<'_>) -> Result<bool, Error> {
    let client = &member.client;
    let joining_at = client.history.now();
    let joined = join(member, &mut holding.member_id).await?;
    let generation = joined.generation_id;
    let asked_at = client.history.now();
    let request = SyncGroupRequest {
        group_id: member.group.clone(),
        generation_id: generation,
        member_id: holding.member_id.clone(),
        protocol_type: Some(Str::from(PROTOCOL_TYPE)),
        protocol_name: joined.protocol_name.clone(),
        assignments: share_out(member, &joined)?,
        ..SyncGroupRequest::default()
    };
    let synced = member.call_for(&request, i16::MAX, WAIT_MAX).await?;
    match check(synced.error_code, None) {
        Ok(()) => {}
        Err(error) if is_end(&error) => return Err(error),
        Err(_) => {
            client.env.sleep(BACKOFF).await;
            return Ok(true);
        }
    }
    // In a stable group an answer to SyncGroup does not renew the session, as in Apache Kafka.
    holding.heard(joining_at);
    holding.assign(&decode_assignment(synced.assignment)?, asked_at);
    loop {
        match member.next_action() {
            NextAction::Work => holding.work(generation).await?,
            NextAction::Stall(time) => {
                client.env.sleep(time).await;
                // The member may have been removed without knowing it.
                holding.work(generation).await?;
            }
            NextAction::Vanish => return Ok(false),
            NextAction::Leave => {
                holding.give_up_all();
                return leave(member, &holding.member_id).await.map(|()| false);
            }
        }
        let pause = 50 + client.random.below(BEAT_MS_MAX);
        client.env.sleep(Duration::from_millis(pause)).await;
        let asked_at = client.history.now();
        match beat(member, &holding.member_id, generation).await {
            Ok(()) => holding.heard(asked_at),
            Err(Error::Refused { code: ErrorCode::RebalanceInProgress, .. }) => return Ok(true),
            Err(error @ Error::Refused { .. }) if is_end(&error) => return Err(error),
            Err(_) => {}
        }
    }
}

async fn join(member: &Member, member_id: &mut Str) -> Result<JoinGroupResponse, Error> {
    let subscription = ConsumerProtocolSubscription {
        topics: vec![Str::copy_from(member.topic_name())],
        ..ConsumerProtocolSubscription::default()
    };
    let mut writer = Writer::contiguous();
    writer.i16(PROTOCOL_VERSION);
    subscription.encode(&mut writer, PROTOCOL_VERSION)?;
    let metadata = writer.into_bytes();
    loop {
        let protocol = JoinGroupRequestProtocol {
            name: Str::from(ASSIGNOR),
            metadata: metadata.clone(),
            ..JoinGroupRequestProtocol::default()
        };
        let request = JoinGroupRequest {
            group_id: member.group.clone(),
            session_timeout_ms: SESSION.as_millis() as i32,
            rebalance_timeout_ms: REBALANCE_TIMEOUT.as_millis() as i32,
            member_id: member_id.clone(),
            protocol_type: Str::from(PROTOCOL_TYPE),
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        };
        let response = member.call_for(&request, i16::MAX, WAIT_MAX).await?;
        match check(response.error_code, None) {
            Ok(()) => {
                *member_id = response.member_id.detach();
                return Ok(response);
            }
            Err(Error::Refused { code: ErrorCode::MemberIdRequired, .. }) => {
                *member_id = response.member_id.detach();
            }
            Err(error) if is_end(&error) || member.client.stopped() => return Err(error),
            Err(_) => member.client.env.sleep(BACKOFF).await,
        }
    }
}

async fn beat(member: &Member, member_id: &Str, generation_id: i32) -> Result<(), Error> {
    let request = HeartbeatRequest {
        group_id: member.group.clone(),
        generation_id,
        member_id: member_id.clone(),
        ..HeartbeatRequest::default()
    };
    check(member.call(&request, i16::MAX).await?.error_code, None)
}

async fn leave(member: &Member, member_id: &Str) -> Result<(), Error> {
    let identity = MemberIdentity { member_id: member_id.clone(), ..MemberIdentity::default() };
    let request = LeaveGroupRequest {
        group_id: member.group.clone(),
        members: vec![identity],
        ..LeaveGroupRequest::default()
    };
    check(member.call(&request, i16::MAX).await?.error_code, None)
}

/// Assigns the partitions to the members in turn, which is the task of the group's leader.
fn share_out(
    member: &Member,
    joined: &JoinGroupResponse,
) -> Result<Vec<SyncGroupRequestAssignment>, Error> {
    if joined.leader != joined.member_id || joined.skip_assignment {
        return Ok(Vec::new());
    }
    let mut shares: BTreeMap<&Str, Vec<i32>> =
        joined.members.iter().map(|member| (&member.member_id, Vec::new())).collect();
    let ids: Vec<&Str> = shares.keys().copied().collect();
    for index in 0..member.client.topic(member.topic).partitions {
        let turn = (joined.generation_id + index).unsigned_abs() as usize % ids.len().max(1);
        if let Some(share) = ids.get(turn).and_then(|id| shares.get_mut(id)) {
            share.push(index);
        }
    }
    let topic = Str::copy_from(member.topic_name());
    let assignments = shares.into_iter().map(|(member_id, partitions)| {
        let assignment = encode_assignment(topic.clone(), partitions)?;
        let member_id = member_id.clone();
        Ok(SyncGroupRequestAssignment { member_id, assignment, ..Default::default() })
    });
    assignments.collect()
}

fn encode_assignment(topic: Str, partitions: Vec<i32>) -> Result<Bytes, Error> {
    let assignment = assigned::ConsumerProtocolAssignment {
        assigned_partitions: vec![assigned::TopicPartition { topic, partitions }],
        ..assigned::ConsumerProtocolAssignment::default()
    };
    let mut writer = Writer::contiguous();
    writer.i16(PROTOCOL_VERSION);
    assignment.encode(&mut writer, PROTOCOL_VERSION)?;
    Ok(writer.into_bytes())
}

fn decode_assignment(bytes: Bytes) -> Result<BTreeSet<i32>, Error> {
    if bytes.is_empty() {
        return Ok(BTreeSet::new());
    }
    let mut reader = Reader::new(bytes);
    let version = reader.i16()?.clamp(0, assigned::ConsumerProtocolAssignment::MAX_VERSION);
    let assignment = assigned::ConsumerProtocolAssignment::decode(&mut reader, version)?;
    Ok(assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect())
}
