//! The state that Ottla keeps in the metadata log as cluster-wide broker settings.
//!
//! Apache Kafka keeps such settings in its snapshots, and ignores them. The metadata image has them
//! apart from the real settings, so DescribeConfigs lists none, and an AlterConfigs that leaves one
//! out does not remove it. Backups and mirror links copy only those whose row says so.

/// Who may set or remove a hidden setting with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Nobody. The controller writes it with the change that it belongs to.
    Controller,
    /// The command for cluster settings, for a super user or a broker. It checks the values, and
    /// encrypts the secrets.
    ClusterSettings,
    /// Whoever may alter the cluster, or the tenant of the user that it names.
    Administrator,
    /// Whoever may alter the brokers' settings.
    AlterConfigs,
}

/// Whether the change history shows a change of a hidden setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    Shown,
    LeftOut,
}

/// The hidden settings whose names begin with `prefix`.
#[derive(Debug)]
pub struct HiddenSetting {
    pub prefix: &'static str,
    pub writer: Writer,
    pub history: History,
}

macro_rules! table {
    ($($(#[$doc:meta])* $name:ident = $prefix:literal, $writer:ident, $history:ident;)*) => {
        $($(#[$doc])* pub const $name: &str = $prefix;)*

        pub const ROWS: &[HiddenSetting] = &[$(
            HiddenSetting { prefix: $name, writer: Writer::$writer, history: History::$history },
        )*];
    };
}

table! {
    /// Followed by the name of a SCRAM user: that user's ID. A restore and a mirror link copy it with
    /// the user, and it is removed with the user's last credential.
    USER_ID_PREFIX = "user.id.", AlterConfigs, LeftOut;
    /// Followed by the name of any user: since when it is disabled, in ms since the Unix epoch. Backups
    /// and mirror links copy it. Enabling the user removes it.
    DISABLED_USER_PREFIX = "user.disabled.", Administrator, Shown;
    /// Followed by the name in a certificate: those whose validity began before this time, in seconds
    /// since the Unix epoch, are revoked. The operator sets it when a KafkaUser is deleted.
    REVOKED_CERTIFICATES_PREFIX = "user.certificates.since.", AlterConfigs, LeftOut;
    /// Followed by the name of a deleted user: the IDs of the ACLs that it has left, separated by commas.
    /// It is removed with the last of them.
    LEFT_ACLS_PREFIX = "user.left.acls.", Controller, LeftOut;

    /// Followed by a broker ID: why an operator has demoted that broker. The operator removes it.
    DEMOTED_PREFIX = "broker.demoted.", AlterConfigs, Shown;
    /// Followed by a broker ID: why the controller found that broker degraded. An operator can remove it.
    DEGRADED_PREFIX = "broker.degraded.", AlterConfigs, LeftOut;

    /// Followed by a topic's ID: the topic's name gives it no exemption. Once the topic is gone, the
    /// next such mark removes it.
    ORDINARY_TOPIC_PREFIX = "topic.ordinary.", Controller, LeftOut;
    /// Followed by a topic's ID: it was created without a replication factor, and gets replicas as the
    /// cluster gets brokers. A reassignment to fewer replicas removes it, and so does a later such mark
    /// once the topic is gone.
    GROWING_TOPIC_PREFIX = "topic.grows.", Controller, LeftOut;
    /// The whole name: a user has set the brokers' `min.insync.replicas` to 1. The value alone does not
    /// tell, since a new cluster stores it too.
    MIN_ISR_OF_ONE = "min.insync.replicas.chosen", Controller, LeftOut;
    /// Followed by a topic's ID: its part in a rename or a repartition, as a `TopicMark`.
    TOPIC_CHANGE_PREFIX = "topic.change.", Controller, LeftOut;
    /// Followed by a topic's ID: the last batches of the topic that it has replaced. It is removed 15
    /// minutes after the repartition.
    LAST_BATCHES_PREFIX = "topic.last.batches.", Controller, LeftOut;
    /// Followed by a name that a rename has freed: the ID of the renamed topic. It is removed once that
    /// topic is gone, or another has the name.
    FORMER_NAME_PREFIX = "topic.former.name.", Controller, LeftOut;
    /// Followed by a topic's ID: its [origin](crate::origin), which backups and mirror links copy through
    /// [`KEY`](crate::origin::KEY). Once the topic is gone, the next such mark removes it.
    ORIGIN_PREFIX = "topic.origin.", Controller, LeftOut;

    /// Followed by a deleted topic's ID, a dot and a field. It is removed when the topic leaves the
    /// trash. A client that could alter it could rename the topic to one that it may read.
    TRASHED_TOPIC_PREFIX = "trash.topic.", Controller, LeftOut;
    /// Followed by a topic's ID, a dot and a partition: the removals of records that can be undone.
    TRASHED_RECORDS_PREFIX = "trash.records.", Controller, LeftOut;

    /// Followed by the name of a cluster setting. The value of a secret is only its version.
    SETTING_PREFIX = "cluster.setting.", ClusterSettings, Shown;
    /// Followed by a broker's ID: what it says about its own settings.
    NODE_PREFIX = "cluster.node.", ClusterSettings, LeftOut;
    /// Followed by a broker's ID: its incarnation ID and the needs that it lacks, with spaces between them.
    LACKS_PREFIX = "cluster.lacks.", ClusterSettings, LeftOut;
    /// Followed by a broker's ID, a dot and the name of a secret, which is encrypted for that broker.
    SECRET_PREFIX = "cluster.secret.", ClusterSettings, LeftOut;

    /// Followed by a random ID: a job has endangered a broker's process. Brokers write it as they do the
    /// cluster settings, and remove it when the job is resumed.
    INCIDENT_PREFIX = "job.incident.", ClusterSettings, LeftOut;
}

/// Returns the row of a setting's name, if that is a hidden one.
pub fn find(name: &str) -> Option<&'static HiddenSetting> {
    ROWS.iter().find(|row| name.starts_with(row.prefix))
}

/// `None` for a setting that is not hidden.
pub fn writer(name: &str) -> Option<Writer> {
    find(name).map(|row| row.writer)
}
