//! Gives the settings of Debezium 1.x the names that they have had since 2.0.

use serde_json::Value;

const SERVER_NAME: &str = "database.server.name";
const ADJUSTMENT: &str = "schema.name.adjustment.mode";

fn new_name(old: &str) -> Option<String> {
    if let Some(rest) = old.strip_prefix("database.history.") {
        return Some(format!("schema.history.internal.{rest}"));
    }
    match old.split_once('.')? {
        (of, "whitelist") => Some(format!("{of}.include.list")),
        (of, "blacklist") => Some(format!("{of}.exclude.list")),
        _ => (old == SERVER_NAME).then(|| "topic.prefix".to_owned()),
    }
}

/// Returns a line for each change, or `None` for another connector. A config with `topic.prefix` is
/// of a version that ignores the old names, so renaming them would change what is captured.
pub(super) fn upgrade(config: &mut Value) -> Option<String> {
    let is_debezium = config.get("connector.class")?.as_str()?.starts_with("io.debezium.");
    let config = config.as_object_mut()?;
    if !is_debezium || !config.contains_key(SERVER_NAME) || config.contains_key("topic.prefix") {
        return None;
    }
    let mut lines = String::new();
    for (old, value) in config.clone() {
        if let Some(new) = new_name(&old).filter(|new| !config.contains_key(new)) {
            lines.push_str(&format!("renamed {old} to {new}\n"));
            config.remove(&old);
            config.insert(new, value);
        }
    }
    if !config.contains_key(ADJUSTMENT) {
        config.insert(ADJUSTMENT.to_owned(), "avro".into());
        lines.push_str(&format!("set {ADJUSTMENT} to \"avro\", its default in Debezium 1.x\n"));
    }
    Some(lines)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_config_of_debezium_1_is_renamed() {
        let class = "io.debezium.connector.mysql.MySqlConnector";
        let mut config = json!({
            "connector.class": class, "database.server.name": "shop", "table.whitelist": "a",
            "column.blacklist": "b", "database.history.kafka.topic": "h", "transforms.t.whitelist": "c",
        });
        for name in ["connector.class", "topic.prefix"] {
            let mut other = config.clone();
            other[name] = json!("other");
            assert_eq!(upgrade(&mut other), None);
        }
        assert_eq!(upgrade(&mut config).unwrap().lines().count(), 5);
        let expected = json!({
            "connector.class": class, "topic.prefix": "shop", "table.include.list": "a",
            "column.exclude.list": "b", "schema.history.internal.kafka.topic": "h",
            "transforms.t.whitelist": "c", "schema.name.adjustment.mode": "avro",
        });
        assert_eq!(config, expected);
    }
}
