//! A summary, compared with a scan.

use std::sync::Arc;

use env::Random;
use log::summary::{Span, Step, Summaries, Wanted};
use log::{Log, LogSettings};
use records::{BatchBuilder, EndTxnMarker, Producer, Record};

use crate::compaction::{CODECS, clean, compacted};
use crate::search::{append_bytes, scan};
use crate::support::*;

const ALL: Wanted =
    Wanted { min_timestamp: i64::MIN, max_timestamp: i64::MAX, or_untimed: false, prefix_bytes: 1 };
const VALUES: [Option<&[u8]>; 5] = [Some(b"{}"), Some(b"{ }"), Some(b"null"), Some(b""), None];

fn whole(log: &Log) -> Step {
    Step {
        offset: log.log_start_offset(),
        end: log.log_end_offset(),
        last_stable_offset: log.log_end_offset(),
        generation: 0,
        may_read: true,
        work_max: usize::MAX,
        spans_max: usize::MAX,
    }
}

/// Returns the spans of all steps, and the bytes that those have read.
fn summarize(log: &Log, wanted: &Wanted, mut step: Step, cache: &Summaries) -> (Vec<Span>, usize) {
    let (mut spans, mut bytes) = (Vec::new(), 0);
    while step.offset < step.end {
        let summary = log.reader().summarize(wanted, &step, cache, &|| {});
        assert!(summary.next_offset > step.offset || step.work_max < 1_000, "{step:?}");
        (step.offset, step.work_max) = (summary.next_offset, step.work_max.saturating_add(100));
        spans.extend(summary.spans);
        bytes += summary.bytes_read;
    }
    (spans, bytes)
}

/// Appends two interleaved transactions and other batches. Some records have no timestamp.
fn append_generated(log: &mut Log, random: &Random) {
    let ids = [0, 1].map(|_| random.below(1 << 40) as i64);
    for id in [Some(ids[0]), None, Some(ids[1]), None] {
        let mut builder = BatchBuilder::new(0).codec(CODECS[random.below(5) as usize]);
        if let Some(id) = id {
            builder = builder.producer(Producer { id, epoch: 0, base_sequence: 0 }).transactional();
        }
        for _ in 0..=random.below(3) {
            let timestamp = if random.chance(1, 30) { -1 } else { NOW - random.below(100) as i64 };
            let value = VALUES[random.below(12).saturating_sub(7) as usize];
            let key = format!("k{}", random.below(40));
            builder.push_key_value(timestamp, Some(key.as_bytes()), value);
        }
        append_bytes(log, &builder.build());
    }
    for id in ids {
        let marker = EndTxnMarker { committed: random.chance(1, 2), coordinator_epoch: 0 };
        append_bytes(log, &marker.batch(id, 0, NOW));
    }
}

/// Checks a random summary against a scan. Returns the number of records that it has counted.
fn compare(log: &Log, generation: u64, cache: &Summaries, random: &Random) -> i64 {
    let mut wanted = Wanted { or_untimed: random.chance(1, 2), ..ALL };
    if random.chance(1, 2) {
        wanted.min_timestamp = NOW - random.below(100) as i64;
        wanted.max_timestamp = wanted.min_timestamp + random.below(50) as i64;
    }
    let mut step = Step { generation, work_max: 1 + random.below(3_000) as usize, ..whole(log) };
    if random.chance(1, 2) {
        step.offset += random.below((step.end - step.offset) as u64) as i64;
        step.end -= random.below((step.end - step.offset) as u64) as i64;
    }
    let (spans, _) = summarize(log, &wanted, step, cache);
    assert!(spans.is_sorted_by(|one, next| one.end <= next.start), "{spans:?}");
    let mut records = scan(log, true);
    records.retain(|it| it.value.is_some() && (step.offset..step.end).contains(&it.offset));
    let has = |span: &Span, record: &Record| (span.start..span.end).contains(&record.offset);
    for record in &records {
        let is_wanted = (wanted.min_timestamp..=wanted.max_timestamp).contains(&record.timestamp)
            || wanted.or_untimed && record.timestamp < 0;
        assert!(!is_wanted || spans.iter().any(|it| has(it, record)), "{record:?} {spans:?}");
    }
    for span in &spans {
        let own = Vec::from_iter(records.iter().filter(|it| has(span, it)));
        assert!(span.values.is_none_or(|count| count == own.len() as i64), "{span:?} {own:?}");
        for record in own {
            assert!((span.min_timestamp..=span.max_timestamp).contains(&record.timestamp));
            assert!(record.value.as_ref().unwrap().starts_with(span.prefix()), "{span:?}");
        }
    }
    spans.iter().filter_map(|it| it.values).sum()
}

#[test]
fn a_summary_agrees_with_a_scan_across_appends_compaction_and_truncation() {
    for seed in seeds(0..6) {
        let (node, random) = (World::sim(seed).start(), Random::seeded(seed));
        let (_dirs, mut log) = node.log(&Arc::new(compacted()));
        let cache = Summaries::new(if seed % 3 == 0 { 2_000 } else { 1 << 20 });
        let (mut generation, mut counted) = (0, 0);
        append_generated(&mut log, &random);
        for _ in 0..40 {
            let end = log.log_end_offset();
            (0..2).for_each(|_| append_generated(&mut log, &random));
            counted += compare(&log, generation, &cache, &random);
            if random.chance(1, 5) {
                generation += 1;
                log.truncate_to(end, NOW).unwrap();
            } else if random.chance(1, 8) {
                clean(&mut log, NOW + 10_000);
            }
            counted += compare(&log, generation, &cache, &random);
        }
        assert!(counted > 0, "seed {seed}");
    }
}

#[test]
fn a_second_summary_reads_only_what_was_appended() {
    let node = World::sim(1).start();
    let (_dirs, mut log) = node.log(&Arc::new(LogSettings::default()));
    let (cache, all) = (Summaries::new(1 << 20), Wanted { prefix_bytes: 0, ..ALL });
    for n in 0..200 {
        append(&mut log, batch(100, 100, NOW + n), 0);
    }
    let size = log.reader().size() as usize;
    assert!(summarize(&log, &all, whole(&log), &cache).1 >= size);
    append(&mut log, batch(100, 100, NOW), 0);
    let (spans, bytes) = summarize(&log, &all, whole(&log), &cache);
    assert_eq!(Vec::from_iter(spans.iter().map(|it| it.values)), [Some(20_100)]);
    assert_eq!(bytes, log.reader().size() as usize - size);
}
