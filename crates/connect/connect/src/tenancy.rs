//! A worker for one tenant: its connectors have owners, act as them, and have only safe settings.
//!
//! The worker's own topics and group are outside the tenant, so the owner in a stored config can be
//! trusted, and no user of the tenant reads a config except through the REST API.

use connector::{Compat, Plugin, Setting, SettingError, Settings};

use crate::Properties;
use crate::catalogue::Catalogue;
use crate::connector_settings::{OF_ALL, OF_SINKS, OF_SOURCES, PREDICATES, TASKS_MAX, TRANSFORMS};
use crate::error::ApiError;
use crate::owner::{OWNER, OWNER_ID, OWNER_IMPLIED};
use crate::settings::{HEADER_CONVERTER, KEY_CONVERTER, VALUE_CONVERTER};
use crate::store::ConfigState;

/// Names the tenant in a request from one of its workers to another.
pub const TENANT_HEADER: &str = "x-ottla-tenant";

/// What a tenant's connector may have beside the runtime's definitions. The brokers check new topics.
const OF_RUNTIME: &[&str] = &[
    OWNER,
    OWNER_ID,
    OWNER_IMPLIED,
    "ottla.copy*",
    "task.class",
    connector::distortion::ACCEPTED.name,
    "topic.creation.*",
    "consumer.override.auto.offset.reset",
    "consumer.override.group.id",
    "consumer.override.isolation.level",
    "consumer.override.max.poll.interval.ms",
    "consumer.override.max.poll.records",
    "producer.override.compression.type",
    "producer.override.linger.ms",
];

/// Checks a setting of a connector, converter, transform or predicate, given its class, its
/// definitions, and the setting's name and value.
pub type CheckSetting = fn(&str, &[Setting], (&str, &str)) -> Result<(), String>;

/// The tenant that a worker serves.
#[derive(Clone, Debug)]
pub struct Tenancy {
    pub name: String,
    /// The bound for the sum of `tasks.max` of all connectors.
    pub tasks_max: u64,
    pub safe: SafeSettings,
}

/// The plugins and settings that reach neither the files nor the credentials of the node.
#[derive(Clone, Copy, Debug)]
pub struct SafeSettings {
    /// Whether a plugin is safe, by its class.
    pub is_open: fn(&str) -> bool,
    pub check_setting: CheckSetting,
}

/// A converter, transform or predicate of a connector.
struct Part {
    prefix: String,
    class: &'static str,
    defined: &'static [Setting],
}

fn parts(catalogue: &Catalogue, settings: &Settings) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut add = |prefix, found: Option<_>| {
        parts.extend(found.map(|(class, defined)| Part { prefix, class, defined }));
    };
    for side in [KEY_CONVERTER, VALUE_CONVERTER, HEADER_CONVERTER] {
        let found = catalogue.converter(settings.required(&side).unwrap_or_default().trim());
        add(format!("{}.", side.name), found.map(|it| (it.class, it.settings)));
    }
    let class = |prefix: &str| settings.given(&format!("{prefix}type")).unwrap_or_default().trim();
    for alias in settings.list(&TRANSFORMS).unwrap_or_default() {
        let prefix = format!("transforms.{alias}.");
        let found = catalogue.transform(class(&prefix));
        add(prefix, found.map(|(it, _)| (it.class, it.settings)));
    }
    for alias in settings.list(&PREDICATES).unwrap_or_default() {
        let prefix = format!("predicates.{alias}.");
        let found = catalogue.predicate(class(&prefix));
        add(prefix, found.map(|it| (it.class, it.settings)));
    }
    parts
}

/// Whether a value has `${provider:...}`, as opposed to a template such as `${topic}`.
fn has_placeholder(value: &str) -> bool {
    value.split("${").skip(1).any(|rest| rest.split_once('}').is_some_and(|it| it.0.contains(':')))
}

impl SafeSettings {
    /// Rejects every setting that is not known to be safe.
    pub(crate) fn check(
        &self,
        catalogue: &Catalogue,
        plugin: &Plugin,
        settings: &Settings,
    ) -> Result<(), SettingError> {
        let (parts, connector) = (parts(catalogue, settings), plugin.connector());
        let class = connector.description().class;
        if !(self.is_open)(class) {
            return Err(SettingError::new(
                "connector.class",
                format!("{class} is not available to tenants"),
            ));
        }
        if let Some(Part { prefix, class, .. }) = parts.iter().find(|it| !(self.is_open)(it.class))
        {
            let reason = format!("{class} is not available to tenants");
            return Err(SettingError::new(prefix.trim_end_matches('.'), reason));
        }
        let of_runtime = [OF_ALL, OF_SINKS, OF_SOURCES].concat();
        for (name, value) in settings.values() {
            let of_part = parts.iter().find_map(|it| Some((it, name.strip_prefix(&it.prefix)?)));
            let checked = match of_part {
                _ if has_placeholder(value) => {
                    Err("config providers and services are not available to tenants".to_owned())
                }
                Some((_, "type" | "predicate" | "negate")) => Ok(()),
                Some((part, own)) => (self.check_setting)(part.class, part.defined, (own, value)),
                None if of_runtime.iter().any(|it| it.name == name) => Ok(()),
                None if OF_RUNTIME.iter().any(|it| Compat::family(it).covers(name)) => Ok(()),
                None => (self.check_setting)(class, connector.settings(), (name, value)),
            };
            checked.map_err(|reason| SettingError::new(name, reason))?;
        }
        Ok(())
    }
}

impl Tenancy {
    /// Checks that the connector `name` with these settings fits within the tenant's tasks.
    pub(crate) fn check_room(
        &self,
        stored: &ConfigState,
        (name, settings): (&str, &Properties),
    ) -> Result<(), ApiError> {
        let tasks = |settings: &Properties| {
            let given = Settings::from_iter(settings.get_key_value(TASKS_MAX.name));
            given.integer(&TASKS_MAX).map_or(1, i64::unsigned_abs)
        };
        let before = stored.connector(name).map_or(0, |(before, _)| tasks(before));
        let all: u64 = stored.connectors().map(|(_, settings, _)| tasks(settings)).sum();
        let wanted = all - before + tasks(settings);
        if wanted <= self.tasks_max.max(all) {
            return Ok(());
        }
        Err(ApiError::bad(format!(
            "the tenant's connectors would have {wanted} tasks, above its limit {}={}",
            config::tenant::CONNECTOR_TASKS,
            self.tasks_max
        )))
    }
}
