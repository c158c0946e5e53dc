//! Joins whose results for one record are sent in pieces.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use streams_core::*;

const MATCHES: usize = 60;
const LARGE_BYTES: usize = 100_000;

#[derive(Default)]
struct Output {
    /// Topics and records that the task has yet to read.
    unread: Vec<(Arc<str>, RawRecord)>,
    bytes: usize,
}

impl Collector for Output {
    fn send(&mut self, record: OutputRecord<'_>) -> Result<(), BoxError> {
        if record.changelog_of.is_none() {
            let [key, value] = [record.key, record.value].map(|it| it.map(Bytes::copy_from_slice));
            self.bytes += value.as_ref().map_or(0, Bytes::len);
            let raw = RawRecord { key, value, timestamp: record.timestamp, ..RawRecord::default() };
            self.unread.push((Arc::clone(record.topic), raw));
        }
        Ok(())
    }

    fn partition_count(&self, _: &str) -> Option<i32> {
        Some(1)
    }
}

/// Returns the results of the records, and the most bytes that one call has sent.
fn run(
    topology: &Topology,
    records: &[(&str, String, String)],
    has_pieces: bool,
) -> (Vec<RawRecord>, usize) {
    let metadata = topology.metadata("test");
    let stores = metadata.all().flat_map(|part| &part.stores);
    let stores = stores.map(|it| StateStore::open(Arc::clone(it), Box::<MemoryStorage>::default()));
    let stores = stores.collect::<Result<_, _>>().unwrap();
    let mut task = Task::whole(&metadata, TaskConfig::default(), stores).unwrap();
    if has_pieces {
        task.enable_pieces();
    }
    let sources = Vec::from_iter(metadata.all().flat_map(|part| &part.sources));
    let (mut out, mut results, mut most) = (Output::default(), Vec::new(), 0);
    task.init(0, &mut out).unwrap();
    for (topic, key, value) in records {
        let [key, value] = [key, value].map(|it| Some(Bytes::copy_from_slice(it.as_bytes())));
        out.unread.push((Arc::from(*topic), RawRecord { key, value, ..RawRecord::default() }));
        while !out.unread.is_empty() {
            let (topic, raw) = out.unread.remove(0);
            let Some(source) = sources.iter().position(|it| it.topic == topic) else {
                results.push(raw);
                continue;
            };
            let record = task.prepare(source, 0, raw, &mut out).unwrap().unwrap();
            task.process(record, 0, &mut out).unwrap();
            most = most.max(std::mem::take(&mut out.bytes));
            while task.has_calls() {
                assert!(task.is_saturated() && task.is_within_record());
                task.poll_calls(Waker::noop(), 0, &mut out).unwrap();
                most = most.max(std::mem::take(&mut out.bytes));
            }
        }
    }
    (results, most)
}

fn check(topology: &Topology, records: &[(&str, String, String)]) {
    let (expected, at_once) = run(topology, records, false);
    let (results, most) = run(topology, records, true);
    assert!(results == expected && results.len() == MATCHES);
    assert!(at_once >= MATCHES * LARGE_BYTES && most < 2 << 20, "{at_once} and {most}");
}

#[test]
fn a_change_reaches_its_subscribers_in_pieces() {
    let builder = StreamsBuilder::new();
    let [left, right] =
        ["left", "right"].map(|it| builder.table::<String, String>(it, Consumed::default()));
    let joined = left.join_foreign_key(
        &right,
        |_, page| Some(page.clone()),
        |_, body| body.clone(),
        TableJoined::default(),
        Materialized::default(),
    );
    joined.to_stream().to("out", Produced::default());
    let mut records = Vec::from_iter((0..MATCHES).map(|it| ("left", it.to_string(), "a".into())));
    records.push(("right", "a".into(), "x".repeat(LARGE_BYTES)));
    check(&builder.build().unwrap(), &records);
}

#[test]
fn the_matches_of_a_window_are_read_and_joined_in_pieces() {
    let builder = StreamsBuilder::new();
    let [left, right] =
        ["left", "right"].map(|it| builder.stream::<String, String>(it, Consumed::default()));
    let windows = JoinWindows::of_time_difference(Duration::from_secs(1));
    let joined = left.join(&right, |a, b| format!("{a}{b}"), windows, StreamJoined::default());
    joined.to("out", Produced::default());
    let large = |number: usize| format!("{number}{}", "x".repeat(LARGE_BYTES));
    let mut records = Vec::from_iter((0..MATCHES).map(|it| ("left", "a".into(), large(it))));
    records.push(("right", "a".into(), "y".into()));
    check(&builder.build().unwrap(), &records);
}
