//! Collects the state of a cluster at one moment.

use std::collections::BTreeMap;

use client_core::{Admin, Partitions};
use env::{Env, Instant};
use kafka_tools::error::Error;
use wire::Str;

use super::scrape::{Page, Scraper};
use crate::Context;
use crate::client_file::{has_tls, tls_settings};
use crate::lag::{GroupPosition, positions};
use crate::topic::{END, offsets};

/// The state of a group at one moment.
#[derive(Debug, Clone)]
pub(super) struct GroupAt {
    pub(super) state: String,
    /// The positions of the group; `None` for kinds of groups that do not commit offsets.
    pub(super) positions: Option<Vec<GroupPosition>>,
    /// The age of the oldest unread record, in milliseconds.
    pub(super) behind_ms: Option<i64>,
}

/// The state of a cluster at one moment.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) at: Instant,
    pub(super) brokers: usize,
    /// The ends of partitions.
    pub(super) ends: Partitions<i64>,
    pub(super) groups: BTreeMap<Str, GroupAt>,
    /// The data from the metrics port, or only the bytes from the Kafka port.
    pub(super) page: Option<Page>,
}

/// Collects samples.
pub(super) struct Sampler {
    env: Env,
    admin: Admin,
    scraper: Scraper,
}

impl Sampler {
    /// Creates a sampler.
    ///
    /// # Errors
    /// The address of the metrics is invalid.
    pub(super) fn new(context: &Context<'_>, metrics: Option<&str>) -> Result<Self, Error> {
        let Context { admin, properties, .. } = context;
        let tls = has_tls(properties).then(|| tls::Connector::new(tls_settings(properties)));
        let env = admin.cluster().env().clone();
        let scraper = Scraper::new(&env, admin.cluster().config(), metrics, tls)?;
        Ok(Self { env, admin: admin.clone(), scraper })
    }

    /// Collects a sample.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub(super) async fn take(&mut self) -> Result<Sample, Error> {
        let answer = self.admin.cluster().metadata(None).await?;
        let keys = answer.topics.iter().flat_map(|topic| {
            let name = topic.name.clone().unwrap_or_default();
            topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
        });
        let ends = offsets(&self.admin, keys, END).await?;
        let at = self.env.now();
        let mut groups = BTreeMap::new();
        for group in self.admin.list_groups(&[], &[]).await? {
            let positions = positions(&self.admin, &group.group_id).await.ok();
            let state = group.group_state.to_string();
            groups.insert(group.group_id, GroupAt { state, positions, behind_ms: None });
        }
        let cluster = self.admin.cluster();
        for lag in cluster.lag_meter().groups(cluster, None).await?.groups {
            if let Some(group) = groups.get_mut(&lag.id) {
                group.behind_ms = lag.time().ms(self.env.clock().wall_ms());
            }
        }
        let brokers: Vec<String> =
            answer.brokers.iter().map(|it| format!("{}:{}", it.host, it.port)).collect();
        let mut page = self.scraper.page(&brokers).await;
        if page.as_ref().is_none_or(|page| page.bytes_in.is_empty()) {
            let ids: Vec<i32> = answer.brokers.iter().map(|it| it.node_id).collect();
            page = page.clone().unwrap_or_default().with_traffic(&self.admin, &ids).await.or(page);
        }
        Ok(Sample { at, brokers: brokers.len(), ends, groups, page })
    }
}
