//! Gives a restored registry a new range of IDs; see [`system_topics::schema_ids`].

use std::collections::BTreeSet;

use bytes::Bytes;
use client_core::StateTopic;
use records::BatchBuilder;
use system_topics::schema_ids::{RESERVATION_KEY, range_start};
use system_topics::{SCHEMAS, for_tenant};
use wire::Str;

use super::Plan;
use crate::Error;
use crate::brokers::RETRY_FOR;
use crate::metadata::BROKER_RESOURCE;

const REPLICATION_FACTOR: i16 = 3;

fn range_value(now_ms: i64) -> String {
    serde_json::json!({ "id": range_start(now_ms) }).to_string()
}

/// Returns the batch to append.
pub(super) fn new_range(offset: i64, now_ms: i64) -> Bytes {
    let value = range_value(now_ms);
    let mut batch = BatchBuilder::new(offset);
    batch.push_key_value(now_ms, Some(RESERVATION_KEY.as_bytes()), Some(value.as_bytes()));
    batch.build()
}

impl Plan {
    /// A registry that the backup lacks may have got its first schemas afterwards. Returns warnings.
    pub(super) async fn reserve_ids_of_absent_registries(&self) -> Result<Vec<String>, Error> {
        let mut warnings = Vec::new();
        if self.is_own || self.options.reuse_offsets {
            return Ok(warnings);
        }
        for name in self.absent_registries() {
            match self.reserve_ids(&name).await {
                Ok(()) => {}
                Err(error) if error.is_transient() && !self.is_last_attempt => return Err(error),
                Err(error) => warnings
                    .push(format!("new schemas in {name} may get the IDs of lost ones: {error}")),
            }
        }
        Ok(warnings)
    }

    fn absent_registries(&self) -> BTreeSet<String> {
        let configs = self.sources[0].contents.configs.iter();
        let settings = configs
            .filter(|it| it.resource_type == BROKER_RESOURCE)
            .flat_map(|it| it.values.keys());
        let tenants = settings.filter_map(|name| config::tenant::split(name));
        let all = tenants.map(|it| for_tenant(SCHEMAS, it.0)).chain([SCHEMAS.to_owned()]);
        all.filter(|name| self.sources.iter().all(|it| it.contents.topic(name).is_none())).collect()
    }

    async fn reserve_ids(&self, name: &str) -> Result<(), Error> {
        let topic = StateTopic::new(&self.cluster, Str::copy_from(name));
        topic
            .ensure_compacted(self.options.replication_factor.unwrap_or(REPLICATION_FACTOR))
            .await?;
        let value = range_value(self.cluster.env().clock().wall_ms());
        topic.append(RESERVATION_KEY.into(), Some(value.into()), RETRY_FOR).await?;
        Ok(())
    }
}
