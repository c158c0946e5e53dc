//! The Iceberg tables that topic settings ask for.

use config::ENCRYPTION_KEY;
use config::iceberg::{
    DEFAULT_NAMESPACE, ENABLE, ERRORS_SUFFIX, NAME_LEN_MAX, PLAINTEXT_ALLOW, TABLE, TableConfig,
};
use system_topics::jobs::ICEBERG_TABLE;
use wire::Str;

use super::{ConfigMap, Image, Tenant};

/// A topic with `iceberg.enable=true`.
#[derive(Clone, Debug)]
pub struct TopicTable<'a> {
    /// The stored name.
    pub topic: &'a Str,
    pub settings: &'a ConfigMap,
    pub tenant: Option<&'a Tenant>,
    pub namespace: String,
    pub name: String,
}

impl<'a> TopicTable<'a> {
    /// Returns the tables of all topics, in the order of the topics' names.
    pub fn all(image: &'a Image) -> Vec<Self> {
        let topics = image.configs.of_jobs(&ICEBERG_TABLE);
        topics.filter_map(|(topic, settings)| Self::of(image, topic, settings)).collect()
    }

    /// Returns the table of a topic with these settings, if it has one.
    pub fn of(image: &'a Image, topic: &'a Str, settings: &'a ConfigMap) -> Option<Self> {
        if !is_on(settings, ENABLE) {
            return None;
        }
        let tenant = image.tenants.owner(topic).map(|tenant| &**tenant);
        let chosen = text(settings, TABLE);
        let default = tenant.map_or(DEFAULT_NAMESPACE, |tenant| tenant.name.as_str());
        let (namespace, name) = chosen.rsplit_once('.').unwrap_or((default, chosen));
        let name = if name.is_empty() { image.tenants.local_name(topic) } else { name };
        let (namespace, name) = (namespace.to_owned(), name.replace(['.', '-'], "_"));
        Some(Self { topic, settings, tenant, namespace, name })
    }

    /// The names of the table and its errors table, in lowercase because query engines ignore case.
    pub fn names(&self) -> [String; 2] {
        ["", ERRORS_SUFFIX]
            .map(|suffix| format!("{}.{}{suffix}", self.namespace, self.name).to_ascii_lowercase())
    }

    /// # Errors
    /// Why this topic cannot have this table.
    pub fn check(&self) -> Result<(), String> {
        let is_internal = system_topics::is_of_coordinator(self.topic)
            || self.topic.as_str() == system_topics::ICEBERG_TOKEN_KEY
            || system_topics::find(self.topic).is_some_and(|row| row.defines_jobs);
        if is_internal {
            return Err(format!("The system topic {} cannot be a table.", self.topic));
        }
        if !text(self.settings, ENCRYPTION_KEY).is_empty() && !allows_plaintext(self.settings) {
            return Err(format!(
                "The topic is encrypted, and its table would not be. To accept that, set \
                 {PLAINTEXT_ALLOW}=true."
            ));
        }
        if self.name.len() > NAME_LEN_MAX {
            return Err(format!(
                "A table name has at most {NAME_LEN_MAX} characters; set {TABLE}."
            ));
        }
        match self.tenant.map(|tenant| tenant.name.as_str()) {
            Some(DEFAULT_NAMESPACE) => {
                Err("A tenant with the name of the default namespace cannot have tables."
                    .to_owned())
            }
            Some(tenant) if tenant != config::iceberg::root_namespace(&self.namespace) => {
                Err(format!("The tables of this tenant must be in the namespace '{tenant}'."))
            }
            _ => Ok(()),
        }
    }
}

/// Trims as the validation of a setting does.
fn text<'a>(settings: &'a ConfigMap, name: &str) -> &'a str {
    settings.get(name).map_or("", |value| value.trim_matches(|c| c <= ' '))
}

fn is_on(settings: &ConfigMap, name: &str) -> bool {
    text(settings, name).eq_ignore_ascii_case("true")
}

fn allows_plaintext(settings: &ConfigMap) -> bool {
    TableConfig::of([(PLAINTEXT_ALLOW, text(settings, PLAINTEXT_ALLOW))])
        .is_ok_and(|config| config.plaintext_allow)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ON: (&str, &str) = ("iceberg.enable", "true");

    /// The table of the topic `web-orders`, or why it is rejected.
    fn table(settings: &[(&str, &str)]) -> Option<Result<String, String>> {
        let settings: ConfigMap = settings
            .iter()
            .map(|(name, value)| (Str::copy_from(name), Str::copy_from(value)))
            .collect();
        let (image, topic) = (Image::default(), Str::copy_from("web-orders"));
        let table = TopicTable::of(&image, &topic, &settings)?;
        Some(table.check().map(|()| format!("{}.{}", table.namespace, table.name)))
    }

    #[test]
    fn settings_enable_and_name_a_table() {
        assert_eq!(table(&[("iceberg.enable", "false"), ("iceberg.table", "a")]), None);
        for (chosen, name) in [("", "kafka.web_orders"), ("a", "kafka.a"), ("shop.a", "shop.a")] {
            assert_eq!(table(&[ON, ("iceberg.table", chosen)]), Some(Ok(name.to_owned())));
        }
    }

    #[test]
    fn a_namespace_may_have_several_levels() {
        assert_eq!(table(&[ON, ("iceberg.table", "a.b.c")]), Some(Ok("a.b.c".to_owned())));
    }

    #[test]
    fn an_encrypted_topic_must_allow_plaintext() {
        let key = (ENCRYPTION_KEY, "cards");
        assert!(table(&[ON, key]).unwrap().is_err());
        assert!(table(&[ON, key, ("iceberg.plaintext.allow", "false")]).unwrap().is_err());
        assert!(table(&[ON, key, ("iceberg.plaintext.allow", "true")]).unwrap().is_ok());
    }
}
