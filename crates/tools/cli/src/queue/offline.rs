//! Ends a command that reads a queue's records when a log is offline, instead of letting each of
//! its requests time out.

use std::time::Duration;

use client_core::{Admin, queue};
use kafka_tools::error::Error;
use wire::Str;

use crate::TIMEOUT;
use crate::availability::{Lookup, is_storage_error};
use crate::topic::END;

const GROUP_RESOURCE: i8 = 32;
const TOPIC_SETTINGS: [&str; 2] = [queue::TOPICS, queue::DEAD_LETTER_TOPIC];
/// A command that takes this long may be waiting for an offline log.
const STALL: Duration = Duration::from_secs(2);

/// Describes a queue, unless the log of one of its partitions stays offline.
pub(super) async fn describe(admin: &Admin, name: &str) -> Result<queue_admin::Queue, Error> {
    let offline = async {
        loop {
            admin.cluster().env().sleep(STALL).await;
            // Other errors are for the command itself to report.
            if let Ok(Some(problem)) = Box::pin(problem(admin, name)).await {
                return Error::Refused(problem);
            }
        }
    };
    tokio::select! {
        biased;
        queue = queue_admin::describe(admin, name) => queue.map_err(super::failed),
        error = offline => Err(error),
    }
}

async fn problem(admin: &Admin, name: &str) -> Result<Option<String>, Error> {
    let mut partitions = Vec::new();
    for (_, entries) in admin.describe_configs(GROUP_RESOURCE, &[Str::copy_from(name)]).await? {
        let lists = entries?.into_iter().filter(|entry| TOPIC_SETTINGS.contains(&&*entry.name));
        let lists: Vec<Str> = lists.filter_map(|entry| entry.value).collect();
        let topics = lists.iter().flat_map(|list| list.split(',')).map(str::trim);
        for topic in topics.filter(|topic| !topic.is_empty()).map(Str::copy_from) {
            let known = admin.cluster().partitions(&topic, false).await?;
            partitions.extend(known.iter().map(|it| (topic.clone(), it.partition_index)));
        }
    }
    let mut lookup = Lookup::of(admin, partitions.into_iter(), END, TIMEOUT).await?;
    lookup.failures.retain(|_, error| is_storage_error(error));
    Ok(lookup.problem())
}
