//! The coordinator's copy of one cluster, which the change feed keeps up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Cluster, ClusterSnapshot};
use env::Instant;
use feed::{GroupChanges, GroupFeed, MetadataChanges, MetadataFeed, Offsets};
use feed::{PolledDetails, ReplicaFeed};
use wire::{Str, Uuid};

use crate::Error;
use crate::access::BROKER_RESOURCE;
use crate::layout::Describer;

/// For the first read of a large cluster. A broker that hangs delays a round by this much.
const TIMEOUT: Duration = Duration::from_secs(15);
/// A poll has many requests, each with a timeout of its own.
const POLL_TIMEOUT: Duration = Duration::from_secs(120);

/// The source, and this cluster.
pub(super) struct Views {
    pub(super) source: View,
    pub(super) local: View,
}

pub(super) struct View {
    pub(super) cluster: Cluster,
    metadata: MetadataFeed,
    replicas: ReplicaFeed,
    groups: GroupFeed,
    /// The topics as of the latest [`View::take_changes`].
    ids: BTreeMap<Str, Uuid>,
    /// The brokers' settings that topics inherit, if they are known.
    defaults: Option<BTreeMap<Str, Option<Str>>>,
}

pub(super) struct Changes {
    pub(super) metadata: MetadataChanges,
    /// The topics that were created or deleted.
    pub(super) identities: BTreeSet<Str>,
    /// The settings of any topic may have changed.
    pub(super) has_all_settings: bool,
}

impl Views {
    pub(super) fn new(source: &Cluster, local: &Cluster, node_id: i32) -> Self {
        let with_stable = PolledDetails { has_stable_offsets: true, has_sizes: false };
        Self {
            source: View::new(source, MetadataFeed::new(source), PolledDetails::default()),
            local: View::new(local, MetadataFeed::new(local).preferring(node_id), with_stable),
        }
    }

    /// The partitions of the clusters that are polled.
    pub(super) fn polled_partitions(&self) -> usize {
        let polled = [&self.source, &self.local].into_iter().filter(|it| it.is_polled());
        polled.flat_map(|it| it.snapshot().topics.values()).map(|it| it.partitions.len()).sum()
    }
}

impl View {
    fn new(cluster: &Cluster, metadata: MetadataFeed, details: PolledDetails) -> Self {
        Self {
            cluster: cluster.clone(),
            metadata,
            replicas: ReplicaFeed::new(cluster, details),
            groups: GroupFeed::new(cluster).with_expired(),
            ids: BTreeMap::new(),
            defaults: None,
        }
    }

    pub(super) fn snapshot(&self) -> &ClusterSnapshot {
        self.metadata.snapshot()
    }

    pub(super) fn groups(&self) -> &GroupFeed {
        &self.groups
    }

    /// Whether some broker has no change feed.
    pub(super) fn is_polled(&self) -> bool {
        self.metadata.is_polled() || self.replicas.is_polled()
    }

    /// Whether changed settings, ACLs, quotas and users are never named.
    pub(super) fn has_polled_metadata(&self) -> bool {
        self.metadata.is_polled()
    }

    /// The broker that has applied all changes that it has named.
    pub(super) fn describer(&self) -> Describer<'_> {
        let broker = self.metadata.source().filter(|_| !self.metadata.is_polled());
        Describer { cluster: &self.cluster, broker }
    }

    fn deadline(&self) -> Instant {
        self.cluster.env().now() + if self.is_polled() { POLL_TIMEOUT } else { TIMEOUT }
    }

    pub(super) async fn refresh_metadata(&mut self) -> Result<(), client_core::Error> {
        // The feed gives half of the time to each of two brokers.
        self.metadata.refresh(self.cluster.env().now() + TIMEOUT * 2).await
    }

    /// Whether the broker that reports the metadata has all that the others have.
    pub(super) async fn is_caught_up(&self) -> bool {
        self.metadata.is_caught_up(self.cluster.env().now() + TIMEOUT).await
    }

    /// Returns the topics whose [offsets](Self::offsets) may have changed, apart from those with new
    /// metadata.
    pub(super) async fn refresh_offsets(
        &mut self,
        is_wanted: &(dyn Fn(&str) -> bool + Sync),
    ) -> BTreeSet<Str> {
        let deadline = self.deadline();
        self.replicas.refresh(self.metadata.snapshot(), is_wanted, deadline).await;
        self.replicas.take_changes().into_iter().map(|(topic, _)| topic).collect()
    }

    pub(super) async fn refresh_groups(
        &mut self,
        is_wanted: &(dyn Fn(&str) -> bool + Sync),
    ) -> GroupChanges {
        let deadline = self.deadline();
        self.groups.refresh(self.metadata.snapshot(), is_wanted, deadline).await;
        self.groups.take_changes()
    }

    pub(super) async fn take_changes(&mut self) -> Changes {
        let metadata = self.metadata.take_changes();
        let mut identities = BTreeSet::new();
        for name in &metadata.topics {
            let id = self.snapshot().topics.get(name).map(|it| it.id);
            let earlier = match id {
                Some(id) => self.ids.insert(name.clone(), id),
                None => self.ids.remove(name),
            };
            identities.extend((earlier != id).then(|| name.clone()));
        }
        let mut has_all_settings = metadata.is_unlisted;
        // Tenants, user IDs and replication throttles are brokers' settings too, and change often.
        if metadata.is_unlisted || metadata.configs.iter().any(|it| it.kind == BROKER_RESOURCE) {
            let defaults = self.read_defaults().await;
            has_all_settings |= defaults.is_none() || defaults != self.defaults;
            self.defaults = defaults;
        }
        Changes { metadata, identities, has_all_settings }
    }

    async fn read_defaults(&self) -> Option<BTreeMap<Str, Option<Str>>> {
        let describer = self.describer();
        let broker = [Str::from(describer.broker?.to_string())];
        let (_, entries) = describer.configs(BROKER_RESOURCE, &broker).await.ok()?.pop()?;
        let entries = entries.ok()?.into_iter();
        let inherited =
            entries.filter(|it| it.name.starts_with("log.") || it.name == "message.max.bytes");
        Some(inherited.map(|it| (it.name, it.value)).collect())
    }

    /// The offsets of a topic's first `count` partitions, or why they are not current.
    pub(super) fn offsets(&self, topic: &Str, count: i32) -> Result<Vec<Offsets>, Error> {
        let of_partition = |index| {
            let found = self.replicas.offsets(self.snapshot(), &(topic.clone(), index));
            found.ok_or_else(|| Error::Unavailable(self.why_unknown(topic, index)))
        };
        (0..count).map(of_partition).collect()
    }

    fn why_unknown(&self, topic: &str, index: i32) -> String {
        let Some((leader, _)) = self.snapshot().leader(topic, index) else {
            return format!("partition {index} has no leader");
        };
        match self.replicas.failures().find(|(broker, _)| *broker == leader) {
            Some((_, error)) => format!("broker {leader}: {error}"),
            None => format!("broker {leader} does not report partition {index}"),
        }
    }
}
