//! One rule, and the series that it makes of an attribute.

use std::collections::BTreeMap;

use java_compat::Regex;
use metrics::Sample;

use crate::config::Config;
use crate::object_name::ObjectName;
use crate::scrape::{COUNTER, Series, UNTYPED};
use crate::yaml::Node;
use crate::{Error, Version};

const NAME: usize = 0;
const VALUE: usize = 1;
const HELP: usize = 2;
const LABELS: usize = 3;

/// What version 1 removes from the end of a name.
const RESERVED_SUFFIXES: [&str; 4] = ["_total", "_created", "_bucket", "_info"];

pub(crate) struct Rule {
    pattern: Option<Regex>,
    /// The name, value and help, then the name and value of each label.
    replacements: Vec<String>,
    /// Without a name, the default format applies. An empty name drops the attribute.
    has_name: bool,
    factor: f64,
    kind: &'static str,
    is_snake_case: bool,
    /// Such a rule sees `<cache>` in place of the value.
    pub(crate) ignores_value: bool,
}

impl Default for Rule {
    fn default() -> Self {
        Self {
            pattern: None,
            replacements: vec![String::new(); LABELS],
            has_name: false,
            factor: 1.0,
            kind: UNTYPED,
            is_snake_case: false,
            ignores_value: false,
        }
    }
}

/// An attribute with its current value.
pub(crate) struct Input<'a> {
    pub(crate) sample: &'a Sample<'a>,
    /// [`ObjectName::matched_text`].
    pub(crate) bean: &'a str,
    pub(crate) attribute: &'a str,
    pub(crate) value: &'a str,
}

impl Rule {
    pub(crate) fn parse(node: &Node) -> Result<Self, Error> {
        let mut rule = Self::default();
        for (key, value) in node.entries("a rule")? {
            match key {
                "pattern" => {
                    rule.pattern = Some(Regex::new(&format!(".*(?:{}).*", value.text(key)?))?);
                }
                "name" | "help" if matches!(value, Node::Null) => {}
                "name" => {
                    rule.replacements[NAME] = value.text(key)?.to_owned();
                    rule.has_name = true;
                }
                "value" => rule.replacements[VALUE] = value.text(key)?.to_owned(),
                "help" => rule.replacements[HELP] = value.text(key)?.to_owned(),
                "labels" => {
                    for (name, value) in value.entries(key)? {
                        rule.replacements.extend([name.to_owned(), value.text(name)?.to_owned()]);
                    }
                }
                "valueFactor" => {
                    let factor = value.text(key)?.parse::<f64>();
                    rule.factor = factor.map_err(|_| Error::expected(key, "a number"))?;
                }
                "type" => {
                    rule.kind = match value.text(key)? {
                        "COUNTER" => COUNTER,
                        "GAUGE" => "gauge",
                        // As in the exporter, also for `counter` and `SUMMARY`.
                        _ => UNTYPED,
                    }
                }
                "attrNameSnakeCase" => rule.is_snake_case = value.flag(key)?,
                "cache" => rule.ignores_value = value.flag(key)?,
                _ => return Err(Error::Key(key.to_owned())),
            }
        }
        if !rule.has_name && rule.replacements[HELP..].iter().any(|it| !it.is_empty()) {
            return Err(Error::expected("name", "set if help or labels are"));
        }
        if let Some(pattern) = &rule.pattern {
            rule.replacements.iter().try_for_each(|it| pattern.check_replacement(it))?;
        } else if rule.has_name || !rule.replacements[VALUE].is_empty() {
            return Err(Error::expected("pattern", "set if name or value is"));
        }
        Ok(rule)
    }

    /// Returns the text that the pattern sees, and where the attribute's name ends in it.
    fn text(&self, input: &Input<'_>) -> (String, usize) {
        let snake = self.is_snake_case.then(|| snake_case(input.attribute));
        let attribute = snake.as_deref().unwrap_or(input.attribute);
        let value = if self.ignores_value { "<cache>" } else { input.value };
        ([input.bean, attribute, ": ", value].concat(), input.bean.len() + attribute.len())
    }

    pub(crate) fn matches(&self, input: &Input<'_>) -> Result<bool, java_compat::Error> {
        let Some(pattern) = &self.pattern else { return Ok(true) };
        pattern.matches(&self.text(input).0)
    }

    /// Returns the series of a matching attribute, unless the rule drops it.
    pub(crate) fn apply(
        &self,
        config: &Config,
        bean: &ObjectName,
        input: &Input<'_>,
    ) -> Result<Option<Series>, java_compat::Error> {
        let (text, name_end) = self.text(input);
        let expanded = match &self.pattern {
            Some(pattern) => pattern.expand_whole(&text, &self.replacements)?,
            None => Some((self.replacements.clone(), 0)),
        };
        let Some((mut parts, used_end)) = expanded else { return Ok(None) };
        if !self.has_name {
            let mut properties = bean.properties.iter().cloned();
            let first = properties.next().unwrap_or_default().1;
            parts[NAME] = format!("{}_{first}_{}", bean.domain, &text[input.bean.len()..name_end]);
            parts.extend(properties.flat_map(|(key, value)| [key, value]));
        }
        let value = parts[VALUE].trim().parse::<f64>().ok();
        let mut name = safe_name(&parts[NAME], config.lowercase_names);
        if name.is_empty() || (value.is_none() && !self.replacements[VALUE].is_empty()) {
            return Ok(None);
        }
        let is_inferred = config.infers_counters && name.ends_with("_total");
        let kind = if is_inferred { COUNTER } else { self.kind };
        if config.version == Version::V1 {
            while let Some(suffix) =
                RESERVED_SUFFIXES.iter().find(|it| name.len() > it.len() && name.ends_with(**it))
            {
                name.truncate(name.len() - suffix.len());
            }
        }
        let mut series = Series {
            family: name,
            kind,
            help: parts[HELP].replace('\\', "\\\\").replace('\n', "\\n"),
            labels: String::new(),
            origin: text[..name_end].to_owned(),
            value,
            factor: self.factor,
            uses_value: !self.ignores_value && used_end > name_end,
            is_own: false,
        };
        series.is_own = series.name(kind, config.version) == input.sample.name;
        series.labels = labels(config, &parts[LABELS..], input.sample, series.is_own);
        Ok(Some(series))
    }
}

/// Renders a rule's labels with the sample's tenant, or with all of the sample's labels.
fn labels(config: &Config, parts: &[String], sample: &Sample<'_>, keeps_all: bool) -> String {
    let (mut added, mut parts) = (BTreeMap::new(), parts.iter());
    while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
        if !name.is_empty() && !value.is_empty() {
            added.insert(safe_name(name, config.lowercase_labels).replace(':', "_"), value);
        }
    }
    let render = |name: &str, value: &str| format!("{name}=\"{}\"", metrics::escape(value));
    let mut all = Vec::new();
    for (name, value) in sample.labels().filter(|it| keeps_all || it.0 == "tenant") {
        added.remove(name);
        all.push(render(name, &value));
    }
    all.extend(added.iter().map(|(name, value)| render(name, value)));
    all.join(",")
}

fn snake_case(name: &str) -> String {
    let (mut snake, mut is_word_start) = (String::new(), true);
    for next in name.chars() {
        if next.is_ascii_uppercase() && !is_word_start {
            snake.push('_');
        }
        snake.push(next.to_ascii_lowercase());
        is_word_start = next.is_ascii_uppercase() || next == '_';
    }
    snake
}

/// Replaces each run of underscores and invalid characters with one underscore.
fn safe_name(name: &str, is_lowercase: bool) -> String {
    let mut safe = String::new();
    if name.starts_with(|it: char| it.is_ascii_digit()) {
        safe.push('_');
    }
    for next in name.chars() {
        if next.is_ascii_alphanumeric() || next == ':' {
            safe.push(if is_lowercase { next.to_ascii_lowercase() } else { next });
        } else if !safe.ends_with('_') {
            safe.push('_');
        }
    }
    safe
}
