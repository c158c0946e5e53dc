//! Tiered storage.

use std::collections::BTreeMap;

use metrics::Metric;
use metrics::table::tiered as table;
use replication::{RemoteCounts, RemoteFigures};
use wire::Str;

use super::page::Page;
use super::sources::Sources;

type Of<T> = fn(&T) -> u64;

const COUNTS: [(&Metric<1>, Of<RemoteCounts>); 10] = [
    (&table::COPY_BYTES, |it| it.copy_bytes),
    (&table::COPY_REQUESTS, |it| it.copy_requests),
    (&table::COPY_ERRORS, |it| it.copy_errors),
    (&table::FETCH_BYTES, |it| it.fetch_bytes),
    (&table::FETCH_REQUESTS, |it| it.fetch_requests),
    (&table::FETCH_ERRORS, |it| it.fetch_errors),
    (&table::DELETE_REQUESTS, |it| it.delete_requests),
    (&table::DELETE_ERRORS, |it| it.delete_errors),
    (&table::REBUILD_REQUESTS, |it| it.rebuild_requests),
    (&table::REBUILD_ERRORS, |it| it.rebuild_errors),
];

/// Summed over the partitions of a topic.
const GAUGES: [(&Metric<1>, Of<RemoteFigures>); 7] = [
    (&table::DAMAGED_RANGES, |it| it.damaged_ranges),
    (&table::SIZE, |it| it.size),
    (&table::SEGMENTS, |it| it.segments),
    (&table::COPY_LAG_BYTES, |it| it.copy_lag_bytes),
    (&table::COPY_LAG_SEGMENTS, |it| it.copy_lag_segments),
    (&table::DELETE_LAG_BYTES, |it| it.delete_lag_bytes),
    (&table::DELETE_LAG_SEGMENTS, |it| it.delete_lag_segments),
];

pub(crate) async fn write(sources: &Sources, page: &mut Page) {
    let replicas = sources.parts.broker.replicas();
    let Some(tiering) = replicas.tiering() else { return };
    // The total has the empty name, and comes first.
    let max = sources.selection.entities_max.saturating_add(1);
    let figures = tiering.figures();
    let counts: Vec<_> = figures.counts.into_iter().take(max).collect();
    for (metric, of) in COUNTS {
        page.each(metric, &counts, |(topic, counts)| Some(([&**topic], of(counts).into()))).await;
    }
    let online = replicas.online();
    let by_topic = move || {
        let mut led = BTreeMap::from([(Str::new(), Vec::new())]);
        for partition in online {
            let Some(figures) = partition.remote_figures() else { continue };
            led.entry(Str::new()).or_default().push(figures);
            led.entry(partition.topic().clone()).or_default().push(figures);
        }
        led.into_iter().take(max).collect::<Vec<(Str, Vec<RemoteFigures>)>>()
    };
    let led = sources.env.blocking(by_topic).await;
    for (metric, of) in GAUGES {
        page.each(metric, &led, |(topic, all)| {
            Some(([&**topic], all.iter().map(of).sum::<u64>().into()))
        })
        .await;
    }
    let lag =
        |all: &[RemoteFigures]| all.iter().map(|it| it.copy_lag_ms).max().unwrap_or(0) as f64 / 1e3;
    page.each(&table::COPY_LAG_TIME, &led, |(topic, all)| Some(([&**topic], lag(all).into())))
        .await;
    let text = &mut page.text;
    text.one(&table::PENDING_READS, [], figures.pending_reads);
    text.one(&table::CACHE_BYTES, [], figures.cache_bytes);
    text.one(&table::CLEANINGS, [], figures.cleanings);
    text.one(&table::SWEPT_OBJECTS, [], figures.swept_objects);
    text.one(&table::STORE_REQUESTS, [], figures.store_requests);
}
