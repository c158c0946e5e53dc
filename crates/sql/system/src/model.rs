//! The visible objects with their OIDs, and the indexes and constraints that follow from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sorting::SharedSort as _;
use sql_scalar::quote_ident;
use twox_hash::XxHash3_64;

use crate::{Column, Objects, Relation, RelationKind, Routine, Session, catalogs};

/// PostgreSQL's own objects have lower OIDs.
const FIRST_USER_OID: u32 = 16_384;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Schema {
    pub oid: u32,
    pub name: &'static str,
}

pub(crate) const PG_CATALOG: Schema = Schema { oid: 11, name: "pg_catalog" };
pub(crate) const PUBLIC: Schema = Schema { oid: 2200, name: "public" };
pub(crate) const INFORMATION_SCHEMA: Schema = Schema { oid: 13_000, name: "information_schema" };
pub(crate) const SCHEMAS: [Schema; 3] = [PG_CATALOG, PUBLIC, INFORMATION_SCHEMA];

/// A row of `pg_class`: a relation, or the index of its key.
pub(crate) struct Class {
    pub oid: u32,
    pub name: String,
    pub schema: Schema,
    pub owner: u32,
    pub relation: Arc<Relation>,
    /// For an index, the OID of the relation.
    pub index_of: Option<u32>,
}

impl Class {
    /// `pg_class.relkind`.
    pub(crate) fn kind(&self) -> char {
        match self.relation.kind {
            _ if self.index_of.is_some() => 'i',
            RelationKind::Table => 'r',
            RelationKind::View => 'v',
            RelationKind::MaterializedView => 'm',
        }
    }

    pub(crate) fn has_index(&self) -> bool {
        matches!(self.kind(), 'r' | 'm') && !self.relation.key.is_empty()
    }

    /// Returns the columns after their numbers, which start at 1.
    pub(crate) fn columns(&self) -> Vec<(usize, &Column)> {
        let Relation { columns, key, .. } = &*self.relation;
        match self.index_of {
            Some(_) => (1..).zip(key.iter().filter_map(|index| columns.get(*index))).collect(),
            None => (1..).zip(columns).collect(),
        }
    }

    pub(crate) fn quoted_columns(&self) -> Vec<String> {
        self.columns().iter().map(|(_, column)| quote_ident(&column.name)).collect()
    }

    /// The relation's numbers of the key's columns.
    pub(crate) fn key_numbers(&self, separator: &str) -> String {
        self.relation
            .key
            .iter()
            .map(|index| (index + 1).to_string())
            .collect::<Vec<_>>()
            .join(separator)
    }

    pub(crate) fn index_definition(&self, is_qualified: bool) -> String {
        let (name, table) = (quote_ident(&self.name), quote_ident(&self.relation.name));
        let schema = if is_qualified { "public." } else { "" };
        format!(
            "CREATE UNIQUE INDEX {name} ON {schema}{table} USING btree ({})",
            self.quoted_columns().join(", ")
        )
    }

    pub(crate) fn view_definition(&self) -> Option<String> {
        let text = self.relation.definition.as_ref().filter(|_| self.index_of.is_none())?;
        Some(format!(" {text};"))
    }

    pub(crate) fn comment(&self) -> Option<&str> {
        self.relation.comment.as_deref().filter(|_| self.index_of.is_none())
    }
}

pub(crate) struct Constraint {
    pub name: String,
    pub table: u32,
    /// A primary key has an index, and a check has none.
    pub index: Option<u32>,
    pub definition: String,
}

/// Each map is by OID.
#[derive(Default)]
pub(crate) struct Model {
    pub classes: BTreeMap<u32, Class>,
    pub constraints: BTreeMap<u32, Constraint>,
    pub routines: BTreeMap<u32, Routine>,
    /// The session's user, and the owners of visible relations.
    pub roles: BTreeMap<u32, String>,
    pub user: u32,
    taken: BTreeSet<u32>,
}

/// Drivers keep OIDs in signed integers, so the result is below 2^31.
pub(crate) fn hash(parts: &[&str]) -> u32 {
    FIRST_USER_OID + (XxHash3_64::oneshot(parts.join("\0").as_bytes()) % 2_000_000_000) as u32
}

impl Model {
    pub(crate) fn new(session: &Session, mut objects: Objects) -> Model {
        let mut model = Model::default();
        model.user = model.role(&session.user);
        for catalog in catalogs::ALL.iter() {
            model.add(catalog.oid, catalog.schema, &catalog.relation);
        }
        objects.relations.shared_sort_by(|a, b| a.name.cmp(&b.name));
        for relation in objects.relations {
            let oid = model.allocate(&["relation", &relation.name]);
            model.add(oid, PUBLIC, &Arc::new(relation));
        }
        for routine in objects.routines {
            let oid = model.allocate(&["routine", &routine.name]);
            model.routines.insert(oid, routine);
        }
        model
    }

    /// Returns the classes whose `relkind` is among `kinds`.
    pub(crate) fn of_kinds(&self, kinds: &'static str) -> impl Iterator<Item = &Class> {
        self.classes.values().filter(move |class| kinds.contains(class.kind()))
    }

    pub(crate) fn role_named(&self, name: &str) -> Option<u32> {
        self.roles.iter().find(|(_, role)| *role == name).map(|(oid, _)| *oid)
    }

    fn allocate(&mut self, parts: &[&str]) -> u32 {
        let mut oid = hash(parts);
        while !self.taken.insert(oid) {
            oid += 1;
        }
        oid
    }

    fn role(&mut self, name: &str) -> u32 {
        let oid = self.role_named(name).unwrap_or_else(|| self.allocate(&["role", name]));
        self.roles.insert(oid, name.to_owned());
        oid
    }

    fn add(&mut self, table: u32, schema: Schema, relation: &Arc<Relation>) {
        let owner = relation.owner.as_ref().map_or(self.user, |owner| self.role(owner));
        let class = |oid, name, index_of| Class {
            oid,
            name,
            schema,
            owner,
            relation: Arc::clone(relation),
            index_of,
        };
        let own = class(table, relation.name.clone(), None);
        let mut constraints: Vec<_> = relation
            .checks
            .iter()
            .map(|(name, text)| (name.clone(), None, format!("CHECK ({text})")))
            .collect();
        if own.has_index() {
            let is_primary = relation.kind == RelationKind::Table;
            let name = format!("{}_{}", relation.name, if is_primary { "pkey" } else { "key" });
            let index = class(self.allocate(&["index", &name]), name.clone(), Some(table));
            if is_primary {
                constraints.push((
                    name,
                    Some(index.oid),
                    format!("PRIMARY KEY ({})", index.quoted_columns().join(", ")),
                ));
            }
            self.classes.insert(index.oid, index);
        }
        self.classes.insert(table, own);
        for (name, index, definition) in constraints {
            let oid = self.allocate(&["constraint", &relation.name, &name]);
            self.constraints.insert(oid, Constraint { name, table, index, definition });
        }
    }
}
