//! The settings `balancer.*`, also under Confluent's names.

use config::{ServerConfig, Value};

#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    pub is_enabled: bool,
    pub interval_ms: i64,
    /// `None` for never.
    pub lost_after_ms: Option<i64>,
    pub disk_limit: f64,
    /// In bytes per second.
    pub throttle: u64,
    pub only_fills_empty_brokers: bool,
    pub excluded_names: Vec<String>,
    pub excluded_prefixes: Vec<String>,
}

fn long(value: Option<Value>) -> i64 {
    if let Some(Value::Long(number)) = value { number } else { 0 }
}

impl Settings {
    pub fn of(config: &ServerConfig) -> Self {
        let value = |name| config.balancer_setting(name);
        let list =
            |name| if let Some(Value::List(items)) = value(name) { items } else { Vec::new() };
        let lost_after_ms = long(value("balancer.heal.broker.failure.threshold.ms"));
        Self {
            is_enabled: config.is_self_balancing(),
            interval_ms: long(value("balancer.interval.ms")),
            lost_after_ms: (lost_after_ms >= 0).then_some(lost_after_ms),
            disk_limit: config.balancer_disk_limit(),
            throttle: config.balancer_throttle(),
            only_fills_empty_brokers: value("balancer.heal.uneven.load.trigger")
                == Some(Value::String("EMPTY_BROKER".to_owned())),
            excluded_names: list("balancer.exclude.topic.names"),
            excluded_prefixes: list("balancer.exclude.topic.prefixes"),
        }
    }

    pub(crate) fn excludes(&self, topic: &str) -> bool {
        self.excluded_names.iter().any(|name| name == topic)
            || self.excluded_prefixes.iter().any(|prefix| topic.starts_with(prefix))
    }

    /// The duration of this many rounds, in milliseconds.
    pub(crate) fn rounds(&self, count: i64) -> i64 {
        self.interval_ms * count
    }
}
