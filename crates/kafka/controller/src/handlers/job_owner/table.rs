//! The owner of an Iceberg table.
//!
//! **Invariant:** only a user who may read a topic can start its table, or choose the table's name.

use config::iceberg::{ENABLE, PLAINTEXT_ALLOW, TABLE};
use metadata::ResourceType;
use metadata::controller::Error;
use requests::Resource;
use security::Owner;
use system_topics::settings::TABLE_OWNER;

use super::{Change, Claim};

pub(super) fn stamp(claim: &Claim<'_>, topic: &str) -> Result<Vec<Change>, Error> {
    let is_set = |name: &str| claim.value(name).is_some();
    let stored = |name: &str| claim.image.configs.value(ResourceType::Topic, topic, name);
    let is_changed =
        |name: &str| is_set(name) && claim.value(name) != stored(name).map(|it| it.trim());
    if TABLE_OWNER.into_iter().any(is_changed) {
        // A restore or a mirror link copies the owner as it is, even a deleted one.
        return claim.require_choice_of_owner(TABLE_OWNER).map(|()| Vec::new());
    }
    let enables = claim.value(ENABLE).is_some_and(|it| !it.eq_ignore_ascii_case("false"));
    // A tool that writes back all settings of a topic does not mean to take over its table.
    let keeps_owner = TABLE_OWNER.into_iter().any(is_set) && !is_changed(ENABLE);
    if is_changed(Owner::SETTING) || ((enables || is_set(Owner::SETTING)) && !keeps_owner) {
        let mut changes = claim.changes.to_vec();
        changes.retain(|(name, _)| !TABLE_OWNER.contains(&name.as_str()));
        return Claim { changes: &changes, ..*claim }.owner(TABLE_OWNER, &[Resource::Topic(topic)]);
    }
    let is_named = |name: &str| claim.changes.iter().any(|(changed, _)| *changed == *name);
    // Without its name, a table that stays enabled is written to the default one.
    let resets_name = is_named(TABLE)
        && !is_set(TABLE)
        && stored(TABLE).is_some_and(|it| !it.trim().is_empty())
        && (enables || !is_named(ENABLE));
    if resets_name || is_changed(TABLE) || is_changed(PLAINTEXT_ALLOW) {
        claim.require_read(Resource::Topic(topic))?;
    }
    Ok(Vec::new())
}
