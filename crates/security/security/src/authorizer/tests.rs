use std::sync::Arc;

use wire::Str;

use super::*;

/// Reads `allow|deny PRINCIPAL HOST OPERATION TYPE NAME`; a name that ends in `…` is a prefix.
fn acl(text: &str) -> Arc<Acl> {
    let words: Vec<&str> = text.split(' ').collect();
    let [permission, principal, host, operation, resource_type, name] = words[..] else {
        panic!("{text}");
    };
    let operations = ["all", "read", "write", "create", "delete", "alter", "describe"];
    let more = ["cluster-action", "describe-configs", "alter-configs"];
    let operation = operations.iter().chain(&more).position(|known| *known == operation);
    let types = ["topic", "group", "cluster"];
    let prefix = name.strip_suffix('…');
    Arc::new(Acl {
        resource_type: 2 + types.iter().position(|known| *known == resource_type).unwrap() as i8,
        resource_name: Str::copy_from(prefix.unwrap_or(name)),
        pattern_type: if prefix.is_some() { 4 } else { 3 },
        principal: Str::copy_from(principal),
        host: Str::copy_from(host),
        operation: 2 + operation.unwrap() as i8,
        permission_type: if permission == "allow" { 3 } else { 2 },
    })
}

fn rules(texts: &[&str]) -> AclRules {
    let acls: Vec<Arc<Acl>> = texts.iter().map(|text| acl(text)).collect();
    AclRules::new(&acls)
}

#[track_caller]
fn check(acls: &[&str], cases: &[(&str, Operation, Resource<'_>, bool)]) {
    check_with(&Authorizer::new("User:root", false).unwrap(), acls, cases);
}

#[track_caller]
fn check_with(
    authorizer: &Authorizer,
    acls: &[&str],
    cases: &[(&str, Operation, Resource<'_>, bool)],
) {
    let rules = rules(acls);
    for (who, operation, resource, allowed) in cases {
        let (principal, host) = who.split_once('@').unwrap_or((who, "10.0.0.1"));
        let asked = Asked {
            principal: &format!("User:{principal}").parse().unwrap(),
            groups: &Groups::NONE,
            host: host.parse().unwrap(),
            operation: *operation,
            resource: *resource,
        };
        let decision = authorizer.decide(&rules, &asked);
        assert_eq!(decision.is_allowed(), *allowed, "{asked:?}: {decision}");
    }
}

use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
use Resource::{AnyTopic, Group, Topic};

/// Hashing each prefix of these names would take hours.
#[test]
fn the_work_is_linear_in_the_length_of_a_name() {
    let name = "n".repeat(1 << 20);
    let allow = format!("allow User:* * write topic {name}x");
    let deny = format!("deny User:a * write topic {name}…");
    let cases = [("a", Write, AnyTopic, false), ("b", Write, AnyTopic, true)];
    check(&[&allow, &deny, "deny User:b * write topic other…"], &cases);
}

#[test]
fn a_host_can_be_a_cidr_range() {
    check(
        &[
            "allow User:a 10.0.0.0/8 read topic orders",
            "deny User:a 10.1.0.0/16 read topic orders",
            "allow User:a 2001:db8::/32 read topic orders",
            "allow User:b 10.0.0.0/99 read topic orders",
        ],
        &[
            ("a@10.2.3.4", Read, Topic("orders"), true),
            ("a@10.1.3.4", Read, Topic("orders"), false),
            ("a@11.0.0.1", Read, Topic("orders"), false),
            ("a@2001:db8::7", Read, Topic("orders"), true),
            ("b@10.0.0.0", Read, Topic("orders"), false),
        ],
    );
}

#[test]
fn patterns_hosts_and_principals_select_the_acls() {
    check(
        &[
            "allow User:a * read topic orders",
            "allow User:a * write topic ord…",
            "allow User:b 10.0.0.2 read topic orders",
            "allow User:* * read topic public",
            "allow User:c * read topic *",
            "allow Robot:d * read topic orders",
        ],
        &[
            ("a", Read, Topic("orders"), true),
            ("a", Read, Topic("orders2"), false),
            ("a", Read, Group("orders"), false),
            ("a", Write, Topic("ord"), true),
            ("a", Write, Topic("orders2"), true),
            ("a", Write, Topic("or"), false),
            ("b", Read, Topic("orders"), false),
            ("b@10.0.0.2", Read, Topic("orders"), true),
            ("b@::ffff:10.0.0.2", Read, Topic("orders"), true),
            ("anybody", Read, Topic("public"), true),
            ("c", Read, Topic("whatever"), true),
            ("d", Read, Topic("orders"), false),
            ("root", Delete, Topic("orders"), true),
        ],
    );
}

#[test]
fn an_acl_that_denies_wins() {
    check(
        &[
            "allow User:a * all topic *",
            "deny User:a * write topic secret…",
            "deny User:* 10.0.0.9 all topic t",
            "deny User:root * all topic *",
        ],
        &[
            ("a", Write, Topic("t"), true),
            ("a", Write, Topic("secrets"), false),
            ("a", Read, Topic("secrets"), true),
            ("a@10.0.0.9", Read, Topic("t"), false),
            ("root", Read, Topic("t"), true),
        ],
    );
}

#[test]
fn operations_imply_others_only_where_they_are_allowed() {
    for operation in ["read", "write", "delete", "alter"] {
        let (allow, deny) = (
            format!("allow User:a * {operation} topic t"),
            format!("deny User:b * {operation} topic t"),
        );
        let acls = [&*allow, &*deny, "allow User:b * describe topic t"];
        check(&acls, &[("a", Describe, Topic("t"), true), ("b", Describe, Topic("t"), true)]);
    }
    check(
        &["allow User:a * alter-configs topic t", "allow User:b * describe-configs topic t"],
        &[
            ("a", DescribeConfigs, Topic("t"), true),
            ("a", Describe, Topic("t"), false),
            ("b", AlterConfigs, Topic("t"), false),
            ("b", Alter, Topic("t"), false),
        ],
    );
}

#[test]
fn the_default_holds_for_resources_without_any_acl() {
    let open = Authorizer::new(" User:x ; ;User:CN=y,O=z;", true).unwrap();
    let acls = ["allow User:b * read topic t", "allow User:b * read topic pre…"];
    check_with(
        &open,
        &acls,
        &[
            ("a", Read, Topic("other"), true),
            ("a", Read, Topic("t"), false),
            ("a", Read, Topic("prefix"), false),
            ("a", Read, Group("t"), true),
            ("CN=y,O=z", Read, Topic("t"), true),
        ],
    );
    assert_eq!(Authorizer::new("alice", false), Err(InvalidPrincipal("alice".to_owned())));
}

#[test]
fn any_topic_is_one_that_is_not_denied() {
    // kafka-semantics 187
    let cases: [(&[&str], bool); 8] = [
        (&[], false),
        (&["allow User:a * write topic t"], true),
        (&["allow User:a * write topic t", "deny User:a * write topic t"], false),
        (&["allow User:a * write topic team.a", "deny User:* * all topic team…"], false),
        (&["allow User:a * write topic team…", "deny User:a * write topic team.a…"], true),
        (&["allow User:a * write topic t", "deny User:a * write topic *"], false),
        (&["allow User:a * write topic *", "deny User:a * write topic t"], true),
        (&["allow User:a * read topic t"], false),
    ];
    for (acls, allowed) in cases {
        check(acls, &[("a", Write, AnyTopic, allowed)]);
    }
}

/// Compares the search for prefixes with a look at every ACL.
#[test]
fn all_prefixes_of_a_name_are_found() {
    let names = |letters: usize| -> Vec<String> {
        let mut names = vec![String::new()];
        for _ in 0..letters {
            let longer =
                names.iter().flat_map(|name| ["a", "b", "ä"].map(|it| format!("{name}{it}")));
            names = names.iter().cloned().chain(longer.collect::<Vec<_>>()).collect();
            names.sort();
            names.dedup();
        }
        names.retain(|name| !name.is_empty());
        names
    };
    for step in 1..7 {
        let prefixes: Vec<String> = names(4).into_iter().step_by(step).collect();
        let texts = prefixes.iter().map(|prefix| format!("allow User:a * read topic {prefix}…"));
        let acls: Vec<Arc<Acl>> = texts.map(|text| acl(&text)).collect();
        let rules = AclRules::new(&acls);
        for name in names(5) {
            let expected = prefixes.iter().filter(|prefix| name.starts_with(*prefix)).count();
            assert_eq!(rules.of(2, &name).count(), expected, "{name} by {step}");
        }
    }
}

/// A seeded source of choices.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    fn name(&mut self) -> String {
        (0..=self.below(4)).map(|_| self.pick(&["a", "b", "ä", "ö"])).collect()
    }

    fn acl(&mut self) -> Arc<Acl> {
        let permission = self.pick(&["allow", "allow", "allow", "deny"]);
        let principal = self.pick(&["User:a", "User:A", "User:b", "User:*", "Group:a", "nobody"]);
        let host = self.pick(&["*", "10.0.0.1", "10.0.0.2"]);
        let operation = self.pick(&["read", "write", "all"]);
        let resource_type = self.pick(&["topic", "group"]);
        let name = match self.below(40) {
            0 => "*".to_owned(),
            1..15 => format!("{}…", self.name()),
            _ => self.name(),
        };
        acl(&format!("{permission} {principal} {host} {operation} {resource_type} {name}"))
    }
}

/// The decision about reading a topic from 10.0.0.1, by a look at every ACL; `None` without ACLs.
fn scan(acls: &[Arc<Acl>], principal: &str, topic: &str) -> Option<bool> {
    let is_of_topic = |acl: &&Arc<Acl>| match acl.pattern_type {
        _ if acl.resource_type != 2 => false,
        PREFIXED => topic.starts_with(&*acl.resource_name),
        _ => [topic, "*"].contains(&&*acl.resource_name),
    };
    let mut of_topic = acls.iter().filter(is_of_topic).peekable();
    of_topic.peek()?;
    let matching = of_topic.filter(|acl| {
        [principal, "User:*"].contains(&&*acl.principal)
            && ["10.0.0.1", "*"].contains(&&*acl.host)
            && [ALL, Read.code()].contains(&acl.operation)
    });
    let permissions: Vec<i8> = matching.map(|acl| acl.permission_type).collect();
    Some(!permissions.is_empty() && permissions.iter().all(|it| *it == ALLOW))
}

#[test]
fn every_version_of_the_rules_decides_as_a_scan_of_its_acls() {
    let mut random = Random(117);
    let mut versions = vec![(AclRules::default(), Vec::new())];
    // The number of ACLs grows to a few hundred and shrinks to nothing, twice.
    for step in 0..3_000 {
        let (mut rules, mut acls) = versions[step].clone();
        if acls.is_empty() || random.below(10) < if step % 1_500 < 600 { 9 } else { 1 } {
            let acl = random.acl();
            rules.add(&acl);
            acls.push(acl);
        } else {
            rules.remove(&acls.swap_remove(random.below(acls.len())));
        }
        versions.push((rules, acls));
    }
    for (rules, acls) in &versions {
        for _ in 0..8 {
            let (principal, topic) = (random.pick(&["User:a", "User:b", "User:c"]), random.name());
            let mut asked = Asked {
                principal: &principal.parse().unwrap(),
                groups: &Groups::NONE,
                host: "10.0.0.1".parse().unwrap(),
                operation: Read,
                resource: Topic(&topic),
            };
            let decide = |rules, asked: &Asked<'_>| match Authorizer::default().decide(rules, asked)
            {
                Decision::WithoutAcls { .. } => None,
                decision => Some(decision.is_allowed()),
            };
            assert_eq!(decide(rules, &asked), scan(acls, principal, &topic), "{asked:?}");
            if random.below(100) == 0 {
                asked.resource = AnyTopic;
                let rebuilt = AclRules::new(acls);
                let expected = Authorizer::default().decide(&rebuilt, &asked).is_allowed();
                assert_eq!(decide(rules, &asked), Some(expected));
            }
        }
    }
}

#[test]
fn the_wildcard_leaves_out_the_records_of_secret_topics() {
    let mut names = system_topics::Names::default();
    names.add("connect.config.storage.topic", "pipelines");
    let rules = rules(&[
        "allow User:* * all topic *",
        "allow User:named * read topic pipe…",
        "allow User:worker * read topic *",
        "allow User:admin * alter cluster kafka-cluster",
        "allow User:node * cluster-action cluster kafka-cluster",
    ])
    .protecting(names, metadata::SecretReaders::Only(["User:worker".to_owned()].into()));
    for (user, operation, topic, is_allowed) in [
        ("ann", Read, "pipelines", false),
        ("ann", Write, system_topics::ALERTS, false),
        ("ann", Describe, "pipelines", true),
        ("ann", Read, system_topics::SCHEMAS, true),
        ("named", Read, "pipelines", true),
        ("worker", Read, "pipelines", true),
        ("worker", Write, "pipelines", false),
        ("admin", Read, "pipelines", true),
        ("node", Write, "pipelines", true),
    ] {
        let asked = Asked {
            principal: &Principal::user(Str::from_static(user)),
            groups: &Groups::NONE,
            host: Asked::NO_HOST,
            operation,
            resource: Resource::Topic(topic),
        };
        let decision = Authorizer::default().decide(&rules, &asked);
        assert_eq!(decision.is_allowed(), is_allowed, "{asked:?}");
    }
}
