//! Reads and stores the origins of restored and failed-over topics.

use std::slice::from_ref;

use system_topics::origin::{Event, Gaps, KEY, TopicOrigin};
use wire::{ErrorCode, Str};

use super::{Admin, ConfigChange, TOPIC_RESOURCE};
use crate::{CallFuture, Error};

impl Admin {
    /// Returns `None` unless the topic was restored or failed over, by a release that stores this.
    /// Describe on the topic is enough.
    ///
    /// # Errors
    /// The request failed, or the topic does not exist.
    pub fn topic_origin<'a>(&'a self, topic: &'a Str) -> CallFuture<'a, Option<TopicOrigin>> {
        Box::pin(async move {
            let keys = [Str::from_static(KEY)];
            let mut found =
                self.describe_named_configs(None, TOPIC_RESOURCE, from_ref(topic), &keys).await?;
            let entries = match found.pop().map(|(_, entries)| entries) {
                // Apache Kafka and older brokers ask for DescribeConfigs, and have no origins.
                None
                | Some(Err(Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. })) => {
                    return Ok(None);
                }
                Some(entries) => entries?,
            };
            let entry = entries.iter().find(|it| it.name == KEY);
            let origin = entry.and_then(|it| TopicOrigin::parse(it.value.as_deref()?));
            Ok(origin.filter(|it| it.event != Event::Branch))
        })
    }

    /// Returns the gaps of [`Admin::topic_origin`].
    ///
    /// # Errors
    /// The request failed, or the topic does not exist.
    pub fn restore_gaps<'a>(&'a self, topic: &'a Str) -> CallFuture<'a, Gaps> {
        Box::pin(async move {
            Ok(self.topic_origin(topic).await?.map(|it| it.gaps).unwrap_or_default())
        })
    }

    /// Returns false if the controller is of a release without origins.
    ///
    /// # Errors
    /// The request failed, or the topic has another ID or is open to clients.
    pub fn set_topic_origin<'a>(
        &'a self,
        topic: &'a Str,
        origin: &'a TopicOrigin,
    ) -> CallFuture<'a, bool> {
        Box::pin(async move {
            let change = (Str::from_static(KEY), ConfigChange::Set(origin.encode().into()));
            match self.alter_configs(TOPIC_RESOURCE, topic, vec![change]).await {
                Err(Error::Refused { code: ErrorCode::InvalidConfig, .. }) => Ok(false),
                result => result.map(|()| true),
            }
        })
    }
}
