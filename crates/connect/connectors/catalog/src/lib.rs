//! The catalogue of built-in connectors, and its reference page.

mod reference;
mod tenants;

use connector::Plugin;
use env::Env;
use sorting::SharedSort as _;

pub use connector_sql::{PREDICATES, TRANSFORMS};
pub use reference::reference_page;
pub use tenants::{check_tenant_setting, is_open_to_tenants};

/// Returns every built-in connector, sources first. A new connector crate is one line here.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    let crates = [
        #[cfg(feature = "cdc")]
        connector_cdc::plugins(env),
        #[cfg(feature = "jdbc")]
        connector_jdbc::plugins(env),
        connector_s3::plugins(env),
        connector_clickhouse::plugins(env),
        connector_http::plugins(env),
        connector_elasticsearch::plugins(env),
        connector_starrocks::plugins(env),
        #[cfg(feature = "mongodb")]
        connector_mongodb::plugins(env),
        #[cfg(feature = "redis")]
        connector_redis::plugins(env),
        connector_rabbitmq::plugins(env),
        #[cfg(feature = "cassandra")]
        connector_cassandra::plugins(env),
        connector_syslog::plugins(env),
        connector_spooldir::plugins(env),
        connector_mirror::plugins(env),
        connector_datagen::plugins(env),
    ];
    let mut plugins: Vec<_> = crates.into_iter().flatten().collect();
    plugins.shared_sort_by_key(|plugin| matches!(plugin, Plugin::Sink(_)));
    plugins
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use connector::Settings;

    use super::*;

    #[test]
    fn effects_name_the_system_of_the_example_and_what_is_dropped_or_held() {
        for plugin in plugins(&Env::sim(1)) {
            let connector = plugin.connector();
            let description = connector.description();
            let (class, effects) = (description.class, description.effects);
            let settings = Settings::from_iter(description.example.iter().copied());
            let has_system = effects.systems.iter().any(|it| settings.given(it.0).is_some());
            assert_eq!(has_system, !effects.systems.is_empty(), "{class}");
            if class.ends_with(".SyslogSourceConnector") {
                assert!(effects.may_drop(connector.settings(), &settings));
            }
            if class.ends_with(".S3SinkConnector") {
                assert!(effects.holding_ms(connector.settings(), &settings) > 0);
                assert!(!effects.may_drop(connector.settings(), &settings));
            }
        }
    }

    #[test]
    fn every_example_is_valid_and_every_class_is_unique() {
        let mut classes = BTreeSet::new();
        for plugin in plugins(&Env::sim(1)) {
            let connector = plugin.connector();
            let description = connector.description();
            for class in description.aliases.iter().chain([&description.class]) {
                assert!(classes.insert(*class), "{class} is listed twice");
            }
            let given = description.example.iter();
            let given = given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            let settings = Settings::from(given.collect::<BTreeMap<_, _>>());
            for setting in connector.settings() {
                assert_eq!(settings.check(setting), Ok(()), "{}", description.class);
            }
            assert_eq!(connector.validate(&settings), [], "{}", description.class);
        }
    }
}
