//! Turns `mm2.properties` into a Connect worker and three connectors for each direction.

use std::collections::BTreeMap;

use client_core::ClientConfig;
use connector::{Setting, SettingError, Settings};

use crate::settings::{OF_CHECKPOINT, OF_HEARTBEAT, OF_SOURCE};
use crate::{checkpoint, heartbeat, source};

pub(crate) const BYTES_CONVERTER: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";
/// The producer's whole buffer, so that the target topic's `max.message.bytes` is the limit.
const REQUEST_BYTES_MAX: usize = 32 << 20;
const CLIENTS: [&str; 3] = ["admin", "consumer", "producer"];
/// Prefixes of the settings without an alias that go to every worker.
const OF_WORKERS: [&str; 9] = [
    "config.providers",
    "config.storage",
    "header.converter",
    "key.converter",
    "offset.storage",
    "status.storage",
    "task",
    "value.converter",
    "worker",
];
/// Those of the runtime that go to every connector, beside the connectors' own.
const OF_CONNECTORS: [&str; 9] = [
    "config.action.reload",
    "config.property.filter.class",
    "errors.",
    "forwarding.admin.class",
    "group.filter.class",
    "predicates",
    "tasks.max",
    "topic.filter.class",
    "transforms",
];
/// Those that only concern the JVM, or the requests between workers that Ottla does without.
const HARMLESS: [&str; 7] = [
    "admin.timeout.ms",
    "consumer.poll.timeout.ms",
    "dedicated.mode.",
    "listeners",
    "metric",
    "plugin.",
    "rest.",
];

type Properties = BTreeMap<String, String>;

/// The worker of one direction. It runs on the target cluster.
#[derive(Clone, Debug)]
pub struct DedicatedWorker {
    /// As in `A->B`.
    pub name: String,
    pub target: String,
    pub settings: Properties,
    /// Each with its `name`.
    pub connectors: Vec<Properties>,
}

/// Returns the workers, and a warning for each setting that reaches none of them.
///
/// # Errors
/// The list of clusters is invalid, a setting names an unknown cluster, or no flow is enabled.
pub fn dedicated_workers(
    file: &Properties,
) -> Result<(Vec<DedicatedWorker>, Vec<SettingError>), SettingError> {
    let file = Settings::from(file.clone());
    let clusters = file.list(&Setting::list("clusters", ""))?;
    let warnings = review(&file, &clusters)?;
    let is_true = |text: Option<&str>| text.map(|it| it.trim().eq_ignore_ascii_case("true"));
    let (mut workers, mut has_flow) = (Vec::new(), false);
    for source in &clusters {
        for target in clusters.iter().filter(|target| *target != source) {
            let flow = file.below(&format!("{source}->{target}."));
            let heartbeats =
                [&flow, &file].into_iter().find_map(|it| it.given("emit.heartbeats.enabled"));
            let is_enabled = is_true(flow.given("enabled")).unwrap_or(false);
            has_flow |= is_enabled;
            if is_enabled || is_true(heartbeats).unwrap_or(true) {
                workers.push(worker(&file, (source, target), &flow));
            }
        }
    }
    if has_flow {
        Ok((workers, warnings))
    } else {
        Err(SettingError::new("clusters", "no flow is enabled; add A->B.enabled=true"))
    }
}

fn is_of_connectors(name: &str) -> bool {
    let mut defined = OF_SOURCE.iter().chain(OF_CHECKPOINT).chain(OF_HEARTBEAT);
    (defined.any(|setting| setting.name == name) && name != "enabled")
        || name.ends_with(".blacklist")
        || has_prefix(name, &OF_CONNECTORS)
}

fn has_prefix(name: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

fn review(file: &Settings, clusters: &[&str]) -> Result<Vec<SettingError>, SettingError> {
    if clusters.len() < 2 || (1..clusters.len()).any(|it| clusters[..it].contains(&clusters[it])) {
        return Err(SettingError::new("clusters", "must list at least two different aliases"));
    }
    let below =
        |name: &str, alias: &str| name.strip_prefix(alias).is_some_and(|it| it.starts_with('.'));
    let mut warnings = Vec::new();
    for name in file.values().keys() {
        if let Some((source, rest)) = name.split_once("->") {
            if !clusters.contains(&source) || !clusters.iter().any(|target| below(rest, target)) {
                let reason = format!("names a cluster that is not among {}", clusters.join(", "));
                return Err(SettingError::new(name, reason));
            }
        } else if !(name == "clusters"
            || clusters.iter().any(|alias| below(name, alias))
            || ClientConfig::is_property(name)
            || is_of_connectors(name)
            || has_prefix(name, &OF_WORKERS)
            || has_prefix(name, &HARMLESS))
        {
            let reason = "has no effect without a cluster's alias or a flow before it";
            warnings.push(SettingError::new(name, reason));
        }
    }
    Ok(warnings)
}

/// The settings of a cluster. Connection settings without an alias hold for all clusters.
fn cluster(file: &Settings, alias: &str) -> Properties {
    let mut properties = file.values().clone();
    properties.retain(|name, _| ClientConfig::is_property(name));
    properties.extend(file.below(&format!("{alias}.")).values().clone());
    properties
}

fn worker(file: &Settings, (source, target): (&str, &str), flow: &Settings) -> DedicatedWorker {
    let name = format!("{source}->{target}");
    let top = |is_wanted: &dyn Fn(&str) -> bool| {
        let mut properties = file.values().clone();
        properties.retain(|name, _| is_wanted(name));
        properties
    };
    let mut settings = Properties::from(
        [
            ("client.id", name.clone()),
            ("group.id", format!("{source}-mm2")),
            ("offset.storage.topic", format!("mm2-offsets.{source}.internal")),
            ("status.storage.topic", format!("mm2-status.{source}.internal")),
            ("config.storage.topic", format!("mm2-configs.{source}.internal")),
            ("producer.max.request.size", REQUEST_BYTES_MAX.to_string()),
            ("key.converter", BYTES_CONVERTER.to_owned()),
            ("value.converter", BYTES_CONVERTER.to_owned()),
            ("header.converter", BYTES_CONVERTER.to_owned()),
        ]
        .map(|(name, value)| (name.to_owned(), value)),
    );
    settings.extend(cluster(file, target));
    settings.extend(top(&|name| has_prefix(name, &OF_WORKERS)));

    let mut shared = top(&is_of_connectors);
    for (side, alias) in [("source", source), ("target", target)] {
        shared.entry(format!("{side}.cluster.alias")).or_insert_with(|| alias.to_owned());
        for (name, value) in cluster(file, alias) {
            let infix = if has_prefix(&name, &CLIENTS) { "" } else { "cluster." };
            shared.insert(format!("{side}.{infix}{name}"), value);
        }
    }
    shared.insert("enabled".to_owned(), "false".to_owned());
    shared.extend(flow.values().clone());
    let is_off =
        |name| shared.get(name).is_some_and(|it: &String| it.trim().eq_ignore_ascii_case("false"));
    let has_checkpoints =
        !is_off("emit.checkpoints.enabled") && !is_off("emit.offset-syncs.enabled");
    let classes = [
        Some(source::DESCRIPTION.class),
        Some(heartbeat::DESCRIPTION.class),
        has_checkpoints.then_some(checkpoint::DESCRIPTION.class),
    ];
    let connectors = classes.into_iter().flatten().map(|class| {
        let mut connector = shared.clone();
        connector.insert("name".to_owned(), class.rsplit('.').next().unwrap_or(class).to_owned());
        connector.insert("connector.class".to_owned(), class.to_owned());
        connector
    });
    DedicatedWorker { name, target: target.to_owned(), settings, connectors: connectors.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Result<(Vec<DedicatedWorker>, Vec<SettingError>), SettingError> {
        let pairs = lines.split_whitespace().filter_map(|line| line.split_once('='));
        dedicated_workers(&pairs.map(|(name, value)| (name.into(), value.into())).collect())
    }

    #[test]
    fn settings_reach_the_worker_or_the_connectors_of_their_flow() {
        let (workers, warnings) = read(
            "clusters=A,B A.bootstrap.servers=a:1 B.bootstrap.servers=b:1 A->B.enabled=true \
             topics=x A->B.topics=y security.protocol=SSL A.security.protocol=PLAINTEXT \
             A.consumer.isolation.level=read_committed offset.storage.partitions=1 acks=1",
        )
        .unwrap();
        assert_eq!(workers.iter().map(|it| &it.name).collect::<Vec<_>>(), ["A->B", "B->A"]);
        let (worker, forth, back) =
            (&workers[0].settings, &workers[0].connectors[0], &workers[1].connectors[0]);
        let names =
            ["bootstrap.servers", "group.id", "security.protocol", "offset.storage.partitions"];
        assert_eq!(names.map(|name| &worker[name]), ["b:1", "A-mm2", "SSL", "1"]);
        let names = ["enabled", "topics", "source.cluster.security.protocol", "name"];
        assert_eq!(
            names.map(|name| &forth[name]),
            ["true", "y", "PLAINTEXT", "MirrorSourceConnector"]
        );
        assert_eq!(names.map(|name| &back[name]), ["false", "x", "SSL", "MirrorSourceConnector"]);
        assert_eq!(forth["source.consumer.isolation.level"], "read_committed");
        assert_eq!(warnings.iter().map(|it| &it.name).collect::<Vec<_>>(), ["acks"]);
    }

    #[test]
    fn a_file_that_would_replicate_nothing_is_rejected() {
        let name = |lines| read(lines).unwrap_err().name;
        assert_eq!(name("clusters=A,B A->b.enabled=true"), "A->b.enabled");
        assert_eq!(name("clusters=A,B"), "clusters");
        assert_eq!(name("clusters=A,A"), "clusters");
    }
}
