//! Moves replicas between brokers: shows what would move, starts it, tells how far it is, and
//! cancels it.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, Reassignments};
use reassignment::{DrainError, Move, Survey, throttle};
use serde::Deserialize;
use serde_json::{Value, json};
use web::Response;
use wire::Str;

use crate::call::{Call, json as answer};
use crate::error::Error;

/// Moves that are listed one by one.
const LISTED_MAX: usize = 200;
/// Partitions that are moved at a time; the rest can follow.
const PARTITIONS_MAX: usize = 10_000;
/// How often it is asked whether the copies are there.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// What should be where.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Goal {
    /// Leaders, disk space and replicas are spread evenly over brokers and racks.
    Spread,
    /// A broker has none.
    Empty(i32),
    /// Each partition of a topic has so many copies.
    Copies { topic: String, count: usize },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    aim: Goal,
    /// Bytes per second that a broker may send and receive for it.
    #[serde(default)]
    rate: Option<u64>,
    /// Lets a drain lower the replication factor of the topics for which too few brokers remain.
    #[serde(default)]
    reduce_replicas: bool,
    /// Only shows what would move.
    #[serde(default)]
    preview: bool,
}

pub(crate) async fn start(mut call: Call) -> Result<Response, Error> {
    let Order { aim, rate, reduce_replicas, preview } = call.json().await?;
    if rate == Some(0) {
        return Err(Error::bad_request("the throttle rate must be greater than 0"));
    }
    let survey = Survey::of(&call.admin()).await?;
    let mut moves = plan(&survey, aim, reduce_replicas)?;
    let has_more = moves.len() > PARTITIONS_MAX;
    moves.truncate(PARTITIONS_MAX);
    if !preview && !moves.is_empty() {
        carry_out(&call, &moves, rate).await?;
        call.console.survey().after_change().await?;
    }
    let shown = moves.iter().take(LISTED_MAX).map(|moved| {
        json!({"topic": &*moved.topic, "partition": moved.index,
               "before": moved.from, "after": moved.to, "bytes": moved.bytes_copied()})
    });
    answer(&json!({
        "is_started": !preview,
        "partitions": moves.len(),
        "bytes": moves.iter().map(Move::bytes_copied).sum::<u64>(),
        "has_more": has_more,
        "moves": shown.collect::<Vec<_>>(),
    }))
}

fn plan(survey: &Survey, aim: Goal, reduce_replicas: bool) -> Result<Vec<Move>, Error> {
    match aim {
        Goal::Spread => Ok(reassignment::balance(&survey.layout)),
        Goal::Empty(broker) => {
            let drained = reassignment::drain(&survey.layout, broker);
            match drained.check(&survey.layout, broker, reduce_replicas) {
                Ok(()) => Ok(drained.moves),
                Err(error @ DrainError::TooFewBrokers(_)) => Err(Error::bad_request(format!(
                    "{error}; add a broker first, or allow a lower replication factor"
                ))),
                Err(error) => Err(Error::bad_request(error.to_string())),
            }
        }
        Goal::Copies { topic, count } => {
            let most = survey.brokers.len();
            if !(1..=most).contains(&count) {
                return Err(Error::bad_request(format!(
                    "the replication factor must be between 1 and {most}"
                )));
            }
            Ok(reassignment::resize(&survey.layout, count, |partition| *partition.topic == *topic))
        }
    }
}

async fn carry_out(call: &Call, moves: &[Move], rate: Option<u64>) -> Result<(), Error> {
    let admin = call.admin();
    if let Some(rate) = rate {
        throttle::limit(&admin, rate).await?;
        throttle::cover(&admin, moves).await?;
    }
    let wanted =
        moves.iter().map(|moved| ((moved.topic.clone(), moved.index), Some(moved.to.clone())));
    let results = admin.alter_partition_reassignments(wanted.collect(), true).await;
    // Whatever was started, the throttle goes when it is over.
    drop(call.cluster().env().spawn("moves", lift_when_done(admin)));
    for ((topic, partition), result) in results? {
        result.map_err(|error| {
            let Error { status, message } = Error::from(error);
            Error::new(status, format!("{topic}-{partition} cannot be reassigned: {message}"))
        })?;
    }
    Ok(())
}

/// Removes the throttle once nothing moves any more.
async fn lift_when_done(admin: Admin) {
    loop {
        admin.cluster().env().sleep(POLL_INTERVAL).await;
        let done = match admin.list_reassignments().await {
            Ok(moving) if !moving.is_empty() => continue,
            Ok(_) => throttle::lift(&admin).await,
            Err(error) => Err(error),
        };
        match done {
            Ok(_) => return,
            Err(error) => tracing::debug!("cannot remove the reassignment throttle: {error}"),
        }
    }
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let moving = admin.list_reassignments().await?;
    let snapshot = call.console.survey().latest().await?.snapshot;
    let copied = copied(&call, &moving).await;
    let total = |at: &(Str, i32)| snapshot.topic(&at.0)?.partition(at.1)?.bytes;
    let shown = moving.iter().take(LISTED_MAX).map(|(at, moved)| {
        json!({
            "topic": &*at.0,
            "partition": at.1,
            "adding": moved.adding_replicas,
            "removing": moved.removing_replicas,
            "bytes": total(at),
            "copied": copied.get(at),
        })
    });
    answer(&json!({"partitions": moving.len(), "moves": shown.collect::<Vec<Value>>()}))
}

/// The size of the new replica that is furthest behind, by partition.
async fn copied(call: &Call, moving: &Reassignments) -> BTreeMap<(Str, i32), i64> {
    let mut new: BTreeMap<i32, Vec<(Str, i32)>> = BTreeMap::new();
    for (at, moved) in moving.iter().take(LISTED_MAX) {
        for broker in &moved.adding_replicas {
            new.entry(*broker).or_default().push(at.clone());
        }
    }
    let mut copied: BTreeMap<(Str, i32), i64> = BTreeMap::new();
    for (broker, partitions) in new {
        // One that does not tell hides no other.
        let dirs = call.admin().describe_log_dirs(broker, Some(partitions)).await;
        for topic in dirs.into_iter().flatten().flat_map(|dir| dir.topics) {
            for log in topic.partitions {
                let known = copied.entry((topic.name.clone(), log.partition_index));
                let known = known.or_insert(i64::MAX);
                *known = (*known).min(log.partition_size);
            }
        }
    }
    copied
}

/// Cancels all moves. Copies that are there already are deleted.
pub(crate) async fn cancel(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let moving = admin.list_reassignments().await?;
    let none = moving.into_keys().map(|at| (at, None)).collect();
    for (_, result) in admin.alter_partition_reassignments(none, true).await? {
        match result {
            // It was done in the meantime.
            Err(client_core::Error::Refused {
                code: wire::ErrorCode::NoReassignmentInProgress,
                ..
            }) => {}
            result => result?,
        }
    }
    call.console.survey().after_change().await?;
    Ok(Response::empty())
}
