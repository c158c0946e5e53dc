//! The loads and the problems of the status.

use std::collections::BTreeMap;

use reassignment::goals::{Resource, TOLERANCE};
use reassignment::status::{BrokerLoad, Problem};

use super::{Machine, PartitionState, Round, SETTLE_ROUNDS};

/// Growth is not extrapolated from fewer rounds than these.
const FORECAST_ROUNDS: i64 = 240;
const DAY_SECONDS: u64 = 86_400;
/// Problems of one kind that are listed.
const EACH_MAX: usize = 5;
const MORE_ROOM: &str = "Add a broker or disk space, or lower the retention.";

pub(super) fn problem(kind: &str, title: String, advice: &str) -> Problem {
    Problem { kind: kind.to_owned(), topic: None, title, advice: advice.to_owned() }
}

fn about(partition: &PartitionState, kind: &str, predicate: &str, advice: &str) -> Problem {
    let title = format!("Partition {} {predicate}", partition.name());
    Problem { topic: Some(partition.topic.to_string()), ..problem(kind, title, advice) }
}

/// The loads as they are now, not as they will be after the running moves.
pub(super) fn brokers(machine: &Machine, round: &Round<'_>) -> Vec<BrokerLoad> {
    let seen = round.seen;
    let mut sums: BTreeMap<i32, (BrokerLoad, f64)> = BTreeMap::new();
    let growths = machine.loads.growth(seen.settings.rounds(FORECAST_ROUNDS));
    for ((partition, usage), growth) in seen.partitions.iter().zip(round.usages).zip(growths) {
        let (traffic, followers) = (usage.traffic, partition.isr.len().saturating_sub(1) as f64);
        for id in &partition.isr {
            let ((load, grown), leads) = (sums.entry(*id).or_default(), *id == partition.leader);
            let sent = if leads {
                traffic.read_from_leader + traffic.produced * followers
            } else {
                traffic.read_from_followers / followers.max(1.0)
            };
            load.size += usage.partition.bytes;
            load.bytes_in += traffic.produced as u64;
            load.bytes_out += sent as u64;
            load.leaders += u64::from(leads);
            *grown += growth;
        }
    }
    let load = |id: &i32| {
        let (disk, (load, growth)) = (seen.report(*id)?.disk, sums.remove(id).unwrap_or_default());
        let free = disk.filter(|_| growth > 0.0).map(|it| it.total.saturating_sub(it.used) as f64);
        Some(BrokerLoad {
            id: *id,
            trash_bytes: seen.report(*id)?.trash_bytes,
            disk: disk.map(|it| it.used as f64 / it.total as f64),
            disk_full_seconds: free
                .map(|it| (it / growth) as u64)
                .filter(|it| *it < 365 * DAY_SECONDS),
            ..load
        })
    };
    seen.brokers.keys().filter_map(load).collect()
}

pub(super) fn problems(
    machine: &Machine,
    round: &Round<'_>,
    brokers: &[BrokerLoad],
    is_idle: bool,
) -> Vec<Problem> {
    let mut found = Vec::from_iter(outage(machine));
    voters(machine, round, &mut found);
    if is_idle && round.pause.is_none_or(|pause| pause.allows_repair()) {
        lost(round, &mut found);
    }
    disks(machine, round, brokers, &mut found);
    if let Some(at) = machine.running.stalled.and_then(|(key, _)| round.seen.position(key)) {
        let advice = "The logs of its leader and of its new replicas may show why.";
        found.push(about(&round.seen.partitions[at], "stalled", "could not be copied", advice));
    }
    if round.is_calm() {
        load(machine, round, &mut found);
    }
    found
}

fn outage(machine: &Machine) -> Option<Problem> {
    let brokers = &machine.stability.outage.brokers;
    let first = brokers.first()?;
    let title = format!("{} brokers are down together, including broker {first}", brokers.len());
    let advice = "Their replicas are not replaced during an outage. Start them, add brokers in \
                  their place, or remove them with `ottla cluster drain`.";
    Some(problem("outage", title, advice))
}

fn voters(machine: &Machine, round: &Round<'_>, found: &mut Vec<Problem>) {
    for (id, since) in &machine.stability.lagging_voters {
        let is_lost = round.nodes.iter().any(|it| it.broker.id == *id && it.is_lost);
        if is_lost || round.seen.is_past(*since, SETTLE_ROUNDS) {
            let title = format!("Voter {id} of the controller quorum is down or lagging");
            let advice = "The quorum survives one failure fewer. Start the node, or replace it.";
            found.push(problem("voter", title, advice));
        }
    }
}

fn lost(round: &Round<'_>, found: &mut Vec<Problem>) {
    for id in round.nodes.iter().filter(|it| it.is_lost).map(|it| it.broker.id).take(EACH_MAX) {
        let mut left = round.seen.partitions.iter().filter(|it| it.target.contains(&id));
        let title = format!(
            "Broker {id} is lost, and {} of its replicas cannot be replaced",
            left.clone().count()
        );
        let advice = if left.any(|it| it.leader < 0) {
            format!(
                "Some have no leader to copy from. Start the broker, or see `ottla cluster drain {id}`."
            )
        } else {
            "No other broker can take them. Start the broker, or add one.".to_owned()
        };
        found.push(problem("replication_factor", title, &advice));
    }
}

fn disks(machine: &Machine, round: &Round<'_>, brokers: &[BrokerLoad], found: &mut Vec<Problem>) {
    let (seen, lacks_room) = (round.seen, machine.planning.lacks_room);
    let full = round.nodes.iter().filter_map(|node| {
        let id = node.broker.id;
        let used = Some(seen.report(id)?.fullest).filter(|it| *it > seen.settings.disk_limit)?;
        let advice = if round.is_over_limit(node) {
            lacks_room.then(|| format!("No other broker can take its replicas. {MORE_ROOM}"))?
        } else {
            "Move replicas to its other log directories with kafka-reassign-partitions.".to_owned()
        };
        Some(problem(
            "disk",
            format!("A disk of broker {id} is {:.0}% full", used * 100.0),
            &advice,
        ))
    });
    found.extend(full.take(EACH_MAX));
    let soonest = brokers.iter().filter_map(|it| Some((it.disk_full_seconds?, it.id))).min();
    if let Some((seconds @ ..DAY_SECONDS, id)) = soonest {
        let hours = seconds / 3_600 + 1;
        let title = format!("At the current growth, broker {id} is full within {hours} h");
        found.push(problem("disk_forecast", title, MORE_ROOM));
    }
    if lacks_room
        && let Some(at) = (0..seen.partitions.len()).find(|at| round.model.is_crowded(*at))
    {
        let advice =
            "The brokers of the other racks have no room. Add a broker or disk space there.";
        found.push(about(&seen.partitions[at], "rack", "has replicas that share a rack", advice));
    }
}

fn load(machine: &Machine, round: &Round<'_>, found: &mut Vec<Problem>) {
    let hot = BTreeMap::from_iter(round.model.hot().iter().copied());
    for (at, resource) in hot.into_iter().take(EACH_MAX) {
        let predicate = format!("alone exceeds a broker's share of {}", resource.title());
        let advice = "Add partitions to the topic, or spread its keys more evenly.";
        found.push(about(&round.seen.partitions[at], "hot_partition", &predicate, advice));
    }
    for resource in Resource::ALL.into_iter().filter(|_| machine.planning.is_stuck) {
        if let Some((id, deviation)) =
            round.model.furthest(resource).filter(|it| it.1.abs() > TOLERANCE)
        {
            let (percent, side) =
                (deviation.abs() * 100.0, if deviation > 0.0 { "above" } else { "below" });
            let title =
                format!("Broker {id} stays {percent:.0}% {side} the mean in {}", resource.title());
            let advice = "No move helps. Look for a few large partitions, racks of unequal size, full \
                          disks or excluded topics.";
            found.push(problem("uneven", title, advice));
        }
    }
}
