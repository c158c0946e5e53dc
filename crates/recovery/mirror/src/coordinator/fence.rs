//! Makes topics of the source read-only: with the gate in Ottla, and with a DENY ACL in Apache Kafka.
//!
//! Each fence is recorded before it is set, so that a cancelled promotion lifts them all.

use client_core::{Cluster, ClusterSnapshot};
use sorting::SharedSort as _;
use wire::{ErrorCode, Str};

use crate::Error;
use crate::access::{self, Item, Value};
use crate::error::During as _;
use crate::gate::{self, GATE, Settings};
use crate::state::{Key, id_text};
use crate::supervisor::Context;

pub(super) async fn record(context: &Context, topics: &[Str]) -> Result<(), Error> {
    let changes = context.store.with(&context.name, |state| {
        let new = topics.iter().filter(|topic| !state.fences.contains_key(topic.as_str()));
        new.map(|topic| Key::Fence(topic).put(&context.name, &false)).collect()
    });
    context.store.write(changes).await
}

/// Sets the fences that are only recorded, and returns whether there were any.
pub(super) async fn set(
    context: &Context,
    source: &Cluster,
    remote: &ClusterSnapshot,
) -> Result<bool, Error> {
    let due: Vec<(Str, bool)> = context.store.with(&context.name, |state| {
        let exists = |name: &str| {
            remote
                .topics
                .get(name)
                .zip(state.topics.get(name))
                .is_some_and(|(theirs, ours)| id_text(theirs.id) == ours.source_id)
        };
        let due = state.fences.iter().filter(|(_, is_set)| !**is_set);
        due.map(|(name, _)| (Str::copy_from(name), exists(name))).collect()
    });
    let is_ottla = !due.is_empty() && access::is_ottla(source).await?;
    for (topic, exists) in &due {
        if *exists {
            set_one(source, topic, &context.name, is_ottla)
                .await
                .map_err(|error| Error::Rejected(format!("the source is not fenced: {error}")))?;
        }
        context.store.write(vec![Key::Fence(topic).put(&context.name, &true)]).await?;
    }
    Ok(!due.is_empty())
}

async fn set_one(source: &Cluster, topic: &Str, link: &str, is_ottla: bool) -> Result<(), Error> {
    if !is_ottla {
        // With allow.everyone.if.no.acl.found, a topic's first ACL shuts out its readers, and the link.
        if !access::has_acl(source, topic).await.during("read the source's ACLs")? {
            return Err(Error::Rejected(format!(
                "topic {topic} has no ACL, so a DENY could also stop its readers; grant them and the link's user Read first"
            )));
        }
        let created =
            access::write(source, &Item::fence(topic), None, Some(&Value::default())).await;
        return match created.during(format!("deny writes to topic {topic} with an ACL")) {
            // Apache Kafka's message is a dump of the request.
            Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {
                Err(Error::Rejected("the link's user needs Alter on that cluster".to_owned()))
            }
            created => created,
        };
    }
    // A topic that is itself a mirror is read-only already.
    if Settings::of_one(source, topic).await?.get(GATE).is_empty() {
        gate::set(source, topic, Some(&gate::fenced(link))).await?;
    }
    Ok(())
}

/// Lifts the fences of the topics that have not left the link. Services are the last to get theirs back.
pub(super) async fn lift(
    context: &Context,
    source: &Cluster,
    remote: &ClusterSnapshot,
) -> Result<(), Error> {
    let due = context.store.with(&context.name, |state| {
        let due = state
            .fences
            .iter()
            .filter(|(name, _)| state.topics.get(*name).is_none_or(|it| !it.has_left()));
        let mut due: Vec<(Str, bool)> =
            due.map(|(name, is_set)| (Str::copy_from(name), *is_set)).collect();
        due.shared_sort_by_key(|(name, _)| state.services.start_rank(name));
        due
    });
    let is_ottla = !due.is_empty() && access::is_ottla(source).await?;
    for (topic, is_set) in due {
        if !is_ottla || remote.topics.contains_key(&topic) {
            match lift_one(source, &topic, &context.name, is_ottla).await {
                // The same error has kept the fence from being set.
                Err(error)
                    if !is_set
                        && matches!(
                            error.code(),
                            Some(
                                ErrorCode::SecurityDisabled | ErrorCode::ClusterAuthorizationFailed
                            )
                        ) => {}
                result => result?,
            }
        }
        context.store.write(vec![Key::Fence(&topic).remove(&context.name)]).await?;
    }
    Ok(())
}

async fn lift_one(source: &Cluster, topic: &Str, link: &str, is_ottla: bool) -> Result<(), Error> {
    if !is_ottla {
        let deleted = access::write(source, &Item::fence(topic), None, None).await;
        return deleted.during(format!("allow writes to topic {topic} in the source again"));
    }
    let settings = Settings::of_one(source, topic).await?;
    if settings.get(GATE) == gate::fenced(link) {
        gate::set(source, topic, None).await?;
    }
    Ok(())
}
