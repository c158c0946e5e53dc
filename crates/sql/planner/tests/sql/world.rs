//! A server, a broker and a registry in memory, with one partition per topic.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use sql::{
    Catalog, Command, CommandPlan, Error, Facts, Hooks, Host, InputRecord, InsertPlan, LocalPlan,
    LocalQuery, LookupText, Need, PersistentQuery, Plan, Planner, PreparedLookup, ProcessingLog,
    PullPlan, RecordError, ResultColumn, ResultRow, ScanPosition, Settings, TopicFacts,
};
use sql_expr::{FixedContext, Functions};
use sql_format::{RegistrySchema, SchemaId, Schemas};
use sql_syntax::{Position, Statement, parse_statement};
use streams_core::{ErrorResponse, RawRecord, TaskConfig, TopologyTestDriver};

const SAMPLE_SIZE: usize = 3;

static FUNCTIONS: LazyLock<Arc<Functions>> = LazyLock::new(|| Arc::new(Functions::builtin()));

#[derive(Default)]
pub(crate) struct Registry {
    schemas: Mutex<Vec<RegistrySchema>>,
    /// The IDs of their versions.
    subjects: Mutex<BTreeMap<String, Vec<i32>>>,
}

impl Registry {
    pub(crate) fn register(
        &self,
        subject: &str,
        schema_type: &str,
        text: &str,
        references: Vec<(String, String)>,
    ) -> i32 {
        let mut schemas = self.schemas.lock().expect("lock");
        let known =
            schemas.iter().find(|known| known.schema == text && known.schema_type == schema_type);
        let id = known.map_or(schemas.len() as i32 + 1, |known| known.id);
        if known.is_none() {
            schemas.push(RegistrySchema {
                id,
                schema_type: schema_type.into(),
                schema: text.into(),
                references,
            });
        }
        self.subjects.lock().expect("lock").entry(subject.to_owned()).or_default().push(id);
        id
    }

    pub(crate) fn schema(&self, id: i32) -> Option<RegistrySchema> {
        self.schemas.lock().expect("lock").iter().find(|schema| schema.id == id).cloned()
    }

    pub(crate) fn latest(&self, subject: &str) -> Option<RegistrySchema> {
        self.schema(*self.subjects.lock().expect("lock").get(subject)?.last()?)
    }
}

impl Schemas for Registry {
    fn by_id(&self, id: SchemaId) -> Result<RegistrySchema, sql_format::Error> {
        let found = if let SchemaId::Id(id) = id { self.schema(id) } else { None };
        found.ok_or_else(|| sql_format::Error::Invalid("no such schema".into()))
    }

    fn versions(&self, topic: &str, _: i32) -> Result<Arc<[RegistrySchema]>, sql_format::Error> {
        let ids = self.subjects.lock().expect("lock").get(&format!("{topic}-value")).cloned();
        Ok(ids.into_iter().flatten().filter_map(|id| self.schema(id)).collect())
    }
}

#[derive(Default)]
pub(crate) struct Log(pub(crate) Mutex<Vec<RecordError>>);

impl ProcessingLog for Log {
    fn log(&self, error: RecordError) {
        self.0.lock().expect("lock").push(error);
    }
}

#[derive(Default)]
pub(crate) struct Topic {
    pub(crate) partitions: i32,
    pub(crate) records: Vec<RawRecord>,
}

struct Running {
    query: Arc<PersistentQuery>,
    driver: TopologyTestDriver,
    /// The next offset of each source topic.
    offsets: BTreeMap<String, usize>,
    changelogs: BTreeMap<String, Vec<RawRecord>>,
}

pub(crate) struct Push {
    query: LocalQuery,
    offsets: BTreeMap<String, usize>,
    pub(crate) rows: Vec<ResultRow>,
    pub(crate) is_done: bool,
}

pub(crate) enum Answer {
    Message(String),
    /// The rows of a push query are in the last of [`World::pushes`].
    Rows {
        columns: Vec<ResultColumn>,
        rows: Option<Vec<ResultRow>>,
    },
}

pub(crate) struct World {
    pub(crate) catalog: Catalog,
    pub(crate) settings: Settings,
    pub(crate) topics: BTreeMap<String, Topic>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) log: Arc<Log>,
    pub(crate) pushes: Vec<Push>,
    /// As they would be in the command topic.
    pub(crate) commands: Vec<String>,
    pub(crate) is_next_command_old: bool,
    /// How many pull queries were repeated with a prepared plan.
    pub(crate) prepared_lookups: usize,
    pub(crate) host: Host,
    running: BTreeMap<String, Running>,
    now_ms: i64,
}

type Result<T, E = String> = std::result::Result<T, E>;

fn text(error: impl ToString) -> String {
    error.to_string()
}

impl World {
    pub(crate) fn new() -> Self {
        World {
            catalog: Catalog::default(),
            settings: Settings::default(),
            topics: BTreeMap::new(),
            registry: Arc::default(),
            log: Arc::default(),
            pushes: Vec::new(),
            commands: Vec::new(),
            is_next_command_old: false,
            prepared_lookups: 0,
            host: Host {
                functions: FUNCTIONS.clone(),
                context: Arc::new(FixedContext::new(1_800_000_000_000, 1)),
            },
            running: BTreeMap::new(),
            now_ms: 0,
        }
    }

    pub(crate) fn hooks(&self) -> Hooks {
        Hooks::new(self.log.clone(), self.registry.clone())
    }

    /// Calls `plan` until it has all the facts that it needs.
    pub(crate) fn with_facts<T>(
        &self,
        plan: impl Fn(&Planner<'_>) -> Result<T, Error>,
    ) -> Result<T> {
        let mut facts = Facts { has_registry: true, ..Facts::default() };
        loop {
            match plan(&Planner {
                catalog: &self.catalog,
                settings: &self.settings,
                facts: &facts,
                host: &self.host,
            }) {
                Err(Error::Needs(Need::Topic(name))) => {
                    let found = self.topics.get(&name);
                    let found = found.map(|t| TopicFacts {
                        partitions: t.partitions,
                        replicas: 1,
                        retention_ms: None,
                    });
                    facts.topics.insert(name, found);
                }
                Err(Error::Needs(Need::Subject(name))) => {
                    facts.subjects.insert(name.clone(), self.registry.latest(&name));
                }
                Err(Error::Needs(Need::SchemaId(id))) => {
                    drop(facts.schemas.insert(id, self.registry.schema(id)))
                }
                Err(Error::Needs(Need::Failure(id))) => {
                    facts.failures.insert(id, false);
                }
                Err(Error::Needs(Need::Sample(name))) => {
                    let records = self.topics[&name]
                        .records
                        .iter()
                        .rev()
                        .take(SAMPLE_SIZE)
                        .rev()
                        .map(|record| input(&name, record))
                        .collect();
                    facts
                        .samples
                        .insert(name, sql::Sample { records, ..Default::default() }.into());
                }
                planned => return planned.map_err(text),
            }
        }
    }

    pub(crate) fn execute(&mut self, sql: &str) -> Result<Answer> {
        let statement =
            parse_statement(sql, Position::START, &|name| self.catalog.custom_type(name));
        let statement =
            statement.map_err(|error| format!("Failed to prepare statement: {error}"))?;
        match &statement {
            Statement::Set { name, value } => {
                self.settings =
                    self.settings.with([(name.clone(), value.clone())]).map_err(text)?;
                return Ok(Answer::Message(String::new()));
            }
            Statement::ExplainStatement(inner) => {
                let explanation = self.with_facts(|planner| planner.explain(inner, sql))?;
                return Ok(Answer::Message(explanation.execution_plan));
            }
            _ => {}
        }
        let answer = match self.with_facts(|planner| planner.plan(&statement, sql))? {
            Plan::Command(plan) => Answer::Message(self.command(plan)?),
            Plan::Unchanged(message) => Answer::Message(message),
            Plan::Insert(plan) => self.insert(plan).map(|()| Answer::Message(String::new()))?,
            Plan::Local(plan) => self.local(&plan)?,
            Plan::Pull(plan) => {
                let rows = self.pull(&plan)?;
                if let Some(LookupText { literals, .. }) = LookupText::split(sql)
                    && let Some(prepared) = PreparedLookup::new(&statement, &literals, &plan)
                    && let Some(bound) = prepared.bind(&literals)
                {
                    assert_eq!(self.pull(&bound)?, rows, "{sql}");
                    self.prepared_lookups += 1;
                }
                Answer::Rows { columns: plan.columns, rows: Some(rows) }
            }
        };
        self.settle()?;
        Ok(answer)
    }

    /// Carries out a command, but starts and stops no query.
    pub(crate) fn commit(&mut self, mut plan: CommandPlan) -> Result<sql::Applied> {
        for topic in plan.create_topics {
            self.topics
                .insert(topic.name, Topic { partitions: topic.partitions, records: Vec::new() });
        }
        self.topics.retain(|name, _| !plan.delete_topics.contains(name));
        for schema in plan.register {
            let id = self.registry.register(
                &schema.subject,
                &schema.schema_type,
                &schema.text,
                Vec::new(),
            );
            plan.command.set_schema_id(&schema.subject, id);
        }
        let mut stored = serde_json::to_string(&plan.command).map_err(text)?;
        if std::mem::take(&mut self.is_next_command_old) {
            let mut old: serde_json::Map<_, _> = serde_json::from_str(&stored).map_err(text)?;
            old.remove("effect");
            old.insert("version".to_owned(), 1.into());
            stored = serde_json::to_string(&old).map_err(text)?;
        }
        let command: Command = serde_json::from_str(&stored).map_err(text)?;
        let applied = self.catalog.apply(&command, &self.host).map_err(text)?;
        self.commands.push(stored);
        Ok(applied)
    }

    fn command(&mut self, plan: CommandPlan) -> Result<String> {
        let applied = self.commit(plan)?;
        self.running.retain(|id, _| applied.stop.iter().all(|query| query.id != *id));
        if let Some(query) = applied.start {
            self.start(&query)?;
        }
        Ok(applied.message)
    }

    /// A query with the id of a running one continues at its offsets, and restores its state.
    fn start(&mut self, query: &sql::QueryDefinition) -> Result<()> {
        let query = Arc::clone(query.plan().map_err(text)?);
        let property = |name: &str| query.streams_properties.get(name);
        let skips_unreadable = property("deserialization.exception.handler")
            .is_some_and(|class| class.contains("Continue"));
        let handler = |continues: bool| {
            Arc::new(if continues { ErrorResponse::Continue } else { ErrorResponse::Fail })
        };
        let has_dead_letters = property("errors.dead.letter.queue.topic.name").is_some();
        let config = TaskConfig {
            deserialization_handler: handler(skips_unreadable),
            processing_handler: if has_dead_letters || query.exchange_depth().is_some() {
                Arc::new(self.hooks().processing_handler())
            } else {
                handler(false)
            },
            production_handler: handler(has_dead_letters && query.exchange_depth().is_none()),
            late_record_listener: Some(self.hooks().late_record_listener()),
            dead_letter_topic: property("errors.dead.letter.queue.topic.name")
                .map(|name| name.as_str().into()),
            ..TaskConfig::default()
        };
        let topology = query.topology(&self.hooks()).map_err(text)?;
        let mut driver = TopologyTestDriver::with_config(&topology, &query.id, config, self.now_ms)
            .map_err(text)?;
        if let Some(millis) = property("stream.time.idle.ms").and_then(|ms| ms.parse().ok()) {
            driver.advance_stream_time_when_idle(Duration::from_millis(millis));
        }
        let mut offsets = query.sources.iter().map(|source| (source.topic.clone(), 0)).collect();
        let mut changelogs = BTreeMap::new();
        if let Some(mut old) = self.running.remove(&query.id) {
            (offsets, changelogs) = (old.offsets, old.changelogs);
            for topic in
                old.driver.produced_topics().iter().filter(|topic| topic.ends_with("-changelog"))
            {
                changelogs.entry(topic.to_string()).or_default().extend(old.driver.read_raw(topic));
            }
            driver
                .fail_over(|topic| changelogs.get(topic).cloned().unwrap_or_default())
                .map_err(text)?;
        }
        self.running.insert(query.id.clone(), Running { query, driver, offsets, changelogs });
        Ok(())
    }

    /// Moves every query to a new instance.
    pub(crate) fn fail_over(&mut self) -> Result<()> {
        self.catalog.clone().queries().try_for_each(|query| self.start(query))
    }

    fn insert(&mut self, mut plan: InsertPlan) -> Result<()> {
        for schema in std::mem::take(&mut plan.register) {
            let id = self.registry.register(
                &schema.subject,
                &schema.schema_type,
                &schema.text,
                Vec::new(),
            );
            plan.set_schema_id(&schema.subject, id);
        }
        let record = plan.statement_record().map_err(text)?;
        let timestamp = record.timestamp.unwrap_or(self.now_ms);
        self.append(
            &plan.topic,
            RawRecord { timestamp, key: record.key, value: record.value, ..RawRecord::default() },
        );
        Ok(())
    }

    fn local(&mut self, plan: &LocalPlan) -> Result<Answer> {
        let start = |input: &sql::Input| {
            if input.from_beginning { 0 } else { self.topics[&input.topic].records.len() }
        };
        let offsets = plan.inputs.iter().map(|input| (input.topic.clone(), start(input))).collect();
        let query = plan.start(&self.hooks(), 0, self.now_ms).map_err(text)?;
        self.pushes.push(Push { query, offsets, rows: Vec::new(), is_done: false });
        self.settle()?;
        let finish = |mut push: Push| push.query.finish(&mut push.rows).map(|()| push.rows);
        let finished =
            self.pushes.pop_if(|_| plan.bounded).map(finish).transpose().map_err(text)?;
        Ok(Answer::Rows { columns: plan.columns.clone(), rows: finished })
    }

    fn pull(&mut self, plan: &PullPlan) -> Result<Vec<ResultRow>> {
        let running = self.running.get_mut(&plan.query_id).ok_or("the query is not running")?;
        let store = running.driver.store(&plan.store).ok_or("no such store")?;
        let (mut found, mut position) = (Vec::new(), ScanPosition::default());
        match &plan.keys {
            Some(keys) => {
                plan.read(store, &Vec::from_iter(0..keys.len()), &mut found).map_err(text)?
            }
            None => while !plan.scan(store, &mut position, &mut found).map_err(text)? {},
        }
        let (mut merger, mut rows) = (plan.merger(), Vec::new());
        found.into_iter().for_each(|row| merger.push(row, &mut rows));
        merger.finish(&mut rows);
        Ok(rows)
    }

    pub(crate) fn append(&mut self, topic: &str, record: RawRecord) {
        let topic = self
            .topics
            .entry(topic.to_owned())
            .or_insert_with(|| Topic { partitions: 1, records: Vec::new() });
        topic.records.push(RawRecord { offset: topic.records.len() as i64, ..record });
    }

    pub(crate) fn advance_clock(&mut self, millis: u32) -> Result<()> {
        self.now_ms += i64::from(millis);
        for running in self.running.values_mut() {
            running
                .driver
                .advance_wall_clock(Duration::from_millis(millis.into()))
                .map_err(text)?;
        }
        for push in &mut self.pushes {
            push.query.tick(self.now_ms, &mut push.rows).map_err(text)?;
        }
        self.settle()
    }

    /// Runs every query until none has input left. A query that fails is removed.
    pub(crate) fn settle(&mut self) -> Result<()> {
        while self.step()? {}
        for index in 0..self.pushes.len() {
            let push = &mut self.pushes[index];
            while let Some((topic, record)) = next_record(&self.topics, &mut push.offsets) {
                let event = push.query.decode(input(&topic, &record)).transpose();
                let processed = event.map_or(Ok(()), |it| push.query.process(it?, &mut push.rows));
                if let Err(error) =
                    processed.and_then(|()| push.query.tick(self.now_ms, &mut push.rows))
                {
                    self.pushes.remove(index);
                    return Err(text(error));
                }
            }
            push.is_done = push.query.limit_reached();
        }
        Ok(())
    }

    fn step(&mut self) -> Result<bool> {
        let (mut produced, mut failure) = (Vec::new(), None);
        for (id, Running { query, driver, offsets, .. }) in &mut self.running {
            while !self.catalog.is_paused(id)
                && let Some((topic, record)) = next_record(&self.topics, offsets)
            {
                if let Err(error) = driver.pipe_raw(&topic, record) {
                    failure = Some((id.clone(), error.message().to_owned()));
                    break;
                }
            }
            let dead_letters = query.streams_properties.get("errors.dead.letter.queue.topic.name");
            for topic in query.sink.iter().map(|sink| &sink.topic).chain(dead_letters) {
                produced.extend(
                    driver.read_raw(topic).into_iter().map(|record| (topic.clone(), record)),
                );
            }
        }
        let has_produced = !produced.is_empty();
        produced.into_iter().for_each(|(topic, record)| self.append(&topic, record));
        let Some((id, message)) = failure else { return Ok(has_produced) };
        self.running.remove(&id);
        Err(format!("{id} failed: {message}"))
    }
}

/// Takes the unread record with the smallest timestamp.
fn next_record(
    topics: &BTreeMap<String, Topic>,
    offsets: &mut BTreeMap<String, usize>,
) -> Option<(String, RawRecord)> {
    let heads = offsets
        .iter_mut()
        .filter_map(|(name, offset)| Some((name, topics.get(name)?.records.get(*offset)?, offset)));
    let (name, record, offset) = heads.min_by_key(|(_, record, _)| record.timestamp)?;
    *offset += 1;
    Some((name.clone(), record.clone()))
}

fn input(topic: &str, record: &RawRecord) -> InputRecord {
    InputRecord {
        topic: topic.into(),
        partition: 0,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.clone(),
        value: record.value.clone(),
        headers: record
            .headers
            .iter()
            .map(|header| (header.key.clone(), header.value.clone()))
            .collect(),
    }
}
