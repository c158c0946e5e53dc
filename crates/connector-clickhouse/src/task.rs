//! A task: inserts each batch, or with `exactlyOnce` each partition's records between two states.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use connector::{Assigned, Error, Errors, SinkRecord, SinkTask, TopicPartition};
use connector_io::Error as RemoteError;
use env::Env;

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
}

impl Partition {
    /// Goes on behind what is known to be in the table.
    fn after(state: Option<State>) -> Self {
        let begin = state.map_or(0, |state| if state.done { state.last + 1 } else { state.first });
        Partition { state, waiting: VecDeque::new(), next: begin, begin }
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

    async fn read_state(&mut self, place: &TopicPartition) -> Result<Option<State>, RemoteError> {
        let query = format!(
            "SELECT toString(minOffset) AS first, toString(maxOffset) AS last, state FROM {} \
             WHERE `key` = {}",
            self.config.keeper_table.quoted(),
            literal(&key(place))
        );
        let rows = self.writer.server.rows(&query).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let number = |name: &str| row.get(name)?.as_str()?.parse().ok();
        let done = row.get("state").and_then(|state| state.as_str()) == Some("AFTER_PROCESSING");
        let state = number("first").zip(number("last"));
        Ok(state.map(|(first, last)| State { first, last, done }))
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
        self.writer
            .server
            .run(&statement, &[("async_insert", "0")], row.to_string().into())
            .await?;
        if let Some(partition) = self.partitions.get_mut(place) {
            partition.state = Some(state);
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
            if partition.state != Some(range) {
                self.write_state(place, range).await?;
            }
            let token = format!("{}-{}-{}", key(place), range.first, range.last);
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
                let state = self.read_state(&record.origin).await?;
                self.partitions.insert(record.origin.clone(), Partition::after(state));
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

#[async_trait]
impl SinkTask for Task {
    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        if !self.config.exactly_once {
            return Ok(());
        }
        self.prepare_states().await?;
        for (place, offset) in partitions {
            let state = self.read_state(place).await?;
            let partition = Partition::after(state);
            // Committed offsets may be older than the last insert.
            *offset = state.map(|_| partition.begin);
            self.partitions.insert(place.clone(), partition);
        }
        Ok(())
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        match self.config.exactly_once {
            true => self.put_once(records).await,
            false => self.writer.insert(records, None).await,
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
        Ok(safe.collect())
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        for place in partitions {
            self.partitions.remove(place);
        }
    }
}
