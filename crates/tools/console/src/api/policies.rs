//! Lists the cleanup policy, retention and encryption of all topics, which the survey does not need.

use std::collections::BTreeMap;

use security::Operation;
use serde_json::json;
use web::Response;
use wire::Str;
use wire::messages::DescribeConfigsRequest;
use wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::api::authorization::denied_topics;
use crate::call::{Call, json as answer};
use crate::error::Error;

const TOPIC_RESOURCE: i8 = 2;
const CLEANUP: &str = "cleanup.policy";
const RETENTION: &str = "retention.ms";
const ENCRYPTION_KEY: &str = "encryption.key";
/// Topics in one request.
const TOPICS_MAX: usize = 1_000;

/// Topics whose configs the user may not describe are left out.
pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let snapshot = call.console.survey().latest().await?.snapshot;
    let mut policies = BTreeMap::new();
    for topics in snapshot.topics.chunks(TOPICS_MAX) {
        let names = topics.iter().map(|topic| topic.name.clone()).collect();
        let denied = denied_topics(call.cluster(), Operation::DescribeConfigs, names).await;
        let allowed = topics.iter().filter(|topic| !denied.contains(&topic.name));
        let resources = allowed.map(|topic| DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.name.clone(),
            configuration_keys: Some(
                [CLEANUP, RETENTION, ENCRYPTION_KEY].map(Str::from_static).into(),
            ),
            ..DescribeConfigsResource::default()
        });
        let request =
            DescribeConfigsRequest { resources: resources.collect(), ..Default::default() };
        for result in call.cluster().call(&request).await?.results {
            let value =
                |name: &str| result.configs.iter().find(|it| it.name == name)?.value.as_deref();
            if let (Some(cleanup), Some(retention)) = (value(CLEANUP), value(RETENTION)) {
                let mut policy = json!({"cleanup": cleanup, "retention_ms": retention});
                if let Some(key) = value(ENCRYPTION_KEY).filter(|key| !key.is_empty()) {
                    policy["encryption_key"] = key.into();
                }
                policies.insert(result.resource_name.to_string(), policy);
            }
        }
    }
    answer(&json!({"topics": policies}))
}
