//! Plans to write back the old values of settings, offsets, ACLs, quotas and the objects of services.

use change_history::{Change, Entry, HIDDEN, Target};
use system_topics::settings::MIRROR_LINK;

use crate::Plan;
use crate::accident::{Accident, identity};
use crate::current::{Current, is_same, setting_of};
use crate::records::starts_compaction;
use crate::retention::{is_shorter, shortens};
use crate::step::Step;

/// Why no step takes this change back.
fn obstacle(change: &Change, current: &Current) -> Option<&'static str> {
    let Change { target, old, is_masked, .. } = change;
    let key = setting_of(target).map(|it| it.2).unwrap_or_default();
    let is_state = config::tenant::split(key).is_some_and(|it| it.1 == config::tenant::STATE);
    let has_no_tenant = |it: &Option<String>| it.as_deref().is_none_or(|it| it == "deleted");
    if target.topic().is_some_and(|it| !current.has(it)) {
        Some("its topic has been deleted")
    } else if key == MIRROR_LINK {
        Some("use `ottla mirror`")
    } else if is_state && (has_no_tenant(old) || has_no_tenant(&change.new)) {
        Some("only `ottla tenant` creates and deletes tenants")
    } else if *is_masked && !key.is_empty() && old.as_ref().is_some_and(|it| it.contains(HIDDEN)) {
        Some("the old value is a secret, which the history does not keep")
    } else {
        None
    }
}

impl Plan {
    pub(crate) fn add_values(&mut self, accident: &Accident<'_>, current: &Current) {
        for change in &accident.values {
            let target = &change.target;
            match obstacle(change, current) {
                Some(reason) => self.conflicts.push(format!("{target} cannot be undone: {reason}")),
                None => {
                    self.add_value(change, accident.latest.get(&identity(target)).copied(), current)
                }
            }
        }
    }

    /// `latest` is the last later change of the same value.
    fn add_value(&mut self, change: &Change, latest: Option<(&Entry, &Change)>, current: &Current) {
        let Change { target, old, new, is_masked, .. } = change;
        let known = current.value(target).filter(|_| !is_masked);
        let now = known.unwrap_or_else(|| latest.map_or(new, |it| &it.1.new).clone());
        if is_same(now.as_deref(), old.as_deref()) && (!is_masked || old.is_none()) {
            return;
        }
        if old.is_none() && matches!(target, Target::Offset { is_share: true, .. }) {
            self.notes.push(format!("{target} stays, because there was none before"));
            return;
        }
        let shown_now = now.as_deref().unwrap_or("none");
        let is_corrected = shortens(change, current)
            && is_shorter(target, new.as_deref(), now.as_deref(), current);
        if is_corrected && !self.force {
            self.notes
                .push(format!("{target} has since been corrected to {shown_now}, and stays so"));
            return;
        }
        if is_shorter(target, old.as_deref(), now.as_deref(), current) {
            let [from, to] = [&now, old].map(|it| it.as_deref().unwrap_or("the default"));
            // It may be the correction of a typo from before the period. But a compaction ends all
            // the same, since the trash does not keep what that removes.
            if self.is_period && !starts_compaction(change) {
                self.notes.push(format!(
                    "{target} stays at {from}, because {to} would shorten the retention; to go back, undo its change by ID"
                ));
                return;
            }
            self.warnings.push(format!(
                "this shortens the retention, and may remove records: {target} goes from {from} to {to}"
            ));
        }
        let Some((description, step)) = Step::inverse(change) else {
            self.conflicts
                .push(format!("{target} cannot be undone: no request restores the old value"));
            return;
        };
        let is_replaced =
            latest.is_some() && (*is_masked || (target.is_of_service() && new.is_none()));
        if is_replaced || !is_same(now.as_deref(), new.as_deref()) {
            let by = latest.map(|it| format!(" (change {} by {})", it.0.id, it.0.author.user));
            self.conflicts.push(format!(
                "{target} has since changed to {shown_now}{}",
                by.unwrap_or_default()
            ));
        }
        self.add(description, step);
    }
}
