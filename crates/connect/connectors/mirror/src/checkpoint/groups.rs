//! Reads the offsets of a task's groups, makes checkpoints of them, and commits those on the target.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::{
    Admin, Cluster, ErrorCode, GroupOffset, Partitions, Replay, StateTopic, Str, TopicPartition,
};
use connector::{Error, SettingError, Settings, SourceRecord};
use env::Env;

use super::translation::Syncs;
use crate::background::{Results, Timer};
use crate::flow::{self, Filter, Share, Side, failure};
use crate::formats::{Checkpoint, OffsetSync};
use crate::policy::Policy;
use crate::settings::{
    CHECKPOINTS_FACTOR, EMIT_CHECKPOINTS, GROUPS, GROUPS_EXCLUDE, REFRESH_GROUPS, SYNC_GROUPS,
    TOPICS, TOPICS_EXCLUDE,
};

pub(super) struct Groups {
    env: Env,
    source: Admin,
    target: Admin,
    policy: Policy,
    topic_filter: Filter,
    group_filter: Filter,
    share: Share,
    syncs_topic: (StateTopic, Replay),
    checkpoints_topic: StateTopic,
    checkpoints_factor: i16,
    /// For the list of groups, checkpoints and commits.
    timers: [Timer; 3],
    groups: Vec<Str>,
    /// By the partition's name on the source.
    syncs: BTreeMap<TopicPartition, Syncs>,
    /// The last ones, by group and the partition's name on the target.
    checkpoints: BTreeMap<Str, Partitions<Checkpoint>>,
}

impl Groups {
    pub(super) fn new(env: &Env, settings: &Settings) -> Result<Self, SettingError> {
        let cluster = |side: Side, kind| Ok(Cluster::new(env, side.client(settings, kind)?));
        let (policy, side) = (Policy::new(settings)?, Side::of_offset_syncs(settings)?);
        let name = policy.offset_syncs_topic(side == Side::Source).into();
        let syncs = StateTopic::new(&cluster(side, "consumer")?, name);
        let (replay, target) = (syncs.replay(), cluster(Side::Target, "admin")?);
        Ok(Groups {
            env: env.clone(),
            source: Admin::new(&cluster(Side::Source, "admin")?),
            target: Admin::new(&target),
            topic_filter: Filter::new(settings, &TOPICS, &TOPICS_EXCLUDE)?,
            group_filter: Filter::new(settings, &GROUPS, &GROUPS_EXCLUDE)?,
            share: Share::of(settings, "task.assigned.groups")?,
            syncs_topic: (syncs, replay),
            checkpoints_topic: StateTopic::new(&target, policy.checkpoints_topic().into()),
            checkpoints_factor: flow::factor(settings, &CHECKPOINTS_FACTOR)?,
            timers: [
                Timer::at_least_once(env, Timer::interval(settings, &REFRESH_GROUPS)?),
                Timer::every(env, Timer::interval(settings, &EMIT_CHECKPOINTS)?),
                Timer::every(env, Timer::interval(settings, &SYNC_GROUPS)?),
            ],
            policy,
            groups: Vec::new(),
            syncs: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
        })
    }

    /// Reads the earlier checkpoints, so that a restart moves no group backwards.
    pub(super) async fn load(&mut self) -> Result<(), Error> {
        let topic = &self.checkpoints_topic;
        flow::ensure_internal(topic, (self.checkpoints_factor, &CHECKPOINTS_FACTOR)).await?;
        let (share, checkpoints) = (&self.share, &mut self.checkpoints);
        read(topic, &mut topic.replay(), |key, value| {
            let checkpoint = Checkpoint::decode(key, value)?;
            if share.has(&checkpoint.group, None) {
                let of_group = checkpoints.entry(checkpoint.group.clone()).or_default();
                of_group.insert(checkpoint.partition.clone(), checkpoint);
            }
            Some(())
        })
        .await
    }

    pub(super) async fn run(mut self, results: Results<Vec<SourceRecord>>) {
        loop {
            Timer::wait(&self.env, &self.timers).await;
            for timer in 0..self.timers.len() {
                if !self.timers[timer].is_due(&self.env) {
                    continue;
                }
                let result = match timer {
                    0 => self.refresh().await.map(|()| Vec::new()),
                    1 => self.make_checkpoints().await,
                    _ => self.commit().await.map(|()| Vec::new()),
                };
                self.timers[timer].finished(&self.env, result.is_ok());
                if results.send(result).await.is_err() {
                    return;
                }
            }
        }
    }

    async fn refresh(&mut self) -> Result<(), Error> {
        let listed = self.source.list_groups(&[], &[]).await;
        let mut groups = Vec::new();
        for group in listed.map_err(|error| failure("list the source's groups", &error))? {
            if matches!(group.protocol_type.as_str(), "" | "consumer" | "streams")
                && self.share.has(&group.group_id, None)
                && self.group_filter.accepts(&group.group_id)?
            {
                groups.push(group.group_id.detach());
            }
        }
        self.groups = groups;
        Ok(())
    }

    async fn make_checkpoints(&mut self) -> Result<Vec<SourceRecord>, Error> {
        let ((topic, replay), syncs) = (&mut self.syncs_topic, &mut self.syncs);
        read(topic, replay, |key, value| {
            let (partition, sync) = OffsetSync::decode(key, value)?;
            syncs.entry(partition).or_default().add(sync);
            Some(())
        })
        .await?;
        let (topic, mut records) = (Arc::from(self.checkpoints_topic.name().as_str()), Vec::new());
        for group in &self.groups {
            let offsets = match self.source.group_offsets(group, None).await {
                Ok(offsets) => offsets,
                Err(error) => {
                    tracing::warn!("cannot read the offsets of group {group}: {error}");
                    continue;
                }
            };
            for (key, GroupOffset { offset: upstream, metadata, .. }) in offsets {
                let downstream = self.syncs.get(&key).and_then(|syncs| syncs.translate(upstream));
                let (Some(downstream), true) = (downstream, self.topic_filter.accepts(&key.0)?)
                else {
                    continue;
                };
                let partition = (Str::from(self.policy.remote_name(&key.0)), key.1);
                let last = self.checkpoints.entry(group.clone()).or_default();
                // A checkpoint goes back only if the group did.
                if last.get(&partition).is_none_or(|Checkpoint { offsets: last, .. }| {
                    downstream > last.downstream || upstream < last.upstream
                }) {
                    let (group, metadata) = (group.clone(), metadata.detach());
                    let offsets = OffsetSync { upstream, downstream };
                    let checkpoint =
                        Checkpoint { group, partition: partition.clone(), offsets, metadata };
                    records.push(checkpoint.record(&topic, self.env.clock().wall_ms()));
                    last.insert(partition, checkpoint);
                }
            }
        }
        Ok(records)
    }

    /// Moves the groups on the target forwards. The coordinator rejects that while they have members.
    async fn commit(&self) -> Result<(), Error> {
        for group in &self.groups {
            let Some(checkpoints) = self.checkpoints.get(group) else { continue };
            let committed = async {
                let current = self.target.group_offsets(group, None).await?;
                let ahead = checkpoints.iter().filter(|(key, checkpoint)| {
                    current.get(key).is_none_or(|it| it.offset < checkpoint.offsets.downstream)
                });
                let offset = |it: &Checkpoint| GroupOffset {
                    metadata: it.metadata.clone(),
                    ..GroupOffset::new(it.offsets.downstream)
                };
                let offsets: Partitions<_> =
                    ahead.map(|(key, it)| (key.clone(), offset(it))).collect();
                if offsets.is_empty() {
                    Ok(())
                } else {
                    self.target.alter_group_offsets(group, &offsets).await
                }
            };
            match committed.await {
                Ok(())
                | Err(client_core::Error::Refused { code: ErrorCode::UnknownMemberId, .. }) => {}
                Err(error @ client_core::Error::Refused { .. }) => {
                    tracing::warn!("cannot commit the offsets of group {group}: {error}");
                }
                Err(error) => return Err(failure("commit offsets on the target", &error)),
            }
        }
        Ok(())
    }
}

/// Gives the new records of an internal topic to `apply`, which returns `None` for an invalid one.
async fn read(
    topic: &StateTopic,
    replay: &mut Replay,
    mut apply: impl FnMut(&[u8], &[u8]) -> Option<()>,
) -> Result<(), Error> {
    let name = topic.name();
    let failed = |error| failure(format!("read topic {name}"), &error);
    let end = topic.end_offsets(vec![0], false).await.map_err(failed)?.remove(&0).unwrap_or(0);
    while let Some(records) = replay.next(end).await.map_err(failed)? {
        for record in records {
            if let (Some(key), Some(value)) = (&record.key, &record.value)
                && apply(key, value).is_none()
            {
                tracing::warn!(
                    "the record at offset {} of topic {name} is not MirrorMaker's; its connectors \
                     need ByteArrayConverter",
                    record.offset
                );
            }
        }
    }
    Ok(())
}
