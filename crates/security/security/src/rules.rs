//! The ACLs of a cluster, ordered so that those for one resource are found fast.
//!
//! Clones share their memory, so adding or removing one ACL costs the same among any number.

use std::net::IpAddr;
use std::sync::Arc;

use metadata::{Acl, Cidr, SecretReaders, SharedMap};
use system_topics::Names;
use wire::Str;
use wire::acl::{ALLOW, LITERAL, PREFIXED};

use crate::authorizer::Asked;
use crate::groups::Groups;
use crate::prefix_tree::PrefixTree;
use crate::principal::Principal;
use crate::role::{self, Role};

/// The name in ACLs that stands for every name, host or user.
pub(crate) const WILDCARD: &str = "*";

/// All ACLs, by the resources and principals that they are for.
#[derive(Clone, Debug, Default)]
pub struct AclRules {
    /// The index is the code of the type.
    types: [OfType; TYPES],
    /// The ACLs that make users and groups members of custom roles.
    memberships: OfPattern,
    /// Tells which topics hold secrets.
    pub(crate) secret_topics: Names,
    pub(crate) secret_readers: SecretReaders,
}

/// Everything that ACLs can name a client by.
pub(crate) struct Client<'a> {
    /// The type and the name of its principal.
    user: (&'a str, &'a str),
    /// The same for its groups and custom roles.
    others: Vec<(&'a str, &'a str)>,
    has_unknown_groups: bool,
    ignores_case: bool,
    host: IpAddr,
}

/// Codes of types are below this.
const TYPES: usize = 8;

/// The ACLs for one type of resource.
#[derive(Clone, Debug, Default)]
struct OfType {
    /// Those for all names.
    of_all: Option<OfPattern>,
    literal: SharedMap<Str, OfPattern>,
    prefixed: PrefixTree<OfPattern>,
}

/// The ACLs for the same resources.
#[derive(Clone, Debug, Default)]
pub(crate) struct OfPattern {
    /// The number of ACLs, including those whose principal matches nobody.
    len: usize,
    of_everybody: Vec<Rule>,
    /// The key is the principal without its type.
    of_one: SharedMap<Str, Vec<Rule>>,
    /// Those that deny something to a group or a custom role, once more.
    denying_groups: Vec<Rule>,
    /// Those that deny something to a user, once more, by its name in lower case.
    denying_users: SharedMap<Str, Vec<Rule>>,
}

/// One ACL.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub(crate) acl: Arc<Acl>,
    /// The type of its principal, without a role.
    kind: Str,
    host: Host,
}

#[derive(Clone, Copy, Debug)]
enum Host {
    Any,
    Address(IpAddr),
    Range(Cidr),
    /// A text that is no address. No client comes from there.
    Nowhere,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Remove,
}

impl AclRules {
    /// Orders ACLs.
    pub fn new<'a>(acls: impl IntoIterator<Item = &'a Arc<Acl>>) -> Self {
        let mut rules = Self::default();
        acls.into_iter().for_each(|acl| rules.add(acl));
        rules
    }

    pub fn add(&mut self, acl: &Arc<Acl>) {
        self.apply(Change::Add, acl);
    }

    /// Removes an ACL that was added. One that was added twice stays until its second removal.
    pub fn remove(&mut self, acl: &Arc<Acl>) {
        self.apply(Change::Remove, acl);
    }

    fn apply(&mut self, change: Change, acl: &Arc<Acl>) {
        if role::custom_role(acl).is_some() {
            self.memberships.apply(change, acl);
        }
        if let Some(of_type) = self.of_code_mut(acl.resource_type) {
            of_type.apply(change, acl);
        }
    }

    /// Takes the topics with secrets out of the ACLs for all topics, except for administrators and
    /// for `secret_readers`.
    #[must_use]
    pub fn protecting(self, secret_topics: Names, secret_readers: SecretReaders) -> Self {
        Self { secret_topics, secret_readers, ..self }
    }

    /// Finds the custom roles of a client.
    pub(crate) fn client<'a>(
        &'a self,
        principal: &'a Principal,
        groups: &'a Groups,
        host: IpAddr,
    ) -> Client<'a> {
        let mut client = Client {
            user: (&principal.kind, &principal.name),
            others: groups.names().iter().map(|name| (Groups::TYPE, name.as_str())).collect(),
            has_unknown_groups: groups.is_partial(),
            ignores_case: groups.ignores_case(),
            host: host.to_canonical(),
        };
        let roles = self.memberships.of(&client).filter_map(|rule| role::custom_role(&rule.acl));
        let roles: Vec<_> = roles.map(|name| (role::CUSTOM, name)).collect();
        client.others.extend(roles);
        client
    }

    fn of_code(&self, resource_type: i8) -> Option<&OfType> {
        self.types.get(usize::try_from(resource_type).ok()?)
    }

    fn of_code_mut(&mut self, resource_type: i8) -> Option<&mut OfType> {
        self.types.get_mut(usize::try_from(resource_type).ok()?)
    }

    /// The ACLs for a resource: those for its name, for prefixes of the name, and for all names.
    pub(crate) fn of<'a>(
        &'a self,
        resource_type: i8,
        name: &'a str,
    ) -> impl Iterator<Item = &'a OfPattern> {
        self.of_code(resource_type).into_iter().flat_map(move |of_type| {
            let literal = of_type.literal.get(name);
            literal.into_iter().chain(of_type.prefixed.prefixes_of(name)).chain(&of_type.of_all)
        })
    }

    /// All ACLs for a type of resource.
    pub(crate) fn of_type(&self, resource_type: i8) -> impl Iterator<Item = &OfPattern> {
        self.of_code(resource_type).into_iter().flat_map(|of_type| {
            of_type.literal.values().chain(of_type.prefixed.values()).chain(&of_type.of_all)
        })
    }
}

impl OfType {
    /// Keeps no empty pattern, since a resource without ACLs has a rule of its own.
    fn apply(&mut self, change: Change, acl: &Arc<Acl>) {
        let name = &acl.resource_name;
        match (acl.pattern_type, name.as_str()) {
            (LITERAL, WILDCARD) => {
                self.of_all.get_or_insert_default().apply(change, acl);
                self.of_all.take_if(|pattern| pattern.len == 0);
            }
            (LITERAL, _) => {
                let mut pattern = self.literal.remove(name).unwrap_or_default();
                pattern.apply(change, acl);
                if pattern.len > 0 {
                    self.literal.insert(name.clone(), pattern);
                }
            }
            (PREFIXED, _) => {
                let pattern = self.prefixed.get_or_insert_default(name);
                pattern.apply(change, acl);
                if pattern.len == 0 {
                    self.prefixed.remove(name);
                }
            }
            _ => {}
        }
    }
}

impl Change {
    fn apply(self, rules: &mut Vec<Rule>, rule: Rule) {
        if self == Self::Add {
            rules.push(rule);
        } else if let Some(at) = rules.iter().position(|it| it.acl == rule.acl) {
            rules.remove(at);
        }
    }

    fn apply_by_name(self, by_name: &mut SharedMap<Str, Vec<Rule>>, name: &str, rule: Rule) {
        let mut rules = by_name.remove(name).unwrap_or_default();
        self.apply(&mut rules, rule);
        if !rules.is_empty() {
            by_name.insert(Str::copy_from(name), rules);
        }
    }
}

impl OfPattern {
    fn apply(&mut self, change: Change, acl: &Arc<Acl>) {
        self.len = match change {
            Change::Add => self.len + 1,
            Change::Remove => self.len.saturating_sub(1),
        };
        let host = match &*acl.host {
            WILDCARD => Host::Any,
            host if host.contains('/') => host.parse().map_or(Host::Nowhere, Host::Range),
            host => {
                host.parse().map_or(Host::Nowhere, |ip: IpAddr| Host::Address(ip.to_canonical()))
            }
        };
        let rule = |kind| Rule { acl: Arc::clone(acl), kind, host };
        match Role::split(&acl.principal).1.split_once(':') {
            Some(("User", WILDCARD)) => change.apply(&mut self.of_everybody, rule(Str::new())),
            Some((kind, name)) => {
                if acl.permission_type != ALLOW && matches!(kind, Groups::TYPE | role::CUSTOM) {
                    change.apply(&mut self.denying_groups, rule(Str::new()));
                }
                if acl.permission_type != ALLOW && kind == "User" {
                    let name = name.to_lowercase();
                    change.apply_by_name(&mut self.denying_users, &name, rule(Str::new()));
                }
                change.apply_by_name(&mut self.of_one, name, rule(Str::copy_from(kind)));
            }
            None => {}
        }
    }

    /// The ACLs for a client, whatever they allow or deny.
    pub(crate) fn of<'a>(&'a self, client: &Client<'_>) -> impl Iterator<Item = &'a Rule> {
        let own = std::iter::once(&client.user).chain(&client.others).flat_map(|&(kind, name)| {
            let named = self.of_one.get(name).into_iter().flatten();
            named.filter(move |rule| rule.kind == kind)
        });
        let possible = self.denying_groups.iter().take_while(|_| client.has_unknown_groups);
        let in_any_case = if client.ignores_case && !self.denying_users.is_empty() {
            self.denying_users.get(client.user.1.to_lowercase().as_str())
        } else {
            None
        };
        let possible = possible.chain(in_any_case.map(Vec::as_slice).unwrap_or_default());
        self.of_everybody.iter().chain(own).chain(possible).filter(|rule| match rule.host {
            Host::Any => true,
            _ if client.host == Asked::NO_HOST => rule.acl.permission_type == ALLOW,
            Host::Address(address) => address == client.host,
            Host::Range(range) => range.contains(client.host),
            Host::Nowhere => false,
        })
    }
}
