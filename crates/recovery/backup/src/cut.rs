//! A cut of a running cluster that tears no transaction.
//!
//! A transaction is torn if some of its commit markers are below the end offsets and some are not.
//! So the brokers are asked to hold commit decisions, and once no commit is in progress, offsets are
//! read. The cut is valid if no broker has begun to write commit markers between those two moments,
//! and if the same brokers had all coordinator shards at both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Cluster, ClusterSnapshot, Partitions, check};
use env::Instant;
use futures_util::future::join_all;
use system_topics::{CONSUMER_OFFSETS, CutOrder, Names, TRANSACTION_STATE};
use wire::extensions::{HoldRequest, HoldResponse};
use wire::offset_spec::LATEST;
use wire::{Str, Uuid};

use crate::brokers;
use crate::manifest::Group;
use crate::{Error, groups, topics};

/// The longest that a cut delays a commit.
const COMMITS_MS: i32 = 5_000;
/// How long commits that are in progress get to finish.
const DRAIN_MAX: Duration = Duration::from_secs(1);
const COMPACTION_MS: i32 = 120_000;
const RENEW_AFTER: Duration = Duration::from_secs(20);

/// Keeps compaction from beginning, so that no record above a cut replaces one below it.
pub(crate) struct Hold {
    cluster: Cluster,
    id: Uuid,
    brokers: Vec<i32>,
    renewed: Instant,
}

pub(crate) struct Cut {
    pub(crate) time_ms: i64,
    pub(crate) layout: ClusterSnapshot,
    pub(crate) ends: Partitions<i64>,
    pub(crate) groups: Vec<Group>,
}

type Responses = BTreeMap<i32, HoldResponse>;

impl Hold {
    /// It is in force after a cut, or after [`Hold::begin`].
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let env = cluster.env();
        let id = Uuid::from_halves(env.random().u64(), env.random().u64());
        Hold { cluster: cluster.clone(), id, brokers: Vec::new(), renewed: env.now() }
    }

    pub(crate) async fn begin(&mut self) -> Result<(), Error> {
        self.brokers = brokers::snapshot(&self.cluster, Some(&[])).await?.broker_ids();
        self.send(0, COMPACTION_MS).await.map(drop)
    }

    async fn send(&mut self, commits_ms: i32, compaction_ms: i32) -> Result<Responses, Error> {
        self.renewed = self.cluster.env().now();
        let request =
            HoldRequest { hold_id: self.id, commits_ms, compaction_ms, ..HoldRequest::default() };
        let calls: Vec<_> =
            self.brokers.iter().map(|id| brokers::call(&self.cluster, *id, &request)).collect();
        let mut responses = Responses::new();
        for (response, broker) in join_all(calls).await.into_iter().zip(&self.brokers) {
            let response = response?;
            check(response.error_code, response.error_message.as_deref())?;
            responses.insert(*broker, response);
        }
        Ok(responses)
    }

    /// Renews the hold, and checks that it has been in force at each of `sources` since the cut.
    pub(crate) async fn confirm(&mut self, sources: &BTreeSet<i32>) -> Result<(), Error> {
        let responses = self.send(0, COMPACTION_MS).await?;
        // Where it had lapsed, this request has begun another hold.
        self.brokers.retain(|id| responses[id].was_held);
        match sources.iter().find(|id| !self.brokers.contains(id)) {
            None => Ok(()),
            Some(id) => Err(Error::Interrupted(format!(
                "broker {id} has restarted or joined while compacted topics were read"
            ))),
        }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.cluster.env().now() - self.renewed >= RENEW_AFTER
    }

    /// The hold expires by itself at a broker that cannot be reached.
    pub(crate) async fn release(&mut self) {
        _ = self.send(0, 0).await;
        self.brokers.clear();
    }

    /// Takes a cut of one topic, or else of all topics and consumer groups.
    pub(crate) async fn cut(&mut self, topic: Option<&Str>, names: &Names) -> Result<Cut, Error> {
        // Commits must not be held again and again for a cut that cannot succeed.
        let layout = brokers::snapshot(&self.cluster, None).await?;
        let needed = layout.partitions(&|name| {
            name == TRANSACTION_STATE || topic.is_none_or(|only| **only == *name)
        });
        let is_offline = |(name, index): &&(Str, i32)| {
            layout.leader_of_same(name, layout.topics[name].id, *index).is_none()
        };
        if let Some((name, index)) = needed.iter().find(is_offline) {
            return Err(Error::Interrupted(format!("{name}-{index} has no leader")));
        }
        self.begin().await?;
        let result = self.read_while_held(topic, names).await;
        let after = self.send(0, COMPACTION_MS).await;
        let ((before, cut), after) = (result?, after?);
        let is_unchanged = |(id, before): (&i32, &HoldResponse)| {
            after[id].was_held
                && after[id].commits_begun == before.commits_begun
                && after[id].transaction_shards == before.transaction_shards
                && after[id].group_shards == before.group_shards
        };
        let has_all = |topic: &str, shards: fn(&HoldResponse) -> &[i32]| {
            let held: BTreeSet<i32> = before.values().flat_map(shards).copied().collect();
            held.len() >= cut.layout.topics.get(topic).map_or(0, |it| it.partitions.len())
        };
        let reason = if !before.iter().all(is_unchanged) || cut.layout.broker_ids() != self.brokers
        {
            "brokers or coordinators have changed, or transactions were committed meanwhile"
        } else if !has_all(TRANSACTION_STATE, |it| &it.transaction_shards) {
            "a transaction coordinator is not available"
        } else if topic.is_none() && !has_all(CONSUMER_OFFSETS, |it| &it.group_shards) {
            "a group coordinator is not available"
        } else {
            return Ok(cut);
        };
        Err(Error::Interrupted(format!("cannot take a consistent cut: {reason}")))
    }

    async fn read_while_held(
        &mut self,
        topic: Option<&Str>,
        names: &Names,
    ) -> Result<(Responses, Cut), Error> {
        let cluster = self.cluster.clone();
        let env = cluster.env();
        let deadline = env.now() + DRAIN_MAX;
        self.send(COMMITS_MS, COMPACTION_MS).await?;
        let before = loop {
            let responses = self.send(COMMITS_MS, COMPACTION_MS).await?;
            if responses.values().all(|response| response.committing == 0) {
                break responses;
            }
            if env.now() >= deadline {
                let text = "cannot take a consistent cut: a commit does not finish; is a partition offline?";
                return Err(Error::Interrupted(text.to_owned()));
            }
            env.sleep(Duration::from_millis(2)).await;
        };
        let time_ms = env.clock().wall_ms();
        // Groups come first: an offset is committed after the work that it stands for.
        let groups = match topic {
            Some(_) => Vec::new(),
            None => groups::read(&cluster, &self.brokers).await?,
        };
        let layout = brokers::snapshot(&cluster, None).await?;
        let mut ends = Partitions::new();
        for order in [CutOrder::BeforeRecords, CutOrder::WithRecords, CutOrder::AfterRecords] {
            let partitions = layout.partitions(&|name| {
                names.cut_order(name) == order
                    && topic.map_or_else(|| !topics::is_left_out(name), |only| **only == *name)
            });
            ends.append(&mut brokers::offsets(&cluster, partitions, LATEST).await?);
        }
        Ok((before, Cut { time_ms, layout, ends, groups }))
    }
}
