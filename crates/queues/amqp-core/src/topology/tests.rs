//! Routing, removal and replay.

use amqp_codec::{Properties, Value};

use super::*;

pub(crate) fn queue(name: &'static str, arguments: Table) -> Queue {
    let mut id = [0; 16];
    id[..name.len()].copy_from_slice(name.as_bytes());
    let declaration =
        Declaration { vhost: "/".into(), name: name.into(), arguments, ..Default::default() };
    Queue::new(
        declaration,
        Uuid(id),
        Home::Topic(name.into()),
        Table::default(),
        Ownership::Missing,
    )
    .unwrap()
}

fn exchange(name: &'static str, kind: &str, auto_delete: bool, arguments: Table) -> Change {
    let (vhost, name) = ("/".into(), name.into());
    let declaration =
        Declaration { vhost, name, durable: true, auto_delete, arguments, has_default_type: false };
    Change::exchange(
        &Exchange::new(declaration, kind, false, Table::default(), Ownership::Missing).unwrap(),
    )
}

fn link(source: &str, destination: &'static str) -> Change {
    let destination = Destination::Exchange(destination.into());
    Change::binding(&Binding::new(
        "/".into(),
        source,
        destination,
        "",
        Table::default(),
        Ownership::Missing,
    ))
}

fn apply(topology: &mut Topology, changes: impl IntoIterator<Item = Change>) {
    changes.into_iter().for_each(|change| _ = topology.apply(&change).unwrap());
}

fn bind(
    topology: &mut Topology,
    source: &str,
    name: &'static str,
    key: &str,
    with: Table,
) -> Binding {
    let queue = queue(name, Table::default());
    let binding = Binding::new(
        "/".into(),
        source,
        Destination::Queue(queue.id),
        key,
        with,
        Ownership::Missing,
    );
    apply(topology, [Change::queue(&queue), Change::binding(&binding)]);
    binding
}

fn routed(topology: &Topology, exchange: &str, key: &str, headers: Table) -> Vec<String> {
    let fields = headers.to_fields();
    let properties = Properties { headers: Some(&fields), ..Properties::default() };
    let route = topology.route("/", topology.exchange("/", exchange).unwrap(), key, &properties);
    route.unwrap().queues.iter().map(|queue| queue.name.to_string()).collect()
}

/// The definition of a topic pattern, by backtracking.
fn is_match(pattern: &[&str], key: &[&str]) -> bool {
    match (pattern, key) {
        ([], _) => key.is_empty(),
        (["#", rest @ ..], _) => (0..=key.len()).any(|skipped| is_match(rest, &key[skipped..])),
        ([word, rest @ ..], [first, more @ ..]) => {
            (*word == "*" || word == first) && is_match(rest, more)
        }
        (_, []) => false,
    }
}

#[test]
fn topic_patterns_match_as_defined() {
    let random = env::Random::seeded(1);
    let words = || -> Vec<&str> {
        let word = |_| ["a", "b", "*", "#", "#", "a*", ""][random.below(7) as usize];
        Some((0..random.below(5)).map(word).collect()).filter(|it| *it != [""]).unwrap_or_default()
    };
    for _ in 0..300 {
        let mut topology = Topology::default();
        let patterns = ["p", "q", "r", "s"].map(|name| (name, words()));
        for (name, pattern) in &patterns {
            bind(&mut topology, "amq.topic", name, &pattern.join("."), Table::default());
        }
        for _ in 0..20 {
            let key = words();
            let expected = patterns.iter().filter(|(_, pattern)| is_match(pattern, &key));
            let expected: Vec<&str> = expected.map(|(name, _)| *name).collect();
            let found = routed(&topology, "amq.topic", &key.join("."), Table::default());
            assert_eq!(found, expected, "{patterns:?} {key:?}");
        }
    }
}

#[test]
fn a_pattern_of_hashes_takes_no_exponential_time() {
    let mut topology = Topology::default();
    bind(&mut topology, "amq.topic", "q", &("#.a.".repeat(60) + "b"), Table::default());
    assert!(routed(&topology, "amq.topic", &("a.".repeat(120) + "c"), Table::default()).is_empty());
}

#[test]
fn headers_match_all_or_any() {
    let mut topology = Topology::default();
    for mode in ["all", "any"] {
        let conditions = [("x-match", Value::text(mode)), ("a", Value::I8(1)), ("b", Value::Void)];
        bind(&mut topology, "amq.match", mode, "", conditions.into());
    }
    let found = |headers: Table| routed(&topology, "amq.match", "", headers);
    assert_eq!(found([("a", Value::I64(1)), ("b", Value::text("x"))].into()), ["all", "any"]);
    assert_eq!(found([("a", Value::I8(2)), ("b", Value::Void)].into()), ["any"]);
    assert!(found([("a", Value::text("1"))].into()).is_empty());
}

#[test]
fn cycles_alternates_and_copies_give_each_queue_one_message() {
    let mut topology = Topology::default();
    let alternate = Table::from([("alternate-exchange", Value::text("a"))]);
    let fanout = |name| exchange(name, "fanout", false, Table::default());
    apply(&mut topology, [exchange("in", "direct", false, alternate), fanout("a"), fanout("b")]);
    apply(&mut topology, [link("a", "b"), link("b", "a"), link("b", "in")]);
    for (source, queue, key) in [("in", "p", "k"), ("in", "q", "l"), ("a", "r", ""), ("b", "r", "")]
    {
        bind(&mut topology, source, queue, key, Table::default());
    }
    assert_eq!(routed(&topology, "in", "k", Table::default()), ["p"]);
    assert_eq!(routed(&topology, "in", "other", Table::default()), ["r"]);
    let copy = Table::from([("BCC", Value::Array(vec![Value::text("l"), Value::text("k")]))]);
    assert_eq!(routed(&topology, "in", "k", copy), ["p", "q"]);
    assert_eq!(routed(&topology, "", "q", Table::default()), ["q"]);
}

#[test]
fn auto_delete_exchanges_go_with_their_last_binding() {
    let mut topology = Topology::default();
    let temporary = |name| exchange(name, "fanout", true, Table::default());
    apply(&mut topology, [temporary("a"), temporary("b"), link("a", "b")]);
    let first = bind(&mut topology, "b", "p", "", Table::default());
    bind(&mut topology, "b", "q", "x.y", Table::default());
    let changes = topology.unbinding(&first);
    apply(&mut topology, changes);
    assert!(topology.exchange("/", "b").is_some());
    for name in ["p", "q"] {
        let changes = topology.queue_removal(&queue(name, Table::default()));
        apply(&mut topology, changes);
    }
    assert!(topology.exchange("/", "a").is_none() && !topology.is_source("/", "b"));
    assert_eq!(topology.bytes(), 0);
}

#[test]
fn a_late_removal_spares_a_newer_queue_of_the_same_name() {
    let mut topology = Topology::default();
    let old = queue("q", Table::default());
    let new = Queue { id: Uuid([9; 16]), ..old.clone() };
    let stale = bind(&mut topology, "amq.fanout", "q", "", Table::default());
    let removal = Change::queue(&old).removal();
    apply(&mut topology, [removal.clone(), Change::queue(&new), removal]);
    assert_eq!(topology.queue("/", "q").map(|queue| &**queue), Some(&new));
    assert_eq!(topology.queue_by_topic(&"q".into()).map(|queue| queue.id), Some(new.id));
    assert!(routed(&topology, "amq.fanout", "", Table::default()).is_empty());
    assert_eq!(topology.orphans(), [Change::binding(&stale).removal()]);
}

#[test]
fn damaged_records_are_rejected_or_applied() {
    let random = env::Random::seeded(2);
    let queue = queue("q", [("x-expires", Value::I32(5))].into());
    let presence = Presence { consumers: 1, ..Presence::default() };
    let records = [
        Change::queue(&queue),
        exchange("a", "topic", true, Table::default()),
        link("a", "b"),
        Change::presence(queue.id, Incarnation::default(), presence),
    ];
    let damaged = |bytes: &Bytes| {
        let mut bytes = bytes.to_vec();
        let at = random.below(2 * bytes.len() as u64) as usize;
        bytes.get_mut(at).into_iter().for_each(|byte| *byte = random.u64() as u8);
        Bytes::from(bytes)
    };
    let mut topology = Topology::default();
    for record in records.iter().cycle().take(8_000) {
        let value = record.value.as_ref().filter(|_| random.chance(3, 4)).map(damaged);
        _ = topology.apply(&Change { key: damaged(&record.key), value });
    }
    let orphans = topology.orphans();
    orphans.iter().for_each(|change| _ = topology.apply(change).unwrap());
}

fn policy(name: &str, priority: i64, definition: &serde_json::Value) -> Change {
    let json = serde_json::json!({"name": name, "pattern": "^a", "priority": priority, "definition": definition});
    Change::policy(&crate::definitions::Object::new(&json).policy(&mut Vec::new()).unwrap())
}

#[test]
fn a_queue_has_the_policy_in_force_whatever_the_order_of_the_records() {
    let low =
        policy("low", 0, &serde_json::json!({"message-ttl": 1, "dead-letter-routing-key": "k"}));
    let high = policy("high", 1, &serde_json::json!({"message-ttl": 2}));
    let [a, b] = ["a", "b"].map(|name| queue(name, Table::default()));
    let mut records = [low.clone(), high.clone(), Change::queue(&a), Change::queue(&b)];
    let ttl = |topology: &Topology| topology.queue("/", "a").unwrap().settings.message_ttl_ms;
    for _ in 0..records.len() {
        let mut topology = Topology::default();
        records.rotate_left(1);
        apply(&mut topology, records.clone());
        assert_eq!((ttl(&topology), topology.take_outdated()), (Some(2), [a.id].into()));
        for (removed, left) in [(&high, Some(1)), (&low, None)] {
            assert_eq!(topology.apply(&removed.clone().removal()).unwrap(), [a.id]);
            assert_eq!(ttl(&topology), left);
        }
    }
}

#[test]
fn a_policy_of_an_older_release_leaves_older_queues_alone_until_it_is_set_again() {
    let new = policy("p", 0, &serde_json::json!({"max-length": 1}));
    let mut fields = Table::from_fields(new.value.as_ref().unwrap()).unwrap();
    fields.remove("live");
    let old = Change { value: Some(fields.to_fields().into()), ..new.clone() };
    let mut topology = Topology::default();
    apply(&mut topology, [Change::queue(&queue("a", Table::default()))]);
    for (change, limit) in [(old, None), (new, Some(1))] {
        apply(&mut topology, [change]);
        assert_eq!(topology.queue("/", "a").unwrap().settings.max_length, limit);
    }
}

#[test]
fn a_policy_reaches_declared_and_predeclared_exchanges() {
    let mut topology = Topology::default();
    bind(&mut topology, "amq.fanout", "q", "", Table::default());
    let alternate = policy("p", 0, &serde_json::json!({"alternate-exchange": "amq.fanout"}));
    apply(&mut topology, [exchange("a", "direct", false, Table::default())]);
    for (change, count) in [(alternate.clone(), 1), (alternate.removal(), 0)] {
        apply(&mut topology, [change]);
        assert_eq!(
            ["a", "amq.topic"].map(|it| routed(&topology, it, "", Table::default()).len()),
            [count; 2]
        );
    }
}

#[test]
fn a_virtual_host_of_an_older_release_is_read_and_removed() {
    let value = Some(Table::from([("imported", Value::Bool(true))]).to_fields().into());
    let old = Change { value, ..Change::virtual_host("/", &HostSettings::default()) };
    let mut topology = Topology::default();
    apply(&mut topology, [old, policy("p", 0, &serde_json::json!({}))]);
    assert_eq!(topology.host_settings("/"), Some(&HostSettings::default()));
    let removal = topology.host_removal("/");
    apply(&mut topology, removal);
    assert_eq!((topology.bytes(), topology.bytes_of("/")), (0, 0));
}

fn ann() -> Ownership {
    Ownership::user(authentication::Owner::new("ann", "1"), [192, 0, 2, 1].into())
}

/// Reviews the routes while their owner has only the permissions on these names.
fn review(topology: &mut Topology, allowed: &'static [&'static str]) {
    topology.review(&move |_, _, _, topic| {
        if allowed.contains(&topic) { Ok(()) } else { Err(authentication::JobDenial::Denied) }
    });
}

#[test]
fn a_held_message_goes_only_along_its_edge() {
    let mut topology = Topology::default();
    let own =
        Binding { owner: ann(), ..bind(&mut topology, "amq.fanout", "p", "", Table::default()) };
    bind(&mut topology, "amq.fanout", "q", "", Table::default());
    apply(&mut topology, [Change::binding(&own)]);
    let route = |topology: &Topology, edge: Option<&Edge>| {
        let exchange = topology.exchange("/", "amq.fanout").unwrap();
        let route = topology.route_along("/", exchange, edge, "", &Properties::default()).unwrap();
        (
            Vec::from_iter(route.queues.iter().map(|it| it.name.to_string())).join(" "),
            route.held.len(),
        )
    };
    review(&mut topology, &[]);
    assert_eq!(route(&topology, None), ("q".to_owned(), 1));
    assert_eq!(route(&topology, Some(&own.edge())), (String::new(), 1));
    review(&mut topology, &["amqp.amq.fanout", "amqp.p"]);
    assert_eq!(route(&topology, Some(&own.edge())), ("p".to_owned(), 0));
    // A queue that another binding reaches gets the message once.
    review(&mut topology, &[]);
    bind(&mut topology, "amq.fanout", "p", "other", Table::default());
    assert_eq!(route(&topology, None), ("p q".to_owned(), 0));
}

#[test]
fn a_binding_of_an_earlier_release_outlasts_its_owner_until_it_is_adopted() {
    let mut topology = Topology::default();
    let binding =
        Binding { owner: ann(), ..bind(&mut topology, "amq.fanout", "q", "", Table::default()) };
    assert_eq!(topology.ownerless_routes().len(), 1);
    let new = Change::binding(&binding);
    let mut fields = Table::from_fields(new.value.as_ref().unwrap()).unwrap();
    fields.remove("strict");
    apply(&mut topology, [Change { value: Some(fields.to_fields().into()), ..new }]);
    let count = |topology: &Topology| routed(topology, "amq.fanout", "", Table::default()).len();
    // That is the topic of the queue.
    review(&mut topology, &["q"]);
    assert_eq!((count(&topology), topology.ownerless_routes().len()), (0, 0));
    review(&mut topology, &[]);
    assert_eq!((count(&topology), topology.ownerless_routes().len()), (1, 1));
    let adoption = topology.ownerless_routes()[0].adoption(&ann());
    apply(&mut topology, adoption);
    review(&mut topology, &[]);
    assert_eq!((count(&topology), topology.suspended_routes().len()), (0, 1));
}

#[test]
fn each_owner_is_replayed_as_it_was_stored() {
    let mut with_token = authentication::Owner::new("bob", "token");
    with_token.token_groups = Some(vec!["billing".to_owned()]);
    let with_token = Ownership::user(with_token, [192, 0, 2, 2].into());
    for owner in [ann(), with_token, Ownership::System, Ownership::Missing] {
        let mut topology = Topology::default();
        let queue = queue("d", [("x-dead-letter-exchange", Value::text("a"))].into());
        let alternate =
            exchange("a", "direct", false, [("alternate-exchange", Value::text("b"))].into());
        apply(&mut topology, [Change::queue(&queue), alternate, link("a", "b")]);
        let adoptions =
            Vec::from_iter(topology.ownerless_routes().iter().filter_map(|it| it.adoption(&owner)));
        apply(&mut topology, adoptions);
        let owners = Vec::from_iter(topology.owned_routes().into_iter().map(|it| it.owner));
        assert_eq!(owners, vec![owner; 3]);
    }
}

#[test]
fn a_suspended_binding_back_to_the_first_exchange_holds_nothing() {
    let mut topology = Topology::default();
    let destination = Destination::Exchange("a".into());
    let back = Binding::new("/".into(), "b", destination, "", Table::default(), ann());
    let exchanges = ["a", "b"].map(|name| exchange(name, "fanout", false, Table::default()));
    apply(&mut topology, exchanges.into_iter().chain([link("a", "b"), Change::binding(&back)]));
    review(&mut topology, &[]);
    let held = |name: &str| {
        let exchange = topology.exchange("/", name).unwrap();
        topology.route("/", exchange, "", &Properties::default()).unwrap().held.len()
    };
    assert_eq!([held("a"), held("b")], [0, 1]);
}

#[test]
fn an_outage_of_the_directory_suspends_a_route_only_after_a_restart() {
    let mut topology = Topology::default();
    let own =
        Binding { owner: ann(), ..bind(&mut topology, "amq.fanout", "q", "", Table::default()) };
    apply(&mut topology, [Change::binding(&own)]);
    let in_outage = |topology: &mut Topology| {
        topology.review(&|_, _, _, _| Err(authentication::JobDenial::Undecided));
        topology.suspended_routes().len()
    };
    assert_eq!([in_outage(&mut topology), in_outage(&mut topology)], [1, 1]);
    review(&mut topology, &["amqp.amq.fanout", "amqp.q"]);
    assert_eq!(in_outage(&mut topology), 0);
}
