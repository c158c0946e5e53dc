//! What a plan tells the user about the backups and the topics.

use std::collections::BTreeSet;

use client_core::{Admin, DeletedTopic};
use system_topics::{jobs, settings};

use super::{Plan, TopicPlan};
use crate::cluster_settings::OMITTED_SETTING;
use crate::gate;
use crate::manifest::{Configs, Quota, format_time};

pub(super) fn listed(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(String::as_str)).join(", ")
}

/// The items that only one of two lists has.
fn differing<'a, T: PartialEq>(a: &'a [T], b: &'a [T]) -> impl Iterator<Item = &'a T> {
    let common = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let (a, b) = (&a[common..], &b[common..]);
    a.iter().filter(|it| !b.contains(it)).chain(b.iter().filter(|it| !a.contains(it)))
}

impl Plan {
    pub(super) fn warn(&mut self, brokers: usize) {
        let mut warnings = self.about_backups(brokers);
        let changed = self.changed_between_backups();
        if !changed.is_empty() {
            warnings.push(format!(
                "these changed between the backups, and are restored as in the earlier one: {}",
                listed(&changed)
            ));
        }
        for topic in &self.topics {
            let (name, copy) = (&topic.name, self.copy_at(topic.origins[0]));
            // A whole restore has one warning for all topics.
            if !self.is_whole
                && brokers < copy.replication_factor
                && self.options.replication_factor.is_none()
            {
                warnings.push(format!(
                    "the number of brokers lowers the replication factor of {name} from {} to {brokers}",
                    copy.replication_factor
                ));
            }
        }
        self.warnings.append(&mut warnings);
    }

    /// Warns of what the cluster has: running consumers, and the deleted topics.
    pub(super) async fn warn_of_cluster(&mut self) {
        let admin = Admin::new(&self.cluster);
        let active = self.groups_with_members(|_, _| true);
        if !active.is_empty() {
            self.warnings.push(format!(
                "these groups have active members, and continue from the backup's offsets: {}",
                listed(&active)
            ));
        }
        // The restore does not depend on this advice.
        let trash = admin.list_trash().await.unwrap_or_default();
        let trashed = self.trashed(&trash.topics);
        if !trashed.is_empty() {
            self.warnings.push(format!(
                "these topics are in the trash, from which `ottla trash restore TOPIC` also brings back \
                 the records and offsets since the backup: {}",
                listed(&trashed)
            ));
        }
    }

    fn trashed(&self, trash: &[DeletedTopic]) -> BTreeSet<String> {
        let complete = trash.iter().filter(|it| it.missing_partitions.is_empty());
        let ids: BTreeSet<String> = complete.map(|it| it.id.to_string()).collect();
        let topics = self.topics.iter().filter(|it| ids.contains(&self.copy_at(it.origins[0]).id));
        topics.map(|it| it.source.clone()).collect()
    }

    fn about_backups(&self, brokers: usize) -> Vec<String> {
        let (backup, options) = (&self.backup, &self.options);
        let is_wanted = |name: &String| {
            !options.excluded.contains(name)
                && (self.is_whole || options.topics.iter().any(|it| it.0 == *name))
        };
        let failed = self.latest().contents.failed.iter().filter(|it| is_wanted(&it.name));
        let mut warnings: Vec<String> = failed.map(ToString::to_string).collect();
        if self.at_ms.is_some_and(|at_ms| at_ms > backup.time_ms) {
            warnings.push(format!("the backup ends earlier, at {}", format_time(backup.time_ms)));
        }
        if !self.is_whole {
            return warnings;
        }
        let mut omitted: BTreeSet<_> =
            self.sources.iter().flat_map(|it| &it.contents.omitted).collect();
        // Older releases listed it.
        omitted.retain(|it| !it.strip_prefix(OMITTED_SETTING).is_some_and(settings::is_owned));
        warnings.extend(omitted.iter().map(|what| format!("the backup lacks {what}")));
        let has_table = |it: &TopicPlan| gate::is_on(&it.settings, jobs::ICEBERG_TABLE.enabled_by);
        if self.at_ms.is_some() && self.topics.iter().any(has_table) {
            let text = "Iceberg tables keep their later rows until a recovery is activated or, \
                in a copy, you run `ottla table resume --all --take-over --roll-back`";
            warnings.push(text.to_owned());
        }
        if self.cut_ms().is_some() && self.earlier.is_none() {
            warnings.push(format!(
                "no backup is older than that time, so the list of topics, settings, users and ACLs \
                 are those of {}",
                format_time(backup.time_ms)
            ));
        }
        if brokers < backup.brokers && options.replication_factor.is_none() {
            warnings.push(format!(
                "the cluster had {} brokers and now has {brokers}, which limits the replication factor",
                backup.brokers
            ));
        }
        warnings
    }

    /// The backups do not say whether these changed before or after the time.
    fn changed_between_backups(&self) -> BTreeSet<String> {
        let has_changed = |it: &&TopicPlan| matches!(it.origins[..], [a, b] if self.copy_at(a).configs != self.copy_at(b).configs);
        let topics = self.topics.iter().filter(has_changed);
        let mut changed: BTreeSet<_> =
            topics.map(|it| format!("the settings of topic {}", it.source)).collect();
        let ([earlier, later], true) = (&self.sources[..], self.is_whole) else { return changed };
        let (a, b) = (&earlier.contents, &later.contents);
        changed
            .extend(differing(&a.acls, &b.acls).map(|it| format!("the ACLs of {}", it.principal)));
        changed.extend(differing(&a.quotas, &b.quotas).map(|Quota { entity, .. }| {
            let names = entity.iter().map(|(_, name)| name.as_deref().unwrap_or("<default>"));
            format!("the quotas of {}", Vec::from_iter(names).join("/"))
        }));
        changed.extend(differing(&a.configs, &b.configs).map(|Configs { name, .. }| {
            format!("the settings of {}", if name.is_empty() { "brokers or tenants" } else { name })
        }));
        if later.key.is_some() {
            let users = differing(&earlier.credentials.credentials, &later.credentials.credentials);
            changed.extend(users.map(|it| format!("user {}", it.user)));
        }
        changed
    }
}
