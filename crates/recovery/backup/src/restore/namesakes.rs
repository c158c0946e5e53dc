//! Stops a restore that would give the ACLs and jobs of a backup's user to somebody else.

use std::collections::BTreeSet;

use client_core::Admin;
use wire::{Str, Uuid};

use super::warnings::listed;
use super::{Plan, TargetState};
use crate::Error;
use crate::selection::matches_any;

impl Plan {
    /// Returns the cluster's users that have only the name of one in the backup. A super user and the
    /// user who restores gain nothing by that.
    pub(super) async fn find_namesakes(&self) -> Result<BTreeSet<String>, Error> {
        let admin = Admin::new(&self.cluster);
        let mut users = if self.is_whole { admin.user_ids().await? } else { Vec::new() };
        users.retain(|(name, id)| {
            self.is_namesake(name, *id) && !matches_any(&self.options.same_users, name)
        });
        if users.is_empty() {
            return Ok(BTreeSet::new());
        }
        let own = admin.whoami().await?.map(|it| it.name);
        let users = Vec::from_iter(users.into_iter().map(|(name, _)| (name, Str::new())));
        let described = admin.describe_principals(&users).await?.into_iter().flatten();
        let others = described.filter(|it| !it.is_super_user && Some(&it.name) != own.as_ref());
        Ok(others.map(|it| it.name.to_string()).collect())
    }

    fn is_namesake(&self, name: &Str, id: Uuid) -> bool {
        let contents = &self.sources[0].contents;
        if let Some(old) = contents.user_ids.get(name.as_str()) {
            return *old != id.to_string();
        }
        // An older backup has no IDs, and neither has a user from a directory or certificate.
        contents.acls.iter().any(|it| it.principal.strip_prefix("User:") == Some(name.as_str()))
            || self.credentials().credentials.iter().any(|it| it.user == *name)
    }

    pub(super) fn check_namesakes(&self) -> Result<(), Error> {
        // An earlier run has passed this check, and then created the backup's users.
        let is_resumed = (self.topics.iter())
            .any(|it| matches!(it.state, TargetState::Begun | TargetState::Restored));
        if self.namesakes.is_empty() || is_resumed {
            return Ok(());
        }
        Err(Error::Rejected(format!(
            "these users of this cluster would get the ACLs and jobs of the backup's users of the \
             same names: {}. Delete them first or, if they are the same people, name them with \
             --same-user",
            listed(&self.namesakes)
        )))
    }
}
