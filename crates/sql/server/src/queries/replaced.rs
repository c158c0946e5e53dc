//! Warns if a query of ksqlDB continues on another topic of the same name.
//!
//! Unlike a view, such a query cannot tell which records its state and its results reflect. Its
//! statement stores the IDs of its topics. A start that finds other ones stores those in a note,
//! together with the warning.

use std::collections::BTreeMap;

use checkpoint::{ReadTopics, Verdict};
use client_core::Admin;
use sql::{PersistentQuery, ProcessingLog};
use wire::{Str, Uuid};

use super::Running;
use crate::commands::{Note, Origin, TopicIds};
use crate::error::Result;
use crate::facts;
use crate::server::Server;

impl Server {
    /// The present IDs of a ksqlDB query's sources and sink. A view has its audit instead.
    pub(crate) async fn topic_ids_of(
        &self,
        query: Option<&PersistentQuery>,
    ) -> Result<Option<TopicIds>> {
        let Some(query) = query.filter(|it| it.exchange_depth().is_none()) else { return Ok(None) };
        let used = query.sources.iter().chain(&query.sink);
        let names = Vec::from_iter(used.map(|it| Str::copy_from(&it.topic)));
        let ids = facts::topic_ids(&self.own.cluster, &names).await?;
        let topics = ids.into_iter().map(|(name, id)| (name, id.to_string())).collect();
        Ok(Some(TopicIds { command_topic: self.commands.topic_id().await?, topics }))
    }

    async fn verdict_on(&self, topic: &str, former: &str, id: &str) -> Result<Verdict> {
        let name = Str::copy_from(topic);
        let admin = Admin::new(&self.own.cluster);
        let origin = self.own.cluster.retrying(|| admin.topic_origin(&name)).await?;
        let read =
            ReadTopics { last: Vec::from_iter(former.parse::<Uuid>()), ..Default::default() };
        Ok(read.verdict(id.parse().unwrap_or_default(), origin.as_ref()))
    }
}

impl Running {
    /// Compares the query's topics with the stored IDs.
    pub(super) async fn compare_topics(
        &self,
        server: &Server,
        query: &PersistentQuery,
        origin: &Origin,
    ) -> Result<()> {
        let Some(now) = server.topic_ids_of(Some(query)).await? else { return Ok(()) };
        let stored = || server.commands.topic_ids_of(&self.id).or_else(|| origin.topic_ids.clone());
        if stored().as_ref() == Some(&now) {
            return Ok(());
        }
        // Another server may have warned already, and the user may have dismissed that.
        let generation = server.commands.latest().await?.generation;
        if stored().as_ref() == Some(&now) {
            return Ok(());
        }
        // With another command topic, the query has gone back together with the whole cluster.
        let former =
            stored().filter(|it| it.command_topic == now.command_topic).unwrap_or_default();
        let mut warnings = BTreeMap::new();
        for (topic, id) in &now.topics {
            let Some(former) = former.topics.get(topic).filter(|it| *it != id) else { continue };
            if !server.verdict_on(topic, former, id).await?.continues() {
                let (key, text) = warning(query, topic);
                self.log.warn(key, &text);
                warnings.insert(key.to_owned(), text);
            }
        }
        let note = Note {
            query: self.id.clone(),
            created: self.created,
            dismisses: false,
            warnings,
            topic_ids: Some(now),
        };
        server.commands.append_note(note, generation).await
    }
}

fn warning(query: &PersistentQuery, topic: &str) -> (&'static str, String) {
    let (key, role, effect) = if query.sink.as_ref().is_some_and(|it| it.topic == topic) {
        ("replaced-sink", "sink", "may be missing from it")
    } else {
        let effect = "may include records that the topic has lost, or count some twice";
        ("replaced-source", "source", effect)
    };
    let text = format!(
        "The {role} topic {topic} was deleted, and then restored or created again. The query's \
         results {effect}. To compute them again, drop the query's sink with its topic, and create \
         it again"
    );
    (key, text)
}
