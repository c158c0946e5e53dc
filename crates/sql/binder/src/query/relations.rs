//! What the name of a relation stands for: a CTE, a table, a view or constant rows.

use sql_algebra::{Query, Rel, VERSION_COLUMNS};
use sql_scalar::{Result, Scalar, Type, code};
use sqlparser::ast::{self, Expr, Ident, With};

use super::ordering::Output;
use super::{convert, limited, unordered};
use crate::binder::{Binder, error, located, unsupported};
use crate::plan::{Plan, is_volatile};
use crate::scope::{Clause, Item, Named};
use crate::syntax::{position, repeated};
use crate::{Identities, Name, Source, Table};

/// Gives a view from before enums had an order the columns that it was written for.
fn enums_as_text(rel: Rel) -> Result<Rel> {
    let mut columns = rel.columns();
    if columns.iter().all(|it| it.ty.labels().is_none()) {
        return Ok(rel);
    }
    for column in columns.iter_mut().filter(|it| it.ty.labels().is_some()) {
        convert(column, &Type::Text)?;
    }
    Ok(rel.project(columns))
}

/// A CTE that has copied more operators of others is computed once. Copies of copies would grow
/// exponentially.
const REPEATED_MAX: usize = 32;

/// A CTE that is computed once.
pub(crate) struct SharedCte {
    id: u64,
    rel: Rel,
}

/// Defines the CTEs that a plan uses. A projection stays on top, where later clauses look for it.
pub(super) fn with_shared(mut rel: Rel, all: Vec<SharedCte>) -> Rel {
    let body =
        if let Rel::Project { input, columns: _ } = &mut rel { &mut **input } else { &mut rel };
    for SharedCte { id, rel: shared } in all.into_iter().rev() {
        if body.operators().any(|it| matches!(it, Rel::Shared { id: used, .. } if *used == id)) {
            let inner = std::mem::replace(body, Rel::Union(Vec::new()));
            *body = Rel::With { body: Box::new(inner), id, shared: Box::new(shared) };
        }
    }
    rel
}

/// Each use gets a copy of the plan, so that it can take that use's filters.
pub(crate) struct Cte {
    pub(super) name: String,
    /// `None` until a query of `WITH RECURSIVE` is bound.
    pub(super) query: Option<Query>,
    pub(super) is_used: bool,
}

fn path_start(path: &[Ident]) -> usize {
    path.first().map_or(0, |it| position(it.span))
}

impl Binder<'_> {
    /// Returns those that the caller has to [define](with_shared) in its plan.
    pub(crate) fn define_ctes(
        &mut self,
        with: Option<&With>,
        may_share: bool,
    ) -> Result<Vec<SharedCte>> {
        let mut shared = Vec::new();
        let Some(With { with_token: _, recursive, cte_tables }) = with else { return Ok(shared) };
        let names: Vec<_> = cte_tables.iter().map(|it| self.name(&it.alias.name)).collect();
        if let Some(index) = repeated(names.iter()) {
            let message = format!("WITH query name \"{}\" specified more than once", names[index]);
            return Err(error(
                code::DUPLICATE_ALIAS,
                position(cte_tables[index].alias.name.span),
                message,
            ));
        }
        if *recursive {
            self.ctes.extend(names.iter().cloned().map(|name| Cte {
                name,
                query: None,
                is_used: false,
            }));
        }
        for (cte, name) in cte_tables.iter().zip(names) {
            // `MATERIALIZED` is a hint that does not change the result.
            let ast::Cte { alias, query, from: None, materialized: _, closing_paren_token: _ } =
                cte
            else {
                return Err(unsupported(0, "FROM after a CTE"));
            };
            let repeated_before = self.budget.repeated;
            let unrolled = if *recursive { self.catalog_recursion(cte)? } else { None };
            let mut query = match unrolled {
                Some(query) => query,
                None => self.query(query)?,
            };
            self.rename(query.names.iter_mut().collect(), alias, "WITH query")?;
            if may_share && self.budget.repeated - repeated_before > REPEATED_MAX {
                // Each such CTE raises the count, so no other in the statement has this ID.
                self.budget.repeated += 1;
                let id = self.budget.repeated as u64;
                let names = query.names.clone();
                let rel = limited(query).select(&Vec::from_iter(0..names.len()));
                let is_append_only = rel.is_append_only();
                query = unordered(Rel::Shared { id, types: rel.types(), is_append_only }, names);
                shared.push(SharedCte { id, rel });
            }
            self.ctes.push(Cte { name, query: Some(query), is_used: false });
        }
        Ok(shared)
    }

    fn cte(&mut self, path: &[Ident]) -> Result<Option<Query>> {
        let ([name], at) = (&self.names(path)[..], path_start(path)) else { return Ok(None) };
        let Some(cte) = self.ctes.iter_mut().rfind(|it| it.name == *name) else { return Ok(None) };
        let query = cte.query.as_ref().ok_or_else(|| unsupported(at, "WITH RECURSIVE"))?;
        if std::mem::replace(&mut cte.is_used, true) {
            if is_volatile(&query.rel) {
                return Err(unsupported(at, "a second use of a CTE with a volatile function"));
            }
            self.budget.repeated += query.rel.operators().count();
        }
        self.budget.spend_on_copy(&query.rel)?;
        Ok(Some(query.clone()))
    }

    fn lookup(&mut self, path: &[Ident]) -> Result<Source> {
        let (name, at) = (Name(self.names(path)), path_start(path));
        if self.pinned.is_empty()
            && let Some(source) = self.resolver.temporary(&name)
        {
            if let Source::Rows { columns, rows } = &source {
                // Each use copies the rows, and one in a subquery is counted again in full.
                self.budget.spend(columns.len() * rows.len() / 4)?;
            }
            self.inputs.push((name, Vec::new()));
            return Ok(source);
        }
        let renamed = self.renamed.iter().find(|it| it.0 == name.to_string());
        let mut name = renamed.map_or(name, |it| Name(vec![it.1.clone()]));
        if let Some(qualifier) = self.short_names.and_then(|it| it.get(&name.0)) {
            name = Name([&qualifier.0[..], &name.0[..]].concat());
            self.qualifiers.insert(at, qualifier.clone());
        }
        let source = self.resolver.relation(&name, self.dialect).map_err(|it| located(it, at))?;
        let source = source.ok_or_else(|| {
            error(code::UNDEFINED_TABLE, at, format!("relation \"{name}\" does not exist"))
        })?;
        if let Source::Table(table) = &source
            && self.pinned.is_empty()
            && !table.identities.is_empty()
        {
            self.identities.insert(name.to_string(), table.identities.clone());
        }
        if self.inputs.iter().all(|it| it.0 != name) {
            let columns = match &source {
                Source::Table(table) => table.relation.column_names.clone(),
                Source::View(view) => view.columns.clone(),
                Source::Rows { columns, rows: _ } => {
                    columns.iter().map(|it| it.0.clone()).collect()
                }
            };
            self.inputs.push((name, columns));
        }
        Ok(source)
    }

    /// A relation that is stored, as writes and temporal joins need.
    pub(crate) fn stored_table(&mut self, path: &[Ident]) -> Result<Table> {
        if let Source::Table(table) = self.lookup(path)? {
            return Ok(table);
        }
        if self.resolver.temporary(&Name(self.names(path))).is_some() {
            return Err(unsupported(path_start(path), "changing a temporary table"));
        }
        let message = format!("\"{}\" is not a table", Name(self.names(path)));
        Err(error(code::WRONG_OBJECT_TYPE, path_start(path), message))
    }

    pub(super) fn relation(&mut self, path: &[Ident]) -> Result<(Plan, Item)> {
        if let Some(query) = self.cte(path)? {
            return self.open(query).map(|(plan, it)| (plan, Item::new(&self.name(&path[0]), it)));
        }
        let query = match self.lookup(path)? {
            Source::Table(table) => {
                let rel = Rel::scan(table.relation.clone());
                let rel = if self.revision >= 2 { rel } else { enums_as_text(rel)? };
                return self.scan(&table, path, rel);
            }
            Source::View(view) => self.view(&view)?,
            Source::Rows { columns, rows } => {
                let (names, types): (_, Vec<_>) = columns.into_iter().unzip();
                let constants = |row: Vec<_>| {
                    row.into_iter()
                        .zip(&types)
                        .map(|(it, ty)| Scalar::constant(it, Clone::clone(ty)))
                        .collect()
                };
                unordered(
                    Rel::Values { rows: rows.into_iter().map(constants).collect(), types },
                    names,
                )
            }
        };
        self.open(query).map(|(plan, columns)| (plan, self.item(path, columns, &Identities::new())))
    }

    pub(crate) fn scan(&mut self, table: &Table, path: &[Ident], rel: Rel) -> Result<(Plan, Item)> {
        let (plan, mut columns) = self.open(unordered(rel, table.relation.column_names.clone()))?;
        table.hidden.iter().for_each(|it| columns[*it].is_hidden = true);
        let key = table.relation.unique_key.as_ref();
        let key = key.map(|key| key.iter().map(|it| plan.slots[*it]).collect());
        Ok((plan, Item { key, ..self.item(path, columns, &table.identities) }))
    }

    /// The right side of a temporal join.
    pub(super) fn versions(&mut self, path: &[Ident]) -> Result<(Plan, Item)> {
        let at = path_start(path);
        if self.cte(path)?.is_some() {
            return Err(unsupported(at, "FOR SYSTEM_TIME AS OF on a CTE"));
        }
        let table = self.stored_table(path)?;
        let Some(key) = &table.relation.unique_key else {
            return Err(unsupported(
                at,
                "FOR SYSTEM_TIME AS OF on a relation without a primary key",
            ));
        };
        let (mut plan, item) = self.scan(&table, path, Rel::versions(table.relation.clone()))?;
        plan.slots.truncate(plan.slots.len() - VERSION_COLUMNS);
        let presence =
            key.first().map(|&it| Scalar::column(plan.slots[it], table.relation.types[it].clone()));
        // The versions of one key differ in their other columns.
        Ok((plan, Item { key: None, presence, ..item }))
    }

    fn item(&self, path: &[Ident], mut columns: Vec<Named>, identities: &Identities) -> Item {
        let mut names = self.names(path);
        let written = names.join(".");
        if let Some((_, pinned)) = self.pinned.iter().find(|it| it.0 == written) {
            let known = self.identities.get(&written);
            let find = |name: &String| {
                let identity = known.and_then(|it| it.get(name)).unwrap_or(name);
                let has_identity = |column: &&Named| match identities.get(&column.name) {
                    Some(own) => own.eq_ignore_ascii_case(identity),
                    None => column.name == *identity,
                };
                let found = columns.iter().find(has_identity);
                let found = found.or_else(|| columns.iter().find(|it| it.name == *name))?;
                Some(Named { name: name.clone(), ..found.clone() })
            };
            columns = pinned.iter().filter_map(find).collect();
        }
        let name = names.pop().unwrap_or_default();
        Item { schema: Some(names.join(".")), ..Item::new(&name, columns) }
    }

    /// `SELECT columns FROM path`, with `*` for no columns.
    pub(crate) fn whole_relation(&mut self, path: &[Ident], names: &[Ident]) -> Result<Query> {
        self.scopes.push(Clause::Output);
        let (plan, item) = self.relation(path)?;
        self.scopes.add(item)?;
        let mut columns = if names.is_empty() { self.star(0)? } else { vec![] };
        super::select::check_width(names.len())?;
        for name in names {
            columns.push(Named::new(self.name(name), self.expr(&Expr::Identifier(name.clone()))?));
        }
        self.finish(plan, Output::new(columns))
    }
}
