//! Decides what becomes of the topics that were created in a period. One with records always stays,
//! and keeps its settings.

use std::collections::BTreeSet;

use change_history::{Change, Target};
use client_core::Admin;
use wire::Str;

use crate::Plan;
use crate::accident::Accident;
use crate::current::Current;
use crate::retention::shortens;
use crate::spans::is_written;
use crate::step::Step;

/// The kinds of SQL objects whose `DROP` may delete their topic.
const SQL_WITH_TOPIC: [&str; 4] = ["table ", "stream ", "derived ", "materialized view "];

/// Takes the creations out of `accident`. An empty topic that has the name of a deleted one is deleted
/// first. Returns the other empty ones, which go last, so that a failure there keeps no data away.
pub(crate) async fn plan(
    admin: &Admin,
    accident: &mut Accident<'_>,
    current: &mut Current,
    plan: &mut Plan,
) -> Vec<Str> {
    let is_creation = |it: &Change| it.old.is_none() && it.new.is_some();
    let (creations, others) =
        std::mem::take(&mut accident.topics).into_iter().partition::<Vec<_>, _>(is_creation);
    accident.topics = others;
    let deleted = accident.topics.iter().filter(|it| it.new.is_none());
    let deleted =
        BTreeSet::from_iter(deleted.filter_map(|it| it.target.topic()).map(|it| &it.name));
    let mut unused = Vec::new();
    // The IDs of the new topics that stay. Those that were deleted again may be restored.
    let temporary = accident.topics.iter().filter(|it| it.old.is_none());
    let mut staying =
        BTreeSet::from_iter(temporary.filter_map(|it| it.target.topic()).map(|it| it.id.clone()));
    for change in &creations {
        let Target::Topic(topic) = &change.target else { continue };
        let Some(name) = current.topics.get(&topic.id).cloned() else { continue };
        if let Some(reason) = reason_to_stay(admin, &name).await {
            plan.notes.push(format!("topic {name} stays, because {reason}"));
            staying.insert(topic.id.clone());
        } else if deleted.contains(&name.to_string()) {
            current.topics.remove(&topic.id);
            delete(name, plan);
        } else {
            unused.push(name);
        }
    }
    for change in std::mem::take(&mut accident.values) {
        let Some(name) = sql_topic(&change).filter(|_| is_creation(&change)) else {
            accident.values.push(change);
            continue;
        };
        let reason = if deleted.contains(&name.to_string()) {
            Some("dropping it would delete the restored topic".to_owned())
        } else if current.id_of(&name).is_some() {
            reason_to_stay(admin, &name).await
        } else {
            None
        };
        if let Some(reason) = reason {
            plan.notes.push(format!("{} stays, because {reason}", change.target));
            staying.extend(current.id_of(&name).cloned());
        } else {
            accident.values.push(change);
        }
    }
    // A shorter retention is undone all the same, or it would remove the restored records again.
    accident.values.retain(|change| match &change.target {
        Target::TopicSetting { topic, .. } => {
            !staying.contains(&topic.id) || shortens(change, current)
        }
        _ => true,
    });
    unused
}

/// A new topic that cannot be read must not keep the deleted ones away.
async fn reason_to_stay(admin: &Admin, topic: &Str) -> Option<String> {
    match is_written(admin, topic).await {
        Ok(is_written) => is_written.then(|| "it has records".to_owned()),
        Err(error) => Some(format!("it may have records: {error}")),
    }
}

fn sql_topic(change: &Change) -> Option<Str> {
    let Target::Sql { name, topics } = &change.target else { return None };
    let has_topic = SQL_WITH_TOPIC.iter().any(|kind| name.starts_with(kind));
    topics.first().filter(|_| has_topic).map(|it| Str::copy_from(it))
}

pub(crate) fn delete(name: Str, plan: &mut Plan) {
    plan.add(format!("delete the empty topic {name}"), Step::DeleteEmptyTopic(name));
}
