//! The kinds of jobs that settings define, and the names that other jobs give their topics and groups.

use crate::{AMQP, AMQP_DELAYED, AMQP_TRANSIT, CONNECT, DECLARATIONS, Instance, SQL, SQL_PREFIX};

/// A kind of job that the settings of a topic or group define. A job has its resource's name, and
/// reads with its owner's permissions.
#[derive(Debug)]
pub struct JobKind {
    /// The name in a job's status, which programs parse.
    pub name: &'static str,
    /// The name in messages.
    pub title: &'static str,
    pub resource: JobResource,
    /// What the names of its settings begin with.
    pub prefix: &'static str,
    /// A job exists unless this setting is empty or `false`. Whoever sets it becomes the owner.
    pub enabled_by: &'static str,
    /// The settings with the owner's principal, host and identity.
    pub owner: [&'static str; 3],
    /// The tenant setting that limits the number of jobs. Without one, all jobs are the operator's.
    pub tenant_limit: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobResource {
    Topic,
    /// A group, with the setting that names the topic to read.
    Group {
        topic: &'static str,
    },
}

pub const PUSH_SUBSCRIPTION: JobKind = JobKind {
    name: "push",
    title: "push subscription",
    resource: JobResource::Group { topic: "push.topic" },
    prefix: "push.",
    enabled_by: "push.url",
    owner: ["push.principal", "push.principal.host", "push.principal.id"],
    tenant_limit: None,
};

pub const ICEBERG_TABLE: JobKind = JobKind {
    name: "table",
    title: "table",
    resource: JobResource::Topic,
    prefix: "iceberg.",
    enabled_by: "iceberg.enable",
    owner: ["iceberg.principal", "iceberg.principal.host", "iceberg.principal.id"],
    tenant_limit: Some("max.tables"),
};

pub fn kinds() -> impl Iterator<Item = &'static JobKind> {
    DECLARATIONS.iter().filter_map(|it| it.jobs)
}

/// Whether a topic setting belongs to a job. A copy of the topic under another name or with other
/// offsets leaves it out, since the job's output belongs to the original.
pub fn is_topic_setting(name: &str) -> bool {
    name == "ottla.owner"
        || kinds().any(|it| it.resource == JobResource::Topic && name.starts_with(it.prefix))
}

/// A sink connector reads with this and its name, unless it sets a group.
pub const SINK_GROUP_PREFIX: &str = "connect-";

/// Transactional IDs with this prefix need no ACL while a node acts as the owner of a job. The node
/// chooses them, so no user can take another's.
pub const TRANSACTIONAL_ID_PREFIX: &str = "_ottla.job.";

/// Whether a stream application deletes the topic's records once it has processed them.
pub fn is_repartition(topic: &str) -> bool {
    topic.ends_with("-repartition")
}

/// Whether a foreign-key join names a topic like this. It purges these as it does repartition topics.
/// A user's topic may have such a name too, so nothing may be deleted by the name alone.
pub fn is_join_subscription(topic: &str) -> bool {
    let Some(name) = topic.strip_suffix("-topic") else { return false };
    let unnumbered = name.trim_end_matches(|it: char| it.is_ascii_digit());
    name.ends_with("-subscription-registration")
        || name.ends_with("-subscription-response")
        || unnumbered.ends_with("-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-")
        || unnumbered.ends_with("-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-")
}

/// Whether this is a changelog or a repartition topic.
pub fn is_of_streams(topic: &str) -> bool {
    topic.ends_with("-changelog") || is_repartition(topic)
}

/// Whether a topic's offsets must have no gap. Kafka Streams notices that a local store is ahead of its
/// changelog only if its checkpoint is out of range. AMQP counts a queue's messages by offsets.
pub fn must_be_contiguous(topic: &str) -> bool {
    is_of_streams(topic) || is_of_amqp(topic)
}

/// Whether AMQP names a queue's topic and group like this, in any virtual host.
pub fn is_of_amqp(name: &str) -> bool {
    let is_internal = |name| [AMQP_TRANSIT, AMQP_DELAYED].contains(&name);
    is_internal(name)
        || name.split_once('.').is_some_and(|(first, rest)| {
            first == "amqp"
                || first.starts_with("amqp-")
                || rest.starts_with("amqp.")
                || is_internal(rest)
        })
}

/// The topic in which AMQP parks the messages of the queue that has this topic and group.
pub fn amqp_dead_letter_topic(queue: &str) -> Option<String> {
    match queue.split_once('.')? {
        _ if is_amqp_queue(queue) => Some(format!("dlq.{queue}")),
        (tenant, local) => local.starts_with("amqp.").then(|| format!("{tenant}.dlq.{local}")),
    }
}

/// The inverse of [`amqp_dead_letter_topic`].
pub fn amqp_queue_of_dead_letters(topic: &str) -> Option<String> {
    match topic.split_once('.')? {
        ("dlq", queue) => is_amqp_queue(queue).then(|| queue.to_owned()),
        (tenant, local) => {
            let queue = local.strip_prefix("dlq.").filter(|it| it.starts_with("amqp."))?;
            Some(format!("{tenant}.{queue}"))
        }
    }
}

/// Whether this is a queue's topic outside a tenant, or as its tenant names it.
fn is_amqp_queue(name: &str) -> bool {
    name.split_once('.').is_some_and(|(first, _)| first == "amqp" || first.starts_with("amqp-"))
}

/// The SQL server that has a topic or group of this name.
pub fn of_query(name: &str) -> Option<Instance<'_>> {
    by_prefix(name, SQL_PREFIX, SQL.title)
}

/// The services that may read with this group. The name alone does not tell: `connect-x.amqp.y` is of
/// the connector `x.amqp.y`, or of a queue in the tenant `connect-x`.
pub fn of_group(id: &str, is_share_group: bool) -> impl Iterator<Item = Instance<'_>> {
    // An exchange reads a topic with the consumer group `EXCHANGE:TOPIC`.
    let is_amqp = is_of_amqp(id) && (is_share_group || id.contains(':'));
    let job = of_query(id).or_else(|| by_prefix(id, SINK_GROUP_PREFIX, CONNECT.title));
    let amqp = is_amqp.then_some(Instance { title: AMQP.title, tenant: None });
    amqp.into_iter().chain(job.filter(|_| !is_share_group))
}

fn by_prefix<'a>(name: &'a str, prefix: &str, title: &'static str) -> Option<Instance<'a>> {
    let in_tenant = name.split_once('.').filter(|(_, rest)| rest.starts_with(prefix));
    let tenant = in_tenant.map(|(tenant, _)| tenant);
    (tenant.is_some() || name.starts_with(prefix)).then_some(Instance { title, tenant })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topics_of_named_and_unnamed_joins_are_recognized() {
        for (topic, expected) in [
            ("shop-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000004-topic", true),
            ("shop-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000012-topic", true),
            ("shop-owner-subscription-registration-topic", true),
            ("shop-owner-subscription-response-topic", true),
            ("shop-owner-subscription-response", false),
            ("shop-subscription-topic", false),
        ] {
            assert_eq!(is_join_subscription(topic), expected, "{topic}");
        }
    }

    #[test]
    fn a_group_names_its_service_and_tenant() {
        for (id, expected) in [
            ("connect-archive", Some((CONNECT.title, None))),
            ("acme.connect-archive", Some((CONNECT.title, Some("acme")))),
            ("acme._confluent-ksql-default_query_1", Some((SQL.title, Some("acme")))),
            ("connect-x.amqp.y", Some((CONNECT.title, None))),
            ("acme.amqp.events:orders", Some((AMQP.title, None))),
            ("reconnect-users", None),
            ("connect-team.connect-a", Some((CONNECT.title, Some("connect-team")))),
        ] {
            assert!(of_group(id, false).map(|it| (it.title, it.tenant)).eq(expected), "{id}");
        }
        for id in ["amqp.connect-jobs", "acme.amqp.jobs", "connect-x.amqp.y"] {
            assert!(of_group(id, true).map(|it| it.title).eq([AMQP.title]), "{id}");
        }
        assert_eq!(of_group("connect-x.amqp.y:z", false).count(), 2);
    }
}
