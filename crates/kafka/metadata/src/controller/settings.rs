//! The settings that the controller takes from its configuration file.

use config::{ServerConfig, Value};

use super::Millis;

#[derive(Clone, Debug)]
pub struct Settings {
    pub cluster_id: String,
    /// The configuration of this node, without dynamic configurations: those are in the image.
    pub server: std::sync::Arc<ServerConfig>,
    /// Whether a log directory of this node ignores case in file names, as is the default on macOS.
    pub has_case_insensitive_dir: bool,
}

impl Settings {
    pub fn node_id(&self) -> i32 {
        self.server.node.node_id
    }

    /// Returns `default.replication.factor`, if it is set.
    pub(super) fn given_replication_factor(&self) -> Option<i16> {
        self.server.given_replicas("default.replication.factor")
    }

    /// Returns how long a broker may stay silent before it is fenced.
    pub fn broker_session_timeout_ms(&self) -> Millis {
        Millis::try_from(self.server.node.broker_session_timeout_ms).unwrap_or(0)
    }

    pub(super) fn unclean_recovery_timeout_ms(&self) -> Millis {
        Millis::try_from(self.server.replication.unclean_recovery_timeout_ms).unwrap_or(0)
    }

    /// Returns how often a broker sends a heartbeat.
    pub(super) fn broker_heartbeat_interval_ms(&self) -> Millis {
        Millis::try_from(self.server.node.broker_heartbeat_interval_ms).unwrap_or(0)
    }

    /// Returns how long a broker may stay silent before it is fenced if it cannot be reached either:
    /// a third of its session, but longer than from one heartbeat to the next.
    pub(super) fn unreachable_broker_timeout_ms(&self) -> Millis {
        let session = self.broker_session_timeout_ms();
        (session / 3).max(self.broker_heartbeat_interval_ms() * 3 / 2).min(session)
    }

    /// Returns `None` if the setting has no value or is not a whole number.
    pub(super) fn number(&self, name: &str) -> Option<i64> {
        number(self.server.value(name)?)
    }
}

/// Converts a whole number of any declared size.
pub(super) fn number(value: &Value) -> Option<i64> {
    match value {
        Value::Int(value) => Some((*value).into()),
        Value::Short(value) => Some((*value).into()),
        Value::Long(value) => Some(*value),
        _ => None,
    }
}
