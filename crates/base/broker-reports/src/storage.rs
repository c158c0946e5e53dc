//! `ottla.storage`: tiered storage, scheduled backups, and what else a broker knows to be wrong.
//!
//! - `ottla.storage`: Ottla's version.
//! - `damaged.TOPIC:PARTITION:START`: `END IS_REBUILDABLE REASON`.
//! - `unreadable.TOPIC:PARTITION:START`: `BROKER END REASON`.
//! - `remote.TOPIC`: `BYTES LAG_BYTES LAG_MS`.
//! - `tiering.error`, `recovery.hold`, `recovery.replaced` and `zookeeper.ignored`.
//! - `coordinator.TOPIC`: `BROKER PARTITIONS`.
//! - `stray.TOPIC`: `BROKER PATH`.
//! - `mirror.HOST`: `true`.
//! - `unenforced.NUMBER`: `BROKER REASON`.
//! - Those of a [`BackupSchedule`].

use std::collections::{BTreeMap, BTreeSet};

use system_topics::settings::RECOVERY_HOLD;
use wire::Str;
use wire::extension::report::STORAGE;

use crate::backups::SUMMARY;
use crate::words::{Words, optional};
use crate::{BackupSchedule, Entries, InvalidEntry, Report};

/// The broker and each of its services encode the fields that they know.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageReport {
    /// Ottla's version.
    pub version: Option<String>,
    pub damage: Vec<DamagedRange>,
    pub local_damage: Vec<LocalDamage>,
    /// The tiered topics with partitions that the broker leads.
    pub remote: BTreeMap<String, Remote>,
    /// Why the broker does not use its store, for all partitions or for one.
    pub tiering_error: Option<String>,
    /// Whether all jobs wait for `ottla recover --activate`.
    pub is_held: bool,
    /// Says which cluster has replaced this one, and what follows from that.
    pub replaced: Option<String>,
    pub failed_shards: Vec<FailedShards>,
    pub strays: Vec<Stray>,
    /// The hosts from which the mirror links of other clusters are connected to the broker.
    pub mirrors: BTreeSet<String>,
    pub unenforced: Vec<Unenforced>,
    /// The broker's ID, if it has replaced its ZooKeeper with a controller of its own.
    pub ignores_zookeeper: Option<i32>,
    pub backups: Option<BackupSchedule>,
    /// The entries that could not be decoded. The entries are independent, so one that is malformed
    /// must not hide the damage that another reports.
    pub invalid: Vec<InvalidEntry>,
}

/// Remote offsets that are known to be unreadable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedRange {
    pub topic: String,
    pub partition: i32,
    pub start_offset: i64,
    /// Exclusive.
    pub end_offset: i64,
    pub is_rebuildable: bool,
    pub reason: String,
}

/// Offsets of a replica that are corrupt or lost, and that no other replica has provided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalDamage {
    pub broker: i32,
    pub topic: String,
    pub partition: i32,
    pub start_offset: i64,
    /// Exclusive.
    pub end_offset: i64,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remote {
    pub bytes: u64,
    /// Of closed segments that are not uploaded.
    pub lag_bytes: u64,
    /// The age of the oldest of them.
    pub lag_ms: u64,
}

/// The partitions of a coordinator's topic that a broker leads, but has not loaded and is not loading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedShards {
    pub broker: i32,
    pub topic: String,
    pub partitions: u64,
}

/// A stray log whose records the leader may lack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    pub broker: i32,
    pub topic: String,
    pub path: String,
}

/// A Java class that a broker runs without.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unenforced {
    pub broker: i32,
    pub reason: String,
}

impl Remote {
    /// Adds the figures of other partitions.
    pub fn add(&mut self, other: Self) {
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.lag_bytes = self.lag_bytes.saturating_add(other.lag_bytes);
        self.lag_ms = self.lag_ms.max(other.lag_ms);
    }
}

impl Report for StorageReport {
    const KEY: &'static str = STORAGE;

    fn encode(&self) -> Entries {
        let mut entries = Entries::from_iter(optional(STORAGE, self.version.as_ref()));
        for range in &self.damage {
            let DamagedRange { topic, partition, start_offset, end_offset, .. } = range;
            let name = format!("damaged.{topic}:{partition}:{start_offset}");
            entries.push((name, format!("{end_offset} {} {}", range.is_rebuildable, range.reason)));
        }
        for range in &self.local_damage {
            let LocalDamage { broker, topic, partition, start_offset, end_offset, reason } = range;
            let name = format!("unreadable.{topic}:{partition}:{start_offset}");
            entries.push((name, format!("{broker} {end_offset} {reason}")));
        }
        for (topic, Remote { bytes, lag_bytes, lag_ms }) in &self.remote {
            entries.push((format!("remote.{topic}"), format!("{bytes} {lag_bytes} {lag_ms}")));
        }
        entries.extend(optional("tiering.error", self.tiering_error.as_ref()));
        entries.extend(optional(RECOVERY_HOLD, self.is_held.then_some(true)));
        entries.extend(optional("recovery.replaced", self.replaced.as_ref()));
        for FailedShards { broker, topic, partitions } in &self.failed_shards {
            entries.push((format!("coordinator.{topic}"), format!("{broker} {partitions}")));
        }
        for Stray { broker, topic, path } in &self.strays {
            entries.push((format!("stray.{topic}"), format!("{broker} {path}")));
        }
        entries
            .extend(self.mirrors.iter().map(|host| (format!("mirror.{host}"), true.to_string())));
        for (index, Unenforced { broker, reason }) in self.unenforced.iter().enumerate() {
            entries.push((format!("unenforced.{index}"), format!("{broker} {reason}")));
        }
        entries.extend(optional("zookeeper.ignored", self.ignores_zookeeper));
        if let Some(backups) = &self.backups {
            backups.encode(&mut entries);
        }
        entries
    }

    fn decode(entries: &[(Str, Str)]) -> Result<Option<Self>, InvalidEntry> {
        let mut report = Self::default();
        for (name, value) in entries {
            if let Err(invalid) = report.decode_entry(name, value) {
                report.invalid.push(invalid);
            }
        }
        Ok((!entries.is_empty()).then_some(report))
    }
}

impl StorageReport {
    fn decode_entry(&mut self, name: &str, value: &str) -> Result<(), InvalidEntry> {
        let mut words = Words::new(name, value);
        if name == STORAGE {
            self.version = Some(value.to_owned());
        } else if let Some(place) = name.strip_prefix("damaged.") {
            let mut parts = place.rsplitn(3, ':');
            let mut part = || Words::new(name, parts.next().unwrap_or_default());
            self.damage.push(DamagedRange {
                start_offset: part().parse()?,
                partition: part().parse()?,
                topic: part().text()?,
                end_offset: words.parse()?,
                is_rebuildable: words.parse()?,
                reason: words.text()?,
            });
        } else if let Some(place) = name.strip_prefix("unreadable.") {
            let mut parts = place.rsplitn(3, ':');
            let mut part = || Words::new(name, parts.next().unwrap_or_default());
            self.local_damage.push(LocalDamage {
                start_offset: part().parse()?,
                partition: part().parse()?,
                topic: part().text()?,
                broker: words.parse()?,
                end_offset: words.parse()?,
                reason: words.text()?,
            });
        } else if let Some(topic) = name.strip_prefix("remote.") {
            let remote =
                Remote { bytes: words.parse()?, lag_bytes: words.parse()?, lag_ms: words.parse()? };
            self.remote.insert(topic.to_owned(), remote);
        } else if name == "tiering.error" {
            self.tiering_error = Some(value.to_owned());
        } else if name == RECOVERY_HOLD {
            self.is_held = true;
        } else if name == "recovery.replaced" {
            self.replaced = Some(value.to_owned());
        } else if let Some(topic) = name.strip_prefix("coordinator.") {
            self.failed_shards.push(FailedShards {
                broker: words.parse()?,
                topic: topic.to_owned(),
                partitions: words.parse()?,
            });
        } else if let Some(topic) = name.strip_prefix("stray.") {
            let topic = topic.to_owned();
            self.strays.push(Stray { broker: words.parse()?, topic, path: words.text()? });
        } else if let Some(host) = name.strip_prefix("mirror.") {
            self.mirrors.insert(host.to_owned());
        } else if name.starts_with("unenforced.") {
            self.unenforced.push(Unenforced { broker: words.parse()?, reason: words.text()? });
        } else if name == "zookeeper.ignored" {
            self.ignores_zookeeper = Some(words.parse()?);
        } else if name == SUMMARY {
            self.backups = Some(BackupSchedule::decode_summary(value)?);
        } else if let Some(backups) = &mut self.backups {
            backups.decode_detail(name, value)?;
        }
        Ok(())
    }
}
