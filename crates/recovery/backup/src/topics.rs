//! Applies the services' declarations to the topics of one cluster.

use std::collections::BTreeSet;

use broker_reports::ServicesReport;
use client_core::{Admin, Cluster};
use job_status::Outline;
use system_topics::{Backup, CONNECT_CONFIGS, CutOrder, JAVA_CONFIGS, Names, SQL_COMMANDS, jobs};
use wire::{Str, queue};

use crate::manifest::{Contents, Topic};
use crate::{Error, brokers};

/// The settings of the brokers that name system topics, with their values.
pub(crate) type NameSettings = Vec<(Str, Str)>;

/// Reads the names that the brokers have configured for system topics.
pub(crate) async fn names(cluster: &Cluster) -> Result<Names, Error> {
    Ok(names_in(&name_settings(cluster).await?))
}

pub(crate) async fn name_settings(cluster: &Cluster) -> Result<NameSettings, Error> {
    let (admin, mut settings) = (Admin::new(cluster), NameSettings::new());
    for broker in brokers::snapshot(cluster, Some(&[])).await?.broker_ids() {
        let report = admin.read_report::<ServicesReport>(broker).await;
        let report =
            report.map_err(|it| Error::about(format!("settings of broker {broker}"), it))?;
        for entry in report.unwrap_or_default().topic_settings {
            if !settings.contains(&entry) {
                settings.push(entry);
            }
        }
    }
    Ok(settings)
}

pub(crate) fn names_in(settings: &NameSettings) -> Names {
    let mut names = Names::default();
    settings.iter().for_each(|(setting, value)| names.add(setting, value));
    names
}

/// A topic that a setting can rename is always copied, so the default names suffice.
fn rule(name: &str) -> Backup {
    system_topics::find(name).map_or(Backup::Copy, |topic| topic.backup)
}

pub(crate) fn is_left_out(name: &str) -> bool {
    rule(name) == Backup::Skip
}

pub(crate) fn is_appendable(name: &str) -> bool {
    matches!(rule(name), Backup::Append | Backup::AppendIds)
}

pub(crate) fn allocates_ids(name: &str) -> bool {
    rule(name) == Backup::AppendIds
}

/// Whether the records of other topics cannot be read without this one.
pub(crate) fn is_referenced(name: &str) -> bool {
    system_topics::find(name).is_some_and(|topic| topic.cut_order == CutOrder::AfterRecords)
}

/// The declared topics that may define a job, all of which hold secrets. `None` for other jobs.
pub(crate) fn defining(job: &Outline) -> Option<&'static [&'static str]> {
    match job.kind.as_str() {
        "source" | "sink" => Some(&[CONNECT_CONFIGS, JAVA_CONFIGS]),
        "query" | "view" => Some(&[SQL_COMMANDS]),
        _ => None,
    }
}

/// Whether a redrive may move the topic's records to another one.
pub(crate) fn has_dead_letters(topic: &Topic) -> bool {
    topic.configs.get(queue::DEAD_LETTER_ENABLE).is_some_and(|text| is_on(text))
}

fn is_on(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}

/// Returns the topics whose queues delete finished records.
pub(crate) fn queued(contents: &Contents) -> impl Iterator<Item = &str> {
    let queues = contents
        .configs
        .iter()
        .filter(|it| it.values.get(queue::TRIM).is_some_and(|text| is_on(text)));
    let queued = queues.filter_map(|it| it.values.get(queue::TOPICS)).flat_map(|it| it.split(','));
    let sealed = contents.sealed.iter().flat_map(|it| &it.trimmed);
    queued.map(str::trim).chain(sealed.map(String::as_str))
}

/// Returns the topics whose records are deleted as soon as they are processed.
pub(crate) fn trimmed(contents: &Contents) -> BTreeSet<&str> {
    let others =
        contents.topics.iter().filter(|it| jobs::is_repartition(&it.name) || has_dead_letters(it));
    queued(contents).chain(others.map(|it| &*it.name)).collect()
}
