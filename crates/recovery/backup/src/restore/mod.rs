//! Restores a backup into a running cluster: first a plan, which changes nothing, then its execution.
//!
//! Every step can be repeated, and the topics themselves say how far a restore is. So the same
//! command resumes one that was interrupted.

mod access;
mod alternatives;
mod append;
mod choose;
mod clusters;
mod commits;
mod execute;
mod failures;
mod fill;
mod gap;
mod gates;
mod mark;
mod members;
mod namesakes;
mod offsets;
mod origins;
mod pace;
mod part;
mod queries;
mod recovering;
mod reserved_ids;
mod rest;
mod schemas;
mod select;
mod source;
mod tables;
mod target;
mod time;
mod transactions;
mod validate;
mod warnings;

use std::collections::BTreeSet;

use client_core::{Admin, BoxFuture, Cluster};
use encryption::KeyStore;
use object_storage::Store;
use system_topics::SystemTopic;
use wire::Str;

use self::choose::Choice;
pub use self::gap::{count_offsets, gaps, offset_before_end};
use self::mark::Mark;
use self::part::Part;
pub use self::recovering::Intent;
use self::source::{Origin, Source};
pub use self::target::TargetState;
use crate::Error;
use crate::brokers::retrying;
use crate::gate::{self, Settings};
use crate::manifest::{Group, Summary};
use crate::secrets::Passphrase;

#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The ID of a backup. By default it is the newest that fits the other options.
    pub backup: Option<String>,
    /// The cluster whose backups are meant: its ID, or the label of its history.
    pub source: Option<String>,
    /// Restores the state at this time, in milliseconds since 1970.
    pub at_ms: Option<i64>,
    /// The duration before now that `at_ms` was given as. The same duration resumes a restore.
    pub ago_ms: Option<i64>,
    /// Leaves no gaps, so new records and schemas may get the offsets and IDs of lost ones.
    pub reuse_offsets: bool,
    /// Accepts an `at_ms` at which a transaction may be restored in only some partitions.
    pub allow_torn_transactions: bool,
    /// Ends all topics at the last cut before `at_ms`, and saves the later records to this new file.
    pub cut_all_topics: Option<String>,
    /// Topics of the backup with their new names. If empty, everything is restored.
    pub topics: Vec<(String, String)>,
    /// Appends the records of the newer topic that has taken the name of the only one in `topics`.
    pub append: bool,
    pub excluded: Vec<String>,
    /// Groups whose offsets are not restored.
    pub excluded_groups: Vec<String>,
    pub replication_factor: Option<i16>,
    /// Topic settings that replace those of the backup.
    pub settings: Vec<(String, String)>,
    pub passphrase: Option<Passphrase>,
    /// Leaves out the users' credentials, and the topics and settings that hold secrets.
    pub without_secrets: bool,
    /// Restores topics although the cluster's registry lacks their schemas, or has others with their IDs.
    pub without_schemas: bool,
    /// The cluster's users that are the backup's users of the same names. `*` matches any characters.
    pub same_users: Vec<String>,
    /// Restores single topics of a cluster with an authorizer although every client can read them here.
    pub allow_everyone: bool,
    /// Needed if a topic was encrypted at rest.
    pub key_store: Option<KeyStore>,
}

/// What a restore will do.
pub struct Plan {
    pub backup: Summary,
    /// The last backup before `at_ms`, if `backup` is after that time.
    pub earlier: Option<Summary>,
    /// For a resumed restore, this is the time of its first run.
    pub at_ms: Option<i64>,
    pub topics: Vec<TopicPlan>,
    /// What the user should know before the restore. A failed execution adds its own.
    pub warnings: Vec<String>,
    /// Whether the cluster's registry gets schemas for topics that are restored without theirs.
    pub adds_schemas: bool,
    cluster: Cluster,
    store: Store,
    options: RestoreOptions,
    /// `earlier`, if any, and then `backup`. Settings and access rules come from the first.
    sources: Vec<Source>,
    /// Whether settings, ACLs, quotas and users are restored too.
    is_whole: bool,
    /// Whether the backup is of this cluster's own history.
    is_own: bool,
    /// The cluster's users that would get the ACLs and jobs of others.
    namesakes: BTreeSet<String>,
    groups: Vec<Group>,
    /// The IDs of the cluster's groups that have members.
    active_groups: BTreeSet<String>,
    /// The commit markers that become abort markers, by producer ID and epoch.
    aborted: BTreeSet<(i64, i16)>,
    query_producers: commits::Producers,
    /// The producers that have committed group offsets in a transaction.
    committers: BTreeSet<i64>,
    /// Whether a topic's transient error fails that topic, instead of causing another attempt.
    is_last_attempt: bool,
}

#[derive(Clone, Debug)]
pub struct TopicPlan {
    /// Its name in the backup.
    pub source: String,
    pub name: Str,
    pub replication_factor: i16,
    /// Whether only the number of brokers limits its replication factor.
    grows: bool,
    pub bytes: u64,
    pub state: TargetState,
    /// Why this topic cannot be restored, although the others are.
    pub failure: Option<Error>,
    /// Whether the failure is the controller's verdict on the settings.
    is_rejected: bool,
    /// The topic's copies in one or two backups, oldest first.
    origins: Vec<Origin>,
    parts: Vec<Part>,
    settings: Settings,
    mark: Mark,
    row: Option<&'static SystemTopic>,
    has_gap: bool,
    reserves_ids: bool,
    /// The producer IDs of queries, whose batches after the cut are left out.
    rewound_producers: BTreeSet<i64>,
}

impl TopicPlan {
    pub fn partitions(&self) -> usize {
        self.parts.len()
    }

    /// Whether new records get offsets above any that the old topic can have reached.
    pub fn has_gap(&self) -> bool {
        self.has_gap
    }

    /// Whether this is a registry's topic, whose new schemas get IDs after a gap.
    pub fn reserves_ids(&self) -> bool {
        self.reserves_ids
    }

    /// Whether a service keeps its state in this topic.
    pub fn is_internal(&self) -> bool {
        self.row.is_some()
    }

    fn is_empty(&self) -> bool {
        self.parts.iter().all(Part::is_empty)
    }

    fn keeps_name(&self) -> bool {
        *self.name == *self.source || append::final_name(&self.name) == self.source
    }

    fn closed_settings(&self) -> Settings {
        gate::closed(&self.settings, self.mark.0)
    }
}

impl Plan {
    /// Chooses a backup, and compares it with the cluster.
    pub fn new<'a>(
        cluster: &'a Cluster,
        store: &'a Store,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Plan, Error>> {
        Box::pin(async move {
            let options = &options.with_temporary_name()?;
            // A broker that is down still counts for the replication factor.
            let admin = &Admin::new(cluster);
            let brokers = retrying(cluster.env(), &|| {
                Box::pin(async move { Ok(admin.describe_cluster(true).await?.brokers) })
            })
            .await?;
            let choice = Box::pin(choose::backups(cluster, store, options)).await?;
            let mut plan = Plan::of(choice, cluster, store, options);
            retrying(cluster.env(), &|| Box::pin(plan.check_is_as_closed())).await?;
            Box::pin(plan.unlock()).await?;
            plan.namesakes = retrying(cluster.env(), &|| Box::pin(plan.find_namesakes())).await?;
            Box::pin(plan.select(brokers.len())).await?;
            let commits = match plan.cut_ms() {
                Some(at_ms) => Box::pin(plan.cut_at(at_ms)).await?,
                None => None,
            };
            plan.find_cut()?;
            plan.select_groups(commits.filter(|_| options.cut_all_topics.is_none()));
            plan.align_queries();
            for topic in &mut plan.topics {
                topic.bytes = topic.parts.iter().map(Part::bytes).sum();
            }
            plan.adapt_tiering(brokers.iter().find(|it| !it.is_fenced).map(|it| it.broker_id))
                .await?;
            retrying(cluster.env(), &|| Box::pin(plan.check_gaps_are_safe())).await?;
            plan.inspect().await?;
            retrying(cluster.env(), &|| Box::pin(plan.check_append())).await?;
            plan.validate().await?;
            Box::pin(plan.check_new_names()).await?;
            Box::pin(plan.check_schemas()).await?;
            plan.warn(brokers.len());
            Box::pin(plan.warn_of_cluster()).await;
            Ok(plan)
        })
    }

    /// A plan without topics.
    fn of(choice: Choice, cluster: &Cluster, store: &Store, options: &RestoreOptions) -> Self {
        Plan {
            backup: choice.backup.summary.clone(),
            earlier: choice.earlier.as_ref().map(|it| it.summary.clone()),
            at_ms: choice.at_ms,
            topics: Vec::new(),
            warnings: choice.warnings,
            adds_schemas: false,
            cluster: cluster.clone(),
            store: store.clone(),
            options: options.clone(),
            sources: choice.earlier.into_iter().chain([choice.backup]).map(Source::new).collect(),
            is_whole: options.topics.is_empty(),
            is_own: choice.is_own,
            namesakes: BTreeSet::new(),
            groups: Vec::new(),
            active_groups: BTreeSet::new(),
            aborted: BTreeSet::new(),
            query_producers: commits::Producers::new(),
            committers: BTreeSet::new(),
            is_last_attempt: false,
        }
    }

    /// How many groups, users, ACLs and quotas are restored.
    pub fn counts(&self) -> [usize; 4] {
        let users: BTreeSet<_> = self.credentials().credentials.iter().map(|it| &it.user).collect();
        let contents = &self.sources[0].contents;
        let if_whole = |count| if self.is_whole { count } else { 0 };
        [
            self.groups.len(),
            if_whole(users.len()),
            if_whole(contents.acls.len()),
            if_whole(contents.quotas.len()),
        ]
    }

    /// The time to restore, if the backup has later records.
    fn cut_ms(&self) -> Option<i64> {
        self.at_ms.filter(|at_ms| *at_ms < self.backup.time_ms)
    }
}
