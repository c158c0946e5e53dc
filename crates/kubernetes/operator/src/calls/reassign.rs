//! Takes one step towards raising replication factors, draining brokers or balancing them.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, ConfigChange, Error, Str, TOPIC_RESOURCE};
use operator_core::Failure;
use operator_core::kafka::calls::{Goal, Progress, Reassign};
use reassignment::{Layout, MIN_IN_SYNC, Move, Partition, Survey};

use super::{Io, kafka_error};

type Internal = BTreeMap<String, (usize, Option<usize>)>;

pub(super) async fn step(io: &Io, call: Reassign) -> Result<Progress, Failure> {
    advance(&io.admin(&call.cluster)?, &call).await.map_err(kafka_error)
}

async fn advance(admin: &Admin, call: &Reassign) -> Result<Progress, Error> {
    let survey = Survey::of(admin).await?;
    let is_up = |id: &&i32| survey.layout.brokers().any(|it| it.id == **id && it.is_up);
    let mut progress = Progress::default();
    // A plan made without a broker would give topics fewer replicas than they can have.
    if let Some(id) = call.brokers.iter().find(|id| !is_up(id)) {
        progress.obstacle = Some(format!("broker {id} is not up"));
        return Ok(progress);
    }
    let mut brokers: Vec<_> = survey.layout.brokers().cloned().collect();
    brokers.iter_mut().for_each(|broker| broker.is_cordoned |= !call.brokers.contains(&broker.id));
    let layout = Layout::new(brokers, survey.layout.partitions().to_vec());
    let moves = match &call.goal {
        Goal::Grow { internal, others, except } => grow(&layout, internal, *others, except),
        Goal::Drain { nodes, reduce_to } => {
            let moves = drain(admin, &survey, &layout, nodes, &mut progress).await?;
            let factors =
                moves.iter().filter(|it| it.to.len() < it.from.len()).map(|it| it.to.len());
            match factors.min().filter(|factor| reduce_to.is_none_or(|least| *factor < least)) {
                None => moves,
                factor if survey.under_way.is_empty() => {
                    progress.needs_consent = factor;
                    Vec::new()
                }
                Some(_) => Vec::new(),
            }
        }
        Goal::Balance => reassignment::balance(&layout),
    };
    progress.remaining = reassignment::advance(admin, &survey, &moves, call.throttle).await?;
    match &call.goal {
        _ if progress.remaining > 0 => progress.obstacle = None,
        Goal::Grow { internal, .. } => set_minimums(admin, internal).await?,
        Goal::Drain { .. } if progress.needs_consent.is_some() => {}
        Goal::Drain { .. } | Goal::Balance => drop(admin.elect_leaders(false, None).await?),
    }
    Ok(progress)
}

fn grow(
    layout: &Layout,
    internal: &Internal,
    others: Option<usize>,
    except: &BTreeSet<String>,
) -> Vec<Move> {
    let factor = |partition: &Partition| match internal.get(&*partition.topic) {
        Some((factor, _)) => Some(*factor),
        None => others.filter(|_| !except.contains(&*partition.topic)),
    };
    let factors: BTreeSet<usize> = layout.partitions().iter().filter_map(factor).collect();
    let raise = |count| reassignment::raise(layout, count, |it| factor(it) == Some(count));
    factors.into_iter().flat_map(raise).collect()
}

async fn set_minimums(admin: &Admin, internal: &Internal) -> Result<(), Error> {
    let topics: Vec<Str> = internal.keys().map(|name| Str::copy_from(name)).collect();
    for (topic, actual) in reassignment::min_in_sync(admin, &topics).await? {
        if let Some((_, Some(wanted))) = internal.get(&*topic).filter(|it| it.1 != Some(actual)) {
            let change =
                (Str::from_static(MIN_IN_SYNC), ConfigChange::Set(wanted.to_string().into()));
            admin.alter_configs(TOPIC_RESOURCE, &topic, vec![change]).await?;
        }
    }
    Ok(())
}

/// Plans for one broker at a time.
async fn drain(
    admin: &Admin,
    survey: &Survey,
    layout: &Layout,
    nodes: &BTreeSet<i32>,
    progress: &mut Progress,
) -> Result<Vec<Move>, Error> {
    for broker in survey.layout.brokers().filter(|broker| nodes.contains(&broker.id)) {
        // A topic may have been placed on it until the cordon shows.
        if broker.is_up && !broker.is_cordoned {
            reassignment::set_cordon(admin, broker.id, true).await?;
            progress.obstacle = Some(format!("broker {} is being cordoned", broker.id));
        }
    }
    for topic in &survey.topics {
        let mut partitions = topic.partitions.iter();
        let Some(left) = partitions.find(|it| it.replica_nodes.iter().any(|id| nodes.contains(id)))
        else {
            continue;
        };
        let name = format!("{}-{}", topic.name.clone().unwrap_or_default(), left.partition_index);
        progress.obstacle = Some(match left.leader_id {
            ..0 => format!("{name} has no leader to copy it from"),
            _ => format!("{name} has not moved"),
        });
    }
    let mut plans = nodes.iter().map(|node| reassignment::drain(layout, *node));
    let plan = plans.find(|plan| !plan.moves.is_empty()).unwrap_or_default();
    if survey.under_way.is_empty() {
        progress.reduced = plan.reduced.iter().map(ToString::to_string).collect();
    }
    Ok(plan.moves)
}
