//! What a database copy needs outside a task: the tables that it could capture, and the cleanup.

use std::collections::BTreeMap;

use connector::verify::{SurveyedColumn, SurveyedTable};
use connector::{FoundTable, Refused, Settings};
use env::Env;

use super::capture::{CapturedTable, Selection};
use super::catalog::{self, Catalog, CatalogTable, ReplicaIdentity, Types};
use super::config::{Config, PublicationMode};
use super::connection::Connection;
use super::error::PgError;
use super::identity::Identities;
use super::publication::Publication;
use super::relation::Describer;
use super::{keyless, quote, setup, slot};

/// Of each table: whether the user may read it, whether it owns it, and its unique indexes.
const PRIVILEGES: &str = "SELECT c.oid, has_any_column_privilege(c.oid, 'SELECT') AND \
    has_schema_privilege(c.relnamespace, 'USAGE'), pg_has_role(c.relowner, 'USAGE'), \
    (SELECT count(*) FROM pg_index WHERE indrelid = c.oid AND indisunique AND indisvalid) \
    FROM pg_class c WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition";

/// The ID is the subject of a [`connector::rule::Note::ColumnNumber`].
const COLUMNS: &str = "SELECT nspname || '.' || relname, attname, c.oid::text || ' ' || attnum::text \
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid \
    WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence <> 't' AND attnum > 0 \
    AND NOT attisdropped AND nspname NOT IN ('pg_catalog', 'information_schema')";

const PARTIAL: &str = "its replica identity is FULL, but a publication leaves out one of its columns, \
    so PostgreSQL would reject its updates";

/// The copy knows these two by their words, and leaves such a table out without an error.
const WITHHELD: &str = "the publication does not include it";
const OF_EXTENSION: &str = "it belongs to an extension";
const NOT_OWNED: &str = "the user does not own it; have an administrator create a publication, and \
    name that with --publication";
/// The tables and patterns of a copy's rule.
const RULE_TABLES: &str = "ottla.copy.tables";

struct Access {
    may_read: bool,
    is_owner: bool,
    unique_indexes: u32,
}

/// What decides whether a table can be copied, apart from its columns.
struct Survey<'a> {
    config: &'a Config,
    catalog: Catalog,
    publication: Option<Publication>,
    access: BTreeMap<u32, Access>,
}

impl<'a> Survey<'a> {
    async fn read(connection: &mut Connection, config: &'a Config) -> Result<Self, PgError> {
        let catalog = Catalog::read(connection).await?;
        let publication = Publication::read(connection, &config.publication).await?;
        let mut access = BTreeMap::new();
        for row in connection.query(PRIVILEGES, &[]).await? {
            let found = Access {
                may_read: catalog::is_true(&row, 1),
                is_owner: catalog::is_true(&row, 2),
                unique_indexes: catalog::number(&row, 3)?,
            };
            access.insert(catalog::number(&row, 0)?, found);
        }
        Ok(Survey { config, catalog, publication, access })
    }

    fn is_published(&self, table: &CatalogTable) -> bool {
        self.publication.as_ref().is_some_and(|it| it.sends_as(&self.catalog, table).is_some())
    }

    /// Whether an administrator's publication leaves a table out.
    fn is_withheld(&self, table: &CatalogTable) -> bool {
        self.config.publication_mode == PublicationMode::Disabled && !self.is_published(table)
    }

    fn obstacle(&self, selection: &Selection<'_>, table: &CatalogTable) -> Option<String> {
        let Some(access) = self.access.get(&table.oid) else {
            return Some("it was just dropped".to_owned());
        };
        let planned = Publication { via_root: true, ..Publication::default() };
        let publication = self.publication.as_ref().unwrap_or(&planned);
        let reason = match selection.obstacle(table, publication) {
            _ if self.is_withheld(table) => WITHHELD,
            _ if table.is_unlogged => "it is unlogged",
            Some(obstacle) => return Some(obstacle.to_string()),
            None if table.is_partitioned && !publication.via_root => {
                "it is partitioned, so the publication needs publish_via_partition_root = true"
            }
            None if !access.may_read => "the user lacks the SELECT privilege",
            None => return None,
        };
        Some(reason.to_owned())
    }

    /// Whether the user would have to publish a table that it does not own.
    fn is_foreign(&self, table: &CatalogTable) -> bool {
        !self.is_published(table) && self.access.get(&table.oid).is_some_and(|it| !it.is_owner)
    }

    /// Whether the server lets the user publish a table, as Supabase does for those of any owner.
    async fn may_publish(
        &self,
        connection: &mut Connection,
        table: &CatalogTable,
    ) -> Result<bool, PgError> {
        let name = quote::name(&self.config.publication);
        let table = quote::table(&table.schema, &table.table);
        let statement = match self.publication {
            Some(_) => format!("ALTER PUBLICATION {name} ADD TABLE ONLY {table}"),
            None => format!("CREATE PUBLICATION {name} FOR TABLE ONLY {table}"),
        };
        Ok(setup::trial(connection, &statement).await?.is_none())
    }
}

pub(super) async fn survey(
    connection: &mut Connection,
    config: &Config,
) -> Result<Vec<SurveyedTable>, PgError> {
    let survey = Survey::read(connection, config).await?;
    let selection = Selection::new(config, &survey.catalog)?;
    let surveyed = |table: &CatalogTable| {
        let indexes = survey.access.get(&table.oid).map(|it| it.unique_indexes);
        let obstacle = survey.obstacle(&selection, table);
        let is_published = survey.is_published(table);
        let state = (obstacle, is_published, survey.is_foreign(table), &table.identity, indexes);
        SurveyedTable {
            name: table.name(),
            id: Some(table.oid.to_string()),
            is_withheld: survey.is_withheld(table) || table.is_of_extension,
            version: format!("{state:?}"),
        }
    };
    Ok(survey.catalog.tables().filter(|it| it.parent.is_none()).map(surveyed).collect())
}

pub(super) async fn columns(connection: &mut Connection) -> Result<Vec<SurveyedColumn>, PgError> {
    let mut columns = Vec::new();
    for row in connection.query(COLUMNS, &[]).await? {
        let text = |at| catalog::text(&row, at).unwrap_or_default();
        columns.push(SurveyedColumn { table: text(0), name: text(1), id: text(2) });
    }
    Ok(columns)
}

pub(super) async fn find(env: &Env, settings: &Settings) -> Result<Vec<FoundTable>, PgError> {
    let config = &Config::read(env, settings)?;
    let connection = &mut Connection::open(env, &config.address, false).await?;
    connection.response_timeout = Some(crate::check::TEST_TIMEOUT);
    let survey = Survey::read(connection, config).await?;
    let selection = Selection::new(config, &survey.catalog)?;
    let tables: Vec<&CatalogTable> = selection.tables().filter(|it| it.parent.is_none()).collect();
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let planned = selection.plan(survey.publication.as_ref(), connection.version, false)?;
    let planned = planned.publication;
    let identities =
        Box::pin(Identities::plan(connection, config, &survey.catalog, &selection, &planned))
            .await?;
    catalog::prefetch(connection, &Vec::from_iter(tables.iter().map(|it| it.oid))).await?;
    let named = Vec::from_iter(settings.given(RULE_TABLES).unwrap_or_default().split(','));
    let obstacle = |table: &CatalogTable| {
        let is_copied =
            survey.is_published(table) && config.publication_mode != PublicationMode::Disabled;
        if table.is_of_extension && !is_copied && !named.contains(&table.name().as_str()) {
            return Some(OF_EXTENSION.to_owned());
        }
        survey.obstacle(&selection, table)
    };
    // One table tells for all that the user does not own.
    let may_publish_foreign =
        match tables.iter().find(|it| survey.is_foreign(it) && obstacle(it).is_none()) {
            Some(table) => survey.may_publish(connection, table).await?,
            None => true,
        };
    let mut found = Vec::new();
    let mut describer = Describer { connection, types: &mut Types::default(), config };
    for table in tables {
        let is_partial = table.identity == ReplicaIdentity::Full
            && identities.partly_published.contains(&table.oid);
        let captured = CapturedTable {
            table: table.clone(),
            columns: planned.columns(table),
            row_filter: planned.row_filter(table),
        };
        let example = match obstacle(table) {
            Some(reason) => Err(Refused(reason)),
            None if survey.is_foreign(table) && !may_publish_foreign => {
                Err(Refused(NOT_OWNED.to_owned()))
            }
            None if is_partial => Err(Refused(PARTIAL.to_owned())),
            None => match describe(&mut describer, &captured).await {
                Ok(()) => config.options.declared.take_example(),
                Err(error) if error.passes() => return Err(error),
                Err(error) => Err(Refused(error.to_string())),
            },
        };
        let [container, name] = table.path();
        found.push(FoundTable { container, name, example });
    }
    Ok(found)
}

async fn describe(describer: &mut Describer<'_>, captured: &CapturedTable) -> Result<(), PgError> {
    let described = async {
        let mapped = describer.current(captured).await?;
        keyless::probe(describer.connection, captured, &mapped).await
    };
    let result = described.await;
    if result.is_err() {
        // The next table must not get this one's example.
        describer.config.options.declared.take();
    }
    result
}

/// An administrator's publication stays.
pub(super) async fn release(env: &Env, settings: &Settings) -> Result<(), PgError> {
    let config = Config::read(env, settings)?;
    let mut connection = Connection::open(env, &config.address, false).await?;
    slot::remove(&mut connection, &config).await?;
    if config.publication_mode == PublicationMode::Disabled {
        return Ok(());
    }
    let statement = format!("DROP PUBLICATION IF EXISTS {}", quote::name(&config.publication));
    connection.simple(&statement).await?;
    Ok(())
}
