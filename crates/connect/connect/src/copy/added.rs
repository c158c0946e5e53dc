//! The tables that have joined a copy since its configs were stored.
//!
//! A new config would restart the connectors, and so hold up all other tables. The source's task
//! therefore notes each such table in its record, and whoever needs the list of tables lays these notes
//! over the configs. The next change of the copy stores the result.

use std::collections::BTreeSet;
use std::sync::Arc;

use connector::rule::Note;
use connector::{JobRecord, Settings};
use wire::Str;

use super::{COPY, CopiedTable, DatabaseCopy, System, configs, setting, sink_name, source_name};
use crate::Properties;
use crate::owner::{OWNER, OWNER_ID};
use crate::store::TaskId;
use crate::worker::Worker;

pub(super) fn task_of(connector: String) -> TaskId {
    TaskId { connector, task: 0 }
}

/// The record of a copy's source, as this worker has last read it.
pub(super) fn stored_record(worker: &Worker, copy: &str) -> JobRecord {
    worker.offsets().record_part(&task_of(source_name(copy))).unwrap_or_default()
}

fn noted_tables(config: &Properties, record: &JobRecord) -> Vec<CopiedTable> {
    let escaping = configs::escaping(config);
    let table = |source: &str, target: &str| CopiedTable {
        source: source.to_owned(),
        topic: escaping.topic(setting(config, "topic.prefix"), source),
        target: target.to_owned(),
    };
    Note::AddedTable.all(record).into_iter().map(|it| table(it.0, it.1)).collect()
}

fn properties(settings: &Settings) -> Properties {
    settings.values().clone().into_iter().collect()
}

/// Also excludes the later names of excluded columns, for whoever reads the source beside its task.
pub(super) fn hide_later_names(source: &mut Properties, record: &JobRecord) {
    for (name, _) in Note::ColumnName.all(record) {
        configs::append(source, configs::HIDDEN_COLUMNS, &configs::literal(name));
    }
}

impl DatabaseCopy {
    /// The copy without its added tables.
    pub(super) fn stored(worker: &Worker, name: &str) -> Option<Self> {
        let state = worker.configs().state();
        let own = |connector: String| {
            let config = state.connector(&connector).map(|it| Arc::clone(it.0));
            config.filter(|config| setting(config, COPY) == name)
        };
        let source = own(source_name(name))?;
        Some(DatabaseCopy { name: name.to_owned(), source, sink: own(sink_name(name)) })
    }

    /// Otherwise the owner of the source could make the sink of another user write tables.
    pub(super) fn has_one_owner(&self) -> bool {
        let is_same = |sink: &Properties, name: &str| sink.get(name) == self.source.get(name);
        self.sink.as_ref().is_none_or(|sink| is_same(sink, OWNER) && is_same(sink, OWNER_ID))
    }

    pub(super) fn with_added(mut self, record: &JobRecord) -> Self {
        let target = self.target_system().unwrap_or(System::Postgres);
        let has_one_owner = self.has_one_owner();
        for table in noted_tables(&self.source, record) {
            if !configs::has_table(&self.source, &table) {
                configs::add_to_source(Arc::make_mut(&mut self.source), &table, target);
            }
            if let Some(sink) = self.sink.as_mut().filter(|_| has_one_owner)
                && !configs::has_topic(sink, &table)
            {
                configs::add_to_sink(Arc::make_mut(sink), &table);
            }
        }
        self
    }
}

/// The settings of a source's task, with the tables and excluded columns that it has now.
pub(crate) fn current_source(settings: &Settings, record: &JobRecord) -> Settings {
    let mut source = properties(settings);
    for table in noted_tables(&source, record) {
        if !configs::has_table(&source, &table) {
            configs::add_to_source(&mut source, &table, System::Topics);
        }
    }
    hide_later_names(&mut source, record);
    let masked = Note::MaskedName.all(record).into_iter();
    let masked = masked.map(|(column, origins)| (Note::MaskedName.key(column), origins));
    let masked = std::collections::BTreeMap::from_iter(masked);
    source.insert(connector::rule::NOTES.to_owned(), serde_json::json!(masked).to_string());
    Settings::from_iter(source)
}

/// The settings of a sink with its copy's added tables; `None` if they lack none.
pub(crate) fn current_sink(worker: &Worker, settings: &Settings) -> Option<Settings> {
    let name = settings.given(COPY).filter(|it| settings.given("name") == Some(&sink_name(it)))?;
    let copy = DatabaseCopy::stored(worker, name).filter(DatabaseCopy::has_one_owner)?;
    let mut tables = noted_tables(&copy.source, &stored_record(worker, name));
    if tables.is_empty() {
        return None;
    }
    let mut sink = properties(settings);
    tables.retain(|it| !configs::has_topic(&sink, it));
    tables.iter().for_each(|it| configs::add_to_sink(&mut sink, it));
    (!tables.is_empty()).then(|| Settings::from_iter(sink))
}

/// The topics of a copy's tables, also of the added ones.
pub(crate) fn current_topics(worker: &Worker, name: &str) -> BTreeSet<String> {
    let Some(copy) = DatabaseCopy::stored(worker, name) else { return BTreeSet::new() };
    let tables = copy.with_added(&stored_record(worker, name)).tables();
    tables.into_iter().map(|it| it.topic).collect()
}

/// Knows the settings of the topics that a source's config has no group for.
pub(crate) struct AddedTopics {
    worker: Worker,
    copy: String,
}

impl AddedTopics {
    pub(crate) fn new(worker: &Worker, settings: &Settings) -> Option<Self> {
        Some(AddedTopics { worker: worker.clone(), copy: settings.given(COPY)?.to_owned() })
    }

    /// `None` unless the topic is that of an added Iceberg table.
    pub(crate) fn settings(&self, topic: &str) -> Option<Vec<(Str, Str)>> {
        let copy = DatabaseCopy::stored(&self.worker, &self.copy)?;
        let target = copy.target_system().filter(|it| *it == System::Iceberg)?;
        let record = stored_record(&self.worker, &self.copy);
        let tables = noted_tables(&copy.source, &record);
        let table = tables.iter().find(|it| it.topic == topic)?;
        let settings = configs::topic_settings(&copy.source, table, target).into_iter();
        Some(settings.map(|it| (Str::from(it.0), Str::from(it.1))).collect())
    }
}
