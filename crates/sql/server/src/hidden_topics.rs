//! A topic can be queried by its name, so a source or a view of the same name hides it from all users.
//! Its author needs Read and Write on that topic, also on one that is created later.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use feed::MetadataFeed;
use parking_lot::Mutex;
use security::{JobDenial, Operation};
use sql::Catalog;

use crate::commands::Snapshot;
use crate::error::{ApiError, Code, Result};
use crate::facts;
use crate::server::Server;
use crate::session::Session;
use crate::standard::Severity;

const NEEDED: [Operation; 2] = [Operation::Read, Operation::Write];
const LIST_AGE_MAX: Duration = Duration::from_secs(5);
/// A look-up in a view works without brokers, so it waits only this long for a new list.
const LIST_WAIT_MAX: Duration = Duration::from_secs(1);

/// What a statement does with the names that it uses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameUse {
    Read,
    /// A write or a definition, whose effect outlasts a stale list of topics.
    Change,
}

/// Topics by their names in upper case.
#[derive(Default)]
struct Topics(HashMap<String, Vec<String>>);

/// The cluster's topics, as statements last listed them.
#[derive(Default)]
pub(crate) struct TopicList {
    last: Mutex<Topics>,
    /// Created by the first listing. Later ones transfer only the topics that have changed.
    feed: tokio::sync::Mutex<Option<MetadataFeed>>,
    expires: Mutex<Option<Instant>>,
}

impl TopicList {
    /// Returns true to the one statement that is to list the topics again.
    fn take_turn(&self, now: Instant) -> bool {
        let mut expires = self.expires.lock();
        let is_due = expires.is_none_or(|at| at <= now);
        if is_due {
            *expires = Some(now + LIST_AGE_MAX);
        }
        is_due
    }
}

impl Topics {
    /// The name as it is, and in lower case.
    fn usual_spellings(name: &str) -> Self {
        let spellings = vec![name.to_owned(), name.to_ascii_lowercase()];
        Self(HashMap::from([(name.to_ascii_uppercase(), spellings)]))
    }

    fn set(&mut self, name: &str, exists: bool) {
        let upper = name.to_ascii_uppercase();
        let mut spellings = self.0.remove(&upper).unwrap_or_default();
        spellings.retain(|it| it != name);
        spellings.extend(exists.then(|| name.to_owned()));
        if !spellings.is_empty() {
            self.0.insert(upper, spellings);
        }
    }

    /// A name in upper case is what every spelling without quotes means.
    fn hidden_by(&self, catalog: &Catalog, name: &str) -> Vec<String> {
        let upper = name.to_ascii_uppercase();
        let mut topics = self.0.get(&upper).cloned().unwrap_or_default();
        let own = catalog.source(name).map(|source| &source.topic);
        topics.retain(|topic| Some(topic) != own && (name == upper || topic == name));
        topics
    }
}

impl Server {
    async fn refresh_topics(&self) -> Result<()> {
        let cluster = &self.own.cluster;
        let deadline = self.env.now() + cluster.config().api_timeout;
        let mut feed = self.topic_list.feed.lock().await;
        let feed = feed.get_or_insert_with(|| MetadataFeed::new(cluster));
        feed.refresh(deadline).await?;
        let mut topics = self.topic_list.last.lock();
        for name in feed.take_changes().topics {
            let known = feed.snapshot();
            topics.set(&name, known.topics.contains_key(&name) || known.errors.contains_key(&name));
        }
        Ok(())
    }

    /// Returns the topics that a name hides, by a recent list.
    async fn hidden_topics(self: &Arc<Self>, catalog: &Catalog, name: &str) -> Vec<String> {
        if self.topic_list.take_turn(self.env.now()) {
            // The first list of a large cluster goes on after the statement has given up on it.
            let server = Arc::clone(self);
            let refresh =
                self.env.spawn("sql topics", async move { server.refresh_topics().await });
            _ = tokio::time::timeout(LIST_WAIT_MAX, refresh).await;
        }
        self.topic_list.last.lock().hidden_by(catalog, name)
    }
}

impl Session {
    /// Fails if a new name would hide a topic that the user may not read and write.
    pub(crate) async fn check_new_names(&self, before: &Catalog, after: &Catalog) -> Result<()> {
        let sources = after.sources().map(|it| it.name.to_string());
        let mut names: Vec<_> = sources.chain(after.views().map(|it| it.name.clone())).collect();
        names.retain(|name| before.source(name).is_none() && before.view(name).is_none());
        if self.user.credentials.is_none() || names.is_empty() {
            return Ok(());
        }
        Box::pin(self.server.refresh_topics()).await?;
        for name in &names {
            let topics = self.server.topic_list.last.lock().hidden_by(after, name);
            for topic in topics {
                let attempt = format!("The name {name} would hide the topic {topic}");
                for operation in NEEDED {
                    let required = self.user.require_by_name(operation, &topic).await;
                    required.map_err(|error| error.context(&attempt))?;
                }
            }
        }
        Ok(())
    }

    /// Warns of the names that hide a topic which the user can see, and so may have meant. Fails if
    /// such a name is that of another author, who lacks the topic's permissions.
    pub(crate) async fn check_used_names(
        &self,
        snapshot: &Snapshot,
        names: &[&str],
        usage: NameUse,
    ) -> Result<()> {
        let Session { server, user, .. } = self;
        for name in names {
            let origin = snapshot.sources.get(*name).or_else(|| snapshot.views.get(*name));
            let Some(origin) = origin else { continue };
            let denied_author = |topic: &str| {
                let (author, check) = (origin.user.as_ref()?, server.check_owner.as_ref()?);
                let lacks = |it: &Operation| {
                    check(author, origin.address, *it, topic) == Err(JobDenial::Denied)
                };
                (!user.owns(origin) && NEEDED.iter().any(lacks)).then_some(author)
            };
            let mut topics = server.hidden_topics(&snapshot.catalog, name).await;
            if usage == NameUse::Change {
                // The list may lack a new topic, and all topics are too many for each INSERT.
                for topic in Topics::usual_spellings(name).hidden_by(&snapshot.catalog, name) {
                    if !topics.contains(&topic)
                        && denied_author(&topic).is_some()
                        && Box::pin(facts::layout(&server.own.cluster, &topic)).await?.is_some()
                    {
                        topics.push(topic);
                    }
                }
            }
            for topic in topics {
                if !Box::pin(self.sees(&topic)).await? {
                    continue;
                }
                let message = format!("relation \"{name}\" hides the topic \"{topic}\"");
                if let Some(author) = denied_author(&topic) {
                    let message = format!(
                        "The {message}, on which its author {} lacks Read or Write. Drop the \
                         relation, or declare the topic under another name",
                        author.name
                    );
                    return Err(ApiError::new(Code::KafkaAccess, message));
                }
                self.notices.push(Severity::Warning, message);
            }
        }
        Ok(())
    }

    /// Whether the user may describe a topic, and it still exists.
    async fn sees(&self, topic: &str) -> Result<bool> {
        Ok(self.user.hidden([topic.to_owned()].into()).await?.is_empty()
            && facts::layout(&self.server.own.cluster, topic).await?.is_some())
    }

    /// [`Self::check_used_names`] for a look-up, whose cached plan has only its table's topic.
    pub(crate) async fn check_look_up(&self, snapshot: &Snapshot, topic: &str) -> Result<()> {
        if self.user.credentials.is_none() {
            return Ok(());
        }
        let mut names = Vec::new();
        for source in snapshot.catalog.sources().filter(|source| source.topic == topic) {
            names.push(source.name.as_str());
        }
        self.check_used_names(snapshot, &names, NameUse::Read).await
    }
}
