//! The settings of self-balancing, which have two names each.

use super::ServerConfig;
use crate::table;
use crate::value::Value;

/// Stands for no limit: 100 Gbit/s.
const THROTTLE_MAX: u64 = 12_500_000_000;

impl ServerConfig {
    /// A `balancer.*` setting, also by Confluent's name. A dynamic value under either name comes before
    /// a static one.
    pub fn balancer_setting(&self, name: &str) -> Option<Value> {
        let row = table::find(table::broker(), name)?;
        let synonym = table::find(table::broker(), &format!("confluent.{name}")).unwrap_or(row);
        let names = [name, synonym.name];
        let dynamic = [self.broker_settings(), self.cluster_settings()].into_iter();
        let dynamic = dynamic.flat_map(|level| names.map(|it| level.get(it).map(String::as_str)));
        let mut texts = dynamic.chain(names.map(|it| self.static_config().get(it))).flatten();
        texts.find_map(|text| row.parse(text).ok()).or_else(|| Value::default_of(row))
    }

    /// The bytes per second that a broker may send and receive for the moves that the cluster starts.
    pub fn balancer_throttle(&self) -> u64 {
        match self.balancer_setting("balancer.throttle.bytes.per.second") {
            Some(Value::Long(-1)) => THROTTLE_MAX,
            Some(Value::Long(rate @ 1..)) => THROTTLE_MAX.min(rate.unsigned_abs()),
            _ => table::balancer::THROTTLE_DEFAULT.unsigned_abs(),
        }
    }

    /// `balancer.disk.max.load`.
    pub fn balancer_disk_limit(&self) -> f64 {
        match self.balancer_setting("balancer.disk.max.load") {
            Some(Value::Double(share)) => share,
            _ => 1.0,
        }
    }

    /// `balancer.enable`.
    pub fn is_self_balancing(&self) -> bool {
        self.balancer_setting("balancer.enable") == Some(Value::Boolean(true))
    }
}
