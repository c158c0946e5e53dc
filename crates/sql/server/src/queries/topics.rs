//! A persistent query and its topics: where it starts to read, and topics or schemas that disappear.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Admin, GroupOffset};
use schema_client::SchemaId;
use sql::{PersistentQuery, QueryDefinition};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Str};

use crate::error::{ApiError, Result};
use crate::facts;
use crate::server::Server;
use crate::topic_watch::{TopicState, TopicWatch};

/// How often a running query's topics and schemas are looked up.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How often a failed query looks whether they are back.
const RETURN_INTERVAL: Duration = Duration::from_secs(2);
/// A broker may not know a new topic yet, so it must be missing for all of these pauses.
const PROPAGATION_PAUSES_MS: [u64; 4] = [20, 100, 400, 1_500];

/// Returns a query's sink and its dead letter topic.
pub(crate) fn written_topics(query: &PersistentQuery) -> impl Iterator<Item = &String> {
    let dead_letters = query.streams_properties.get("errors.dead.letter.queue.topic.name");
    let dead_letters = dead_letters.filter(|topic| !topic.trim().is_empty());
    query.sink.iter().map(|sink| &sink.topic).chain(dead_letters)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Source,
    Sink,
    DeadLetters,
    /// A repartition topic or a changelog, which the query creates when it starts.
    Internal,
}

/// The topics and schemas that one run of a query needs. Nothing here creates them again, since
/// they would lack their records and their configuration.
pub(super) struct Dependencies<'a> {
    server: &'a Server,
    topics: TopicWatch,
    roles: Vec<Role>,
    schema_ids: [Option<i32>; 2],
    /// The schemas whose rules have compiled. Other rules get another ID.
    writable_ids: BTreeSet<i32>,
}

impl<'a> Dependencies<'a> {
    pub(super) fn new(server: &'a Server, query: &PersistentQuery) -> Self {
        let internal = query.internal_topics(&server.config.group_of(&query.id));
        let is_sink = |topic: &String| query.sink.as_ref().is_some_and(|it| it.topic == *topic);
        let written = written_topics(query)
            .map(|it| (it, if is_sink(it) { Role::Sink } else { Role::DeadLetters }));
        let (names, roles): (Vec<_>, _) =
            (query.sources.iter().map(|it| (&it.topic, Role::Source)))
                .chain(written)
                .chain(internal.iter().map(|topic| (topic, Role::Internal)))
                .unzip();
        let topics = TopicWatch::new(&server.own.cluster, names.into_iter().map(String::as_str));
        Self {
            server,
            topics,
            roles,
            schema_ids: query.schema_ids(),
            writable_ids: BTreeSet::new(),
        }
    }

    /// Returns what is missing, or was created again since an earlier call.
    async fn problem(&mut self) -> Option<String> {
        let states = self.topics.check().await;
        for ((topic, state), role) in states.iter().zip(&self.roles) {
            let noun = match role {
                Role::Source => "source",
                Role::Sink => "sink",
                Role::DeadLetters => "dead letter",
                Role::Internal => "internal",
            };
            match state {
                TopicState::Missing if *role != Role::Internal => {
                    return Some(format!(
                        "The {noun} topic {topic} does not exist. The query continues when it is created"
                    ));
                }
                TopicState::Recreated => {
                    return Some(format!(
                        "The {noun} topic {topic} was deleted and created again, and its earlier records are lost"
                    ));
                }
                _ => {}
            }
        }
        let registry = self.server.own.registry.as_ref()?;
        for id in self.schema_ids.iter().flatten() {
            let found = facts::optional(registry.schema(SchemaId::Id(*id), None).await);
            if let Ok(Some(schema)) = &found
                && !self.writable_ids.contains(id)
            {
                if let Err(rule) = schema.check_rules() {
                    return Some(format!("The query cannot write its results: {rule}"));
                }
                self.writable_ids.insert(*id);
            }
            if matches!(found, Ok(None)) {
                return Some(format!(
                    "Schema {id} was deleted from Schema Registry, so nobody could read the query's \
                     results. Restore it, or replace the query"
                ));
            }
        }
        None
    }

    /// Fails if a problem outlasts the propagation of metadata.
    pub(super) async fn check(&mut self) -> Result<(), String> {
        for pause in PROPAGATION_PAUSES_MS {
            if self.problem().await.is_none() {
                return Ok(());
            }
            self.server.env.sleep(Duration::from_millis(pause)).await;
        }
        self.problem().await.map_or(Ok(()), Err)
    }

    /// Returns when one of them is gone.
    pub(super) async fn lost(&mut self) -> String {
        loop {
            self.server.env.sleep(CHECK_INTERVAL).await;
            if let Err(problem) = self.check().await {
                return problem;
            }
        }
    }

    /// Returns when a topic is deleted or replaced, as by the restore of a changelog.
    pub(super) async fn changed(server: &Server, query: &PersistentQuery) {
        let mut dependencies = Dependencies::new(server, query);
        dependencies.topics.check().await;
        dependencies.lost().await;
    }

    /// Waits until a query's missing topics and schemas are back. Returns false if none was missing.
    pub(super) async fn returned(server: &Server, query: &PersistentQuery) -> bool {
        let mut was_missing = false;
        while Dependencies::new(server, query).problem().await.is_some() {
            was_missing = true;
            server.env.sleep(RETURN_INTERVAL).await;
        }
        was_missing
    }
}

impl Server {
    /// Gives a materialized view a task for each partition that was added to its inputs. That is
    /// safe because a key may be in any partition. Returns the number of tasks that read the inputs.
    pub(super) async fn fit_input_tasks(&self, query: &PersistentQuery) -> Result<i32> {
        let Some(changelog) = query.input_changelog(&self.config.group_of(&query.id)) else {
            return Ok(0);
        };
        let (cluster, mut tasks) = (&self.own.cluster, 0);
        for source in &query.sources {
            tasks = tasks.max(facts::layout(cluster, &source.topic).await?.unwrap_or_default().0);
        }
        if facts::layout(cluster, &changelog).await?.is_some_and(|(count, _)| count < tasks) {
            match Admin::new(cluster).follow_partitions(&Str::copy_from(&changelog), tasks).await {
                // Another server was first.
                Err(client_core::Error::Refused { code: ErrorCode::InvalidPartitions, .. }) => {}
                result => result?,
            }
        }
        Ok(tasks)
    }

    /// Deletes the group and the internal topics of a terminated query that never ran on this server.
    pub(super) async fn delete_state(&self, query: &QueryDefinition) -> Result<()> {
        let (admin, group) = (Admin::new(&self.own.cluster), self.config.group_of(&query.id));
        // This fails while another server still runs the query. That one deletes them.
        match admin.delete_group(&Str::copy_from(&group)).await {
            Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
            result => result?,
        }
        let topics: Vec<_> =
            query.internal_topics(&group).iter().map(|it| Str::copy_from(it)).collect();
        if !topics.is_empty() {
            admin.delete_topics(&topics).await?;
        }
        Ok(())
    }

    /// Commits the offsets at which a new query starts, before any server runs it. So `latest` means
    /// the time of the statement, however late the query starts, and a partition that has no offset
    /// afterwards is read from its beginning.
    pub(crate) async fn fix_start(&self, query: &PersistentQuery) -> Result<()> {
        let cluster = &self.own.cluster;
        let (admin, group) =
            (Admin::new(cluster), Str::copy_from(&self.config.group_of(&query.id)));
        // A headless server resumes from these. Otherwise they are left from a failed statement.
        let has_offsets = !admin.group_offsets(&group, None).await?.is_empty();
        let skips_records = query.sources.iter().any(|source| query.starts_at_end(source));
        if has_offsets && self.config.queries_file().is_some() || !has_offsets && !skips_records {
            return Ok(());
        }
        let mut starts = BTreeMap::new();
        for source in &query.sources {
            let (count, _) = facts::layout(cluster, &source.topic).await?.unwrap_or_default();
            let start = if query.starts_at_end(source) { LATEST } else { EARLIEST };
            starts.extend((0..count).map(|index| ((Str::copy_from(&source.topic), index), start)));
        }
        let list = || async {
            let mut offsets = BTreeMap::new();
            for (partition, found) in admin.list_offsets(starts.clone(), false).await? {
                let offset = found?.offset;
                let metadata = Str::from(system_topics::commit_metadata::starting_at(offset));
                offsets.insert(partition, GroupOffset { offset, leader_epoch: -1, metadata });
            }
            Ok(offsets)
        };
        let offsets = cluster.retrying(list).await?;
        match admin.alter_group_offsets(&group, &offsets).await {
            // The group has members: another server was first with the same statement.
            Err(client_core::Error::Refused { code: ErrorCode::UnknownMemberId, .. }) => Ok(()),
            result => Ok(result?),
        }
    }

    /// Fails if an earlier query with the same ID has left internal topics, for example before the
    /// command topic was deleted. A new query would take their contents for its own state.
    pub(crate) async fn check_no_old_state(&self, new: &[&PersistentQuery]) -> Result<()> {
        // A headless server resumes from them.
        for query in new.iter().filter(|_| self.config.queries_file().is_none()) {
            for topic in query.internal_topics(&self.config.group_of(&query.id)) {
                if facts::layout(&self.own.cluster, &topic).await?.is_some() {
                    return Err(ApiError::statement(format!(
                        "The topic {topic} has the state of an earlier query with the ID {}. If that \
                         query was just terminated, try again; otherwise delete the topic",
                        query.id
                    )));
                }
            }
        }
        Ok(())
    }
}
