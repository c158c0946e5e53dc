//! The group settings of a queue, and what they say about its topics.

use std::collections::BTreeMap;

use client_core::{Admin, ConfigChange, queue};
use serde::Serialize;
use wire::extension::report;
use wire::{ErrorCode, Str};

use crate::Error;

pub(crate) const GROUP_RESOURCE: i8 = 32;
/// The source of a value that is set for the group itself.
const GROUP_SOURCE: i8 = 8;
const GROUPS_PER_REQUEST: usize = 200;

/// New values of group settings; `None` restores the default.
pub type Changes = BTreeMap<String, Option<String>>;

/// The settings that are set for a group. The value of a secret is `None`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Settings(pub BTreeMap<String, Option<String>>);

impl Settings {
    /// The value of a setting, unless it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_deref().map(str::trim).filter(|value| !value.is_empty())
    }

    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The items of `queue.topics`.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &str> {
        let items = self.get(queue::TOPICS).unwrap_or_default().split(',');
        items.map(str::trim).filter(|topic| !topic.is_empty())
    }

    /// Whether the group deletes what it has finished in a topic, so that nobody else can rely on it.
    pub(crate) fn owns(&self, topic: &str) -> bool {
        self.is_true(queue::TRIM) && self.topics().any(|own| own == topic)
    }

    pub(crate) fn dead_letter_topic(&self) -> Option<&str> {
        self.get(queue::DEAD_LETTER_TOPIC).filter(|topic| *topic != system_topics::AMQP_TRANSIT)
    }
}

/// Whether the AMQP server uses a group for its own work, for the cluster or for a tenant.
pub(crate) fn is_internal(name: &str) -> bool {
    let in_tenant = name.split_once('.').map_or(name, |(_, rest)| rest);
    [system_topics::AMQP_TRANSIT, system_topics::AMQP_DELAYED]
        .iter()
        .any(|own| name == *own || (in_tenant == *own && !is_amqp(name)))
}

/// Whether a name belongs to the AMQP server: `amqp.QUEUE` or `amqp-VHOST.QUEUE`.
pub(crate) fn is_amqp(name: &str) -> bool {
    [system_topics::AMQP_TRANSIT, system_topics::AMQP_DELAYED].contains(&name)
        || name.starts_with("amqp.")
        || name.starts_with("amqp-") && name.contains('.')
}

/// Returns the settings of each group, or why they cannot be read.
pub(crate) async fn read(
    admin: &Admin,
    groups: &[Str],
) -> Result<BTreeMap<Str, Result<Settings, client_core::Error>>, Error> {
    let mut all = BTreeMap::new();
    for groups in groups.chunks(GROUPS_PER_REQUEST) {
        let groups = &without_denied(admin, groups, &mut all).await?;
        for (group, entries) in admin.describe_configs(GROUP_RESOURCE, groups).await? {
            let settings = entries.map(|entries| {
                let own = entries.iter().filter(|entry| entry.config_source == GROUP_SOURCE);
                let own =
                    own.map(|it| (it.name.to_string(), it.value.as_ref().map(Str::to_string)));
                Settings(own.collect())
            });
            all.insert(group, settings);
        }
    }
    Ok(all)
}

/// Moves the groups whose settings the user may not see to `all`. A report needs the same permission,
/// but its denial is not audited, which matters for a page that polls.
async fn without_denied(
    admin: &Admin,
    groups: &[Str],
    all: &mut BTreeMap<Str, Result<Settings, client_core::Error>>,
) -> Result<Vec<Str>, Error> {
    let keys = [Str::from_static(report::PUSH)];
    for (group, entries) in
        admin.describe_named_configs(None, GROUP_RESOURCE, groups, &keys).await?
    {
        if let Err(error) = entries
            && let client_core::Error::Refused { code: ErrorCode::GroupAuthorizationFailed, .. } =
                error
        {
            all.insert(group, Err(error));
        }
    }
    Ok(groups.iter().filter(|group| !all.contains_key(*group)).cloned().collect())
}

pub(crate) async fn read_one(admin: &Admin, group: &str) -> Result<Settings, Error> {
    let found = read(admin, &[Str::copy_from(group)]).await?.into_values().next();
    Ok(found.transpose()?.unwrap_or_default())
}

pub(crate) async fn write(admin: &Admin, group: &str, changes: &Changes) -> Result<(), Error> {
    let change = |(name, value): (&String, &Option<String>)| {
        let change = value.as_deref().map(Str::copy_from);
        (Str::copy_from(name), change.map_or(ConfigChange::Delete, ConfigChange::Set))
    };
    let changes = changes.iter().map(change).collect();
    Ok(admin.alter_configs(GROUP_RESOURCE, &Str::copy_from(group), changes).await?)
}
