//! Debezium's series of snapshots and streaming.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::{CaptureMeter, CaptureState, CapturedEvents, SnapshotState};
use metrics::table::debezium as table;
use metrics::{Metric, Text, Value};

const SNAPSHOT: &str = "snapshot";
const STREAMING: &str = "streaming";
const MONGODB: &str = "mongodb";

type Column = (&'static Metric<4>, &'static str, fn(&CaptureState) -> Value);
type EventColumn = (&'static Metric<4>, fn(CapturedEvents, i64) -> Value);

const COLUMNS: &[Column] = &[
    (&table::CONNECTED, STREAMING, |it| it.is_connected.into()),
    (&table::BEHIND, STREAMING, |it| it.behind_ms.unwrap_or(-1).into()),
    (&table::TABLES, SNAPSHOT, |it| it.tables.into()),
    (&table::REMAINING, SNAPSHOT, |it| it.remaining_tables.into()),
    (&table::RUNNING, SNAPSHOT, |it| (it.snapshot == Some(SnapshotState::Running)).into()),
    (&table::COMPLETED, SNAPSHOT, |it| (it.snapshot == Some(SnapshotState::Completed)).into()),
    (&table::ABORTED, SNAPSHOT, |it| (it.snapshot == Some(SnapshotState::Aborted)).into()),
];
const OF_EVENTS: &[EventColumn] = &[
    (&table::EVENTS, |it, _| it.seen.into()),
    (&table::FILTERED, |it, _| it.filtered.into()),
    (&table::SINCE_EVENT, |it, now| it.last_at.map_or(-1_i64, |at| (now - at).max(0)).into()),
];

/// The meter of a task, with the names of its MBeans.
#[derive(Clone, Debug)]
pub(crate) struct Capture {
    plugin: &'static str,
    server: String,
    pub(crate) meter: Arc<CaptureMeter>,
}

impl Capture {
    /// Returns `None` unless the class is one of Debezium's.
    pub(crate) fn new(class: &'static str, prefix: &str, meter: Arc<CaptureMeter>) -> Option<Self> {
        let (package, _) = class.strip_prefix("io.debezium.connector.")?.split_once('.')?;
        let plugin = if package == "postgresql" { "postgres" } else { package };
        Some(Self { plugin, server: prefix.trim().to_owned(), meter })
    }
}

pub(crate) fn write_captures(text: &mut Text, captures: &[Capture], now_ms: i64) {
    // As in JMX, only one of the connectors with the same `topic.prefix` is shown.
    let mut states = BTreeMap::<[&str; 3], CaptureState>::new();
    for Capture { plugin, server, meter } in captures {
        let task = if *plugin == MONGODB { "0" } else { "" };
        states
            .entry([*plugin, server.as_str(), task])
            .or_insert_with(|| meter.observe(now_ms).clone());
    }
    for &(metric, context, value) in COLUMNS {
        let mut family = text.family(metric);
        for (&[plugin, name, task], state) in &states {
            family.sample([plugin, context, name, task], value(state));
        }
    }
    for &(metric, value) in OF_EVENTS {
        let mut family = text.family(metric);
        for (&[plugin, name, task], state) in &states {
            family.sample([plugin, SNAPSHOT, name, task], value(state.of_snapshot, now_ms));
            family.sample([plugin, STREAMING, name, task], value(state.of_stream, now_ms));
        }
    }
    for (metric, is_free) in [(&table::QUEUE, false), (&table::QUEUE_FREE, true)] {
        let mut family = text.family(metric);
        for (&[plugin, name, task], state) in &states {
            let Some(all) = state.queue_capacity else { continue };
            let records = if is_free { all.saturating_sub(state.queued) } else { all };
            family.sample([plugin, SNAPSHOT, name, task], records);
            family.sample([plugin, STREAMING, name, task], records);
        }
    }
    let mut family = text.family(&table::DURATION);
    for (&[plugin, name, task], state) in &states {
        if let Some(ms) = state.snapshot_ms {
            family.sample([plugin, SNAPSHOT, name, task], ms / 1_000);
        }
    }
    let mut family = text.family(&table::TRANSACTIONS);
    for (&[plugin, name, task], state) in states.iter().filter(|it| it.0[0] != MONGODB) {
        family.sample([plugin, STREAMING, name, task], state.transactions);
    }
    let mut family = text.family(&table::ROWS_SCANNED);
    for (&[plugin, name, task], state) in &states {
        for (table, rows) in &state.rows_scanned {
            family.sample([plugin, SNAPSHOT, name, task, table.as_str()], *rows);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_connection_aborts_the_snapshot_and_events_keep_their_time() {
        let meter = Arc::new(CaptureMeter::default());
        meter.connected();
        meter.changed(900);
        meter.snapshot_started(3, 2);
        meter.table_ended("t", 7);
        drop(meter.observe(1_000));
        meter.disconnected();
        let capture = Capture::new("io.debezium.connector.postgresql.P", "a", meter).unwrap();
        let mut text = Text::default();
        write_captures(&mut text, &[capture.clone(), capture], 1_500);
        let page = String::from_utf8(text.take()).unwrap();
        for (name, context, value) in [
            ("Connected", STREAMING, 0),
            ("MilliSecondsBehindSource", STREAMING, 100),
            ("MilliSecondsSinceLastEvent", STREAMING, 500),
            ("SnapshotAborted", SNAPSHOT, 1),
            ("RemainingTableCount", SNAPSHOT, 1),
        ] {
            let line =
                format!("{name}{{plugin=\"postgres\",context=\"{context}\",name=\"a\"}} {value}\n");
            assert_eq!(page.matches(&line).count(), 1, "{line}{page}");
        }
    }
}
