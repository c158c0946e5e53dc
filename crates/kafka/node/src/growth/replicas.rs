//! Adds replicas to the topics that were created while the cluster had fewer than three brokers, and
//! spreads their leaders over the new brokers. While no application has a topic, further brokers get
//! their share of the internal topics too, so that a new cluster starts balanced.
//!
//! The active broker with the lowest ID does this after every change of the brokers, until no replica is
//! missing. Each pass begins with what the metadata shows, so another broker can take over at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Admin, ConfigChange, Error, TOPIC_RESOURCE};
use config::ServerConfig;
use metadata::{BrokerRegistration, DEFAULT_REPLICAS, Image, ResourceType};
use reassignment::{MIN_IN_SYNC, Move, Need, Survey, throttle};
use wire::{ErrorCode, Str};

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
    /// Whether the cluster had no topic of an application when its brokers last changed.
    is_new: bool,
}

pub(super) async fn run(growth: &Growth) {
    let node_id = growth.config.load().node.node_id;
    let mut progress = Progress::default();
    let mut brokers = Vec::new();
    while growth.wait_for(|image| usable_brokers(image, node_id) != brokers).await {
        brokers = usable_brokers(&growth.metadata.image(), node_id);
        *growth.failure.lock() = None;
        let image = growth.metadata.image();
        // An earlier run of a single broker may have left its throttle.
        if brokers.is_empty() || (brokers.len() < 2 && !is_throttled(&image)) {
            continue;
        }
        progress.is_new = GrowingTopics::of(&growth.config.load()).is_cluster_new(&image);
        drop(image);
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

/// The brokers' rate, if growth has set it.
fn own_rate(image: &Image) -> Option<u64> {
    let rate = image.configs.value(ResourceType::Broker, "", throttle::RATES[0])?;
    throttle::is_of_growth(rate).then(|| rate.parse().ok())?
}

/// Whether the growth of any broker has set a rate, or has listed a replica as throttled.
fn is_throttled(image: &Image) -> bool {
    let is_own = |entry: &str| entry.split_once(':').is_some_and(|it| throttle::is_of_growth(it.1));
    own_rate(image).is_some()
        || image.configs.of_type(ResourceType::Topic).iter().any(|(_, settings)| {
            let mut lists = throttle::REPLICAS.iter().filter_map(|name| settings.get(*name));
            lists.any(|list| list.split(',').any(is_own))
        })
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
            let result = Box::pin(self.pass(growth, usable)).await;
            *growth.failure.lock() = result.as_ref().err().map(ToString::to_string);
            let is_unfinished = result.unwrap_or_else(|error| {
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
        let Shortage { needs, copying, has_other_moves } =
            topics.shortage(&image, usable, self.is_new);
        let mut elections = Vec::new();
        for (key, epoch) in std::mem::replace(&mut self.moving, copying) {
            let (topic, index) = &key;
            let Some(partition) = image.topics.partition(topic, *index) else { continue };
            if !has_ended(&image, &key, epoch) {
                self.moving.insert(key, epoch);
            } else if !partition.has_preferred_leader() {
                elections.push(key);
            }
        }
        let is_copying = self.moving.keys().any(|key| is_reassigning(&image, key));
        let is_throttled = is_throttled(&image);
        let rate = config.balancer_throttle();
        if is_throttled && !is_copying {
            throttle::lift(&growth.admin()?).await?;
        } else if own_rate(&image).is_some_and(|stored| stored != rate) {
            throttle::limit_growth(&growth.admin()?, rate).await?;
        }
        if !elections.is_empty() && config.replication.auto_leader_rebalance_enable {
            growth.admin()?.elect_leaders(false, Some(elections)).await?;
        }
        if has_other_moves {
            return Ok(!needs.is_empty() || is_throttled || is_copying);
        }
        let mut has_started = false;
        if !needs.is_empty() {
            let admin = growth.admin()?;
            remove_outdated_minimums(&admin, &image, &topics, &needs).await?;
            let survey = Survey::of(&admin).await?;
            has_started = self.start(&admin, &survey, &image, &config, &needs).await?;
            check_visible(&admin, &survey, &needs).await?;
        }
        let lacks_replicas =
            |need: &Need| matches!(need, Need::Replicas(_) | Need::SameReplicas(_));
        Ok(has_started || is_copying || is_throttled || needs.values().any(lacks_replicas))
    }

    /// Starts the next moves. Returns false if there are none, as when no disk has room.
    async fn start(
        &mut self,
        admin: &Admin,
        survey: &Survey,
        image: &Image,
        config: &ServerConfig,
        needs: &BTreeMap<Str, Need>,
    ) -> Result<bool, Error> {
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
        let rate = config.balancer_throttle();
        if let Err(error) = reassignment::advance_growth(admin, survey, &moves, rate).await {
            // The next pass would set the throttle again as soon as it has removed it.
            throttle::lift(admin).await?;
            return Err(error);
        }
        Ok(true)
    }
}

/// Fails if ACLs hide a topic from the brokers, since a list of topics just leaves it out.
async fn check_visible(
    admin: &Admin,
    survey: &Survey,
    needs: &BTreeMap<Str, Need>,
) -> Result<(), Error> {
    let listed = BTreeSet::from_iter(reassignment::names(&survey.topics));
    let Some(missing) = needs.keys().find(|name| !listed.contains(*name)) else { return Ok(()) };
    let metadata = admin.cluster().metadata(Some(std::slice::from_ref(missing))).await?;
    let code = ErrorCode::TopicAuthorizationFailed;
    if metadata.topics.iter().any(|it| it.error_code == code.code()) {
        let message = "the brokers may not describe all topics".to_owned();
        return Err(Error::Refused { code, message });
    }
    Ok(())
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
