//! Reads the settings of topics and of the cluster for a manifest, and remembers what it omits.

use std::collections::{BTreeMap, BTreeSet};

use client_core::TopicSnapshot;
use feed::MetadataChanges;
use system_topics::settings::MIRROR_LINK;
use system_topics::{CONSUMER_OFFSETS, Names};
use wire::Str;

use super::CreateOptions;
use super::probe::is_wanted;
use super::samples::Kind;
use super::upload::Uploader;
use crate::cluster_settings::ClusterSettings;
use crate::cut::{Cut, replication_factor};
use crate::manifest::{Contents, Partition, Topic};
use crate::metadata::TopicSettings;
use crate::selection::matches_any;
use crate::{Error, NodeHoldings, gate, inheritance};

const ADDRESSES_MAX: usize = 8;
/// Bounds the memory for the described settings, of which a topic keeps few.
const TOPICS_AT_ONCE: usize = 1_000;

#[derive(Default)]
pub(super) struct Settings {
    cluster: ClusterSettings,
    remarks: BTreeMap<Str, Remarks>,
    holdings: NodeHoldings,
    /// Whether [`Settings::contents`] may have changed since the caller has cleared this.
    pub(super) is_changed: bool,
}

/// What a manifest says about a topic besides its copy.
#[derive(Default, PartialEq)]
struct Remarks {
    omission: Option<Omission>,
    link: Option<String>,
}

#[derive(Clone, Copy, PartialEq)]
enum Omission {
    BeingRestored,
    HoldsSecrets,
}

impl Settings {
    /// Returns whether the broker's CA or the cluster settings have changed. No feed reports that.
    pub(super) fn read_holdings(&mut self, options: &CreateOptions) -> bool {
        let holdings = options.holdings.as_ref().map(|source| (source.0)()).unwrap_or_default();
        let is_changed = holdings != self.holdings;
        self.is_changed |= is_changed;
        self.holdings = holdings;
        is_changed
    }

    /// Reads what `changes` names, except for topics. Returns whether the defaults of topics have changed.
    pub(super) async fn read_cluster(
        &mut self,
        uploader: &Uploader<'_>,
        cut: &Cut,
        changes: &MetadataChanges,
    ) -> Result<bool, Error> {
        self.is_changed |= changes.has_brokers || ClusterSettings::is_affected(changes);
        self.cluster.refresh(uploader.cluster, cut.source()?, uploader.key.is_some(), changes).await
    }

    /// Returns those of these topics that belong in the manifest, with empty partitions. Unreadable
    /// ones are added to the uploader's failures.
    pub(super) async fn read_topics(
        &mut self,
        uploader: &mut Uploader<'_>,
        options: &CreateOptions,
        cut: &Cut,
        system: &Names,
        names: &BTreeSet<Str>,
    ) -> Result<Vec<Topic>, Error> {
        let mut topics = Vec::new();
        let mut found = BTreeMap::new();
        for (mut topic, mut remarks) in describe(uploader, options, cut, system, names).await? {
            if !topic.is_ordinary && uploader.key.is_none() {
                remarks.omission.get_or_insert(Omission::HoldsSecrets);
            }
            topic.is_encrypted = uploader.key.is_some();
            topic.is_ordinary &= topic.is_encrypted;
            let is_included = remarks.omission.is_none();
            if remarks != Remarks::default() {
                found.insert(Str::copy_from(&topic.name), remarks);
            }
            topics.extend(is_included.then_some(topic));
        }
        for name in names {
            let remarks = found.remove(name);
            self.is_changed |= self.remarks.remove(name) != remarks;
            self.remarks.extend(remarks.map(|it| (name.clone(), it)));
        }
        Ok(topics)
    }

    /// Returns contents without topics and groups, and whether they lack secrets.
    pub(super) fn contents(
        &self,
        uploader: &Uploader<'_>,
        options: &CreateOptions,
        cut: &Cut,
    ) -> Result<(Contents, bool), Error> {
        let (env, key) = (uploader.cluster.env(), uploader.key.as_ref());
        let (mut contents, mut lacks_secrets) = self.cluster.contents(env, key)?;
        contents.inheritance =
            inheritance::Stored::new(env, self.holdings.clone(), key, &self.cluster.secrets)?;
        let selection = options.selection.label();
        if !selection.is_empty() {
            contents.omitted.push(format!("the topics outside its selection ({selection})"));
        }
        let brokers = cut.layout().brokers.values().take(ADDRESSES_MAX);
        contents.addresses = brokers.map(|(host, port)| format!("{host}:{port}")).collect();
        for (name, remarks) in &self.remarks {
            lacks_secrets |= remarks.omission == Some(Omission::HoldsSecrets);
            contents.omitted.extend(remarks.omission.map(|omission| match omission {
                Omission::BeingRestored => format!("topic {name}, which is being restored"),
                Omission::HoldsSecrets => format!("topic {name}, which holds secrets"),
            }));
        }
        let links = BTreeSet::from_iter(self.remarks.values().filter_map(|it| it.link.as_ref()));
        contents.omitted.extend(links.iter().map(|link| {
            format!(
                "mirror link {link}: after a restore its topics are writable, and their services run"
            )
        }));
        Ok((contents, lacks_secrets))
    }
}

/// Returns the wanted and readable ones of these topics, and marks those without secrets as ordinary.
async fn describe(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
    cut: &Cut,
    system: &Names,
    names: &BTreeSet<Str>,
) -> Result<Vec<(Topic, Remarks)>, Error> {
    let (cluster, failures, layout) = (uploader.cluster, &mut uploader.failures, cut.layout());
    let mut wanted = Vec::from_iter(names.iter().cloned());
    wanted.retain(|name| layout.topics.contains_key(name) && is_wanted(name, options, failures));
    let (mut topics, mut to_sample) = (Vec::new(), BTreeMap::new());
    for some in wanted.chunks(TOPICS_AT_ONCE) {
        for (name, settings) in TopicSettings::of_each(cluster, Some(cut.source()?), some).await? {
            let Some((name, layout)) = layout.topics.get_key_value(&name) else { continue };
            let settings = match settings {
                Err(error) if !error.is_transient() => {
                    failures.insert(name.clone(), error.to_string());
                    continue;
                }
                settings => settings?,
            };
            let mut topic = empty_topic(name, layout, &settings);
            let remarks = remarks(&settings);
            let row = system.classify(name, topic.is_compacted, layout.partitions.len());
            let holds_secrets = row.is_some_and(|row| row.holds_secrets)
                || system.holds_secrets(name)
                || (**name != *CONSUMER_OFFSETS && matches_any(&options.secret_topics, name));
            topic.is_ordinary = !holds_secrets;
            let has_shape = topic.is_compacted && layout.partitions.len() == 1;
            if has_shape && row.is_none() && !holds_secrets && remarks.omission.is_none() {
                to_sample.insert(name.clone(), cut.range(name, 0));
            }
            topics.push((topic, remarks));
        }
    }
    failures.extend(uploader.samples.take(cluster, layout, to_sample).await?);
    topics.retain(|(topic, _)| !failures.contains_key(&*topic.name));
    for (topic, _) in &mut topics {
        let kind = layout.topics.get(&*topic.name).and_then(|it| uploader.samples.kind(it.id));
        topic.is_ordinary &= kind != Some(Kind::ConnectConfigs);
    }
    Ok(topics)
}

fn remarks(settings: &TopicSettings) -> Remarks {
    // A suffix after a colon is the state of the link.
    let link = settings.get(MIRROR_LINK).split(':').next();
    Remarks {
        omission: gate::mark_of(settings).map(|_| Omission::BeingRestored),
        link: link.filter(|link| !link.is_empty()).map(str::to_owned),
    }
}

fn empty_topic(name: &str, layout: &TopicSnapshot, settings: &TopicSettings) -> Topic {
    let policy = settings.get("cleanup.policy");
    Topic {
        name: name.to_owned(),
        id: layout.id.to_string(),
        replication_factor: replication_factor(layout),
        configs: settings.own(true),
        origin: settings.get(system_topics::origin::KEY).to_owned(),
        is_compacted: settings.is_compacted(),
        retention_ms: if policy.contains("delete") { settings.number("retention.ms") } else { -1 },
        delete_retention_ms: settings.number("delete.retention.ms"),
        partitions: vec![Partition::default(); layout.partitions.len()],
        ..Topic::default()
    }
}
