//! Converts an image to a tree. Names and contents are those of Apache Kafka's shell, whose files
//! contain the text form of Java objects.

use std::collections::BTreeMap;
use std::fmt::Display;

use metadata::{
    BrokerRegistration, ControllerRegistration, Endpoint, Image, LeaderRecoveryState, LevelRange,
    Partition, QuotaEntity, ScramCredential, Topic,
};
use sorting::SharedSort as _;
use wire::Str;

use super::tree::Node;
use crate::acls::shown_acl;
use crate::java;
use convert::DateFormat;

/// The SCRAM mechanisms with their numbers.
const MECHANISMS: [(i8, &str); 2] = [(1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];

/// Returns the root directory.
pub(super) fn root(image: &Image) -> Node {
    let local = [("version", env!("CARGO_PKG_VERSION")), ("commitId", "unknown")];
    let local = local.map(|(name, value)| (name, Node::file(value)));
    Node::directory([("local", Node::directory(local)), ("image", of_image(image))])
}

fn of_image(image: &Image) -> Node {
    let cluster = &image.cluster;
    let brokers = cluster.brokers.iter().map(|(id, it)| (id.to_string(), Node::file(broker(it))));
    let controllers =
        cluster.controllers.iter().map(|(id, it)| (id.to_string(), Node::file(controller(it))));
    let by_name = image.topics.iter().map(|it| (it.name.to_string(), topic(it)));
    let by_id = image.topics.iter().map(|it| (it.id.to_string(), topic(it)));
    let configs = image.configs.iter().map(|(resource, settings)| {
        let kind = resource.resource_type.name().to_uppercase().replace('-', "_");
        let name = &resource.name;
        let name = if name.is_empty() { kind } else { format!("{kind}:{name}") };
        let settings = settings.iter().map(|(name, value)| (name.to_string(), Node::file(value)));
        (name, Node::directory(settings))
    });
    let quotas = image.client_quotas.entities.iter().map(|(entity, quotas)| {
        let quotas = quotas.iter().map(|(name, value)| (name.to_string(), quota(*value)));
        (quota_entity(entity), Node::directory(quotas))
    });
    let acls = image.acls.acls.iter().map(|(id, acl)| (id.to_string(), Node::file(shown_acl(acl))));
    let cluster =
        [("brokers", Node::directory(brokers)), ("controllers", Node::directory(controllers))];
    let topics = [("byName", Node::directory(by_name)), ("byId", Node::directory(by_id))];
    let next_id = Node::file(image.next_producer_id.unwrap_or(-1));
    Node::directory([
        ("provenance", Node::file(provenance(image))),
        ("features", features(image)),
        ("cluster", Node::directory(cluster)),
        ("topics", Node::directory(topics)),
        ("configs", Node::directory(configs)),
        ("clientQuotas", Node::directory(quotas)),
        ("producerIds", Node::directory([("nextProducerId", next_id)])),
        ("acls", Node::directory([("byId", Node::directory(acls))])),
        ("scram", scram(image)),
        ("delegationToken", tokens(image)),
    ])
}

fn provenance(image: &Image) -> String {
    let reached = &image.provenance;
    let ms = reached.last_contained_log_time_ms;
    let second = DateFormat::new("yyyy-MM-dd'T'HH:mm:ss").map(|date| date.show(ms));
    let fraction = format!(".{:03}", ms.rem_euclid(1000));
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    format!(
        "offset {}, epoch {}, time {}{fraction}Z[UTC]",
        reached.last_contained_offset,
        reached.last_contained_epoch,
        second.unwrap_or_default()
    )
}

fn features(image: &Image) -> Node {
    let version = image.features.metadata_version;
    let version =
        version.map_or_else(|| "Optional.empty".to_owned(), |it| format!("Optional[{it}]"));
    let finalized = image.features.finalized.iter();
    let finalized = finalized.map(|(name, level)| (format!("finalized_{name}"), Node::file(level)));
    let version = ("metadataVersion".to_owned(), Node::file(version));
    Node::directory(std::iter::once(version).chain(finalized))
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    format!("[{}]", items.join(", "))
}

fn endpoints(endpoints: &[Endpoint]) -> String {
    const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
    let mut sorted: Vec<&Endpoint> = endpoints.iter().collect();
    sorted.shared_sort_by(|one, other| one.name.cmp(&other.name));
    list(sorted.into_iter().map(|endpoint| {
        let protocol = usize::try_from(endpoint.security_protocol).ok();
        let protocol = protocol.and_then(|at| PROTOCOLS.get(at)).copied().unwrap_or("UNKNOWN");
        format!(
            "Endpoint(listenerName='{}', securityProtocol={protocol}, host='{}', port={})",
            endpoint.name, endpoint.host, endpoint.port
        )
    }))
}

fn supported(features: &BTreeMap<Str, LevelRange>) -> String {
    let feature = |(name, range): (&Str, &LevelRange)| match (range.min, range.max) {
        (min, max) if min == max => format!("{name}: {min}"),
        (min, i16::MAX) => format!("{name}: {min}+"),
        (min, max) => format!("{name}: {min}-{max}"),
    };
    format!("{{{}}}", features.iter().map(feature).collect::<Vec<_>>().join(", "))
}

fn broker(broker: &BrokerRegistration) -> String {
    let rack = match &broker.rack {
        Some(rack) => format!("Optional[{rack}]"),
        None => "Optional.empty".to_owned(),
    };
    format!(
        "BrokerRegistration(id={}, epoch={}, incarnationId={}, listeners={}, \
         supportedFeatures={}, rack={rack}, fenced={}, inControlledShutdown={}, \
         isMigratingZkBroker={}, directories={}, cordonedDirectories={})",
        broker.id,
        broker.epoch,
        broker.incarnation_id,
        endpoints(&broker.endpoints),
        supported(&broker.features),
        broker.fenced,
        broker.in_controlled_shutdown,
        broker.is_migrating_zk_broker,
        list(&broker.directories),
        broker.cordoned_directories.as_ref().map_or_else(|| "null".to_owned(), list),
    )
}

fn controller(controller: &ControllerRegistration) -> String {
    format!(
        "ControllerRegistration(id={}, incarnationId={}, zkMigrationReady={}, listeners={}, \
         supportedFeatures={})",
        controller.id,
        controller.incarnation_id,
        controller.zk_migration_ready,
        endpoints(&controller.endpoints),
        supported(&controller.features),
    )
}

fn topic(topic: &Topic) -> Node {
    let partitions =
        topic.partitions().map(|(index, it)| (index.to_string(), Node::file(partition(it))));
    let head = [("name", Node::file(&topic.name)), ("id", Node::file(topic.id))];
    Node::directory(head.map(|(name, node)| (name.to_owned(), node)).into_iter().chain(partitions))
}

fn partition(partition: &Partition) -> String {
    let recovery = match partition.leader_recovery_state {
        LeaderRecoveryState::Recovered => "RECOVERED",
        LeaderRecoveryState::Recovering => "RECOVERING",
    };
    format!(
        "PartitionRegistration(replicas={}, directories={}, isr={}, removingReplicas={}, \
         addingReplicas={}, elr={}, lastKnownElr={}, leader={}, leaderRecoveryState={recovery}, \
         leaderEpoch={}, partitionEpoch={})",
        list(&*partition.replicas),
        list(&*partition.directories),
        list(&*partition.isr),
        list(&*partition.removing_replicas),
        list(&*partition.adding_replicas),
        list(&*partition.eligible_leader_replicas),
        list(&*partition.last_known_elr),
        partition.leader,
        partition.leader_epoch,
        partition.partition_epoch,
    )
}

fn quota(value: f64) -> Node {
    Node::file(java::double(value))
}

/// Formats the entity of a quota, such as `clientId(c)_user(u)`. A default entity has no name.
fn quota_entity(entity: &QuotaEntity) -> String {
    let escaped = |name: &str| name.replace('\\', "\\\\").replace('(', "\\(").replace(')', "\\)");
    let kinds = [("client-id", "clientId"), ("ip", "ip"), ("user", "user")];
    let parts = kinds.iter().filter_map(|(kind, shown)| {
        let name = entity.get(*kind)?.as_deref().unwrap_or_default();
        Some(format!("{shown}({})", escaped(name)))
    });
    parts.collect::<Vec<_>>().join("_")
}

fn scram(image: &Image) -> Node {
    let credential = |it: &ScramCredential| {
        format!(
            "ScramCredentialData(salt={}, storedKey={}, serverKey={}, iterations={})",
            hex::encode(&it.salt),
            hex::encode(&it.stored_key),
            hex::encode(&it.server_key),
            it.iterations
        )
    };
    Node::directory(MECHANISMS.map(|(number, name)| {
        let users = image.scram.credentials.iter().filter(|((of, _), _)| *of == number);
        let users = users.map(|((_, user), it)| (user.to_string(), Node::file(credential(it))));
        (name, Node::directory(users))
    }))
}

fn tokens(image: &Image) -> Node {
    Node::directory(image.delegation_tokens.tokens.iter().map(|(id, token)| {
        // The wrong brackets are those of Apache Kafka's shell.
        let content = format!(
            "DelegationTokenDatatokenId={id}(owner={}(tokenRequester={}(renewers={}, \
             issueTimestamp={}, maxTimestamp={}), expiryTimestamp={}",
            token.owner,
            token.requester,
            list(&token.renewers),
            token.issue_timestamp,
            token.max_timestamp,
            token.expiration_timestamp
        );
        (id.to_string(), Node::file(content))
    }))
}
