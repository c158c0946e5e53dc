//! CREATE INDEX and DROP INDEX, and the choice of an index for a query.

use sql_algebra::Rel;
use sql_binder::{CreateIndex, Dialect, IndexCommand, Name};
use sql_scalar::{Env, code};

use crate::catalog::{Declaration, Index};
use crate::error::{Result, fail};
use crate::names::from_dialect;
use crate::statement::Outcome;
use crate::table::Shape;
use crate::{Catalog, IndexLookup, Source};

/// Each change of a view writes an entry for each of its indexes.
const INDEXES_MAX: usize = 32;
/// As in PostgreSQL.
const COLUMNS_MAX: usize = 32;

/// Whether a relation has a store, which is where indexes are kept.
fn is_stored(source: &Source) -> bool {
    source.is_materialized_view() && Shape::of(source).key.is_some()
}

impl Catalog {
    /// Returns the columns of each index of the relation with this topic.
    pub fn indexed_columns(&self, topic: &str) -> Vec<Vec<String>> {
        let sources = self.sources().filter(|source| source.topic == topic);
        let indexes =
            sources.filter_map(|it| self.declaration(&it.name)).flat_map(|it| &it.indexes);
        indexes.map(|index| index.columns.clone()).collect()
    }

    /// Returns the topic and the columns of each index.
    pub fn all_indexes(&self) -> Vec<(String, Vec<String>)> {
        let mut all = Vec::new();
        for source in self.sources() {
            let indexes = self.declaration(&source.name).into_iter().flat_map(|it| &it.indexes);
            all.extend(indexes.map(|index| (source.topic.clone(), index.columns.clone())));
        }
        all
    }

    fn indexed_by(&self, schema: &str, index: &str) -> Option<&Declaration> {
        let mut all = self.sources().filter_map(|it| self.declaration(&it.name)).map(|it| &**it);
        all.find(|it| {
            it.indexes.iter().any(|it| it.name == index)
                && self.split_name(&it.standard_name).0 == schema
        })
    }

    /// Returns the index that narrows an optimized plan's scan of a view the most, after its name.
    pub(super) fn choose_index(
        &self,
        source: &Source,
        rel: &Rel,
        id: u64,
        env: &Env,
    ) -> Option<(&str, IndexLookup)> {
        let indexes = &self.declaration(&source.name).filter(|_| is_stored(source))?.indexes;
        let usable = indexes.iter().filter_map(|index| {
            let columns = Shape::of(source).positions(&index.columns)?;
            let found = sql_algebra::index_ranges(rel, id, &columns, env)?;
            Some((found.bounds, index.name.as_str(), IndexLookup { columns, ranges: found.ranges }))
        });
        usable.max_by_key(|it| it.0).map(|it| (it.1, it.2))
    }
}

pub(super) fn plan(catalog: &Catalog, command: &IndexCommand, dialect: Dialect) -> Result<Outcome> {
    match command {
        IndexCommand::Create(index) => create(catalog, index, dialect),
        IndexCommand::Drop { names, if_exists } => remove(catalog, names, *if_exists, dialect),
    }
}

/// `relations` is not empty.
fn changed(catalog: &Catalog, relations: Vec<Declaration>, tag: &str) -> Outcome {
    let mut outcome = relations[0].kind.outcome(&relations[0].name, "alter");
    tag.clone_into(&mut outcome.message);
    for relation in relations {
        outcome.writes.extend(catalog.source(&relation.name).map(|it| it.topic.clone()));
        outcome.declarations.push((relation.name.clone(), Some(relation)));
    }
    outcome
}

fn create(catalog: &Catalog, index: &CreateIndex, dialect: Dialect) -> Result<Outcome> {
    let target = &index.relation;
    let Some(found) = catalog.find(target, dialect) else {
        fail!(code::UNDEFINED_TABLE, "relation \"{target}\" does not exist");
    };
    let Some((relation, source)) = catalog.declaration(&found).zip(catalog.source(&found)) else {
        fail!(
            code::WRONG_OBJECT_TYPE,
            "\"{target}\" is not a table or materialized view of standard SQL"
        );
    };
    let (schema, base) = catalog.split_name(&relation.standard_name);
    let columns: Vec<_> = index.columns.iter().map(|it| from_dialect(it, dialect)).collect();
    let is_taken = |name: &str| {
        let qualified = Name(vec![schema.to_owned(), name.to_owned()]);
        // The catalogs show the key as an index.
        let is_key = matches!(name.strip_prefix(base), Some("_key" | "_pkey"))
            && Shape::of(source).key.is_some();
        is_key
            || catalog.indexed_by(schema, name).is_some()
            || catalog.find(&qualified, Dialect::Postgres).is_some()
    };
    let stem = format!("{base}_{}_idx", columns.join("_"));
    let mut name = index.name.as_ref().map_or_else(|| stem.clone(), |it| from_dialect(it, dialect));
    let mut number = 0;
    while is_taken(&name) {
        if index.if_not_exists {
            return Ok(Outcome::unchanged(format!("relation \"{name}\" already exists, skipping")));
        }
        if index.name.is_some() {
            fail!(code::DUPLICATE_TABLE, "relation \"{name}\" already exists");
        }
        number += 1;
        name = format!("{stem}{number}");
    }
    let new = Index { name, columns, is_unique: index.is_unique };
    check(&new, relation, &Shape::of(source))?;
    let mut relation = Declaration::clone(relation);
    relation.indexes.push(new);
    let mut outcome = changed(catalog, vec![relation], "CREATE INDEX");
    if !is_stored(source) {
        let notice = "queries use only the indexes of materialized views that are not append-only";
        outcome.notices.push(notice.to_owned());
    }
    Ok(outcome)
}

fn check(index: &Index, relation: &Declaration, shape: &Shape) -> Result<()> {
    if relation.indexes.len() >= INDEXES_MAX || index.columns.len() > COLUMNS_MAX {
        fail!(
            code::PROGRAM_LIMIT_EXCEEDED,
            "a relation can have at most {INDEXES_MAX} indexes of {COLUMNS_MAX} columns"
        );
    }
    let exists = |name: &str| shape.columns.iter().any(|it| it.name == name && !it.is_hidden);
    if let Some(name) = index.columns.iter().find(|name| !exists(name)) {
        fail!(code::UNDEFINED_COLUMN, "column \"{name}\" does not exist");
    }
    let is_indexed = |at: &usize| index.columns.contains(&shape.columns[*at].name);
    let has_key = shape.key.as_ref().is_some_and(|key| key.iter().all(is_indexed));
    if index.is_unique && !has_key {
        fail!(
            code::FEATURE_NOT_SUPPORTED, "a unique index must include the key of its relation";
            "No other uniqueness is enforced. Leave out UNIQUE."
        );
    }
    Ok(())
}

fn remove(catalog: &Catalog, names: &[Name], if_exists: bool, dialect: Dialect) -> Result<Outcome> {
    let (mut relations, mut notices) = (Vec::<Declaration>::new(), Vec::new());
    for name in names {
        let schema = name.0.iter().rev().nth(1).map_or("public", String::as_str);
        let index = from_dialect(name.last(), dialect);
        let Some(relation) = catalog.indexed_by(&from_dialect(schema, dialect), &index) else {
            if !if_exists {
                fail!(code::UNDEFINED_OBJECT, "index \"{index}\" does not exist");
            }
            notices.push(format!("index \"{index}\" does not exist, skipping"));
            continue;
        };
        let earlier = relations.iter().position(|it| it.name == relation.name);
        let mut relation = earlier.map_or_else(|| relation.clone(), |at| relations.remove(at));
        relation.indexes.retain(|it| it.name != index);
        relations.push(relation);
    }
    if relations.is_empty() {
        return Ok(Outcome::unchanged(notices.join("\n")));
    }
    Ok(Outcome { notices, ..changed(catalog, relations, "DROP INDEX") })
}
