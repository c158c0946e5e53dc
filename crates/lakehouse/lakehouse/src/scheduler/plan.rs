//! Decides which tables this broker writes, from the settings and permissions as they are now.

use std::collections::BTreeMap;

use client_core::Placement;
use config::ServerConfig;
use metadata::{Image, TenantState, TopicTable};
use security::{JobDenial, Owner};
use sorting::SharedSort as _;
use system_topics::settings::TABLE_OWNER;
use wire::Str;

use super::{Entry, Host, Permit};
use crate::settings::TableSettings;
use crate::status::State;

const NO_OWNER: &str =
    "its owner (iceberg.principal) was deleted; set iceberg.enable=true again to become the owner";
const NO_WAREHOUSE: &str =
    "a cluster of several brokers needs iceberg.warehouse.url, the same on all of them";

pub(super) type Plan = Vec<(Str, Result<(TableSettings, Permit), State>)>;

/// The active broker that writes a topic's table.
pub(super) fn broker(image: &Image, topic: &str) -> Option<i32> {
    let active = image.cluster.brokers.values().filter(|broker| broker.is_active());
    Placement::by_key(active.map(|broker| broker.id).collect(), topic).owner()
}

/// The tables that should be written, which those of a deleted tenant should not.
pub(super) fn tables(image: &Image) -> Vec<TopicTable<'_>> {
    let mut all = TopicTable::all(image);
    all.retain(|table| table.tenant.is_none_or(|tenant| tenant.state != TenantState::Deleted));
    all
}

pub(super) fn plan(
    host: &dyn Host,
    image: &Image,
    config: &ServerConfig,
    entries: &BTreeMap<Str, Entry>,
) -> Plan {
    let lake = &config.iceberg;
    let has_warehouse = !lake.warehouse_url.is_empty()
        || !lake.catalog_uri.is_empty()
        || image.cluster.brokers.len() <= 1;
    let read = |table: &TopicTable<'_>, earlier: usize| {
        if !has_warehouse {
            return Err(NO_WAREHOUSE.to_owned());
        }
        table.check_count(earlier)?;
        check_owner(host, table)?;
        TableSettings::read(table, image, config)
    };
    let (mut plan, mut counts) = (Plan::new(), BTreeMap::new());
    for table in tables(image) {
        let earlier = counts.entry(table.tenant.map(|tenant| &tenant.name)).or_insert(0);
        if broker(image, table.topic) == Some(config.node.node_id) {
            let planned = host
                .admit(table.topic)
                .map_err(State::Standby)
                .and_then(|permit| Ok((read(&table, *earlier).map_err(State::Blocked)?, permit)));
            plan.push((table.topic.clone(), planned));
        }
        *earlier += 1;
    }
    // A new table does not displace one that runs.
    plan.shared_sort_by_key(|(topic, _)| entries.get(topic).and_then(Entry::settings).is_none());
    let runnable = plan.iter_mut().filter(|(_, planned)| planned.is_ok());
    for (_, planned) in runnable.skip(lake.max_tables.unsigned_abs() as usize) {
        let reason = format!("its broker already writes iceberg.max.tables ({})", lake.max_tables);
        *planned = Err(State::Blocked(reason));
    }
    plan
}

fn check_owner(host: &dyn Host, table: &TopicTable<'_>) -> Result<(), String> {
    let [principal, address, identity] =
        TABLE_OWNER.map(|name| table.settings.get(name).map_or("", |value| value.trim()));
    let owner = Owner::new(principal.strip_prefix("User:").ok_or(NO_OWNER)?, identity);
    let address =
        address.parse().map_err(|_| format!("{} is not an IP address", TABLE_OWNER[1]))?;
    host.check_read((&owner, address), table.topic).map_err(|denial| match denial {
        JobDenial::Denied => format!(
            "its owner {principal} is denied Read on the topic; grant that, or set {} to a service \
             account that has it",
            Owner::SETTING
        ),
        JobDenial::OwnerDeleted => NO_OWNER.to_owned(),
        JobDenial::Undecided => format!("the groups of its owner {principal} are not known now"),
    })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::Arc;

    use client_core::BoxFuture;
    use metadata::ConfigMap;

    use super::*;
    use crate::Shared;

    /// Only the user `ann` with the ID 1 may read, and only from loopback.
    struct OnlyAnn;

    impl Host for OnlyAnn {
        fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)> {
            None
        }

        fn check_read(&self, (owner, address): (&Owner, IpAddr), _: &str) -> Result<(), JobDenial> {
            let is_allowed = owner.is(&Owner::new("ann", "1")) && address.is_loopback();
            if is_allowed { Ok(()) } else { Err(JobDenial::Denied) }
        }

        fn admit(&self, _: &str) -> Result<Permit, String> {
            Ok(Box::new(()))
        }

        fn open(&self) -> BoxFuture<'_, Result<Arc<Shared>, String>> {
            Box::pin(std::future::pending())
        }
    }

    #[test]
    fn a_table_has_the_permissions_of_its_stored_owner() {
        let (image, topic) = (Image::default(), Str::copy_from("t"));
        for (principal, address, id, is_allowed) in [
            ("User:ann", "127.0.0.1", "1", true),
            ("User:bob", "127.0.0.1", "1", false),
            ("User:ann", "192.0.2.1", "1", false),
            ("User:ann", "127.0.0.1", "2", false),
            ("", "127.0.0.1", "1", false),
        ] {
            let settings = [
                ("iceberg.enable", "true"),
                ("iceberg.principal", principal),
                ("iceberg.principal.host", address),
                ("iceberg.principal.id", id),
            ];
            let settings = ConfigMap::from(
                settings.map(|(name, value)| (Str::copy_from(name), Str::copy_from(value))),
            );
            let table = TopicTable::of(&image, &topic, &settings).unwrap();
            assert_eq!(check_owner(&OnlyAnn, &table).is_ok(), is_allowed, "{settings:?}");
        }
    }
}
