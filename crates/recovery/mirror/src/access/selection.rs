//! Decides which items belong to a link. It does no I/O.
//!
//! A link for some topics takes the ACLs of those topics, and what else their principals need to use
//! them. An ACL with a wider pattern becomes one ACL for each topic or group of the link.

use std::collections::BTreeSet;

use client_core::ClusterSnapshot;
use sorting::CollectMap as _;
use wire::acl::{CLUSTER, GROUP, IDEMPOTENT_WRITE, LITERAL, TOPIC, TRANSACTIONAL_ID, USER};

use super::{Item, Items, Kind, Value};
use crate::link::Matcher;
use crate::state::LinkState;
use crate::{Error, LinkOptions};

pub(crate) struct Selection<'a> {
    options: &'a LinkOptions,
    state: &'a LinkState,
    topic_filter: Matcher,
    group_filter: Matcher,
    principal_filter: Matcher,
    /// The mirrors, and the source's topics that will get one.
    topics: BTreeSet<String>,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(
        options: &'a LinkOptions,
        state: &'a LinkState,
        source: &ClusterSnapshot,
    ) -> Result<Self, Error> {
        let (topic_filter, group_filter) = (options.topics.compile()?, options.groups.compile()?);
        let mut topics: BTreeSet<String> = state.topics.keys().cloned().collect();
        for name in source.topics.keys() {
            topics.extend(
                state.services.selects(options, &topic_filter, name)?.then(|| name.to_string()),
            );
        }
        let principal_filter = options.acl_principals.compile()?;
        Ok(Selection { options, state, topic_filter, group_filter, principal_filter, topics })
    }

    /// Returns what a mirror of a cluster with these items should have.
    pub(crate) fn apply(&self, all: &Items) -> Result<Items, Error> {
        let (principals, mut selected) = (self.principals(all)?, Items::new());
        for (item, value) in all {
            let principal = item.principal().unwrap_or_default();
            let has = |name: &str| principals.contains(name);
            // A DENY may be for a directory's group, whose members are not known here.
            let is_involved = self.options.is_whole()
                || has(&principal)
                || item.denies()
                || principal == "User:*";
            let is_named = self.principal_filter.includes(&principal)?;
            let is_excluded = !item.denies() && !self.principal_filter.accepts(&principal)?;
            let is_selected = match item {
                Item::Quota(..) => true,
                Item::Tenant(name) => {
                    let is_its =
                        |topic: &String| topic.split_once('.').is_some_and(|it| it.0 == name);
                    self.options.users
                        && (self.options.is_whole() || self.topics.iter().any(is_its))
                }
                Item::Group(id) => self.has_group(id, value)?,
                _ if is_excluded => false,
                Item::User(_) | Item::Disabled(_) => {
                    let is_of_tenant = item.tenant().is_some_and(|it| selected.contains_key(&it));
                    self.options.users && (is_involved || is_named || is_of_tenant)
                }
                Item::Acl(..) if self.is_fence(item) => false,
                Item::Acl(..) if is_named || !is_involved => is_named,
                Item::Acl(resource, rule) => {
                    let is_selected = self.has_acl(item, &principals)?;
                    for name in self
                        .names(resource.0)
                        .filter(|it| !is_selected && item.covers(resource.0, it))
                    {
                        let narrowed = Item::Acl((resource.0, name.clone(), LITERAL), rule.clone());
                        selected.insert(narrowed, Value::default());
                    }
                    is_selected
                }
            };
            selected.extend(is_selected.then(|| (item.clone(), value.clone())));
        }
        let is_left_out =
            |it: &&Item| it.denies() && !selected.contains_key(it) && !self.is_fence(it);
        let limits = all
            .keys()
            .filter(is_left_out)
            .flat_map(|denial| selected.keys().filter_map(|it| limit(denial, it)));
        let mut limits: Items = limits.map(|it| (it, Value::default())).collect_map();
        selected.append(&mut limits);
        Ok(selected)
    }

    fn is_fence(&self, item: &Item) -> bool {
        matches!(item, Item::Acl((_, name, _), _) if self.state.fences.contains_key(name) && *item == Item::fence(name))
    }

    /// Whether an ACL of an involved principal is copied as it is.
    fn has_acl(&self, item: &Item, principals: &BTreeSet<String>) -> Result<bool, Error> {
        let Item::Acl((kind, name, pattern_type), (_, _, operation, _)) = item else {
            return Ok(false);
        };
        let is_single = *pattern_type == LITERAL && name != "*";
        let is_of_user = item.principal().is_some_and(|it| principals.contains(&it));
        Ok(match *kind {
            TOPIC if is_single => self.topic_filter.accepts(name)?,
            GROUP if is_single => self.selects_group(name)?,
            _ if self.options.is_whole() => true,
            // Applications create groups and transactional IDs as they go.
            GROUP => is_of_user && self.options.groups.include.is_empty(),
            TRANSACTIONAL_ID => is_of_user || name != "*",
            CLUSTER => is_of_user && *operation == IDEMPOTENT_WRITE,
            USER => name.starts_with("Role:"),
            _ => false,
        })
    }

    fn selects_group(&self, id: &str) -> Result<bool, Error> {
        Ok(self.state.services.needs_group(id) || self.group_filter.accepts(id)?)
    }

    fn names(&self, resource_type: i8) -> impl Iterator<Item = &String> {
        let topics = (resource_type == TOPIC).then(|| self.topics.iter()).into_iter().flatten();
        topics
            .chain((resource_type == GROUP).then(|| self.state.groups.keys()).into_iter().flatten())
    }

    /// Those with access to a selected topic, also through a custom role.
    fn principals(&self, all: &Items) -> Result<BTreeSet<String>, Error> {
        let mut principals = BTreeSet::new();
        // Memberships sort after the ACLs of topics.
        for item in all.keys().filter(|it| !it.denies() && !self.options.is_whole()) {
            let has_access = match item {
                Item::Acl((TOPIC, name, LITERAL), _) if name != "*" => {
                    self.topics.contains(name) || self.topic_filter.accepts(name)?
                }
                Item::Acl((TOPIC, ..), _) => self.topics.iter().any(|it| item.covers(TOPIC, it)),
                Item::Acl((USER, role, _), _) => {
                    role.starts_with("Role:") && principals.contains(role)
                }
                _ => false,
            };
            principals.extend(item.principal().filter(|_| has_access));
        }
        Ok(principals)
    }

    /// A queue or a subscription is inactive only on mirror topics, so it waits until they exist.
    fn has_group(&self, id: &str, settings: &Value) -> Result<bool, Error> {
        let is_mirrored = |topic: &str| self.state.topics.contains_key(topic);
        let is_related = self.options.is_whole()
            || settings.topics().next().is_some()
            || self.state.groups.contains_key(id)
            || is_mirrored(id);
        Ok(self.options.services
            && is_related
            && settings.topics().all(is_mirrored)
            && self.selects_group(id)?)
    }

    /// Whether the item is only about topics or groups that have left the link.
    pub(crate) fn has_left(&self, item: &Item, value: &Value) -> bool {
        let has_left = |topic: &str| self.state.topics.get(topic).is_some_and(|it| it.has_left());
        match item {
            Item::Acl((TOPIC, name, LITERAL), _) => has_left(name),
            Item::Acl((GROUP, id, LITERAL), _) => self.state.group_has_left(id),
            Item::Group(id) => self.state.group_has_left(id) || value.topics().any(has_left),
            _ => false,
        }
    }

    /// The items that the users of topics that have left need. They stay when the source is cleaned up.
    pub(crate) fn needed_by_promoted(&self, mirror: &Items) -> BTreeSet<Item> {
        let left: Vec<&String> =
            self.state.topics.keys().filter(|it| !self.state.follows(it)).collect();
        let covers = |item: &Item| left.iter().any(|topic| item.covers(TOPIC, topic));
        let principals: BTreeSet<String> =
            mirror.keys().filter(|it| covers(it)).filter_map(Item::principal).collect();
        let is_needed = |item: &&Item| match item {
            Item::Acl((TOPIC, ..), _) => covers(item),
            Item::Tenant(name) => {
                left.iter().any(|it| it.split_once('.').is_some_and(|it| it.0 == name))
            }
            _ => item.principal().is_some_and(|it| principals.contains(&it)),
        };
        mirror.keys().filter(is_needed).cloned().collect()
    }

    /// Why an item of this kind is not selected.
    pub(crate) fn reason(&self, kind: Kind) -> &'static str {
        match kind {
            Kind::User | Kind::Tenant if !self.options.users => "the link has --users=false",
            Kind::Group if !self.options.services => "the link has --services=false",
            Kind::Acl | Kind::User => "beyond the link's topics and groups; see --acl-principals",
            _ => "beyond the link's topics and groups",
        }
    }
}

/// The part of a DENY without which an ALLOW would grant more than it does in the source.
fn limit(denial: &Item, allowance: &Item) -> Option<Item> {
    let user =
        |it: &Item| it.principal().filter(|it| it.starts_with("User:") && !it.ends_with('*'));
    if allowance.denies()
        || !denial.overlaps(allowance)
        || user(denial).zip(user(allowance)).is_some_and(|(one, other)| one != other)
    {
        return None;
    }
    match (denial, allowance) {
        (Item::Acl(_, rule), Item::Acl(resource @ (_, name, LITERAL), _)) if name != "*" => {
            Some(Item::Acl(resource.clone(), rule.clone()))
        }
        _ => Some(denial.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_is_not_copied_without_its_exceptions() {
        let acl = |name: &str, user: &str, permission| {
            (
                Item::Acl((TOPIC, name.into(), LITERAL), (user.into(), "*".into(), 3, permission)),
                Value::default(),
            )
        };
        let all = Items::from([
            acl("*", "User:ann", 3),
            acl("secret", "Group:staff", 2),
            acl("secret", "User:bob", 2),
        ]);
        let (mut options, state) = (LinkOptions::default(), LinkState::default());
        options.topics.exclude.push("secret".to_owned());
        let selected = Selection::new(&options, &state, &ClusterSnapshot::default())
            .unwrap()
            .apply(&all)
            .unwrap();
        assert!(selected.keys().eq(all.keys().take(2)));
    }
}
