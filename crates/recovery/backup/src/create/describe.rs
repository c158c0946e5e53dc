//! Takes the cut of a backup, and reads everything for its manifest except the records.

use std::collections::BTreeSet;

use client_core::{Admin, Cluster, ClusterSnapshot, Partitions};
use feed::MetadataChanges;
use job_status::Units;
use sorting::SharedSort as _;
use wire::Str;

use super::probe::{is_wanted, probe};
use super::settings::Settings;
use super::upload::Uploader;
use super::{CreateOptions, share_groups};
use crate::arrivals::{self, Span};
use crate::brokers::{RETRY_FOR, Retry};
use crate::cut::Cut;
use crate::manifest::{Contents, FORMAT_SEALED, Manifest, Summary, id_at};
use crate::selection::{matches, matches_any};
use crate::{Error, Openness, sealed, topics};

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
    let mut cut = Cut::new(uploader.cluster, None);
    loop {
        uploader.keep_lock().await?;
        let error = match Box::pin(try_describe(uploader, options, &mut cut)).await {
            Ok(warnings) => {
                let arrivals = arrivals::read(uploader.cluster, cut.layout()).await;
                return Ok(Described { cut, arrivals, warnings });
            }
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

/// Returns warnings.
async fn try_describe(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
    cut: &mut Cut,
) -> Result<Vec<String>, Error> {
    let cluster = uploader.cluster;
    probe(cluster, options, &mut uploader.failures, uploader.progress).await?;
    let mut groups = share_groups::read(cluster).await?;
    let names = topics::names(cluster).await?;
    let has_topic = |name: &str| is_wanted(name, options, &uploader.failures);
    uploader.hold.cut(cut, &has_topic, &names).await?;
    // A backup reads everything, whatever has changed.
    cut.take_changes();
    let warnings = check_patterns(options, cut.layout())?;
    groups.retain(|group| !group.offsets.is_empty());
    groups.extend(cut.groups());
    groups.shared_sort_by(|a, b| a.id.cmp(&b.id));
    let mut settings = Settings::default();
    let everything = MetadataChanges { is_unlisted: true, ..MetadataChanges::default() };
    Box::pin(settings.read_cluster(uploader, cut, &everything)).await?;
    let all = cut.layout().topics.keys().cloned().collect();
    let topics = Box::pin(settings.read_topics(uploader, options, cut, &names, &all)).await?;
    settings.read_holdings(options);
    let (contents, lacks_secrets) = settings.contents(uploader, options, cut)?;
    let summary = Summary {
        id: id_at(cut.time_ms),
        cluster_id: cut.layout().cluster_id.clone(),
        time_ms: cut.time_ms,
        brokers: cut.layout().brokers.len(),
        lacks_secrets,
        selection: options.selection.label(),
        ..Summary::default()
    };
    uploader.manifest = Manifest { summary, contents: Contents { topics, groups, ..contents } };
    if uploader.key.is_some() && sealed::is_read_by_all_brokers(cluster).await? {
        uploader.manifest.summary.format = FORMAT_SEALED;
    }
    let contents = &mut uploader.manifest.contents;
    contents.denies_by_default =
        contents.has_authorizer && Openness::read(cluster).await? == Openness::Nothing;
    Ok(warnings)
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
