//! Decides whether a topic can be repartitioned, and says what that means for its clients.

use std::slice::from_ref;

use client_core::{Admin, BoxFuture, Error as ClientError};
use wire::ErrorCode;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::topic_change::{Action, KeyHash};

use crate::groups::{Group, Groups, check_hidden};
use crate::placement::Placement;
use crate::progress::{PARTITIONS_MAX, Progress};
use crate::reader::Reader;
use crate::repartition::{Occupant, find_copy};
use crate::sample::Sample;
use crate::topic::Topic;
use crate::{Error, Options, Plan, producers, references};

/// The most groups whose repeats are estimated. Each takes some requests.
const ESTIMATED_GROUPS_MAX: usize = 20;

pub(crate) struct Survey {
    pub(crate) topic: Topic,
    /// `None` if there is nothing to do, or an obstacle.
    pub(crate) placement: Option<Placement>,
    pub(crate) plan: Plan,
}

/// Plans a repartition, or the rest of one, without changing anything.
///
/// # Errors
/// The topic does not exist, or the cluster's state cannot be read.
pub fn plan_repartition<'a>(
    admin: &'a Admin,
    options: &'a Options,
) -> BoxFuture<'a, Result<Plan, Error>> {
    Box::pin(async move { Ok(survey(admin, options).await?.plan) })
}

pub(crate) async fn survey(admin: &Admin, options: &Options) -> Result<Survey, Error> {
    let topic = Topic::get(admin, &options.topic).await?;
    let mut plan = Plan::default();
    let targets = usize::try_from(options.partitions).unwrap_or(0);
    let copy = find_copy(admin, &topic).await?;
    if copy.is_none()
        && targets == topic.count()
        && !Box::pin(gathers_keys(admin, &topic, options, &mut plan)).await?
    {
        return Ok(Survey { topic, placement: None, plan });
    }
    match &copy {
        _ if targets == 0 || targets + topic.count() > PARTITIONS_MAX => plan.obstacles.push(format!(
            "the number of partitions must be at least 1, and with the present {} at most {PARTITIONS_MAX}",
            topic.count()
        )),
        None => plan.add_rejection(Box::pin(check_new_copy(admin, &topic, options)).await)?,
        Some((copy, _)) if copy.count() != targets => plan.obstacles.push(format!(
            "a repartition to {} partitions is unfinished; continue it, or end it with --cancel",
            copy.count()
        )),
        Some((copy, created_ms)) => {
            plan.add_rejection(topic.validate(admin, &copy.name, Action::Seal { token: 0 }).await)?;
            plan.add_rejection(check_tombstones(admin, &topic, *created_ms).await)?;
        }
    }
    references::add_offline_partition(&topic, &mut plan);
    if !plan.obstacles.is_empty() {
        return Ok(Survey { topic, placement: None, plan });
    }
    let progress = match &copy {
        Some((copy, _)) => Progress::load(admin, &topic, copy).await?,
        None => None,
    };
    let sample = Sample::of_both_ends(admin, &topic).await?;
    let earlier = progress.as_ref().map(|it| it.placement);
    let allows_strays = options.order_by_timestamp || earlier.is_some_and(|it| it.allows_strays);
    let hash =
        choose_hash(&sample, options, earlier.and_then(|it| it.hash), allows_strays, &mut plan);
    let placement = Placement { hash, allows_strays, sources: topic.count(), targets };
    let copied = progress.map_or(0, |it| it.last().records());
    Box::pin(add_copy(admin, &topic, options, placement, &sample, copied, &mut plan)).await?;
    Box::pin(add_groups(admin, &topic, placement, &mut plan)).await?;
    Box::pin(references::add_jobs(admin, &topic, &mut plan)).await;
    Box::pin(references::add_copy_readers(admin, &topic, &mut plan)).await?;
    Box::pin(producers::add_to_plan(admin, &topic, options, &mut plan)).await?;
    Box::pin(add_switch(admin, &topic, options, &mut plan)).await?;
    Ok(Survey { topic, placement: plan.obstacles.is_empty().then_some(placement), plan })
}

async fn check_new_copy(admin: &Admin, topic: &Topic, options: &Options) -> Result<(), Error> {
    if let Some(occupant) = Occupant::find(admin, &topic.name).await? {
        return Err(Error::Rejected(occupant.obstacle(&topic.name)));
    }
    let action = Action::Copy { partitions: options.partitions };
    topic.validate(admin, &topic.copy_name(), action).await
}

/// Whether a topic is copied although it keeps its number of partitions. That brings together the keys
/// that `add-partitions`, or producers that differ, have spread.
async fn gathers_keys(
    admin: &Admin,
    topic: &Topic,
    options: &Options,
    plan: &mut Plan,
) -> Result<bool, Error> {
    if topic.count() == 1 {
        return Ok(false);
    }
    if topic.leaders.iter().any(|leader| *leader < 0) {
        // The plan then names the offline partition.
        return Ok(options.order_by_timestamp);
    }
    let fitting = Sample::of_both_ends(admin, topic).await?.fitting();
    let Some(hash) = options.partitioner.filter(|_| options.order_by_timestamp) else {
        if fitting.is_empty() {
            let text = "some keys may be in two partitions; to bring their records together, add \
                        --partitioner and --order-by-timestamp";
            plan.warnings.push(text.to_owned());
        }
        return Ok(false);
    };
    // The sample can miss such keys, so only the repetition of a finished command has nothing to do.
    let replaced = topic.mark(admin).await?.replaced;
    let is_done =
        replaced.is_some_and(|it| it.partitions == options.partitions && it.hash == Some(hash));
    Ok(!is_done || !fitting.contains(&hash))
}

/// A copy that is older than the topic's tombstones may have a key without the record that deletes it.
pub(crate) async fn check_tombstones(
    admin: &Admin,
    topic: &Topic,
    created_ms: i64,
) -> Result<(), Error> {
    let settings = topic.settings(admin).await?;
    let age_ms = admin.cluster().env().clock().wall_ms().saturating_sub(created_ms);
    let is_compacted = settings.text("cleanup.policy").contains("compact");
    if is_compacted && settings.number("delete.retention.ms").is_some_and(|ms| ms < age_ms) {
        let text = "the copy is older than the topic's delete.retention.ms, and may lack tombstones; \
                    end it with --cancel, raise that setting, and begin again";
        return Err(Error::Rejected(text.to_owned()));
    }
    Ok(())
}

fn choose_hash(
    sample: &Sample,
    options: &Options,
    earlier: Option<KeyHash>,
    allows_strays: bool,
    plan: &mut Plan,
) -> Option<KeyHash> {
    let fitting = sample.fitting();
    let obstacle = match (options.partitioner.or(earlier), &fitting[..]) {
        (Some(hash), _) if earlier.is_some_and(|it| it != hash) => {
            "the unfinished copy has another partitioner; end it with --cancel".to_owned()
        }
        (Some(hash), _) if allows_strays || fitting.contains(&hash) => return Some(hash),
        (Some(hash), _) => format!(
            "some keys are not where {} puts them, and may be in two partitions; to order their \
             records by timestamp, add --order-by-timestamp",
            hash.name()
        ),
        (None, _) if sample.keys == 0 => return None,
        (None, [hash]) => return Some(*hash),
        (None, []) => "no known partitioner explains where the keys are: producers have one of \
                       their own, differ, or partitions were added; name the one that they will use \
                       with --partitioner, and add --order-by-timestamp"
            .to_owned(),
        (None, _) => "several partitioners fit the keys; name that of the producers with \
                      --partitioner: murmur2 (Java, Ottla), crc32 (librdkafka) or fnv1a (Sarama)"
            .to_owned(),
    };
    plan.obstacles.push(obstacle);
    None
}

async fn add_copy(
    admin: &Admin,
    topic: &Topic,
    options: &Options,
    placement: Placement,
    sample: &Sample,
    copied: i64,
    plan: &mut Plan,
) -> Result<(), Error> {
    let starts = topic.offsets(admin, EARLIEST).await?;
    let ends = topic.offsets(admin, LATEST).await?;
    let total: i64 = ends.iter().zip(&starts).map(|it| it.0 - it.1).sum();
    let records = (total - copied).max(0);
    let bytes = records.saturating_mul((sample.bytes / sample.records.max(1)) as i64);
    let keys = placement.hash.map(|it| format!(", keys by {}", it.name())).unwrap_or_default();
    let more = if copied > 0 { " more" } else { "" };
    let time =
        options.throttle.map(|rate| format!(", in about {} s", bytes as u64 / rate.max(1) + 1));
    plan.steps.push(format!(
        "copy up to {records}{more} records ({}) from {} to {} partitions{keys}{}",
        megabytes(bytes),
        placement.sources,
        placement.targets,
        time.unwrap_or_default()
    ));
    let stored = add_disk_space(admin, topic, records as f64 / total.max(1) as f64, plan).await?;
    let settings = topic.settings(admin).await?;
    let limit = settings.number("retention.bytes").filter(|it| *it >= 0);
    if let Some(limit) = limit.filter(|_| settings.text("cleanup.policy").contains("delete"))
        && placement.targets < placement.sources
    {
        let needed = limit.saturating_mul(placement.sources as i64) / placement.targets as i64;
        let text =
            format!("retention.bytes is per partition; to keep as much, raise it to {needed}");
        // The remote bytes of a tiered topic count too.
        let is_tiered = settings.text("remote.storage.enable") == "true";
        let size = stored.filter(|_| !is_tiered).unwrap_or(bytes);
        let list = if size / placement.targets as i64 > limit {
            &mut plan.obstacles
        } else {
            &mut plan.warnings
        };
        list.push(text);
    }
    Ok(())
}

/// `share` is the part that remains to be copied. Returns the bytes of one replica of all partitions.
async fn add_disk_space(
    admin: &Admin,
    topic: &Topic,
    share: f64,
    plan: &mut Plan,
) -> Result<Option<i64>, Error> {
    let (mut stored, mut free) = (0_i64, Vec::new());
    for broker in admin.cluster().metadata(Some(&[])).await?.brokers {
        let dirs = match admin.describe_log_dirs(broker.node_id, Some(topic.partitions())).await {
            Ok(dirs) => dirs,
            Err(ClientError::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => {
                let text = "you may not describe the cluster, so the disk space is not checked";
                plan.warnings.push(text.to_owned());
                return Ok(None);
            }
            Err(error) => {
                plan.warnings.push(format!("cannot check the disk space: {error}"));
                return Ok(None);
            }
        };
        let replicas = dirs.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
        stored += replicas.map(|it| it.partition_size).sum::<i64>();
        let usable = dirs.iter().map(|it| it.usable_bytes).filter(|it| *it >= 0);
        free.extend(usable.reduce(i64::saturating_add).map(|bytes| (bytes, broker.node_id)));
    }
    let needed = (stored as f64 * share) as i64 / free.len().max(1) as i64;
    if let Some((bytes, broker)) = free.into_iter().min().filter(|it| it.0 < needed) {
        plan.obstacles.push(format!(
            "the copy needs about {} on each broker, and broker {broker} has {}; free some space",
            megabytes(needed),
            megabytes(bytes)
        ));
    }
    Ok(Some(stored / topic.replication_factor.max(1) as i64))
}

fn megabytes(bytes: i64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

async fn add_groups(
    admin: &Admin,
    topic: &Topic,
    placement: Placement,
    plan: &mut Plan,
) -> Result<(), Error> {
    let groups = Groups::read(admin, topic).await?;
    groups.add_obstacles(topic, plan);
    plan.add_rejection(check_hidden(admin, topic).await)?;
    let running = groups.names(|it| it.is_running);
    if !running.is_empty() {
        plan.steps.push(format!("wait until you stop these groups: {running}"));
    }
    if !groups.consumers.is_empty() {
        plan.steps.push(format!("move the offsets of these groups: {}", groups.names(|_| true)));
    }
    let stopped = groups.consumers.iter().filter(|it| !it.is_running && !placement.is_split());
    for group in stopped.take(ESTIMATED_GROUPS_MAX) {
        if let Some(repeats) = estimate_repeats(admin, topic, group).await? {
            plan.warnings.push(format!(
                "group {} lags, and reads up to about {repeats} records again; let it catch up first",
                group.id
            ));
        }
    }
    if !running.is_empty() && !placement.is_split() {
        plan.warnings
            .push("a group that is stopped while it lags may read some records again".to_owned());
    }
    Ok(())
}

/// Partitions are merged by timestamp, so a group repeats what it has read that is newer than its oldest
/// unread record. `None` if there is no such record.
async fn estimate_repeats(
    admin: &Admin,
    topic: &Topic,
    group: &Group,
) -> Result<Option<i64>, Error> {
    let ends = topic.offsets(admin, LATEST).await?;
    let Some((_, unread)) = Reader::new(admin, topic, &group.offsets, &ends).next().await? else {
        return Ok(None);
    };
    let newer = topic.offsets(admin, unread.timestamp.max(0)).await?;
    let repeats = newer.iter().zip(&group.offsets).filter(|it| *it.0 >= 0);
    Ok(Some(repeats.map(|(newer, read)| (read - newer).max(0)).sum()).filter(|it| *it > 0))
}

async fn add_switch(
    admin: &Admin,
    topic: &Topic,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Error> {
    let name = &topic.name;
    plan.steps
        .push(format!("pause the writes to {name}, copy the rest, and give the copy its name"));
    let is_kept = admin.too_large_for_trash(from_ref(name)).await?.is_some_and(|it| it.is_empty());
    if is_kept {
        plan.steps.push("move the old topic to the trash, for `ottla undo`".to_owned());
    } else if options.without_undo {
        plan.steps.push("delete the old topic, which the trash cannot keep".to_owned());
    } else {
        let text = "the trash is off or too small for the old topic, so the change cannot be \
                    undone; to accept that, add --without-undo";
        plan.obstacles.push(text.to_owned());
    }
    let text = "offsets change: stop and reset what keeps its own, such as Flink, Spark, a Kafka \
                Streams application, or a mirror link of another cluster";
    plan.warnings.push(text.to_owned());
    Ok(())
}
