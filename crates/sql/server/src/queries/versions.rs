//! The versions of a topic's schema, by which a query tells a dropped field from one that is newer
//! than a record.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};
use parking_lot::Mutex;
use schema_client::{Client, Part};
use serde::de::DeserializeOwned;
use sql_format::RegistrySchema;
use web::Method;
use web::url::encode;

use crate::error::{ApiError, Result};
use crate::facts;

/// The versions that are fetched on each side of a record's own.
const NEIGHBORS_MAX: usize = 100;
const CACHED_MAX: usize = 256;
/// A query that has stopped at a version learns this soon that it was deleted, or has a successor.
const TTL: Duration = Duration::from_secs(2);

type Versions = Arc<[RegistrySchema]>;

/// By topic and schema ID, with the time of the last request.
#[derive(Default)]
pub(crate) struct VersionCache(Mutex<HashMap<(String, i32), (Instant, Versions)>>);

impl VersionCache {
    /// Also returns whether the caller is to [fetch](Self::fetch) them again.
    pub(super) fn get(&self, topic: &str, id: i32, now: Instant) -> Option<(Versions, bool)> {
        let mut cache = self.0.lock();
        let (asked, versions) = cache.get_mut(&(topic.to_owned(), id))?;
        let is_due = now >= *asked + TTL;
        if is_due {
            *asked = now;
        }
        Some((Arc::clone(versions), is_due))
    }

    /// See [`sql_format::Schemas::versions`].
    pub(super) async fn fetch(
        &self,
        env: &Env,
        registry: &Client,
        topic: String,
        id: i32,
    ) -> Result<Versions> {
        let versions = Versions::from(list(registry, &topic, id).await?);
        let mut cache = self.0.lock();
        if cache.len() >= CACHED_MAX {
            cache.clear();
        }
        cache.insert((topic, id), (env.now(), Arc::clone(&versions)));
        Ok(versions)
    }
}

async fn list(registry: &Client, topic: &str, id: i32) -> Result<Vec<RegistrySchema>> {
    let mut all = Vec::new();
    let uses = registry.versions_of(id, None).await?;
    let Some((subject, own)) = choose(&uses, topic) else { return Ok(all) };
    let path = format!("/subjects/{}/versions", encode(subject));
    let numbers: Option<Vec<i32>> = get(registry, &path).await?;
    let numbers = numbers.unwrap_or_default();
    let at = numbers.partition_point(|it| it < own);
    for number in numbers.iter().take(at + NEIGHBORS_MAX).skip(at.saturating_sub(NEIGHBORS_MAX)) {
        if let Some(schema) = get(registry, &format!("{path}/{number}")).await? {
            all.extend(facts::with_references(registry, Ok(schema)).await?);
        }
    }
    Ok(all)
}

/// Returns the subject and version that the topic's producers have registered. By the strategies
/// that name a subject after its record, that is not `TOPIC-value`. The subjects of other topics do
/// not count, since those have histories of their own.
fn choose<'a>(uses: &'a [(String, i32)], topic: &str) -> Option<&'a (String, i32)> {
    let own = Part::Value.subject(topic);
    let prefix = format!("{topic}-");
    let rank = |subject: &str| {
        let is_of_record = !subject.ends_with("-value") && !subject.ends_with("-key");
        [subject == own, is_of_record && subject.starts_with(&prefix), is_of_record]
    };
    let ranked = uses.iter().map(|it @ (subject, _)| (rank(subject), it));
    ranked.filter(|(rank, _)| rank.contains(&true)).max().map(|(_, it)| it)
}

/// Returns `None` for what was deleted permanently.
async fn get<T: DeserializeOwned>(registry: &Client, path: &str) -> Result<Option<T>> {
    let sent = registry.send(Method::GET, &format!("{path}?deleted=true"), String::new()).await;
    let body = facts::optional(sent)?;
    body.map(|it| serde_json::from_slice(&it).map_err(ApiError::server)).transpose()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_subject_of_a_record_counts_and_one_of_another_topic_does_not() {
        let subjects = ["other-value", "sale-v2", "sales-sale-v2", "sales-value"];
        let uses = subjects.map(|it| (it.to_owned(), 1));
        assert_eq!(super::choose(&uses[..1], "sales"), None);
        for count in 2..=uses.len() {
            assert_eq!(super::choose(&uses[..count], "sales"), Some(&uses[count - 1]));
        }
    }
}
