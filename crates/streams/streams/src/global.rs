//! The thread that keeps global stores up to date with all partitions of their topics.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Consumer, Isolation, OffsetReset, PartitionRecords, Str, TopicPartition};
use env::Instant;
use streams_core::{BoxError, Collector, OutputRecord, Subtopology, Task, TaskId};

use crate::epochs::Extent;
use crate::error::Fault;
use crate::offsets::{self, Offsets};
use crate::state::Account;
use crate::supervisor::{Session, fail};
use crate::task::{TaskStores, raw_record};
use crate::thread::IDLE_MAX;
use crate::topics::Layout;
use crate::{PartitionLag, StreamsError, TaskRole, topics};

pub(crate) struct GlobalThread {
    session: Arc<Session>,
    consumer: Consumer,
    tasks: Vec<GlobalTask>,
    account: Account,
    checkpoint_due: Option<Instant>,
}

struct GlobalTask {
    task: Task,
    stores: TaskStores,
    partitions: Vec<TopicPartition>,
}

/// A global task has no sinks, and every instance would write the same dead letters.
struct NoOutput;

impl Collector for NoOutput {
    fn send(&mut self, _: OutputRecord<'_>) -> Result<(), BoxError> {
        Ok(())
    }

    fn partition_count(&self, _: &str) -> Option<i32> {
        None
    }
}

impl GlobalThread {
    /// Opens the stores, and reads their topics up to their present ends.
    pub(crate) async fn restore(session: &Arc<Session>) -> Result<Self, StreamsError> {
        let instance = &session.instance;
        let mut thread = Self {
            session: Arc::clone(session),
            consumer: Consumer::long_lived(&instance.cluster, instance.config.global_consumer()),
            tasks: Vec::new(),
            account: instance.local.budget().account(&instance.config.account),
            checkpoint_due: None,
        };
        thread.catch_up().await.map_err(Fault::into_error)?;
        Ok(thread)
    }

    async fn catch_up(&mut self) -> Result<(), Fault> {
        let instance = Arc::clone(&self.session.instance);
        let layout = topics::resolve(&instance, false).await?;
        let mut ends = Offsets::new();
        for part in &instance.topology.global {
            ends.extend(self.open(part, &layout).await?);
        }
        while ends.iter().any(|(at, end)| self.consumer.position(at) < Some(*end)) {
            let fetched = self.consumer.poll_partitions(IDLE_MAX).await?;
            self.apply(fetched).await?;
        }
        self.publish();
        Ok(())
    }

    /// Returns the end offsets of the store's topic.
    async fn open(&mut self, part: &Subtopology, layout: &Layout) -> Result<Offsets, Fault> {
        let instance = &self.session.instance;
        let id = TaskId { subtopology: part.id, partition: 0 };
        let stores = TaskStores::open(&self.session, (id, 0), layout).await?;
        let stores = stores.ok_or_else(|| StreamsError::Panicked(format!("{id} is open twice")))?;
        let topics = part.sources.iter().map(|source| &*source.topic);
        let partitions: Vec<TopicPartition> = topics
            .flat_map(|topic| (0..layout.partitions(topic)).map(|at| (Str::copy_from(topic), at)))
            .collect();
        let is_stable = instance.config.global_consumer().isolation == Isolation::ReadCommitted;
        let starts = offsets::earliest(&instance.cluster, &partitions).await?;
        let ends = offsets::latest(&instance.cluster, &partitions, is_stable).await?;
        let positions = stores.resume(0, &partitions, (&starts, &ends)).await?;
        self.consumer.add_partitions(&partitions);
        positions.iter().for_each(|(at, position)| self.consumer.seek(at, *position));
        let config = instance.config.task.clone();
        let mut task = Task::new(&instance.topology, id, config, stores.writers()?)?;
        task.init(instance.env().clock().wall_ms(), &mut NoOutput)?;
        self.tasks.push(GlobalTask { task, stores, partitions });
        Ok(ends)
    }

    pub(crate) async fn run(mut self) {
        let instance = Arc::clone(&self.session.instance);
        let mut control = instance.lifecycle.subscribe();
        let result = loop {
            if control.borrow_and_update().state.is_stopping() {
                break self.checkpoint().await;
            }
            self.add_new_partitions();
            let timeout = self.timeout();
            let fetched = tokio::select! {
                biased;
                _ = control.changed() => continue,
                fetched = self.consumer.poll_partitions(timeout) => fetched,
                () = self.account.pressure() => Ok(Vec::new()),
            };
            let applied = match fetched {
                Ok(fetched) => self.apply(fetched).await,
                Err(error) => Err(error.into()),
            };
            if let Err(fault) = applied {
                // Emptying the store to read it again would give wrong results in joins.
                break Err(fault.into_error());
            }
            self.publish();
        };
        if let Err(error) = result {
            fail(&instance, error);
        }
        // Stream threads read the stores until they have stopped.
        while instance.tasks.lock().len() > self.tasks.len() {
            instance.env().sleep(Duration::from_millis(2)).await;
        }
        self.tasks.into_iter().for_each(|global| drop(global.task.close()));
    }

    fn add_new_partitions(&mut self) {
        let layout = self.session.instance.layout.lock().clone().unwrap_or_default();
        for GlobalTask { partitions, .. } in &mut self.tasks {
            let Some((topic, last)) = partitions.last().cloned() else { continue };
            for added in (last + 1..layout.partitions(&topic)).map(|at| (topic.clone(), at)) {
                self.consumer.add_partitions(std::slice::from_ref(&added));
                self.consumer.seek_partition_to(&added, OffsetReset::Earliest);
                partitions.push(added);
            }
        }
    }

    fn timeout(&self) -> Duration {
        let env = self.session.instance.env();
        let punctuations = self.tasks.iter().filter_map(|g| g.task.next_wall_clock_punctuation());
        let punctuation = punctuations.min().map(|due| due.saturating_sub(env.clock().wall_ms()));
        let punctuation = punctuation.map(|ms| Duration::from_millis(ms.max(1) as u64));
        let checkpoint = self.checkpoint_due.map(|due| due.saturating_duration_since(env.now()));
        punctuation.into_iter().chain(checkpoint).fold(IDLE_MAX, Duration::min)
    }

    async fn apply(&mut self, fetched: Vec<PartitionRecords>) -> Result<(), Fault> {
        let instance = Arc::clone(&self.session.instance);
        let (now, now_ms) = (instance.env().now(), instance.env().clock().wall_ms());
        for PartitionRecords { partition: at, records, next_offset, leader_epoch, .. } in fetched {
            let found = self.tasks.iter_mut().find(|global| global.partitions.contains(&at));
            let Some(GlobalTask { task, stores, .. }) = found else { continue };
            for record in records {
                if let Some(record) = task.prepare(0, at.1, raw_record(record), &mut NoOutput)? {
                    task.process(record, now_ms, &mut NoOutput)?;
                }
            }
            task.flush(now_ms, &mut NoOutput)?;
            stores.local[0].extend(at.1, Extent { epoch: leader_epoch, end: next_offset });
            stores.local[0].commit(Some((at.1, next_offset)));
            self.checkpoint_due.get_or_insert(now + instance.config.checkpoint_interval);
        }
        for GlobalTask { task, stores, .. } in &mut self.tasks {
            if task.punctuate(now_ms, &mut NoOutput)? {
                task.flush(now_ms, &mut NoOutput)?;
                stores.local[0].commit(None);
            }
            for error in task.take_skipped() {
                tracing::warn!("application {} skipped a record: {error}", instance.id());
            }
        }
        let used = self.tasks.iter().map(|global| global.stores.local[0].evictable_bytes()).sum();
        if self.account.report(used, 0) {
            for global in &mut self.tasks {
                global.stores.local[0].checkpoint(instance.env()).await?;
                global.stores.local[0].evict();
            }
            self.account.report(0, 0);
        } else if self.checkpoint_due.take_if(|due| *due <= now).is_some() {
            self.checkpoint().await?;
        }
        Ok(())
    }

    async fn checkpoint(&mut self) -> Result<(), StreamsError> {
        for global in &mut self.tasks {
            global.stores.checkpoint().await?;
        }
        Ok(())
    }

    fn publish(&self) {
        for GlobalTask { stores, partitions, .. } in &self.tasks {
            let lag = |at| PartitionLag {
                position: self.consumer.position(at),
                end_offset: self.consumer.end_offset(at),
                ..PartitionLag::new(at)
            };
            stores.publish(TaskRole::Global, partitions.iter().map(lag).collect());
        }
    }
}
