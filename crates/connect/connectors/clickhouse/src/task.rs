//! A task: inserts each batch, or with `exactlyOnce` each partition's records between two states.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use connector::{Assigned, Error, Errors, OffsetUse, SinkRecord, SinkTask, TopicPartition};
use connector_io::Error as RemoteError;
use env::Env;
use sorting::CollectMap as _;

use crate::server::{literal, on_cluster};
use crate::settings::Config;
use crate::state::{NextStep, State, next};
use crate::writer::Writer;

pub(crate) struct Task {
    config: Arc<Config>,
    writer: Writer,
    partitions: HashMap<TopicPartition, Partition>,
    has_states: bool,
}

/// What is known of a partition where records count once.
struct Partition {
    state: Option<State>,
    /// Records that wait for the rest of an unfinished insert.
    waiting: VecDeque<SinkRecord>,
    /// The offset after the last record that was taken.
    next: i64,
    /// Where reading began, as the state says. An earlier record is from a topic that was deleted
    /// and created again.
    begin: i64,
    /// Whether the state has the topic's ID, and so the token of its insert too. Those of ClickHouse's
    /// own connector have none.
    has_topic_id: bool,
}

impl Partition {
    /// Goes on behind what is known to be in the table.
    fn after(state: Option<State>) -> Self {
        let begin = state.map_or(0, |state| if state.done { state.last + 1 } else { state.first });
        Partition { state, waiting: VecDeque::new(), next: begin, begin, has_topic_id: false }
    }
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        let config = Arc::new(config);
        let writer = Writer::new(env, Arc::clone(&config), errors)?;
        Ok(Task { config, writer, partitions: HashMap::new(), has_states: false })
    }

    /// Creates the table of states if it is not there.
    async fn prepare_states(&mut self) -> Result<(), RemoteError> {
        if self.has_states {
            return Ok(());
        }
        if !self.writer.server.features().await?.has_tokens {
            let reason =
                "exactlyOnce needs insert_deduplication_token, which this ClickHouse lacks";
            return Err(RemoteError::Fatal(reason.to_owned()));
        }
        let statement = format!(
            "CREATE TABLE IF NOT EXISTS {}{} (`key` String, minOffset BIGINT, maxOffset BIGINT, \
             state String) ENGINE = KeeperMap({}) PRIMARY KEY `key`",
            self.config.keeper_table.quoted(),
            on_cluster(&self.config.keeper_cluster),
            literal(&self.config.keeper_path)
        );
        self.writer.server.run(&statement, &[], Bytes::new()).await?;
        self.has_states = true;
        Ok(())
    }

    /// Reads the state of a partition. That of a former topic with this name does not count.
    async fn read_state(&mut self, place: &TopicPartition) -> Result<Partition, RemoteError> {
        let keys = [key(place), topic_id_key(place)];
        let query = format!(
            "SELECT `key`, toString(minOffset) AS first, toString(maxOffset) AS last, state FROM {} \
             WHERE `key` IN ({}, {})",
            self.config.keeper_table.quoted(),
            literal(&keys[0]),
            literal(&keys[1])
        );
        let rows = self.writer.server.rows(&query).await?;
        let text = |key: &str, name: &str| {
            rows.iter().find(|row| row.get("key").is_some_and(|it| it == key))?.get(name)?.as_str()
        };
        let ids = place.topic_id.zip(text(&keys[1], "state"));
        let is_own = ids.is_none_or(|(id, stored)| id.to_string() == stored);
        if !is_own {
            tracing::warn!(
                "the exactly-once state of {} is of another topic ID; after a restore or an \
                 unplanned failover, records from the group's offset on may be inserted twice",
                keys[0]
            );
        }
        let number = |name: &str| text(&keys[0], name)?.parse().ok();
        let done = text(&keys[0], "state") == Some("AFTER_PROCESSING");
        let range = number("first").zip(number("last")).filter(|_| is_own);
        let state = range.map(|(first, last)| State { first, last, done });
        Ok(Partition { has_topic_id: ids.is_some(), ..Partition::after(state) })
    }

    async fn write_state(
        &mut self,
        place: &TopicPartition,
        state: State,
    ) -> Result<(), RemoteError> {
        let statement =
            format!("INSERT INTO {} FORMAT JSONEachRow", self.config.keeper_table.quoted());
        let row = serde_json::json!({
            "key": key(place),
            "minOffset": state.first,
            "maxOffset": state.last,
            "state": if state.done { "AFTER_PROCESSING" } else { "BEFORE_PROCESSING" },
        });
        let id = place
            .topic_id
            .map(|id| serde_json::json!({"key": topic_id_key(place), "state": id.to_string()}));
        let rows: Vec<String> = [row].iter().chain(&id).map(ToString::to_string).collect();
        self.writer
            .server
            .run(&statement, &[("async_insert", "0")], rows.join("\n").into())
            .await?;
        if let Some(partition) = self.partitions.get_mut(place) {
            (partition.state, partition.has_topic_id) = (Some(state), true);
        }
        Ok(())
    }

    /// Inserts what waits of a partition, as far as its state allows.
    async fn insert_once(&mut self, place: &TopicPartition) -> Result<(), Error> {
        loop {
            let Some(partition) = self.partitions.get_mut(place) else { return Ok(()) };
            let ends = partition.waiting.front().zip(partition.waiting.back());
            let Some((first, last)) = ends.map(|(first, last)| (first.offset, last.offset)) else {
                return Ok(());
            };
            let range = match next(partition.state, first, last) {
                NextStep::Wait => return Ok(()),
                NextStep::Forget(last) => {
                    partition.waiting.retain(|record| record.offset > last);
                    continue;
                }
                NextStep::Repeat(state) => state,
                NextStep::Insert => State { first, last, done: false },
            };
            // They stay until the insert is known to be done.
            let count = partition.waiting.iter().take_while(|r| r.offset <= range.last).count();
            let records: Vec<SinkRecord> = partition.waiting.iter().take(count).cloned().collect();
            let is_new = partition.state != Some(range);
            let id = place.topic_id.filter(|_| is_new || partition.has_topic_id);
            if is_new {
                self.write_state(place, range).await?;
            }
            let id = id.map(|id| format!("-{id}")).unwrap_or_default();
            let token = format!("{}-{}-{}{id}", key(place), range.first, range.last);
            self.writer.insert(&records, Some(token)).await?;
            self.write_state(place, State { done: true, ..range }).await?;
            if let Some(partition) = self.partitions.get_mut(place) {
                partition.waiting.drain(..count);
            }
        }
    }

    async fn put_once(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        self.prepare_states().await?;
        let mut places: Vec<TopicPartition> = Vec::new();
        for record in records {
            if !self.partitions.contains_key(&record.origin) {
                let partition = self.read_state(&record.origin).await?;
                self.partitions.insert(record.origin.clone(), partition);
            }
            let Some(partition) = self.partitions.get_mut(&record.origin) else { continue };
            if record.offset < partition.begin {
                *partition = Partition::after(None);
            }
            // After a failure the same records come again; those taken then still wait.
            if record.offset >= partition.next {
                partition.next = record.offset + 1;
                partition.waiting.push_back(record.clone());
            }
            if !places.contains(&record.origin) {
                places.push(record.origin.clone());
            }
        }
        for place in places {
            self.insert_once(&place).await?;
        }
        Ok(())
    }
}

/// The key of a partition's state.
fn key(place: &TopicPartition) -> String {
    format!("{}-{}", place.topic, place.partition)
}

/// The key of the row whose `state` is the ID of the topic. No topic has such a name.
fn topic_id_key(place: &TopicPartition) -> String {
    format!("{}:topic-id", key(place))
}

#[async_trait]
impl SinkTask for Task {
    fn takes_rows(&self) -> bool {
        self.config.migrates && !self.config.exactly_once
    }

    fn offset_use(&self, _: &str) -> OffsetUse {
        if self.config.exactly_once { OffsetUse::Position } else { OffsetUse::None }
    }

    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        if !self.config.exactly_once {
            return Ok(());
        }
        self.prepare_states().await?;
        for (place, offset) in partitions {
            let partition = self.read_state(place).await?;
            // Committed offsets may be older than the last insert.
            *offset = partition.state.map(|_| partition.begin);
            self.partitions.insert(place.clone(), partition);
        }
        Ok(())
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if self.config.exactly_once {
            self.put_once(records).await
        } else if self.config.migrates {
            let written = Box::pin(self.writer.replicate(records)).await;
            if matches!(written, Err(Error::Failed(_))) {
                self.writer.blame().await;
            }
            written
        } else {
            self.writer.insert(records, None).await
        }
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        let safe = read.iter().map(|(place, offset)| {
            let waiting = self.partitions.get(place).and_then(|known| known.waiting.front());
            let offset = waiting.map_or(*offset, |record| record.offset.min(*offset));
            (place.clone(), offset)
        });
        Ok(safe.collect_map())
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        // Another task may alter the tables, and write greater versions.
        self.writer.replicas.clear();
        for place in partitions {
            self.partitions.remove(place);
        }
    }
}
