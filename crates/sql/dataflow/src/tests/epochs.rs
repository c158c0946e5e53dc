//! Views with epochs, whose tasks run in any order, skip barriers, commit anywhere, and crash.

use std::collections::HashMap;
use std::sync::Arc;

use budget::{Account, Pool, Service};
use bytes::Bytes;
use sql_algebra::Rel;
use sql_scalar::{Env, Error, Result};
use sql_types::Value;

use super::clock::frozen;
use super::failing::with_division;
use super::generate::{Log, PARTITIONS, Random};
use super::{bag, naive, seeds};
use crate::store::MemoryStore;
use crate::{Barrier, Failing, Host, Output, Plan, Row, Store, Task};

/// Their times are 1 and so on.
const EPOCHS: usize = 5;

/// What one transaction of a task covers.
#[derive(Clone, Default)]
struct Written {
    store: MemoryStore,
    offset: usize,
    /// The epochs that stage 0 has passed.
    passed: usize,
    flushes: Option<i64>,
    sent: Vec<(i32, Vec<u8>)>,
    epoch: i64,
    /// With their epochs, and whether they are deleted.
    published: Vec<(i64, Row, bool)>,
    logged: String,
    is_short_of_memory: bool,
}

impl Store for Written {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.store.get(key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.store.put(key, value)
    }

    fn scan(
        &mut self,
        range: (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.store.scan(range, reverse, limit)
    }
}

impl Host for Written {
    fn now_ms(&self) -> i64 {
        0
    }

    fn account(&self) -> Account {
        Pool::new(if self.is_short_of_memory { 0 } else { usize::MAX })
            .account(Service::Sql, "view")
    }

    fn send(&mut self, partition: i32, batch: Vec<u8>) -> Result<()> {
        self.sent.push((partition, batch));
        Ok(())
    }

    fn publish(&mut self, row: &[Value], is_deleted: bool) -> Result<Option<Error>> {
        self.published.push((self.epoch, row.to_vec(), is_deleted));
        Ok(None)
    }

    fn set_epoch(&mut self, time: i64) {
        self.epoch = time;
    }

    fn rejection(&self, _: &[Value]) -> Option<Error> {
        None
    }

    fn skip(&mut self, _: &str) -> Result<()> {
        Ok(())
    }

    fn log(&mut self, message: &str) {
        self.logged.push_str(message);
    }
}

#[derive(Default)]
struct Worker {
    id: (usize, i32),
    task: Option<Task>,
    batches: Vec<Vec<u8>>,
    open: Written,
    committed: Written,
}

pub(super) struct Model<'a> {
    random: &'a Random,
    plan: Arc<Plan>,
    pub(super) log: Log,
    /// The time between two epochs. [`Self::check`] needs 1.
    pub(super) period_ms: i64,
    /// The length of the log at each epoch.
    ends: Vec<usize>,
    workers: Vec<Worker>,
    record_bytes_max: usize,
}

impl<'a> Model<'a> {
    /// The view skips failing rows.
    pub(super) fn new(random: &'a Random, rel: &Rel, output: Output) -> Self {
        let plan = Plan::view(rel, output, random.pick([1, 1, 3])).unwrap();
        let (plan, mut workers) = (Arc::new(plan.in_epochs().unwrap().skipping()), Vec::new());
        for stage in 0..=plan.depth() {
            let count = if stage == 0 { PARTITIONS as i32 } else { plan.parallelism as i32 };
            workers.extend((0..count).map(|at| Worker { id: (stage, at), ..Worker::default() }));
        }
        let record_bytes_max = random.pick([200, 1 << 20, 1 << 20]);
        Self {
            random,
            plan,
            log: Log::new(),
            period_ms: 1,
            ends: Vec::new(),
            workers,
            record_bytes_max,
        }
    }

    /// Makes the tasks commit in the middle of their work.
    pub(super) fn set_short_of_memory(&mut self, is_short: bool) {
        self.workers.iter_mut().for_each(|it| it.committed.is_short_of_memory = is_short);
    }

    /// Starts the tasks again from their commits.
    fn set_skipping(&mut self, rel: &Rel, skips: bool) {
        let parallelism = self.plan.parallelism as u32;
        let plan = Plan::view(rel, Output::of(rel), parallelism).unwrap().in_epochs().unwrap();
        self.plan = Arc::new(if skips { plan.skipping() } else { plan });
        self.workers.iter_mut().for_each(|it| it.task = None);
    }

    /// Ends an epoch at the end of the log.
    pub(super) fn add_epoch(&mut self) {
        self.ends.push(self.log.len());
    }

    pub(super) fn published(&self) -> Vec<Row> {
        self.workers.iter().flat_map(|it| &it.committed.published).map(|it| it.1.clone()).collect()
    }

    pub(super) fn has_logged(&self, text: &str) -> bool {
        self.workers.iter().any(|it| it.committed.logged.contains(text))
    }

    fn failing(&self) -> Failing {
        let writer = self.workers.iter().find(|it| it.id == (self.plan.depth(), 0)).unwrap();
        Failing::read(&self.plan, &mut writer.committed.store.clone()).unwrap()
    }

    pub(super) fn late_rows(&self) -> i64 {
        self.workers.iter().filter_map(|it| it.task.as_ref()).map(Task::late_rows).sum()
    }

    pub(super) fn due_ms(&self) -> Option<i64> {
        self.workers.iter().find(|it| it.id == (self.plan.depth(), 0))?.task.as_ref()?.due_ms()
    }

    pub(super) fn operator_entries(&self) -> usize {
        let keys = self.workers.iter().flat_map(|it| it.committed.store.entries.keys());
        keys.filter(|key| !key.starts_with(&[0, 0])).count()
    }

    /// Returns whether the task had work for all steps.
    fn run(&mut self, index: usize, steps: u64, commits: bool) -> Result<bool> {
        let Worker { id, task, batches, open, committed } = &mut self.workers[index];
        let (plan, id, mut has_work) = (&self.plan, *id, true);
        if task.is_none() {
            *open = committed.clone();
            let (plan, size) = (Arc::clone(plan), self.record_bytes_max);
            *task = Some(Task::open(plan, id, Env::default(), size, open.flushes, open)?);
        }
        let task = task.as_mut().unwrap();
        for _ in 0..steps {
            let batch = batches.get(open.offset);
            if task.is_busy() && (batch.is_none() || self.random.below(2) == 0) {
                task.resume(open)?;
            } else if let Some(batch) = batch {
                open.offset += 1;
                task.receive(batch, open)?;
            } else if id.0 > 0 || open.passed == self.ends.len() {
                has_work = false;
            } else if open.offset < self.ends[open.passed] {
                let (relation, record) = &self.log[open.offset];
                let input = plan.inputs.iter().position(|it| it.scan.relation.id == *relation);
                open.offset += 1;
                if let Some(input) = input.filter(|_| record.partition == id.1) {
                    task.expect_epoch((open.passed as i64 + 1) * self.period_ms, PARTITIONS as i64);
                    task.push(input, record.clone(), open)?;
                }
            } else {
                open.passed += 1;
                let time = open.passed as i64 * self.period_ms;
                if open.passed == self.ends.len() || self.random.below(10) > 0 {
                    task.end_epoch(
                        Barrier {
                            time,
                            previous: time - self.period_ms,
                            complete: time,
                            senders: PARTITIONS as i64,
                        },
                        open,
                    )?;
                }
            }
        }
        if commits {
            open.flushes = Some(task.flush(open)?);
            let sent = std::mem::take(&mut open.sent);
            *committed = open.clone();
            has_work |= task.is_behind();
            for (to, batch) in sent {
                let reader = self.workers.iter_mut().find(|it| it.id == (id.0 + 1, to));
                reader.unwrap().batches.push(batch);
            }
        }
        Ok(has_work)
    }

    pub(super) fn run_all(&mut self) -> Result<()> {
        let (random, count) = (self.random, self.workers.len());
        for _ in 0..count * 16 {
            let index = random.below(count as u64) as usize;
            self.run(index, random.below(12), random.below(2) == 0)?;
            self.workers[index].task.take_if(|_| random.below(6) == 0);
        }
        for index in 0..count {
            while self.run(index, 50, true)? {}
        }
        Ok(())
    }

    /// Returns the number of epochs whose results were compared.
    pub(super) fn check(&self, rel: &Rel, seed: u64) -> usize {
        let (writer, others): (Vec<_>, Vec<_>) =
            self.workers.iter().partition(|it| it.id == (self.plan.depth(), 0));
        assert!(others.iter().all(|it| it.committed.published.is_empty()));
        let [done, exact_since, stalled] = writer[0].task.as_ref().unwrap().epochs();
        let (published, mut compared) = (&writer[0].committed.published, 0);
        assert!(
            done.max(stalled) == self.ends.len() as i64 && published.is_sorted_by_key(|it| it.0),
            "seed {seed}"
        );
        let mut topic = HashMap::<Row, &(i64, Row, bool)>::new();
        for (time, end) in (1_i64..).zip(&self.ends) {
            let mut is_exact = (exact_since..=done).contains(&time);
            for record in published.iter().filter(|it| it.0 == time) {
                let key = match &self.plan.key {
                    Some(key) => {
                        key.iter().map(|it| record.1[it.as_column().unwrap()].clone()).collect()
                    }
                    None => vec![Value::Bigint(topic.len() as i64)],
                };
                assert!(topic.insert(key, record).is_none_or(|old| old.0 < time), "seed {seed}");
                is_exact = true;
            }
            if is_exact {
                let rows = topic.values().filter(|it| !it.2).map(|it| it.1[..rel.arity()].to_vec());
                let log: Log = self.log[..*end].to_vec();
                let (expected, has_failed) = naive::evaluate(&frozen(rel, time), &log);
                assert!(self.plan.skips_failures || !has_failed, "seed {seed} at {time}\n{rel}");
                assert_eq!(bag(rows.collect()), bag(expected), "seed {seed} at {time}\n{rel}");
                compared += 1;
            }
        }
        compared
    }
}

#[test]
fn a_view_publishes_only_its_results_at_the_ends_of_epochs() {
    let mut compared = 0;
    for seed in seeds().step_by(2) {
        let random = &Random::new(seed);
        let rel = random.rel(1 + seed % 3);
        let mut model = Model::new(random, &rel, Output::of(&rel));
        model.set_short_of_memory(seed % 8 < 2);
        for _ in 0..EPOCHS {
            random.write(&mut model.log);
            model.add_epoch();
        }
        model.run_all().unwrap_or_else(|error| panic!("seed {seed}: {error}\n{rel}"));
        compared += model.check(&rel, seed);
    }
    assert!(compared > seeds().count(), "{compared}");
}

#[test]
fn no_epoch_with_a_failing_row_is_published_unless_the_view_skips_it() {
    let (mut stalls, mut stops) = (0, 0);
    for seed in seeds() {
        let random = &Random::new(seed);
        let rel = with_division(random.narrow(seed % 3));
        let mut model = Model::new(random, &rel, Output::of(&rel));
        model.set_short_of_memory(seed % 8 < 2);
        model.set_skipping(&rel, false);
        for _ in 0..EPOCHS {
            random.write(&mut model.log);
            model.add_epoch();
        }
        let has_failed = naive::evaluate(&frozen(&rel, EPOCHS as i64), &model.log).1;
        if let Err(error) = model.run_all() {
            assert!(has_failed && error.code == "22012", "seed {seed}: {error}\n{rel}");
            stops += 1;
        } else {
            model.check(&rel, seed);
            assert_eq!(model.failing().rows > 0, has_failed, "seed {seed}\n{rel}");
            stalls += usize::from(has_failed);
        }
        model.set_skipping(&rel, true);
        model.run_all().and_then(|()| model.run_all()).unwrap();
        assert!(model.check(&rel, seed) > 0, "seed {seed}\n{rel}");
        assert_eq!(model.failing(), Failing::default(), "seed {seed}\n{rel}");
    }
    assert!(stalls > 20 && stops > 5, "{stalls} stalled, {stops} stopped");
}
