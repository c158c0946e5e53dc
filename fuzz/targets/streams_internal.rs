//! Puts a record into an internal topic of a stateful topology, and then processes valid input.

#![cfg_attr(not(test), no_main)]

use std::sync::LazyLock;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use streams_core::*;

static TOPOLOGY: LazyLock<Topology> = LazyLock::new(|| {
    let (builder, span) = (StreamsBuilder::new(), Duration::from_millis(5));
    let stream = builder.stream::<String, String>("in", Consumed::default());
    let (table, grouped) = (stream.to_table(), stream.group_by_key(Grouped::default()));
    let (joined, store) = (TableJoined::default(), Materialized::default());
    table.join_foreign_key(&table, |_, value| Some(value.clone()), |_, _| 0, joined, store);
    table.group_by(|_, value| (value.clone(), value.clone()), Grouped::default()).count();
    let counts = grouped.windowed_by(TimeWindows::of_size(span)).count();
    counts.suppress(Suppressed::until_window_closes());
    grouped.windowed_by_session(SessionWindows::of_inactivity_gap(span)).count();
    let versions = stream.to_table_materialized(Materialized::default().versioned(span));
    let late = stream.join_table(&versions, |_, _| 0, Joined::default().with_grace(span));
    let windows = JoinWindows::of_time_difference(span);
    stream.outer_join(&late, |_, _| 0, windows, StreamJoined::default());
    builder.build().expect("a valid topology")
});

fn record(key: &[u8], value: &[u8], timestamp: i64) -> RawRecord {
    let [key, value] = [key, value].map(|bytes| Some(Bytes::copy_from_slice(bytes)));
    RawRecord { key, value, timestamp, ..RawRecord::default() }
}

fuzz_target!(|data: &[u8]| {
    let [selector, key_length, rest @ ..] = data else { return };
    let Some((key, value)) = rest.split_at_checked(usize::from(*key_length)) else { return };
    let metadata = TOPOLOGY.metadata("test");
    let mut topics = Vec::new();
    for part in &metadata.subtopologies {
        topics.extend(part.sources.iter().filter_map(|source| source.repartition.as_ref()));
        topics.extend(part.stores.iter().filter_map(|store| store.changelog.as_ref()));
    }
    let topic = &*topics[usize::from(*selector) % topics.len()].name;
    let mut driver = TopologyTestDriver::new(&TOPOLOGY).expect("a task");
    // The task catches panics, but the fuzzer's panic hook aborts first.
    let _ = if topic.ends_with("-changelog") {
        driver.fail_over(|name| Vec::from_iter((name == topic).then(|| record(key, value, 1))))
    } else {
        driver.pipe_raw(topic, record(key, value, 1))
    };
    for timestamp in [2, 30, i64::MAX] {
        let _ = driver.pipe_raw("in", record(b"a", b"a", timestamp));
    }
});
