//! A search by key or header, compared with a scan.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use env::Random;
use log::search::{CHUNK_BYTES, Filters, Query, Step};
use log::{Log, LogSettings, ReadRequest};
use records::{BatchBuilder, EndTxnMarker, Header, Producer, Record, StampedBatch};
use wire::extensions::SearchRequest;
use wire::extensions::search_request::{SearchTerm, SearchValue};

use crate::compaction::{CODECS, clean, compacted};
use crate::support::*;

pub(crate) fn term(header: Option<&'static str>, value: &[u8]) -> SearchTerm {
    let values = vec![SearchValue { bytes: Bytes::copy_from_slice(value), ..Default::default() }];
    SearchTerm { header: header.map(Bytes::from), values, ..Default::default() }
}

pub(crate) fn query(terms: Vec<SearchTerm>) -> Query {
    Query::new(&SearchRequest { terms, ..Default::default() }).unwrap()
}

/// A step over the whole log, without limits.
pub(crate) fn whole(log: &Log) -> Step {
    Step {
        offset: log.log_start_offset(),
        bound: log.log_end_offset(),
        is_read_committed: true,
        generation: 0,
        chunk_bytes: CHUNK_BYTES,
        work_max: usize::MAX,
        max_bytes: usize::MAX,
        at_least_one_batch: true,
    }
}

/// Takes steps until one gets nowhere. Returns the records from the first offset on, and the end.
pub(crate) fn search(
    log: &Log,
    query: &Query,
    mut step: Step,
    filters: &Filters,
) -> (Vec<Record>, i64) {
    let mut records = Vec::new();
    loop {
        let found = log.reader().search(query, &step, filters, &|| {});
        for batch in records::batches(&found.batches) {
            let all = batch.unwrap().records(1 << 20).unwrap();
            let all = all.iter().map(|record| record.unwrap().to_record());
            records.extend(all.filter(|record| record.offset >= step.offset));
        }
        if found.next_offset == step.offset {
            return (records, step.offset);
        }
        step.offset = found.next_offset;
    }
}

/// All records but those of aborted transactions, which it tells by the markers alone.
pub(crate) fn scan(log: &Log, is_read_committed: bool) -> Vec<Record> {
    let (mut records, mut open) = (Vec::new(), BTreeMap::<i64, Vec<Record>>::new());
    let mut request = ReadRequest {
        offset: log.log_start_offset(),
        bound: log.log_end_offset(),
        max_bytes: 1,
        at_least_one_batch: true,
    };
    loop {
        let bytes = log.reader().read(request).unwrap().read_bytes().unwrap();
        let Some(batch) = records::BatchView::first(&bytes).unwrap() else { break };
        request.offset = batch.next_offset();
        for record in &batch.records(1 << 20).unwrap() {
            let record = record.unwrap();
            if batch.is_control() {
                let ended = open.remove(&batch.producer_id()).unwrap_or_default();
                let is_committed = EndTxnMarker::read(&record).unwrap().unwrap().committed;
                records.extend(ended.into_iter().filter(|_| is_committed || !is_read_committed));
            } else if batch.is_transactional() {
                open.entry(batch.producer_id()).or_default().push(record.to_record());
            } else {
                records.push(record.to_record());
            }
        }
    }
    records.extend(open.into_values().flatten());
    records.sort_by_key(|record| record.offset);
    records
}

pub(crate) fn append_bytes(log: &mut Log, bytes: &Bytes) {
    append(log, StampedBatch::new(bytes).unwrap().unwrap(), 0);
}

fn append_keys(log: &mut Log, keys: impl IntoIterator<Item = Vec<u8>>) {
    let mut builder = BatchBuilder::new(0);
    keys.into_iter().for_each(|key| builder.push_key_value(NOW, Some(&key), Some(&[0; 100])));
    append_bytes(log, &builder.build());
}

fn generated(random: &Random, producer: Option<Producer>) -> Bytes {
    let mut builder = BatchBuilder::new(0).codec(CODECS[random.below(5) as usize]);
    if let Some(producer) = producer {
        builder = builder.producer(producer).transactional();
    }
    for _ in 0..=random.below(3) {
        let key = format!("k{}", random.below(40));
        let trace =
            |_| Header { key: "trace".into(), value: Some(random.below(8).to_string().into()) };
        let headers: Vec<Header> = (0..random.below(3)).map(trace).collect();
        builder.push_parts(NOW, Some(key.as_bytes()), Some(b"value"), &headers);
    }
    builder.build()
}

/// Appends two interleaved transactions with a batch between them.
fn append_generated(log: &mut Log, random: &Random) {
    let ids = [0, 1].map(|_| random.below(1 << 40) as i64);
    for id in [Some(ids[0]), None, Some(ids[1]), None] {
        let producer = id.map(|id| Producer { id, epoch: 0, base_sequence: 0 });
        append_bytes(log, &generated(random, producer));
    }
    for id in ids {
        let marker = EndTxnMarker { committed: random.chance(1, 2), coordinator_epoch: 0 };
        append_bytes(log, &marker.batch(id, 0, NOW));
    }
}

/// Compares a random search with a scan, and returns the number of matches.
fn compare(log: &Log, generation: u64, filters: &Filters, random: &Random) -> usize {
    let key = random.chance(2, 3).then(|| format!("k{}", random.below(45)));
    let trace = (key.is_none() || random.chance(1, 3)).then(|| random.below(8).to_string());
    let mut terms = Vec::from_iter(key.iter().map(|it| term(None, it.as_bytes())));
    terms.extend(trace.iter().map(|it| term(Some("trace"), it.as_bytes())));
    let step = Step {
        offset: random.below(log.log_end_offset() as u64 + 1) as i64
            * i64::from(random.chance(1, 2)),
        is_read_committed: random.chance(3, 4),
        generation,
        chunk_bytes: 1 + random.below(600) as u32,
        work_max: 1 + random.below(3_000) as usize,
        max_bytes: random.below(400) as usize,
        ..whole(log)
    };
    let is_wanted = |record: &Record| {
        let has = |bytes: &Option<Bytes>, text: &String| bytes.as_deref() == Some(text.as_bytes());
        record.offset >= step.offset
            && key.as_ref().is_none_or(|key| has(&record.key, key))
            && trace.as_ref().is_none_or(|it| record.headers.iter().any(|of| has(&of.value, it)))
    };
    let (mut found, _) = search(log, &query(terms), step, filters);
    let mut expected = scan(log, step.is_read_committed);
    expected.retain(is_wanted);
    assert!(found.len() <= 3 * (expected.len() + 1), "a batch without a match was sent");
    found.retain(is_wanted);
    assert_eq!(found, expected, "{key:?} {trace:?} {step:?}");
    found.len()
}

#[test]
fn a_search_equals_a_scan_across_appends_compaction_and_truncation() {
    let (mut matches, mut skipped, mut evicted) = (0, 0, 0);
    for seed in seeds(0..12) {
        let (node, random) = (World::sim(seed).start(), Random::seeded(seed));
        let (_dirs, mut log) = node.log(&Arc::new(compacted()));
        let filters = Filters::new(if seed % 3 == 0 { 2_000 } else { 1 << 20 });
        let mut generation = 0;
        for _ in 0..60 {
            let end = log.log_end_offset();
            (0..3).for_each(|_| append_generated(&mut log, &random));
            matches += compare(&log, generation, &filters, &random);
            if random.chance(1, 5) {
                generation += 1;
                log.truncate_to(end, NOW).unwrap();
            } else if random.chance(1, 8) {
                clean(&mut log, NOW + 10_000);
            }
            matches += compare(&log, generation, &filters, &random);
        }
        let figures = filters.figures();
        assert!(seed % 3 != 0 || figures.filter_bytes <= 2_000, "{figures:?}");
        skipped += figures.bytes_skipped;
        evicted += figures.filters_evicted;
    }
    assert!(matches > 0 && skipped > 0 && evicted > 0, "{matches} {skipped} {evicted}");
}

#[test]
fn a_second_search_reads_only_the_chunk_with_its_key_also_in_the_active_segment() {
    let node = World::sim(1).start();
    let (_dirs, mut log) = node.log(&Arc::new(LogSettings::default()));
    for batch in 0..500 {
        append_keys(&mut log, (0..100).map(|it| format!("order-{batch}-{it}").into()));
    }
    let (filters, size) = (Filters::new(1 << 20), log.reader().size());
    let (first, end) = search(&log, &query(vec![term(None, b"order-7-7")]), whole(&log), &filters);
    assert_eq!((first.len(), first[0].offset, end), (100, 700, 50_000));
    let before = filters.figures();
    assert!(before.bytes_read >= size && before.filter_bytes < size / 50, "{before:?}");

    let (second, _) = search(&log, &query(vec![term(None, b"order-300-1")]), whole(&log), &filters);
    assert_eq!((second.len(), second[0].offset), (100, 30_000));
    let read = filters.figures().bytes_read - before.bytes_read;
    assert!(read <= u64::from(2 * CHUNK_BYTES), "{read} of {size} bytes");
}

#[test]
fn a_filter_serves_only_its_own_segment() {
    let filters = Filters::new(1 << 20);
    let wanted = query(vec![term(None, b"b")]);
    // As if a repair had put another replica's segments in place.
    let found = [b"a", b"b"].map(|key| {
        let node = World::sim(1).start();
        let (_dirs, mut log) = node.log(&Arc::new(small()));
        (0..100).for_each(|_| append_keys(&mut log, [key.to_vec()]));
        search(&log, &wanted, whole(&log), &filters).0.len()
    });
    assert_eq!(found, [0, 100]);
}

#[test]
fn a_search_stops_before_a_corrupt_batch_each_time() {
    let node = World::sim(1).start();
    let (_dirs, mut log) = node.log(&Arc::new(small()));
    (0..100).for_each(|_| append_keys(&mut log, [b"a".to_vec()]));
    let batch_bytes = read_all(&log)[0].2.len() as u64;
    let file =
        node.env.files().open(node.path(&format!("{:020}.log", 0)), env::OpenOptions::write());
    file.unwrap().write_all_at(b"x", 4 * batch_bytes - 10).unwrap();
    let filters = Filters::new(1 << 20);
    for _ in 0..2 {
        assert_eq!(search(&log, &query(vec![term(None, b"b")]), whole(&log), &filters).1, 3);
    }
}

#[test]
fn a_batch_that_is_too_large_is_left_to_the_client_and_counts_as_work() {
    let header = Header { key: Bytes::new(), value: None };
    for (value_bytes, headers) in [(17 << 20, 0), (0, 1 << 20)] {
        let node = World::sim(1).start();
        let (_dirs, mut log) = node.log(&Arc::new(LogSettings::default()));
        append_keys(&mut log, [b"a".to_vec()]);
        let mut builder = BatchBuilder::new(0).codec(CODECS[3]);
        let (value, headers) = (vec![0; value_bytes], vec![header.clone(); headers]);
        builder.push_parts(NOW, Some(b"a"), Some(&value), &headers);
        append_bytes(&mut log, &builder.build());
        let absent = query(vec![term(None, b"b")]);
        let found = log.reader().search(&absent, &whole(&log), &Filters::new(1 << 20), &|| {});
        assert_eq!(found.next_offset, 1);
        assert!(found.work >= (16 << 20).min(value_bytes) + 2 * headers.len(), "{}", found.work);
    }
}

#[test]
fn a_step_gives_way_after_each_chunk() {
    let node = World::sim(1).start();
    let (_dirs, mut log) = node.log(&Arc::new(LogSettings::default()));
    for _ in 0..5 {
        append_keys(&mut log, [b"a".to_vec()]);
    }
    let calls = Cell::new(0);
    let give_way = || calls.set(calls.get() + 1);
    let step = Step { chunk_bytes: 1, ..whole(&log) };
    let absent = query(vec![term(None, b"b")]);
    let found = log.reader().search(&absent, &step, &Filters::new(1 << 20), &give_way);
    assert_eq!((found.next_offset, calls.get()), (5, 5));
}

#[test]
fn a_key_of_a_schema_that_the_client_does_not_know_is_a_match() {
    let node = World::sim(1).start();
    let (_dirs, mut log) = node.log(&Arc::new(LogSettings { segment_bytes: 200, ..small() }));
    let keys: [&[u8]; 6] =
        [b"\0\0\0\0\x07a", b"\0\0\0\0\x07b", b"\0\0\0\0\x08a", b"\0\0\0\0\0a", &[1; 17], b"text"];
    keys.iter().for_each(|key| append_keys(&mut log, [key.to_vec()]));
    let filters = Filters::new(1 << 20);
    for (or_unknown_schema, known_schemas, expected) in
        [(false, vec![], &[0][..]), (true, vec![], &[0, 1, 2, 4]), (true, vec![7], &[0, 2, 4])]
    {
        let terms = vec![SearchTerm { or_unknown_schema, ..term(None, keys[0]) }];
        let query = Query::new(&SearchRequest { terms, known_schemas, ..Default::default() });
        let (found, _) = search(&log, &query.unwrap(), whole(&log), &filters);
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.offset)), expected);
    }
}
