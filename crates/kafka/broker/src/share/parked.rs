//! Lists, redrives and purges parked records (logic in `share::parked`).
//!
//! All three work on the stored state, so the share partition need not be loaded. After a change,
//! its leader loads it again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use requests::{Operation, Resource};
use share::ShareKey;
use share::coordinator::{Read, ReadSummary, Write};
use share::parked;
use wire::parked::{Action, Listing, Unpark};
use wire::{Bytes, ErrorCode};

use super::partition::{SharedPartition, as_leader};
use super::persister::{Attempts, ask_coordinators};
use super::queue::QueueSettings;
use super::state::StateRefusal;
use crate::commands::{Command, Malformed, Refused, Rejection, Reply, Row, table};
use crate::error_map;
use crate::request::Request;
use crate::state::Broker;

/// The leader epoch of a read that fences nobody.
const NO_LEADER_EPOCH: i32 = -1;

impl SharedPartition {
    /// Parks the `exhausted` offsets, and makes a write of the machine keep all parked records.
    pub(super) fn keep_parked(&self, write: &mut Write, exhausted: &[Range<i64>]) {
        let mut parking = self.parking.lock();
        parking.apply(write, exhausted);
        if parking.is_full() && !exhausted.is_empty() {
            tracing::warn!(
                partition = ?self.replica,
                "share group {} has parked too many records, and gets no more until they are \
                 redriven or purged",
                self.key.group_id
            );
        }
    }
}

impl Broker {
    /// Whether a group can have parked records.
    pub(crate) fn keeps_parked(&self, group_id: &str) -> bool {
        QueueSettings::of(&self.image(), &self.config(), group_id).keeps_parked()
    }

    pub(crate) fn has_share_partition(&self, key: &ShareKey) -> bool {
        self.shares.get(key).is_some_and(|shared| !shared.is_loading())
    }

    /// By partition number. Share partitions without parked records are left out.
    pub(crate) async fn list_parked(
        self: &Arc<Self>,
        keys: Vec<ShareKey>,
    ) -> BTreeMap<i32, Listing> {
        let read = |key: &ShareKey| self.read_without_fencing(key);
        let mut listings = BTreeMap::new();
        for (key, state) in ask_coordinators(self, keys, read, Attempts::SHORT).await {
            match state.map(|state| parked::list(&state)) {
                Ok(parked) if parked.ranges.is_empty() => {}
                Ok(parked) => _ = listings.insert(key.partition, Listing::Known(parked)),
                Err(_) => _ = listings.insert(key.partition, Listing::Unknown),
            }
        }
        listings
    }

    fn read_without_fencing(&self, key: &ShareKey) -> Read {
        Read { key: key.clone(), leader_epoch: NO_LEADER_EPOCH, exists: self.exists(key) }
    }
}

impl Command for Unpark {
    type Request = Self;
    /// The number of records.
    type Response = Result<i64, ErrorCode>;

    const ROW: &'static Row = table::UNPARK;

    fn decode(bytes: &Bytes) -> Result<Self, Malformed> {
        Ok(Unpark::decode(bytes)?)
    }

    fn encode(response: Self::Response) -> Reply {
        match response {
            Ok(count) => count.to_be_bytes().to_vec().into(),
            Err(error) => Refused::from(error).into(),
        }
    }

    fn reject(rejection: Rejection) -> Reply {
        Refused::from(rejection).into()
    }
}

/// It needs the permissions of a consumer, which could also accept or release these records.
pub(crate) async fn unpark(request: &Request, mut asked: Unpark) -> Result<i64, ErrorCode> {
    // Tenant name mapping does not cover the names inside a command.
    if let Some(tenant) = request.access.tenant() {
        asked.group = tenant.stored(&asked.group);
        asked.topic = tenant.stored(&asked.topic);
    }
    let result = if !request.may(Operation::Read, Resource::Group(&asked.group)) {
        Err(ErrorCode::GroupAuthorizationFailed)
    } else if !request.may(Operation::Read, Resource::Topic(&asked.topic)) {
        Err(ErrorCode::TopicAuthorizationFailed)
    } else {
        unpark_as_leader(&request.broker, &asked).await
    };
    request.broker.identity.audit.unparking(request, &asked, result);
    result
}

async fn unpark_as_leader(broker: &Arc<Broker>, asked: &Unpark) -> Result<i64, ErrorCode> {
    let image = broker.image();
    let topic = image.topics.by_name(&asked.topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let partition = topic.partition(asked.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if partition.leader != broker.node_id {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    if !broker.keeps_parked(&asked.group) {
        return Ok(0);
    }
    let mut ranges = asked.ranges.clone();
    if asked.action == Action::Redrive {
        // Deleted records stay parked, so that their loss is reported until somebody purges them.
        let replica = broker.replicas.get(&asked.topic, asked.partition);
        let log_start = replica.map_err(|error| error_map::lookup(&error))?.log_start_offset();
        ranges.iter_mut().for_each(|range| range.start = range.start.max(log_start));
    }
    let key =
        ShareKey { group_id: asked.group.detach(), topic_id: topic.id, partition: asked.partition };
    change(broker, &key, partition.leader_epoch, asked.action, &ranges).await
}

async fn change(
    broker: &Arc<Broker>,
    key: &ShareKey,
    leader_epoch: i32,
    action: Action,
    ranges: &[Range<i64>],
) -> Result<i64, ErrorCode> {
    let keys = || vec![key.clone()];
    let exists = broker.exists(key);
    // The summary is read first, so that its number of complete records is not too high.
    let summarize = |key: &ShareKey| ReadSummary { key: key.clone(), exists };
    let summary = only(ask_coordinators(broker, keys(), summarize, Attempts::SHORT).await)?;
    let read = |key: &ShareKey| broker.read_without_fencing(key);
    let state = only(ask_coordinators(broker, keys(), read, Attempts::SHORT).await)?;
    let unparked = parked::unpark(&state, action, ranges);
    if unparked.count == 0 {
        return Ok(0);
    }
    let purged = if action == Action::Purge { unparked.count } else { 0 };
    let passed = unparked.start_offset - summary.start_offset;
    let complete = i64::from(summary.delivery_complete_count) + purged - passed;
    let write = |key: &ShareKey| Write {
        key: key.clone(),
        state_epoch: state.state_epoch,
        leader_epoch,
        start_offset: unparked.start_offset,
        delivery_complete_count: i32::try_from(complete.max(0)).unwrap_or(i32::MAX),
        batches: unparked.batches.clone(),
        checkpoint: None,
        exists,
    };
    let written = only(ask_coordinators(broker, keys(), write, Attempts::LONG).await);
    // A write that has failed may still be stored.
    broker.shares.fence(Some(&key.group_id), |shared| shared.key == *key);
    written.map(|()| unparked.count)
}

fn only<A>(mut results: Vec<(ShareKey, Result<A, StateRefusal>)>) -> Result<A, ErrorCode> {
    let (_, result) = results.pop().ok_or(ErrorCode::UnknownServerError)?;
    result.map_err(|(error, _)| as_leader(error))
}
