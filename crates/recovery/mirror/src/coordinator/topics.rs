//! Creates mirror topics and their partitions, and copies their settings. It deletes none.

use std::collections::BTreeMap;

use client_core::{Admin, Cluster, ClusterSnapshot, NewTopic, TopicSnapshot};
use futures_util::future::join_all;
use wire::offset_spec::LATEST;
use wire::{Str, Uuid};

use super::Notes;
use crate::Error;
use crate::error::During as _;
use crate::gate::{self, GATE, Settings};
use crate::layout;
use crate::state::{Key, Topic, id_text};
use crate::supervisor::Context;

const CONCURRENCY: usize = 32;

fn known(context: &Context) -> BTreeMap<String, Topic> {
    context.store.with(&context.name, |state| state.topics.clone())
}

/// Makes a mirror of every source topic that the link wants.
pub(super) async fn create(
    context: &Context,
    source: &Cluster,
    remote: &ClusterSnapshot,
) -> Result<Notes, Error> {
    let (known, filter) = (known(context), context.link.options.topics.compile()?);
    let (local, mut notes) = (layout::local(&context.local, None).await?, Notes::default());
    let (mut new, mut changes) = (Vec::new(), Vec::new());
    for (name, theirs) in &remote.topics {
        let ours = local.topics.get(name);
        let mirror = known
            .get(name.as_str())
            .filter(|it| ours.is_some_and(|ours| id_text(ours.id) == it.local_id));
        if let (Some(mirror), Some(ours)) = (mirror, ours) {
            match follow(context, name, mirror, (ours, theirs)).await {
                Ok(topic) => changes.extend(
                    (topic != *mirror).then(|| Key::Topic(name).put(&context.name, &topic)),
                ),
                Err(error) => notes.problems.push(error.to_string()),
            }
        } else if !system_topics::is_mirrored(name) || !filter.accepts(name)? {
            changes
                .extend(known.get(name.as_str()).map(|_| Key::Topic(name).remove(&context.name)));
        } else if context.host.topics_in_use.iter().any(|topic| **name == **topic) {
            notes.not_copied.push(format!(
                "topic {name}: this cluster's Connect workers use a topic of that name"
            ));
        } else {
            new.push(name.clone());
        }
    }
    for name in known.keys().filter(|name| !remote.topics.contains_key(name.as_str())) {
        if local.topics.contains_key(name.as_str()) {
            notes.not_copied.push(format!(
                "topic {name} is gone from the source, or may not be described; its mirror stays"
            ))
        } else {
            changes.push(Key::Topic(name).remove(&context.name))
        }
    }
    let (settings, local) = (&Settings::of(source, &new).await?, &local);
    for some in new.chunks(CONCURRENCY) {
        let added = some.iter().map(|name| async move {
            let settings = settings.get(name).cloned().unwrap_or_else(|| Ok(Settings::default()));
            let settings = settings.during(format!("read the settings of topic {name}"))?;
            add(context, name, (local, &remote.topics[name]), &settings).await
        });
        for (name, added) in some.iter().zip(join_all(added).await) {
            match added {
                Ok(topic) => changes.push(Key::Topic(name).put(&context.name, &topic)),
                Err(error) => notes.problems.push(error.to_string()),
            }
        }
    }
    context.store.write(changes).await?;
    Ok(notes)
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
            "topic {name} was re-created on the source; delete the mirror topic to copy it anew"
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
        let created = Admin::new(&context.local).create_partitions(name, theirs, None).await;
        created.during(format!("add partitions to topic {name}"))?;
    }
    Ok(())
}

async fn add(
    context: &Context,
    name: &Str,
    (local, theirs): (&ClusterSnapshot, &TopicSnapshot),
    settings: &Settings,
) -> Result<Topic, Error> {
    let (mut configs, _) = settings.for_mirror();
    let (local_id, since_ms) = match local.topics.get(name) {
        Some(ours) => (ours.id, adopt(context, name, (ours, theirs), &configs).await?),
        None => {
            let replicas = theirs.partitions.first().map_or(1, |it| it.replica_nodes.len());
            let factor = i16::try_from(replicas.clamp(1, local.brokers.len().max(1))).ok();
            configs.push((Str::from_static(GATE), Str::copy_from(&context.name)));
            let spec = NewTopic {
                name: name.clone(),
                partitions: Some(theirs.count()),
                replication_factor: context.link.options.replication_factor.or(factor),
                configs,
                ..NewTopic::default()
            };
            let created = Admin::new(&context.local).create_topics(vec![spec]).await;
            let created = created.and_then(|mut it| it.pop().map_or(Ok(Uuid::ZERO), |(_, id)| id));
            (created.during(format!("create topic {name}"))?, context.now_ms())
        }
    };
    tracing::info!("mirror link {}: topic {name} is mirrored", context.name);
    Ok(Topic {
        source_id: id_text(theirs.id),
        local_id: id_text(local_id),
        partitions: theirs.count(),
        tombstone_retention_ms: settings.tombstone_retention_ms(),
        since_ms,
        added_ms: context.now_ms(),
        ends: None,
        aborted: Vec::new(),
        stable: Vec::new(),
    })
}

/// Takes over a topic that is empty, that the link has created, or that it was told to continue.
/// Returns since when it is known to have missed nothing. Copiers find out if its records differ.
async fn adopt(
    context: &Context,
    name: &Str,
    (ours, theirs): (&TopicSnapshot, &TopicSnapshot),
    configs: &[(Str, Str)],
) -> Result<i64, Error> {
    let settings = Settings::of(&context.local, std::slice::from_ref(name)).await?.remove(name);
    let settings = settings
        .unwrap_or_else(|| Ok(Settings::default()))
        .during(format!("read the settings of {name}"))?;
    let ends =
        layout::offsets_of(&context.local, (name.clone(), ours.count()), (LATEST, false)).await?;
    let is_empty = ends.iter().all(|end| *end == 0);
    let continued_ms = context.link.continued.get(name.as_str()).copied();
    match settings.get(GATE) {
        link if link == context.name => {}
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
    changes.push((
        Str::from_static(GATE),
        client_core::ConfigChange::Set(Str::copy_from(&context.name)),
    ));
    gate::alter(&context.local, name, changes).await?;
    Ok(if is_empty { context.now_ms() } else { continued_ms.unwrap_or(0) })
}

pub(super) async fn copy_settings(
    context: &Context,
    source: &Cluster,
    remote: &ClusterSnapshot,
) -> Result<Notes, Error> {
    let mut known = known(context);
    known.retain(|name, it| {
        remote.topics.get(name.as_str()).is_some_and(|theirs| id_text(theirs.id) == it.source_id)
    });
    let names: Vec<Str> = known.keys().map(|name| Str::copy_from(name)).collect();
    let (theirs, mut ours) =
        (Settings::of(source, &names).await?, Settings::of(&context.local, &names).await?);
    let (mut notes, mut changes) = (Notes::default(), Vec::new());
    for (name, theirs) in theirs {
        // The topic may have been deleted, or be too new for the broker that answered.
        let (Some(Ok(ours)), Some(topic)) = (ours.remove(&name), known.get(name.as_str())) else {
            continue;
        };
        let copied = async {
            let theirs = theirs.during(format!("read the settings of topic {name}"))?;
            if ours.get(GATE) != context.name {
                return Err(Error::Rejected(format!(
                    "topic {name} is not mirrored any more, because its {GATE} was changed"
                )));
            }
            let (wanted, rejected) = theirs.for_mirror();
            let altered = ours.changes_to(&wanted);
            if !altered.is_empty() {
                gate::alter(&context.local, &name, altered).await?;
            }
            Ok((theirs.tombstone_retention_ms(), rejected))
        };
        match copied.await {
            Ok((tombstone_retention_ms, rejected)) => {
                notes
                    .not_copied
                    .extend(rejected.iter().map(|it| format!("the setting {it} of topic {name}")));
                let now = Topic { tombstone_retention_ms, ..topic.clone() };
                changes.extend((now != *topic).then(|| Key::Topic(&name).put(&context.name, &now)));
            }
            Err(error) => notes.problems.push(error.to_string()),
        }
    }
    context.store.write(changes).await?;
    Ok(notes)
}
