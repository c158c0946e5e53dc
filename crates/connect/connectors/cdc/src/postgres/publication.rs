//! A publication as the server has it: which tables, columns and operations it sends.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::catalog::{self, Catalog, CatalogColumn, CatalogTable};
use super::connection::Connection;
use super::error::PgError;

/// The operations that a publication can leave out, with their letters in `skipped.operations`.
pub(crate) const OPERATIONS: [(&str, char); 4] =
    [("insert", 'c'), ("update", 'u'), ("delete", 'd'), ("truncate", 't')];

/// Marks a publication that a connector has created for its tables. It is stored in the database.
pub(super) const OWN_COMMENT: &str = "Ottla adds and removes the tables of this publication";

/// The view `pg_publication_tables` would lock each table, and so wait for every migration.
/// `prexcept` came with PostgreSQL 19.
const MEMBERS: &str = "SELECT prrelid, pg_get_expr(prqual, prrelid), (SELECT json_agg(attname) \
    FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs)), \
    (to_json(r) ->> 'prexcept')::boolean FROM pg_publication_rel r WHERE prpubid = $1::oid";
/// Row filters, column lists and schemas came with PostgreSQL 15.
const MEMBERS_BEFORE_15: &str = "SELECT prrelid FROM pg_publication_rel WHERE prpubid = $1::oid";
const SCHEMAS: &str = "SELECT pnnspid FROM pg_publication_namespace WHERE pnpubid = $1::oid";

#[derive(Clone, Debug, Default)]
pub(crate) struct Publication {
    pub(crate) all_tables: bool,
    pub(crate) via_root: bool,
    /// For each of [`OPERATIONS`], whether it is left out.
    pub(crate) omits: [bool; 4],
    /// Whether stored generated columns are sent, as PostgreSQL 18 can.
    pub(crate) has_generated: bool,
    /// The tables that it lists, by OID.
    pub(crate) members: BTreeMap<u32, Member>,
    /// The schemas that it lists, by OID.
    pub(crate) schemas: BTreeSet<u32>,
    /// The tables of its `EXCEPT` clause, by OID.
    pub(crate) excepted: BTreeSet<u32>,
    /// Whether it has [`OWN_COMMENT`].
    pub(crate) is_own: bool,
    /// Whether it is only planned so far.
    pub(crate) is_new: bool,
    /// The logical replication slots of the database. Any of them may read it.
    pub(crate) slots: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Member {
    pub(crate) row_filter: Option<String>,
    pub(crate) columns: Option<Vec<String>>,
}

/// The columns of a table that its changes have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PublishedColumns {
    /// There are no changes, only a snapshot.
    All,
    NotGenerated,
    NotVirtual,
    Listed(Vec<String>),
}

impl PublishedColumns {
    pub(crate) fn has(&self, column: &CatalogColumn) -> bool {
        match self {
            PublishedColumns::All => true,
            PublishedColumns::NotGenerated => column.generated.is_none(),
            PublishedColumns::NotVirtual => column.generated != Some('v'),
            PublishedColumns::Listed(names) => names.contains(&column.name),
        }
    }
}

impl Publication {
    pub(crate) async fn read(
        connection: &mut Connection,
        name: &str,
    ) -> Result<Option<Self>, PgError> {
        // As JSON, because the columns depend on the version.
        let query = "SELECT p.oid, to_json(p), obj_description(p.oid, 'pg_publication'), \
                     (SELECT string_agg(slot_name, ',') FROM pg_replication_slots \
                     WHERE database = current_database()) \
                     FROM pg_publication p WHERE pubname = $1";
        let rows = connection.query(query, &[name]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let oid = catalog::text(row, 0).unwrap_or_default();
        let options: Json = serde_json::from_str(&catalog::text(row, 1).unwrap_or_default())
            .map_err(|_| PgError::malformed("catalog row"))?;
        let slots = catalog::text(row, 3).unwrap_or_default();
        let mut publication = Publication {
            all_tables: options["puballtables"] == true,
            via_root: options["pubviaroot"] == true,
            omits: OPERATIONS.map(|(name, _)| options[format!("pub{name}")] != true),
            has_generated: options["pubgencols"] == "s",
            is_own: catalog::text(row, 2).as_deref() == Some(OWN_COMMENT),
            slots: slots.split_terminator(',').map(str::to_owned).collect(),
            ..Publication::default()
        };
        let is_15 = connection.version >= 150_000;
        for row in
            connection.query(if is_15 { MEMBERS } else { MEMBERS_BEFORE_15 }, &[&oid]).await?
        {
            if catalog::is_true(&row, 3) {
                publication.excepted.insert(catalog::number(&row, 0)?);
                continue;
            }
            let columns = catalog::text(&row, 2).map(|names| serde_json::from_str(&names));
            let columns = columns.transpose().map_err(|_| PgError::malformed("catalog row"))?;
            let member = Member { row_filter: catalog::text(&row, 1), columns };
            publication.members.insert(catalog::number(&row, 0)?, member);
        }
        if is_15 {
            for row in connection.query(SCHEMAS, &[&oid]).await? {
                publication.schemas.insert(catalog::number(&row, 0)?);
            }
        }
        Ok(Some(publication))
    }

    /// Returns the table under whose name the changes of `table` are sent, if they are.
    pub(crate) fn sends_as<'a>(
        &self,
        catalog: &'a Catalog,
        table: &'a CatalogTable,
    ) -> Option<&'a CatalogTable> {
        let is_member = |table: &&CatalogTable| {
            self.all_tables
                || self.members.contains_key(&table.oid)
                || self.schemas.contains(&table.schema_oid)
        };
        let topmost = catalog.lineage(table).filter(is_member).last();
        let topmost = topmost.filter(|_| !table.is_unlogged && !self.excepts(catalog, table));
        topmost.map(|root| if self.via_root { root } else { table })
    }

    /// Whether the `EXCEPT` clause has the table, or its root.
    pub(crate) fn excepts(&self, catalog: &Catalog, table: &CatalogTable) -> bool {
        catalog.lineage(table).any(|it| self.excepted.contains(&it.oid))
    }

    /// The condition for the rows that are sent. The server ignores it if it sends the whole schema.
    pub(crate) fn row_filter(&self, table: &CatalogTable) -> Option<String> {
        let member = self.members.get(&table.oid);
        member.filter(|_| !self.schemas.contains(&table.schema_oid))?.row_filter.clone()
    }

    pub(crate) fn columns(&self, table: &CatalogTable) -> PublishedColumns {
        match self.members.get(&table.oid).and_then(|member| member.columns.clone()) {
            Some(names) => PublishedColumns::Listed(names),
            None if self.has_generated => PublishedColumns::NotVirtual,
            None => PublishedColumns::NotGenerated,
        }
    }
}
