//! Decides from the settings, the catalog and the publication which tables are captured, how the
//! publication has to change, and which changes it would leave out.

mod obstacle;
mod plan;

use std::collections::{BTreeMap, BTreeSet};

use connector::SettingError;

pub(crate) use self::obstacle::Obstacle;
pub(crate) use self::plan::Plan;
use super::catalog::{Catalog, CatalogTable};
use super::config::{Config, PublicationMode};
use super::error::PgError;
use super::identity::identity_changes;
use super::publication::{OPERATIONS, Publication, PublishedColumns};
use super::quote;
use crate::check::joined;
use crate::converge::reads_again;
use crate::options::SnapshotMode;

/// The tables that the settings select, by OID.
#[derive(Debug)]
pub(crate) struct Selection<'a> {
    config: &'a Config,
    catalog: &'a Catalog,
    oids: BTreeSet<u32>,
    /// The tables that must not be published, because PostgreSQL would reject their updates.
    unidentified: BTreeMap<u32, Obstacle>,
    /// Whether a table still lacks the identity that `replica.identity.autoset.values` gives it.
    needs_identity: bool,
}

/// A table under whose name records are written.
#[derive(Clone, Debug)]
pub(crate) struct CapturedTable {
    pub(crate) table: CatalogTable,
    pub(crate) columns: PublishedColumns,
    /// The publication's condition for its rows. No change would follow for any other row.
    pub(crate) row_filter: Option<String>,
}

impl CapturedTable {
    /// The condition for the rows that a snapshot reads.
    pub(crate) fn condition(&self) -> String {
        format!("({})", self.row_filter.as_deref().unwrap_or("true"))
    }
}

/// What a connector gets from a publication.
#[derive(Debug, Default)]
pub(crate) struct Capture {
    /// In the order of the snapshot.
    pub(crate) tables: Vec<CapturedTable>,
    pub(crate) gaps: Vec<Gap>,
    /// Whether a filtered publication lacks a table, or has one that it must not have.
    pub(crate) needs_publishing: bool,
    /// The tables that connectors have added to their publication, each some time after its creation.
    /// `None` if the publication is somebody else's, or this connector does not maintain it.
    pub(crate) added: Option<BTreeSet<u32>>,
}

/// Rows or changes that the settings select, and that the connector would not get.
#[derive(Debug, Default)]
pub(crate) struct Gap {
    pub(crate) message: String,
    /// Whether the task must not run without them.
    pub(crate) is_fatal: bool,
    /// The OID of the table, if the publication lacks it or has to.
    pub(crate) unpublished: Option<u32>,
    /// The schema and name of that table, unless the publication's owner has left it out.
    pub(crate) failed: Option<[String; 2]>,
    pub(crate) obstacle: Option<Obstacle>,
}

impl Capture {
    /// Fails with the gaps that the task must not run with.
    pub(crate) fn check(&self) -> Result<(), PgError> {
        self.reject(|gap| gap.is_fatal)
    }

    /// Fails with the messages of some gaps, if there are any.
    pub(crate) fn reject(&self, is_rejected: impl Fn(&Gap) -> bool) -> Result<(), PgError> {
        let gaps = self.gaps.iter().filter(|gap| is_rejected(gap));
        let messages = Vec::from_iter(gaps.map(|gap| gap.message.clone()));
        if messages.is_empty() { Ok(()) } else { Err(PgError::Value(joined(messages))) }
    }

    pub(crate) fn table(&self, oid: u32) -> Option<&CapturedTable> {
        self.tables.iter().find(|captured| captured.table.oid == oid)
    }

    pub(crate) fn lacks(&self, oid: u32) -> bool {
        self.gap_of(oid).is_some()
    }

    /// Returns why the publication lacks a table, if it does.
    pub(crate) fn gap_of(&self, oid: u32) -> Option<&Gap> {
        self.gaps.iter().find(|gap| gap.unpublished == Some(oid))
    }
}

impl<'a> Selection<'a> {
    pub(crate) fn new(config: &'a Config, catalog: &'a Catalog) -> Result<Self, SettingError> {
        let mut oids = BTreeSet::new();
        for table in catalog.tables() {
            if config.takes(&table.schema, &table.table)? {
                oids.insert(table.oid);
            }
        }
        let unidentified = Obstacle::of_identities(catalog, &BTreeMap::new());
        let mut selection =
            Selection { config, catalog, oids, unidentified, needs_identity: false };
        if !config.identities.is_empty() {
            let changes = identity_changes(config, catalog, &selection)?;
            let planned = changes.into_iter().map(|(table, to)| (table.oid, to)).collect();
            let later = Obstacle::of_identities(catalog, &planned);
            selection.needs_identity =
                selection.unidentified.keys().any(|oid| !later.contains_key(oid));
            selection.unidentified = later;
        }
        Ok(selection)
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &'a CatalogTable> {
        self.catalog.tables().filter(|table| self.has(table))
    }

    pub(crate) fn has(&self, table: &CatalogTable) -> bool {
        self.oids.contains(&table.oid)
    }

    pub(crate) fn signal_table(&self) -> Option<&'a CatalogTable> {
        let name = self.config.options.signals.as_ref()?;
        self.catalog.tables().find(|table| table.name() == *name)
    }

    fn is_snapshot_only(&self) -> bool {
        self.config.options.snapshot == SnapshotMode::InitialOnly
    }

    /// Whether the connector keeps the publication equal to its tables. Unless the config says so, it
    /// does not touch one that an administrator or Debezium has created.
    fn maintains(&self, publication: &Publication) -> bool {
        self.config.publication_mode == PublicationMode::Filtered
            && (publication.is_own || self.config.is_mode_given)
    }

    /// Whether nobody else has decided to publish a table without a replica identity.
    fn owns(&self, publication: &Publication) -> bool {
        publication.is_own || self.config.options.is_copy
    }

    /// Whether a table is captured only if it is published anyway: that of an extension, which no
    /// include list asks for.
    fn is_optional(&self, table: &CatalogTable) -> bool {
        let options = &self.config.options;
        let is_listed = options.tables.include.is_some() || self.config.schemas.include.is_some();
        table.is_of_extension && !is_listed && !options.is_copy && !self.is_snapshot_only()
    }

    /// Returns why a table cannot be captured under its name.
    pub(crate) fn obstacle(
        &self,
        table: &CatalogTable,
        publication: &Publication,
    ) -> Option<Obstacle> {
        let options = &self.config.options;
        // The user has said which rows it has.
        let has_statement =
            || options.statements.iter().any(|(name, _)| name.eq_ignore_ascii_case(&table.name()));
        if table.is_partitioned && !publication.via_root && !self.is_snapshot_only() {
            // Its partitions are captured instead.
            None
        } else if table.hides_rows && options.snapshot != SnapshotMode::Never {
            Some(Obstacle::RowSecurity)
        } else if table.is_inherited && !has_statement() {
            Some(Obstacle::Inheritance)
        } else {
            self.identity_obstacle(table, publication)
        }
    }

    /// A table that only gets inserts needs no replica identity, so a source takes one that somebody
    /// else has published.
    fn identity_obstacle(
        &self,
        table: &CatalogTable,
        publication: &Publication,
    ) -> Option<Obstacle> {
        let obstacle = *self.unidentified.get(&table.oid)?;
        let is_unpublished = publication.sends_as(self.catalog, table).is_none();
        let would_leave = publication.is_own && !self.stays_published(table);
        let would_publish = self.maintains(publication) && (would_leave || is_unpublished);
        (self.config.options.is_copy || would_publish && !self.is_snapshot_only())
            .then_some(obstacle)
    }

    /// Whether a published table stays so when it loses its replica identity. No later read makes up
    /// for the changes of a table whose rows are messages: it would lack some, and repeat the others.
    fn stays_published(&self, table: &CatalogTable) -> bool {
        let options = &self.config.options;
        !options.is_copy && !reads_again(options, &table.name())
    }

    /// Whether a partition's changes belong to a root that cannot be captured.
    fn has_failed_root(&self, table: &CatalogTable, publication: &Publication) -> bool {
        let mut roots = self.catalog.lineage(table).skip(1).filter(|root| self.has(root));
        publication.via_root && roots.any(|root| self.obstacle(root, publication).is_some())
    }

    /// Finds the tables whose rows and changes the connector gets. Whether those are partitions or
    /// their root is up to the publication.
    pub(crate) fn capture(&self, publication: &Publication) -> Capture {
        let is_snapshot_only = self.is_snapshot_only();
        let parents = |tables: &mut dyn Iterator<Item = &'a CatalogTable>| -> BTreeSet<u32> {
            let ancestors = tables.flat_map(|table| self.catalog.lineage(table).skip(1));
            ancestors.map(|table| table.oid).collect()
        };
        let with_partitions = parents(&mut self.catalog.tables());
        let with_selected = parents(&mut self.tables());
        let mut capture = Capture::default();
        for table in self.tables().filter(|table| !self.has_failed_root(table, publication)) {
            let gap = match publication.sends_as(self.catalog, table) {
                None if self.is_optional(table) => continue,
                _ if table.is_unlogged => Some(self.unlogged(table)),
                Some(root) if root.oid != table.oid && self.has(root) => continue,
                Some(root) if root.oid != table.oid => Some(self.root_not_selected(table, root)),
                Some(_) if publication.via_root || !table.is_partitioned => None,
                _ if with_selected.contains(&table.oid)
                    && !(publication.via_root && self.obstacle(table, publication).is_some()) =>
                {
                    continue;
                }
                _ if table.is_partitioned && !publication.via_root => {
                    if !with_partitions.contains(&table.oid) {
                        continue;
                    }
                    Some(self.partitions_not_selected(table))
                }
                _ => Some(self.unpublished(table, publication)),
            };
            let gap = gap.filter(|_| !is_snapshot_only);
            let gap = if table.is_unlogged && !is_snapshot_only {
                gap
            } else {
                self.obstructed(table, publication).or(gap)
            };
            if is_snapshot_only {
                let columns = PublishedColumns::All;
                capture.tables.push(CapturedTable {
                    table: table.clone(),
                    columns,
                    row_filter: None,
                });
            } else if self.is_read(table, publication, gap.as_ref()) {
                let columns = publication.columns(table);
                let row_filter = publication.row_filter(table);
                capture.tables.push(CapturedTable { table: table.clone(), columns, row_filter });
            }
            capture.gaps.extend(gap);
        }
        let order =
            |captured: &CapturedTable| self.config.options.tables.order(&captured.table.name());
        capture.tables.sort_by_cached_key(order);
        if self.config.options.is_copy {
            // A copy parks these tables, and goes on with the others.
            capture.gaps.iter_mut().for_each(|gap| gap.is_fatal = false);
        }
        if !is_snapshot_only {
            self.add_publication_gaps(publication, &mut capture);
        }
        capture
    }

    /// Whether a snapshot reads a table. No change would follow the rows of one with a gap, so a
    /// source reads that only if the settings ask for it.
    fn is_read(&self, table: &CatalogTable, publication: &Publication, gap: Option<&Gap>) -> bool {
        let options = &self.config.options;
        match gap.filter(|gap| gap.unpublished.is_some()) {
            _ if table.is_unlogged => false,
            None => true,
            Some(_) if options.is_copy => true,
            Some(gap) if gap.obstacle.is_some() => false,
            Some(_) if publication.excepts(self.catalog, table) => false,
            Some(_) => {
                options.tables.include.is_some()
                    || self.maintains(publication)
                    || self.config.publication_mode == PublicationMode::NoTables
            }
        }
    }

    /// Adds what is not about one captured table.
    fn add_publication_gaps(&self, publication: &Publication, capture: &mut Capture) {
        if self.maintains(publication) {
            let mut plan = Plan::unchanged(publication);
            self.filter(&mut plan, false);
            capture.needs_publishing = self.needs_identity
                || !plan.statements.is_empty()
                || !self.keyless_messages(publication).is_empty();
            capture.added =
                publication.is_own.then(|| publication.members.keys().copied().collect());
        }
        let options = &self.config.options;
        if self.oids.is_empty() && options.tables.include.is_some() && !options.is_copy {
            let message = "no table matches table.include.list yet".to_owned();
            capture.gaps.push(Gap { message, ..Gap::default() });
        }
        capture.gaps.extend(self.omitted_operations(publication));
        let captured = capture.tables.iter().map(|it| &it.table);
        capture.gaps.extend(captured.filter_map(|table| self.lost_identity(table, publication)));
        let signals = self.signal_table().filter(|table| !self.has(table));
        if let Some(table) = signals.filter(|it| publication.sends_as(self.catalog, it).is_none()) {
            let gap = self.unpublished(table, publication);
            capture.gaps.push(Gap { is_fatal: false, failed: None, ..gap });
        }
    }

    /// Without an include list, the publication is what chooses the tables.
    fn gap(&self, message: String) -> Gap {
        Gap { message, is_fatal: self.config.options.tables.include.is_some(), ..Gap::default() }
    }

    /// A wildcard also matches tables that nobody wants, such as a copy made for a migration.
    fn is_named(&self, table: &CatalogTable) -> bool {
        let include = self.config.options.tables.include.as_ref();
        include.is_some_and(|names| names.has_literal(&table.name()))
    }

    /// How to do without a table.
    fn exclusion(&self) -> &'static str {
        let options = &self.config.options;
        if options.is_copy {
            "exclude the table with `ottla copy alter`"
        } else if options.tables.include.is_some() {
            "leave the table out of table.include.list"
        } else {
            "add the table to table.exclude.list"
        }
    }

    fn unpublished(&self, table: &CatalogTable, publication: &Publication) -> Gap {
        let name = &self.config.publication;
        let remedy = if publication.all_tables {
            "take it out of the publication's EXCEPT clause".to_owned()
        } else {
            let table = quote::table(&table.schema, &table.table);
            let name = quote::name(name);
            format!("grant SELECT on it and run ALTER PUBLICATION {name} ADD TABLE {table}")
        };
        let message = format!(
            "publication {name} does not include {}, so its changes are not captured; {remedy}, or {}",
            table.name(),
            self.exclusion()
        );
        // With no_tables, the tables are meant to be added later.
        let is_fatal =
            self.is_named(table) && self.config.publication_mode != PublicationMode::NoTables;
        let failed = self.maintains(publication).then(|| table.path());
        Gap { message, is_fatal, unpublished: Some(table.oid), failed, obstacle: None }
    }

    /// A table that a wildcard matches later fails alone, as long as none of its changes arrive.
    fn obstructed(&self, table: &CatalogTable, publication: &Publication) -> Option<Gap> {
        let obstacle = self.obstacle(table, publication)?;
        let is_published = publication.sends_as(self.catalog, table).is_some();
        let is_wanted = is_published || self.maintains(publication) || self.is_snapshot_only();
        let message = format!(
            "{} cannot be captured: {obstacle}. To do without it, {}",
            table.name(),
            self.exclusion()
        );
        is_wanted.then(|| Gap {
            message,
            is_fatal: is_published
                || publication.is_new
                || self.is_named(table)
                || self.is_snapshot_only(),
            unpublished: Some(table.oid),
            failed: Some(table.path()),
            obstacle: Some(obstacle),
        })
    }

    fn lost_identity(&self, table: &CatalogTable, publication: &Publication) -> Option<Gap> {
        let obstacle = self.unidentified.get(&table.oid)?;
        let is_kept = publication.is_own
            && self.stays_published(table)
            && publication.sends_as(self.catalog, table).is_some();
        let message = format!(
            "{} stays published so that none of its changes is lost, but {obstacle}",
            table.name()
        );
        is_kept.then(|| Gap { message, ..Gap::default() })
    }

    fn unlogged(&self, table: &CatalogTable) -> Gap {
        let name = table.name();
        let message = format!(
            "{name} is unlogged, so it is not captured; run ALTER TABLE … SET LOGGED, or leave the \
             table out of table.include.list"
        );
        Gap { is_fatal: self.is_named(table), ..self.gap(message) }
    }

    fn root_not_selected(&self, table: &CatalogTable, root: &CatalogTable) -> Gap {
        self.gap(format!(
            "publication {} sends the changes of {} as those of {root}, which is not captured; \
             add {root} to table.include.list",
            self.config.publication,
            table.name(),
            root = root.name()
        ))
    }

    fn partitions_not_selected(&self, table: &CatalogTable) -> Gap {
        self.gap(format!(
            "the changes of {} are published under the names of its partitions, which are not \
             captured; add them to table.include.list, or set publish.via.partition.root=true (for \
             an existing publication, run ALTER PUBLICATION {} SET (publish_via_partition_root = \
             true))",
            table.name(),
            quote::name(&self.config.publication)
        ))
    }

    fn omitted_operations(&self, publication: &Publication) -> Option<Gap> {
        let skipped = self.config.options.skipped;
        let skipped = [skipped.inserts, skipped.updates, skipped.deletes, skipped.truncates];
        let omitted = (0..OPERATIONS.len()).filter(|at| publication.omits[*at] && !skipped[*at]);
        let (names, letters): (Vec<&str>, Vec<String>) =
            omitted.map(|at| (OPERATIONS[at].0, OPERATIONS[at].1.to_string())).unzip();
        let message = format!(
            "publication {} does not publish {}; change that with ALTER PUBLICATION … SET (publish \
             = …), or add {} to skipped.operations",
            self.config.publication,
            names.join(", "),
            letters.join(",")
        );
        (!names.is_empty()).then_some(Gap { message, is_fatal: true, ..Gap::default() })
    }
}

#[cfg(test)]
mod tests {
    use connector::Settings;
    use env::Env;

    use super::super::publication::Member;
    use super::*;

    fn config(given: &[(&str, &str)]) -> Config {
        let required = ["database.hostname", "database.user", "database.dbname", "topic.prefix"];
        let required = required.map(|name| (name, "x"));
        let given = given.iter().chain(&required).chain(&[("publication.name", "p")]);
        let given = given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Config::read(&Env::sim(1), &Settings::from(given.collect::<BTreeMap<_, _>>())).unwrap()
    }

    /// `s.a` (1), `s.b` (2), `s.t` (3) with the partition `s.t_1` (4), and the unlogged `s.u` (5).
    fn catalog() -> Catalog {
        let table = |(oid, name): (u32, &str)| CatalogTable {
            oid,
            schema: "s".to_owned(),
            table: name.to_owned(),
            is_partitioned: name == "t",
            parent: (name == "t_1").then_some(3),
            is_unlogged: name == "u",
            has_primary_key: true,
            ..CatalogTable::default()
        };
        Catalog::new((1..).zip(["a", "b", "t", "t_1", "u"]).map(table).collect())
    }

    fn listing(oids: &[u32], via_root: bool) -> Publication {
        let members = oids.iter().map(|oid| (*oid, Member::default())).collect();
        Publication { members, via_root, ..Publication::default() }
    }

    /// Returns the captured tables, or why the task must not run.
    fn captured(given: &[(&str, &str)], publication: &Publication) -> String {
        let (config, catalog) = (config(given), catalog());
        let capture = Selection::new(&config, &catalog).unwrap().capture(publication);
        let names = capture.tables.iter().map(|captured| captured.table.table.as_str());
        capture
            .check()
            .map_or_else(|error| error.to_string(), |()| names.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn the_publication_decides_between_a_root_and_its_partitions() {
        for (include, members, via_root, expected) in [
            ("s.t", 3, true, "t"),
            ("s.t.*", 3, true, "t"),
            ("s.t.*", 3, false, "t_1"),
            ("s.t.*", 4, false, "t_1"),
            ("s.t_1", 4, true, "t_1"),
        ] {
            let publication = listing(&[members], via_root);
            assert_eq!(captured(&[("table.include.list", include)], &publication), expected);
        }
    }

    #[test]
    fn changes_that_were_asked_for_and_would_not_come_are_an_error() {
        for (include, publication, expected) in [
            ("s.t", listing(&[3], false), "under the names of its partitions"),
            ("s.t_1", listing(&[3], true), "as those of s.t, which is not captured"),
            ("s.a,s.b", listing(&[1], false), "does not include s.b"),
            ("s.t", listing(&[1], true), "does not include s.t"),
            ("s.u", listing(&[], false), "s.u is unlogged"),
        ] {
            let found = captured(&[("table.include.list", include)], &publication);
            assert!(found.contains(expected), "{found}");
        }
        assert_eq!(captured(&[("table.include.list", "s.[abu]")], &listing(&[1], false)), "a b");
        let inserts = Publication { omits: [false, true, true, true], ..listing(&[1], false) };
        assert!(captured(&[], &inserts).contains("does not publish update, delete;"));
        assert_eq!(captured(&[("skipped.operations", "u,d,t")], &inserts), "a");
    }

    #[test]
    fn a_snapshot_alone_needs_no_publication() {
        let given = [("table.include.list", "s.u,s.t"), ("snapshot.mode", "initial_only")];
        assert_eq!(captured(&given, &Publication::default()), "u t");
        let (config, catalog) = (config(&given), catalog());
        let plan = Selection::new(&config, &catalog).unwrap().plan(None, 150_000, false);
        assert_eq!(plan.unwrap().statements, [""; 0]);
    }

    #[test]
    fn a_filtered_publication_keeps_the_tables_of_other_connectors() {
        let given = [("table.include.list", "s.b"), ("publication.autocreate.mode", "filtered")];
        let (config, catalog) = (config(&given), catalog());
        let selection = Selection::new(&config, &catalog).unwrap();
        let statements = |members: &[u32], may_remove| {
            selection.plan(Some(&listing(members, false)), 150_000, may_remove).unwrap().statements
        };
        assert_eq!(statements(&[1], false), [r#"ALTER PUBLICATION "p" ADD TABLE ONLY "s"."b""#]);
        assert_eq!(statements(&[1, 2], false), [""; 0]);
        assert_eq!(statements(&[1, 2], true), [r#"ALTER PUBLICATION "p" DROP TABLE ONLY "s"."a""#]);
        let created = selection.plan(None, 180_000, false).unwrap().statements;
        assert_eq!(
            created[0],
            r#"CREATE PUBLICATION "p" WITH (publish_generated_columns = stored)"#
        );
    }

    #[test]
    fn a_table_that_the_publication_excepts_is_not_read() {
        let excepted = BTreeSet::from([2, 3]);
        let publication = Publication { all_tables: true, excepted, ..Publication::default() };
        assert_eq!(captured(&[], &publication), "a");
        assert_eq!(captured(&[("table.include.list", "s.[ab]")], &publication), "a");
        let named = captured(&[("table.include.list", "s.b")], &publication);
        assert!(named.contains("out of the publication's EXCEPT clause"), "{named}");
    }
}
