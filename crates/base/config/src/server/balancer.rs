//! The settings of self-balancing, which have two names each.

use super::ServerConfig;
use crate::table;
use crate::value::Value;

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

    /// `balancer.enable`.
    pub fn is_self_balancing(&self) -> bool {
        self.balancer_setting("balancer.enable") == Some(Value::Boolean(true))
    }
}
