//! Carries out the plan of a restore.

use bytes::Bytes;
use client_core::{Admin, BoxFuture, ClusterSnapshot, NewTopic};
use futures_util::{StreamExt as _, stream};
use records::EndTxnMarker;
use wire::Str;
use wire::offset_spec::LATEST;

use super::time::marker_of;
use super::{Plan, TargetState, TopicPlan};
use crate::brokers::{self, retrying};
use crate::import::Importer;
use crate::manifest::Chunk;
use crate::metadata::{Stage, TopicSettings};
use crate::repository::{damaged, pack_key, try_all};
use crate::{Error, Progress, gate, groups, metadata, topics};

const ATTEMPTS: usize = 4;
/// Chunks of one partition that are downloaded while another is appended.
const READ_AHEAD: usize = 3;
/// Small chunks are appended together.
const REQUEST_BYTES: usize = 1 << 20;

impl Plan {
    /// Restores, and returns warnings. After an error, a new plan with the same options resumes it.
    pub fn execute<'a>(
        &'a mut self,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let mut attempts = 1;
            loop {
                match self.attempt(progress).await {
                    Err(error) if error.is_transient() && attempts < ATTEMPTS => attempts += 1,
                    result => return result,
                }
                let states = retrying(self.cluster.env(), &|| Box::pin(self.inspect())).await?;
                self.topics.iter_mut().zip(states).for_each(|(topic, state)| topic.state = state);
            }
        })
    }

    /// # Errors
    /// A topic is in the way.
    pub fn check(&self) -> Result<(), Error> {
        let conflict = self.topics.iter().find_map(|topic| match topic.state {
            TargetState::Conflict(reason) => Some((topic, reason)),
            _ => None,
        });
        let Some((TopicPlan { name, source, .. }, reason)) = conflict else { return Ok(()) };
        Err(Error::Rejected(format!(
            "cannot restore topic {name}, because {reason}: delete it, leave it out with --exclude, or \
             choose another name with --topic {source}=NAME"
        )))
    }

    async fn attempt(&self, progress: &Progress) -> Result<Vec<String>, Error> {
        self.check()?;
        let (cluster, mut warnings) = (&self.cluster, Vec::new());
        let names = if self.is_whole {
            retrying(cluster.env(), &|| Box::pin(topics::names(cluster))).await?
        } else {
            // A restore of single topics needs no permission to describe the brokers.
            topics::names(cluster).await.unwrap_or_default()
        };
        // Access rules come before the records that they protect.
        if self.is_whole {
            // Without their tenants, users would be users of the whole cluster.
            warnings = metadata::restore(cluster, &self.manifest.contents).await?;
            let existing = metadata::users(cluster).await?;
            metadata::restore_credentials(cluster, &self.credentials, &existing).await?;
        }
        // Connectors and queries start once their topics appear, so those come last.
        let pending = self.topics.iter().filter(|topic| topic.state != TargetState::Restored);
        let (services, data): (Vec<_>, Vec<_>) = pending.partition(|it| {
            let row = names.classify(&it.name, self.source(it).is_compacted, it.ends.len());
            row.is_some_and(|row| row.defines_jobs)
        });
        for topic in data.iter().filter(|topic| self.is_whole && self.source(topic).is_secret) {
            warnings.push(format!(
                "topic {} was backed up as a secret, but no service of this cluster uses that name; \
                 new backups store it unencrypted unless a setting or --secret-topic names it",
                topic.name
            ));
        }
        progress.begin(data.iter().chain(&services).map(|topic| topic.bytes).sum());
        self.close_gates(&data).await?;
        self.fill(&data, progress).await?;
        warnings.append(&mut self.commit_offsets(&data, self.is_whole).await?);
        self.close_gates(&services).await?;
        // If an interrupted restore has opened the other topics, their consumers may run already.
        let is_strict = self.is_whole && !data.is_empty();
        warnings.append(&mut self.commit_offsets(&services, is_strict).await?);
        warnings.append(&mut self.restore_configs(Stage::AfterOffsets).await?);
        self.open_gates(&data).await?;
        self.fill(&services, progress).await?;
        self.open_gates(&services).await?;
        warnings.append(&mut self.restore_configs(Stage::Last).await?);
        Ok(warnings)
    }

    async fn restore_configs(&self, stage: Stage) -> Result<Vec<String>, Error> {
        if self.is_whole {
            metadata::restore_configs(&self.cluster, &self.manifest.contents, stage).await
        } else {
            Ok(Vec::new())
        }
    }

    async fn close_gates(&self, topics: &[&TopicPlan]) -> Result<(), Error> {
        let mut creations: Vec<BoxFuture<'_, Result<(), Error>>> = Vec::new();
        for topic in topics {
            let closed = gate::closed(&topic.settings, topic.mark);
            match topic.state {
                TargetState::Missing => creations.push(Box::pin(gate::create(
                    &self.cluster,
                    NewTopic {
                        name: topic.name.clone(),
                        partitions: Some(topic.ends.len() as i32),
                        replication_factor: Some(topic.replication_factor),
                        assignment: Vec::new(),
                        configs: gate::pairs(&closed),
                    },
                ))),
                TargetState::Empty(partitions) => self.take_over(topic, partitions, closed).await?,
                _ => {}
            }
        }
        try_all(creations).await.map_err(|error| {
            if error.has_code(wire::ErrorCode::TopicAlreadyExists) {
                // A client or a service has just created it, and it may still be empty.
                Error::Interrupted(error.to_string())
            } else {
                error
            }
        })
    }

    /// Closes the gate of a topic that exists and was empty.
    async fn take_over(
        &self,
        topic: &TopicPlan,
        partitions: usize,
        closed: gate::Settings,
    ) -> Result<(), Error> {
        let (cluster, name) = (&self.cluster, &topic.name);
        if partitions < topic.ends.len() {
            Admin::new(cluster).create_partitions(name, topic.ends.len() as i32, None).await?;
        }
        let before = TopicSettings::of(cluster, std::slice::from_ref(name)).await?;
        gate::configure(cluster, &[(name.clone(), closed)]).await?;
        let all: Vec<_> = (0..topic.ends.len() as i32).map(|index| (name.clone(), index)).collect();
        let ends =
            retrying(cluster.env(), &|| Box::pin(brokers::offsets(cluster, all.clone(), LATEST)))
                .await?;
        if topics::is_appendable(name) || ends.values().all(|end| *end == 0) {
            return Ok(());
        }
        let before: Vec<_> =
            before.into_iter().map(|(name, settings)| (name, settings.own(false))).collect();
        gate::configure(cluster, &before).await?;
        Err(Error::Rejected(format!(
            "a producer has written to topic {name} meanwhile; stop it first"
        )))
    }

    async fn open_gates(&self, topics: &[&TopicPlan]) -> Result<(), Error> {
        let topics: Vec<_> =
            topics.iter().map(|it| (it.name.clone(), it.settings.clone())).collect();
        gate::configure(&self.cluster, &topics).await
    }

    /// For single topics in a cluster that is in use, a group that cannot be changed is a warning.
    async fn commit_offsets(
        &self,
        topics: &[&TopicPlan],
        is_strict: bool,
    ) -> Result<Vec<String>, Error> {
        let names: std::collections::BTreeSet<&str> =
            topics.iter().map(|topic| &*topic.name).collect();
        let mut warnings = Vec::new();
        for group in &self.groups {
            let mut group = group.clone();
            group.offsets.retain(|offset| names.contains(&*offset.topic));
            if group.offsets.is_empty() {
                continue;
            }
            match retrying(self.cluster.env(), &|| Box::pin(groups::restore(&self.cluster, &group)))
                .await
            {
                Err(Error::Rejected(reason)) if !is_strict => warnings.push(reason),
                Err(Error::Rejected(reason)) => {
                    return Err(Error::Rejected(format!("{reason}; stop them first")));
                }
                result => result?,
            }
        }
        Ok(warnings)
    }

    async fn fill(&self, topics: &[&TopicPlan], progress: &Progress) -> Result<(), Error> {
        let names: Vec<Str> = topics.iter().map(|topic| topic.name.clone()).collect();
        let layout = retrying(self.cluster.env(), &|| {
            Box::pin(brokers::snapshot_with(&self.cluster, &names))
        })
        .await?;
        let mut partitions: Vec<BoxFuture<'_, Result<(), Error>>> = Vec::new();
        for topic in topics {
            for index in 0..topic.ends.len() {
                partitions.push(Box::pin(self.fill_partition(&layout, topic, index, progress)));
            }
        }
        try_all(partitions).await
    }

    async fn fill_partition(
        &self,
        layout: &ClusterSnapshot,
        topic: &TopicPlan,
        index: usize,
        progress: &Progress,
    ) -> Result<(), Error> {
        let (source, end) = (self.source(topic), topic.ends[index]);
        let partition = &source.partitions[index];
        let mut importer = Importer::open(&self.cluster, layout, &topic.name, index as i32).await?;
        // Such a topic gets all records again after an interruption, which a replay does not mind.
        let shift = if topics::is_appendable(&topic.name) { importer.end } else { 0 };
        let count = partition.chunks.partition_point(|chunk| chunk.end < end) + 1;
        let mut reads: Vec<BoxFuture<'_, Result<(&Chunk, Bytes), Error>>> = Vec::new();
        for chunk in partition.chunks.iter().take(count) {
            if chunk.end.min(end) + shift <= importer.end {
                progress.add(chunk.size.into(), 0)
            } else {
                reads.push(Box::pin(async move { Ok((chunk, self.read(source, chunk).await?)) }))
            }
        }
        let (mut reads, mut request) = (read_ahead(reads), Vec::new());
        while let Some(read) = reads.next().await {
            let (chunk, batches) = read?;
            self.prepare(&batches, (end, shift), &mut request)
                .map_err(|error| damaged(&self.store, &pack_key(chunk.pack), &error.to_string()))?;
            if request.len() >= REQUEST_BYTES {
                importer.append(std::mem::take(&mut request).into()).await?;
            }
            progress.add(chunk.size.into(), chunk.size.into());
        }
        importer.append(request.into()).await?;
        match shift {
            0 => importer.finish(partition.start.min(end), end).await,
            // The service that wrote the first records must keep its sequence numbers.
            _ => Ok(()),
        }
    }

    /// Appends to `out` the batches below `end`, as they are to be imported.
    fn prepare(
        &self,
        batches: &[u8],
        (end, shift): (i64, i64),
        out: &mut Vec<u8>,
    ) -> Result<(), records::Error> {
        for batch in records::batches(batches) {
            let batch = batch?;
            if batch.next_offset() > end {
                break;
            }
            let (position, producer) = (out.len(), (batch.producer_id(), batch.producer_epoch()));
            match self.aborted.contains(&producer).then(|| marker_of(&batch)).flatten() {
                Some(marker) => {
                    let abort = EndTxnMarker { committed: false, ..marker };
                    out.extend_from_slice(&abort.batch(
                        producer.0,
                        producer.1,
                        batch.max_timestamp(),
                    ));
                    out[position..][..8].copy_from_slice(&batch.base_offset().to_be_bytes());
                }
                None => batch.write_in_current_format(out)?,
            }
            if let Some(offset) = out[position..].first_chunk_mut::<8>() {
                *offset = i64::from_be_bytes(*offset).saturating_add(shift).to_be_bytes();
            }
        }
        Ok(())
    }
}

fn read_ahead<'a, T: Send + 'a>(reads: Vec<BoxFuture<'a, T>>) -> stream::BoxStream<'a, T> {
    stream::iter(reads).buffered(READ_AHEAD).boxed()
}
