//! Finds where tasks continue: in their changelogs, and if they are active, in their inputs.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::{CommittedOffsets, Isolation, Str, TopicPartition};
use streams_core::{OffsetReset, TaskId};
use system_topics::commit_metadata::{self, INCONSISTENT, INEXACT};

use crate::StreamsError;
use crate::error::Fault;
use crate::group::{Member, TaskSets};
use crate::instance::Instance;
use crate::offsets::{self, InputProgress, Offsets, TaskTimes};
use crate::task::{InputStart, RestoringTask, Start, TaskStores, claim};
use crate::topics::Layout;

/// An input of an active task.
struct Source {
    task: TaskId,
    index: usize,
    partition: TopicPartition,
    reset: OffsetReset,
    is_internal: bool,
}

/// Turns all stopped tasks into restoring ones. They stay as they are if the cluster fails.
pub(super) async fn restoring(
    stopped: &mut BTreeMap<TaskId, TaskStores>,
    target: &TaskSets,
    member: &Member,
    layout: &Layout,
) -> Result<Vec<RestoringTask>, Fault> {
    let Some(first) = stopped.values().next() else { return Ok(Vec::new()) };
    let instance = Arc::clone(&first.instance);
    let active = stopped.keys().filter(|id| target.active.contains(id));
    let sources: Vec<Source> = active.flat_map(|id| sources(&instance, *id, layout)).collect();
    let mut partitions: Vec<_> = sources.iter().map(|source| source.partition.clone()).collect();
    // This waits for the previous owner's last transaction, so it comes before the end offsets.
    let committed = member.committed(&partitions).await?;
    partitions.extend(stopped.values().flat_map(|stores| stores.changelogs().map(|(_, at)| at)));
    let starts = offsets::earliest(&instance.cluster, &partitions).await?;
    let ends = offsets::latest(&instance.cluster, &partitions, false).await?;
    let mut positions = input_positions(&instance, &sources, &committed, (&starts, &ends)).await?;
    for stores in stopped.values() {
        for (store, partition) in stores.changelogs().collect::<Vec<_>>() {
            positions.extend(stores.resume(store, &[partition], (&starts, &ends)).await?);
        }
    }
    let start = |id: TaskId| {
        let own = || sources.iter().filter(move |source| source.task == id);
        let input = |own: &Source| {
            let (partition, offset) = (own.partition.clone(), positions[&own.partition]);
            let metadata = committed.get(&partition).map_or("", |it| &it.metadata);
            let mut progress = InputProgress::decode(metadata, offset);
            // A truncated log gives these offsets to new records.
            progress.processed.iter_mut().for_each(|own| *own = ends[&partition].min(*own));
            let first_offset = match commit_metadata::first_offset(metadata) {
                // A restore may have moved the offset across a gap.
                Some(first) if metadata == commit_metadata::starting_at(first) => Some(offset),
                None if !committed.contains_key(&partition) => Some(offset),
                known => known,
            };
            InputStart { source: own.index, partition, offset, first_offset, progress }
        };
        let metadata = own().filter_map(|own| Some(&*committed.get(&own.partition)?.metadata));
        Start {
            inputs: own().map(input).collect(),
            times: TaskTimes::latest(metadata),
            claim: None,
        }
    };
    let mut active = BTreeMap::new();
    for (id, stores) in stopped.iter() {
        let mut start = start(*id);
        stores.check_changelogs(&start.times, &ends)?;
        if start.times.processors.contains_key(INEXACT) {
            let text = "a restore or failover may have made it process some records twice";
            tracing::warn!("task {id} of application {}: {text}", instance.id());
            instance.config.warnings.iter().for_each(|it| it.warn_inexact(text));
        }
        if target.active.contains(id) {
            start.claim = Box::pin(claim::next(stores, &start.times)).await?;
            active.insert(*id, start);
        }
    }
    let task = |(id, stores)| RestoringTask::new(stores, active.remove(&id), (&positions, &ends));
    std::mem::take(stopped).into_iter().map(task).collect()
}

fn sources(instance: &Instance, task: TaskId, layout: &Layout) -> Vec<Source> {
    let default = match instance.config.main_consumer().offset_reset {
        client_core::OffsetReset::Earliest => OffsetReset::Earliest,
        client_core::OffsetReset::Latest => OffsetReset::Latest,
        client_core::OffsetReset::None => OffsetReset::None,
    };
    let all = instance.subtopology(task.subtopology).into_iter().flat_map(|part| &part.sources);
    let present = all.enumerate().filter(|(_, own)| task.partition < layout.partitions(&own.topic));
    let sources = present.map(|(index, source)| Source {
        task,
        index,
        partition: (Str::copy_from(&source.topic), task.partition),
        is_internal: source.repartition.is_some(),
        // Whatever a repartition topic has is the application's own unfinished work.
        reset: match source.repartition {
            Some(_) => OffsetReset::Earliest,
            None => source.offset_reset.unwrap_or(default),
        },
    });
    sources.collect()
}

fn cannot_continue(reason: &str) -> Fault {
    Fault::Fatal(StreamsError::Kafka(format!(
        "{reason}. To accept inexact results, reset the group's offsets with \
         kafka-consumer-groups. For exact ones, use kafka-streams-application-reset"
    )))
}

async fn input_positions(
    instance: &Instance,
    sources: &[Source],
    committed: &CommittedOffsets,
    (starts, ends): (&Offsets, &Offsets),
) -> Result<Offsets, Fault> {
    let (mut positions, mut latest) = (Offsets::new(), Vec::new());
    for Source { partition: at, reset, is_internal, .. } in sources {
        let ((topic, partition), start, end) = (at, starts[at], ends[at]);
        if committed.get(at).is_some_and(|it| *it.metadata == *INCONSISTENT) {
            return Err(cannot_continue(
                "a restore or failover could not match the state with the input, so results \
                 would miss or repeat records",
            ));
        }
        let problem = match committed.get(at).map(|committed| committed.offset) {
            Some(offset) if (start..=end).contains(&offset) => {
                positions.insert(at.clone(), offset);
                continue;
            }
            Some(offset) => {
                let problem =
                    format!("has the offsets {start} to {end}, but {offset} is committed");
                // Others continue as in Kafka Streams: only processed records are purged, so an offset
                // that was copied or lost can be out of range although nothing is missing.
                let is_fatal = if *is_internal {
                    instance.config.needs_all_input
                } else {
                    instance.config.fails_at_deleted_input && offset < start
                };
                if is_fatal {
                    let lost = format!("{topic}-{partition} {problem}, so records are lost");
                    return Err(cannot_continue(&lost));
                }
                tracing::warn!("application {}: {topic}-{partition} {problem}", instance.id());
                if *is_internal {
                    let text = format!("{topic}-{partition} {problem}, so results may be inexact");
                    instance.config.warnings.iter().for_each(|it| it.warn_inexact(&text));
                }
                problem
            }
            None => "has no committed offset".to_owned(),
        };
        match reset {
            OffsetReset::Earliest => _ = positions.insert(at.clone(), start),
            OffsetReset::Latest => latest.push(at.clone()),
            OffsetReset::None => {
                let message =
                    format!("{topic}-{partition} {problem}, and auto.offset.reset is none");
                return Err(StreamsError::Kafka(message).into());
            }
        }
    }
    if instance.config.main_consumer().isolation == Isolation::ReadCommitted {
        positions.extend(offsets::latest(&instance.cluster, &latest, true).await?);
    } else {
        positions.extend(latest.into_iter().map(|at| (at.clone(), ends[&at])));
    }
    Ok(positions)
}
