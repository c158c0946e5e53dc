//! The settings of scheduled backups.

use config::setting::{Setting, boolean, list, long, password, string};
use config::{Items, Password, typed};

typed! {
    /// The settings of scheduled backups.
    pub struct BackupConfig in crate::NODE => {
        /// 0: no continuous backup.
        continuous_interval_ms: i64 = "backup.continuous.interval.ms",
        exclude_topics: Vec<String> = "backup.exclude.topics",
        interval_ms: i64 = "backup.interval.ms",
        passphrase: Option<Password> = "backup.passphrase",
        /// Negative: backups are kept.
        retention_ms: i64 = "backup.retention.ms",
        secret_topics: Vec<String> = "backup.secret.topics",
        topics: Vec<String> = "backup.topics",
        /// Empty: no scheduled backups.
        url: String = "backup.url",
        without_secrets: bool = "backup.without.secrets",
    }
}

/// The rows, by name.
pub(crate) const ROWS: &[Setting] = &[
    long("backup.continuous.interval.ms", 5_000).at_least(0).own().works().doc(
        "How often new records and a consistent cut are stored between scheduled backups; 0 for \
         never.",
    ),
    list("backup.exclude.topics", "")
        .items(Items::ANY)
        .own()
        .works()
        .doc("Topics that scheduled backups leave out. In a name, `*` matches any characters."),
    long("backup.interval.ms", 3_600_000)
        .at_least(1_000)
        .own()
        .works()
        .doc("Time between scheduled backups."),
    password("backup.passphrase").own().works().doc(
        "Encrypts scheduled backups. Without it they are not encrypted, and leave out users, \
         connectors and other secrets.",
    ),
    long("backup.retention.ms", 604_800_000).at_least(-1).own().works().doc(
        "Age at which scheduled backups are deleted; -1 for never. The newest backup always stays.",
    ),
    list("backup.secret.topics", "").items(Items::ANY).own().works().doc(
        "Topics that scheduled backups never store without `backup.passphrase`, besides those in \
         which services keep secrets. In a name, `*` matches any characters.",
    ),
    list("backup.topics", "").items(Items::ANY).own().works().doc(
        "Limits scheduled backups to these topics and the schemas. In a name, `*` matches any \
         characters. If empty, all topics are backed up.",
    ),
    string("backup.url", "").own().works().doc(
        "Where the cluster stores scheduled backups: `s3://bucket/prefix`, `gs://`, `az://` or \
         `file:///directory`. If empty, there are none.",
    ),
    boolean("backup.without.secrets", false).own().works().doc(
        "Accepts scheduled backups without `backup.passphrase`, although a recovery from them lacks \
         the cluster's users, connectors and other secrets.",
    ),
];
