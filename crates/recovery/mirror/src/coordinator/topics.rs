//! Creates mirror topics and their partitions. It deletes none.

use std::collections::BTreeSet;

use client_core::{Admin, Cluster, ClusterSnapshot, NewTopic, TopicSnapshot, check};
use futures_util::future::join_all;
use system_topics::Mirror;
use wire::extension::tag::MIRROR_LINK;
use wire::messages::CreatePartitionsRequest;
use wire::messages::create_partitions_request::CreatePartitionsTopic;
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use super::view::Views;
use super::{Notes, standby};
use crate::Error;
use crate::error::During as _;
use crate::gate::{self, GATE, Settings};
use crate::layout;
use crate::old_records::OldRecords;
use crate::state::{Change, Key, Topic, id_text};
use crate::supervisor::Context;

const CONCURRENCY: usize = 32;
const TIMEOUT_MS: i32 = 10_000;

#[derive(Default)]
pub(super) struct Topics {
    /// The topics that have changed in either cluster or in the link's records, or could not be followed.
    pub(super) changed: BTreeSet<Str>,
    /// The mirrors that the source does not list.
    gone: BTreeSet<Str>,
}

/// What a round has to do for the changed topics.
#[derive(Default)]
struct Plan {
    new: Vec<Str>,
    changes: Vec<Change>,
    /// The topics to try again.
    pending: BTreeSet<Str>,
    notes: Notes,
}

impl Plan {
    fn fail(&mut self, name: &Str, error: &Error) {
        self.notes.problems.push(error.to_string());
        self.pending.insert(name.clone());
    }
}

impl Topics {
    /// Follows the mirror topics. With `may_add`, makes a mirror of every source topic that the link wants.
    pub(super) async fn create(
        &mut self,
        context: &Context,
        views: &Views,
        may_add: bool,
    ) -> Result<Notes, Error> {
        let mut plan = self.plan(context, views, may_add).await?;
        let snapshots = (views.local.snapshot(), views.source.snapshot());
        let new = std::mem::take(&mut plan.new);
        for some in new.chunks(CONCURRENCY) {
            let settings = &Settings::of(views.source.describer(), some).await?;
            let added = some.iter().map(|name| async move {
                let found = settings.get(name).cloned().unwrap_or_else(|| Ok(Settings::default()));
                let settings = found.during(format!("read the settings of topic {name}"))?;
                add(context, &views.source.cluster, name, snapshots, &settings).await
            });
            for (name, added) in some.iter().zip(join_all(added).await) {
                match added {
                    Ok(topic) => plan.changes.push(Key::Topic(name).put(&context.name, &topic)),
                    Err(error) if is_created_already(context, name, &error) => {
                        plan.pending.insert(name.clone());
                    }
                    Err(error) => plan.fail(name, &error),
                }
            }
            // The copiers begin with these while the others are created.
            context.store.write(std::mem::take(&mut plan.changes)).await?;
        }
        context.store.write(plan.changes).await?;
        self.changed = plan.pending;
        plan.notes.list(self.gone.iter().map(|name| {
            format!(
                "topic {name} is gone from the source, or may not be described; its mirror stays"
            )
        }));
        Ok(plan.notes)
    }

    async fn plan(
        &mut self,
        context: &Context,
        views: &Views,
        may_add: bool,
    ) -> Result<Plan, Error> {
        let Context { name: link, store, .. } = context;
        let (options, mut plan) = (&context.link.options, Plan::default());
        let filter = options.topics.compile()?;
        for name in &self.changed {
            self.gone.remove(name);
            let known = store.with(link, |state| state.topics.get(name.as_str()).cloned());
            let ours = views.local.snapshot().topics.get(name);
            let removal = known.as_ref().map(|_| Key::Topic(name).remove(link));
            match (views.source.snapshot().topics.get(name), ours, known) {
                (None, None, _) => plan.changes.extend(removal),
                (_, _, Some(known)) if known.has_left() => {}
                (None, Some(_), known) => self.gone.extend(known.map(|_| name.clone())),
                (Some(theirs), Some(ours), Some(mirror)) if id_text(ours.id) == mirror.local_id => {
                    match follow(context, name, &mirror, (ours, theirs)).await {
                        Ok(topic) if topic == mirror => {}
                        Ok(topic) => plan.changes.push(Key::Topic(name).put(link, &topic)),
                        Err(error) => plan.fail(name, &error),
                    }
                }
                _ if !may_add => {
                    plan.changes.extend(removal);
                    plan.pending.insert(name.clone());
                }
                _ if store.with(link, |it| it.services.selects(options, &filter, name))? => {
                    plan.new.push(name.clone());
                }
                _ => plan.changes.extend(removal),
            }
        }
        Ok(plan)
    }
}

/// A busy broker lists a new mirror only some rounds after its creation. If it never does, the sample
/// of the offsets reports that.
fn is_created_already(context: &Context, name: &Str, error: &Error) -> bool {
    error.code() == Some(ErrorCode::TopicAlreadyExists)
        && context.store.with(&context.name, |state| state.topics.contains_key(name.as_str()))
}

/// Keeps a mirror's partitions in step with its source.
async fn follow(
    context: &Context,
    name: &Str,
    mirror: &Topic,
    (ours, theirs): (&TopicSnapshot, &TopicSnapshot),
) -> Result<Topic, Error> {
    let source_id = id_text(theirs.id);
    // Topics get their IDs when a source is upgraded to 2.8.
    if (source_id != mirror.source_id && !mirror.source_id.is_empty())
        || theirs.count() < mirror.partitions
    {
        return Err(Error::Rejected(format!(
            "topic {name} was re-created on the source; the mirror may have the only copy of its \
             records, so save those, then delete it to copy the new topic"
        )));
    }
    match_partitions(context, name, (ours.count(), theirs.count())).await?;
    Ok(Topic { source_id, partitions: theirs.count(), ..mirror.clone() })
}

async fn match_partitions(
    context: &Context,
    name: &Str,
    (ours, theirs): (i32, i32),
) -> Result<(), Error> {
    if ours > theirs {
        return Err(Error::Rejected(format!(
            "topic {name} has {ours} partitions here and {theirs} in the source; delete it here to have it copied"
        )));
    }
    if ours < theirs {
        let topic = CreatePartitionsTopic {
            name: name.clone(),
            count: theirs,
            assignments: None,
            ..Default::default()
        };
        let mut request = CreatePartitionsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        request.unknown_tagged_fields.push(MIRROR_LINK, bytes::Bytes::new());
        let step = format!("add partitions to topic {name}");
        for result in context.local.call(&request).await.during(&step)?.results {
            check(result.error_code, result.error_message.as_deref()).during(&step)?;
        }
    }
    Ok(())
}

async fn add(
    context: &Context,
    source: &Cluster,
    name: &Str,
    (local, remote): (&ClusterSnapshot, &ClusterSnapshot),
    settings: &Settings,
) -> Result<Topic, Error> {
    let ((mut configs, _), theirs) = (settings.for_mirror(), &remote.topics[name]);
    gate::mark_inherited(source, name, &mut configs).await?;
    let (local_id, since_ms) = match local.topics.get(name) {
        Some(ours) => (ours.id, adopt(context, name, (ours, theirs), &configs).await?),
        None => {
            let replicas = theirs.partitions.first().map_or(1, |it| it.replica_nodes.len());
            // A topic with a replica on every broker is limited by its cluster, and may grow with it.
            let was_limited = replicas >= remote.brokers.len();
            let wanted = if was_limited { replicas.max(layout::USUAL_REPLICAS) } else { replicas };
            let given = context.link.options.replication_factor;
            let factor = layout::replication_factor(&context.local, wanted).await?;
            let grows = given.is_none() && usize::from(factor.unsigned_abs()) < wanted;
            configs.push((Str::from_static(GATE), Str::copy_from(&context.name)));
            let spec = NewTopic {
                name: name.clone(),
                partitions: Some(theirs.count()),
                replication_factor: given.or(Some(factor)),
                configs,
                ..NewTopic::default()
            };
            let mut tiered = spec.clone();
            tiered.configs.extend(settings.tiering());
            let admin = Admin::new(&context.local);
            let created = match admin.create_copy(tiered, grows).await {
                // This cluster may have no tiered storage, which the status then says.
                Err(client_core::Error::Refused { code: ErrorCode::InvalidConfig, .. }) => {
                    admin.create_copy(spec, grows).await
                }
                created => created,
            };
            let id = created.during(format!("create topic {name}"))?;
            if given.is_none() && usize::from(factor.unsigned_abs()) < replicas {
                tracing::warn!(
                    "mirror link {}: the number of brokers lowers the replication factor of {name} \
                     from {replicas} to {factor}",
                    context.name
                );
            }
            (id, None)
        }
    };
    tracing::info!("mirror link {}: topic {name} is mirrored", context.name);
    let added_ms = context.now_ms();
    Ok(Topic {
        source_id: id_text(theirs.id),
        local_id: id_text(local_id),
        partitions: theirs.count(),
        tombstone_retention_ms: settings.tombstone_retention_ms(),
        since_ms: since_ms.unwrap_or(added_ms),
        added_ms,
        retention: settings.retention(),
        source_origin: settings.get(system_topics::origin::KEY).to_owned(),
        has_own_retention: context.link.own_retention.contains(name.as_str()),
        ..Topic::default()
    })
}

/// Takes over a topic that is empty, that the link has created, or that it was told to continue.
/// If it has records, returns since when it has missed nothing. Copiers find out if they differ.
async fn adopt(
    context: &Context,
    name: &Str,
    (ours, theirs): (&TopicSnapshot, &TopicSnapshot),
    configs: &[(Str, Str)],
) -> Result<Option<i64>, Error> {
    let settings = Settings::of_one(&context.local, name).await?;
    let ends =
        layout::offsets_of(&context.local, (name.clone(), ours.count()), (LATEST, false)).await?;
    let mut is_empty = ends.iter().all(|end| *end == 0);
    let continued_ms = context.link.continued.get(name.as_str()).copied();
    // A tenant's registry writes tombstones at its first request.
    let registry = system_topics::find(name).filter(|row| row.mirror == Mirror::Merge);
    let is_stopping = settings.get(GATE) == gate::stopping(&context.name);
    if let Some(row) = registry
        && !is_empty
        && (settings.get(GATE).is_empty() || is_stopping)
        && !standby::has_entries(&context.local, (name, ours.count()), row).await?
    {
        standby::empty(context, name, ours.count()).await?;
        is_empty = true;
    }
    match settings.get(GATE) {
        link if link == context.name => {}
        _ if is_stopping && (is_empty || continued_ms.is_some()) => {}
        "" if is_empty || continued_ms.is_some() => {}
        "" => {
            return Err(Error::Rejected(format!(
                "topic {name} has records in this cluster already; delete it here, or exclude it from the link"
            )));
        }
        link => {
            return Err(Error::Rejected(format!("topic {name} belongs to the mirror link {link}")));
        }
    }
    match_partitions(context, name, (ours.count(), theirs.count())).await?;
    let mut changes = settings.changes_to(configs);
    if context.link.own_retention.contains(name.as_str()) {
        changes.retain(|(name, _)| !gate::RETENTION.contains(&name.as_str()));
    }
    changes.push((
        Str::from_static(GATE),
        client_core::ConfigChange::Set(Str::copy_from(&context.name)),
    ));
    gate::alter(&context.local, name, changes).await?;
    Ok((!is_empty).then(|| continued_ms.unwrap_or(0)))
}

/// Copies a topic anew if it may have missed tombstones, or lacks restored records. One that has never
/// caught up stays stopped, since the next copy would end the same way.
pub(super) async fn repair(context: &Context, remote: &ClusterSnapshot) -> Result<Notes, Error> {
    let Context { name: link, store, local, .. } = context;
    let due = store.with(link, |state| {
        let is_due = |(name, topic): &(&String, &Topic)| {
            let findings = (0..topic.partitions).filter_map(|index| state.finding(name, index));
            let stops: Vec<_> = findings.filter(|it| it.is_stopped).collect();
            !stops.is_empty()
                && stops.iter().all(|it| it.needs_new_copy)
                && !topic.has_left()
                && !topic.has_own_retention
                && state.synced_ms(name) != topic.added_ms
                && remote
                    .topics
                    .get(name.as_str())
                    .is_some_and(|it| id_text(it.id) == topic.source_id)
        };
        let stops = state.findings.iter().filter(|(_, it)| it.needs_new_copy);
        let names = BTreeSet::from_iter(stops.filter_map(|(key, _)| Some(key.split_once('/')?.0)));
        let mut topics = names.into_iter().filter_map(|name| state.topics.get_key_value(name));
        topics.find(is_due).map(|(name, topic)| (Str::copy_from(name), topic.clone()))
    });
    if let Some((name, topic)) = due {
        tracing::warn!("mirror link {link}: topic {name} is copied anew");
        standby::empty(context, &name, topic.partitions).await?;
        gate::set(local, &name, Some(link)).await?;
        let (now_ms, partitions) = (context.now_ms(), 0..topic.partitions);
        let missing = OldRecords::new();
        let emptied = Topic { since_ms: now_ms, added_ms: now_ms, missing, ..topic };
        let mut changes = vec![Key::Topic(&name).put(link, &emptied)];
        changes
            .extend(partitions.map(|index| Key::Finding(&format!("{name}/{index}")).remove(link)));
        store.write(changes).await?;
    }
    Ok(Notes::default())
}
