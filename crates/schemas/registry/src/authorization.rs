//! What a user may do here. The ACLs of the cluster say it: a subject `orders-value` is as open as
//! the topic `orders`, and what concerns the whole registry is as open as the cluster's settings.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::Cluster;
use env::Instant;
use parking_lot::Mutex;
use wire::Str;
use wire::messages::MetadataRequest;
use wire::messages::metadata_request::MetadataRequestTopic;

use crate::error::Error;
use crate::subject::Subject;

/// How long an answer of the brokers counts.
const AGE_MAX: Duration = Duration::from_secs(10);
/// Topics in one question to the brokers.
const TOPICS_MAX: usize = 1_000;
/// Answers that are kept; beyond that, all are forgotten.
const CACHE_ENTRIES_MAX: usize = 10_000;

/// What somebody wants to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    Read,
    Write,
}

impl Right {
    /// The bits of Kafka's operations on a topic and on the cluster: `Read` and `Write`,
    /// `DescribeConfigs` and `AlterConfigs`.
    fn bits(self) -> (i32, i32) {
        match self {
            Self::Read => (1 << 3, 1 << 10),
            Self::Write => (1 << 4, 1 << 11),
        }
    }
}

/// The permissions of one user.
pub(crate) struct Rights {
    /// As the user sees it.
    cluster: Cluster,
    /// The operations that are allowed on topics.
    known: Mutex<HashMap<String, (i32, Instant)>>,
}

impl Rights {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), known: Mutex::default() }
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub(crate) async fn on_subject(&self, right: Right, subject: &str) -> Result<(), Error> {
        let allowed = self.among(right, vec![subject.to_owned()]).await?;
        let denied = || Error::Denied { right, what: format!("subject '{subject}'") };
        if allowed.is_empty() { Err(denied()) } else { Ok(()) }
    }

    pub(crate) async fn on_registry(&self, right: Right) -> Result<(), Error> {
        match self.cluster.own_cluster_operations().await.map_err(unanswered)? & right.bits().1 {
            0 => Err(Error::Denied { right, what: "the whole registry".to_owned() }),
            _ => Ok(()),
        }
    }

    /// Those subjects among `subjects` on which the user has the right.
    pub(crate) async fn among(
        &self,
        right: Right,
        subjects: Vec<String>,
    ) -> Result<HashSet<String>, Error> {
        let topics: HashSet<&str> = subjects.iter().map(|subject| topic_of(subject)).collect();
        let mut operations = HashMap::new();
        let mut unknown = Vec::new();
        {
            let now = self.cluster.env().now();
            let known = self.known.lock();
            for topic in topics {
                match known.get(topic) {
                    Some((bits, when)) if now.saturating_duration_since(*when) < AGE_MAX => {
                        operations.insert(topic.to_owned(), *bits);
                    }
                    _ => unknown.push(topic.to_owned()),
                }
            }
        }
        for topics in unknown.chunks(TOPICS_MAX) {
            operations.extend(self.ask(topics).await?);
        }
        let may = |subject: &String| {
            operations.get(topic_of(subject)).is_some_and(|bits| bits & right.bits().0 != 0)
        };
        Ok(subjects.into_iter().filter(may).collect())
    }

    /// Asks the brokers what is allowed on topics, which need not exist.
    async fn ask(&self, topics: &[String]) -> Result<Vec<(String, i32)>, Error> {
        let asked = topics.iter().map(|topic| MetadataRequestTopic {
            name: Some(Str::copy_from(topic)),
            ..MetadataRequestTopic::default()
        });
        let request = MetadataRequest {
            topics: Some(asked.collect()),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..MetadataRequest::default()
        };
        let response = self.cluster.call(&request).await.map_err(unanswered)?;
        let told = response.topics.into_iter().filter_map(|topic| {
            // The lowest number stands for "not told".
            let bits = Some(topic.topic_authorized_operations).filter(|bits| *bits != i32::MIN);
            Some((topic.name?.to_string(), bits.unwrap_or(0)))
        });
        let told: Vec<(String, i32)> = told.collect();
        let now = self.cluster.env().now();
        let mut known = self.known.lock();
        if known.len() + told.len() > CACHE_ENTRIES_MAX {
            known.clear();
        }
        if told.len() <= CACHE_ENTRIES_MAX {
            known.extend(told.iter().map(|(topic, bits)| (topic.clone(), (*bits, now))));
        }
        Ok(told)
    }
}

fn unanswered(source: client_core::Error) -> Error {
    Error::Store {
        what: "cannot get the user's permissions from the brokers",
        source: Arc::new(source),
    }
}

/// The topic whose ACLs count for a subject. A subject that is not made of a topic's name stands for
/// itself.
fn topic_of(subject: &str) -> &str {
    let name = Subject::read(subject).name;
    name.strip_suffix("-value").or_else(|| name.strip_suffix("-key")).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::topic_of;

    #[test]
    fn a_subject_belongs_to_its_topic() {
        for (subject, topic) in [
            ("orders-value", "orders"),
            (":.test:orders-key", "orders"),
            ("com.example.Order", "com.example.Order"),
            ("", ""),
        ] {
            assert_eq!(topic_of(subject), topic);
        }
    }
}
