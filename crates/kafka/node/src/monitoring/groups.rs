//! Groups, their offsets, and how far they are behind.

use broker::{GroupLag, PartitionLag};
use coordination::Status;
use metrics::table::groups as table;
use metrics::{Metric, Text};

use super::page::Page;
use super::partitions::LeftOut;
use super::sources::Sources;

/// A committed offset.
struct Offset<'a> {
    group: &'a str,
    topic: &'a str,
    index: String,
    lag: PartitionLag,
}

/// A group in a topic.
struct InTopic<'a> {
    group: &'a str,
    topic: &'a str,
    figures: Sums,
}

/// The offsets of a group in a topic, taken together.
struct Sums {
    offsets: i64,
    records: i64,
}

type Of<T> = fn(&T) -> i64;

const OF_OFFSETS: [(&Metric<3>, Of<PartitionLag>); 2] = [
    (&table::GROUP_OFFSET, |lag| lag.committed_offset),
    (&table::LAG, |lag| lag.records.unwrap_or(-1)),
];

const OF_TOPICS: [(&Metric<2>, Of<Sums>); 2] =
    [(&table::GROUP_OFFSET_SUM, |sums| sums.offsets), (&table::LAG_SUM, |sums| sums.records)];

fn in_topic<'a>(group: &'a str, topic: &'a str, lags: &[PartitionLag]) -> InTopic<'a> {
    let sum = |of: fn(&PartitionLag) -> i64| lags.iter().map(of).fold(0, i64::saturating_add);
    let figures = Sums {
        offsets: sum(|lag| lag.committed_offset),
        records: sum(|lag| lag.records.unwrap_or(0)),
    };
    InTopic { group, topic, figures }
}

pub(crate) async fn write(sources: &Sources, page: &mut Page, left_out: &mut LeftOut) {
    let broker = &sources.parts.broker;
    write_shards(&broker.groups().shards(), &mut page.text);
    broker.write_queue_metrics(&mut page.text, sources.selection.entities_max);
    let groups = broker.group_lags().await;
    let topics = || groups.iter().flat_map(|group| group.topics.iter().map(move |t| (group, t)));
    let offsets: usize = topics().map(|(_, (_, lags))| lags.len()).sum();
    page.text.one(&table::GROUPS, [], groups.len());
    page.text.one(&table::OFFSETS, [], offsets);

    let max = sources.selection.entities_max;
    left_out.groups = groups.len().saturating_sub(max);
    left_out.group_offsets = offsets.saturating_sub(max);
    let members = |group: &GroupLag| group.members.into();
    let shown = &groups[..groups.len().min(max)];
    page.each(&table::MEMBERS, shown, |group| Some(([&*group.group_id], members(group)))).await;
    let in_topics: Vec<InTopic<'_>> = topics()
        .take(max)
        .map(|(group, (topic, lags))| in_topic(&group.group_id, topic, lags))
        .collect();
    for (metric, figure) in OF_TOPICS {
        page.each(metric, &in_topics, |s| Some(([s.group, s.topic], figure(&s.figures).into())))
            .await;
    }
    let single: Vec<Offset<'_>> = topics()
        .flat_map(|(group, (topic, lags))| lags.iter().map(move |lag| (group, topic, lag)))
        .take(max)
        .map(|(group, topic, lag)| Offset {
            group: &group.group_id,
            topic,
            index: lag.index.to_string(),
            lag: *lag,
        })
        .collect();
    for (metric, figure) in OF_OFFSETS {
        let sample = |lag: &PartitionLag| figure(lag).into();
        page.each(metric, &single, |o| Some(([o.group, o.topic, &o.index], sample(&o.lag)))).await;
    }
    super::time_lag::write(sources, shown, page).await;
}

fn write_shards(shards: &[(i32, Status)], text: &mut Text) {
    let count = |is: fn(&Status) -> bool| shards.iter().filter(|(_, status)| is(status)).count();
    let mut family = text.family(&table::SHARDS);
    family.sample(["active"], count(|status| matches!(status, Status::Active)));
    family.sample(["loading"], count(|status| matches!(status, Status::Loading { .. })));
    family.sample(["failed"], count(|status| matches!(status, Status::Failed)));
}
