//! Topic names of MongoDB's source.

use std::collections::HashMap;

use connector::{SettingError, Settings};
use java_compat::Regex;

use super::settings::{NAMES, PREFIX, SEPARATOR, SUFFIX};
use crate::error::Error;
use crate::json;

pub(super) struct Topics {
    prefix: String,
    suffix: String,
    separator: String,
    /// By `database.collection`, `database` or `*`.
    names: HashMap<String, String>,
    templates: Vec<(Regex, String)>,
}

impl Topics {
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let separator = settings.required(&SEPARATOR)?.to_owned();
        let prefix = settings.required(&PREFIX)?.trim();
        let suffix = settings.required(&SUFFIX)?.trim();
        let invalid = |reason: String| SettingError::new(NAMES.name, reason);
        let (mut names, mut templates) = (HashMap::new(), Vec::new());
        for (namespace, topic) in json::document_setting(settings, &NAMES)?.unwrap_or_default() {
            let topic =
                topic.as_str().ok_or_else(|| invalid("must map names to strings".into()))?;
            match namespace.strip_prefix('/') {
                _ if topic.is_empty() => {}
                Some(_) if expand(topic, "", "", "").contains(['{', '}']) => {
                    return Err(invalid(format!("has an unknown variable in {topic}")));
                }
                Some(regex) => {
                    let regex = Regex::new(regex).map_err(|error| invalid(error.to_string()))?;
                    templates.push((regex, topic.to_owned()));
                }
                None => _ = names.insert(namespace, topic.to_owned()),
            }
        }
        Ok(Topics {
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}{separator}") },
            suffix: if suffix.is_empty() { String::new() } else { format!("{separator}{suffix}") },
            separator,
            names,
            templates,
        })
    }

    /// `collection` is empty for events of a whole database.
    pub(super) fn of(&self, database: &str, collection: &str) -> Result<String, Error> {
        Ok(format!("{}{}{}", self.prefix, self.undecorated(database, collection)?, self.suffix))
    }

    fn undecorated(&self, database: &str, collection: &str) -> Result<String, Error> {
        let join = |first: &str, separator: &str| match collection {
            "" => first.to_owned(),
            _ => format!("{first}{separator}{collection}"),
        };
        let namespace = join(database, ".");
        if let Some(topic) = self.names.get(&namespace) {
            return Ok(topic.clone());
        }
        if let Some(topic) = self.names.get(database) {
            return Ok(join(topic, &self.separator));
        }
        for (regex, template) in &self.templates {
            if regex.matches(&namespace)? {
                return Ok(expand(template, database, collection, &self.separator));
            }
        }
        Ok(self.names.get("*").cloned().unwrap_or_else(|| join(database, &self.separator)))
    }
}

fn expand(template: &str, database: &str, collection: &str, separator: &str) -> String {
    let around = if collection.is_empty() { "" } else { separator };
    template
        .replace("{sep}", separator)
        .replace("{sep_coll}", &format!("{around}{{coll}}"))
        .replace("{coll_sep}", &format!("{{coll}}{around}"))
        .replace("{sep_coll_sep}", &format!("{around}{{coll}}{around}"))
        .replace("{db}", database)
        .replace("{coll}", collection)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_win_over_patterns_and_patterns_over_the_wildcard() {
        let names = r#"{"shop.orders": "orders", "shop": "store", "/s.*": "x{sep}{db}{sep_coll}", "*": "rest"}"#;
        let settings = crate::settings(&[("topic.namespace.map", names), ("topic.prefix", "p")]);
        let topics = Topics::read(&settings).expect("valid");
        for (database, collection, topic) in [
            ("shop", "orders", "p.orders"),
            ("shop", "items", "p.store.items"),
            ("sales", "a", "p.x.sales.a"),
            ("sales", "", "p.x.sales"),
            ("other", "x", "p.rest"),
        ] {
            assert_eq!(topics.of(database, collection), Ok(topic.to_owned()));
        }
    }
}
