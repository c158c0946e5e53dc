//! Which tables and columns a name can mean, and what each clause allows.

use sql_scalar::{Error, Result, Scalar, code};

use crate::binder::error;
use crate::expression::WindowDefinition;

#[derive(Clone)]
pub(crate) struct Named {
    pub(crate) name: String,
    pub(crate) value: Scalar,
    /// Whether `*` leaves it out.
    pub(crate) is_hidden: bool,
}

impl Named {
    pub(crate) fn new(name: String, value: Scalar) -> Self {
        Self { name, value, is_hidden: false }
    }
}

/// An item of `FROM`.
#[derive(Default)]
pub(crate) struct Item {
    /// Empty for a subquery or join without an alias.
    pub(crate) name: String,
    /// What stood before the name of a table without an alias.
    pub(crate) schema: Option<String>,
    pub(crate) columns: Vec<Named>,
    /// Whether a join with `USING` has taken over its columns, unless they are qualified.
    pub(crate) is_merged: bool,
    /// The slots of its unique key.
    pub(crate) key: Option<Vec<usize>>,
    /// Null where an outer join has no row of it.
    pub(crate) presence: Option<Scalar>,
    /// Whether its name stands for its first column rather than for a record.
    pub(crate) is_scalar: bool,
}

impl Item {
    pub(crate) fn new(name: &str, columns: Vec<Named>) -> Self {
        Self { name: name.to_owned(), columns, ..Self::default() }
    }

    pub(crate) fn star(&self) -> impl Iterator<Item = &Named> {
        self.columns.iter().filter(|it| !it.is_hidden)
    }
}

/// The columns that need no qualifier.
pub(crate) fn unqualified(items: &[Item]) -> impl Iterator<Item = &Named> {
    items.iter().filter(|it| !it.is_merged).flat_map(|it| &it.columns)
}

/// The clause that an expression is in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clause {
    /// The select list, `ORDER BY` and `DISTINCT ON`.
    Output,
    /// Allows aggregates, but no window or set-returning functions.
    Grouped(&'static str),
    /// Allows only set-returning functions.
    Expanding(&'static str),
    /// Allows none of them.
    Row(&'static str),
    /// Allows no subqueries either.
    Plain(&'static str),
}

impl Clause {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Output => "SELECT",
            Self::Grouped(name) | Self::Expanding(name) | Self::Row(name) | Self::Plain(name) => {
                name
            }
        }
    }

    pub(crate) fn follows_grouping(self) -> bool {
        matches!(self, Self::Output | Self::Grouped(_))
    }
}

/// The names of one `SELECT`.
pub(crate) struct Scope {
    pub(crate) items: Vec<Item>,
    /// The items before this index are out of reach, as from a subquery without `LATERAL`.
    pub(crate) first_visible: usize,
    pub(crate) clause: Clause,
    pub(crate) windows: Vec<(String, WindowDefinition)>,
    /// The slots of its aggregates, window calls, set-returning calls and subqueries.
    pub(crate) deferred: Vec<usize>,
    /// The slots that are read after grouping and outside of aggregates, with the positions.
    pub(crate) uses: Vec<(usize, usize)>,
}

/// Never empty. A scope's index is its level.
pub(crate) struct Scopes(pub(crate) Vec<Scope>);

impl Scopes {
    pub(crate) fn new() -> Self {
        let mut scopes = Self(vec![]);
        scopes.push(Clause::Plain("this statement"));
        scopes
    }

    /// Whether a query that is bound now could read a row of an enclosing one.
    pub(crate) fn has_outer_rows(&self) -> bool {
        let Self(scopes) = self;
        scopes.iter().any(|it| !it.items.is_empty())
    }

    pub(crate) fn push(&mut self, clause: Clause) {
        let (items, windows, deferred, uses) = Default::default();
        self.0.push(Scope { items, first_visible: 0, clause, windows, deferred, uses });
    }

    pub(crate) fn pop(&mut self) {
        self.0.pop();
    }

    pub(crate) fn level(&self) -> usize {
        self.0.len() - 1
    }

    pub(crate) fn top(&self) -> &Scope {
        &self.0[self.level()]
    }

    pub(crate) fn top_mut(&mut self) -> &mut Scope {
        let level = self.level();
        &mut self.0[level]
    }

    /// Returns the previous clause.
    pub(crate) fn enter(&mut self, clause: Clause) -> Clause {
        std::mem::replace(&mut self.top_mut().clause, clause)
    }

    pub(crate) fn add(&mut self, item: Item) -> Result<()> {
        let items = &mut self.top_mut().items;
        if !item.name.is_empty() && items.iter().any(|it| it.name == item.name) {
            let message = format!("table name \"{}\" specified more than once", item.name);
            return Err(Error::new(code::DUPLICATE_ALIAS, message));
        }
        items.push(item);
        Ok(())
    }

    fn visible(&self) -> impl Iterator<Item = &[Item]> {
        self.0.iter().rev().map(|scope| &scope.items[scope.first_visible..])
    }

    pub(crate) fn column(&self, name: &str, at: usize) -> Result<Option<&Named>> {
        self.visible().find_map(|it| only(&mut unqualified(it), name, at).transpose()).transpose()
    }

    pub(crate) fn item(&self, path: &[String]) -> Option<&Item> {
        let (name, schema) = path.split_last()?;
        let schema = schema.join(".");
        let is_in_schema = |item: &Item| match item.schema.as_deref() {
            _ if schema.is_empty() => true,
            Some("") => ["public", "pg_catalog"].contains(&schema.as_str()),
            // The name of the database is optional.
            Some(written) => written
                .strip_suffix(schema.as_str())
                .is_some_and(|database| database.is_empty() || database.ends_with('.')),
            None => false,
        };
        self.visible().flatten().find(|it| it.name == *name && is_in_schema(it))
    }

    pub(crate) fn missing_item(&self, name: &str, at: usize) -> Error {
        let exists = self.0.iter().flat_map(|it| &it.items).any(|it| it.name == name);
        let problem = if exists { "invalid reference to" } else { "missing" };
        error(
            code::UNDEFINED_TABLE,
            at,
            format!("{problem} FROM-clause entry for table \"{name}\""),
        )
    }

    /// The error for a column that is neither grouped nor aggregated.
    pub(crate) fn ungrouped(&self, slot: usize, in_subquery: bool) -> Error {
        let name = self.top().items.iter().find_map(|item| {
            let column = item.columns.iter().find(|it| it.value.as_column() == Some(slot))?;
            Some(format!("{}.{}", item.name, column.name))
        });
        let name = name.as_deref().unwrap_or("?column?").trim_start_matches('.');
        let message = if in_subquery {
            format!("subquery uses ungrouped column \"{name}\" from outer query")
        } else {
            format!(
                "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate \
                 function"
            )
        };
        let at = self.top().uses.iter().find(|it| it.0 == slot).map_or(0, |it| it.1);
        error(code::GROUPING_ERROR, at, message)
    }
}

/// The one column with this name.
pub(crate) fn only<'a>(
    columns: &mut dyn Iterator<Item = &'a Named>,
    name: &str,
    at: usize,
) -> Result<Option<&'a Named>> {
    let mut found = columns.filter(|it| it.name == name);
    match (found.next(), found.next()) {
        (column, None) => Ok(column),
        _ => Err(error(
            code::AMBIGUOUS_COLUMN,
            at,
            format!("column reference \"{name}\" is ambiguous"),
        )),
    }
}
