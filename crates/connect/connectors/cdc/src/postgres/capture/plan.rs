//! Plans the statements that create or alter the publication.

use std::collections::BTreeSet;

use super::super::catalog::CatalogTable;
use super::super::config::{Config, PublicationMode};
use super::super::error::PgError;
use super::super::publication::{Member, OWN_COMMENT, Publication};
use super::super::quote;
use super::{Obstacle, Selection};

/// The statements that create or alter a publication, and their result.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) statements: Vec<String>,
    pub(crate) publication: Publication,
}

impl Plan {
    pub(super) fn unchanged(publication: &Publication) -> Self {
        Plan { statements: Vec::new(), publication: publication.clone() }
    }
}

impl Selection<'_> {
    /// Plans the publication as `publication.autocreate.mode` says. Other connectors may share it,
    /// so it loses tables only with `may_remove`.
    pub(crate) fn plan(
        &self,
        existing: Option<&Publication>,
        version: u32,
        may_remove: bool,
    ) -> Result<Plan, PgError> {
        let Config { publication: name, publication_mode: mode, .. } = self.config;
        let mut plan = match existing {
            Some(existing) => Plan::unchanged(existing),
            None if *mode == PublicationMode::Disabled && !self.is_snapshot_only() => {
                return Err(PgError::Value(format!(
                    "publication {name} does not exist, and publication.autocreate.mode is \
                     disabled; create it with CREATE PUBLICATION {} FOR TABLE …",
                    quote::name(name)
                )));
            }
            None => self.creation(version),
        };
        if self.maintains(&plan.publication) {
            if self.oids.is_empty() && !self.waits_for_tables() {
                let text = "no table matches table.include.list, so there is nothing to capture";
                return Err(PgError::Value(text.to_owned()));
            }
            // A source that has run may have lost a table, and goes on with the others.
            if !self.is_snapshot_only() && !plan.publication.slots.contains(&self.config.slot) {
                self.check_outboxes()?;
            }
            self.filter(&mut plan, may_remove);
        }
        if self.is_snapshot_only() {
            plan.statements.clear();
        }
        Ok(plan)
    }

    /// Whether a connector may start before its tables exist. Debezium's explicit `filtered` may not.
    /// Nor may an outbox, whose first rows could be deleted before it is published.
    fn waits_for_tables(&self) -> bool {
        let options = &self.config.options;
        options.is_copy
            || options.tables.include.is_none()
            || options.converge.is_enabled && !self.config.is_mode_given
    }

    /// The statement that takes out the tables whose updates and deletes the publication makes fail.
    pub(crate) fn withdrawal(&self, publication: &Publication) -> Option<String> {
        self.alteration("DROP", &self.harmed(publication)).filter(|_| !self.is_snapshot_only())
    }

    /// The tables of messages that have lost their key. They have to stay published, so only
    /// `REPLICA IDENTITY FULL` lets the application update them again.
    pub(crate) fn keyless_messages(&self, publication: &Publication) -> Vec<&CatalogTable> {
        // Whoever gives replica identities in the config has chosen them.
        if !publication.is_own || !self.maintains(publication) || !self.config.identities.is_empty()
        {
            return Vec::new();
        }
        let keyless = self.unidentified.iter().filter(|(_, cause)| **cause == Obstacle::NoKey);
        let mut tables = Vec::from_iter(keyless.filter_map(|(oid, _)| self.catalog.get(*oid)));
        tables.retain(|table| {
            let sent = publication.sends_as(self.catalog, table);
            !table.has_virtual_column
                && sent.is_some_and(|it| self.has(it) && self.stays_published(it))
        });
        tables
    }

    /// Fails for an outbox that the include list spells out, and that does not exist. Its first
    /// messages could be deleted before it is published.
    fn check_outboxes(&self) -> Result<(), PgError> {
        let options = &self.config.options;
        let list = options.tables.include.as_ref().filter(|_| self.config.has_outbox);
        let names = Vec::from_iter(self.tables().map(CatalogTable::name));
        let mut missing =
            list.iter().flat_map(|it| it.usage(&names)).filter(|(_, is_found)| !is_found);
        match missing.find(|(text, _)| !text.contains(['*', '+', '?', '[', '(', '|'])) {
            Some((table, _)) => Err(PgError::Value(format!(
                "the outbox table {table} does not exist, and messages that are deleted before the \
                 connector publishes a new table would be lost; create it first, or take it out of \
                 table.include.list"
            ))),
            None => Ok(()),
        }
    }

    fn harmed(&self, publication: &Publication) -> BTreeSet<u32> {
        let members = publication.members.keys().copied();
        let members = members.filter(|_| self.maintains(publication) && self.owns(publication));
        let lacking = members.filter(|oid| self.unidentified.contains_key(oid));
        // Only the connector that captures a table knows whether it can read it again.
        let is_alone = publication.slots.iter().all(|slot| *slot == self.config.slot);
        let may_leave = |table: &&CatalogTable| {
            if self.has(table) {
                !self.stays_published(table)
            } else {
                is_alone
                    || self.config.options.is_copy
                    || self.signal_table().is_some_and(|it| it.oid == table.oid)
            }
        };
        let tables = lacking.filter_map(|oid| self.catalog.get(oid));
        tables.filter(may_leave).map(|table| table.oid).collect()
    }

    fn creation(&self, version: u32) -> Plan {
        let mode = self.config.publication_mode;
        let publication = Publication {
            all_tables: mode == PublicationMode::AllTables,
            via_root: self.config.via_root && version >= 130_000,
            has_generated: version >= 180_000,
            is_own: mode == PublicationMode::Filtered,
            is_new: true,
            ..Publication::default()
        };
        let options = [
            publication.via_root.then_some("publish_via_partition_root = true"),
            publication.has_generated.then_some("publish_generated_columns = stored"),
        ];
        let options = options.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let name = quote::name(&self.config.publication);
        let mut statements = vec![format!(
            "CREATE PUBLICATION {name}{}{}",
            if publication.all_tables { " FOR ALL TABLES" } else { "" },
            if options.is_empty() { options } else { format!(" WITH ({options})") }
        )];
        if publication.is_own {
            let comment = quote::text(OWN_COMMENT);
            statements.push(format!("COMMENT ON PUBLICATION {name} IS {comment}"));
        }
        Plan { statements, publication }
    }

    /// Makes the publication list the selected tables. A partitioned table is listed itself, so
    /// that later partitions are published from their first row.
    pub(super) fn filter(&self, plan: &mut Plan, may_remove: bool) {
        let publication = &mut plan.publication;
        let selected = || self.tables().chain(self.signal_table());
        let mut removed = self.harmed(publication);
        // The publication of a copy is named as its slot is, and nobody else reads it.
        if may_remove || self.config.options.is_copy && self.config.publication == self.config.slot
        {
            let needed = selected().flat_map(|table| self.catalog.lineage(table));
            let needed: BTreeSet<u32> = needed.map(|table| table.oid).collect();
            removed.extend(publication.members.keys().filter(|oid| !needed.contains(oid)));
        }
        publication.members.retain(|oid, _| !removed.contains(oid));
        let is_added = |table: &&CatalogTable| {
            publication.sends_as(self.catalog, table).is_none()
                && !table.is_unlogged
                && !self.is_optional(table)
                && !self.has_failed_root(table, publication)
                && self.identity_obstacle(table, publication).is_none()
                && self.obstacle(table, publication).is_none()
        };
        let added: BTreeSet<u32> = selected().filter(is_added).map(|table| table.oid).collect();
        publication.members.extend(added.iter().map(|oid| (*oid, Member::default())));
        plan.statements.extend(self.alteration("ADD", &added));
        plan.statements.extend(self.alteration("DROP", &removed));
    }

    fn alteration(&self, verb: &str, oids: &BTreeSet<u32>) -> Option<String> {
        let tables = oids.iter().filter_map(|oid| self.catalog.get(*oid));
        // Without ONLY, tables that inherit would be published, too.
        let name = |it: &CatalogTable| format!("ONLY {}", quote::table(&it.schema, &it.table));
        let list = tables.map(name).collect::<Vec<_>>().join(", ");
        let publication = quote::name(&self.config.publication);
        (!list.is_empty()).then(|| format!("ALTER PUBLICATION {publication} {verb} TABLE {list}"))
    }
}
