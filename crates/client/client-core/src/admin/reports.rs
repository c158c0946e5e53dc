//! Reads the reports of Ottla's brokers.

use wire::Str;
use wire::messages::DescribeConfigsRequest;
use wire::messages::describe_configs_request::DescribeConfigsResource;

use super::Admin;
use crate::{CallFuture, check};

const BROKER_RESOURCE: i8 = 4;

impl Admin {
    /// Returns the entries of a report of `wire::extension::report`. A broker that does not know the
    /// report has none.
    ///
    /// # Errors
    /// The broker cannot be reached, or rejects the request.
    pub fn report(&self, broker: i32, key: &'static str) -> CallFuture<'_, Vec<(Str, Str)>> {
        Box::pin(async move {
            let resource = DescribeConfigsResource {
                resource_type: BROKER_RESOURCE,
                resource_name: Str::from(broker.to_string()),
                configuration_keys: Some(vec![Str::from_static(key)]),
                ..DescribeConfigsResource::default()
            };
            let request =
                DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
            let mut entries = Vec::new();
            for result in self.cluster.broker(broker).await?.call(&request).await?.results {
                check(result.error_code, result.error_message.as_deref())?;
                entries
                    .extend(result.configs.into_iter().filter_map(|it| Some((it.name, it.value?))));
            }
            Ok(entries)
        })
    }
}
