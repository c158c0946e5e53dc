//! The rows of the table.

use crate::Listener;

/// The ports, the state and the outside effects of a service.
#[derive(Debug)]
pub struct Declaration {
    /// The name in the start line, which programs parse, and in the audit log.
    pub name: &'static str,
    /// The name in messages and docs.
    pub title: &'static str,
    /// The first one takes URLs, and the service runs only if it has some.
    pub listeners: &'static [Listener],
    /// Only the service's other instances connect to these, so they are never exposed. Each setting
    /// is a port.
    pub peer_listeners: &'static [Listener],
    pub topics: &'static [SystemTopic],
    /// The group settings that define the service's jobs. `*` stands for any text.
    pub group_settings: &'static [&'static str],
    /// What the service does without a client's request, and two copies of a cluster must not both do.
    pub effects: Option<&'static str>,
    /// Whether the effects reach only what this cluster has created itself, even if it is a copy.
    pub has_own_targets: bool,
    pub tenants: Tenants,
    /// The service's jobs, if the settings of topics or groups define them.
    pub jobs: Option<&'static crate::jobs::JobKind>,
}

impl Declaration {
    /// Whether the service has no effects in a recovered cluster until that is activated.
    pub fn waits_for_activation(&self) -> bool {
        self.effects.is_some() && !self.has_own_targets
    }

    /// A service without state and effects, closed to tenants.
    pub const fn stateless(name: &'static str, title: &'static str) -> Self {
        Self {
            name,
            title,
            listeners: &[],
            peer_listeners: &[],
            topics: &[],
            group_settings: &[],
            effects: None,
            has_own_targets: false,
            jobs: None,
            tenants: Tenants::Closed,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tenants {
    Closed,
    /// One instance serves all tenants, each with its own names and permissions.
    Shared,
    /// Each tenant has an instance, with topics of its own.
    Instances,
}

#[derive(Clone, Copy, Debug)]
pub struct SystemTopic {
    /// The default name. One `*` may stand for any text.
    pub name: &'static str,
    /// Whether a server outside the nodes may add a suffix to the name, after `_` or `-`.
    pub takes_suffix: bool,
    pub contents: &'static str,
    /// The title of the part of the service that the topic belongs to, if that part has its own jobs.
    /// It is mirrored and held on its own.
    pub part: Option<&'static str>,
    /// The setting of a node that gives the topic another name.
    pub setting: Option<&'static str>,
    /// If each tenant has such a topic, its name before `.tenant.NAME`.
    pub per_tenant: Option<&'static str>,
    /// A backup stores the topic only under a passphrase. AI agents never read it, and ACLs for
    /// all topics leave it out.
    pub holds_secrets: bool,
    /// The service runs the topic's records as soon as they appear, so a restore fills it last.
    pub defines_jobs: bool,
    /// The beginnings of the keys that a service without jobs may have written to such a topic.
    pub bookkeeping: &'static [&'static str],
    pub backup: Backup,
    pub cut_order: CutOrder,
    pub mirror: Mirror,
    /// What a deletion would break. The cluster protects such a topic, and its partition count.
    pub loss: Option<&'static str>,
    /// Whether the service needs all records of a protected topic, not only the last of each key.
    pub needs_history: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backup {
    Copy,
    /// The records only make sense in their own cluster.
    Skip,
    /// A new cluster's service may write before the restore. It only replays the topic, so the
    /// restored records can follow, at other offsets.
    Append,
    /// As `Append`, for records that allocate IDs. The new cluster may only have written tombstones,
    /// and a restore to an earlier time keeps all records, so that no ID is allocated twice.
    AppendIds,
}

/// When a backup reads a topic's end offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutOrder {
    /// The topic has positions, which must not be ahead of the records that they stand for.
    BeforeRecords,
    WithRecords,
    /// Records refer to the topic, and must not be ahead of it.
    AfterRecords,
}

/// What a mirror link does with the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mirror {
    Copy,
    Skip,
    /// All such topics of a service's instance are copied, or none. The instance is held while the
    /// topic that defines its jobs is a mirror.
    WithService,
    /// The link adds the records to the target's own topic. A tenant's topic is copied.
    Merge,
}

impl SystemTopic {
    /// A topic that is backed up, and not mirrored.
    pub const fn new(name: &'static str, contents: &'static str) -> Self {
        Self {
            name,
            takes_suffix: false,
            contents,
            part: None,
            setting: None,
            per_tenant: None,
            holds_secrets: false,
            defines_jobs: false,
            bookkeeping: &[],
            backup: Backup::Copy,
            cut_order: CutOrder::WithRecords,
            mirror: Mirror::Skip,
            loss: None,
            needs_history: false,
        }
    }

    /// A topic that is neither backed up nor mirrored.
    pub const fn local(name: &'static str, contents: &'static str) -> Self {
        Self { backup: Backup::Skip, ..Self::new(name, contents) }
    }

    /// A topic that defines jobs, with their passwords.
    pub const fn jobs(name: &'static str, contents: &'static str) -> Self {
        Self { holds_secrets: true, defines_jobs: true, ..Self::new(name, contents) }
    }

    /// Whether the topic says what exists, such as schemas, connectors or views. It is small, and other
    /// topics depend on it, so every in-sync replica flushes it.
    pub fn holds_definitions(&self) -> bool {
        self.defines_jobs || self.cut_order == CutOrder::AfterRecords
    }

    /// Sets [`SystemTopic::loss`].
    pub const fn protected(self, loss: &'static str) -> Self {
        Self { loss: Some(loss), ..self }
    }

    /// Whether this is the topic's default name, or that name with a permitted suffix.
    pub fn matches(&self, name: &str) -> bool {
        // Names with a dot are those of tenants and of temporary copies.
        let is_suffix = |it: &str| it.starts_with(['_', '-']) && !it.contains('.');
        match self.name.split_once('*') {
            Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
            None => name
                .strip_prefix(self.name)
                .is_some_and(|rest| rest.is_empty() || (self.takes_suffix && is_suffix(rest))),
        }
    }
}
