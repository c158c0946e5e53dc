//! Persistent queries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use streams_core::{OffsetReset, Topology};

use crate::analyze::Route;
use crate::error::{Result, reject};
use crate::logical::{Node, Read, Relation};
use crate::planner::Context;
use crate::pull::View;
use crate::run::{Builder, Clock, Dataflow, Sink};
use crate::settings::{self, FAIL_ON_DESERIALIZATION, IDLE_TIMEOUT, OFFSET_RESET};
use crate::standard::Maintenance;
use crate::state::StateLayout;
use crate::table::Shape;
use crate::{Explanation, Hooks, Source, explain};

/// A query that runs until it is terminated, and writes to a topic or materializes a table.
pub struct PersistentQuery {
    pub id: String,
    pub statement: String,
    /// From left to right.
    pub sources: Vec<Arc<Source>>,
    /// `None` for the query of a SOURCE table.
    pub sink: Option<Arc<Source>>,
    /// What the statement and its request set, to be layered over the server's Streams properties.
    pub streams_properties: BTreeMap<String, String>,
    body: Body,
    pub(crate) layout: StateLayout,
    /// How pull queries read its result, if that is a table.
    pub(crate) view: Option<Arc<View>>,
    pub(crate) is_insert: bool,
    reset: Option<OffsetReset>,
}

enum Body {
    Ksql { root: Box<Node>, output: Option<Box<Sink>>, clock: Option<Clock> },
    Materialized(Arc<Dataflow>, Maintenance),
}

pub(crate) struct Definition {
    pub(crate) id: String,
    pub(crate) statement: String,
    pub(crate) relation: Relation,
    pub(crate) layout: StateLayout,
    pub(crate) sink: Option<Sink>,
    pub(crate) is_insert: bool,
}

/// How a query runs, from the settings and its WITH clause.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) reset: Option<OffsetReset>,
    pub(crate) fails_on_deserialization: bool,
    pub(crate) dead_letter_topic: Option<String>,
    may_repartition: bool,
    pub(crate) idle_timeout_ms: Option<i64>,
}

impl Options {
    pub(crate) fn new(context: &Context<'_>, root: &Node) -> Self {
        let (mut idle, mut may_repartition) = (Vec::new(), false);
        root.walk(&mut |node| {
            may_repartition |=
                matches!(node, Node::Repartition { .. } | Node::Aggregate(_) | Node::Join(_));
            if let Node::Aggregate(aggregation) = node {
                idle.extend(aggregation.window.and_then(|window| window.idle_ms));
            }
        });
        let default_idle = context.settings.count(&IDLE_TIMEOUT).filter(|ms| *ms > 0);
        let reset = context.settings.text(&OFFSET_RESET).map(|reset| match reset {
            "earliest" => OffsetReset::Earliest,
            "latest" => OffsetReset::Latest,
            _ => OffsetReset::None,
        });
        Options {
            reset,
            fails_on_deserialization: context.settings.boolean(&FAIL_ON_DESERIALIZATION)
                != Some(false),
            dead_letter_topic: None,
            may_repartition,
            idle_timeout_ms: idle.into_iter().min().or(default_idle),
        }
    }

    fn streams_properties(self, context: &Context<'_>) -> BTreeMap<String, String> {
        let mut properties = settings::streams_properties(&context.settings.stored());
        let fails = self.fails_on_deserialization && self.dead_letter_topic.is_none();
        let response = if fails { "Fail" } else { "Continue" };
        let handler = format!("org.apache.kafka.streams.errors.LogAnd{response}ExceptionHandler");
        let own = [
            ("deserialization.exception.handler", Some(handler)),
            ("errors.dead.letter.queue.topic.name", self.dead_letter_topic.clone()),
            ("stream.time.idle.ms", self.idle_timeout_ms.map(|ms| ms.to_string())),
        ];
        properties
            .extend(own.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
        // An older server would pass the header with the source record on to the sink.
        if self.may_repartition
            && properties.contains_key("errors.dead.letter.queue.topic.name")
            && context.uses_version(2)
        {
            let name = "errors.dead.letter.queue.source.records".to_owned();
            properties.entry(name).or_insert_with(|| "true".to_owned());
        }
        properties
    }
}

impl PersistentQuery {
    pub(crate) fn new(
        context: &Context<'_>,
        definition: Definition,
        mut options: Options,
    ) -> Result<Self> {
        let Definition { id, statement, relation, layout, sink, is_insert } = definition;
        let sources = relation.node.sources();
        check_distinct_topics(&sources)?;
        options.may_repartition |= matches!(layout.route(), Route::Merged { .. });
        let clock = options.dead_letter_topic.as_ref().map(|_| Arc::clone(context.clock));
        let query = PersistentQuery {
            view: View::of(&relation, sink.as_ref().map(|sink| &*sink.source)).map(Arc::new),
            reset: if sink.is_some() { options.reset } else { Some(OffsetReset::Earliest) },
            streams_properties: options.streams_properties(context),
            sink: sink.as_ref().map(|sink| Arc::clone(&sink.source)),
            body: Body::Ksql { root: Box::new(relation.node), output: sink.map(Box::new), clock },
            layout,
            id,
            statement,
            sources,
            is_insert,
        };
        if context.command.is_none() {
            query.build(&Hooks::none())?;
        }
        Ok(query)
    }

    /// Returns the query that maintains a materialized view.
    pub(crate) fn of_view(
        context: &Context<'_>,
        id: String,
        (dataflow, maintenance): (Dataflow, Maintenance),
        dead_letter_topic: Option<String>,
    ) -> Result<Self> {
        check_distinct_topics(&dataflow.sources)?;
        let reset = Some(OffsetReset::Earliest);
        let options = Options {
            reset,
            fails_on_deserialization: context.settings.is_on(&FAIL_ON_DESERIALIZATION),
            dead_letter_topic,
            may_repartition: false,
            idle_timeout_ms: None,
        };
        let mut streams_properties = options.streams_properties(context);
        // A change that is applied twice would stay in the view forever.
        streams_properties.insert("processing.guarantee".to_owned(), "exactly_once_v2".to_owned());
        // Its result does not depend on the order of its inputs, so no task waits for one.
        streams_properties.insert("max.task.idle.ms".to_owned(), "-1".to_owned());
        streams_properties
            .entry("commit.interval.ms".to_owned())
            .or_insert_with(|| "100".to_owned());
        if context.command.is_none() {
            dataflow.topology(&Hooks::none())?;
        }
        Ok(PersistentQuery {
            id,
            statement: dataflow.sink.statement.clone(),
            sources: dataflow.sources.clone(),
            sink: Some(Arc::clone(&dataflow.sink)),
            streams_properties,
            body: Body::Materialized(Arc::new(dataflow), maintenance),
            layout: StateLayout::default(),
            view: None,
            is_insert: false,
            reset,
        })
    }

    pub(crate) fn dataflow(&self) -> Option<&Arc<Dataflow>> {
        if let Body::Materialized(dataflow, _) = &self.body { Some(dataflow) } else { None }
    }

    /// Names what a materialized view uses that a node of 0.3.0 could not run correctly.
    pub fn new_feature(&self) -> Option<&'static str> {
        self.dataflow()?.new_feature
    }

    pub(crate) fn maintenance(&self) -> Option<&Maintenance> {
        if let Body::Materialized(_, maintenance) = &self.body { Some(maintenance) } else { None }
    }

    /// For a materialized view, returns the most repartition topics that a change passes through.
    pub fn exchange_depth(&self) -> Option<usize> {
        self.dataflow().map(|dataflow| dataflow.plan.depth())
    }

    /// Returns the option of a materialized view, and 1 for any other query.
    pub fn parallelism(&self) -> usize {
        self.dataflow().map_or(1, |dataflow| dataflow.plan.parallelism())
    }

    /// Whether its tasks must be given cuts through their inputs.
    pub fn has_epochs(&self) -> bool {
        self.dataflow().is_some_and(|dataflow| dataflow.plan.has_epochs())
    }

    /// Whether it is a materialized view that can change without input.
    pub fn knows_time(&self) -> bool {
        self.dataflow().is_some_and(|dataflow| dataflow.plan.knows_time())
    }

    /// For a materialized view, returns the changelog of the tasks that read its inputs.
    pub fn input_changelog(&self, group: &str) -> Option<String> {
        self.dataflow().map(|dataflow| format!("{group}-{}-changelog", dataflow.stage_store(0)))
    }

    /// Returns, by topic, the names of the columns that it decodes.
    pub fn read_columns(&self) -> BTreeMap<String, Vec<String>> {
        let mut all = BTreeMap::new();
        match &self.body {
            Body::Ksql { root, .. } => root.walk(&mut |node| {
                let Node::Read(Read { source, wanted, required, timestamp, .. }) = node else {
                    return;
                };
                let used = required.as_ref().unwrap_or(wanted);
                let is_used = |at: &usize| {
                    used[source.first_column() + at]
                        || timestamp.as_ref().is_some_and(|it| it.column == *at)
                };
                let names = (0..source.columns.len())
                    .filter(is_used)
                    .map(|at| source.columns[at].name.to_string());
                all.insert(source.topic.clone(), names.collect());
            }),
            Body::Materialized(dataflow, _) => {
                for (source, input) in dataflow.sources.iter().zip(dataflow.plan.inputs()) {
                    let shape = Shape::of(source);
                    let names = input.columns.iter().map(|at| shape.columns[*at].name.to_string());
                    all.insert(source.topic.clone(), names.collect());
                }
            }
        }
        all
    }

    /// Returns the topics that a query of version 1 joins in place, although producers can serialize
    /// their keys in several ways. With more than one partition, it would miss matches.
    pub fn unaligned_topics(&self) -> BTreeSet<String> {
        let mut topics = BTreeSet::new();
        let Body::Ksql { root, .. } = &self.body else { return topics };
        let mut pending = Vec::from_iter(self.layout.is_legacy().then_some((&**root, false)));
        while let Some((node, is_joined)) = pending.pop() {
            let is_joined = match node {
                Node::Read(Read { source, .. }) => {
                    if is_joined && !source.key.is_primitive() && !source.is_sink() {
                        topics.insert(source.topic.clone());
                    }
                    continue;
                }
                Node::Repartition { .. } | Node::Rekey { .. } => false,
                Node::Aggregate(aggregation) if aggregation.input.is_table() => false,
                Node::Join(_) => true,
                _ => is_joined,
            };
            pending.extend(node.inputs().into_iter().map(|input| (input, is_joined)));
        }
        topics
    }

    fn build(&self, hooks: &Hooks) -> Result<Topology> {
        let reset = match self.reset {
            Some(OffsetReset::None) => OffsetReset::None,
            _ => OffsetReset::Earliest,
        };
        match &self.body {
            Body::Ksql { root, output, clock } => Builder::new(hooks, Some(reset), clock.clone())
                .persistent(root, &self.layout, output.as_deref()),
            Body::Materialized(dataflow, _) => dataflow.topology(hooks),
        }
    }

    /// Returns whether the query skips the records that a source has at its statement. The server
    /// commits those end offsets: the topology reads a partition without an offset from its start.
    pub fn starts_at_end(&self, source: &Source) -> bool {
        match self.reset {
            None => source.kind == crate::SourceKind::Stream,
            Some(reset) => reset == OffsetReset::Latest,
        }
    }

    /// # Errors
    /// The command lacked the id of a schema that it registers.
    pub fn topology(&self, hooks: &Hooks) -> Result<Topology> {
        match &self.body {
            Body::Ksql { output, .. } => {
                output.as_deref().map_or(Ok(()), Sink::check_schema_ids)?
            }
            Body::Materialized(dataflow, _) => dataflow.encoder.check_schema_ids()?,
        }
        self.build(hooks)
    }

    /// Returns the names of its repartition topics and changelogs.
    pub fn internal_topics(&self, application_id: &str) -> Vec<String> {
        let Ok(topology) = self.build(&Hooks::none()) else { return Vec::new() };
        let metadata = topology.metadata(application_id);
        let topics = metadata.all().flat_map(|part| {
            let repartitions = part.sources.iter().filter_map(|it| it.repartition.as_ref());
            repartitions.chain(part.stores.iter().filter_map(|it| it.changelog.as_ref()))
        });
        topics.map(|topic| topic.name.to_string()).collect()
    }

    /// Returns the ids of the key and value schemas that its results are written with.
    pub fn schema_ids(&self) -> [Option<i32>; 2] {
        match &self.body {
            Body::Ksql { output, .. } => output.as_deref().map_or([None; 2], Sink::schema_ids),
            Body::Materialized(dataflow, _) => dataflow.encoder.schema_ids(),
        }
    }

    /// Returns the name of the store that pull queries read.
    pub fn store(&self) -> Option<&str> {
        self.view.as_ref().map(|view| view.store.as_str()).or_else(|| self.dataflow()?.store())
    }

    pub fn explain(&self) -> Explanation {
        let result = self.sink.as_ref().or_else(|| self.sources.first());
        Explanation {
            fields: result.map(|source| source.columns.clone()).unwrap_or_default(),
            sources: self.sources.iter().map(|source| source.name.to_string()).collect(),
            sinks: self.sink.iter().map(|sink| sink.name.to_string()).collect(),
            execution_plan: match &self.body {
                Body::Ksql { root, .. } => explain::plan(
                    root,
                    self.sink.as_deref().map(|sink| (sink, self.layout.route())),
                ),
                Body::Materialized(dataflow, _) => dataflow.plan.explain().join("\n"),
            },
            topology: self.build(&Hooks::none()).map_or_else(|e| e.to_string(), |t| t.describe()),
            window_type: result.and_then(|source| Some(source.window?.kind)),
        }
    }
}

impl fmt::Debug for PersistentQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PersistentQuery").field("id", &self.id).finish_non_exhaustive()
    }
}

pub(crate) fn check_distinct_topics(sources: &[Arc<Source>]) -> Result<()> {
    for (index, source) in sources.iter().enumerate() {
        if sources[..index].iter().any(|other| other.topic == source.topic) {
            reject!(
                "Invalid topology: Topic {} has already been registered by another source. A query can read \
                 a topic only once.",
                source.topic
            );
        }
    }
    Ok(())
}
