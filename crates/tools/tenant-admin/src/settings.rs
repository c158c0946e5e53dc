//! Reads and writes the broker settings that make a tenant.

use client_core::{Admin, ConfigChange, Error, TenantDescription};
use config::tenant::{STATE, setting_name};
use wire::Str;

const BROKER: i8 = 4;
/// The state of a tenant of which only the name is left.
pub const DELETED: &str = "deleted";

/// Values for the settings of a tenant; `None` removes one.
pub type Changes = Vec<(String, Option<String>)>;

/// The change that gives a tenant this state.
pub fn state(state: &str) -> Changes {
    vec![(STATE.to_owned(), Some(state.to_owned()))]
}

/// Finds a tenant, also a deleted one.
///
/// # Errors
/// The client may not describe the brokers' settings.
pub async fn find(admin: &Admin, name: &str) -> Result<Option<TenantDescription>, Error> {
    Ok(admin.describe_tenants().await?.into_iter().find(|tenant| tenant.name == name))
}

/// Changes the settings of a tenant.
///
/// # Errors
/// The cluster rejects one of them, and changes none.
pub async fn alter(admin: &Admin, name: &str, changes: Changes) -> Result<(), Error> {
    let changes = changes.into_iter().map(|(key, value)| {
        let change = value.map_or(ConfigChange::Delete, |value| ConfigChange::Set(value.into()));
        (Str::from(setting_name(name, &key)), change)
    });
    admin.alter_configs(BROKER, &Str::new(), changes.collect()).await
}
