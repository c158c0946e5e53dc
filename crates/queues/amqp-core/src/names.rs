//! The Kafka names of queues and exchanges, and the names that the server generates.

use std::hash::Hasher;

use siphasher::sip::SipHasher24;
use wire::{Str, Uuid};

/// The pseudo-queue of direct reply-to.
pub const REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// What the virtual host of a tenant begins with.
const TENANT_HOST: &str = "tenant:";

/// What is kept of a virtual host's and of a queue's name. A topic name has at most 249 characters.
const VHOST_CHARS_MAX: usize = 40;
const NAME_CHARS_MAX: usize = 160;
const HASH_DIGITS: usize = 16;

/// Returns the name of a queue's topic and share group. ACLs on this topic name also govern an
/// exchange or an exclusive queue of that name.
///
/// Different names give different results: a name that had to be changed, or that looks as if it
/// was, gets a hash appended.
pub fn resource(vhost: &str, name: &str) -> Str {
    qualified(vhost, if name.is_empty() { "amq.default" } else { name }, false)
}

/// Returns the topic name for a queue whose usual one collides with an existing topic's, because
/// they differ only in `.` and `_`.
pub fn resource_with_hash(vhost: &str, name: &str) -> Str {
    qualified(vhost, name, true)
}

fn qualified(vhost: &str, name: &str, with_hash: bool) -> Str {
    format!("{}{}", prefix(vhost), escaped(name, "-._", NAME_CHARS_MAX, with_hash)).into()
}

/// What each [`resource`] of a virtual host begins with.
pub fn prefix(vhost: &str) -> Str {
    match (vhost, tenant_of(vhost)) {
        ("/", _) => Str::from_static("amqp."),
        (_, Some(tenant)) => format!("{tenant}.amqp.").into(),
        _ => format!("amqp-{}.", escaped(vhost, "-", VHOST_CHARS_MAX, false)).into(),
    }
}

/// The name of a virtual host's [`resource`] inside its tenant, if it has one. A tenant's name has no
/// dot.
pub fn local<'a>(vhost: &str, resource: &'a str) -> &'a str {
    let inside = tenant_of(vhost).and_then(|_| resource.split_once('.'));
    inside.map_or(resource, |(_, local)| local)
}

/// The virtual host of a tenant. Its topics are inside the tenant, where they have the names that
/// those of `/` have outside.
pub fn tenant_host(tenant: &str) -> Str {
    format!("{TENANT_HOST}{tenant}").into()
}

/// The inverse of [`tenant_host`].
pub fn tenant_of(vhost: &str) -> Option<&str> {
    let is_legal = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    vhost.strip_prefix(TENANT_HOST).filter(|tenant| {
        (1..=VHOST_CHARS_MAX).contains(&tenant.len()) && tenant.bytes().all(is_legal)
    })
}

fn escaped(name: &str, allowed: &str, chars_max: usize, with_hash: bool) -> String {
    let legal = |c: char| if c.is_ascii_alphanumeric() || allowed.contains(c) { c } else { '-' };
    let plain: String = name.chars().take(chars_max).map(legal).collect();
    let looks_hashed = name.rsplit_once('-').is_some_and(|(_, end)| {
        end.len() == HASH_DIGITS && end.bytes().all(|byte| byte.is_ascii_hexdigit())
    });
    if plain == name && !looks_hashed && !with_hash {
        return plain;
    }
    let mut hasher = SipHasher24::new();
    hasher.write(name.as_bytes());
    format!("{plain}-{:016x}", hasher.finish())
}

/// RabbitMQ removes CR and LF from the names of queues and exchanges that clients declare.
pub fn without_line_breaks(name: &str) -> Str {
    name.replace(['\r', '\n'], "").into()
}

/// Whether only the server may declare this name.
pub fn is_reserved(name: &str) -> bool {
    name.starts_with("amq.")
}

/// Returns the ID of a direct reply-to consumer. The second half of `random` is replaced with a hash
/// that ties it to its virtual host, so that an address is of no use in another.
pub fn reply_id(vhost: &str, random: Uuid) -> Uuid {
    let (mut id, mut hasher) = (random.0, SipHasher24::new());
    hasher.write(&id[..8]);
    hasher.write(vhost.as_bytes());
    id[8..].copy_from_slice(&hasher.finish().to_be_bytes());
    Uuid(id)
}

/// Returns the address for replies to the consumer `id` on a node.
pub fn reply_address(node: i32, id: Uuid) -> String {
    format!("{REPLY_TO}.{node}.{:032x}", u128::from_be_bytes(id.0))
}

/// The inverse of [`reply_address`].
pub fn parse_reply_address(name: &str) -> Option<(i32, Uuid)> {
    let (node, id) = name.strip_prefix(REPLY_TO)?.strip_prefix('.')?.split_once('.')?;
    Some((node.parse().ok()?, Uuid(u128::from_str_radix(id, 16).ok()?.to_be_bytes())))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn plain_names_stay_readable() {
        assert_eq!(resource("/", "task_queue.v-2"), "amqp.task_queue.v-2");
        assert_eq!(resource("prod", ""), "amqp-prod.amq.default");
        assert_eq!(resource(&tenant_host("acme"), "q"), "acme.amqp.q");
        // Topics are found again by this name, so the hash must never change.
        assert_eq!(resource("/", "Shop:Order"), "amqp.Shop-Order-41a57989a5627bb3");
    }

    #[test]
    fn different_names_give_different_legal_topics() {
        let forged = resource("/", "a:b").strip_prefix("amqp.").unwrap().to_owned();
        let (long, longer) = ("x".repeat(254), "x".repeat(255));
        let names = ["a:b", "a-b", "a b", "a.b", "b", "ü", "ö", &forged, &long, &longer];
        let mut seen = BTreeSet::new();
        for vhost in ["/", "a", "a.a", "a-a", "/a", "tenant:a", "tenant:a.a", "tenant:", &long] {
            for name in names {
                let topic = resource(vhost, name);
                assert!("dlq.".len() + topic.len() <= 249, "{topic}");
                assert!(topic.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)));
                assert!(seen.insert(topic), "{vhost} {name}");
            }
        }
    }

    #[test]
    fn a_reply_address_names_its_node() {
        let id = Uuid([7; 16]);
        assert_eq!(parse_reply_address(&reply_address(3, id)), Some((3, id)));
        assert_eq!(parse_reply_address(REPLY_TO), None);
    }
}
