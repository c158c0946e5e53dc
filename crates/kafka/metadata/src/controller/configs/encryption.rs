//! Decides the `encryption.key` of a topic. It is fixed when the topic is created, so that a topic
//! that has it holds no record in clear.

use std::sync::Arc;

use config::{ENCRYPTION_KEY, check_key_name};
use system_topics::settings::{inherited, is_inherited};
use wire::Str;
use wire::stored::metadata::ConfigRecord;

use super::validate::invalid_config;
use crate::controller::Controller;
use crate::controller::error::{Error, Reason, Result};
use crate::features::ENCRYPTION;
use crate::image::{ConfigMap, ConfigResource, ResourceType};

impl Controller {
    /// Gives a new topic the key of its tenant, or else the default unless it names its own.
    pub(in crate::controller) fn choose_encryption_key(
        &self,
        topic: &str,
        configs: &mut ConfigMap,
    ) -> Result<()> {
        let own = key_of(configs.get(ENCRYPTION_KEY));
        let default =
            Some(&*self.settings.server.encryption.default_key).filter(|it| !it.is_empty());
        let of_tenant = self.key_of_tenant(topic);
        let Some(key) = of_tenant.or(own).or(default) else { return Ok(()) };
        if own.is_some_and(|own| own != key) {
            return Err(invalid_config(format!(
                "The topics of this tenant are encrypted with the key {key}; {ENCRYPTION_KEY} \
                 cannot name another."
            )));
        }
        if of_tenant.is_none() && default != Some(key) && self.image.tenants.owner(topic).is_some()
        {
            let text = format!(
                "The topics of a tenant cannot choose their {ENCRYPTION_KEY}. The cluster's \
                 operator sets one for the whole tenant."
            );
            return Err(Error::new(Reason::PolicyViolation, text));
        }
        self.check_usable(ENCRYPTION_KEY, key)?;
        // A mirror link passes on that the source inherited its key.
        let declared =
            own.filter(|_| !configs.get(ENCRYPTION_KEY).is_some_and(|it| is_inherited(it)));
        let key = declared.map_or_else(|| Str::from(inherited(key)), Str::copy_from);
        configs.insert(Str::from_static(ENCRYPTION_KEY), key);
        Ok(())
    }

    fn key_of_tenant(&self, topic: &str) -> Option<&str> {
        let setting = config::tenant::setting_name(tenant_of_topic(topic)?, ENCRYPTION_KEY);
        key_of(self.image.configs.value(ResourceType::Broker, "", &setting))
    }

    /// A restored topic keeps its encryption, and must not outlast the key of its tenant.
    pub(in crate::controller) fn check_restored_key(
        &self,
        topic: &str,
        configs: &ConfigMap,
    ) -> Result<()> {
        match self.key_of_tenant(topic) {
            Some(key) if key_of(configs.get(ENCRYPTION_KEY)) != Some(key) => {
                let text = format!("The topic is not encrypted with its tenant's key {key}.");
                Err(invalid_config(text))
            }
            _ => Ok(()),
        }
    }

    /// Checks a change of a setting of an existing resource, which had the value `before`.
    pub(super) fn check_encryption_change(
        &self,
        resource: &ConfigResource,
        record: &ConfigRecord,
        before: Option<&Str>,
    ) -> Result<()> {
        let key = key_of(record.value.as_ref());
        if key == key_of(before) {
            return Ok(());
        }
        match (resource.resource_type, tenant_of(&record.name), key) {
            (ResourceType::Topic, ..) if record.name == *ENCRYPTION_KEY => {
                Err(invalid_config(format!(
                    "{ENCRYPTION_KEY} can only be set when a topic is created. To rotate a key, \
                     add a version of it to the key store."
                )))
            }
            (ResourceType::Broker, Some(_), Some(_)) if !resource.name.is_empty() => {
                Err(invalid_config(format!("{} can only be set for all brokers.", record.name)))
            }
            (ResourceType::Broker, Some(tenant), Some(key)) => {
                self.check_usable(&record.name, key)?;
                self.check_topics_of_tenant(tenant, key)
            }
            // Its new topics would be in clear, and would outlast the destruction of its key.
            (ResourceType::Broker, Some(tenant), None)
                if self.image.tenants.get(tenant).is_some_and(|it| it.is_active())
                    && self
                        .image
                        .topics
                        .iter()
                        .any(|it| tenant_of_topic(&it.name) == Some(tenant)) =>
            {
                Err(invalid_config(format!(
                    "{} cannot be removed while the tenant has topics.",
                    record.name
                )))
            }
            _ => Ok(()),
        }
    }

    /// Keeps out a broker that would store encrypted topics in clear.
    pub(in crate::controller) fn check_joins_encrypted_topics(
        &self,
        features: &[(Str, i16, i16)],
    ) -> Result<()> {
        let is_encrypted = |(resource, configs): (&ConfigResource, &Arc<ConfigMap>)| {
            resource.resource_type == ResourceType::Topic
                && key_of(configs.get(ENCRYPTION_KEY)).is_some()
        };
        if features.iter().any(|(name, ..)| *name == ENCRYPTION)
            || !self.image.configs.iter().any(is_encrypted)
        {
            return Ok(());
        }
        let text = "Unable to register because the cluster has encrypted topics, which the broker \
                    does not support.";
        Err(Error::new(Reason::UnsupportedVersion, text))
    }

    fn check_usable(&self, setting: &str, key: &str) -> Result<()> {
        check_key_name(setting, key).map_err(|error| invalid_config(error.to_string()))?;
        let mut brokers = self.image.cluster.brokers.values();
        if let Some(broker) = brokers.find(|broker| !broker.features.contains_key(ENCRYPTION)) {
            return Err(invalid_config(format!(
                "Broker {} would ignore {setting}: it runs Apache Kafka or an older Ottla. Upgrade \
                 or unregister it first.",
                broker.id
            )));
        }
        if self.settings.server.encryption.has_key_store() {
            Ok(())
        } else {
            Err(invalid_config(format!(
                "{setting} needs a key store: set encryption.key.file or encryption.vault.url on \
                 all nodes."
            )))
        }
    }

    /// Destroying a tenant's key must erase all of its topics.
    fn check_topics_of_tenant(&self, tenant: &str, key: &str) -> Result<()> {
        let other = self.image.topics.iter().find(|topic| {
            let own = || self.image.configs.value(ResourceType::Topic, &topic.name, ENCRYPTION_KEY);
            tenant_of_topic(&topic.name) == Some(tenant) && key_of(own()) != Some(key)
        });
        match other {
            Some(topic) => Err(invalid_config(format!(
                "Tenant {tenant} cannot get the key {key}, because its topic {} is not encrypted \
                 with it.",
                topic.name
            ))),
            None => Ok(()),
        }
    }
}

fn key_of(value: Option<&Str>) -> Option<&str> {
    value.map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// The tenant whose data a topic would hold, which includes those of its services.
fn tenant_of_topic(topic: &str) -> Option<&str> {
    system_topics::tenant_of(topic).or_else(|| Some(topic.split_once('.')?.0))
}

/// The tenant of the setting `tenant.NAME.encryption.key`.
fn tenant_of(setting: &str) -> Option<&str> {
    setting.strip_prefix("tenant.")?.strip_suffix(ENCRYPTION_KEY)?.strip_suffix('.')
}
