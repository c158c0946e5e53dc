//! Plans and carries out the moves of a KafkaRebalance.

use std::collections::BTreeMap;

use operator_core::Failure;
use operator_core::rebalance::calls::{Advance, Move, Proposal, Propose};
use reassignment::{Broker, Layout, Survey};

use super::{Io, kafka_error};

/// The bytes per second that a broker copies for moves, unless a resource says otherwise.
pub(super) const THROTTLE: u64 = 50_000_000;

pub(super) async fn propose(io: &Io, call: Propose) -> Result<Proposal, Failure> {
    let survey = Survey::of(&io.admin(&call.cluster)?).await.map_err(kafka_error)?;
    let (moves, blocked) = if call.drain.is_empty() {
        (reassignment::balance(&survey.layout), Vec::new())
    } else {
        drain(&survey, &call.drain)
    };
    let encode = |it: reassignment::Move| Move {
        topic: it.topic.to_string(),
        partition: it.index,
        from: it.from,
        to: it.to,
        bytes: it.bytes,
    };
    let brokers = survey.layout.brokers().map(|broker| broker.id).collect();
    Ok(Proposal { brokers, moves: moves.into_iter().map(encode).collect(), blocked })
}

/// Returns one move for each partition on these brokers, and the topics that cannot leave them.
fn drain(survey: &Survey, ids: &[i32]) -> (Vec<reassignment::Move>, Vec<String>) {
    let cordon =
        |it: &Broker| Broker { is_cordoned: it.is_cordoned || ids.contains(&it.id), ..it.clone() };
    let brokers = survey.layout.brokers().map(cordon).collect();
    let mut layout = Layout::new(brokers, survey.layout.partitions().to_vec());
    let stranded =
        survey.leaderless.iter().filter(|it| it.replicas.iter().any(|id| ids.contains(id)));
    let mut blocked: Vec<String> = stranded.map(|it| it.topic.to_string()).collect();
    let mut moves = BTreeMap::new();
    for id in ids {
        let drained = reassignment::drain(&layout, *id);
        let topics = drained.reduced.iter().chain(drained.stuck.iter().map(|(topic, _)| topic));
        blocked.extend(topics.map(ToString::to_string));
        layout = layout.after(&drained.moves);
        for change in drained.moves {
            let to = change.to.clone();
            moves.entry((change.topic.clone(), change.index)).or_insert(change).to = to;
        }
    }
    blocked.dedup();
    (moves.into_values().collect(), blocked)
}

pub(super) async fn advance(io: &Io, call: Advance) -> Result<usize, Failure> {
    let admin = io.admin(&call.cluster)?;
    let survey = Survey::of(&admin).await.map_err(kafka_error)?;
    let planned: BTreeMap<(&str, i32), &Move> =
        call.moves.iter().map(|it| ((it.topic.as_str(), it.partition), it)).collect();
    let open = |partition: &reassignment::Partition| {
        let change = planned.get(&(partition.topic.as_str(), partition.index))?;
        (change.from == partition.replicas).then(|| reassignment::Move {
            topic: partition.topic.clone(),
            index: partition.index,
            from: change.from.clone(),
            to: change.to.clone(),
            bytes: partition.bytes,
        })
    };
    let moves: Vec<_> = survey.layout.partitions().iter().filter_map(open).collect();
    let rate = call.throttle.unwrap_or(THROTTLE);
    let left = reassignment::advance(&admin, &survey, &moves, rate).await.map_err(kafka_error)?;
    let left = left + survey.leaderless.iter().filter_map(open).count();
    if left == 0 {
        admin.elect_leaders(false, None).await.map_err(kafka_error)?;
    }
    Ok(left)
}
