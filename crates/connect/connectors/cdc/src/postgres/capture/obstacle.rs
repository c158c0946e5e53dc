//! Why a table cannot be captured whole, or not without harm to the application.

use std::collections::BTreeMap;

use super::super::catalog::{Catalog, CatalogTable, ReplicaIdentity};

/// Each text follows the table's name, and ends with the way out if there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error(
        "row-level security hides rows of it from the user; give the user BYPASSRLS, or a policy \
         with USING (true)"
    )]
    RowSecurity,
    #[error(
        "other tables inherit from it, as the chunks of a hypertable do, and PostgreSQL does not \
         publish their rows under its name"
    )]
    Inheritance,
    #[error(
        "it has no primary key, or a deferrable one, so PostgreSQL rejects its updates and \
         deletes while it is published; add one, or set REPLICA IDENTITY FULL"
    )]
    NoKey,
    #[error(
        "its replica identity is NOTHING, so PostgreSQL rejects its updates and deletes while it \
         is published; set REPLICA IDENTITY DEFAULT with a primary key, or FULL"
    )]
    NoIdentity,
    #[error(
        "its replica identity is FULL and it has a virtual generated column, so PostgreSQL \
         rejects its updates while it is published; use a primary key with REPLICA IDENTITY DEFAULT"
    )]
    VirtualColumn,
    #[error(
        "it or one of its partitions has no primary key as its replica identity, so PostgreSQL \
         rejects updates and deletes while it is published; add one"
    )]
    PartitionKey,
}

impl Obstacle {
    /// Finds the tables whose updates and deletes PostgreSQL rejects once they are published, and
    /// their roots. `planned` has the replica identities that are set before that.
    pub(super) fn of_identities(
        catalog: &Catalog,
        planned: &BTreeMap<u32, &ReplicaIdentity>,
    ) -> BTreeMap<u32, Obstacle> {
        let mut found = BTreeMap::new();
        for table in catalog.tables() {
            let identity = match planned.get(&table.oid) {
                // It is never set on such a table.
                Some(ReplicaIdentity::Full) if table.has_virtual_column => &table.identity,
                Some(identity) => *identity,
                None => &table.identity,
            };
            let Some(obstacle) = Self::of_identity(table, identity) else { continue };
            found.insert(table.oid, obstacle);
            found.extend(catalog.lineage(table).skip(1).map(|it| (it.oid, Self::PartitionKey)));
        }
        found
    }

    fn of_identity(table: &CatalogTable, identity: &ReplicaIdentity) -> Option<Obstacle> {
        match identity {
            ReplicaIdentity::Index(_) => None,
            // A new partition inherits a primary key, but no replica identity.
            _ if table.is_partitioned => (!table.has_primary_key).then_some(Self::PartitionKey),
            ReplicaIdentity::Default => (!table.has_primary_key).then_some(Self::NoKey),
            ReplicaIdentity::Nothing => Some(Self::NoIdentity),
            ReplicaIdentity::Full => table.has_virtual_column.then_some(Self::VirtualColumn),
        }
    }
}
