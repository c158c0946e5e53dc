//! Loads any bytes, as keys and values in any order, into a shard of the share coordinator, and
//! then sends it requests.

#![cfg_attr(not(test), no_main)]

#[path = "entries.rs"]
mod entries;

use std::collections::BTreeSet;

use coordinator::{Answer, Outcome, Shard as _, StoredRecord, Token};
use entries::Entries;
use libfuzzer_sys::fuzz_target;
use share::coordinator::{
    Delete, Initialize, Read, ReadSummary, Record, Request, Response, Settings, Shard, Timer,
    TopicsDeleted, Write,
};
use share::{ShareKey, StateBatch};

/// The wall time of all events.
const NOW_MS: i64 = 1_700_000_000_000;

/// The flags of a record: it is committed before the next one, or reverted.
const COMMITTED: u8 = 8;
const REVERTED: u8 = 4;

fuzz_target!(|data: &[u8]| {
    let mut shard = Shard::new(Settings::default(), ());
    let mut log = Entries::new(data);
    let (mut keys, mut committed) = (BTreeSet::new(), 0);
    while let Some(entry) = log.take() {
        let Ok(Some(record)) = Record::decode(Some(&entry.key()), entry.value().as_ref()) else {
            continue;
        };
        if let Ok((key, value)) = record.encode() {
            let again = Record::decode(Some(&key), value.as_ref()).expect("what was written reads");
            assert_eq!(again.as_ref(), Some(&record));
        }
        keys.insert(record.key.clone());
        shard.replay(entry.offset, None, record, NOW_MS);
        if entry.flags & COMMITTED != 0 {
            committed = log.next_offset;
            shard.committed(committed);
        } else if entry.flags & REVERTED != 0 {
            shard.revert(committed);
        }
    }
    let mut offset = log.next_offset;
    shard.committed(offset);
    let outcome = shard.loaded(NOW_MS);
    carry_out(&mut shard, &mut offset, outcome);
    for key in keys {
        serve(&mut shard, &mut offset, &key);
    }
    for timer in [Timer::Prune, Timer::SnapshotCold] {
        let outcome = shard.expire(&timer, i64::MAX);
        carry_out(&mut shard, &mut offset, outcome);
    }
});

/// Acts like the driver, but replays and commits all records at once.
fn carry_out(shard: &mut Shard, offset: &mut i64, outcome: Outcome<Shard>) -> Option<Response> {
    for record in outcome.records {
        shard.replay(*offset, None, record, NOW_MS);
        *offset += 1;
    }
    shard.committed(*offset);
    match outcome.answer {
        Some(Answer::Now(response) | Answer::Committed(response)) => Some(response),
        Some(Answer::Later) | None => None,
    }
}

fn serve(shard: &mut Shard, offset: &mut i64, key: &ShareKey) {
    let mut ask = |request: Request| {
        let outcome = shard.handle(request, Token(0), NOW_MS);
        carry_out(shard, offset, outcome)
    };
    let (key, exists) = (|| key.clone(), true);
    ask(ReadSummary { key: key(), exists }.into());
    let read = ask(Read { key: key(), leader_epoch: i32::MAX, exists }.into());
    if let Some(Response::Read(Ok(state))) = read {
        let batch = StateBatch {
            first_offset: state.start_offset.saturating_add(2),
            last_offset: state.start_offset.saturating_add(9),
            delivery_state: 2,
            delivery_count: 1,
        };
        for start_offset in [-1, state.start_offset.saturating_add(5)] {
            let write = Write {
                key: key(),
                state_epoch: state.state_epoch,
                leader_epoch: i32::MAX,
                start_offset,
                delivery_complete_count: 1,
                batches: vec![batch],
                checkpoint: None,
                exists,
            };
            ask(write.into());
        }
    }
    let state_epoch = i32::MAX;
    ask(Initialize { key: key(), state_epoch, start_offset: 3, exists }.into());
    ask(Delete { key: key(), exists }.into());
    ask(TopicsDeleted { topic_ids: vec![key().topic_id] }.into());
}
