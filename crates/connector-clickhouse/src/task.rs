//! A task: an insert for each table, or for each partition where records count once.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use connector::{
    Assigned, Data, Error, Errors, Refused, Schema, SinkRecord, SinkTask, TopicPartition,
};
use connector_io::Error as RemoteError;
use env::Env;

use crate::row::{Columns, row, write};
use crate::server::{Server, quote};
use crate::settings::Config;
use crate::state::{NextStep, State, next};

pub(crate) struct Task {
    config: Arc<Config>,
    errors: Arc<dyn Errors>,
    server: Server,
    columns: HashMap<(String, String), Columns>,
    partitions: HashMap<TopicPartition, Partition>,
    has_states: bool,
    /// Records of the current batch that were reported, so that they are not when it is repeated.
    reported: HashSet<(TopicPartition, i64)>,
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

/// Why an insert failed.
enum Failed {
    Remote(RemoteError),
    Reported(Error),
}

impl From<RemoteError> for Failed {
    fn from(error: RemoteError) -> Self {
        Failed::Remote(error)
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Failed::Reported(error)
    }
}

impl From<Failed> for Error {
    fn from(failed: Failed) -> Self {
        match failed {
            Failed::Reported(error) => error,
            Failed::Remote(RemoteError::Retriable(reason)) => Error::Retry(reason),
            Failed::Remote(other) => Error::Failed(other.to_string()),
        }
    }
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        let server = Server::new(env, &config).map_err(Error::Failed)?;
        Ok(Task {
            config: Arc::new(config),
            errors,
            server,
            columns: HashMap::new(),
            partitions: HashMap::new(),
            has_states: false,
            reported: HashSet::new(),
        })
    }

    async fn report(&mut self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        let place = (record.origin.clone(), record.offset);
        if !self.reported.contains(&place) {
            self.errors.report(record, reason).await?;
            self.reported.insert(place);
        }
        Ok(())
    }

    /// Returns the columns of a table, with those that the row needs if they may be added.
    async fn columns(&mut self, table: &(String, String), row: &Data) -> Result<Columns, Failed> {
        let missing = |columns: &[(String, String)]| {
            let fields = row.schema.as_ref().map_or(&[][..], |schema| schema.fields());
            let lacks = |name: &str| !columns.iter().any(|(known, _)| known == name);
            let missing = fields.iter().filter(|field| lacks(&field.name));
            missing.cloned().collect::<Vec<_>>()
        };
        if let Some(known) = self.columns.get(table)
            && (!self.config.evolve || missing(known).is_empty())
        {
            return Ok(Arc::clone(known));
        }
        let (database, name) = table;
        let mut columns = self.server.columns(database, name).await?;
        if columns.is_empty() {
            let text = format!(
                "table {database}.{name} does not exist; create it, or map the topic with \
                 topic2TableMap"
            );
            return Err(RemoteError::Fatal(text).into());
        }
        if self.config.evolve {
            for field in missing(&columns) {
                let type_name = type_for(&field.schema).map_err(RemoteError::Rejected)?;
                let statement = format!(
                    "ALTER TABLE {}.{} ADD COLUMN IF NOT EXISTS {} {type_name}",
                    quote(database),
                    quote(name),
                    quote(&field.name)
                );
                self.server.run(&statement, &[], Bytes::new()).await?;
                tracing::info!(table = name, column = &*field.name, "added a column");
            }
            columns = self.server.columns(database, name).await?;
        }
        let columns: Columns = columns.into();
        self.columns.insert(table.clone(), Arc::clone(&columns));
        Ok(columns)
    }

    /// Inserts records, by table. `token` lets ClickHouse know a block again.
    async fn insert(&mut self, records: &[&SinkRecord], token: Option<&str>) -> Result<(), Failed> {
        type Rows<'a> = (Vec<&'a SinkRecord>, Vec<Vec<u8>>);
        let mut tables: BTreeMap<(String, String), Rows<'_>> = BTreeMap::new();
        for record in records {
            let written = match row(&self.config, record) {
                Ok(None) => continue,
                Ok(Some((row, change))) => {
                    let table = self.config.table(&record.record.topic);
                    let columns = self.columns(&table, &row).await?;
                    let mut line = Vec::new();
                    write(&mut line, &row, change, &columns).map(|()| (table, line))
                }
                Err(refused) => Err(refused),
            };
            match written {
                Ok((table, line)) => {
                    let (known, lines) = tables.entry(table).or_default();
                    known.push(record);
                    lines.push(line);
                }
                Err(refused) => self.report(record, refused).await?,
            }
        }
        for (table, (records, lines)) in tables {
            self.insert_lines(&table, &records, &lines, token).await?;
        }
        Ok(())
    }

    /// Inserts lines into a table. What ClickHouse refuses is halved until it is alone, and then
    /// reported. The halves are always the same, and so are their tokens.
    async fn insert_lines(
        &mut self,
        table: &(String, String),
        records: &[&SinkRecord],
        lines: &[Vec<u8>],
        token: Option<&str>,
    ) -> Result<(), Failed> {
        let mut waiting = vec![(0, lines.len())];
        while let Some((from, to)) = waiting.pop() {
            let body = Bytes::from(lines[from..to].concat());
            let token = token.map(|token| match to - from == lines.len() {
                true => token.to_owned(),
                false => format!("{token}-{from}-{to}"),
            });
            match self.insert_body(table, body, token.as_deref()).await {
                Ok(()) => {}
                Err(RemoteError::Rejected(reason)) if to - from == 1 => {
                    self.report(records[from], Refused(reason)).await?;
                }
                Err(RemoteError::Rejected(_)) => {
                    let middle = from + (to - from) / 2;
                    waiting.extend([(middle, to), (from, middle)]);
                }
                Err(other) => return Err(other.into()),
            }
        }
        Ok(())
    }

    async fn insert_body(
        &mut self,
        (database, table): &(String, String),
        body: Bytes,
        token: Option<&str>,
    ) -> Result<(), RemoteError> {
        let statement =
            format!("INSERT INTO {}.{} FORMAT JSONEachRow", quote(database), quote(table));
        let config = Arc::clone(&self.config);
        let mut parameters = vec![("date_time_input_format", "best_effort")];
        if let Some(token) = token {
            // One block, whatever its size, so that it is there as a whole or not at all.
            parameters.extend([
                ("insert_deduplication_token", token),
                ("insert_deduplicate", "1"),
                ("async_insert", "0"),
            ]);
        }
        parameters
            .extend(config.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        self.server.run(&statement, &parameters, body).await.map(drop)
    }

    /// Creates the table of states if it is not there.
    async fn prepare_states(&mut self) -> Result<(), RemoteError> {
        if self.has_states {
            return Ok(());
        }
        let cluster = match self.config.keeper_cluster.as_str() {
            "" => String::new(),
            cluster => format!(" ON CLUSTER {}", quote(cluster)),
        };
        let path = self.config.keeper_path.replace('\\', "\\\\").replace('\'', "\\'");
        let statement = format!(
            "CREATE TABLE IF NOT EXISTS {}.{}{cluster} (`key` String, minOffset BIGINT, maxOffset \
             BIGINT, state String) ENGINE = KeeperMap('{path}') PRIMARY KEY `key`",
            quote(&self.config.database),
            quote(&self.config.keeper_table)
        );
        self.server.run(&statement, &[], Bytes::new()).await?;
        self.has_states = true;
        Ok(())
    }

    async fn read_state(&mut self, place: &TopicPartition) -> Result<Option<State>, RemoteError> {
        let query = format!(
            "SELECT toString(minOffset) AS first, toString(maxOffset) AS last, state FROM {}.{} \
             WHERE `key` = {{k:String}}",
            quote(&self.config.database),
            quote(&self.config.keeper_table)
        );
        let rows = self.server.rows(&query, &[("param_k", &key(place))]).await?;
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
        let statement = format!(
            "INSERT INTO {}.{} FORMAT JSONEachRow",
            quote(&self.config.database),
            quote(&self.config.keeper_table)
        );
        let row = serde_json::json!({
            "key": key(place),
            "minOffset": state.first,
            "maxOffset": state.last,
            "state": if state.done { "AFTER_PROCESSING" } else { "BEFORE_PROCESSING" },
        });
        self.server.run(&statement, &[], row.to_string().into()).await?;
        if let Some(partition) = self.partitions.get_mut(place) {
            partition.state = Some(state);
        }
        Ok(())
    }

    /// Inserts what waits of a partition, as far as its state allows.
    async fn insert_once(&mut self, place: &TopicPartition) -> Result<(), Failed> {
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
            let borrowed: Vec<&SinkRecord> = records.iter().collect();
            self.insert(&borrowed, Some(&token)).await?;
            self.write_state(place, State { done: true, ..range }).await?;
            if let Some(partition) = self.partitions.get_mut(place) {
                partition.waiting.drain(..count);
            }
        }
    }

    async fn put_once(&mut self, records: &[SinkRecord]) -> Result<(), Failed> {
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

/// The type of a new column.
fn type_for(schema: &Schema) -> Result<String, String> {
    use connector::{Kind, logical};
    let name = match (&schema.kind, schema.name.as_deref().unwrap_or_default()) {
        (_, logical::DATE | "io.debezium.time.Date") => "Date32",
        (_, logical::TIMESTAMP | "io.debezium.time.Timestamp") => "DateTime64(3)",
        (_, "io.debezium.time.MicroTimestamp" | "io.debezium.time.ZonedTimestamp") => {
            "DateTime64(6)"
        }
        (_, logical::DECIMAL) => {
            let scale = schema.parameters.get("scale").map_or("0", String::as_str);
            let scale: u8 = scale.parse().map_err(|_| "a decimal without a scale".to_owned())?;
            return Ok(optional(schema, &format!("Decimal(38, {})", scale.min(38))));
        }
        (Kind::Boolean, _) => "Bool",
        (Kind::Int8, _) => "Int8",
        (Kind::Int16, _) => "Int16",
        (Kind::Int32, _) => "Int32",
        (Kind::Int64, _) => "Int64",
        (Kind::Float32, _) => "Float32",
        (Kind::Float64, _) => "Float64",
        (Kind::String | Kind::Bytes, _) => "String",
        (Kind::Array(element), _) => return Ok(format!("Array({})", type_for(element)?)),
        (Kind::Map(key, value), _) => {
            return Ok(format!("Map({}, {})", type_for(key)?, type_for(value)?));
        }
        (Kind::Struct(_), _) => {
            return Err("a struct, for which no column can be added automatically".to_owned());
        }
    };
    Ok(optional(schema, name))
}

fn optional(schema: &Schema, name: &str) -> String {
    if schema.optional { format!("Nullable({name})") } else { name.to_owned() }
}

#[async_trait]
impl SinkTask for Task {
    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        if !self.config.exactly_once {
            return Ok(());
        }
        let failed = |error: RemoteError| Error::from(Failed::Remote(error));
        self.prepare_states().await.map_err(failed)?;
        for (place, offset) in partitions {
            let state = self.read_state(place).await.map_err(failed)?;
            let partition = Partition::after(state);
            // Committed offsets may be older than the last insert.
            *offset = state.map(|_| partition.begin);
            self.partitions.insert(place.clone(), partition);
        }
        Ok(())
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let done = match self.config.exactly_once {
            true => self.put_once(records).await,
            false => self.insert(&records.iter().collect::<Vec<_>>(), None).await,
        };
        if done.is_err() {
            // Somebody may have changed a table.
            self.columns.clear();
        }
        done?;
        self.reported.clear();
        Ok(())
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
