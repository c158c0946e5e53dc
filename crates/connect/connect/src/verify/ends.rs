//! Reaches a source's database and its copy, with the settings and permissions of their connectors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use client_core::{Admin, BoxFuture, Cluster};
use connector::converge::{Converge, Reread};
use connector::verify::{
    Difference, SINK, Scan, Scanned, Scanner, Shape, SinkTables, SourceTables, SurveyedTable,
    TablePath, TableReader, Wanted,
};
use connector::{Data, Error, JobRecord, Plugin, Record, Settings, Value};
use env::Env;
use parking_lot::Mutex;
use system_topics::jobs::SINK_GROUP_PREFIX;
use wire::Str;
use wire::offset_spec::LATEST;

use super::compare::Ends;
use super::{Verifier, failed};
use crate::client_settings::{ClientSettings, Purpose};
use crate::connector_settings::TRANSFORMS;
use crate::copy::{current_sink, current_source};
use crate::owner::{OWNER, OWNER_ID};
use crate::task::{Pipeline, topic_filter};
use crate::worker::Worker;

const CATALOG_TIMEOUT: Duration = Duration::from_secs(120);
const SCAN_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Precedes each look at suspects in the target. Two of them also outlast the delay with which
/// PostgreSQL writes an asynchronous commit to its WAL.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// Once a copy has not caught up, its other tables wait no longer than this.
const SHORT_WAIT: Duration = Duration::from_secs(5);
/// Half of what a source queues.
const KEYS_PER_REQUEST: usize = 5_000;

pub(super) struct Connectors<'a> {
    task: &'a Verifier,
    env: &'a Env,
    source: &'a dyn SourceTables,
    reader: tokio::sync::Mutex<Box<dyn TableReader>>,
    /// `None` for Iceberg tables.
    sink: Option<Sink<'a>>,
    /// A client of the sink, or else of the source.
    pub(super) cluster: Cluster,
    wait: Mutex<Duration>,
}

struct Sink<'a> {
    tables: &'a dyn SinkTables,
    settings: Settings,
    group: Str,
}

fn client<'a>(worker: &'a Worker, settings: &'a Settings, purpose: Purpose) -> ClientSettings<'a> {
    ClientSettings { worker: worker.settings(), connector: Some(settings), purpose }
}

impl<'a> Sink<'a> {
    fn find(task: &'a Verifier, name: &str) -> Result<Self, Error> {
        let (worker, state) = (&task.worker, task.worker.configs().state());
        // Otherwise the source's owner could read keys from another user's database.
        let found = state.connector(name).map(|it| it.0).filter(|given| {
            [OWNER, OWNER_ID]
                .iter()
                .all(|it| given.get(*it).map(String::as_str) == task.settings.given(it))
        });
        let given = found.ok_or_else(|| {
            failed(format!("there is no connector {name} with the source's owner"))
        })?;
        let unsupported = || failed(format!("{name} is not a JDBC or ClickHouse sink"));
        let plugin = given.get("connector.class").and_then(|it| worker.catalogue().connector(it));
        let Some(plugin @ Plugin::Sink(sink)) = plugin else { return Err(unsupported()) };
        let settings = worker.resolve(given, plugin)?;
        let settings = current_sink(worker, &settings).unwrap_or(settings);
        let consumer = client(worker, &settings, Purpose::Consume)
            .consumer(&format!("{SINK_GROUP_PREFIX}{name}"))?;
        let group = consumer.group_id.unwrap_or_default();
        Ok(Sink { tables: sink.sink_tables().ok_or_else(unsupported)?, settings, group })
    }
}

impl<'a> Connectors<'a> {
    pub(super) fn new(
        task: &'a Verifier,
        env: &'a Env,
        record: &JobRecord,
        wait: Duration,
    ) -> Result<Self, Error> {
        let class = task.settings.given("connector.class").unwrap_or_default();
        let source = match task.worker.catalogue().connector(class) {
            Some(Plugin::Source(source)) => source.source_tables(),
            _ => None,
        };
        let source = source.ok_or_else(|| failed("the source cannot be verified"))?;
        let name = task.settings.text(&SINK)?.map(str::trim).filter(|it| !it.is_empty());
        let sink = name.map(|it| Sink::find(task, it)).transpose()?;
        let client = match &sink {
            Some(sink) => client(&task.worker, &sink.settings, Purpose::Consume),
            None => client(&task.worker, &task.settings, Purpose::Produce),
        };
        let cluster =
            Cluster::new(env, client.cluster(&format!("connector-verify-{}", task.name))?);
        let reader =
            tokio::sync::Mutex::new(source.reader(&current_source(&task.settings, record))?);
        Ok(Connectors { task, env, source, reader, sink, cluster, wait: Mutex::new(wait) })
    }

    pub(super) async fn tables(&self) -> Result<Vec<TablePath>, Error> {
        let mut reader = self.reader.lock().await;
        self.during("listing the tables".to_owned(), CATALOG_TIMEOUT, reader.list()).await
    }

    pub(super) async fn survey(&self) -> Result<Vec<SurveyedTable>, Error> {
        let mut reader = self.reader.lock().await;
        self.during("listing the tables".to_owned(), CATALOG_TIMEOUT, reader.survey()).await
    }

    /// Shows what the run is doing, and limits its time.
    async fn during<T>(
        &self,
        activity: String,
        limit: Duration,
        call: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        self.task.counts.verification.show(activity.clone());
        tokio::select! {
            biased;
            result = call => result,
            () = self.env.sleep(limit) => Err(failed(format!("timed out after {} s while {activity}", limit.as_secs()))),
        }
    }

    async fn wait_for(
        &self,
        end: &str,
        call: BoxFuture<'_, Result<(), Error>>,
    ) -> Result<(), Error> {
        let limit = *self.wait.lock();
        let result = self.during(format!("waiting for {end} to catch up"), limit, call).await;
        if matches!(result, Err(Error::Failed(_))) {
            *self.wait.lock() = limit.min(SHORT_WAIT);
        }
        result
    }

    /// Returns the topic that a connector's transforms give to the records of this one.
    fn route(&self, settings: &Settings, topic: &Arc<str>) -> Result<Arc<str>, Error> {
        for alias in settings.list(&TRANSFORMS)? {
            let given = |name: &str| {
                settings.given(&format!("transforms.{alias}.{name}")).unwrap_or_default().trim()
            };
            if !given("type").ends_with("RegexRouter") || !given("predicate").is_empty() {
                return Err(failed(format!(
                    "transform {alias} is not a RegexRouter without a predicate"
                )));
            }
        }
        let worker = &self.task.worker;
        let mut pipeline =
            Pipeline::new(worker.catalogue(), (worker.settings(), settings), self.env)?;
        let (key, value) = (Data::plain(Value::Null), Data::plain(Value::Null));
        let record = Record {
            topic: Arc::clone(topic),
            partition: None,
            key,
            value,
            headers: Vec::new(),
            timestamp: None,
        };
        let routed = pipeline.transform(record, None).map_err(|it| failed(it.message))?;
        routed.map(|it| it.topic).ok_or_else(|| failed("a transform drops the records"))
    }

    fn stream(&self) -> Result<Arc<dyn Converge>, Error> {
        self.task
            .counts
            .converge
            .lock()
            .clone()
            .ok_or_else(|| failed("the source's task is restarting"))
    }

    async fn flush_source(&self) -> Result<(), Error> {
        let stream = self.stream()?;
        stream.set_barrier();
        let passing = async {
            while !stream.has_passed_barrier() {
                self.env.sleep(POLL_INTERVAL).await;
                if !Arc::ptr_eq(&stream, &self.stream()?) {
                    return Err(Error::Retry("the source's task has restarted".to_owned()));
                }
            }
            Ok(())
        };
        self.wait_for("the source connector", Box::pin(passing)).await
    }

    /// Returns when the target has committed the topic's present end.
    async fn drain(&self, topic: Str) -> Result<(), Error> {
        let admin = Admin::new(&self.cluster);
        let partitions = self.cluster.partitions(&topic, false).await.map_err(failed)?;
        let partitions: Vec<_> =
            partitions.iter().map(|it| (topic.clone(), it.partition_index)).collect();
        let mut ends = Vec::new();
        for (at, end) in admin.offsets(partitions.clone(), LATEST, false).await.map_err(failed)? {
            ends.push((at.1, end.map_err(failed)?));
        }
        loop {
            let committed: Vec<(i32, i64)> = match &self.sink {
                Some(sink) => {
                    let offsets = admin
                        .group_offsets(&sink.group, Some(&partitions))
                        .await
                        .map_err(failed)?;
                    offsets.iter().map(|(at, it)| (at.1, it.offset)).collect()
                }
                None => table_admin::offsets(&self.cluster, &topic).await.map_err(failed)?,
            };
            ends.retain(|end| {
                end.1 > 0 && !committed.iter().any(|it| it.0 == end.0 && it.1 >= end.1)
            });
            if ends.is_empty() {
                return Ok(());
            }
            self.env.sleep(POLL_INTERVAL).await;
        }
    }
}

pub(super) struct TableEnds<'a> {
    pub(super) connectors: &'a Connectors<'a>,
    pub(super) path: TablePath,
}

impl TableEnds<'_> {
    fn reading(&self) -> String {
        format!("reading {}", self.path.join("."))
    }

    fn topic(&self, shape: &Shape) -> Result<Arc<str>, Error> {
        self.connectors.route(&self.connectors.task.settings, &shape.topic)
    }

    /// `None` if the source cannot look the key up.
    fn key(&self, shape: &Shape, row: &Difference) -> Option<BTreeMap<String, String>> {
        let mut key = BTreeMap::new();
        for column in shape.columns.iter().filter(|it| it.is_key) {
            let text = row.key.get(&column.name)?.as_deref()?;
            key.insert(column.name.clone(), self.connectors.source.key_text(&column.form, text)?);
        }
        Some(key)
    }
}

#[async_trait]
impl Ends for TableEnds<'_> {
    fn has_null_arrays(&self) -> bool {
        self.connectors.sink.as_ref().is_none_or(|it| it.tables.has_null_arrays())
    }

    async fn pause(&self) {
        self.connectors.env.sleep(RETRY_PAUSE).await;
    }

    async fn shape(&self) -> Result<Shape, Error> {
        let both = self.connectors;
        let mut reader = both.reader.lock().await;
        let call = reader.read(&self.path, None);
        let mut shape = both.during(self.reading(), CATALOG_TIMEOUT, call).await?;
        if let Some(sink) = &both.sink
            && !topic_filter(&sink.settings)?(&self.topic(&shape)?)
        {
            shape.unsupported = Some("the sink does not consume its topic");
        }
        Ok(shape)
    }

    async fn scan_source(&self, scan: Scan) -> Result<Scanned, Error> {
        let (both, mut scanner) = (self.connectors, Scanner::new(scan));
        let mut reader = both.reader.lock().await;
        let call = reader.read(&self.path, Some(&mut scanner));
        let shape = both.during(self.reading(), SCAN_TIMEOUT, call).await?;
        if shape.columns != scanner.scan.columns {
            return Err(Error::Retry("the table was altered during the comparison".to_owned()));
        }
        Ok(scanner.result)
    }

    async fn scan_target(&self, shape: &Shape, scan: Scan) -> Result<Scanned, Error> {
        let (both, topic) = (self.connectors, self.topic(shape)?);
        if matches!(scan.wanted, Wanted::Rows(_)) {
            both.env.sleep(SETTLE_TIME).await;
        }
        let Some(sink) = &both.sink else {
            return table_admin::scan(&both.cluster, &topic, scan).await.map_err(failed);
        };
        let (topic, mut scanner) = (both.route(&sink.settings, &topic)?, Scanner::new(scan));
        let call = sink.tables.read(&sink.settings, &topic, &self.path, &mut scanner);
        both.during(self.reading(), SCAN_TIMEOUT, call).await?;
        Ok(scanner.result)
    }

    async fn catch_up(&self, shape: &Shape) -> Result<(), Error> {
        let (both, topic) = (self.connectors, Str::copy_from(&self.topic(shape)?));
        both.flush_source().await?;
        both.wait_for("the target", Box::pin(both.drain(topic))).await
    }

    async fn repair(
        &self,
        shape: &Shape,
        rows: &[Difference],
        reads_all: bool,
    ) -> Result<(), Error> {
        let keys: Vec<_> = rows.iter().filter_map(|it| self.key(shape, it)).collect();
        let mut requests: Vec<_> =
            keys.chunks(KEYS_PER_REQUEST).map(|it| Some(it.to_vec())).collect();
        if reads_all || keys.len() < rows.len() {
            requests.push(None);
        }
        for keys in requests {
            self.connectors
                .stream()?
                .reread(Reread { table: self.path.join("."), keys })
                .map_err(failed)?;
            self.connectors.flush_source().await?;
        }
        Ok(())
    }
}
