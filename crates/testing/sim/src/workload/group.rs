//! Members of a group: read, commit, leave or disappear, and continue from the committed offsets.

use std::time::Duration;

use client_core::{Consumer, ConsumerConfig, Error, check};
use wire::Str;
use wire::messages::OffsetFetchRequest;
use wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};

use super::{Client, Phase, reader};
use crate::history::{Event, Partition, Status};

/// The last version of OffsetFetch with topic names instead of ids.
const BY_NAME: i16 = 9;

/// Runs all members until the run stops.
pub(super) async fn run(client: Client, topic: usize, members: usize) {
    let group = Str::from(client.plan.clients[client.nth].group(client.nth).unwrap_or_default());
    let mut tasks = Vec::new();
    for nth in 0..members {
        // Each member needs its own connection: on a shared one, the response to a JoinGroup would
        // delay the other member's.
        let cluster =
            super::cluster(&client.plan, &client.env, &format!("client{}-{nth}", client.nth));
        let member = Client { cluster, random: client.random.fork(), ..client.clone() };
        let member = Box::pin(be_member(member, topic, group.clone(), nth));
        tasks.push(client.env.spawn("member", member));
    }
    for task in tasks {
        // The panic hook reports panics.
        let _ = task.await;
    }
}

async fn be_member(client: Client, topic: usize, group: Str, nth: usize) {
    let random = client.random.clone();
    let name = Str::copy_from(&client.topic(topic).name);
    while !client.stopped() {
        let config = ConsumerConfig {
            group_id: Some(group.clone()),
            group_instance_id: random.chance(1, 4).then(|| Str::from(format!("static-{nth}"))),
            session_timeout: Duration::from_secs(6),
            heartbeat_interval: Duration::from_millis(500),
            ..reader::config(&random)
        };
        let mut consumer = Consumer::new(&client.cluster, config);
        consumer.subscribe(std::slice::from_ref(&name));
        let since = client.history.now();
        let mut rounds = 3 + random.below(15);
        while rounds > 0 {
            // After the faults, members stay: a member that leaves would prevent the others from
            // making progress.
            rounds -= u64::from(*client.phase.borrow() == Phase::Faults);
            match consumer.poll(Duration::from_millis(400)).await {
                Ok(records) if records.is_empty() => {}
                Ok(records) => reader::record(&client, records, since, false),
                Err(error) => {
                    reader::failed(&client, &(name.clone(), -1), &error);
                    if matches!(error, Error::Refused { .. }) {
                        break;
                    }
                }
            }
            // After the faults, this must succeed.
            if random.chance(1, 3) || *client.phase.borrow() == Phase::Quiet {
                commit(&client, &mut consumer, &group).await;
            }
            if random.chance(1, 4) {
                let index = random.below(client.topic(topic).partitions as u64) as i32;
                look(&client, &group, (name.to_string(), index)).await;
            }
            client.pause(1_000).await;
            if client.stopped() {
                break;
            }
        }
        if random.chance(1, 2) {
            // If the request does not arrive, the session expires.
            let _ = consumer.close().await;
        }
    }
}

async fn commit(client: &Client, consumer: &mut Consumer, group: &Str) {
    let asked_at = client.history.now();
    let positions: Vec<_> = consumer
        .assignment()
        .into_iter()
        .filter_map(|at| consumer.position(&at).map(|position| (at, position)))
        .collect();
    if positions.is_empty() {
        return;
    }
    let status = match consumer.commit().await {
        Ok(()) => {
            client.add(Event::Progress("committed"));
            Status::Done
        }
        Err(error) => Status::Unknown(error.to_string()),
    };
    for ((topic, index), offset) in positions {
        let (group, partition) = (group.to_string(), (topic.to_string(), index));
        client.add(Event::Commit { group, partition, offset, asked_at, status: status.clone() });
    }
}

/// Fetches a committed offset and records it.
async fn look(client: &Client, group: &Str, partition: Partition) {
    let asked_at = client.history.now();
    if let Ok(offset) = committed(&client.cluster, group, &partition).await {
        // A topic has no offsets while it is deleted.
        if offset < 0 && client.plan.undoes && *client.phase.borrow() == Phase::Faults {
            return;
        }
        let group = group.to_string();
        client.add(Event::Committed { group, partition, offset, asked_at });
    }
}

/// Returns the committed offset of a group, -1 if there is none.
pub(crate) async fn committed(
    cluster: &client_core::Cluster,
    group: &Str,
    (topic, partition): &Partition,
) -> Result<i64, Error> {
    let connection = cluster.coordinator(group).await?;
    let topic = OffsetFetchRequestTopics {
        name: Str::copy_from(topic),
        partition_indexes: vec![*partition],
        ..OffsetFetchRequestTopics::default()
    };
    let of_group = OffsetFetchRequestGroup {
        group_id: group.clone(),
        topics: Some(vec![topic]),
        ..OffsetFetchRequestGroup::default()
    };
    let request = OffsetFetchRequest { groups: vec![of_group], ..OffsetFetchRequest::default() };
    let timeout = cluster.config().request_timeout;
    let response = connection.call_version(&request, BY_NAME, timeout).await?;
    let found = response.groups.first().ok_or(Error::Closed)?;
    check(found.error_code, None)?;
    let found = found.topics.first().and_then(|topic| topic.partitions.first());
    let found = found.ok_or(Error::Closed)?;
    check(found.error_code, None)?;
    Ok(found.committed_offset)
}
