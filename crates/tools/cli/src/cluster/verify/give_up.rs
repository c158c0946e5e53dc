//! `ottla cluster verify --give-up`: lets consumers go on without the records that no replica has intact.

use std::time::Duration;

use broker_reports::{LocalDamage, StorageReport};
use kafka_tools::error::Error;
use wire::Str;
use wire::extensions::RefetchRequest;

use super::{PAUSE, REPAIR_TIMEOUT, brokers};
use crate::show::{Cell, table};
use crate::{Context, Format};

/// The source of a refetch that gives up what no replica provides.
const NO_SOURCE: i32 = -1;
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
const HEADER: [&str; 6] = ["topic", "partition", "broker", "first offset", "last offset", "reason"];

/// Gives up the damage that the brokers report now, and waits until they have rewritten its segments.
pub(super) async fn run(topics: &[Str], context: &mut Context<'_>) -> Result<(), Error> {
    let cluster = context.admin.cluster().clone();
    let snapshot = cluster.snapshot(Some(topics)).await?;
    let ids = Vec::from_iter(snapshot.brokers.keys().copied());
    let found = reported(context, &ids, topics).await?;
    let deadline = context.env.now() + REPAIR_TIMEOUT;
    let mut left = found.clone();
    while let Some(first) = left.first() {
        if context.env.now() >= deadline {
            return Err(Error::Refused(format!(
                "timed out waiting for broker {} to rewrite {}-{}; it continues, and its log says \
                 what it waits for",
                first.broker, first.topic, first.partition
            )));
        }
        // A broker that restarts forgets the request, so it is repeated.
        for damage in &left {
            let Some(topic) = snapshot.topics.get(damage.topic.as_str()) else { continue };
            let request = RefetchRequest {
                topic: Str::copy_from(&damage.topic),
                topic_id: topic.id,
                partition: damage.partition,
                start_offset: damage.start_offset,
                end_offset: damage.end_offset,
                source: NO_SOURCE,
                ..RefetchRequest::default()
            };
            brokers::refetch(&cluster, damage.broker, &request).await?;
        }
        context.env.sleep(PAUSE).await;
        left = reported(context, &ids, topics).await?;
        left.retain(|now| found.iter().any(|before| overlap(before, now)));
    }
    let summary = if found.is_empty() {
        "No broker reports damage in these topics, so nothing was given up."
    } else {
        "The damaged batches among these offsets were given up. All others are kept."
    };
    if !found.is_empty() || context.format == Format::Json {
        table(context, &HEADER, Vec::from_iter(found.into_iter().map(row)))?;
    }
    super::super::print(context, summary)
}

async fn reported(
    context: &mut Context<'_>,
    brokers: &[i32],
    topics: &[Str],
) -> Result<Vec<LocalDamage>, Error> {
    let reports = context.admin.read_reports::<StorageReport>(brokers, REPORT_TIMEOUT).await;
    let (reports, gaps) = reports.into_parts();
    if let Some(gap) = gaps.into_iter().next() {
        return Err(gap.error.into());
    }
    let all = reports.into_values().flat_map(|report| report.local_damage);
    Ok(all.filter(|it| topics.iter().any(|topic| topic.as_str() == it.topic)).collect())
}

fn overlap(one: &LocalDamage, other: &LocalDamage) -> bool {
    one.topic == other.topic
        && one.partition == other.partition
        && one.start_offset < other.end_offset
        && other.start_offset < one.end_offset
}

fn row(damage: LocalDamage) -> Vec<Cell> {
    vec![
        Cell::Text(damage.topic),
        Cell::Number(damage.partition.into()),
        Cell::Number(damage.broker.into()),
        Cell::Number(damage.start_offset),
        Cell::Number(damage.end_offset - 1),
        Cell::Text(damage.reason),
    ]
}
