//! A logical time as the offsets of topics and the epochs of views.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::{Admin, Isolation, check};
use sql::{Catalog, QueryDefinition, Source};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use crate::epochs;
use crate::error::{ApiError, Result};
use crate::queries::offsets;
use crate::server::Server;
use crate::staleness::TableVersions;

/// By topic and partition.
pub(super) type Ends = BTreeMap<String, Vec<i64>>;

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Turn {
    pub(super) query_id: String,
    /// The last epoch that has changed something under the view.
    pub(super) epoch: i64,
}

#[derive(Default)]
pub(crate) struct Position {
    pub(super) ends: Ends,
    /// By the topics of the views with epochs.
    pub(super) turns: BTreeMap<String, Turn>,
    /// In a transaction block, those from before its ends.
    pub(in crate::standard) table_versions: TableVersions,
}

impl Position {
    /// That of the last epoch. It leaves out what only dropped views have read, which is stale.
    pub(super) fn latest(server: &Server) -> Self {
        let (snapshot, mut position) = (server.commands.snapshot(), Self::default());
        let Some(epoch) = epochs::latest(server) else { return position };
        for (id, turn) in &epoch.views {
            let Some(query) = snapshot.catalog.query(id) else { continue };
            for source in &query.sources {
                if let Some(ends) = epoch.topics.get(&source.topic) {
                    position.ends.insert(source.topic.clone(), ends.offsets.clone());
                }
            }
            if let Some(sink) = &query.sink
                && snapshot.catalog.replaced_view(id).is_none()
            {
                let turn = Turn { query_id: id.clone(), epoch: turn.time };
                position.turns.insert(sink.topic.clone(), turn);
            }
        }
        position
    }

    /// Adds the present ends of all other topics, since a transaction block may read any. It leaves out
    /// those with an unavailable partition, and views with epochs, whose ends may split one.
    pub(super) async fn add_other_topics(&mut self, server: &Server) -> Result<()> {
        let snapshot = server.commands.snapshot();
        let views = snapshot.catalog.sources().filter(|it| writer(&snapshot.catalog, it).is_some());
        let views = BTreeSet::from_iter(views.map(|it| it.topic.as_str()));
        let cluster = &server.own.cluster;
        let mut asked = BTreeMap::new();
        for topic in cluster.metadata(None).await?.topics.into_iter().filter(|it| !it.is_internal) {
            let is_other = |it: &Str| !self.ends.contains_key(&**it) && !views.contains(&**it);
            let Some(name) = topic.name.filter(is_other) else { continue };
            // A request for a partition without a leader would wait for one.
            if topic.partitions.iter().all(|it| it.leader_id >= 0) {
                let indexes = 0..topic.partitions.len() as i32;
                asked.extend(indexes.map(|index| ((name.clone(), index), LATEST)));
            }
        }
        if asked.is_empty() {
            return Ok(());
        }
        let mut unavailable = BTreeSet::new();
        // The partitions of a topic come in their order.
        for ((topic, _), listed) in Admin::new(cluster).list_offsets(asked, true).await? {
            match listed {
                Ok(end) => self.ends.entry(topic.to_string()).or_default().push(end.offset),
                Err(_) => _ = unavailable.insert(topic.to_string()),
            }
        }
        self.ends.retain(|topic, _| !unavailable.contains(topic));
        Ok(())
    }

    /// Whether it has these views at these epochs or later, and none of these topics before its ends.
    pub(super) fn covers(&self, epochs: &BTreeMap<String, i64>, ends: &Ends) -> bool {
        epochs
            .iter()
            .all(|(topic, least)| self.turns.get(topic).is_some_and(|it| it.epoch >= *least))
            && ends
                .iter()
                .all(|(topic, least)| self.ends.get(topic).is_none_or(|it| reaches(it, least)))
    }
}

/// Whether no partition ends before its offset in `least`.
pub(super) fn reaches(ends: &[i64], least: &[i64]) -> bool {
    least.iter().enumerate().all(|(at, least)| ends.get(at).unwrap_or(&0) >= least)
}

/// Returns the query that now writes a view in epochs, also after a renaming or a replacement.
pub(super) fn writer<'a>(catalog: &'a Catalog, view: &Source) -> Option<&'a Arc<QueryDefinition>> {
    let id = view.query_id.as_deref().filter(|_| view.is_materialized_view())?;
    let successor = || {
        let mut views = catalog.sources().filter(|it| it.is_materialized_view());
        catalog.query(views.find(|it| it.topic == view.topic)?.query_id.as_deref()?)
    };
    catalog.query(id).or_else(successor).filter(|it| it.has_epochs())
}

/// Whether it is a table that standard SQL has created. Other producers do not mark their commits.
pub(super) fn is_table(catalog: &Catalog, source: &Source) -> bool {
    !source.is_materialized_view()
        && catalog.declaration(&source.name).is_some_and(|it| it.owns_topic)
}

/// Lists the ends of those topics that exist.
pub(super) async fn list(
    server: &Server,
    sources: &[Arc<Source>],
    isolation: Isolation,
) -> Result<Ends> {
    let (cluster, mut partitions, mut ends) = (&server.own.cluster, BTreeMap::new(), Ends::new());
    let names: Vec<_> = sources.iter().map(|it| Str::copy_from(&it.topic)).collect();
    if names.is_empty() {
        return Ok(ends);
    }
    let names = names.as_slice();
    let describe = || async move {
        let topics = cluster.metadata(Some(names)).await?.topics;
        for topic in &topics {
            if topic.error_code != ErrorCode::UnknownTopicOrPartition.code() {
                check(topic.error_code, None)?;
            }
        }
        Ok::<_, client_core::Error>(topics)
    };
    for topic in Box::pin(cluster.retrying(describe)).await? {
        let Some(name) = &topic.name else { continue };
        partitions.extend((0..topic.partitions.len() as i32).map(|at| ((name.clone(), at), 0_i64)));
    }
    if !partitions.is_empty() {
        let found = Box::pin(offsets(cluster, &partitions, (LATEST, isolation))).await?;
        for ((topic, _), end) in partitions.keys().zip(found) {
            ends.entry(topic.to_string()).or_default().push(end);
        }
    }
    Ok(ends)
}

/// As [`list`]. The topic must exist.
pub(super) async fn list_one(
    server: &Server,
    source: &Arc<Source>,
    isolation: Isolation,
) -> Result<Vec<i64>> {
    let mut ends = list(server, std::slice::from_ref(source), isolation).await?;
    let missing = || ApiError::statement(format!("Kafka topic does not exist: {}", source.topic));
    ends.remove(&source.topic).ok_or_else(missing)
}
