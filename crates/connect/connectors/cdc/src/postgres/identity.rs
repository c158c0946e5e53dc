//! Plans the replica identities. With `FULL`, the server rejects every update and delete of a table
//! if any publication has a column list for it or, since PostgreSQL 18, omits a generated column.

use std::collections::BTreeSet;

use connector::SettingError;

use super::capture::Selection;
use super::catalog::{self, Catalog, CatalogTable, ReplicaIdentity};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::publication::{Publication, PublishedColumns};
use crate::check::some;
use crate::options::SnapshotMode;

const GENERATED: &str = "SELECT attrelid, attgenerated = 'v' FROM pg_attribute \
    WHERE attgenerated <> '' AND NOT attisdropped";
const CAUSE: &str = "a publication has a column list or omits a generated column";

pub(super) struct Identities<'a> {
    pub(super) changes: Vec<(&'a CatalogTable, &'a ReplicaIdentity)>,
    /// The OIDs of the tables that must not have `FULL`.
    pub(super) partly_published: BTreeSet<u32>,
    pub(super) warnings: Vec<String>,
}

impl<'a> Identities<'a> {
    /// `planned` is the connector's publication as it will be.
    pub(super) async fn plan(
        connection: &mut Connection,
        config: &'a Config,
        catalog: &'a Catalog,
        selection: &Selection<'_>,
        planned: &Publication,
    ) -> Result<Self, PgError> {
        let planned = (config.options.snapshot != SnapshotMode::InitialOnly).then_some(planned);
        let partly_published = partly_published(connection, config, catalog, planned).await?;
        let (mut changes, mut refused, mut broken) = (Vec::new(), Vec::new(), Vec::new());
        for (table, identity) in identity_changes(config, catalog, selection)? {
            if *identity == ReplicaIdentity::Full && partly_published.contains(&table.oid) {
                refused.push(table.name());
            } else {
                changes.push((table, identity));
            }
        }
        for table in partly_published.iter().filter_map(|oid| catalog.get(*oid)) {
            if table.identity == ReplicaIdentity::Full
                && changes.iter().all(|it| it.0.oid != table.oid)
                && planned.is_some_and(|it| it.sends_as(catalog, table).is_some())
            {
                broken.push(table.name());
            }
        }
        let mut warnings = Vec::new();
        if !refused.is_empty() {
            warnings.push(format!(
                "FULL is not set on {}: {CAUSE}, so your application's updates would fail; change \
                 replica.identity.autoset.values",
                some(&refused)
            ));
        }
        if !broken.is_empty() {
            warnings.push(format!(
                "UPDATE and DELETE fail in your application on {}: the replica identity is FULL, \
                 and {CAUSE}; use a primary key with REPLICA IDENTITY DEFAULT",
                some(&broken)
            ));
        }
        Ok(Self { changes, partly_published, warnings })
    }
}

async fn partly_published(
    connection: &mut Connection,
    config: &Config,
    catalog: &Catalog,
    planned: Option<&Publication>,
) -> Result<BTreeSet<u32>, PgError> {
    let (mut generated, mut computed_on_read) = (BTreeSet::<u32>::new(), BTreeSet::<u32>::new());
    if connection.version >= 180_000 {
        for row in connection.query(GENERATED, &[]).await? {
            let oid = catalog::number(&row, 0)?;
            generated.insert(oid);
            computed_on_read.extend(catalog::is_true(&row, 1).then_some(oid));
        }
    }
    let mut others: Vec<Publication> = Vec::new();
    for row in connection.query("SELECT pubname FROM pg_publication", &[]).await? {
        let name = catalog::text(&row, 0).unwrap_or_default();
        if planned.is_none() || name != config.publication {
            others.extend(Publication::read(connection, &name).await?);
        }
    }
    let mut found = BTreeSet::new();
    for publication in others.iter().chain(planned) {
        let [_, omits_updates, omits_deletes, _] = publication.omits;
        if omits_updates && omits_deletes {
            continue;
        }
        for table in catalog.tables().filter(|table| !table.is_partitioned) {
            let columns = publication.sends_as(catalog, table).map(|it| publication.columns(it));
            let is_partial = match columns {
                None | Some(PublishedColumns::All) => false,
                Some(PublishedColumns::NotGenerated) => generated.contains(&table.oid),
                Some(PublishedColumns::NotVirtual) => computed_on_read.contains(&table.oid),
                Some(PublishedColumns::Listed(_)) => true,
            };
            found.extend(is_partial.then_some(table.oid));
        }
    }
    Ok(found)
}

/// Lists what `replica.identity.autoset.values` changes. Partitions log their own changes, so they
/// follow the rule of their root.
pub(super) fn identity_changes<'a>(
    config: &'a Config,
    catalog: &'a Catalog,
    selection: &Selection<'_>,
) -> Result<Vec<(&'a CatalogTable, &'a ReplicaIdentity)>, SettingError> {
    let mut changes = Vec::new();
    for table in catalog.tables() {
        let mut wanted = None;
        for named in catalog.lineage(table).filter(|named| selection.has(named)) {
            for (names, identity) in &config.identities {
                // The index of a partition has another name than that of its root.
                let applies =
                    named.oid == table.oid || !matches!(identity, ReplicaIdentity::Index(_));
                if wanted.is_none() && applies && names.matches(&named.name())? {
                    wanted = Some(identity);
                }
            }
        }
        // Altering a table locks it exclusively, even if nothing changes.
        changes.extend(wanted.filter(|wanted| **wanted != table.identity).map(|to| (table, to)));
    }
    Ok(changes)
}
