use std::net::Ipv4Addr;
use std::sync::Arc;

use wire::acl::ALL;

use super::*;
use crate::{AclRules, Asked, Authorizer, Operation};
use Operation::{Alter, Create, Read, Write};
use Resource::{AnyTopic, Cluster, Group, Topic};

fn binding(role: &str, principal: &str, scope: &str) -> Result<RoleBinding, RoleError> {
    RoleBinding::new(Role::named(role)?, principal, scope.parse()?)
}

fn grant(role: &str, principal: &str, scope: &str) -> Vec<Acl> {
    binding(role, principal, scope).unwrap().acls()
}

fn member(role: &str, principal: &str) -> Acl {
    RoleMember::new(role, principal).unwrap().acl()
}

fn deny(principal: &str, topic: &str) -> Acl {
    Acl { permission_type: 2, ..allow(principal, ALL, (TOPIC, topic, LITERAL)) }
}

/// `who` is a user and its groups; `?` stands for unknown ones. Returns the rule if it allows.
fn decide(acls: &[Acl], who: &str, operation: Operation, resource: Resource<'_>) -> Option<String> {
    let acls: Vec<_> = acls.iter().cloned().map(Arc::new).collect();
    let mut words = who.split(' ');
    let principal = &format!("User:{}", words.next().unwrap()).parse().unwrap();
    let names = words.filter(|word| *word != "?").map(Str::copy_from);
    let groups = &Groups::new(names, who.ends_with('?'));
    let asked = Asked { principal, groups, host: Ipv4Addr::LOCALHOST.into(), operation, resource };
    let rules = AclRules::new(&acls);
    let decision = Authorizer::new("Group:root", false).unwrap().decide(&rules, &asked);
    decision.is_allowed().then(|| decision.to_string())
}

#[test]
fn a_binding_allows_its_operations_and_is_named_by_the_decision() {
    let acls = grant("developerread", "Group:billing", "prefix:billing.");
    let rule = decide(&acls, "ann billing", Read, Topic("billing.a")).unwrap();
    assert!(rule.contains("principal=DeveloperRead@Group:billing"), "{rule}");
    assert!(decide(&acls, "ann x billing", Read, Group("billing.app")).is_some());
    assert!(decide(&acls, "ann billing", Read, AnyTopic).is_some());
    for (who, operation, resource) in [
        ("ann billing", Write, Topic("billing.a")),
        ("ann billing", Read, Topic("sales.a")),
        ("ann sales", Read, Topic("billing.a")),
        ("ann ?", Read, Topic("billing.a")),
        ("billing", Read, Topic("billing.a")),
    ] {
        assert_eq!(decide(&acls, who, operation, resource), None, "{who} {operation} {resource}");
    }
    let admins = grant("ClusterAdmin", "User:ann", "cluster");
    assert!(decide(&admins, "ann", Create, Topic("a")).is_some());
    assert_eq!(decide(&admins, "ann", Read, Topic("a")), None);
    assert_eq!(decide(&admins, "ann", Alter, Cluster), None);
    assert_eq!(decide(&[], "ann root", Alter, Cluster).unwrap(), "SuperUser(principal=Group:root)");
    assert_eq!(decide(&[], "root", Alter, Cluster), None);
}

#[test]
fn custom_roles_have_users_and_groups_as_members() {
    let mut acls = grant("DeveloperWrite", "Role:pay", "topic:t");
    acls.extend([member("pay", "User:ann"), member("Role:pay", "Group:ops")]);
    // Neither a right on all users nor a role in a role makes a member.
    acls.extend(
        grant("SystemAdmin", "User:root", "cluster")
            .into_iter()
            .filter(|it| it.resource_type == USER),
    );
    acls.extend([
        member("outer", "User:eve"),
        allow("Role:outer", READ, (USER, "Role:pay", LITERAL)),
    ]);
    for (who, is_member) in
        [("ann", true), ("bob ops", true), ("bob pay", false), ("root", false), ("eve", false)]
    {
        assert_eq!(decide(&acls, who, Write, Topic("t")).is_some(), is_member, "{who}");
    }
}

#[test]
fn a_deny_through_any_group_or_role_wins_and_unknown_groups_do_not_lift_it() {
    let mut acls = grant("ResourceOwner", "User:*", "topic:*");
    acls.extend([
        deny("Group:interns", "a"),
        deny("Role:guests", "b"),
        member("guests", "Group:g"),
    ]);
    for (who, topic, is_allowed) in [
        ("ann", "a", true),
        ("ann interns", "a", false),
        ("ann interns", "b", true),
        ("ann g", "b", false),
        ("ann ?", "a", false),
        ("ann ?", "b", false),
        ("ann ?", "c", true),
    ] {
        assert_eq!(decide(&acls, who, Read, Topic(topic)).is_some(), is_allowed, "{who} {topic}");
    }
}

#[test]
fn bindings_are_read_back_from_their_acls() {
    let mut bindings = Vec::new();
    for role in &ROLES {
        for scope in [
            "cluster",
            "prefix:a",
            "topic:a",
            "group:a",
            "transactional-id:a:b",
            "subject::.c:a",
            "subject:*",
            "connector:a*",
            "service-account:a",
        ] {
            bindings.extend(binding(role.name, "User:a@example.com", scope));
        }
    }
    bindings.sort();
    assert_eq!(bindings.len(), 33);
    let mut acls: Vec<Acl> = bindings.iter().flat_map(RoleBinding::acls).collect();
    acls.insert(0, deny("User:Operator@example.com", "a"));
    let complete: Vec<_> = bindings.iter().cloned().map(|binding| (binding, true)).collect();
    assert_eq!(RoleBinding::all(&acls), complete);
    acls.remove(1);
    assert_eq!(RoleBinding::all(&acls)[0], (bindings[0].clone(), false));
}

#[test]
fn what_would_grant_nothing_or_too_much_is_rejected() {
    for (role, principal, scope) in [
        ("Reader", "User:a", "topic:a"),
        ("ServiceAccountUser", "User:a", "service-account:*"),
        ("ServiceAccountUser", "User:a", "prefix:a"),
        ("ResourceOwner", "User:a", "service-account:a"),
        ("DeveloperRead", "User:a", "subject:a*b"),
        ("AuditAdmin", "User:a", "cluster"),
        ("SystemAdmin", "User:a", "prefix:a"),
        ("DeveloperRead", "User:a", "cluster"),
        ("DeveloperWrite", "User:a", "group:a"),
        ("DeveloperRead", "User:a", "prefix:"),
        ("DeveloperRead", "User:a", "prefix:*"),
        ("DeveloperRead", "User:a", "topic:a*"),
        ("DeveloperRead", "a", "topic:a"),
        ("DeveloperRead", "group:a", "topic:a"),
        ("DeveloperRead", "Group:", "topic:a"),
        ("DeveloperRead", "Group:*", "topic:a"),
    ] {
        assert!(binding(role, principal, scope).is_err(), "{role} {principal} {scope}");
    }
    for (role, principal) in [("Operator", "User:a"), ("", "User:a"), ("a", "Role:b")] {
        assert!(RoleMember::new(role, principal).is_err(), "{role} {principal}");
    }
}
