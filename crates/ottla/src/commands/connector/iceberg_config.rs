//! Translates the config of Apache Iceberg's sink connector into topic settings.

use serde_json::Value;
use table_admin::Sink;

/// Settings that say how the sink runs, or how it has created the table that stays. One that ends in
/// a dot is a prefix.
const WITHOUT_EFFECT: &str = "name connector.class tasks.max tasks.max.enforce config.action.reload \
    connector.plugin.version key.converter key.converter. header.converter header.converter. \
    errors.log. errors.retry. errors.deadletterqueue. transforms. predicates predicates. \
    iceberg.catalog iceberg.catalog. iceberg.hadoop. iceberg.hadoop-conf-dir iceberg.kafka. \
    iceberg.control.commit. iceberg.control.group-id-prefix iceberg.coordinator.transactional. \
    iceberg.coordinator-executor-keep-alive-timeout-ms iceberg.tables.auto-create-enabled \
    iceberg.tables.auto-create-props. iceberg.tables.default-partition-by \
    iceberg.tables.schema-force-optional iceberg.tables.schema-case-insensitive \
    consumer.override.sasl. consumer.override.ssl. consumer.override.security. \
    consumer.override.fetch. consumer.override.max. consumer.override.session. \
    consumer.override.isolation.level value.converter.schemas. value.converter.schema.registry. \
    value.converter.basic.auth.";
/// Those that [`translate`] reads.
const TRANSLATED: &str = "topics value.converter errors.tolerance iceberg.tables \
    iceberg.tables.evolve-schema-enabled iceberg.control.topic iceberg.connect.group-id \
    consumer.override.group.id";
const REGISTRY_CONVERTERS: [&str; 3] = [
    "io.confluent.connect.avro.AvroConverter",
    "io.confluent.connect.protobuf.ProtobufConverter",
    "io.confluent.connect.json.JsonSchemaConverter",
];

#[derive(Debug, thiserror::Error)]
#[error("{setting}: {reason}")]
pub(super) struct Unsupported {
    setting: String,
    reason: &'static str,
}

#[derive(Debug)]
pub(super) struct Translation {
    pub(super) sink: Sink,
    /// Lines about the settings that the table follows only approximately.
    pub(super) warnings: String,
}

fn unsupported(setting: &str, reason: &'static str) -> Unsupported {
    Unsupported { setting: setting.to_owned(), reason }
}

fn is_accepted(name: &str, value: &str) -> bool {
    let mut known = WITHOUT_EFFECT.split(' ').chain(TRANSLATED.split(' '));
    let of_table = name.strip_prefix("iceberg.table.").and_then(|it| it.rsplit('.').next());
    match of_table.unwrap_or(name) {
        _ if value.is_empty() => true,
        "partition-by" => true,
        "commit-branch" | "iceberg.tables.default-commit-branch" => value == "main",
        "consumer.override.auto.offset.reset" => value == "earliest",
        "iceberg.tables.dynamic-enabled"
        | "iceberg.tables.replace-null-with-default"
        | "value.converter.replace.null.with.default" => value.eq_ignore_ascii_case("false"),
        _ => known.any(|it| it == name || (it.ends_with('.') && name.starts_with(it))),
    }
}

pub(super) fn translate(connector: &str, config: &Value) -> Result<Translation, Unsupported> {
    let get = |name: &str| config[name].as_str().map(str::trim).filter(|it| !it.is_empty());
    let names = config.as_object().into_iter().flatten().map(|it| it.0.as_str());
    let others = Vec::from_iter(names.filter(|it| !is_accepted(it, get(it).unwrap_or_default())));
    if !others.is_empty() {
        return Err(unsupported(&others.join(", "), "a topic's table has no equivalent"));
    }
    let single = |name: &str| {
        get(name)
            .filter(|it| !it.contains(','))
            .ok_or_else(|| unsupported(name, "one topic has exactly one table"))
    };
    let (topic, table) = (single("topics")?, single("iceberg.tables")?);
    let evolves = "iceberg.tables.evolve-schema-enabled";
    if !get(evolves).is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        return Err(unsupported(evolves, "every field gets a column; set it to true to agree"));
    }
    let format = match get("value.converter") {
        Some("org.apache.kafka.connect.json.JsonConverter") => "json",
        Some(class) if REGISTRY_CONVERTERS.contains(&class) => "registry",
        _ => {
            return Err(unsupported(
                "value.converter",
                "the connector itself must name JsonConverter or one of Confluent's converters",
            ));
        }
    };
    let interval = "iceberg.control.commit.interval-ms";
    let interval_ms = get(interval).map_or(Ok(300_000), str::parse::<i64>);
    let given_ms = interval_ms.map_err(|_| unsupported(interval, "it is not a number"))?;
    let interval_ms = given_ms.clamp(1_000, 43_200_000);
    let clamped = (interval_ms != given_ms).then(|| {
        format!("warning: {interval}={given_ms} is out of range; the table uses {interval_ms}\n")
    });
    let interval_ms = interval_ms.to_string();
    let group_of =
        |name: &str| get(name).map_or_else(|| format!("connect-{connector}"), str::to_owned);
    let group = group_of("consumer.override.group.id");
    if group != group_of("iceberg.connect.group-id") {
        return Err(unsupported("iceberg.connect.group-id", "it is not the group of the tasks"));
    }
    let tolerates = get("errors.tolerance").is_some_and(|it| it.eq_ignore_ascii_case("all"));
    let dead_letters = get("errors.deadletterqueue.topic.name").map(|name| {
        let outcome = if tolerates { "go to the errors table" } else { "stop the table" };
        format!("warning: dead letter topic {name} gets no more records; bad records {outcome}\n")
    });
    let settings = [
        ("iceberg.enable", "true"),
        ("iceberg.table", table),
        ("iceberg.mode", "append"),
        // The sink ignores keys, so none may make a record bad.
        ("iceberg.key.format", "bytes"),
        ("iceberg.value.format", format),
        ("iceberg.errors", if tolerates { "table" } else { "stop" }),
        ("iceberg.commit.interval.ms", interval_ms.as_str()),
        // The sink has none, and it would expire the table's history.
        ("iceberg.maintenance.enable", "false"),
    ];
    let sink = Sink {
        topic: topic.to_owned(),
        group,
        control_topic: get("iceberg.control.topic").unwrap_or("control-iceberg").to_owned(),
        settings: settings.map(|it| (it.0.to_owned(), it.1.to_owned())).into(),
    };
    Ok(Translation { sink, warnings: clamped.into_iter().chain(dead_letters).collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_letter_topic_and_a_changed_interval_are_warnings() {
        let mut config = serde_json::json!({
            "topics": "t", "iceberg.tables": "db.t", "value.converter": REGISTRY_CONVERTERS[0],
            "iceberg.tables.evolve-schema-enabled": "true", "errors.tolerance": "all",
        });
        assert_eq!(translate("c", &config).unwrap().warnings, "");
        config["errors.deadletterqueue.topic.name"] = "dlq".into();
        config["iceberg.control.commit.interval-ms"] = "500".into();
        let warnings = translate("c", &config).unwrap().warnings;
        assert!(warnings.contains("topic dlq") && warnings.contains("uses 1000"), "{warnings}");
    }

    #[test]
    fn a_setting_without_an_equivalent_is_rejected_by_its_name() {
        let config = serde_json::json!({
            "topics": "t", "iceberg.tables": "db.t", "value.converter": REGISTRY_CONVERTERS[0],
            "iceberg.tables.evolve-schema-enabled": "true", "iceberg.catalog.type": "rest",
            "iceberg.table.db.t.partition-by": "day(at)", "iceberg.tables.dynamic-enabled": "false",
        });
        assert_eq!(translate("c", &config).unwrap().sink.group, "connect-c");
        for (name, value) in [
            ("topics", "a,b"),
            ("topics.regex", ".*"),
            ("transforms", "mask"),
            ("value.converter", ""),
            ("iceberg.tables.dynamic-enabled", "true"),
            ("iceberg.tables.route-field", "kind"),
            ("iceberg.tables.evolve-schema-enabled", ""),
            ("iceberg.table.db.t.id-columns", "id"),
            ("iceberg.table.db.t.commit-branch", "audit"),
            ("iceberg.connect.group-id", "other"),
        ] {
            let mut config = config.clone();
            config[name] = value.into();
            assert_eq!(translate("c", &config).unwrap_err().setting, name);
        }
    }
}
