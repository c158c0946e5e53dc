//! Applies a schema's rules for readers to the records that an exchange publishes. Its consumers need
//! no permission on the topic, and have no deserializer that would apply them.

use std::fmt;
use std::sync::Arc;

use amqp_core::{Code, names};
use client_core::ConsumedRecord;
use env::Env;
use schema_client::{Client, ReadRules};

use super::worker::Worker;
use crate::error::Result;

type Open = dyn Fn(&Env, Option<&str>) -> Option<Client> + Send + Sync;

/// Opens the Schema Registry of a tenant, or the cluster's own. `None` means that there is none.
#[derive(Clone)]
pub struct Registries(Arc<Open>);

impl Registries {
    pub fn new(
        open: impl Fn(&Env, Option<&str>) -> Option<Client> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(open))
    }
}

impl fmt::Debug for Registries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registries").finish_non_exhaustive()
    }
}

pub(super) struct Masks {
    registry: Option<Client>,
    rules: ReadRules,
}

impl Masks {
    pub(super) fn new(Worker { node, bridge, .. }: &Worker) -> Self {
        let tenant = names::tenant_of(&bridge.vhost);
        let registries = node.config.registries.as_ref();
        let registry = registries.and_then(|Registries(open)| open(&node.env, tenant));
        Self { registry, rules: ReadRules::new(&node.env) }
    }

    /// Fails if the record must not be passed on, or its rules are unknown.
    pub(super) async fn apply(&self, record: &mut ConsumedRecord) -> Result<()> {
        let Some(registry) = &self.registry else { return Ok(()) };
        let ConsumedRecord { topic, partition, offset, key, value, headers, .. } = record;
        self.rules.apply_to_record(registry, topic, key, value, headers).await.map_err(|error| {
            let reason = format!("offset {offset} of partition {partition}: {error}");
            Code::PreconditionFailed.because(reason)
        })
    }
}
