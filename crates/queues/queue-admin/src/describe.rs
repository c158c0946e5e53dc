//! Finds the queues of a cluster, with their depth and dead letters.

use std::collections::BTreeSet;
use std::ops::Range;

use client_core::{Admin, BoxFuture, ErrorCode, Partitions, queue};
use futures_util::future::join_all;
use serde::Serialize;
use system_topics::jobs::amqp_dead_letter_topic;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::push::{PUSH_CLIENT_ID, Push, push_statuses};
use crate::settings::{self, GROUP_RESOURCE, Settings, is_amqp};
use crate::{Error, parked, reader, warnings};

/// Queues that are described at the same time.
const CONCURRENCY: usize = 16;
/// Its bit in the authorized operations.
const DESCRIBE_CONFIGS: i32 = 1 << 10;

/// A figure is `None` if it is unknown: Apache Kafka reports only the depth.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Queue {
    pub name: String,
    pub topics: Vec<String>,
    /// Members of the group, without the one that pushes. AMQP consumers are not members.
    pub consumers: Option<usize>,
    /// Unfinished records, including those in flight and the delayed ones.
    pub depth: Option<i64>,
    pub in_flight: Option<i64>,
    pub delayed: Option<i64>,
    pub oldest_age_ms: Option<i64>,
    pub dead_letter_topic: Option<String>,
    /// The records in that topic, or without one the parked records.
    pub dead_letters: Option<i64>,
    /// The offsets of the parked records.
    #[serde(skip)]
    pub parked: Partitions<Vec<Range<i64>>>,
    pub is_amqp: bool,
    pub push: Option<Push>,
    pub partitions: Vec<PartitionDepth>,
    pub settings: Settings,
    /// What could not be read.
    pub errors: Vec<String>,
    /// What loses or holds up records. Only [`describe`] looks for it.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct PartitionDepth {
    pub topic: String,
    pub partition: i32,
    pub start_offset: i64,
    pub depth: i64,
    pub in_flight: Option<i64>,
    pub delayed: Option<i64>,
    pub oldest_age_ms: Option<i64>,
}

impl Queue {
    pub(crate) fn group(&self) -> Str {
        Str::copy_from(&self.name)
    }

    pub(crate) fn topic_names(&self) -> Vec<Str> {
        self.topics.iter().map(|topic| Str::copy_from(topic)).collect()
    }

    /// A change must not rely on an incomplete description.
    pub(crate) fn check_complete(&self) -> Result<(), Error> {
        self.errors.first().map_or(Ok(()), |error| Err(Error::Rejected(error.clone())))
    }

    /// Whether its dead letters are parked in its own topics.
    pub(crate) fn parks(&self) -> bool {
        self.dead_letter_topic.is_none() && self.dead_letters.is_some()
    }

    pub(crate) fn dead_letters_name(&self) -> Result<Str, Error> {
        let name = &self.name;
        self.dead_letter_topic.as_deref().map(Str::copy_from).ok_or_else(|| {
            Error::Rejected(if self.is_amqp {
                format!("the dead letters of {name} go to its AMQP dead letter exchange")
            } else {
                format!("queue {name} has no dead letter topic")
            })
        })
    }

    fn note<T>(&mut self, what: &str, result: Result<T, client_core::Error>) -> Option<T> {
        let failed =
            |error| self.errors.push(format!("cannot read the {what} of {}: {error}", self.name));
        result.map_err(failed).ok()
    }
}

/// Returns the queues that the client may see, by name.
///
/// # Errors
/// The groups cannot be listed. Failures of single queues are in [`Queue::errors`].
pub fn list(admin: &Admin) -> BoxFuture<'_, Result<Vec<Queue>, Error>> {
    Box::pin(async move {
        let mut all = visible_settings(admin, share_groups(admin).await?).await?.into_iter();
        let mut queues = Vec::new();
        while all.len() > 0 {
            let some = all.by_ref().take(CONCURRENCY);
            let some: Vec<_> =
                some.map(|(name, settings)| measure(admin, name, settings)).collect();
            queues.extend(join_all(some).await.into_iter().flatten());
        }
        add_push_statuses(admin, &mut queues).await?;
        Ok(queues)
    })
}

/// By queue; `None` if they cannot be counted.
type DeadLetterCounts = Vec<(String, Option<i64>)>;

/// Counts the records in the dead letter topics of all queues, given all share groups. Unlike
/// [`list`], it sends no requests for single queues, and does not wait for offline partitions.
///
/// # Errors
/// No broker can be reached.
pub fn count_dead_letters(
    admin: &Admin,
    share_groups: BTreeSet<Str>,
) -> BoxFuture<'_, Result<DeadLetterCounts, Error>> {
    Box::pin(async move {
        let all = visible_settings(admin, share_groups).await?;
        let topic_of = |group: &Str, settings: &Settings| match settings.dead_letter_topic() {
            Some(topic) => Some(Str::copy_from(topic)),
            None => amqp_dead_letter_topic(group).map(Str::from),
        };
        let mut topics = BTreeSet::new();
        topics.extend(all.iter().filter_map(|(group, own)| topic_of(group, own.as_ref().ok()?)));
        let topics = Vec::from_iter(topics);
        let snapshot = admin.cluster().snapshot(Some(&topics[..])).await?;
        let mut led = snapshot.partitions(&|_| true);
        led.retain(|at| snapshot.leader(&at.0, at.1).is_some());
        let starts = admin.offsets(led.clone(), EARLIEST, false).await?;
        let mut spans = Partitions::new();
        for (at, end) in admin.offsets(led, LATEST, false).await? {
            if let (Some(Ok(start)), Ok(end)) = (starts.get(&at), end) {
                spans.insert(at, *start..end);
            }
        }
        let counts = backup::count_offsets(admin.cluster(), &spans).await;
        let count = |group: &Str, settings: Option<&Settings>| -> Option<i64> {
            let Some(name) = topic_of(group, settings?) else { return Some(0) };
            let Some(topic) = snapshot.topics.get(&name) else {
                return (!snapshot.errors.contains_key(&name)).then_some(0);
            };
            (0..topic.count()).map(|index| counts.get(&(name.clone(), index)).copied()).sum()
        };
        Ok(all
            .iter()
            .map(|(group, own)| (group.to_string(), count(group, own.as_ref().ok())))
            .collect())
    })
}

async fn visible_settings(
    admin: &Admin,
    groups: BTreeSet<Str>,
) -> Result<Vec<(Str, Result<Settings, client_core::Error>)>, Error> {
    let operations = admin.cluster().own_cluster_operations().await;
    let may_list = operations.ok().is_none_or(|bits| bits & DESCRIBE_CONFIGS != 0);
    let mut all = settings_of(admin, groups, may_list).await?;
    all.retain(|(name, _)| !settings::is_internal(name));
    Ok(all)
}

/// Describes one queue.
///
/// # Errors
/// There is no such queue.
pub fn describe<'a>(admin: &'a Admin, name: &'a str) -> BoxFuture<'a, Result<Queue, Error>> {
    Box::pin(async move {
        let group = Str::copy_from(name);
        let settings = settings::read(admin, std::slice::from_ref(&group)).await?.remove(name);
        let found =
            measure(admin, group, settings.unwrap_or_else(|| Ok(Settings::default()))).await;
        let mut queue = found.ok_or_else(|| Error::NotFound(name.to_owned()))?;
        add_push_statuses(admin, std::slice::from_mut(&mut queue)).await?;
        queue.warnings = warnings::of_settings(&queue.settings);
        queue.warnings.append(&mut warnings::of_topics(admin, &queue).await);
        let about_parked = parked::warning(admin, &queue).await;
        queue.warnings.extend(about_parked);
        Ok(queue)
    })
}

/// The settings of the share groups, and of the queues whose group does not exist yet.
pub(crate) async fn all_settings(
    admin: &Admin,
    may_list: bool,
) -> Result<Vec<(Str, Result<Settings, client_core::Error>)>, Error> {
    settings_of(admin, share_groups(admin).await?, may_list).await
}

async fn share_groups(admin: &Admin) -> Result<BTreeSet<Str>, client_core::Error> {
    let mut groups = admin.list_groups(&[], &[]).await?;
    groups.retain(|group| group.group_type.eq_ignore_ascii_case("share"));
    Ok(groups.into_iter().map(|group| group.group_id).collect())
}

/// The settings of these share groups, and of the queues that have no group yet.
async fn settings_of(
    admin: &Admin,
    groups: BTreeSet<Str>,
    may_list: bool,
) -> Result<Vec<(Str, Result<Settings, client_core::Error>)>, Error> {
    // This list needs a permission on the cluster, and older brokers lack it.
    let configured = if may_list {
        client_core::unless_withheld(admin.list_config_resources(&[GROUP_RESOURCE]).await)?
            .unwrap_or_default()
    } else {
        Vec::new()
    };
    let mut names = groups.clone();
    names.extend(configured.into_iter().map(|resource| resource.name));
    let mut all = settings::read(admin, &Vec::from_iter(names)).await?;
    all.retain(|name, settings| groups.contains(name) || settings.as_ref().is_ok_and(is_queue));
    Ok(all.into_iter().collect())
}

fn is_queue(settings: &Settings) -> bool {
    settings.0.keys().any(|name| queue::is_setting(name) || name == "push.url")
}

/// `None` if it is neither a share group nor has the settings of a queue.
async fn measure(
    admin: &Admin,
    group: Str,
    settings: Result<Settings, client_core::Error>,
) -> Option<Queue> {
    let mut queue = Queue { name: group.to_string(), is_amqp: is_amqp(&group), ..Queue::default() };
    let settings = queue.note("settings", settings).unwrap_or_default();
    let mut topics: BTreeSet<Str> =
        settings.topics().chain(settings.get("push.topic")).map(Str::copy_from).collect();
    match admin.describe_share_group(&group).await {
        Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {
            queue.consumers = is_queue(&settings).then_some(0);
            queue.consumers?;
        }
        described => {
            queue.consumers = queue.note("members", described).map(|described| {
                described.members.iter().filter(|it| it.client_id != *PUSH_CLIENT_ID).count()
            });
            let offsets = queue.note("offsets", admin.share_group_offsets(&group).await);
            if offsets.is_some() && !queue.is_amqp && settings.dead_letter_topic().is_none() {
                add_parked(admin, &mut queue, &settings).await;
            }
            topics.extend(offsets.into_iter().flatten().map(|((topic, _), _)| topic));
        }
    }
    queue.topics = topics.iter().map(Str::to_string).collect();
    add_depth(admin, &mut queue).await;
    if let Some(topic) = settings.dead_letter_topic() {
        let spans = reader::spans(admin, &[Str::copy_from(topic)]).await;
        if let Some(spans) = queue.note("dead letters", spans) {
            queue.dead_letters = Some(reader::count(admin, &spans).await);
        }
        queue.dead_letter_topic = Some(topic.to_owned());
    } else {
        let added = add_amqp_dead_letters(admin, &mut queue).await;
        queue.note("dead letters", added);
    }
    (queue.push, queue.settings) = (Push::of(&settings), settings);
    Some(queue)
}

async fn add_parked(admin: &Admin, queue: &mut Queue, settings: &Settings) {
    let found = admin.parked_records(&queue.group()).await;
    let Some(found) = queue.note("dead letters", found) else { return };
    queue.parked = found.into_iter().map(|(at, parked)| (at, parked.ranges)).collect();
    let wants_none = settings.0.contains_key(queue::DEAD_LETTER_TOPIC);
    queue.dead_letters = Some(parked::count(&queue.parked)).filter(|it| *it > 0 || !wants_none);
}

async fn add_depth(admin: &Admin, queue: &mut Queue) {
    let (group, topics) = (queue.group(), queue.topic_names());
    let stats = admin.cluster().retrying(|| admin.queue_stats(&group, &topics)).await;
    let Some(stats) = queue.note("depth", stats) else { return };
    let now_ms = admin.cluster().env().clock().wall_ms();
    for ((topic, partition), stats) in stats {
        queue.partitions.push(PartitionDepth {
            topic: topic.to_string(),
            partition,
            start_offset: stats.start_offset,
            depth: stats.depth,
            in_flight: stats.in_flight,
            delayed: stats.delayed,
            oldest_age_ms: stats.oldest_timestamp.map(|time| now_ms.saturating_sub(time).max(0)),
        });
    }
    let partitions = || queue.partitions.iter();
    queue.depth = Some(partitions().map(|it| it.depth).sum());
    queue.in_flight = partitions().map(|it| it.in_flight).sum();
    queue.delayed = partitions().map(|it| it.delayed).sum();
    queue.oldest_age_ms = partitions().filter_map(|it| it.oldest_age_ms).max();
}

/// Adds the messages that the AMQP server has parked. Their topic exists from the first one on, and a
/// client that may not read it sees none.
async fn add_amqp_dead_letters(admin: &Admin, queue: &mut Queue) -> Result<(), client_core::Error> {
    let Some(topic) = amqp_dead_letter_topic(&queue.name) else { return Ok(()) };
    if !crate::amqp::may_read(admin.cluster(), &topic).await? {
        return Ok(());
    }
    let spans = reader::spans(admin, &[Str::copy_from(&topic)]).await?;
    if !spans.is_empty() {
        queue.dead_letters = Some(reader::count(admin, &spans).await);
        queue.dead_letter_topic = Some(topic);
    }
    Ok(())
}

async fn add_push_statuses(admin: &Admin, queues: &mut [Queue]) -> Result<(), Error> {
    let pushed: Vec<Str> = queues.iter().filter(|it| it.push.is_some()).map(Queue::group).collect();
    let (mut statuses, gaps) = push_statuses(admin.cluster(), &pushed).await?.into_parts();
    for queue in queues {
        if let Some(push) = &mut queue.push {
            push.status = statuses.remove(&queue.name);
            push.unknown = gaps.first().filter(|_| push.status.is_none()).map(ToString::to_string);
        }
    }
    Ok(())
}
