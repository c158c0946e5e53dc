//! Decides which topics are protected against the loss of their records.

use config::ServerConfig;
use system_topics::SystemTopic;
use system_topics::settings::{
    MIRROR_LINK, PROTECT_SERVICES, PROTECTION, RESTORE_MARK, restore_gate,
};
use wire::extension::LINK_FENCED;

use crate::image::{ConfigMap, Image, ResourceType, TenantState};

/// Why a topic is protected.
#[derive(Clone, Copy, Debug)]
pub enum Protection {
    /// A user has set `deletion.protection=true`.
    Marked,
    Service(&'static SystemTopic),
}

impl Protection {
    /// The protection of the topic with this stored name.
    pub fn of(image: &Image, config: &ServerConfig, topic: &str) -> Option<Self> {
        let settings = image.configs.of(ResourceType::Topic, topic).map(|it| &**it);
        let is_marked = value(settings, PROTECTION) == Some("true");
        let protection = match declared(config, topic).filter(|row| row.loss.is_some()) {
            Some(row) if is_marked || covers_services(image, config) => Self::Service(row),
            _ if is_marked => Self::Marked,
            _ => return None,
        };
        (!is_lifted(settings) && !is_of_deleted_tenant(image, topic)).then_some(protection)
    }

    /// The error message. `change` completes the sentence "It cannot ...".
    pub fn rejection(self, topic: &str, change: &str) -> String {
        let reason = match self {
            Self::Marked => format!("it has {PROTECTION}=true"),
            Self::Service(row) => format!("without its records, {}", row.loss.unwrap_or_default()),
        };
        rejection(topic, change, &reason)
    }
}

/// The error message for a protected topic, which says how to lift the protection.
pub fn rejection(topic: &str, change: &str, reason: &str) -> String {
    format!(
        "Topic {topic} is protected and cannot {change}: {reason}. To lift the protection, run \
         `ottla config set topic {topic} {PROTECTION}=false`"
    )
}

/// Whether a topic is protected while a service uses it, as AMQP's consumers do a queue's.
pub fn applies_while_in_use(image: &Image, config: &ServerConfig, topic: &str) -> bool {
    covers_services(image, config)
        && !is_lifted(image.configs.of(ResourceType::Topic, topic).map(|it| &**it))
        && !is_of_deleted_tenant(image, topic)
}

/// Whether the topic needs the settings that its service gives it, so that a client must not
/// auto-create it. Brokers know the settings of their coordinators' topics.
pub fn is_created_by_service(config: &ServerConfig, topic: &str) -> bool {
    let needs_settings =
        |row: &SystemTopic| row.loss.is_some() || row.name.starts_with(system_topics::OTTLA_PREFIX);
    declared(config, topic).is_some_and(needs_settings) && !system_topics::is_of_coordinator(topic)
}

/// A mirror, and a topic that is being restored, are copies: they must follow their source's settings,
/// and are replaced when they diverge.
pub(crate) fn is_lifted(settings: Option<&ConfigMap>) -> bool {
    let is_mirror =
        value(settings, MIRROR_LINK).is_some_and(|it| !it.is_empty() && !it.ends_with(LINK_FENCED));
    match value(settings, PROTECTION) {
        Some("false") => true,
        // Users also set `max.message.bytes=0` to make a topic read-only.
        Some("true") => is_mirror || !restore_gate(|name| value(settings, name)).is_empty(),
        _ => is_mirror || value(settings, RESTORE_MARK) == Some("0"),
    }
}

fn value<'a>(settings: Option<&'a ConfigMap>, name: &str) -> Option<&'a str> {
    Some(settings?.get(name)?.trim())
}

fn declared(config: &ServerConfig, topic: &str) -> Option<&'static SystemTopic> {
    let is_named =
        |setting: &str| config.static_config().get(setting).map(str::trim) == Some(topic);
    let configured = system_topics::all().find(|row| row.setting.is_some_and(is_named));
    configured.or_else(|| system_topics::find(topic))
}

fn covers_services(image: &Image, config: &ServerConfig) -> bool {
    let dynamic = |node: &str| image.configs.value(ResourceType::Broker, node, PROTECT_SERVICES);
    let set = dynamic(&config.node.node_id.to_string()).or_else(|| dynamic(""));
    let set = set.map(|it| it.as_str()).or_else(|| config.static_config().get(PROTECT_SERVICES));
    set.is_none_or(|it| !it.trim().eq_ignore_ascii_case("false"))
}

fn is_of_deleted_tenant(image: &Image, topic: &str) -> bool {
    let tenant = match system_topics::tenant_of(topic) {
        Some(name) => image.tenants.get(name),
        None => image.tenants.owner(topic),
    };
    tenant.is_some_and(|it| it.state == TenantState::Deleted)
}
