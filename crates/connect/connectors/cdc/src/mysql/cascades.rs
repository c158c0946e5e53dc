//! Notices changes that foreign keys pass on to captured rows. InnoDB makes them without row events.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row, Value};

use connector::{Distortion, Error};

use super::binlog::{Images, RowsEvent, Storage, TableMap};
use super::config::Config;
use super::connection::{MySqlError, text};
use super::ddl::TableId;
use super::position::Coordinates;
use super::server::{self, Current};
use super::visibility::show;
use crate::check::some;
use crate::options::SnapshotMode;
use crate::records::Operation;

/// MariaDB shows a read-only user these columns, but not the actions in `referential_constraints`.
const COLUMNS: &str = "SELECT table_name, constraint_name, referenced_table_schema, \
    referenced_table_name, column_name, referenced_column_name FROM \
    information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL AND table_schema =";

/// What a foreign key does to the child's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Delete,
    Update,
}

#[derive(Clone, Debug, Default)]
struct ForeignKey {
    name: String,
    child: TableId,
    parent: TableId,
    columns: Vec<String>,
    referenced: Vec<String>,
    /// Of the referenced columns in the parent's rows; `None` if it cannot be described.
    places: Option<Vec<usize>>,
    is_captured: bool,
    on_delete: Option<Effect>,
    on_update: Option<Effect>,
}

/// The foreign keys whose actions can reach a captured table.
#[derive(Debug, Default)]
pub(super) struct Cascades {
    /// By the [`folded`] name of the parent.
    keys: HashMap<TableId, Vec<ForeignKey>>,
    /// The end of the binlog when they were read; `None` if they have to be read.
    read_at: Option<Coordinates>,
}

/// A reference may have another case than the binlog, depending on `lower_case_table_names`.
fn folded(id: &TableId) -> TableId {
    (id.0.to_lowercase(), id.1.to_lowercase())
}

impl ForeignKey {
    /// Takes its actions from the child's SHOW CREATE TABLE.
    fn read_actions(&mut self, ddl: &str) {
        let line = ddl.lines().find_map(|line| {
            let (name, rest) =
                line.trim_start().strip_prefix("CONSTRAINT ")?.split_once(" FOREIGN KEY (")?;
            (name.replace(['`', '"'], "") == self.name.replace(['`', '"'], "")).then_some(rest)
        });
        let actions = line.and_then(|it| it.rsplit(')').next()).unwrap_or_default();
        let effect = |event: &str, cascade| match actions.split_once(event) {
            Some((_, action)) if action.starts_with("CASCADE") => Some(cascade),
            Some((_, action)) if action.starts_with("SET NULL") => Some(Effect::Update),
            _ => None,
        };
        self.on_delete = effect("ON DELETE ", Effect::Delete);
        self.on_update = effect("ON UPDATE ", Effect::Update);
    }

    /// Returns whether an update of the parent may have changed a referenced column.
    fn is_changed_by(&self, layout: Option<&[Storage]>, event: &RowsEvent) -> bool {
        let (Some(places), Some(layout), None) = (&self.places, layout, event.partial) else {
            return true;
        };
        let mut images = Images::new(&event.images);
        while !images.is_empty() {
            let Some((before, after)) = images.take(layout).zip(images.take(layout)) else {
                return true;
            };
            if places.iter().any(|at| before.get(*at) != after.get(*at)) {
                return true;
            }
        }
        false
    }
}

impl Cascades {
    pub(super) fn is_outdated(&self) -> bool {
        self.read_at.is_none()
    }

    /// Hears of a DDL statement that ends `at`.
    pub(super) fn note_ddl(&mut self, sql: &str, at: Coordinates) {
        if !self.keys.is_empty() || sql.to_ascii_uppercase().contains("REFERENCES") {
            self.read_at.take_if(|read_at| *read_at < at);
        }
    }

    pub(super) async fn refresh(
        &mut self,
        queries: &mut Conn,
        config: &Config,
    ) -> Result<(), MySqlError> {
        let end = server::end_of_log(queries, config.flavor, 0).await?.coordinates();
        let mut failure = None;
        match Self::read(queries, config).await {
            Ok(read) => *self = read,
            Err(error) if error.is_refusal() => {
                failure = Some(format!("cannot look for cascading foreign keys: {error}"));
            }
            Err(error) => return Err(error),
        }
        config.options.log.report_condition("cascades", failure.as_slice());
        self.read_at = Some(end);
        Ok(())
    }

    /// Takes a query for each database, and one for each table with a foreign key or an action's parent.
    async fn read(queries: &mut Conn, config: &Config) -> Result<Self, MySqlError> {
        let mut found = Self::default();
        // Since 9.6, MySQL runs the actions outside InnoDB, and logs their rows.
        if show(queries, "VARIABLES", "innodb_native_foreign_keys").await?.as_deref() == Some("OFF")
        {
            return Ok(found);
        }
        let (mut by_child, mut databases) = (BTreeMap::new(), BTreeSet::new());
        for (database, _) in server::databases(queries).await? {
            if config.takes_database(&database)? {
                by_child.extend(foreign_keys(queries, &database).await?);
                databases.insert(database);
            }
        }
        let mut waiting: Vec<TableId> = Vec::new();
        for id in by_child.keys() {
            waiting.extend(config.takes(&id.0, &id.1)?.then(|| id.clone()));
        }
        while let Some(child) = waiting.pop() {
            if databases.insert(child.0.clone()) {
                by_child.extend(foreign_keys(queries, &child.0).await?);
            }
            let Some(keys) = by_child.remove(&child) else { continue };
            let Current::Table(ddl, _) = describe(queries, config, &child).await? else { continue };
            for mut key in keys {
                key.read_actions(&ddl);
                key.is_captured = config.takes(&child.0, &child.1)?;
                if key.on_delete.or(key.on_update).is_some() {
                    waiting.push(key.parent.clone());
                    found.keys.entry(folded(&key.parent)).or_default().push(key);
                }
            }
        }
        for keys in found.keys.values_mut() {
            let Some(key) = keys.iter().find(|key| key.on_update.is_some()) else { continue };
            if let Current::Table(_, parent) = describe(queries, config, &key.parent).await? {
                for key in keys {
                    key.places = key.referenced.iter().map(|name| parent.column(name)).collect();
                }
            }
        }
        Ok(found)
    }

    /// Reports the captured tables that a row event may have changed. `map` is its table map event.
    pub(super) fn check(
        &self,
        config: &Config,
        map: &[u8],
        event: &RowsEvent,
    ) -> Result<(), Error> {
        if self.keys.is_empty() || event.operation == Operation::Create {
            return Ok(());
        }
        let Some(parent) = TableMap::table(map) else { return Ok(()) };
        let mut triggered = Vec::new();
        for key in self.children(&parent) {
            if event.operation == Operation::Delete {
                triggered.extend(key.on_delete.map(|effect| (key, effect)));
            } else if let Some(effect) = key.on_update {
                let layout = TableMap::parse(map, config.flavor)
                    .map(|map| Vec::from_iter(map.columns.iter().map(|column| column.storage)));
                triggered
                    .extend(key.is_changed_by(layout.as_deref(), event).then_some((key, effect)));
            }
        }
        for table in self.affected(triggered, config.options.skipped.deletes) {
            let reason = "a foreign key has CASCADE or SET NULL, whose changes the binlog lacks, and \
                          a parent row was deleted or got another key";
            crate::repair::report(&config.options, Distortion::Cascade, &table, reason)?;
        }
        Ok(())
    }

    fn children(&self, parent: &TableId) -> &[ForeignKey] {
        self.keys.get(&folded(parent)).map_or(&[], Vec::as_slice)
    }

    /// Follows actions through any number of tables, and returns the captured ones.
    fn affected<'a>(
        &'a self,
        mut waiting: Vec<(&'a ForeignKey, Effect)>,
        skips_deletes: bool,
    ) -> BTreeSet<String> {
        let (mut tables, mut seen) = (BTreeSet::new(), BTreeSet::new());
        while let Some((key, effect)) = waiting.pop() {
            if !seen.insert((&key.child, &key.name, effect)) {
                continue;
            }
            if key.is_captured && !(skips_deletes && effect == Effect::Delete) {
                tables.insert(format!("{}.{}", key.child.0, key.child.1));
            }
            let is_changed =
                |name: &String| key.columns.iter().any(|it| it.eq_ignore_ascii_case(name));
            for next in self.children(&key.child) {
                let passed_on = match effect {
                    Effect::Delete => next.on_delete,
                    Effect::Update => {
                        next.on_update.filter(|_| next.referenced.iter().any(is_changed))
                    }
                };
                waiting.extend(passed_on.map(|effect| (next, effect)));
            }
        }
        tables
    }
}

/// Returns the foreign keys of a database by their tables, without their actions.
async fn foreign_keys(
    queries: &mut Conn,
    database: &str,
) -> Result<BTreeMap<TableId, Vec<ForeignKey>>, MySqlError> {
    let query = format!("{COLUMNS} {}", Value::from(database).as_sql(false));
    let mut found: BTreeMap<TableId, Vec<ForeignKey>> = BTreeMap::new();
    for row in queries.query::<Row, _>(query).await? {
        let [table, name, parent_database, parent, column, referenced] =
            [0, 1, 2, 3, 4, 5].map(|at| text(&row, at).unwrap_or_default());
        let (child, parent) = ((database.to_owned(), table), (parent_database, parent));
        let keys = found.entry(child.clone()).or_default();
        let at = keys.iter().position(|key| key.name == name).unwrap_or(keys.len());
        if at == keys.len() {
            keys.push(ForeignKey { name, child, parent, ..ForeignKey::default() });
        }
        keys[at].columns.push(column);
        keys[at].referenced.push(referenced);
    }
    Ok(found)
}

/// The snapshot or the stream reports a captured table that cannot be described.
async fn describe(
    queries: &mut Conn,
    config: &Config,
    id: &TableId,
) -> Result<Current, MySqlError> {
    match server::current(queries, id, config.flavor).await {
        Err(error) if error.is_refusal() || matches!(error, MySqlError::Wrong(_)) => {
            tracing::debug!("{error}");
            Ok(Current::Missing)
        }
        described => described,
    }
}

/// The warning of the connection test. Actions on updates do not count here: many schemas declare
/// them for keys that never change.
pub(super) async fn warning(
    queries: &mut Conn,
    config: &Config,
) -> Result<Option<String>, MySqlError> {
    if config.options.snapshot == SnapshotMode::InitialOnly {
        return Ok(None);
    }
    let cascades = Cascades::read(queries, config).await?;
    let deletes = cascades.keys.values().flatten().filter_map(|key| Some((key, key.on_delete?)));
    let names =
        Vec::from_iter(cascades.affected(deletes.collect(), config.options.skipped.deletes));
    let effect = if crate::converge::writes_deletes(&config.options) {
        "the connector reads these tables again each time"
    } else {
        "consumers keep the old rows of"
    };
    Ok((!names.is_empty()).then(|| {
        format!(
            "the binlog may lack the changes of ON DELETE CASCADE or SET NULL, so {effect}: {}; make \
             frequent changes in the application or in a trigger instead",
            some(&names)
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_are_those_of_the_named_constraint() {
        use Effect::{Delete, Update};
        for (action, expected) in [
            ("ON DELETE CASCADE", (Some(Delete), None)),
            ("ON DELETE SET NULL ON UPDATE CASCADE", (Some(Update), Some(Update))),
            ("ON DELETE RESTRICT ON UPDATE CASCADE", (None, Some(Update))),
            ("", (None, None)),
        ] {
            let ddl = format!(
                "CREATE TABLE `t` (\n  `a` int COMMENT '(no) ON DELETE CASCADE',\n  \
                 CONSTRAINT `cc` FOREIGN KEY (`a`) REFERENCES `v` (`id`) ON DELETE CASCADE,\n  \
                 CONSTRAINT `c` FOREIGN KEY (`a`) REFERENCES `u` (`id`) {action}\n)"
            );
            let mut key = ForeignKey { name: "c".to_owned(), ..ForeignKey::default() };
            key.read_actions(&ddl);
            assert_eq!((key.on_delete, key.on_update), expected, "{action}");
        }
    }
}
