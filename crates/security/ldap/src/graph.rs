//! Works out each user's groups. Names of users are compared without regard to case, as LDAP does.

use std::collections::{BTreeMap, BTreeSet};

/// Who is a direct member of what. The key of a group is its normalized DN.
#[derive(Debug, Default)]
pub struct Graph {
    pub(crate) groups: BTreeMap<String, Group>,
    users: BTreeMap<String, User>,
    /// The users were too many for the server, so only the members of groups were read.
    pub(crate) has_only_members: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Group {
    /// Empty for a group that the settings leave out, but through which users are in others.
    pub(crate) names: Vec<String>,
    pub(crate) member_of: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct User {
    pub(crate) member_of: Vec<String>,
    pub(crate) primary_group: Option<String>,
    /// The number of entries with this name, if users were read.
    pub(crate) entries: usize,
}

/// The groups of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserGroups {
    pub names: Vec<String>,
    /// Groups that grant nothing, because several entries have their name or the user's, or because
    /// they count only in the user's tenant.
    pub ambiguous: Vec<String>,
    /// The user could be in further groups: some are ambiguous, or the directory does not answer.
    pub is_unknown: bool,
}

/// The groups of all users.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Memberships {
    /// By the user's name in lower case.
    pub users: BTreeMap<String, UserGroups>,
    /// The other users that were read, in lower case.
    pub without_groups: BTreeSet<String>,
    /// Whether the users were read, and not only the members of groups.
    pub has_all_users: bool,
    /// The names of all groups.
    pub groups: BTreeSet<String>,
    /// The DNs of the groups that share a name, by that name in lower case.
    pub ambiguous: BTreeMap<String, BTreeSet<String>>,
}

impl Graph {
    pub(crate) fn user(&mut self, name: &str) -> &mut User {
        self.users.entry(name.to_lowercase()).or_default()
    }

    /// The names of the groups that list a user themselves, ambiguous or not.
    pub fn direct_groups(&self, user: &str) -> Vec<String> {
        let direct = self.users.get(user).into_iter().flat_map(|user| &user.member_of);
        self.names(direct).into_iter().collect()
    }

    fn names<'a>(&self, groups: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
        let groups = groups.into_iter().filter_map(|dn| self.groups.get(dn));
        groups.flat_map(|group| group.names.iter().cloned()).collect()
    }

    pub fn memberships(&self) -> Memberships {
        let mut shared: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        // An attribute of users may hold plain names, which are not entries.
        for (dn, group) in self.groups.iter().filter(|(key, _)| key.contains('=')) {
            for name in &group.names {
                shared.entry(name.to_lowercase()).or_default().insert(dn.clone());
            }
        }
        shared.retain(|_, entries| entries.len() > 1);
        let mut users = BTreeMap::new();
        for (name, user) in &self.users {
            let is_clear =
                |it: &String| user.entries < 2 && !shared.contains_key(&it.to_lowercase());
            let (names, ambiguous): (Vec<_>, Vec<_>) =
                self.names(self.reached_by(user)).into_iter().partition(is_clear);
            let is_unknown = !ambiguous.is_empty();
            if is_unknown || !names.is_empty() {
                users.insert(name.clone(), UserGroups { names, ambiguous, is_unknown });
            }
        }
        let without_groups =
            self.users.keys().filter(|it| !users.contains_key(*it)).cloned().collect();
        let has_all_users =
            !self.has_only_members && self.users.values().any(|user| user.entries > 0);
        let groups = self.names(self.groups.keys());
        Memberships { users, without_groups, has_all_users, groups, ambiguous: shared }
    }

    /// Visits each group once, so cycles end.
    fn reached_by<'a>(&'a self, user: &'a User) -> BTreeSet<&'a String> {
        let mut open: Vec<&String> = user.member_of.iter().chain(&user.primary_group).collect();
        let mut reached = BTreeSet::new();
        while let Some(dn) = open.pop() {
            if reached.insert(dn) {
                open.extend(self.groups.get(dn).into_iter().flat_map(|group| &group.member_of));
            }
        }
        reached
    }
}
