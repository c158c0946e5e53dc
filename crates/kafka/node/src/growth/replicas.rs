//! Adds replicas to the topics that were created while the cluster had fewer than three brokers, and
//! spreads their leaders over the new brokers.
//!
//! The active broker with the lowest ID does this after every change of the brokers, until no replica is
//! missing. Each pass begins with what the metadata shows, so another broker can take over at any time.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, ConfigChange, Error, TOPIC_RESOURCE};
use config::ServerConfig;
use metadata::{BrokerRegistration, DEFAULT_REPLICAS, Image, ResourceType};
use reassignment::{MIN_IN_SYNC, Move, Need, Survey, throttle};
use wire::Str;

use super::Growth;
use super::growing_topics::{GrowingTopics, Key, Shortage};

/// The seconds between the first passes. These find topics whose creation was under way.
const PAUSES: [u64; 3] = [1, 4, 15];
/// The seconds between further passes, while a partition lacks replicas.
const PAUSE_MAX: u64 = 60;
/// After a copy has ended, others get this long to end too before the next ones start.
const BATCH_PAUSE: Duration = Duration::from_millis(200);

/// What this broker has started or taken over.
#[derive(Default)]
struct Progress {
    /// The partitions that move, each with the lowest partition epoch at which the move has begun.
    moving: BTreeMap<Key, i32>,
    /// Whether a throttle may be left to remove.
    may_throttle: bool,
    /// The rate that this broker has last asked for.
    rate: Option<u64>,
}

pub(super) async fn run(growth: &Growth) {
    let node_id = growth.config.load().node.node_id;
    let mut progress = Progress::default();
    let mut brokers = Vec::new();
    while growth.wait_for(|image| usable_brokers(image, node_id) != brokers).await {
        brokers = usable_brokers(&growth.metadata.image(), node_id);
        // Another broker, or an earlier run of this one, may have left its throttle.
        progress.may_throttle |= stored_rate(&growth.metadata.image()).is_some();
        if brokers.is_empty() || (brokers.len() < 2 && !progress.may_throttle) {
            continue;
        }
        let ids = Vec::from_iter(brokers.iter().map(|(id, _)| *id));
        tokio::select! {
            biased;
            _ = growth.wait_for(|image| usable_brokers(image, node_id) != brokers) => {}
            () = progress.complete(growth, &ids) => {}
        }
    }
}

/// The IDs and epochs of the brokers that take replicas; none unless this node has to grow the topics.
fn usable_brokers(image: &Image, node_id: i32) -> Vec<(i32, i64)> {
    let active = || image.cluster.brokers.values().filter(|it| it.is_active());
    if active().next().is_none_or(|it| it.id != node_id) || !image.cluster.grows_topics() {
        return Vec::new();
    }
    active().filter(|it| !is_drained(image, it)).map(|it| (it.id, it.epoch)).collect()
}

/// The setting shows before the broker has confirmed it.
fn is_drained(image: &Image, broker: &BrokerRegistration) -> bool {
    let cordon =
        image.configs.value(ResourceType::Broker, &broker.id.to_string(), "cordoned.log.dirs");
    !broker.has_uncordoned_directory() || cordon.is_some_and(|it| it.trim() == "*")
}

/// The brokers' rate, if growth or a command has set it.
fn stored_rate(image: &Image) -> Option<u64> {
    throttle::own_rate(image.configs.value(ResourceType::Broker, "", throttle::RATES[0])?)
}

fn has_ended(image: &Image, key: &Key, epoch: i32) -> bool {
    let (topic, index) = key;
    let partition = image.topics.partition(topic, *index);
    partition.is_none_or(|it| it.partition_epoch >= epoch && !it.is_reassigning())
}

impl Progress {
    async fn complete(&mut self, growth: &Growth, usable: &[i32]) {
        let mut pauses = PAUSES.into_iter().peekable();
        loop {
            let is_unfinished = Box::pin(self.pass(growth, usable)).await.unwrap_or_else(|error| {
                tracing::warn!("cannot add replicas on the new brokers: {error}");
                true
            });
            let Some(seconds) =
                pauses.peek().copied().or_else(|| is_unfinished.then_some(PAUSE_MAX))
            else {
                return;
            };
            let is_any_done = |image: &Image| {
                self.moving.iter().any(|(key, epoch)| has_ended(image, key, *epoch))
            };
            tokio::select! {
                biased;
                true = growth.wait_for(is_any_done) => growth.env.sleep(BATCH_PAUSE).await,
                () = growth.env.sleep(Duration::from_secs(seconds)) => {
                    pauses.next();
                }
            }
        }
    }

    /// Returns whether anything is left to do.
    async fn pass(&mut self, growth: &Growth, usable: &[i32]) -> Result<bool, Error> {
        let image = growth.metadata.image();
        let config = growth.config.load_full();
        let topics = GrowingTopics::of(&config);
        let Shortage { needs, copying, has_other_moves } = topics.shortage(&image, usable);
        let mut elections = Vec::new();
        for (key, epoch) in std::mem::replace(&mut self.moving, copying) {
            let (topic, index) = &key;
            let Some(partition) = image.topics.partition(topic, *index) else { continue };
            if has_ended(&image, &key, epoch) && !partition.has_preferred_leader() {
                elections.push(key);
            } else if partition.partition_epoch < epoch {
                // This broker's metadata may be yet to show the move.
                self.moving.insert(key, epoch);
            }
        }
        let is_copying = self.moving.iter().any(|(key, _)| is_reassigning(&image, key));
        self.may_throttle |= is_copying;
        if !elections.is_empty() && config.replication.auto_leader_rebalance_enable {
            growth.admin()?.elect_leaders(false, Some(elections)).await?;
        }
        if has_other_moves {
            return Ok(!needs.is_empty() || self.may_throttle);
        }
        let mut has_started = false;
        if !needs.is_empty() {
            let admin = growth.admin()?;
            remove_outdated_minimums(&admin, &image, &topics, &needs).await?;
            has_started = self.start(&admin, &image, &config, &needs).await?;
        }
        if self.may_throttle && !has_started {
            self.update_throttle(growth, &image, is_copying).await?;
        }
        Ok(self.may_throttle || needs.values().any(|need| *need != Need::Leaders))
    }

    /// Follows the setting while replicas are copied, and removes the throttle afterwards.
    async fn update_throttle(
        &mut self,
        growth: &Growth,
        image: &Image,
        is_copying: bool,
    ) -> Result<(), Error> {
        let wanted = growth.config.load().balancer_throttle();
        let stored = image.configs.value(ResourceType::Broker, "", throttle::RATES[0]);
        let own = stored_rate(image);
        // Any other such rate is that of a command, which removes the throttles when it ends.
        if own.is_none_or(|rate| rate == self.rate.unwrap_or(wanted)) {
            if is_copying && own.is_some_and(|rate| rate != wanted) {
                throttle::limit(&growth.admin()?, wanted).await?;
                self.rate = Some(wanted);
            } else if !is_copying && stored.is_some() {
                throttle::lift(&growth.admin()?).await?;
            }
        }
        self.may_throttle = is_copying;
        Ok(())
    }

    /// Starts the next moves. Returns false if there are none, as when no disk has room.
    async fn start(
        &mut self,
        admin: &Admin,
        image: &Image,
        config: &ServerConfig,
        needs: &BTreeMap<Str, Need>,
    ) -> Result<bool, Error> {
        let survey = Survey::of(admin).await?;
        let may_take = |topic: &str, id: i32| {
            let settings = image.configs.of(ResourceType::Topic, topic);
            image.cluster.broker(id).is_some_and(|it| it.is_active() && !is_drained(image, it))
                && !image.cluster.degraded.contains_key(&id)
                && settings.is_none_or(|it| image.replica_obstacle(id, it).is_none())
        };
        let room = survey.room(config.balancer_disk_limit());
        let mut moves = reassignment::grow(&survey.layout, needs, room, may_take);
        moves.retain(|it| !survey.under_way.contains_key(&(it.topic.clone(), it.index)));
        if moves.is_empty() {
            return Ok(false);
        }
        tracing::info!("spreading {} partitions over the new brokers", moves.len());
        for Move { topic, index, .. } in &moves {
            let epoch = image.topics.partition(topic, *index).map_or(0, |it| it.partition_epoch);
            self.moving.insert((topic.clone(), *index), epoch.saturating_add(1));
        }
        self.may_throttle = true;
        let rate = config.balancer_throttle();
        self.rate = Some(rate);
        reassignment::advance(admin, &survey, &moves, rate).await?;
        Ok(true)
    }
}

fn is_reassigning(image: &Image, key: &Key) -> bool {
    let (topic, index) = key;
    image.topics.partition(topic, *index).is_some_and(|it| it.is_reassigning())
}

/// Lets the cluster's default apply to the internal topics that get their third replica.
async fn remove_outdated_minimums(
    admin: &Admin,
    image: &Image,
    topics: &GrowingTopics<'_>,
    needs: &BTreeMap<Str, Need>,
) -> Result<(), Error> {
    for (name, need) in needs {
        let minimum = image.configs.value(ResourceType::Topic, name, MIN_IN_SYNC);
        if *need == Need::Replicas(DEFAULT_REPLICAS)
            && minimum.is_some_and(|it| it.as_str() == "1")
            && topics.has_outdated_minimum(name)
        {
            let change = (Str::from_static(MIN_IN_SYNC), ConfigChange::Delete);
            admin.alter_configs(TOPIC_RESOURCE, name, vec![change]).await?;
        }
    }
    Ok(())
}
