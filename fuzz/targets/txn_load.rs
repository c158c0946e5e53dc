//! Loads any bytes, as keys and values in any order, into a shard of the transaction coordinator,
//! and then lets its transactions continue.

#![cfg_attr(not(test), no_main)]

#[path = "entries.rs"]
mod entries;

use std::collections::{BTreeSet, VecDeque};

use coordinator::{Answer, Command, Outcome, Shard as _, StoredRecord, Token};
use entries::Entries;
use libfuzzer_sys::fuzz_target;
use txn::{
    AddPartitions, AwaitSettled, DescribeTransaction, Effect, EndTxn, InitProducerId,
    ListTransactions, MarkerResult, MarkersWritten, ProducerIdAllocated, Record, Request, Response,
    Settings, Shard, Timer, TopicPartition, TransactionVersion, VerifyPartitions,
};
use wire::Str;

/// The wall time of all events.
const NOW_MS: i64 = 1_700_000_000_000;
/// The maximum number of events that may follow from one. The end of a transaction needs four.
const FOLLOWING_MAX: usize = 10_000;

/// The flag of a record that is committed before the next one.
const COMMITTED: u8 = 8;

fuzz_target!(|data: &[u8]| {
    let mut shard = Shard::new(Settings::default(), TransactionVersion::V2);
    let mut log = Entries::new(data);
    while let Some(entry) = log.take() {
        let Ok(Some(record)) = Record::decode(Some(&entry.key()), entry.value().as_ref()) else {
            continue;
        };
        if let Ok((key, value)) = record.encode() {
            let again = Record::decode(Some(&key), value.as_ref()).expect("what was written reads");
            assert!(again.is_some());
        }
        shard.replay(entry.offset, None, record, NOW_MS);
        if entry.flags & COMMITTED != 0 {
            shard.committed(entry.offset);
        }
    }
    let mut driver = Driver { shard, offset: log.next_offset, next_producer_id: 1 << 40 };
    let outcome = driver.shard.loaded(NOW_MS);
    driver.carry_out(outcome);
    driver.serve();
});

/// Acts like the real driver, but every action succeeds at once.
struct Driver {
    shard: Shard,
    offset: i64,
    next_producer_id: i64,
}

impl Driver {
    fn producer_id(&mut self) -> i64 {
        self.next_producer_id += 1;
        self.next_producer_id
    }

    fn ask(&mut self, request: impl Into<Request>) -> Option<Response> {
        let outcome = self.shard.handle(request.into(), Token(0), NOW_MS);
        self.carry_out(outcome)
    }

    /// Carries out the result of an event, and everything that follows from it.
    fn carry_out(&mut self, outcome: Outcome<Shard>) -> Option<Response> {
        let (mut answer, mut outcomes) = (None, VecDeque::from([outcome]));
        let mut count = 0;
        while let Some(outcome) = outcomes.pop_front() {
            count += 1;
            assert!(count < FOLLOWING_MAX, "it goes on for ever");
            for record in outcome.records {
                self.shard.replay(self.offset, None, record, NOW_MS);
                self.offset += 1;
            }
            self.shard.committed(self.offset);
            if let Some(after) = outcome.after_write {
                outcomes.push_back(self.shard.written(after, Ok(()), NOW_MS));
            }
            for command in outcome.commands {
                if let Command::Perform(effect) = command {
                    let done = self.perform(effect);
                    outcomes.push_back(self.shard.handle(done, Token(1), NOW_MS));
                }
            }
            if let (None, Some(Answer::Now(it) | Answer::Committed(it))) = (&answer, outcome.answer)
            {
                answer = Some(it);
            }
        }
        answer
    }

    fn perform(&mut self, effect: Effect) -> Request {
        match effect {
            Effect::WriteMarkers(markers) => MarkersWritten {
                transactional_id: markers.transactional_id,
                producer: markers.producer,
                results: markers
                    .partitions
                    .into_iter()
                    .map(|p| (p, MarkerResult::Written))
                    .collect(),
            }
            .into(),
            Effect::AllocateProducerId { transactional_id } => {
                ProducerIdAllocated { transactional_id, producer_id: self.producer_id() }.into()
            }
        }
    }

    fn serve(&mut self) {
        let list =
            || ListTransactions { states: Vec::new(), producer_ids: Vec::new(), duration_ms: -1 };
        let Some(Response::ListTransactions(listed)) = self.ask(list()) else { panic!("a list") };
        for transaction in listed {
            self.use_id(&transaction.transactional_id);
        }
        for timer in [Timer::AbortTimedOut, Timer::RemoveExpired] {
            let outcome = self.shard.expire(&timer, i64::MAX);
            self.carry_out(outcome);
        }
        self.ask(list());
    }

    /// The producer of an id ends its transaction; then another producer takes over the id.
    fn use_id(&mut self, transactional_id: &Str) {
        let id = || transactional_id.clone();
        self.ask(AwaitSettled { transactional_id: id() });
        let described = self.ask(DescribeTransaction { transactional_id: id() });
        if let Some(Response::DescribeTransaction(Ok(described))) = described {
            let producer = described.producer;
            let partitions = described.partitions;
            self.ask(VerifyPartitions { transactional_id: id(), producer, partitions });
            for client_version in [TransactionVersion::V0, TransactionVersion::V2] {
                let new_producer_id = Some(self.producer_id());
                let transactional_id = id();
                let commits = true;
                self.ask(EndTxn {
                    transactional_id,
                    producer,
                    commits,
                    client_version,
                    connection: 0,
                    new_producer_id,
                });
            }
        }
        let new_producer_id = Some(self.producer_id());
        let init = self.ask(InitProducerId {
            transactional_id: id(),
            timeout_ms: 1_000,
            enable_two_phase_commit: false,
            keep_prepared: false,
            expected: None,
            new_producer_id,
        });
        let Some(Response::InitProducerId(Ok(producer))) = init else { return };
        let partitions = BTreeSet::from([TopicPartition { topic: Str::from("t"), partition: 0 }]);
        let client_version = TransactionVersion::V2;
        self.ask(AddPartitions {
            transactional_id: id(),
            producer,
            partitions,
            client_version,
            connection: 0,
        });
    }
}
