//! The reports that DescribeConfigs returns for reserved keys. Each needs DescribeConfigs on its
//! resource, and names only the topics that the client may describe.

use broker_reports::{RecoveryReport, Report as _, ServicesReport, TrafficReport};
use client_core::ClusterHealth;
use metadata::ResourceType;
use requests::{Operation, Resource};
use system_topics::settings::{RECOVERY_ACTIVATED, RECOVERY_FENCE, RECOVERY_HOLD};
use wire::Str;
use wire::extension::report;
use wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::request::Request;
use crate::share::record_states;
use crate::{Entries, load, storage, traffic};

struct Report {
    /// A key that ends with `:` takes an argument.
    key: &'static str,
    resource: ResourceType,
    is_open_to_tenants: bool,
    /// Returns the broker's own entries for a resource name and an argument, or `None` if the argument
    /// is malformed. The entries of services follow.
    entries: fn(&Request, &Str, &str) -> Option<Entries>,
}

const REPORTS: &[Report] = &[
    Report {
        key: report::WRITERS,
        resource: ResourceType::Broker,
        is_open_to_tenants: true,
        entries: |request, _, _| {
            let now_ms = request.broker.env.clock().wall_ms();
            Some(request.broker.writers.report(now_ms, &|topic| visible(request, topic)).encode())
        },
    },
    Report {
        key: report::TRAFFIC,
        resource: ResourceType::Broker,
        is_open_to_tenants: true,
        entries: |request, _, _| {
            Some(traffic::report(&request.broker, &|it| visible(request, it)).encode())
        },
    },
    Report {
        key: TrafficReport::CHANGES,
        resource: ResourceType::Broker,
        is_open_to_tenants: true,
        entries: |request, _, since| {
            Some(traffic::changes(&request.broker, since, &|it| visible(request, it)).encode())
        },
    },
    Report {
        key: report::STORAGE,
        resource: ResourceType::Broker,
        // The report has the location of the cluster's backups.
        is_open_to_tenants: false,
        entries: |request, _, _| {
            Some(storage::report(&request.broker, &|it| visible(request, it)).encode())
        },
    },
    Report {
        key: report::SERVICES,
        resource: ResourceType::Broker,
        is_open_to_tenants: false,
        entries: |request, _, _| Some(services(request).encode()),
    },
    Report {
        key: report::RECOVERY,
        resource: ResourceType::Broker,
        is_open_to_tenants: false,
        entries: |request, _, _| Some(recovery(request).encode()),
    },
    Report {
        key: report::LOAD,
        resource: ResourceType::Broker,
        is_open_to_tenants: false,
        entries: |request, _, _| {
            Some(load::report(&request.broker, &|it| visible(request, it)).encode())
        },
    },
    Report {
        key: report::BALANCER,
        resource: ResourceType::Broker,
        is_open_to_tenants: false,
        entries: |_, _, _| Some(Entries::new()),
    },
    Report {
        key: report::HEALTH,
        resource: ResourceType::Broker,
        is_open_to_tenants: false,
        entries: |request, _, _| Some(health(request).encode()),
    },
    Report {
        key: report::PUSH,
        resource: ResourceType::Group,
        // Subscriptions are the operator's, and their errors have stored names.
        is_open_to_tenants: false,
        entries: |_, _, _| Some(Entries::new()),
    },
    Report {
        key: report::QUEUE_RECORDS,
        resource: ResourceType::Group,
        is_open_to_tenants: true,
        entries: record_states,
    },
];

/// `None` unless the only requested key is that of a report which is open to the client.
pub(crate) fn report(request: &Request, resource: &DescribeConfigsResource) -> Option<Entries> {
    let [key] = resource.configuration_keys.as_deref()? else { return None };
    let (key, argument) = key.split_at(key.find(':').map_or_else(|| key.len(), |colon| colon + 1));
    let kind = ResourceType::from_code(resource.resource_type)?;
    let row = REPORTS.iter().find(|row| row.key == key && row.resource == kind)?;
    if !row.is_open_to_tenants && request.access.tenant().is_some() {
        return None;
    }
    // The caller rejects a request for another broker, which must not start a count of writers.
    if kind == ResourceType::Broker && resource.resource_name.parse() != Ok(request.broker.node_id)
    {
        return Some(Entries::new());
    }
    let mut entries = (row.entries)(request, &resource.resource_name, argument)?;
    entries.extend(request.broker.services.report(key, &resource.resource_name));
    if key == report::BALANCER {
        let is_visible = |(_, topic): (&str, &str)| visible(request, topic).is_some();
        entries.retain(|(name, _)| name.split_once('@').is_none_or(is_visible));
    }
    Some(entries)
}

fn services(request: &Request) -> ServicesReport {
    let config = request.broker.config();
    let settings = config.static_config();
    let renamed = |name: &str| Some((Str::copy_from(name), Str::copy_from(settings.get(name)?)));
    let history = (request.broker.metadata_log_id.0)().map(|id| format!("{id:016x}"));
    ServicesReport {
        topic_settings: system_topics::all().filter_map(|topic| renamed(topic.setting?)).collect(),
        audit_topic: settings.get("audit.log.topic").map(str::to_owned),
        history: Some(history.unwrap_or_default()),
        backup_format: Some(ServicesReport::BACKUP_FORMAT),
        ..ServicesReport::default()
    }
}

fn recovery(request: &Request) -> RecoveryReport {
    let endpoints = request.image.cluster.brokers.values().flat_map(|it| &it.endpoints);
    let setting = |name: &str| request.image.configs.of_cluster(name).map(|it| it.to_owned());
    RecoveryReport {
        addresses: endpoints.map(|it| format!("{}:{}", it.host, it.port)).collect(),
        hold: setting(RECOVERY_HOLD),
        activated: setting(RECOVERY_ACTIVATED),
        fence: setting(RECOVERY_FENCE),
        replaced: None,
    }
}

fn health(request: &Request) -> ClusterHealth {
    let cluster = &request.image.cluster;
    ClusterHealth {
        demoted: cluster.demoted.clone(),
        degraded: cluster.degraded.clone(),
        in_effect: cluster.brokers.keys().copied().filter(|id| cluster.is_demoted(*id)).collect(),
        reporter: request.broker.node_id,
        metadata_offset: request.image.provenance.last_contained_offset,
    }
}

fn visible<'a>(request: &Request, topic: &'a str) -> Option<&'a str> {
    request
        .local_name(topic)
        .filter(|_| request.may_unlogged(Operation::Describe, Resource::Topic(topic)))
}
