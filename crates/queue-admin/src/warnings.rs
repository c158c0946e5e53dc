//! Finds what makes a queue lose or hold up records although each setting is valid.

use client::{Admin, ConfigEntry, TOPIC_RESOURCE, queue};
use wire::Str;

use crate::{Queue, Settings};

/// The default of `queue.backoff.max.ms`.
const BACKOFF_MAX_MS: i64 = 600_000;

fn millis(settings: &Settings, name: &str) -> Option<i64> {
    settings.get(name)?.parse().ok().filter(|ms| *ms >= 0)
}

/// Returns the warnings about a queue's own settings.
pub(crate) fn of_settings(settings: &Settings) -> Vec<String> {
    let mut found = Vec::new();
    let delay = millis(settings, "queue.delay.ms").unwrap_or(0);
    if let Some(ttl) = millis(settings, "queue.ttl.ms").filter(|ttl| *ttl <= delay) {
        found.push(format!(
            "records expire before they are delivered: the TTL is {ttl} ms and the delay {delay} ms"
        ));
    }
    let max = millis(settings, "queue.backoff.max.ms").unwrap_or(BACKOFF_MAX_MS);
    if let Some(backoff) = millis(settings, "queue.backoff.ms").filter(|backoff| *backoff > max) {
        found.push(format!("the back-off of {backoff} ms is cut to the maximum of {max} ms"));
    }
    found
}

/// Returns the warnings about the topics of a queue that the client may describe.
pub(crate) async fn of_topics(admin: &Admin, queue: &Queue) -> Vec<String> {
    let mut names = queue.topic_names();
    names.extend(queue.dead_letter_topic.as_deref().map(Str::copy_from));
    let mut found = Vec::new();
    for (name, entries) in admin.describe_configs(TOPIC_RESOURCE, &names).await.unwrap_or_default()
    {
        let is_for_dead_letters = queue.dead_letter_topic.as_deref() == Some(&*name);
        match (entries, is_for_dead_letters) {
            (Ok(entries), false) => found.extend(of_topic(&queue.settings, &name, &entries)),
            (Ok(entries), true) if value(&entries, queue::DEAD_LETTER_ENABLE) != "true" => {
                let setting = queue::DEAD_LETTER_ENABLE;
                found.push(format!("dead letters wait until topic {name} has {setting}=true"));
            }
            (
                Err(client::Error::Refused {
                    code: wire::ErrorCode::UnknownTopicOrPartition, ..
                }),
                _,
            ) => {
                let kind = if is_for_dead_letters { "dead letter topic" } else { "topic" };
                found.push(format!("the {kind} {name} does not exist"));
            }
            _ => {}
        }
    }
    found
}

fn value<'a>(entries: &'a [ConfigEntry], name: &str) -> &'a str {
    let entry = entries.iter().find(|entry| entry.name == *name);
    entry.and_then(|entry| entry.value.as_deref()).unwrap_or_default()
}

fn of_topic(settings: &Settings, name: &str, entries: &[ConfigEntry]) -> Vec<String> {
    let mut found = Vec::new();
    let is_own = settings.owns(name);
    if is_own && value(entries, "cleanup.policy").contains("compact") {
        found.push(format!("compaction of topic {name} deletes unfinished records"));
    }
    let delay = millis(settings, "queue.delay.ms").unwrap_or(0);
    match value(entries, "retention.ms").parse::<i64>() {
        Ok(retention @ 0..) if retention <= delay => found.push(format!(
            "topic {name} can delete records before they are due: its retention is {retention} ms \
             and the delay {delay} ms"
        )),
        Ok(retention @ 0..) if is_own => found.push(format!(
            "topic {name} deletes unfinished records after {retention} ms (retention.ms)"
        )),
        _ => {}
    }
    found
}
