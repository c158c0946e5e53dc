//! Branches a topic: a new topic that begins with its records, and shares its closed segments.
//!
//! Each replica of the parent stages a log for the branch. The topic is then created on the same
//! brokers, with a leader epoch above the parent's, and the brokers adopt what they have staged.

mod point;
mod probe;

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{
    Admin, BoxFuture, Cluster, ClusterSnapshot, NewTopic, Partitions, TopicSnapshot, check,
};
use futures_util::future::join_all;
use sorting::SharedSort as _;
use system_topics::origin::{self, TopicOrigin};
use wire::extension::INITIAL_LEADER_EPOCH;
use wire::extensions::{StageBranchRequest, StageBranchResponse};
use wire::offset_spec::EARLIEST;
use wire::{ErrorCode, Str};

use self::probe::Probe;
use crate::brokers::{self, RETRY_FOR, Retry, retrying};
use crate::copy_access::CopyAccess;
use crate::fetch::{Cursor, Event, Reader};
use crate::hold::Hold;
use crate::import::Importer;
use crate::metadata::TopicSettings;
use crate::repository::try_all;
use crate::topic_keys::ENCRYPTION_KEY;
use crate::{Error, Progress, gate, topics};

/// How long a replica gets to learn that the branch point is committed.
const STAGE_FOR: Duration = Duration::from_secs(3);
/// How much of a compacted topic is read to count its records.
const COUNTED_BYTES_MAX: usize = 64 << 20;

/// What a branch begins with, in one replica of each partition.
#[derive(Clone, Debug, Default)]
pub struct Branched {
    pub partitions: usize,
    /// Unless the topic is compacted, transaction markers count too.
    pub records: i64,
    pub shared_bytes: u64,
    pub copied_bytes: u64,
    /// Why the branch may differ from the parent as it was, or `records` may be too high, and which
    /// DENY ACLs it has got.
    pub warnings: Vec<String>,
}

struct Branch<'a> {
    cluster: &'a Cluster,
    parent: Str,
    name: Str,
    layout: TopicSnapshot,
    starts: Vec<i64>,
    ends: Vec<i64>,
    branched: Branched,
}

/// Creates `name` with the records of `parent`: all, or those that the brokers had appended by
/// `at_ms`. A parent whose start is only in tiered storage is copied.
pub fn branch<'a>(
    cluster: &'a Cluster,
    parent: &'a str,
    name: &'a str,
    at_ms: Option<i64>,
    progress: &'a Progress,
) -> BoxFuture<'a, Result<Branched, Error>> {
    Box::pin(async move {
        let (parent, name) = (Str::copy_from(parent), Str::copy_from(name));
        let mut layout = cluster.snapshot(Some(&[parent.clone(), name.clone()])).await?;
        if let Some(error) = layout.errors.remove(&parent) {
            return Err(Error::about(format!("topic {parent}"), error));
        }
        let name_error = layout.errors.remove(&name);
        let reason = match layout.topics.remove(&parent) {
            None => format!("topic {parent} does not exist"),
            Some(_) if topics::is_left_out(&parent) => format!("topic {parent} is internal"),
            Some(_) if layout.topics.contains_key(&name) || name == parent => {
                format!("topic {name} already exists")
            }
            Some(layout) => {
                let access = Box::pin(CopyAccess::read(cluster)).await?;
                // A name that the user may not see could be another topic's, which a DENY would close.
                if let Some(error) = name_error {
                    return Err(unusable(&name, error));
                }
                access.check(&parent, &name)?;
                let denied = Box::pin(access.deny(cluster, &parent, &name)).await?;
                let mut branch = Branch {
                    cluster,
                    parent,
                    name,
                    layout,
                    starts: Vec::new(),
                    ends: Vec::new(),
                    branched: Branched::default(),
                };
                let mut hold = Hold::new(cluster);
                let result = branch.create(&mut hold, at_ms, progress).await;
                hold.release().await;
                let mut branched = result?;
                branched.warnings.extend(denied);
                return Ok(branched);
            }
        };
        Err(Error::Rejected(reason))
    })
}

fn unusable(name: &str, error: client_core::Error) -> Error {
    let error = Error::about(format!("topic {name}"), error);
    if !error.has_code(ErrorCode::InvalidTopicException) {
        return error;
    }
    Error::Rejected(format!(
        "cannot branch to {name:?}: a topic name has up to 249 ASCII letters, digits, '.', '_' and '-'"
    ))
}

impl Branch<'_> {
    async fn create(
        &mut self,
        hold: &mut Hold,
        at_ms: Option<i64>,
        progress: &Progress,
    ) -> Result<Branched, Error> {
        let cluster = self.cluster;
        let settings = TopicSettings::of(cluster, std::slice::from_ref(&self.parent)).await?;
        let settings = settings.into_values().next().unwrap_or_default();
        if gate::mark_of(&settings).is_some() {
            return Err(Error::Rejected(format!("topic {} is being restored", self.parent)));
        }
        let is_compacted = settings.get("cleanup.policy").contains("compact");
        let mut retry = Retry::new(cluster.env(), RETRY_FOR);
        let (leader_epoch, staged) = loop {
            let staged = async {
                self.choose(hold, at_ms, is_compacted).await?;
                self.count(is_compacted).await?;
                self.stage().await
            };
            match staged.await {
                Ok(staged) => break staged,
                Err(error) => retry.after(error).await?,
            }
        };
        let mut own = settings.own(false);
        own.retain(|name, _| !system_topics::jobs::is_topic_setting(name));
        let mut closed = gate::closed(&own, 0);
        if staged.is_some() {
            closed.insert(INITIAL_LEADER_EPOCH.to_owned(), leader_epoch.to_string());
        }
        let (name, configs) = (self.name.clone(), gate::pairs(&closed));
        gate::create(
            cluster,
            NewTopic { name, assignment: self.assignment(), configs, ..NewTopic::default() },
            false,
        )
        .await?;
        let (hold, key) = (is_compacted.then_some(hold), settings.get(ENCRYPTION_KEY));
        let result = self.complete(staged, key, hold, progress).await;
        match result {
            Ok(_) => gate::configure(cluster, &[(self.name.clone(), own)]).await?,
            Err(_) => _ = Admin::new(cluster).delete_topics(std::slice::from_ref(&self.name)).await,
        }
        result
    }

    /// The parent's replicas, its leader first.
    fn assignment(&self) -> Vec<Vec<i32>> {
        let count =
            self.layout.partitions.iter().map(|it| it.replica_nodes.len()).min().unwrap_or(1);
        let replicas = self.layout.partitions.iter().map(|partition| {
            let mut replicas = partition.replica_nodes.clone();
            replicas.shared_sort_by_key(|id| {
                (*id != partition.leader_id, !partition.isr_nodes.contains(id))
            });
            replicas.truncate(count);
            replicas
        });
        replicas.collect()
    }

    /// Chooses the branch points.
    async fn choose(
        &mut self,
        hold: &mut Hold,
        at_ms: Option<i64>,
        is_compacted: bool,
    ) -> Result<(), Error> {
        self.branched = Branched::default();
        let (cluster, parent) = (self.cluster, &self.parent);
        let (mut layout, ends) = match at_ms {
            None => Box::pin(hold.cut_topic(parent)).await?,
            Some(at_ms) => {
                hold.begin().await?;
                let layout = brokers::snapshot(cluster, Some(std::slice::from_ref(parent))).await?;
                let (ends, warnings) =
                    point::ends_at(cluster, &layout, at_ms, is_compacted).await?;
                self.branched.warnings = warnings;
                (layout, ends)
            }
        };
        let same = layout.topics.remove(parent).filter(|now| now.id == self.layout.id);
        self.layout = same.ok_or_else(|| Error::Rejected(format!("topic {parent} was deleted")))?;
        let starts: Partitions<i64> =
            brokers::offsets(cluster, ends.keys().cloned().collect(), EARLIEST).await?;
        self.starts = starts.into_values().collect();
        self.ends =
            ends.into_values().zip(&self.starts).map(|(end, start)| end.max(*start)).collect();
        Ok(())
    }

    async fn count(&mut self, is_compacted: bool) -> Result<(), Error> {
        let (cluster, topic, layout) = (self.cluster, &self.parent, &self.layout);
        let mut budget = if is_compacted { COUNTED_BYTES_MAX } else { 0 };
        for (index, (start, end)) in self.starts.iter().zip(&self.ends).enumerate() {
            let probe = Probe { cluster, topic, layout, index };
            self.branched.records += probe.count(*start..*end, &mut budget).await?;
        }
        if is_compacted && budget == 0 {
            let text = format!("{topic} is compacted, so the number of records is an upper bound");
            self.branched.warnings.push(text);
        }
        Ok(())
    }

    /// Returns the first leader epoch, and what the leaders have staged unless one lacks records
    /// locally.
    async fn stage(&self) -> Result<(i32, Option<Vec<StageBranchResponse>>), Error> {
        let cluster = self.cluster;
        // It also tells this branch from an abandoned one of the same name.
        let highest = self.layout.partitions.iter().map(|it| it.leader_epoch).max().unwrap_or(0);
        let leader_epoch = highest.saturating_add(10 + cluster.env().random().below(1_000) as i32);
        let mut calls = Vec::new();
        for (index, replicas) in self.assignment().into_iter().enumerate() {
            let in_sync = &self.layout.partitions[index].isr_nodes;
            let replicas = replicas.into_iter().filter(|id| in_sync.contains(id));
            let stages: Vec<_> =
                replicas.map(|id| self.stage_at(id, index, leader_epoch)).collect();
            calls.push(join_all(stages));
        }
        let mut staged = Vec::new();
        // A follower that has not staged its log fetches it.
        for of_replicas in join_all(calls).await {
            match of_replicas.into_iter().next() {
                Some(Err(error)) if error.has_code(ErrorCode::OffsetOutOfRange) => {
                    return Ok((leader_epoch, None));
                }
                Some(of_leader) => staged.push(of_leader?),
                None => {
                    return Err(Error::Interrupted(format!(
                        "a partition of {} is offline",
                        self.parent
                    )));
                }
            }
        }
        Ok((leader_epoch, Some(staged)))
    }

    async fn stage_at(
        &self,
        broker: i32,
        index: usize,
        leader_epoch: i32,
    ) -> Result<StageBranchResponse, Error> {
        let request = StageBranchRequest {
            parent: self.parent.clone(),
            parent_id: self.layout.id,
            partition: index as i32,
            end_offset: self.ends[index],
            branch: self.name.clone(),
            leader_epoch,
            ..StageBranchRequest::default()
        };
        let mut retry = Retry::new(self.cluster.env(), STAGE_FOR);
        loop {
            let response = brokers::call(self.cluster, broker, &request).await?;
            let checked = check(response.error_code, response.error_message.as_deref());
            match checked.map_err(|error| {
                Error::about(
                    format!("cannot branch {}-{index} as {}", self.parent, self.name),
                    error,
                )
            }) {
                Ok(()) => return Ok(response),
                Err(error) if error.has_code(ErrorCode::OffsetNotAvailable) => {
                    retry.after(error).await?
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Checks or copies the records, and ends the parent's producers in them.
    async fn complete(
        &self,
        staged: Option<Vec<StageBranchResponse>>,
        parent_key: &str,
        hold: Option<&mut Hold>,
        progress: &Progress,
    ) -> Result<Branched, Error> {
        let names = std::slice::from_ref(&self.name);
        let layout =
            retrying(self.cluster.env(), &|| Box::pin(brokers::snapshot_with(self.cluster, names)))
                .await?;
        self.store_origin(&layout).await?;
        // The controller may have given it a key that the parent's segments do not have.
        let settings =
            retrying(self.cluster.env(), &|| Box::pin(TopicSettings::of(self.cluster, names)))
                .await?;
        let staged =
            staged.filter(|_| settings.values().all(|it| it.get(ENCRYPTION_KEY) == parent_key));
        let mut branched = Branched { partitions: self.ends.len(), ..self.branched.clone() };
        let ends = match &staged {
            Some(staged) => {
                branched.shared_bytes = staged.iter().map(|it| it.linked_bytes as u64).sum();
                branched.copied_bytes = staged.iter().map(|it| it.copied_bytes as u64).sum();
                if let Some(hold) = hold {
                    hold.confirm(
                        &self
                            .layout
                            .partitions
                            .iter()
                            .flat_map(|it| it.isr_nodes.clone())
                            .collect(),
                    )
                    .await?;
                }
                staged.iter().map(|it| it.log_end_offset).collect()
            }
            None => {
                let ends = self.copy(&layout, hold, progress).await?;
                branched.copied_bytes = progress.bytes();
                ends
            }
        };
        let mut partitions: Vec<BoxFuture<'_, Result<(), Error>>> = Vec::new();
        for (index, (start, end)) in (0..).zip(self.starts.iter().copied().zip(ends)) {
            let layout = &layout;
            partitions.push(Box::pin(async move {
                let mut importer = Importer::open(self.cluster, layout, &self.name, index).await?;
                if importer.end < end && start < end {
                    return Err(Error::Rejected(format!(
                        "the leader of {}-{index} has changed meanwhile; try again",
                        self.name
                    )));
                }
                importer.finish(start, end.max(start)).await
            }));
        }
        try_all(partitions).await.map(|()| branched)
    }

    /// Records the parent, so that an erasure of its records names this branch.
    async fn store_origin(&self, layout: &ClusterSnapshot) -> Result<(), Error> {
        let Some(topic) = layout.topics.get(&self.name) else { return Ok(()) };
        let origin = &TopicOrigin {
            event: origin::Event::Branch,
            topic_id: topic.id.to_string(),
            continues: self.layout.id.to_string(),
            ..TopicOrigin::default()
        };
        let admin = &Admin::new(self.cluster);
        let stored = retrying(self.cluster.env(), &|| {
            Box::pin(async move { Ok(admin.set_topic_origin(&self.name, origin).await?) })
        })
        .await;
        match stored {
            // The controller of the last release knows no origin of a branch.
            Err(error) if error.has_code(ErrorCode::InvalidRequest) => Ok(()),
            stored => stored.map(drop),
        }
    }

    /// Copies the records through the client, and returns the end offsets.
    async fn copy(
        &self,
        layout: &ClusterSnapshot,
        mut hold: Option<&mut Hold>,
        progress: &Progress,
    ) -> Result<Vec<i64>, Error> {
        let (mut cursors, mut importers) = (BTreeMap::new(), Vec::new());
        for (index, (offset, end)) in
            self.starts.iter().copied().zip(self.ends.iter().copied()).enumerate()
        {
            let (topic, topic_id) = (self.parent.clone(), self.layout.id);
            cursors.insert(
                index,
                Cursor { topic, topic_id, index: index as i32, offset, end, last_epoch: None },
            );
            importers.push(Importer::open(self.cluster, layout, &self.name, index as i32).await?);
        }
        progress.begin(cursors.values().map(|it| (it.end - it.offset) as u64).sum());
        let mut reader = Reader::new(self.cluster, cursors);
        loop {
            let events = reader.next().await?;
            if let Some(hold) = hold.as_mut().filter(|hold| hold.is_due() || events.is_empty()) {
                hold.confirm(&reader.sources).await?;
            }
            if events.is_empty() {
                return Ok(importers.iter().map(|importer| importer.end).collect());
            }
            for (index, event) in events {
                let run = match event {
                    Event::Batches(run) => run,
                    Event::Finished => continue,
                    Event::StartsAt(_) => {
                        return Err(Error::Rejected(format!(
                            "retention has deleted records of {} meanwhile; try again",
                            self.parent
                        )));
                    }
                };
                let mut batches = Vec::with_capacity(run.bytes.len());
                (records::batches(&run.bytes)
                    .try_for_each(|batch| batch?.write_in_current_format(&mut batches)))
                .map_err(|error| {
                    Error::Rejected(format!("{}-{index} is corrupt: {error}", self.parent))
                })?;
                progress.add(
                    (run.end - importers[index].end.max(self.starts[index])) as u64,
                    run.bytes.len() as u64,
                );
                importers[index].append(batches.into()).await?;
            }
        }
    }
}
