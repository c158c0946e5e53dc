//! Finds what is wrong with a cluster, and says what to do.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sorting::SharedSort as _;

use crate::api::groups;
use crate::connectors::Connector;
use crate::survey::{ClusterSnapshot, Group, Topic};
use crate::words::{count, duration, grouped};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Level {
    Error,
    Warning,
}

/// What a problem is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// The cluster does not answer, or a broker is down, demoted or degraded.
    Broker,
    /// Partitions have no leader.
    Leader,
    /// Partitions lack replicas, or the balancer cannot place them well.
    Replica,
    Disk,
    Connector,
    Lag,
    /// Uploads to tiered storage or backups are behind.
    Storage,
    /// A mirror link is behind, or has a problem.
    Mirror,
    /// A push subscription is failing or blocked.
    Push,
    /// An Iceberg table is not being written.
    Table,
}

/// Something that is wrong, for people.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Problem {
    pub(crate) kind: Kind,
    /// The thing that it is about, such as a group.
    pub(crate) subject: String,
    level: Level,
    pub(crate) title: String,
    /// What it means, and what to do.
    pub(crate) advice: String,
    /// The address of the page that shows it.
    pub(crate) link: String,
}

/// A disk with less room than this share is reported.
const FREE_RATIO_MIN: f64 = 0.1;
/// Groups that read more slowly than others write are reported when they are this many records
/// behind.
const LAG_MIN: i64 = 1_000;
/// Names that a sentence lists.
const NAMES_MAX: usize = 3;
/// Problems of one kind that are told one by one.
const EACH_MAX: usize = 5;

/// `a, b, c and 4 more`.
fn names(all: &[&str]) -> String {
    let first = all.iter().take(NAMES_MAX).copied().collect::<Vec<_>>().join(", ");
    match all.len().saturating_sub(NAMES_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

impl Problem {
    fn new(
        (kind, subject): (Kind, impl ToString),
        level: Level,
        title: String,
        advice: impl Into<String>,
        link: &str,
    ) -> Self {
        let (subject, advice, link) = (subject.to_string(), advice.into(), link.to_owned());
        Self { kind, subject, level, title, advice, link }
    }

    /// By this name it is the same problem tomorrow.
    pub(crate) fn name(&self) -> String {
        let kind = match self.kind {
            Kind::Broker => "broker",
            Kind::Leader => "leader",
            Kind::Replica => "replica",
            Kind::Disk => "disk",
            Kind::Connector => "connector",
            Kind::Lag => "lag",
            Kind::Storage => "storage",
            Kind::Mirror => "mirror",
            Kind::Push => "push",
            Kind::Table => "table",
        };
        format!("{kind}/{}", self.subject)
    }

    pub(crate) fn is_error(&self) -> bool {
        self.level == Level::Error
    }

    /// A group has not read what was written longer ago than it may.
    pub(crate) fn late(group: &str, lag: i64, limit_seconds: u64) -> Self {
        let time = duration(limit_seconds.saturating_mul(1_000));
        let title = format!("Consumer group {group} is more than {time} behind");
        let advice = format!(
            "Lag is {}. The group's page shows the cause.",
            count(lag, "record", "records")
        );
        let link = groups::link(group);
        Self::new((Kind::Lag, group), Level::Warning, title, advice, &link)
    }

    pub(crate) fn more_late(count_of_groups: usize) -> Self {
        let title =
            format!("{} lagging", count(count_of_groups, "more group is", "more groups are"));
        let link = "/groups?sort=lag&down=1";
        Self::new((Kind::Lag, "others"), Level::Warning, title, "See the list of groups.", link)
    }

    /// What a receiver of alerts gets to see whether it is reached.
    pub(crate) fn test() -> Self {
        let title = "This is a test".to_owned();
        let advice = "A test alert was sent from the console. No action is needed.";
        Self::new((Kind::Broker, "test"), Level::Warning, title, advice, "/alerts")
    }

    pub(crate) fn unreachable(failure: &str) -> Self {
        let title = "The cluster is unreachable".to_owned();
        let advice = format!(
            "This is the last known state. Check that the brokers are running and reachable from \
             this host. Cause: {failure}"
        );
        Self::new((Kind::Broker, "cluster"), Level::Error, title, advice, "/brokers")
    }

    /// Returns `None` if neither the connector nor a task has failed.
    pub(crate) fn failed_tasks(connector: &Connector) -> Option<Self> {
        let (name, failures) = (&connector.name, connector.failures());
        let title = format!("Connector {name} has failed");
        let advice = format!(
            "{} failed. Open the connector to see the error, fix its config, then restart it.",
            count(failures, "task", "tasks")
        );
        let link = format!("/connectors/{}", web::url::encode(name));
        (failures > 0)
            .then(|| Self::new((Kind::Connector, name), Level::Error, title, advice, &link))
    }
}

/// The problems of a cluster.
pub(crate) fn find(snapshot: &ClusterSnapshot, connectors: &[Connector]) -> Vec<Problem> {
    let mut problems = Vec::new();
    replicas(snapshot, &mut problems);
    health(snapshot, &mut problems);
    disks(snapshot, FREE_RATIO_MIN, &mut problems);
    balancer(snapshot, &mut problems);
    storage(snapshot, &mut problems);
    mirrors(snapshot, &mut problems);
    pushes(snapshot, &mut problems);
    tables(snapshot, &mut problems);
    problems.extend(connectors.iter().filter_map(Problem::failed_tasks));
    lags(snapshot, connectors, &mut problems);
    problems
}

pub(crate) fn replicas(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    let present: BTreeSet<i32> = snapshot.brokers.iter().map(|broker| broker.id).collect();
    let partitions = || snapshot.topics.iter().flat_map(|topic| &topic.partitions);
    let absent: BTreeSet<i32> = partitions()
        .flat_map(|partition| partition.replicas.iter().copied())
        .filter(|id| !present.contains(id))
        .collect();
    for id in absent.iter().take(EACH_MAX) {
        let advice = "It hosts replicas but is not in the cluster. Restart it; if it is permanently lost, \
             reassign its replicas to other brokers.";
        let (subject, title) = ((Kind::Broker, id), format!("Broker {id} is down"));
        problems.push(Problem::new(subject, Level::Error, title, advice, "/brokers"));
    }
    if absent.len() > EACH_MAX {
        let more = absent.len() - EACH_MAX;
        let title = format!("{} down", count(more, "more broker is", "more brokers are"));
        let (subject, advice) = ((Kind::Broker, "others"), "See the list of brokers.");
        problems.push(Problem::new(subject, Level::Error, title, advice, "/brokers"));
    }
    let with = |count: fn(&Topic) -> usize| {
        let found = snapshot.topics.iter().filter(move |topic| count(topic) > 0);
        let found: Vec<&str> = found.map(|topic| topic.name.as_str()).collect();
        let partitions = snapshot.topics.iter().map(count).sum::<usize>();
        (!found.is_empty()).then_some((found, partitions))
    };
    if let Some((topics, partitions)) = with(Topic::without_leader) {
        let title = format!(
            "{} offline (no leader): producing and consuming fail",
            count(partitions, "partition is", "partitions are")
        );
        let advice = format!(
            "In {}. A leader is elected when a broker with an in-sync replica returns; start the \
             brokers that are down.",
            names(&topics)
        );
        let subject = (Kind::Leader, "partitions");
        problems.push(Problem::new(subject, Level::Error, title, advice, "/topics?state=bad"));
    }
    if let Some((topics, partitions)) = with(Topic::under_replicated) {
        let title =
            format!("{} under-replicated", count(partitions, "partition is", "partitions are"));
        let advice = format!(
            "In {}. This is expected briefly after a restart. If it persists, a broker is down or \
             too slow.",
            names(&topics)
        );
        let subject = (Kind::Replica, "partitions");
        problems.push(Problem::new(subject, Level::Warning, title, advice, "/topics?state=bad"));
    }
}

/// Brokers that are demoted or degraded.
fn health(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    let health = &snapshot.health;
    let only_degraded = health.degraded.keys().filter(|id| !health.demoted.contains_key(*id));
    for id in only_degraded.chain(health.demoted.keys()) {
        let Some((state, reason)) = health.of(*id) else { continue };
        let advice = if health.demoted.contains_key(id) {
            format!("It gives up its leaderships until you run ottla cluster promote {id}.")
        } else if health.in_effect.contains(id) {
            "It gives up its leaderships until it has recovered. Check its log.".to_owned()
        } else {
            "Most brokers are degraded, so no leader moves. Look for a common cause.".to_owned()
        };
        let subject = (Kind::Broker, format!("health/{id}"));
        let title = format!("Broker {id} is {state}: {reason}");
        problems.push(Problem::new(subject, Level::Warning, title, advice, "/brokers"));
    }
}

/// Disks that were lost or have less than this share of their room.
pub(crate) fn disks(snapshot: &ClusterSnapshot, room_min: f64, problems: &mut Vec<Problem>) {
    for broker in &snapshot.brokers {
        for dir in &broker.dirs {
            let id = broker.id;
            let subject = (Kind::Disk, format!("{id}:{}", dir.path));
            if dir.is_offline {
                let title = format!("Broker {id} has an offline log directory: {}", dir.path);
                let advice = "Its disk reported an I/O error. Check the broker's log, then restart the \
                     broker.";
                problems.push(Problem::new(subject, Level::Error, title, advice, "/brokers"));
            } else if dir.total_bytes > 0
                && (dir.usable_bytes as f64) < dir.total_bytes as f64 * room_min
            {
                let percent = dir.usable_bytes * 100 / dir.total_bytes;
                let title = format!("The disk of broker {id} is almost full");
                let advice = format!(
                    "{percent} % is free. Shorten the retention of the largest topics, or add disk \
                     space."
                );
                let link = "/topics?sort=bytes&down=1";
                problems.push(Problem::new(subject, Level::Warning, title, advice, link));
            }
        }
    }
}

/// What self-balancing cannot solve: the first problem of each kind.
pub(crate) fn balancer(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    let mut kinds = BTreeSet::new();
    let all = snapshot.balancer.iter().flat_map(|status| &status.problems);
    for it in all.filter(|it| kinds.insert(&it.kind)) {
        let subject = (Kind::Replica, format!("balancer/{}", it.kind));
        problems.push(Problem::new(
            subject,
            Level::Warning,
            it.title.clone(),
            &it.advice,
            "/brokers",
        ));
    }
}

/// Uploads to tiered storage, and scheduled backups, that are behind.
pub(crate) fn storage(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    if let Some(refusal) = &snapshot.storage.refusal {
        let title = "A broker cannot use the store of tiered storage".to_owned();
        let (subject, advice) = ((Kind::Storage, "owner"), format!("Its log says: {refusal}."));
        problems.push(Problem::new(subject, Level::Error, title, advice, "/storage"));
    }
    let behind = || snapshot.storage.remote.iter().filter(|(_, remote)| remote.is_behind());
    if let Some(lag_ms) = behind().map(|(_, remote)| remote.lag_ms).max() {
        let title = format!("Uploads to tiered storage are {} behind", duration(lag_ms));
        let advice = format!(
            "In {}. Segments stay on the brokers' disks until they are uploaded. Test the object \
             store with ottla doctor, and check the brokers' logs.",
            names(&behind().map(|(name, _)| name.as_str()).collect::<Vec<_>>())
        );
        let subject = (Kind::Storage, "uploads");
        problems.push(Problem::new(subject, Level::Warning, title, advice, "/storage"));
    }
    if let Some(first) = snapshot.storage.damage.first() {
        let ranges = count(snapshot.storage.damage.len(), "damaged range", "damaged ranges");
        let title = format!("Tiered storage has {ranges}");
        let advice = format!("The {first}. Verify tiered storage to list all ranges.");
        problems.push(Problem::new(
            (Kind::Storage, "damage"),
            Level::Error,
            title,
            advice,
            "/storage",
        ));
    }
    for (topic, reason) in snapshot.storage.backups.iter().flat_map(|backups| &backups.failed) {
        let (title, key) =
            (format!("The backup of topic {topic} failed"), format!("backup/{topic}"));
        problems.push(Problem::new(
            (Kind::Storage, &key),
            Level::Error,
            title,
            reason.clone(),
            "/storage",
        ));
    }
    if let Some(backups) = snapshot.storage.backups.as_ref().filter(|backups| backups.is_behind()) {
        let title = format!("No backup was completed for {}", duration(backups.age_ms));
        let cause = match (&backups.error, backups.is_running) {
            (Some(error), _) => format!("The last attempt failed: {error}"),
            (None, true) => "One is still running.".to_owned(),
            (None, false) => "Check the brokers' logs.".to_owned(),
        };
        let advice = format!("One is due every {}. {cause}", duration(backups.interval_ms));
        let subject = (Kind::Storage, "backups");
        problems.push(Problem::new(subject, Level::Error, title, advice, "/storage"));
    }
}

/// Mirror links that have a problem or are behind, also paused ones.
pub(crate) fn mirrors(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    for link in snapshot.mirrors.iter().filter(|link| !link.phase.has_ended()) {
        let name = &link.name;
        let (level, title, advice) = if let Some(first) = link.problems.first() {
            (Level::Error, format!("Mirror link {name} has a problem"), format!("{first}."))
        } else if link.lag_ms > crate::survey::mirrors::LAG_MAX_MS {
            let title =
                format!("Mirror link {name} is {} behind", duration(link.lag_ms.unsigned_abs()));
            let advice =
                format!("It is {}. A failover now would lose that much.", link.phase.name());
            (Level::Warning, title, advice)
        } else {
            continue;
        };
        problems.push(Problem::new((Kind::Mirror, name), level, title, advice, "/mirrors"));
    }
}

/// Push subscriptions that deliver nothing although they are not paused.
pub(crate) fn pushes(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    let stuck = || snapshot.pushes.iter().filter(|(_, status)| status.is_problem());
    for (name, status) in stuck().take(EACH_MAX) {
        let title = format!("The push subscription of queue {name} is {}", status.state);
        let advice = format!("Cause: {}.", status.error.as_deref().unwrap_or("unknown"));
        let link = format!("/queues/{}", web::url::encode(name));
        problems.push(Problem::new((Kind::Push, name), Level::Error, title, advice, &link));
    }
    if let more @ 1.. = stuck().skip(EACH_MAX).count() {
        let more = count(more, "more push subscription is", "more push subscriptions are");
        let (title, advice) = (format!("{more} failing or blocked"), "See the list of queues.");
        problems.push(Problem::new((Kind::Push, "others"), Level::Error, title, advice, "/queues"));
    }
}

/// Iceberg tables that get no records although this cluster should write them.
pub(crate) fn tables(snapshot: &ClusterSnapshot, problems: &mut Vec<Problem>) {
    let stuck = || snapshot.tables.iter().filter(|table| table.state.is_problem() || table.is_slow);
    for table in stuck().take(EACH_MAX) {
        let title = format!("The Iceberg table of topic {} is not being written", table.topic);
        let advice = format!(
            "Cause: {}.",
            table.reason.as_deref().unwrap_or("unknown").trim_end_matches('.')
        );
        problems.push(Problem::new(
            (Kind::Table, &table.topic),
            Level::Error,
            title,
            advice,
            "/tables",
        ));
    }
    if let more @ 1.. = stuck().skip(EACH_MAX).count() {
        let more = count(more, "more Iceberg table is", "more Iceberg tables are");
        let (title, advice) = (format!("{more} not being written"), "See the list of tables.");
        problems.push(Problem::new((Kind::Table, "*"), Level::Error, title, advice, "/tables"));
    }
}

/// Whether a group's lag is a problem.
pub(crate) fn is_lagging(group: &Group) -> bool {
    // A table's group has no members, and its lag grows until each commit.
    let is_not_due = group.id.ends_with(system_topics::AMQP_DELAYED)
        || group.id.starts_with(system_topics::ICEBERG_GROUP_PREFIX);
    group.lag() >= LAG_MIN && !is_not_due && (group.is_unattended() || group.is_falling_behind())
}

fn lags(snapshot: &ClusterSnapshot, connectors: &[Connector], problems: &mut Vec<Problem>) {
    // A failed sink is already reported as such.
    let failed = connectors.iter().filter(|connector| connector.failures() > 0);
    let failed: BTreeSet<&str> = failed.filter_map(|sink| sink.group.as_deref()).collect();
    let late = |group: &&Group| is_lagging(group) && !failed.contains(group.id.as_str());
    let mut groups: Vec<&Group> = snapshot.groups.iter().flatten().filter(late).collect();
    groups.shared_sort_by_key(|group| std::cmp::Reverse(group.lag()));
    for group in groups.iter().take(EACH_MAX) {
        let about = if group.uncommitted() > 0 { "~" } else { "" };
        let (id, lag) = (&group.id, format!("{about}{}", grouped(group.lag())));
        let link = groups::link(id);
        let (title, advice) = if group.is_of_amqp() {
            (
                format!("AMQP queue {id} is growing ({lag} messages)"),
                "Start more consumers, or speed up processing.",
            )
        } else if group.has_members() {
            let advice = "Records are produced faster than the group consumes them. Add members, up to one \
                 per partition, or speed up processing.";
            (format!("Consumer group {id} is falling behind (lag {lag})"), advice)
        } else {
            let advice = "Start the application that uses the group, or delete the group if it is no \
                 longer needed.";
            (format!("Consumer group {id} has no active members (lag {lag})"), advice)
        };
        let subject = (Kind::Lag, id);
        problems.push(Problem::new(subject, Level::Warning, title, advice, &link));
    }
    if groups.len() > EACH_MAX {
        problems.push(Problem::more_late(groups.len() - EACH_MAX));
    }
}
