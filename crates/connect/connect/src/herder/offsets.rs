//! Offsets of connectors, read and changed by people.

use std::collections::BTreeMap;
use std::time::Duration;

use checkpoint::{Checkpoint, is_checkpoint};
use client_core::{Admin, Cluster, CommittedOffsets, GroupOffset, TopicPartition};
use connector::{JsonObject, Plugin, Settings, SourceOffsets};
use env::Wait;
use serde_json::{Value, json};
use system_topics::jobs::SINK_GROUP_PREFIX;
use wire::offset_spec::EARLIEST;
use wire::{ErrorCode, Str, Uuid};

use super::views::{OffsetView, OffsetsView};
use super::{Herder, SinkOffsetChanges, SourceOffsetChanges};
use crate::Properties;
use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::store::Target;

const TOPIC: &str = "kafka_topic";
const PARTITION: &str = "kafka_partition";
const OFFSET: &str = "kafka_offset";

/// How long a deletion waits for the sink's tasks to leave their group.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// After that, the wait goes on in the background. A worker that has crashed leaves with its session.
const LATE_RELEASE_TIMEOUT: Duration = Duration::from_secs(600);

impl Herder {
    pub(crate) async fn offsets(&self, name: &str) -> Result<OffsetsView, ApiError> {
        let settings = self.existing(name)?;
        let offsets = match self.plugin(&settings) {
            Some(Plugin::Sink(_)) => {
                let (admin, group) = self.sink_group(name, &settings)?;
                let mut committed = admin.group_offsets(&group, None).await?;
                committed.retain(|_, it| !is_start(it));
                let view = |((topic, partition), offset): ((Str, i32), GroupOffset)| {
                    let partition = json!({TOPIC: topic.as_str(), PARTITION: partition});
                    view(partition, json!({OFFSET: offset.offset}))
                };
                committed.into_iter().filter_map(view).collect()
            }
            _ => {
                let offsets = self.worker().offsets().read(name).await?;
                let view = |(partition, offset): (&JsonObject, &JsonObject)| OffsetView {
                    partition: partition.clone(),
                    offset: offset
                        .clone()
                        .into_iter()
                        .filter(|(key, _)| key != SourceOffsets::ORIGIN)
                        .collect(),
                };
                offsets.iter().map(view).collect()
            }
        };
        Ok(OffsetsView { offsets })
    }

    /// Changes offsets of a stopped connector; without changes, removes all. Returns what to say.
    pub(crate) async fn alter_offsets(
        &self,
        name: &str,
        changes: Option<SourceOffsetChanges>,
    ) -> Result<String, ApiError> {
        let settings = self.existing(name)?;
        let state = self.worker().configs().state();
        let target = state.connector(name).map(|(_, connector)| connector.target);
        if target != Some(Target::Stopped) {
            return Err(ApiError::bad(format!(
                "Connectors must be in the STOPPED state before their offsets can be modified. \
                 This can be done for the specified connector by issuing a 'PUT' request to the \
                 '/connectors/{name}/stop' endpoint"
            )));
        }
        let done = if changes.is_some() { "altered" } else { "reset" };
        match self.plugin(&settings) {
            Some(Plugin::Sink(_)) => {
                let (admin, group) = self.sink_group(name, &settings)?;
                match changes {
                    None => {
                        delete_group(&admin, &group).await?;
                        self.forget_reused_offsets(name).await?;
                    }
                    Some(changes) => {
                        alter_group(&admin, &group, sink_changes(&changes)?).await?;
                    }
                }
            }
            _ => {
                // Only a source that has written in transactions has the count of its tasks.
                if state.connector(name).is_some_and(|(_, it)| it.fencing.is_some()) {
                    // A task that has not heard of the stop would go on from other offsets.
                    self.have_fenced(name).await?;
                    self.worker().offsets().catch_up().await?;
                }
                let changes = match changes {
                    Some(changes) => changes,
                    None => {
                        let known = self.worker().offsets().read(name).await?;
                        known.iter().map(|(partition, _)| (partition.clone(), None)).collect()
                    }
                };
                self.worker().offsets().write(name, changes).await?;
                self.forget_record(name).await?;
            }
        }
        self.adopt_offsets(name).await?;
        Ok(format!("The offsets for this connector have been {done} successfully"))
    }

    /// Ends retention's wait for a connector that was just deleted, if it was a sink.
    pub(super) async fn release_checkpoints(&self, name: &str, settings: &Properties) {
        if !matches!(self.plugin(settings), Some(Plugin::Sink(_))) {
            return;
        }
        let release = self.release_within(name, settings, RELEASE_TIMEOUT);
        if matches!(tokio::time::timeout(RELEASE_TIMEOUT, release).await, Ok(Ok(()))) {
            return;
        }
        let herder = self.clone();
        let name = name.to_owned();
        let settings = settings.clone();
        drop(self.worker().env().spawn("release checkpoints", async move {
            if let Err(error) = herder.release_within(&name, &settings, LATE_RELEASE_TIMEOUT).await
            {
                tracing::warn!(
                    "retention still waits for the deleted connector {name}, until its consumer \
                     group is deleted: {error}"
                );
            }
        }));
    }

    async fn release_within(
        &self,
        name: &str,
        settings: &Properties,
        timeout: Duration,
    ) -> Result<(), ApiError> {
        let (admin, group) = self.sink_group(name, settings)?;
        let attempt = || async {
            // The checkpoints belong to a new connector of the same name by now.
            if self.existing(name).is_ok() {
                return Ok(Some(()));
            }
            release(&admin, &group).await
        };
        let reason = "the tasks of a deleted sink to leave its consumer group";
        let wait = Wait { reason, timeout, interval: timeout / 30 };
        let env = self.worker().env();
        let released = env.poll_until(wait, client_core::Error::may_pass, attempt).await;
        released.map_err(|error| ApiError::internal(error.to_string()))
    }

    /// Deletes the offsets that a new sink with these settings would start from.
    pub(crate) async fn delete_sink_group(
        &self,
        name: &str,
        settings: &Properties,
    ) -> Result<(), ApiError> {
        let (admin, group) = self.sink_group(name, settings)?;
        match admin.delete_group(&group).await {
            Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => Ok(()),
            // A first sink does not need the permission to delete its group.
            Err(
                error @ client_core::Error::Refused {
                    code: ErrorCode::GroupAuthorizationFailed,
                    ..
                },
            ) => {
                let is_new = admin.group_offsets(&group, None).await?.is_empty();
                if is_new { Ok(()) } else { Err(error.into()) }
            }
            other => Ok(other?),
        }
    }

    /// The group of a sink's consumers, and a client that may ask for it.
    pub(super) fn sink_group(
        &self,
        name: &str,
        settings: &Properties,
    ) -> Result<(Admin, Str), ApiError> {
        let wrong = |error: connector::SettingError| ApiError::bad(error.to_string());
        let resolved: Settings =
            self.worker().providers().resolve(settings, None).map_err(wrong)?;
        let client = ClientSettings {
            worker: self.worker().settings(),
            connector: Some(&resolved),
            purpose: Purpose::Administrate,
        };
        let config = client.cluster(&format!("connector-adminclient-{name}")).map_err(wrong)?;
        let consume = ClientSettings { purpose: Purpose::Consume, ..client };
        let group =
            consume.consumer(&format!("{SINK_GROUP_PREFIX}{name}")).map_err(wrong)?.group_id;
        let cluster = Cluster::new(self.worker().env(), config);
        Ok((Admin::new(&cluster), group.unwrap_or_default()))
    }
}

fn view(partition: Value, offset: Value) -> Option<OffsetView> {
    match (partition, offset) {
        (Value::Object(partition), Value::Object(offset)) => Some(OffsetView { partition, offset }),
        _ => None,
    }
}

fn sink_changes(changes: &SourceOffsetChanges) -> Result<SinkOffsetChanges, ApiError> {
    let number = |value: Option<&Value>| match value {
        Some(Value::String(text)) => text.trim().parse().ok(),
        Some(value) => value.as_i64(),
        None => None,
    };
    changes
        .iter()
        .map(|(partition, offset)| {
            let wrong = || {
                ApiError::bad(format!(
                    "The partition for a sink connector offset has the keys '{TOPIC}' and \
                     '{PARTITION}', the offset is null or has the key '{OFFSET}', a number from 0 on"
                ))
            };
            let topic = partition.get(TOPIC).and_then(Value::as_str).ok_or_else(wrong)?;
            let index = number(partition.get(PARTITION)).ok_or_else(wrong)?;
            let index = i32::try_from(index).map_err(|_| wrong())?;
            let offset = match offset {
                None => None,
                Some(offset) => {
                    Some(number(offset.get(OFFSET)).filter(|n| *n >= 0).ok_or_else(wrong)?)
                }
            };
            Ok(((topic.to_owned(), index), offset))
        })
        .collect()
}

/// Removes all offsets of a group; one that does not exist has none.
async fn delete_group(admin: &Admin, group: &Str) -> Result<(), ApiError> {
    match admin.delete_group(group).await {
        Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => Ok(()),
        other => Ok(other?),
    }
}

async fn alter_group(
    admin: &Admin,
    group: &Str,
    changes: SinkOffsetChanges,
) -> Result<(), ApiError> {
    let mut set = BTreeMap::new();
    let mut removed = Vec::new();
    for ((topic, partition), offset) in changes {
        let at = (Str::copy_from(&topic), partition);
        match offset {
            None => removed.push(at),
            Some(offset) => _ = set.insert(at, offset),
        }
    }
    if !set.is_empty() {
        // A commit for an unknown partition is retried until it times out.
        let mut names: Vec<Str> = set.keys().map(|(topic, _)| topic.clone()).collect();
        names.dedup();
        let mut altered = Vec::new();
        for topic in admin.cluster().metadata(Some(&names)).await?.topics {
            if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                return Err(ApiError::bad(format!(
                    "topic {} does not exist",
                    topic.name.unwrap_or_default()
                )));
            }
            let own = set.iter().filter(|((name, _), _)| Some(name) == topic.name.as_ref());
            altered.extend(own.map(|(at, offset)| (at.clone(), topic.topic_id, *offset)));
        }
        let offsets = for_altered(admin, group, altered).await?;
        admin.alter_group_offsets(group, &offsets).await?;
    }
    if !removed.is_empty() {
        for (_, result) in admin.delete_group_offsets(group, &removed).await? {
            result?;
        }
    }
    Ok(())
}

/// Whether the offset only says where the sink began. Kafka Connect has none then.
fn is_start(committed: &GroupOffset) -> bool {
    Checkpoint::parse(&committed.metadata, committed.offset).is_some_and(|it| it.is_start)
}

/// The checkpoints for offsets that a person has set, given the IDs of their topics. An offset below
/// the log start means that start, or the sink would fail there. This also moves the starts of the
/// other partitions, which the person does not see.
async fn for_altered(
    admin: &Admin,
    group: &Str,
    altered: Vec<(TopicPartition, Uuid, i64)>,
) -> Result<CommittedOffsets, client_core::Error> {
    let mut checkpoints = BTreeMap::new();
    for (at, committed) in admin.group_offsets(group, None).await? {
        let checkpoint = Checkpoint::parse(&committed.metadata, committed.offset);
        checkpoints.extend(checkpoint.filter(|it| it.is_start).map(|it| (at, it)));
    }
    checkpoints.extend(altered.into_iter().map(|(at, id, next)| (at, Checkpoint::at(id, next))));
    let partitions = checkpoints.keys().cloned().collect();
    for (at, start) in admin.offsets(partitions, EARLIEST, false).await? {
        // A partition that is offline keeps the offset as it was given.
        if let (Some(checkpoint), Ok(start)) = (checkpoints.get_mut(&at), start) {
            checkpoint.position.next = checkpoint.position.next.max(start);
        }
    }
    let offset = |it: Checkpoint| GroupOffset {
        metadata: it.to_string().into(),
        ..GroupOffset::new(it.position.next)
    };
    Ok(checkpoints.into_iter().map(|(at, it)| (at, offset(it))).collect())
}

/// Leaves plain offsets in the group of a deleted sink, so that retention no longer waits for it.
/// Returns `None` while a task is still in the group.
async fn release(admin: &Admin, group: &Str) -> Result<Option<()>, client_core::Error> {
    let mut plain = CommittedOffsets::new();
    let mut starts = Vec::new();
    for (at, committed) in admin.group_offsets(group, None).await? {
        if is_start(&committed) {
            starts.push(at.clone());
        }
        if is_checkpoint(&committed.metadata) {
            plain.insert(at, GroupOffset::new(committed.offset));
        }
    }
    if plain.is_empty() {
        return Ok(Some(()));
    }
    match admin.alter_group_offsets(group, &plain).await {
        Err(client_core::Error::Refused { code: ErrorCode::UnknownMemberId, .. }) => {
            return Ok(None);
        }
        result => result?,
    }
    // This needs a further permission, without which the offsets stay, as any others do.
    if !starts.is_empty()
        && let Err(error) = admin.delete_group_offsets(group, &starts).await
    {
        tracing::debug!("group {group} keeps the offsets at which its sink began: {error}");
    }
    Ok(Some(()))
}
