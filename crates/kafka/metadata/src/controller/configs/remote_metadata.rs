//! Protects `__remote_log_metadata`, without which tiered topics lose their remote records.

use config::Value;
use wire::stored::metadata::ConfigRecord;

use crate::controller::Controller;
use crate::controller::error::{Error, Reason, Result};
use crate::image::{ConfigResource, ResourceType};

const METADATA_TOPIC: &str = system_topics::REMOTE_LOG_METADATA;

impl Controller {
    /// Rejects a change of the topic `name` if tiered topics depend on it. `change` completes the
    /// sentence "It cannot ...".
    pub(in crate::controller) fn protect_remote_metadata(
        &self,
        name: &str,
        change: &str,
    ) -> Result<()> {
        if name != METADATA_TOPIC {
            return Ok(());
        }
        let mut others = self.image.topics.iter().filter(|topic| &*topic.name != METADATA_TOPIC);
        let tiered = others.find(|topic| {
            let enabled = self.topic_config(&topic.name, "remote.storage.enable");
            matches!(enabled, Some(Value::Boolean(true)))
        });
        let Some(tiered) = tiered else { return Ok(()) };
        let text = format!(
            "{METADATA_TOPIC} cannot {change} while topic {} has remote.storage.enable=true: its \
             remote records would be lost.",
            tiered.name
        );
        Err(Error::new(Reason::PolicyViolation, text))
    }

    /// Rejects a setting that would remove records of the metadata topic.
    pub(super) fn check_remote_metadata_change(
        &self,
        resource: &ConfigResource,
        record: &ConfigRecord,
    ) -> Result<()> {
        let value = record.value.as_deref().map(str::trim);
        let is_lossy = match &*record.name {
            "retention.ms" | "retention.bytes" => value != Some("-1"),
            "cleanup.policy" => value.is_some_and(|policy| policy.contains("compact")),
            "unclean.leader.election.enable" => {
                value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
            }
            _ => false,
        };
        if !is_lossy || resource.resource_type != ResourceType::Topic {
            return Ok(());
        }
        self.protect_remote_metadata(&resource.name, &format!("change its {}", record.name))
    }
}
