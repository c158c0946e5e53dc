//! The tasks of a view, with their stores and topics in memory.

use std::collections::HashMap;
use std::sync::Arc;

use budget::{Account, Pool, Service};
use bytes::Bytes;
use sql_algebra::Rel;
use sql_scalar::{Env, Error, Result};
use sql_types::Value;

use super::generate::{Log, PARTITIONS, Random};
use crate::store::MemoryStore;
use crate::{Host, Output, Plan, Row, Store, Task, Upsert};

/// What outlives a task.
#[derive(Clone, Default)]
pub(super) struct Durable {
    pub(super) stage: usize,
    partition: i32,
    pub(super) store: MemoryStore,
    /// Its partition of the exchange topic.
    pub(super) batches: Vec<Vec<u8>>,
    offset: usize,
    committed: Option<i64>,
    /// What it wrote to the view's topic: rows, and whether they are deleted.
    pub(super) published: Vec<(Row, bool)>,
    pub(super) skipped: Vec<String>,
    sent: Vec<(i32, Vec<u8>)>,
    pub(super) now_ms: i64,
    pub(super) has_older_node: bool,
    /// The calls of the store, and the entries that scans returned.
    pub(super) accesses: usize,
    pool: Option<Pool>,
    /// What it has written since its last commit, and the most in one transaction.
    transaction_bytes: usize,
    pub(super) transaction_bytes_max: usize,
}

pub(super) const RECORD_BYTES_MAX: usize = 1 << 20;

impl Store for Durable {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.accesses += 1;
        self.store.get(key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        assert!(key.len() < 65_000 && value.is_none_or(|value| value.len() < RECORD_BYTES_MAX));
        self.accesses += 1;
        self.transaction_bytes += value.map_or(0, <[u8]>::len);
        self.store.put(key, value)
    }

    fn scan(
        &mut self,
        range: (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.store.scan(range, reverse, limit).inspect(|found| self.accesses += 1 + found.len())
    }
}

impl Host for Durable {
    fn now_ms(&self) -> i64 {
        self.now_ms
    }

    fn account(&self) -> Account {
        self.pool.as_ref().map(|pool| pool.account(Service::Sql, "view")).unwrap_or_default()
    }

    fn send(&mut self, partition: i32, batch: Vec<u8>) -> Result<()> {
        assert!(batch.len() < RECORD_BYTES_MAX);
        self.transaction_bytes += batch.len();
        self.sent.push((partition, batch));
        Ok(())
    }

    fn publish(&mut self, row: &[Value], is_deleted: bool) -> Result<Option<Error>> {
        let rejection = self.rejection(row);
        if rejection.is_none() {
            self.transaction_bytes += crate::row_bytes(row);
            self.published.push((row.to_vec(), is_deleted));
        }
        Ok(rejection)
    }

    fn rejection(&self, row: &[Value]) -> Option<Error> {
        let is_too_large = crate::row_bytes(row) > RECORD_BYTES_MAX;
        is_too_large.then(|| Error::new("54000", "the row is too large"))
    }

    fn skip(&mut self, message: &str) -> Result<()> {
        self.skipped.push(message.to_owned());
        Ok(())
    }

    fn are_nodes_upgraded(&self) -> bool {
        !self.has_older_node
    }

    fn log(&mut self, _: &str) {}
}

pub(super) struct Cluster {
    pub(super) plan: Arc<Plan>,
    pub(super) log: Log,
    /// By task, in the order of the stages.
    pub(super) hosts: Vec<Durable>,
    tasks: Vec<Option<Task>>,
    width: usize,
    /// What tasks get at their start. `None` stands for a release without indexes.
    pub(super) indexes: Option<Vec<Vec<(usize, sql_scalar::Type)>>>,
    record_bytes_max: usize,
}

impl Cluster {
    /// The view skips failing rows.
    pub(super) fn new(rel: &Rel, parallelism: u32, record_bytes_max: usize) -> Self {
        let (plan, mut hosts) = (
            Arc::new(Plan::view(rel, Output::of(rel), parallelism).unwrap().skipping()),
            Vec::new(),
        );
        for stage in 0..=plan.depth() {
            let count = if stage == 0 { PARTITIONS as i32 } else { parallelism as i32 };
            hosts.extend((0..count).map(|partition| Durable {
                stage,
                partition,
                ..Durable::default()
            }));
        }
        let tasks = hosts.iter().map(|_| None).collect();
        Self {
            plan,
            log: Log::new(),
            hosts,
            tasks,
            width: rel.arity(),
            indexes: None,
            record_bytes_max,
        }
    }

    pub(super) fn set_pool(&mut self, pool: &Pool) {
        self.hosts.iter_mut().for_each(|host| host.pool = Some(pool.clone()));
    }

    /// Starts the tasks again on their state.
    pub(super) fn set_skipping(&mut self, rel: &Rel, skips: bool) {
        let plan = Plan::view(rel, Output::of(rel), self.plan.parallelism as u32).unwrap();
        self.plan = Arc::new(if skips { plan.skipping() } else { plan });
        self.restart();
    }

    /// Appends a record to partition 0. A row of only a key is a deletion.
    pub(super) fn write(&mut self, id: u64, row: &[Value]) {
        let (key, offset) = (row[..1].to_vec(), self.log.len() as i64);
        let row = (row.len() > 1).then(|| row.to_vec());
        self.log.push((id, Upsert { key, row, time_ms: offset, partition: 0, offset }));
    }

    fn run(&mut self, index: usize, records: usize, commits: bool) -> Result<()> {
        let (host, plan) = (&mut self.hosts[index], &self.plan);
        let (stage, partition) = (host.stage, host.partition);
        let is_new = self.tasks[index].is_none();
        let task = match &mut self.tasks[index] {
            Some(task) => task,
            none => none.insert(Task::open(
                Arc::clone(plan),
                (stage, partition),
                Env::default(),
                self.record_bytes_max,
                host.committed,
                host,
            )?),
        };
        if is_new && let Some(indexes) = &self.indexes {
            task.set_indexes(indexes, host)?;
        }
        let end = if stage == 0 { self.log.len() } else { host.batches.len() };
        for offset in (host.offset..end).take(records) {
            host.offset += 1;
            if stage > 0 {
                task.receive(&host.batches[offset].clone(), host)?;
            } else if let Some(input) =
                plan.inputs.iter().position(|it| it.scan.relation.id == self.log[offset].0)
                && self.log[offset].1.partition == partition
            {
                task.push(input, self.log[offset].1.clone(), host)?;
            }
        }
        if commits {
            host.committed = Some(task.flush(host)?);
            while records == usize::MAX && task.is_busy() {
                task.resume(host)?;
                host.committed = Some(task.flush(host)?);
            }
            let bytes = std::mem::take(&mut host.transaction_bytes);
            host.transaction_bytes_max = host.transaction_bytes_max.max(bytes);
            for (to, batch) in std::mem::take(&mut host.sent) {
                let reader =
                    self.hosts.iter_mut().find(|it| (it.stage, it.partition) == (stage + 1, to));
                reader.unwrap().batches.push(batch);
            }
        }
        Ok(())
    }

    /// Lets the tasks read a little and commit, in any order.
    pub(super) fn stir(&mut self, random: &Random) -> Result<()> {
        let count = self.hosts.len() as u64;
        (0..count * 6).try_for_each(|_| {
            self.run(random.below(count) as usize, random.below(6) as usize, random.below(2) == 0)
        })
    }

    /// Processes all input as the runtime does, with a commit after a few records and after each
    /// piece, and with restarts. Returns the number of commits of a suspended task.
    pub(super) fn crawl(&mut self, random: &Random) -> Result<usize> {
        let mut suspensions = 0;
        for index in 0..self.hosts.len() {
            loop {
                self.run(index, 0, true)?;
                let (host, task) = (&mut self.hosts[index], self.tasks[index].as_mut().unwrap());
                let end = if host.stage == 0 { self.log.len() } else { host.batches.len() };
                suspensions += usize::from(task.is_suspended());
                if !task.is_busy() && host.offset == end {
                    break;
                } else if random.below(4) == 0 {
                    self.tasks[index] = None;
                } else if task.is_busy() {
                    task.resume(host)?;
                } else {
                    self.run(index, 1 + random.below(20) as usize, false)?;
                }
            }
        }
        Ok(suspensions)
    }

    pub(super) fn settle(&mut self) -> Result<()> {
        (0..self.hosts.len()).try_for_each(|index| self.run(index, usize::MAX, true))
    }

    pub(super) fn commit(&mut self) -> Result<Vec<Durable>> {
        (0..self.hosts.len()).try_for_each(|index| self.run(index, 0, true))?;
        Ok(self.hosts.clone())
    }

    pub(super) fn restart(&mut self) {
        self.tasks.fill_with(|| None);
        self.hosts.iter_mut().for_each(|host| host.now_ms += 1_000);
    }

    /// Takes the offsets and a keyed view's topic back to the first commit, and each internal topic
    /// to the commit that `cut` chooses.
    pub(super) fn fail_over(&mut self, commits: &[Vec<Durable>], cut: &dyn Fn() -> usize) {
        for (index, host) in self.hosts.iter_mut().enumerate() {
            let first = &commits[0][index];
            (host.offset, host.committed) = (first.offset, first.committed);
            host.store = commits[cut()][index].store.clone();
            host.batches.truncate(commits[cut()][index].batches.len());
            if self.plan.is_keyed() {
                host.published.truncate(first.published.len());
            }
        }
        self.restart();
    }

    pub(super) fn failed_rows(&mut self) -> i64 {
        let last = self.hosts.iter_mut().filter(|host| host.stage == self.plan.depth());
        last.map(|host| crate::failed_rows(host).unwrap()).sum()
    }

    /// Returns the rows of the view's topic, and checks that the stores have the same.
    pub(super) fn rows(&mut self) -> Vec<Row> {
        let mut rows = Vec::new();
        for host in &mut self.hosts {
            let Some(columns) = &self.plan.key else {
                rows.extend(host.published.iter().map(|(row, _)| row.clone()));
                continue;
            };
            let key = |row: &Row| {
                Row::from_iter(columns.iter().map(|it| row[it.as_column().unwrap()].clone()))
            };
            let topic: HashMap<_, _> = host
                .published
                .iter()
                .map(|(row, is_deleted)| (key(row), (!is_deleted).then(|| row.clone())))
                .collect();
            for (key, row) in &topic {
                assert_eq!(&crate::look_up(&self.plan, host, key).unwrap(), row);
            }
            let (mut from, before) = (Some(Vec::new()), rows.len());
            while let Some(position) = from {
                from = crate::scan(host, &position, &mut rows).unwrap();
            }
            assert_eq!(rows.len() - before, topic.values().flatten().count());
        }
        rows.iter_mut().for_each(|row| row.truncate(self.width));
        rows
    }
}
