//! The exporter's configuration file.

use crate::object_name::ObjectName;
use crate::rule::Rule;
use crate::yaml::{self, Node};

/// Keys that only say how to reach a JVM, or what to read of the JVM itself. Earlier versions of
/// Confluent's files also have `cacheRules`.
const WITHOUT_EFFECT: [&str; 10] = [
    "autoExcludeObjectNameAttributes",
    "cacheRules",
    "excludeJvmMetrics",
    "hostPort",
    "jmxUrl",
    "password",
    "scrapeTimeoutSeconds",
    "ssl",
    "startDelaySeconds",
    "username",
];

/// Why a configuration file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the file is not valid YAML: {0}")]
    Syntax(String),
    #[error("{key} must be {expected}")]
    Value { key: String, expected: &'static str },
    #[error("the key {0} is not supported")]
    Key(String),
    #[error("httpServer is not supported; use metrics.listeners and metrics.anonymous.names")]
    HttpServer,
    #[error(transparent)]
    Pattern(#[from] java_compat::Error),
    #[error("rule {0}: {1}")]
    Rule(usize, Box<Error>),
}

impl Error {
    pub(crate) fn expected(key: &str, expected: &'static str) -> Self {
        Self::Value { key: key.to_owned(), expected }
    }
}

/// The major version of the exporter. The same rules give other names in each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// Names keep their suffixes. Of equal series, the first is kept.
    V0,
    /// Only counters end in `_total`. Equal series get the label `_objectname`.
    #[default]
    V1,
}

#[derive(Default)]
pub(crate) struct Config {
    pub(crate) version: Version,
    pub(crate) lowercase_names: bool,
    pub(crate) lowercase_labels: bool,
    pub(crate) infers_counters: bool,
    pub(crate) rules: Vec<Rule>,
    /// `None` for all.
    included: Option<Vec<ObjectName>>,
    excluded: Option<Vec<ObjectName>>,
    included_attributes: Vec<(ObjectName, String)>,
    excluded_attributes: Vec<(ObjectName, String)>,
}

impl Config {
    pub(crate) fn parse(text: &str, version: Version) -> Result<Self, Error> {
        let mut config = Self { version, rules: vec![Rule::default()], ..Self::default() };
        let file = yaml::parse(text)?;
        for (key, value) in file.entries("the file")? {
            match key {
                "lowercaseOutputName" => config.lowercase_names = value.flag(key)?,
                "lowercaseOutputLabelNames" => config.lowercase_labels = value.flag(key)?,
                "inferCounterTypeFromName" => config.infers_counters = value.flag(key)?,
                "includeObjectNames" => config.included = Some(names(key, value)?),
                "excludeObjectNames" => config.excluded = Some(names(key, value)?),
                "whitelistObjectNames" => {
                    let older = names(key, value)?;
                    config.included.get_or_insert(older);
                }
                "blacklistObjectNames" => {
                    let older = names(key, value)?;
                    config.excluded.get_or_insert(older);
                }
                "includeObjectNameAttributes" => {
                    config.included_attributes = attributes(key, value)?;
                }
                "excludeObjectNameAttributes" => {
                    config.excluded_attributes = attributes(key, value)?;
                }
                "rules" => {
                    config.rules.clear();
                    for (index, rule) in value.list(key)?.iter().enumerate() {
                        let numbered = |error| Error::Rule(index + 1, Box::new(error));
                        config.rules.push(Rule::parse(rule).map_err(numbered)?);
                    }
                }
                "httpServer" => return Err(Error::HttpServer),
                _ if WITHOUT_EFFECT.contains(&key) => {}
                _ => return Err(Error::Key(key.to_owned())),
            }
        }
        Ok(config)
    }

    /// Whether the lists let an attribute through. Those of attributes take no patterns.
    pub(crate) fn selects(&self, bean: &ObjectName, attribute: &str) -> bool {
        let has_bean = |list: &[ObjectName]| list.iter().any(|it| it.matches(bean));
        let has_attribute = |list: &[(ObjectName, String)]| {
            list.iter().any(|it| it.1 == attribute && it.0.is_same(bean))
        };
        self.included.as_deref().is_none_or(has_bean)
            && !self.excluded.as_deref().is_some_and(has_bean)
            && (self.included_attributes.is_empty() || has_attribute(&self.included_attributes))
            && !has_attribute(&self.excluded_attributes)
    }
}

fn name(text: &str) -> Result<ObjectName, Error> {
    ObjectName::parse(text)
        .ok_or_else(|| Error::expected(text, "an object name, such as kafka.log:type=Log,*"))
}

fn names(key: &str, list: &Node) -> Result<Vec<ObjectName>, Error> {
    list.list(key)?.iter().map(|item| name(item.text(key)?)).collect()
}

fn attributes(key: &str, map: &Node) -> Result<Vec<(ObjectName, String)>, Error> {
    let mut all = Vec::new();
    for (bean, list) in map.entries(key)? {
        for attribute in list.list(bean)? {
            all.push((name(bean)?, attribute.text(bean)?.to_owned()));
        }
    }
    Ok(all)
}
