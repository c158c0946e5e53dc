//! Copies tenants, ACLs, quotas, users and group settings, and lists those that are not copied.
//!
//! What the link creates is recorded first. It changes and removes only that.

use std::collections::BTreeSet;

use client_core::{Cluster, ClusterSnapshot};
use sorting::SharedSort as _;
use wire::ErrorCode;

use super::Notes;
use crate::Error;
use crate::access::{self, Export, Item, Items, Kind, Selection};
use crate::error::During as _;
use crate::services::Services;
use crate::state::{Key, LinkState};
use crate::supervisor::Context;

struct Round<'a> {
    context: &'a Context,
    source: Items,
    wanted: Items,
    ours: Items,
    copied: BTreeSet<Item>,
    /// The DENY ACLs that this cluster does not support.
    lacking: Vec<Item>,
    notes: Notes,
}

pub(super) async fn copy(
    context: &Context,
    source: &Cluster,
    remote: &ClusterSnapshot,
    export: &Export,
) -> Result<Notes, Error> {
    let (options, state) = (&context.link.options, context.store.with(&context.name, Clone::clone));
    let both = access::read(options, (source, export), &context.local).await?;
    let selection = Selection::new(options, &state, remote)?;
    let (mut wanted, mut not_copied) = (selection.apply(&both.source)?, both.not_copied);
    if let Err(reason) = export {
        let ours =
            BTreeSet::from_iter(access::unexported(&context.local).await.into_iter().flatten());
        for item in access::unexported(source).await {
            match item {
                Ok(item) if ours.contains(&item) => {}
                Ok(item) => not_copied.push(format!("{item}: {reason}, so set that up here")),
                Err(unlisted) => not_copied.push(unlisted),
            }
        }
    }
    let fences: BTreeSet<Item> = state.fences.keys().map(|topic| Item::fence(topic)).collect();
    let is_missing = |it: &&Item| {
        !wanted.contains_key(it) && !both.mirror.contains_key(it) && !fences.contains(it)
    };
    let missing = both.source.keys().rev().filter(is_missing);
    let unselected: Vec<_> =
        missing.map(|it| format!("{it}: {}", selection.reason(it.kind()))).collect();
    let (mut copied, needed) =
        (Item::of_keys(&state.copied), selection.needed_by_promoted(&both.mirror));
    copied.retain(|item| {
        let is_off = !options.users && matches!(item.kind(), Kind::User | Kind::Tenant);
        let has_left = both.mirror.get(item).is_some_and(|it| selection.has_left(item, it));
        let stays =
            needed.contains(item) && (!wanted.contains_key(item) || item.kind() == Kind::Tenant);
        both.kinds.contains(&item.kind()) && !is_off && !has_left && !stays
    });
    let kept =
        needed.iter().filter(|it| !wanted.contains_key(it) && state.copied.contains(&it.key()));
    not_copied.extend(kept.map(|it| format!("the removal of {it}: a promoted topic may need it")));
    wanted.retain(|item, value| !selection.has_left(item, value));
    let notes = Notes { not_copied, ..Notes::default() };
    let mut round = Round {
        context,
        source: both.source,
        wanted,
        ours: both.mirror,
        copied,
        lacking: Vec::new(),
        notes,
    };
    round.record(&state, &both.kinds).await?;
    round.create().await?;
    round.remove().await?;
    round.notes.not_copied.extend(unselected);
    Ok(round.notes)
}

impl Round<'_> {
    async fn record(&mut self, state: &LinkState, kinds: &[Kind]) -> Result<(), Error> {
        let (name, shared, mut changes) =
            (&self.context.name, Item::of_keys(&state.shared), Vec::new());
        for (item, value) in &self.wanted {
            match self.ours.get(item) {
                _ if self.copied.contains(item) => {}
                None => {
                    changes.push(Key::Copied(&item.key()).put(name, &true));
                    self.copied.insert(item.clone());
                }
                Some(own) if own.user_id != value.user_id => self.notes.not_copied.push(format!(
                    "{item}: this cluster has its own, who does not own the jobs of the source's"
                )),
                Some(own) if own != value => {
                    self.notes.not_copied.push(format!("{item}: this cluster has its own"))
                }
                Some(_) if shared.contains(item) => {}
                Some(_) => changes.push(Key::Shared(&item.key()).put(name, &true)),
            }
        }
        let gone = shared.iter().filter(|it| {
            kinds.contains(&it.kind())
                && !self.source.contains_key(it)
                && !self.wanted.contains_key(it)
        });
        changes.extend(gone.map(|item| Key::Shared(&item.key()).remove(name)));
        let pushed =
            self.wanted.values().filter_map(|it| Some(it.pushed_topic()?.to_owned())).collect();
        let trimmed =
            self.source.values().flat_map(|it| it.trimmed_topics()).map(str::to_owned).collect();
        let dead_letters = self
            .source
            .values()
            .filter_map(|it| Some(it.dead_letter_topic()?.to_owned()))
            .collect();
        let services = Services { pushed, trimmed, dead_letters, ..state.services.clone() };
        if kinds.contains(&Kind::Group) && services != state.services {
            changes.push(Key::Services.put(name, &services));
        }
        self.context.store.write(changes).await
    }

    async fn create(&mut self) -> Result<(), Error> {
        let mut due: Vec<_> = self.wanted.iter().collect();
        due.retain(|(item, value)| {
            self.copied.contains(item) && self.ours.get(item) != Some(value)
        });
        // Without a DENY, the other ACLs would grant more than they do on the source.
        due.shared_sort_by_key(|(item, _)| (item.kind() != Kind::Tenant, !item.denies()));
        for (item, value) in due {
            let tenant = item.tenant().filter(|it| {
                self.source.contains_key(it)
                    && (item.kind() == Kind::User || self.context.link.options.users)
            });
            if tenant.is_some_and(|it| !self.is_the_sources(&it)) {
                self.notes.not_copied.push(format!("{item}: its tenant is not copied"));
                continue;
            }
            if !item.denies() && self.lacking.iter().any(|denial| denial.overlaps(item)) {
                self.notes.not_copied.push(format!("{item}: a DENY ACL could not be copied"));
                continue;
            }
            match access::write(&self.context.local, item, self.ours.get(item), Some(value)).await {
                Err(error) if !error.may_pass() => {
                    // A range that this cluster does not support yet; an invalid ACL denies nothing.
                    let is_unsupported = matches!(
                        error,
                        client_core::Error::Refused { code: ErrorCode::UnsupportedVersion, .. }
                    );
                    self.lacking.extend((item.denies() && is_unsupported).then(|| item.clone()));
                    self.notes.not_copied.push(format!("{item}: {error}"));
                }
                result => {
                    result.during(format!("copy {item}"))?;
                    self.ours.insert(item.clone(), value.clone());
                }
            }
        }
        Ok(())
    }

    /// Whether this cluster has the source's tenant, and not merely one of the same name.
    fn is_the_sources(&self, tenant: &Item) -> bool {
        let own = self.ours.get(tenant);
        own.is_some() && (self.copied.contains(tenant) || own == self.source.get(tenant))
    }

    async fn remove(&mut self) -> Result<(), Error> {
        let Context { name, local, store, .. } = self.context;
        let mut gone: Vec<&Item> =
            self.copied.iter().rev().filter(|it| !self.wanted.contains_key(it)).collect();
        // The DENY that could not be copied may have replaced this one.
        gone.retain(|item| {
            !item.denies() || !self.lacking.iter().any(|denial| denial.overlaps(item))
        });
        // A user whose last ACL is gone can still log in to the source.
        gone.retain(|item| {
            !matches!(item.kind(), Kind::User | Kind::Tenant) || !self.source.contains_key(item)
        });
        // The topics of a queue may not be mirrors yet, as at the start of a failback.
        let keeps_queues = self.context.link.options.services;
        let filter = self.context.link.options.groups.compile()?;
        let is_selected = |id: &str| keeps_queues && matches!(filter.accepts(id), Ok(true));
        gone.retain(|item| {
            !(matches!(item, Item::Group(id) if is_selected(id)) && self.source.contains_key(item))
        });
        gone.shared_sort_by_key(|item| (item.kind() == Kind::Tenant, item.denies()));
        for item in gone {
            if let Some(own) = self.ours.get(item) {
                match access::write(local, item, Some(own), None).await {
                    Err(error) if !error.may_pass() && item.kind() == Kind::Tenant => {
                        self.notes.not_copied.push(format!("the removal of {item}: {error}"));
                        continue;
                    }
                    result => result.during(format!("remove {item}"))?,
                }
            }
            store.write(vec![Key::Copied(&item.key()).remove(name)]).await?;
        }
        Ok(())
    }
}
