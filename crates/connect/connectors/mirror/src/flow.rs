//! What the three connectors share: clients of both clusters, filters, and each task's share.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{ClientConfig, Cluster, NewTopic, PropertyError, StateTopic, Str};
use connector::{Error, Report, Setting, SettingError, Settings};
use env::Env;
use java_compat::Regex;

use crate::policy::Policy;
use crate::settings::{ENABLED, SYNCS_LOCATION};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Source,
    Target,
}

impl Side {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Side::Source => "source",
            Side::Target => "target",
        }
    }

    /// The cluster with the offset-syncs topic.
    pub(crate) fn of_offset_syncs(settings: &Settings) -> Result<Self, SettingError> {
        let is_source = settings.required(&SYNCS_LOCATION)?.eq_ignore_ascii_case("source");
        Ok(if is_source { Side::Source } else { Side::Target })
    }

    /// The properties of a `consumer`, `producer` or `admin` client. Later prefixes win.
    fn properties(self, settings: &Settings, kind: &str) -> BTreeMap<String, String> {
        let side = self.name();
        let mut properties = settings.below(&format!("{side}.cluster.")).values().clone();
        properties.retain(|name, _| ClientConfig::is_property(name));
        for prefix in [format!("{kind}."), format!("{side}.{kind}.")] {
            properties.extend(settings.below(&prefix).values().clone());
        }
        properties
    }

    pub(crate) fn client(
        self,
        settings: &Settings,
        kind: &str,
    ) -> Result<ClientConfig, SettingError> {
        let policy = Policy::new(settings)?;
        let name = settings.given("name").unwrap_or_default();
        let client_id = format!("{}->{}|{name}|{kind}", policy.source, policy.target);
        ClientConfig::from_properties(&self.properties(settings, kind), &client_id).map_err(
            |PropertyError { name, reason }| {
                SettingError::new(format!("{}.cluster.{name}", self.name()), reason)
            },
        )
    }

    /// Gives a client's properties to `set`. Those that it does not know only tune the Java client.
    pub(crate) fn configure(
        self,
        settings: &Settings,
        kind: &str,
        mut set: impl FnMut(&str, &str) -> Result<bool, PropertyError>,
    ) -> Result<(), SettingError> {
        for (name, value) in self.properties(settings, kind) {
            set(&name, &value)
                .map_err(|it| SettingError::new(format!("{kind}.{name}"), it.reason))?;
        }
        Ok(())
    }
}

/// Names the step that a cluster's error is about. Only a record that cannot be read is final: an
/// operator can grant a permission or start a broker while the task waits and shows the reason.
pub(crate) fn failure(step: impl std::fmt::Display, error: &client_core::Error) -> Error {
    let text = format!("cannot {step}: {error}");
    match error {
        client_core::Error::Corrupt { .. }
        | client_core::Error::NoOffset(_)
        | client_core::Error::Unsupported(_) => Error::Failed(text),
        _ => Error::Retry(text),
    }
}

/// Creates an internal topic unless it exists.
pub(crate) async fn ensure_internal(
    topic: &StateTopic,
    (factor, setting): (i16, &Setting),
) -> Result<(), Error> {
    let spec = NewTopic {
        partitions: Some(1),
        replication_factor: Some(factor).filter(|factor| *factor > 0),
        configs: vec![(Str::from_static("cleanup.policy"), Str::from_static("compact"))],
        ..NewTopic::default()
    };
    let created = async { Ok(topic.exists().await? || topic.create(spec).await?) }.await;
    let step = format!("create topic {} with {}={factor}", topic.name(), setting.name);
    created.map(drop).map_err(|error| failure(step, &error))
}

pub(crate) fn factor(settings: &Settings, setting: &Setting) -> Result<i16, SettingError> {
    Ok(i16::try_from(settings.integer(setting)?).unwrap_or(-1))
}

/// Tests the connections to these clusters.
pub(crate) async fn test(env: &Env, settings: &Settings, sides: &[Side]) -> Report {
    let mut report = Report::default();
    for side in sides {
        let config = match side.client(settings, "admin") {
            Ok(config) => config,
            Err(error) => {
                report.bad(side.name(), error.to_string());
                continue;
            }
        };
        let limit = std::time::Duration::from_secs(4);
        let config = ClientConfig { request_timeout: limit, api_timeout: limit, ..config };
        match Cluster::new(env, config).metadata(None).await {
            Ok(found) => {
                let (brokers, topics) = (found.brokers.len(), found.topics.len());
                report.good(side.name(), format!("brokers: {brokers}, topics: {topics}"));
            }
            Err(error) => report.bad(side.name(), error.to_string()),
        }
    }
    report
}

/// A list of names or regular expressions.
#[derive(Debug)]
pub(crate) struct Patterns(Option<Regex>);

impl Patterns {
    pub(crate) fn new(settings: &Settings, setting: &Setting) -> Result<Self, SettingError> {
        let joined = settings.list(setting)?.join("|");
        let regex = (!joined.is_empty()).then(|| Regex::new(&joined)).transpose();
        regex.map(Patterns).map_err(|error| SettingError::new(setting.name, error.to_string()))
    }

    pub(crate) fn matches(&self, name: &str) -> Result<bool, Error> {
        let found = self.0.as_ref().map_or(Ok(false), |regex| regex.matches(name));
        found.map_err(|error| Error::Failed(format!("cannot match {name}: {error}")))
    }
}

/// What matches one list and not the other.
#[derive(Debug)]
pub(crate) struct Filter([Patterns; 2]);

impl Filter {
    pub(crate) fn new(
        settings: &Settings,
        include: &Setting,
        exclude: &Setting,
    ) -> Result<Self, SettingError> {
        Ok(Filter([Patterns::new(settings, include)?, Patterns::new(settings, exclude)?]))
    }

    pub(crate) fn accepts(&self, name: &str) -> Result<bool, Error> {
        Ok(self.0[0].matches(name)? && !self.0[1].matches(name)?)
    }
}

/// The connector writes these two into the settings of its tasks.
const TASK_INDEX: Setting = Setting::int("task.index", "").default("0");
const TASK_COUNT: Setting = Setting::int("task.count", "").default("1").between(1, i32::MAX as i64);

/// The partitions or groups of one task.
#[derive(Debug)]
pub(crate) enum Share {
    Hashed {
        index: u32,
        count: u32,
    },
    /// The task was configured by a worker of Apache Kafka.
    Listed(BTreeSet<String>),
}

impl Share {
    /// The settings of each task; none if the connector is disabled.
    pub(crate) fn tasks(settings: &Settings, count: usize) -> Result<Vec<Settings>, SettingError> {
        let count = if settings.boolean(&ENABLED)? { count } else { 0 };
        let task = |index: usize| {
            let mut values = settings.values().clone();
            values.insert(TASK_INDEX.name.to_owned(), index.to_string());
            values.insert(TASK_COUNT.name.to_owned(), count.to_string());
            Settings::from(values)
        };
        Ok((0..count).map(task).collect())
    }

    pub(crate) fn of(settings: &Settings, listed_in: &str) -> Result<Self, SettingError> {
        if let Some(list) = settings.given(listed_in) {
            return Ok(Share::Listed(list.split(',').map(str::to_owned).collect()));
        }
        let count = settings.integer(&TASK_COUNT)?;
        let index = settings.integer(&TASK_INDEX.between(0, count - 1))?;
        Ok(Share::Hashed { index: index as u32, count: count as u32 })
    }

    /// The partitions of a topic go to the tasks in turn.
    pub(crate) fn has(&self, name: &str, partition: Option<i32>) -> bool {
        match (self, partition) {
            (Share::Listed(listed), None) => listed.contains(name),
            (Share::Listed(listed), Some(index)) => listed.contains(&format!("{name}-{index}")),
            (Share::Hashed { index, count }, _) => {
                let first = client_core::partition_of_key(name.as_bytes(), *count as usize);
                (first.unsigned_abs() + partition.unwrap_or(0).unsigned_abs()) % count == *index
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_partition_has_exactly_one_task() {
        let tasks = Share::tasks(&Settings::default(), 3).unwrap();
        let shares: Vec<_> =
            tasks.iter().map(|it| Share::of(it, "task.assigned").unwrap()).collect();
        for topic in ["orders", "a", "A.payments"] {
            let owned = |share: &Share| (0..6).filter(|it| share.has(topic, Some(*it))).count();
            assert_eq!(shares.iter().map(owned).collect::<Vec<_>>(), [2, 2, 2]);
            assert!((0..6).all(|index| shares.iter().any(|it| it.has(topic, Some(index)))));
        }
        for index in ["x", "1"] {
            assert!(Share::of(&[("task.index", index)].into_iter().collect(), "none").is_err());
        }
        assert!(Share::tasks(&[("enabled", "false")].into_iter().collect(), 3).unwrap().is_empty());
    }

    #[test]
    fn the_most_specific_prefix_configures_a_client() {
        let settings = Settings::from_iter([
            ("source.cluster.bootstrap.servers", "a:1"),
            ("source.cluster.isolation.level", "ignored as in Apache Kafka"),
            ("consumer.max.poll.records", "1"),
            ("source.consumer.max.poll.records", "2"),
            ("target.consumer.max.poll.records", "3"),
        ]);
        let found: Vec<_> = Side::Source.properties(&settings, "consumer").into_values().collect();
        assert_eq!(found, ["a:1", "2"]);
    }
}
