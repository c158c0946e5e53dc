//! All sinks that are built in.

use connector::Sink;
use env::Env;

/// Returns every sink; a new crate of sinks is a line here.
pub fn all(env: &Env) -> Vec<Box<dyn Sink>> {
    let mut sinks = connector_jdbc::sinks(env);
    sinks.extend(connector_s3::sinks(env));
    sinks.extend(connector_clickhouse::sinks(env));
    sinks.extend(connector_http::sinks(env));
    sinks.extend(connector_mongodb::sinks(env));
    sinks.extend(connector_redis::sinks(env));
    sinks.extend(connector_rabbitmq::sinks(env));
    sinks.extend(connector_cassandra::sinks(env));
    sinks
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use connector::Settings;

    use super::*;

    #[test]
    fn every_example_is_valid_and_every_class_is_there_once() {
        let env = Env::sim(1);
        let mut classes = BTreeSet::new();
        for sink in all(&env) {
            let description = sink.description();
            for class in description.aliases.iter().chain([&description.class]) {
                assert!(classes.insert(*class), "{class} is there twice");
            }
            let given = description.example.iter();
            let given = given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            let settings = Settings::from(given.collect::<BTreeMap<_, _>>());
            for setting in sink.settings() {
                assert_eq!(settings.check(setting), Ok(()), "{}", description.class);
            }
            assert_eq!(sink.validate(&settings), [], "{}", description.class);
        }
    }
}
