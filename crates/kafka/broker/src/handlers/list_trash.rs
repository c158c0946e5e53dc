//! The command that lists deleted topics, with this broker's copies of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::controller::TRASH_PARTITIONS_MAX;
use metadata::{Topic, TrashState, TrashedTopic};
use requests::{Operation, Resource};
use wire::extensions::list_trash_response::TrashEntry;
use wire::extensions::{ListTrashRequest, ListTrashResponse};
use wire::{Str, Uuid};

use crate::commands::Refused;
use crate::request::Request;

/// The most topics whose sizes one request checks.
const CHECKED_MAX: usize = 10_000;

pub(crate) async fn handle(
    request: &Request,
    message: ListTrashRequest,
) -> Result<ListTrashResponse, Refused> {
    let is_supported = request.image.broker_without_trash().is_none();
    let retention_ms = request.broker.config().log_manager.trash_retention_ms;
    let mut list = ListTrashResponse {
        retention_ms: if is_supported { retention_ms } else { 0 },
        ..ListTrashResponse::default()
    };
    if message.topics.is_empty() {
        list.entries = entries(request);
    } else {
        // A client tells a trash that is turned off from one that a broker lacks.
        if !is_supported && retention_ms > 0 {
            list.retention_ms = -1;
        }
        let topics = described(request, message.topics);
        add_forecast(request, &topics, &mut list);
        list = check_space(request, topics, list).await;
    }
    Ok(list)
}

fn entries(request: &Request) -> Vec<TrashEntry> {
    let mut entries = BTreeMap::<Uuid, TrashEntry>::new();
    let trash = &request.image.trash;
    entries.extend(trash.iter().filter_map(|it| Some((it.id, entry(request, it)?))));
    for copy in request.broker.replicas.trashed_logs() {
        if let Some(entry) = entries.get_mut(&copy.topic_id)
            && let Some(topic) = trash.get(copy.topic_id)
            && let Some(partition) = topic.partitions.get(copy.partition as usize)
        {
            entry.size += copy.bytes() as i64;
            if partition.candidates().contains(&request.broker.node_id) {
                entry.copies.push(copy.partition);
            }
        }
    }
    entries.into_values().collect()
}

/// `None` if the client may not know of the topic.
fn entry(request: &Request, topic: &TrashedTopic) -> Option<TrashEntry> {
    let name = request.local_name(&topic.name).filter(|_| may_describe(request, &topic.name))?;
    let deleted_by = match request.access.tenant() {
        None => topic.deleted_by.clone(),
        Some(tenant) if tenant.name != topic.tenant => return None,
        Some(tenant) => {
            let user = topic.deleted_by.strip_prefix("User:").and_then(|it| tenant.local_user(it));
            user.map(|it| Str::from(format!("User:{it}"))).unwrap_or_default()
        }
    };
    Some(TrashEntry {
        topic_id: topic.id,
        name: Str::copy_from(name),
        deleted_ms: topic.deleted_ms,
        deleted_by,
        partitions: topic.partitions.len() as i32,
        is_restoring: topic.state == TrashState::Restoring,
        is_held: topic.is_held,
        ..TrashEntry::default()
    })
}

/// The topics that exist and that the client may describe, each with the client's name for it.
fn described(request: &Request, names: Vec<Str>) -> Vec<(Str, Arc<Topic>)> {
    let mut topics = Vec::new();
    for name in names.into_iter().take(CHECKED_MAX) {
        let stored = request.access.tenant().map_or_else(|| name.clone(), |it| it.stored(&name));
        if let Some(topic) = request.image.topics.by_name(&stored)
            && may_describe(request, &stored)
        {
            topics.push((name, Arc::clone(topic)));
        }
    }
    topics
}

/// Adds what the controller's bounds would make final.
fn add_forecast(request: &Request, topics: &[(Str, Arc<Topic>)], list: &mut ListTrashResponse) {
    let ids: Vec<Uuid> = topics.iter().map(|it| it.1.id).collect();
    let by = Str::from(request.principal.to_string());
    let forecast = request.image.forecast_trash(&ids, &by, request.broker.env.clock().wall_ms());
    let unkept = topics.iter().filter(|it| forecast.unkept.binary_search(&it.1.id).is_ok());
    list.too_many = unkept.map(|it| it.0.clone()).collect();
    let displaced = forecast.displaced.iter().filter_map(|id| request.image.trash.get(*id));
    list.displaced = displaced.filter_map(|it| Some(entry(request, it)?.name)).collect();
    // A tenant learns nothing of the others, not even a number.
    let is_tenant = request.access.tenant().is_some();
    let count = if is_tenant { list.displaced.len() } else { forecast.displaced.len() };
    list.displaced_count = count as i32;
}

/// Adds the topics that this broker's disks would not keep, or not for long.
async fn check_space(
    request: &Request,
    topics: Vec<(Str, Arc<Topic>)>,
    mut list: ListTrashResponse,
) -> ListTrashResponse {
    let replicas = Arc::clone(&request.broker.replicas);
    let check = move || {
        for (name, topic) in topics {
            if topic.partition_count() > TRASH_PARTITIONS_MAX
                || !replicas.fits_in_trash(&topic.name)
            {
                list.too_large.push(name);
            } else if replicas.is_brief_in_trash(&topic.name) {
                list.short_lived.push(name);
            }
        }
        list
    };
    request.broker.env.blocking(check).await
}

fn may_describe(request: &Request, topic: &str) -> bool {
    request.may_unlogged(Operation::Describe, Resource::Topic(topic))
}
