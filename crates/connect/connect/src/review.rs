//! Finds the settings of a connector that would have no effect: those of the connector itself, of its
//! converters, transforms and predicates, and of its clients. Also finds converters that would
//! rewrite the records of MirrorMaker 2.

use std::collections::BTreeMap;

use connector::{Compat, Plugin, Review, Setting, SettingError, Settings};
use sorting::CollectMap as _;

use crate::catalogue::Catalogue;
use crate::connector_settings::{
    CREATION_GROUPS, OF_ALL, OF_SINKS, OF_SOURCES, PREDICATES, TRANSFORMS,
};
use crate::owner::{OWNER, OWNER_ID, OWNER_IMPLIED};

/// What every connector may have beside the runtime's definitions.
const RUNTIME: &[Compat] = &[
    Compat::family("service"),
    Compat::family("task.class"),
    Compat::family(connector::distortion::ACCEPTED.name),
    Compat::family(OWNER),
    Compat::family(OWNER_ID),
    Compat::family(OWNER_IMPLIED),
    Compat::family("ottla.copy*"),
    Compat::rejected(
        crate::java::RUNTIME,
        "its only value is java, which needs a distributed worker with jars in plugin.path, and \
         Alter on the cluster",
    ),
    Compat::harmless("connector.plugin.version"),
    Compat::harmless("confluent.license*"),
    Compat::harmless("confluent.topic*"),
    Compat::rejected("csfle.enabled", "field-level encryption is not implemented")
        .unless(&["false"]),
];

/// What a converter, transform or predicate may have beside its own settings.
pub(crate) const PLUGIN: &[Compat] = &[
    Compat::family("type"),
    Compat::family("predicate"),
    Compat::family("negate"),
    Compat::harmless("plugin.version"),
];

const MIRROR_SOURCE: &str = "org.apache.kafka.connect.mirror.MirrorSourceConnector";

/// The settings after `producer.override.`, `consumer.override.` and `admin.override.`.
const CLIENT: &[Compat] = &[
    Compat::java_class("interceptor.classes").unless(&[
        "io.confluent.monitoring.clients.interceptor.MonitoringProducerInterceptor",
        "io.confluent.monitoring.clients.interceptor.MonitoringConsumerInterceptor",
    ]),
    Compat::java_class("partitioner.class"),
    Compat::rejected("partitioner.ignore.keys", "records are partitioned by key")
        .unless(&["false"]),
    Compat::rejected("*.serializer", "use a converter")
        .unless(&["org.apache.kafka.common.serialization.ByteArraySerializer"]),
    Compat::rejected("*.deserializer", "use a converter")
        .unless(&["org.apache.kafka.common.serialization.ByteArrayDeserializer"]),
    Compat::rejected("enable.auto.commit", "only delivered records are committed")
        .unless(&["false"]),
    Compat::family("auto.offset.reset"),
    Compat::family("batch.size"),
    Compat::family("bootstrap.servers"),
    Compat::family("buffer.memory"),
    Compat::family("client.id"),
    Compat::family("client.rack"),
    Compat::family("compression.type"),
    Compat::family("fetch.*"),
    Compat::family("group.id"),
    Compat::family("isolation.level"),
    Compat::family("max.partition.fetch.bytes"),
    Compat::family("max.poll.records"),
    Compat::family("max.request.size"),
    Compat::family("sasl.*"),
    Compat::family("security.protocol"),
    Compat::family("ssl.*"),
    // The timeouts that are not implemented only tune the Java client.
    Compat::harmless("*.ms"),
    Compat::harmless("*.buffer.bytes"),
    Compat::harmless("acks"),
    Compat::harmless("allow.auto.create.topics"),
    Compat::harmless("buffer.memory.allocation.strategy"),
    Compat::harmless("check.crcs"),
    Compat::harmless("client.dns.lookup"),
    Compat::harmless("compression.*.level"),
    Compat::harmless("confluent.monitoring.*"),
    Compat::harmless("enable.idempotence"),
    Compat::harmless("group.protocol"),
    Compat::harmless("max.in.flight.requests.per.connection"),
    Compat::harmless("metadata.cluster.check.enable"),
    Compat::harmless("metric*"),
    Compat::harmless("partition.assignment.strategy"),
    Compat::harmless("partitioner.rack.aware"),
    Compat::harmless("retries"),
];

/// Reviews every setting of a connector, and those of the worker's converters that it uses.
pub(crate) fn review(
    catalogue: &Catalogue,
    plugin: &Plugin,
    (worker, connector): (&Settings, &Settings),
) -> Review {
    let mut unclaimed = Unclaimed { values: connector.values().clone(), review: Review::default() };
    for side in ["key.converter", "value.converter", "header.converter"] {
        unclaimed.converter(catalogue, side, worker);
        if plugin.connector().description().class == MIRROR_SOURCE {
            let class = connector.given(side).or_else(|| worker.given(side));
            unclaimed.review.unknown.extend(rewriting(catalogue, side, class));
        }
    }
    for alias in connector.list(&TRANSFORMS).unwrap_or_default() {
        let prefix = format!("transforms.{alias}.");
        let class = connector.given(&format!("{prefix}type")).unwrap_or_default();
        let found = catalogue.transform(class.trim());
        unclaimed.plugin(&prefix, found.map(|(plugin, _)| (plugin.settings, plugin.compat)));
    }
    for alias in connector.list(&PREDICATES).unwrap_or_default() {
        let prefix = format!("predicates.{alias}.");
        let class = connector.given(&format!("{prefix}type")).unwrap_or_default();
        let found = catalogue.predicate(class.trim());
        unclaimed.plugin(&prefix, found.map(|plugin| (plugin.settings, &[][..])));
    }
    unclaimed.inert("transforms.", "its alias is not listed in transforms");
    unclaimed.inert("predicates.", "its alias is not listed in predicates");
    for prefix in ["producer.override.", "consumer.override.", "admin.override."] {
        unclaimed.check(prefix, &[], CLIENT);
    }
    unclaimed.topic_groups(connector);
    let of_kind = if matches!(plugin, Plugin::Source(_)) { OF_SOURCES } else { OF_SINKS };
    let connector = plugin.connector();
    let defined = [connector.settings(), OF_ALL, of_kind].concat();
    unclaimed.check("", &defined, &[connector.description().compat, RUNTIME].concat());
    unclaimed.review
}

/// Returns a warning unless the converter passes bytes through, which the default ones do not.
fn rewriting(catalogue: &Catalogue, side: &str, class: Option<&str>) -> Option<SettingError> {
    let converter = class.and_then(|it| catalogue.converter(it.trim()));
    let reason = "is not ByteArrayConverter, so the copied records differ from the source's";
    converter
        .is_none_or(|it| !it.class.ends_with(".ByteArrayConverter"))
        .then(|| SettingError::new(side, reason))
}

/// The settings that no part of the connector has taken yet, and the findings so far.
struct Unclaimed {
    values: BTreeMap<String, String>,
    review: Review,
}

impl Unclaimed {
    /// Removes the settings with a prefix, and returns them without it.
    fn take(&mut self, prefix: &str) -> Settings {
        let taken = self.values.extract_if(.., |name, _| name.starts_with(prefix));
        let taken = taken.map(|(name, value)| (name[prefix.len()..].to_owned(), value));
        Settings::from(taken.collect_map())
    }

    fn check(&mut self, prefix: &str, defined: &[Setting], compat: &[Compat]) {
        let Review { rejected, unknown } = Review::of(&self.take(prefix), defined, compat);
        self.review.rejected.extend(prefixed(prefix, rejected));
        self.review.unknown.extend(prefixed(prefix, unknown));
    }

    /// An unknown class is an error elsewhere, so its settings are not reported.
    fn plugin(&mut self, prefix: &str, found: Option<(&[Setting], &[Compat])>) {
        match found {
            Some((defined, compat)) => self.check(prefix, defined, &[compat, PLUGIN].concat()),
            None => _ = self.take(prefix),
        }
    }

    fn converter(&mut self, catalogue: &Catalogue, side: &str, worker: &Settings) {
        let prefix = format!("{side}.");
        let find = |class: &str| catalogue.converter(class.trim());
        if let Some(class) = self.values.get(side) {
            return self
                .plugin(&prefix, find(class).map(|plugin| (plugin.settings, plugin.compat)));
        }
        self.inert(&prefix, &format!("the connector does not set {side}"));
        if let Some(plugin) = worker.given(side).and_then(find) {
            let found = Review::of(&worker.below(&prefix), plugin.settings, plugin.compat);
            self.review.rejected.extend(prefixed(&prefix, found.rejected));
        }
    }

    /// The broker checks a group's settings when it creates a topic, but only if the group is used.
    fn topic_groups(&mut self, connector: &Settings) {
        let has_default = !self.take("topic.creation.default.").values().is_empty();
        for group in connector.list(&CREATION_GROUPS).unwrap_or_default() {
            let prefix = format!("topic.creation.{group}.");
            if has_default {
                _ = self.take(&prefix);
            } else {
                self.inert(&prefix, "topic.creation.default.partitions is not set");
            }
        }
        let names = connector.values().keys();
        for (group, _) in names.filter_map(|it| it.strip_prefix("topic.creation.")?.split_once('.'))
        {
            let cause = "its group is not listed in topic.creation.groups";
            self.inert(&format!("topic.creation.{group}."), cause);
        }
    }

    fn inert(&mut self, prefix: &str, cause: &str) {
        for name in self.take(prefix).values().keys() {
            let reason = format!("has no effect, because {cause}");
            self.review.unknown.push(SettingError::new(format!("{prefix}{name}"), reason));
        }
    }
}

fn prefixed(prefix: &str, errors: Vec<SettingError>) -> impl Iterator<Item = SettingError> {
    errors.into_iter().map(move |error| error.below(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(worker: &[(&str, &str)], connector: &[(&str, &str)]) -> [Vec<String>; 2] {
        let catalogue = Catalogue::new(crate::file_connectors(&env::Env::sim(1)), &[]);
        let plugin = catalogue.connector("FileStreamSink").expect("built in");
        let settings = |pairs: &[(&str, &str)]| Settings::from_iter(pairs.iter().copied());
        let found = review(&catalogue, plugin, (&settings(worker), &settings(connector)));
        [found.rejected, found.unknown].map(|list| list.iter().map(|e| e.to_string()).collect())
    }

    #[test]
    fn each_part_of_a_connector_knows_its_own_settings() {
        let connector = [
            ("file", "out"),
            ("topics", "t"),
            ("transforms", "hide"),
            ("transforms.hide.type", "MaskField$Value"),
            ("transforms.hide.fields", "a"),
            ("value.converter", "AvroConverter"),
            ("value.converter.basic.auth.user.info", "ann:secret"),
            ("consumer.override.max.poll.records", "5"),
        ];
        assert_eq!(findings(&[], &connector), [[""; 0]; 2]);
    }

    #[test]
    fn only_the_byte_array_converter_keeps_mirrored_records() {
        let catalogue = Catalogue::new(crate::file_connectors(&env::Env::sim(1)), &[]);
        let classes = [None, Some("JsonConverter"), Some(" ByteArrayConverter")];
        let warns = classes.map(|it| rewriting(&catalogue, "key.converter", it).is_some());
        assert_eq!(warns, [true, true, false]);
    }

    #[test]
    fn settings_without_effect_are_warnings() {
        let connector = [
            ("transforms", "hide"),
            ("transforms.hide.type", "MaskField$Value"),
            ("transforms.hide.replacment", "x"),
            ("transforms.other.type", "MaskField$Value"),
            ("value.converter.schemas.enable", "false"),
            ("task.max", "2"),
        ];
        let expected = [
            "value.converter.schemas.enable: has no effect, because the connector does not set \
             value.converter",
            "transforms.hide.replacment: is unknown and has no effect; did you mean replacement?",
            "transforms.other.type: has no effect, because its alias is not listed in transforms",
            "task.max: is unknown and has no effect; did you mean tasks.max?",
        ];
        assert_eq!(findings(&[], &connector), [&[][..], &expected]);
    }

    #[test]
    fn topic_groups_that_are_not_used_are_warnings() {
        let connector = [
            ("topic.creation.default.partitions", "1"),
            ("topic.creation.keyed.cleanup.policy", "compact"),
            ("topic.creation.groups", "keyed"),
        ];
        let warning = |settings: &[(&str, &str)]| {
            let [_, unknown] = findings(&[], settings);
            unknown.into_iter().find(|it| it.starts_with("topic.creation.keyed."))
        };
        assert_eq!(warning(&connector), None);
        assert!(warning(&connector[..2]).unwrap().contains("is not listed"));
        assert!(warning(&connector[1..]).unwrap().contains("is not set"));
    }

    #[test]
    fn encryption_and_routing_that_are_not_implemented_are_errors() {
        let worker =
            [("value.converter", "AvroConverter"), ("value.converter.rule.executors", "x")];
        let [rejected, _] = findings(&worker, &[("producer.override.partitioner.class", "my.Own")]);
        let names: Vec<_> = rejected.iter().filter_map(|error| error.split(':').next()).collect();
        assert_eq!(
            names,
            ["value.converter.rule.executors", "producer.override.partitioner.class"]
        );
    }
}
