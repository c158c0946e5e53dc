//! Judges whether a node may be stopped without harm to clients. `ottla cluster restart-safe` and a
//! node's `/ready` ask this.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use client_core::{Admin, Error};
use wire::Str;
use wire::messages::describe_quorum_response::{PartitionData, ReplicaState};
use wire::messages::metadata_response::MetadataResponseTopic;

use crate::survey::{min_in_sync, names};

/// A voter that has not had all of the leader's log for this long counts as lagging
/// (`controller.quorum.fetch.timeout.ms`).
const LAG_MAX_MS: i64 = 2_000;

/// The replicas of a partition.
#[derive(Debug, Clone, Copy)]
pub struct InSync<'a> {
    pub topic: &'a str,
    pub index: i32,
    /// The number of its replicas.
    pub replicas: usize,
    /// The brokers with a replica in sync.
    pub isr: &'a [i32],
    /// `min.insync.replicas` of the topic.
    pub min_in_sync: usize,
}

/// A voter of the quorum that keeps the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Voter {
    pub id: i32,
    /// True if it has what the leader had a moment ago.
    pub is_caught_up: bool,
}

impl Voter {
    /// Returns the voters as the leader of the quorum describes them.
    pub fn all(quorum: &PartitionData) -> Vec<Self> {
        quorum.current_voters.iter().map(|voter| Self::of(quorum, voter)).collect()
    }

    /// Judges a voter or an observer.
    pub fn of(quorum: &PartitionData, replica: &ReplicaState) -> Self {
        // The leader is always caught up; its time is the present.
        let times = quorum.current_voters.iter().map(|voter| voter.last_caught_up_timestamp);
        let lag_ms = times.max().unwrap_or(-1) - replica.last_caught_up_timestamp;
        let id = replica.replica_id;
        Self { id, is_caught_up: id == quorum.leader_id || lag_ms < LAG_MAX_MS }
    }
}

/// What restarts are judged by.
pub struct RestartSurvey {
    pub topics: Vec<MetadataResponseTopic>,
    /// Empty if the cluster does not describe its quorum.
    pub voters: Vec<Voter>,
    minimums: BTreeMap<Str, usize>,
}

impl RestartSurvey {
    /// Asks the cluster.
    ///
    /// # Errors
    /// It refuses or does not answer.
    pub async fn of(admin: &Admin) -> Result<Self, Error> {
        let topics = admin.list_topics().await?;
        let minimums = min_in_sync(admin, &names(&topics)).await?;
        let voters = match admin.describe_quorum().await {
            Err(Error::Unsupported(_)) => Vec::new(),
            quorum => Voter::all(&quorum?.state),
        };
        Ok(Self { topics, voters, minimums })
    }

    /// Judges a stop of one node.
    pub fn check(&self, node: i32) -> RestartCheck {
        let mut check = RestartCheck::of(Some(node));
        check.quorum(&self.voters);
        for topic in &self.topics {
            let name = topic.name.clone().unwrap_or_default();
            for partition in &topic.partitions {
                check.partition(&InSync {
                    topic: &name,
                    index: partition.partition_index,
                    replicas: partition.replica_nodes.len(),
                    isr: &partition.isr_nodes,
                    min_in_sync: self.minimums.get(&name).copied().unwrap_or(1),
                });
            }
        }
        check
    }
}

/// A reason that applies to several partitions, of which the first one is named.
#[derive(Debug, Clone, Default)]
struct Reason {
    first: String,
    count: usize,
}

impl Reason {
    fn add(&mut self, text: impl FnOnce() -> String) {
        if self.count == 0 {
            self.first = text();
        }
        self.count += 1;
    }

    fn told(&self) -> Option<String> {
        let mut text = self.first.clone();
        match self.count {
            0 => return None,
            1 => {}
            2 => text.push_str("; so would another partition"),
            count => {
                let _ = write!(text, "; so would {} other partitions", count - 1);
            }
        }
        Some(text)
    }
}

/// What speaks against stopping a node. Only what waiting can change makes it unsafe.
#[derive(Debug, Clone, Default)]
pub struct RestartCheck {
    /// `None` stands for any node, whichever it is.
    node: Option<i32>,
    /// Partitions that would have too few replicas in sync.
    too_few: Reason,
    /// Partitions that have too few replicas for a restart without a pause.
    pausing: Reason,
    quorum: Option<String>,
}

impl RestartCheck {
    /// Judges a stop of one node; of any single node if it is `None`.
    pub fn of(node: Option<i32>) -> Self {
        Self { node, ..Self::default() }
    }

    /// Takes a partition into account.
    pub fn partition(&mut self, found: &InSync<'_>) {
        if self.node.is_some_and(|node| !found.isr.contains(&node)) {
            return;
        }
        // A topic with fewer replicas than its minimum needs all of them.
        let needed = found.min_in_sync.clamp(1, found.replicas.max(1));
        let left = found.isr.len().saturating_sub(1);
        if left >= needed {
            return;
        }
        let name = || format!("{}-{}", found.topic, found.index);
        if found.replicas <= needed && found.isr.len() >= found.replicas {
            self.pausing.add(|| match found.replicas {
                1 => format!("{} would pause, since it has no other replica", name()),
                count => format!("{} would pause, since it needs all {count} replicas", name()),
            });
        } else {
            self.too_few.add(|| {
                let left = match left {
                    0 => "no replica".to_owned(),
                    1 => "1 replica".to_owned(),
                    count => format!("{count} replicas"),
                };
                format!("{} would have {left} in sync and needs {needed}", name())
            });
        }
    }

    /// Takes the quorum into account.
    pub fn quorum(&mut self, voters: &[Voter]) {
        let needed = voters.len() / 2 + 1;
        let votes = |id: i32| voters.iter().any(|voter| voter.id == id);
        // One that is lost anyway cannot be missed.
        if voters.len() <= needed || self.node.is_some_and(|node| !votes(node)) {
            return;
        }
        let others = voters.iter().filter(|voter| Some(voter.id) != self.node);
        let (ready, behind): (Vec<&Voter>, Vec<&Voter>) =
            others.partition(|voter| voter.is_caught_up);
        let left = ready.len() - usize::from(self.node.is_none()).min(ready.len());
        if left < needed {
            let ids: Vec<String> = behind.iter().map(|voter| voter.id.to_string()).collect();
            let (voter, lags) = match ids.len() {
                1 => ("voter", "lags behind"),
                _ => ("voters", "lag behind"),
            };
            let ids = ids.join(", ");
            self.quorum = Some(format!(
                "the quorum would lack a majority: {voter} {ids} {lags} its leader or cannot be \
                 reached"
            ));
        }
    }

    /// Returns what has to change before the node may be stopped; `None` if it may.
    pub fn obstacle(&self) -> Option<String> {
        let reasons = [self.too_few.told(), self.quorum.clone()];
        let reasons: Vec<String> = reasons.into_iter().flatten().collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }

    /// Returns what pauses while the node is away, however long one waits before.
    pub fn pause(&self) -> Option<String> {
        self.pausing.told()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn orders(index: i32, replicas: usize, isr: &[i32], min_in_sync: usize) -> InSync<'_> {
        InSync { topic: "orders", index, replicas, isr, min_in_sync }
    }

    fn judged(node: Option<i32>, partitions: &[InSync<'_>]) -> RestartCheck {
        let mut check = RestartCheck::of(node);
        partitions.iter().for_each(|partition| check.partition(partition));
        check
    }

    #[test]
    fn a_node_waits_until_others_have_enough_replicas_in_sync() {
        let lacking = [orders(0, 3, &[1, 2, 3], 2), orders(1, 3, &[1, 2], 2)];
        let first = judged(Some(1), &lacking).obstacle();
        assert_eq!(first.unwrap(), "orders-1 would have 1 replica in sync and needs 2");
        assert_eq!(judged(Some(3), &lacking).obstacle(), None, "nobody counts on it there");
        assert!(judged(None, &lacking).obstacle().is_some(), "the next node could be 1");
        assert_eq!(judged(None, &lacking[..1]).obstacle(), None);
        let three = [orders(0, 3, &[1, 2], 2); 3];
        let told = judged(Some(2), &three).obstacle().unwrap();
        assert!(told.ends_with("; so would 2 other partitions"), "{told}");
    }

    #[test]
    fn what_waiting_cannot_change_does_not_keep_a_node_from_its_restart() {
        let last = judged(Some(1), &[orders(0, 2, &[1], 2)]);
        assert!(last.obstacle().is_some(), "the other replica can catch up first");
        let lone = judged(Some(1), &[orders(0, 1, &[1], 1), orders(1, 2, &[1, 2], 2)]);
        assert_eq!(lone.obstacle(), None);
        let told = lone.pause().unwrap();
        assert!(told.starts_with("orders-0 would pause, since it has no other replica"), "{told}");
        let pair = judged(Some(1), &[orders(1, 2, &[1, 2], 5)]).pause().unwrap();
        assert_eq!(pair, "orders-1 would pause, since it needs all 2 replicas");
        assert_eq!(judged(Some(1), &[orders(0, 2, &[1, 2], 1)]).pause(), None);
    }

    #[test]
    fn the_last_replica_in_sync_stays() {
        let told = judged(Some(1), &[orders(0, 3, &[1], 1)]).obstacle().unwrap();
        assert_eq!(told, "orders-0 would have no replica in sync and needs 1");
    }

    #[test]
    fn a_majority_of_the_voters_stays() {
        let voters = |lagging: &[i32]| {
            let voter = |id| Voter { id, is_caught_up: !lagging.contains(&id) };
            [1, 2, 3].map(voter)
        };
        let judged = |node: Option<i32>, voters: &[Voter]| {
            let mut check = RestartCheck::of(node);
            check.quorum(voters);
            check.obstacle()
        };
        assert_eq!(judged(Some(1), &voters(&[])), None);
        assert_eq!(judged(None, &voters(&[])), None);
        let told = judged(Some(1), &voters(&[2])).unwrap();
        assert!(told.contains("voter 2 lags behind its leader"), "{told}");
        assert_eq!(judged(Some(2), &voters(&[2])), None, "it is not counted on");
        assert!(judged(None, &voters(&[2])).is_some());
        assert_eq!(judged(Some(4), &voters(&[2])), None, "4 does not vote");
        assert_eq!(judged(Some(1), &voters(&[])[..2]), None, "two always need each other");
    }
}
