//! Queries whose state is on a disk.

use std::sync::Arc;

use budget::{Pool, Service};
use sql_algebra::{JoinKind, Rel, TopN};
use sql_scalar::{Result, Scalar};
use sql_types::Value;

use super::generate::{Log, Random, ascending, call, column, join, relation};
use super::limits::{count, series};
use super::{bag, counted, drain, executor, executor_in, naive, seeds};
use crate::spill::SpillStore;
use crate::store::MemoryStore;
use crate::{Disk, Executor, Mode, SpillFile, Status, Store, Upsert};

/// A disk, and each of its files.
#[derive(Clone, Default)]
struct Memory {
    content: Vec<u8>,
    /// Its clones count the files.
    handle: Arc<()>,
    is_faulty: bool,
}

impl Disk for Memory {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        Ok(Box::new(self.clone()))
    }
}

impl SpillFile for Memory {
    fn append(&mut self, block: &mut [u8]) -> Result<()> {
        self.content.extend_from_slice(block);
        block.fill(0);
        Ok(())
    }

    fn read(&self, offset: u64, block: &mut [u8]) -> Result<()> {
        block.copy_from_slice(&self.content[offset as usize..][..block.len()]);
        block[0] ^= u8::from(self.is_faulty);
        Ok(())
    }
}

#[test]
fn a_spilled_store_equals_a_map() {
    let (random, memory) = (Random::new(1), Arc::new(Memory::default()));
    let disk: Arc<dyn Disk> = memory.clone();
    let (mut store, mut map) = (SpillStore::default(), MemoryStore::default());
    for step in 0..3_000 {
        let number = random.below(200);
        let (key, to) = (number.to_be_bytes(), (number + 1 + random.below(40)).to_be_bytes());
        assert_eq!(store.get(&key), map.get(&key));
        let (range, reverse) = ((&key[..], &to[..]), step % 2 == 0);
        assert_eq!(store.scan(range, reverse, 9), map.scan(range, reverse, 9));
        let value = vec![step as u8; random.pick([0, 5, 900])];
        let value = (random.below(3) > 0).then_some(&value[..]);
        store.put(&key, value).unwrap();
        map.put(&key, value).unwrap();
        if step % 20 == 0 {
            store.spill(&disk).unwrap();
        } else if step % 3 == 0 {
            store.compact().unwrap();
        }
    }
    assert!(Arc::strong_count(&memory.handle) < 20);
}

#[test]
fn generated_queries_have_the_same_rows_if_every_step_spills() {
    for (seed, mode) in seeds().flat_map(|seed| [(seed, Mode::Once), (seed, Mode::Changes)]) {
        let random = Random::new(seed);
        let (rel, mut log, mut out) = (random.rel(1 + seed % 3), Log::new(), Vec::new());
        (0..2).for_each(|_| random.write(&mut log));
        let (expected, has_failed) = naive::evaluate(&rel, &log);
        if has_failed {
            continue;
        }
        let mut executor = executor(&rel, mode, usize::MAX);
        executor.spill_to(Arc::new(Memory::default()));
        executor.spill_above_bytes = 0;
        let result = log.iter().try_for_each(|(id, record)| {
            if let Some(input) = executor.inputs().iter().position(|it| it.scan.relation.id == *id)
            {
                executor.upsert(input, record.clone());
            }
            if random.below(3) == 0 {
                executor.flush();
            }
            drain(&mut executor, &mut out)
        });
        executor.finish();
        match result.and_then(|()| drain(&mut executor, &mut out)) {
            Ok(()) => assert_eq!(counted(out), bag(expected), "seed {seed} {mode:?}\n{rel}"),
            // A subscription also fails on a row that is replaced later.
            Err(error) => assert_eq!((mode, error.code), (Mode::Changes, "22012"), "seed {seed}"),
        }
    }
}

#[test]
fn state_beyond_the_memory_limit_spills() {
    let rows = || series(8_000);
    for (rel, expected) in [
        (count(rows().distinct()), 8_000),
        (rows().aggregate(Vec::new(), vec![call("count", vec![column(0)], true)]), 8_000),
        (rows().top(TopN::rows(vec![ascending(0)], 7_000, Some(1))), 7_001),
        (count(Rel::Join(join(JoinKind::Full, rows(), series(6_000), [0, 0]))), 8_000),
    ] {
        let run = |disk: Option<Memory>| {
            let mut executor = executor(&rel, Mode::Once, 300_000);
            if let Some(disk) = disk {
                executor.spill_to(Arc::new(disk));
            }
            executor.collect().map_err(|error| error.code)
        };
        assert_eq!(run(None), Err("53200"));
        assert_eq!(run(Some(Memory::default())), Ok(vec![vec![Value::Bigint(expected)]]));
        assert_eq!(run(Some(Memory { is_faulty: true, ..Memory::default() })), Err("XX001"));
    }
}

#[test]
fn a_table_larger_than_the_memory_is_counted_with_few_files() {
    for mode in [Mode::Once, Mode::Changes] {
        let mut executor = executor(&count(Rel::scan(relation(0))), mode, 20_000);
        let (disk, mut out) = (Arc::new(Memory::default()), Vec::new());
        executor.spill_to(disk.clone());
        for offset in 0..4_000 {
            let key = vec![Value::Bigint(offset % 3_000)];
            let row = (offset < 3_500).then(|| vec![key[0].clone(); 3]);
            executor.upsert(0, Upsert { key, row, time_ms: 0, partition: 0, offset });
            drain(&mut executor, &mut out).unwrap();
            assert!(Arc::strong_count(&disk.handle) < 60);
        }
        assert_eq!(executor.collect(), Ok(vec![vec![Value::Bigint(2_500)]]));
        assert_eq!(Arc::strong_count(&disk.handle), 1);
    }
}

#[test]
fn queries_that_share_a_small_pool_spill_or_fail_with_its_cause() {
    const POOL_BYTES: usize = 20 << 20;
    let rows = series(3_000).project(vec![column(0), Scalar::text(&"x".repeat(3_000))]);
    let rel = rows.top(TopN::rows(vec![ascending(0)], 2_998, Some(1))).select(&[0]);
    let pool = Pool::new(POOL_BYTES);
    let accounts = [(); 4].map(|()| pool.account(Service::Sql, "sort"));
    let mut executors = accounts.each_ref().map(|account| {
        let memory = account.try_reserve(Executor::MEMORY_MIN).unwrap();
        executor_in(memory, &rel, Mode::Once, usize::MAX)
    });
    executors[1..].iter_mut().for_each(|it| it.spill_to(Arc::new(Memory::default())));
    let (mut out, mut is_busy) = (Vec::new(), true);
    let error = loop {
        if let Err(error) = executors[0].run(&mut out) {
            break error;
        }
        assert!(out.is_empty());
    };
    assert!(error.code == "53200" && error.message.contains("memory pool"), "{error}");
    while std::mem::take(&mut is_busy) {
        for executor in &mut executors[1..] {
            is_busy |= executor.run(&mut out).unwrap() != Status::Done;
            assert!(accounts.iter().map(|it| it.reserved()).sum::<usize>() <= POOL_BYTES);
        }
    }
    assert_eq!(out, vec![(vec![Value::Bigint(2_999)], 1); 3]);
    drop(executors);
    assert!(accounts.iter().all(|it| it.reserved() == 0));
}
