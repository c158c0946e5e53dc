//! `ottla.services`: the names of a broker's system topics, and the services that run their jobs.
//!
//! - Each setting that renames a system topic, and `audit.log.topic`, if it is set.
//! - `history`: the ID of the metadata log.
//! - `backup.format`: the latest format of backups that the broker reads.
//! - `running.TOPIC`: the service that runs the jobs of this topic.

use std::collections::BTreeMap;

use wire::Str;
use wire::extension::report::{HISTORY, SERVICES};

use crate::words::optional;
use crate::{Entries, InvalidEntry, Report};

const AUDIT_TOPIC: &str = "audit.log.topic";
const BACKUP_FORMAT: &str = "backup.format";

/// The broker and each of its services encode the fields that they know.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServicesReport {
    /// The settings that rename system topics, with their values.
    pub topic_settings: Vec<(Str, Str)>,
    pub audit_topic: Option<String>,
    /// An ID that a cluster does not keep when it is rebuilt with the same cluster ID. It is empty
    /// if the broker knows none, and `None` from a release that does not report it.
    pub history: Option<String>,
    /// `None` from 0.3.0, which reads format 3.
    pub backup_format: Option<u32>,
    /// The service that runs jobs, by the topic that defines them.
    pub running: BTreeMap<String, String>,
}

impl ServicesReport {
    /// The latest format of backups that this release reads.
    pub const BACKUP_FORMAT: u32 = 5;

    /// Returns the history, unless the broker knows none.
    pub fn known_history(&self) -> Option<&str> {
        self.history.as_deref().filter(|id| !id.is_empty())
    }
}

impl Report for ServicesReport {
    const KEY: &'static str = SERVICES;

    fn encode(&self) -> Entries {
        let mut entries = Entries::new();
        for (setting, topic) in &self.topic_settings {
            entries.push((setting.to_string(), topic.to_string()));
        }
        entries.extend(optional(AUDIT_TOPIC, self.audit_topic.as_ref()));
        entries.extend(optional(HISTORY, self.history.as_ref()));
        entries.extend(optional(BACKUP_FORMAT, self.backup_format));
        for (topic, service) in &self.running {
            entries.push((format!("running.{topic}"), service.clone()));
        }
        entries
    }

    fn decode(entries: &[(Str, Str)]) -> Result<Option<Self>, InvalidEntry> {
        let mut report = Self::default();
        for (name, value) in entries {
            if name.as_str() == AUDIT_TOPIC {
                report.audit_topic = Some(value.to_string());
            } else if name.as_str() == HISTORY {
                report.history = Some(value.to_string());
            } else if name.as_str() == BACKUP_FORMAT {
                report.backup_format = value.parse().ok();
            } else if let Some(topic) = name.strip_prefix("running.") {
                report.running.insert(topic.to_owned(), value.to_string());
            }
            if system_topics::all().any(|row| row.setting == Some(name.as_str())) {
                report.topic_settings.push((name.clone(), value.clone()));
            }
        }
        Ok((!entries.is_empty()).then_some(report))
    }
}
