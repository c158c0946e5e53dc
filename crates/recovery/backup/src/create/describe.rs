//! Takes the cut of a backup, and reads everything for its manifest except the records.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, Cluster, ClusterSnapshot, Partitions, TopicSnapshot};
use job_status::Units;
use sorting::SharedSort as _;
use system_topics::settings::MIRROR_LINK;
use system_topics::{CONSUMER_OFFSETS, Names};
use wire::{ErrorCode, Str};

use super::probe::{is_wanted, probe};
use super::samples::Kind;
use super::upload::Uploader;
use super::{CreateOptions, share_groups};
use crate::arrivals::{self, Span};
use crate::brokers::{RETRY_FOR, Retry};
use crate::cut::{Cut, Scope};
use crate::manifest::{Contents, Manifest, Partition, Summary, Topic, id_at};
use crate::metadata::{self, TopicSettings};
use crate::selection::{matches, matches_any};
use crate::{Error, gate, topics};

const ADDRESSES_MAX: usize = 8;
/// A topic that does not exist. Only a permission for all topics is expected to cover it.
const ANY_TOPIC: &str = "ottla-backup-permission-check";
const HIDDEN_TOPICS: &str = "the backup lacks any topics that its user may not describe; grant \
    access to all topics, or select some with --topic";

pub(super) struct Described {
    pub(super) cut: Cut,
    pub(super) arrivals: Partitions<Vec<Span>>,
    pub(super) warnings: Vec<String>,
}

/// Gives the uploader a manifest with empty partitions. The offset commits are among its topics.
pub(super) async fn describe(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
) -> Result<Described, Error> {
    let mut retry = Retry::new(uploader.cluster.env(), RETRY_FOR);
    uploader.progress.doing("taking a consistent cut of the cluster");
    loop {
        uploader.keep_lock().await?;
        let error = match try_describe(uploader, options).await {
            Ok(described) => return Ok(described),
            Err(error) => error,
        };
        uploader.progress.doing(format!("retrying: {error}"));
        retry.after(error).await.map_err(|error| match error {
            // It has been retried for long enough.
            Error::Interrupted(reason) => Error::Rejected(reason),
            other => other,
        })?;
    }
}

async fn try_describe(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
) -> Result<Described, Error> {
    let cluster = uploader.cluster;
    probe(cluster, options, &mut uploader.failures, uploader.progress).await?;
    let mut groups = share_groups::read(cluster).await?;
    let names = topics::names(cluster).await?;
    let has_topic = |name: &str| is_wanted(name, options, &uploader.failures);
    let mut cut =
        uploader.hold.cut(Scope { has_topic: &has_topic, has_groups: true, names: &names }).await?;
    let mut warnings = check_patterns(options, &cut.layout)?;
    groups.append(&mut cut.groups);
    groups.retain(|group| !group.offsets.is_empty());
    groups.shared_sort_by(|a, b| a.id.cmp(&b.id));
    settings(uploader, options, &cut, &names).await?;
    uploader.manifest.contents.groups = groups;
    let arrivals = arrivals::read(cluster, &cut.layout).await;
    if options.selection.topics.is_empty()
        && !uploader.manifest.contents.acls.is_empty()
        && may_hide_topics(cluster).await
    {
        warnings.push(HIDDEN_TOPICS.to_owned());
    }
    Ok(Described { cut, arrivals, warnings })
}

/// Brokers leave forbidden topics out of a list, but return an error for one that is named.
async fn may_hide_topics(cluster: &Cluster) -> bool {
    let names = [Str::from_static(ANY_TOPIC)];
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    let response = cluster.metadata(Some(&names)).await;
    response.is_ok_and(|it| it.topics.iter().any(|topic| topic.error_code == denied))
}

/// Gives the uploader a new manifest with settings, access rules and empty topics.
pub(super) async fn settings(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
    cut: &Cut,
    names: &Names,
) -> Result<(), Error> {
    let (cluster, mut contents) = (uploader.cluster, Contents::default());
    let lacks_secrets = metadata::read(cluster, uploader.key.as_ref(), &mut contents).await?;
    let summary = Summary {
        id: id_at(cut.time_ms),
        cluster_id: cut.layout.cluster_id.clone(),
        time_ms: cut.time_ms,
        brokers: cut.layout.brokers.len(),
        lacks_secrets,
        selection: options.selection.label(),
        ..Summary::default()
    };
    if !summary.selection.is_empty() {
        contents.omitted.push(format!("the topics outside its selection ({})", summary.selection));
    }
    let brokers = cut.layout.brokers.values().take(ADDRESSES_MAX);
    contents.addresses = brokers.map(|(host, port)| format!("{host}:{port}")).collect();
    uploader.manifest = Manifest { summary, contents };
    Box::pin(add_topics(uploader, options, cut, names)).await
}

/// Returns the queries and the outputs of source connectors. While a broker's jobs are unknown, none
/// of the `known` ones is dropped.
pub(super) async fn jobs(cluster: &Cluster, known: &Contents) -> (Units, BTreeSet<String>) {
    let admin = Admin::new(cluster);
    let list = match job_status::list(&admin).await {
        Ok(list) => list,
        Err(error) => {
            tracing::warn!("cannot list the jobs for the backup: {error}");
            return (known.units.clone(), known.source_outputs.clone());
        }
    };
    let mut found = Units::of(&list.jobs);
    let mut outputs = BTreeSet::new();
    for job in list.jobs.iter().filter(|it| it.kind == "source") {
        outputs
            .extend(job.writes.iter().filter_map(job_status::Endpoint::topic).map(str::to_owned));
    }
    found.keep(&known.units, &|_| !list.unknown.is_empty());
    if !list.unknown.is_empty() {
        outputs.extend(known.source_outputs.iter().cloned());
        for job in &known.units.jobs {
            let key = (&job.kind, &job.tenant, &job.name);
            if found.jobs.iter().all(|it| (&it.kind, &it.tenant, &it.name) != key) {
                found.jobs.push(job.clone());
            }
        }
    }
    (found, outputs)
}

/// Returns a warning for each pattern that matches no topic, or an error if nothing is selected.
fn check_patterns(options: &CreateOptions, layout: &ClusterSnapshot) -> Result<Vec<String>, Error> {
    let CreateOptions { selection, secret_topics, .. } = options;
    let names = || layout.topics.keys().chain(layout.errors.keys());
    let is_named = |name: &Str| {
        selection.includes(name)
            && (selection.topics.is_empty() || matches_any(&selection.topics, name))
    };
    if !selection.label().is_empty() && !names().any(is_named) {
        return Err(Error::Rejected(format!(
            "no topic matches the selection {}",
            selection.label()
        )));
    }
    let patterns = selection.topics.iter().chain(&selection.excluded).chain(secret_topics);
    let unmatched = patterns.filter(|pattern| !names().any(|name| matches(pattern, name)));
    Ok(unmatched.map(|pattern| format!("no topic matches {pattern}")).collect())
}

/// Returns the readable topics of the backup with their settings, and marks those with secrets.
async fn read_topics(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
    cut: &Cut,
    system: &Names,
) -> Result<Vec<(Topic, TopicSettings)>, Error> {
    let (cluster, failures) = (uploader.cluster, &mut uploader.failures);
    let names: Vec<Str> =
        cut.layout.topics.keys().filter(|it| is_wanted(it, options, failures)).cloned().collect();
    let (mut topics, mut to_sample) = (Vec::new(), BTreeMap::new());
    for (name, settings) in TopicSettings::of_each(cluster, &names).await? {
        let Some(layout) = cut.layout.topics.get(&name) else { continue };
        let settings = match settings {
            Err(error) if !error.is_transient() => {
                failures.insert(name, error.to_string());
                continue;
            }
            settings => settings?,
        };
        let mut topic = empty_topic(&name, layout, &settings);
        let row = system.classify(&name, topic.is_compacted, layout.partitions.len());
        topic.is_secret = row.is_some_and(|row| row.holds_secrets)
            || system.holds_secrets(&name)
            || (*name != *CONSUMER_OFFSETS && matches_any(&options.secret_topics, &name));
        let has_shape = topic.is_compacted && layout.partitions.len() == 1;
        let at = (name.clone(), 0);
        if has_shape
            && row.is_none()
            && !topic.is_secret
            && gate::mark_of(&settings).is_none()
            && let Some((start, end)) = cut.starts.get(&at).zip(cut.ends.get(&at))
        {
            to_sample.insert(name, *start.min(end)..*end);
        }
        topics.push((topic, settings));
    }
    failures.extend(uploader.samples.take(cluster, &cut.layout, to_sample).await?);
    topics.retain(|(topic, _)| !failures.contains_key(&*topic.name));
    for (topic, _) in &mut topics {
        let layout = cut.layout.topics.get(&*topic.name);
        let kind = layout.and_then(|it| uploader.samples.kind(it.id));
        topic.is_secret |= kind == Some(Kind::ConnectConfigs);
    }
    Ok(topics)
}

async fn add_topics(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
    cut: &Cut,
    system: &Names,
) -> Result<(), Error> {
    let topics = read_topics(uploader, options, cut, system).await?;
    let Manifest { summary, contents } = &mut uploader.manifest;
    let mut links = BTreeSet::new();
    for (topic, settings) in topics {
        let name = &topic.name;
        // A suffix after a colon is the state of the link.
        let link = settings.get(MIRROR_LINK).split(':').next();
        links.extend(link.filter(|link| !link.is_empty()).map(str::to_owned));
        if gate::mark_of(&settings).is_some() {
            contents.omitted.push(format!("topic {name}, which is being restored"));
        } else if topic.is_secret && uploader.key.is_none() {
            contents.omitted.push(format!("topic {name}, which holds secrets"));
            summary.lacks_secrets = true;
        } else {
            contents.topics.push(topic);
        }
    }
    contents.omitted.extend(links.iter().map(|link| {
        format!(
            "mirror link {link}: after a restore its topics are writable, and their services run"
        )
    }));
    Ok(())
}

fn empty_topic(name: &str, layout: &TopicSnapshot, settings: &TopicSettings) -> Topic {
    let policy = settings.get("cleanup.policy");
    let replicas = layout.partitions.iter().map(|it| it.replica_nodes.len());
    Topic {
        name: name.to_owned(),
        id: layout.id.to_string(),
        // A reassignment adds replicas for a while.
        replication_factor: replicas.min().unwrap_or(1),
        configs: settings.own(true),
        is_compacted: settings.is_compacted(),
        retention_ms: if policy.contains("delete") { settings.number("retention.ms") } else { -1 },
        delete_retention_ms: settings.number("delete.retention.ms"),
        partitions: vec![Partition::default(); layout.partitions.len()],
        ..Topic::default()
    }
}
