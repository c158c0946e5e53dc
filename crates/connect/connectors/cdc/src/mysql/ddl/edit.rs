//! Applies the clauses of one statement to a table definition, in the order that the server does.
//!
//! The clauses do not run one after the other: old names refer to the table as it was, `AFTER` and
//! keys to the new names, and table options apply to all columns that the statement defines.

use super::TableId;
use super::column::{ColumnSpec, DefaultValue, Position};
use crate::mysql::definition::{Column, Definition, same_name};
use crate::mysql::types::Type;

/// A column with more characters may be too long for a B-tree index.
const INDEX_CHARACTERS_MAX: u32 = 191;

/// The clauses of CREATE TABLE or ALTER TABLE.
#[derive(Clone, Debug, Default)]
pub(crate) struct Edit {
    /// Dropped columns, and whether each has `IF EXISTS`.
    pub(crate) drops: Vec<(String, bool)>,
    pub(super) columns: Vec<ColumnSpec>,
    /// Changes that keep the type: the column, the change, and whether it has `IF EXISTS`.
    pub(super) tweaks: Vec<(String, Tweak, bool)>,
    pub(super) keys: Vec<Key>,
    pub(super) drops_primary_key: bool,
    /// The new default character set; `default` stands for the database's.
    pub(super) charset: Option<String>,
    pub(super) collation: Option<String>,
    pub(super) convert_to: Option<String>,
    pub(super) is_versioned: Option<bool>,
    pub(crate) new_name: Option<TableId>,
    /// The other table of `EXCHANGE PARTITION`, or of MariaDB's `CONVERT PARTITION`.
    pub(crate) exchanged: Option<TableId>,
    /// It drops, truncates or exchanges partitions, for which the binlog has no row events.
    pub(crate) removes_rows: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Tweak {
    Rename(String),
    Default(DefaultValue),
}

/// A primary key or a unique index.
#[derive(Clone, Debug, Default)]
pub(super) struct Key {
    pub(super) is_primary: bool,
    pub(super) is_hash: bool,
    pub(super) has_expression: bool,
    pub(super) columns: Vec<String>,
}

/// A column of the new table, and its index in the old one.
type Slot = (Column, Option<usize>);

/// Where the values of a column come from after `ALTER TABLE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The column with this index in the old definition.
    Column(usize),
    /// Its default, or the type's.
    Added,
    /// An expression.
    Computed,
}

impl Edit {
    /// Returns the origin of each column of the new definition.
    pub(crate) fn origins(&self, old: &Definition) -> Option<Vec<Origin>> {
        let specs = self.effective_columns(old, None, None);
        let mut slots = self.kept_columns(old, &specs)?;
        place_columns(&mut slots, old, &specs)?;
        let is_computed = |name: &str| {
            specs.iter().any(|it| it.is_computed && same_name(&it.column.name, name))
                || self
                    .tweaks
                    .iter()
                    .any(|it| matches!(it.1, Tweak::Default(_)) && same_name(&it.0, name))
        };
        let origins = slots.iter().map(|(column, from)| match from {
            Some(at) => Origin::Column(*at),
            None if is_computed(&column.name) => Origin::Computed,
            None => Origin::Added,
        });
        Some(origins.collect())
    }

    /// The old and the new name of each column that it may rename.
    pub(crate) fn renames(&self) -> Vec<(&str, &str)> {
        let changed =
            self.columns.iter().filter_map(|it| Some((it.replaces.as_deref()?, &*it.column.name)));
        let renamed = self.tweaks.iter().filter_map(|(old, tweak, _)| match tweak {
            Tweak::Rename(new) => Some((&**old, &**new)),
            Tweak::Default(_) => None,
        });
        changed.chain(renamed).collect()
    }

    /// Returns whether it defines a generated column. Definitions do not keep the expression, so
    /// it may be a new one.
    pub(crate) fn generates_values(&self) -> bool {
        self.columns.iter().any(|spec| spec.column.generated)
    }

    /// Returns whether rows are logged and keyed the same way before and after it.
    pub(super) fn keeps_columns(&self) -> bool {
        self.drops.is_empty()
            && self.columns.is_empty()
            && self.tweaks.iter().all(|(_, tweak, _)| matches!(tweak, Tweak::Default(_)))
            && self.keys.iter().all(|key| !key.is_primary)
            && !self.drops_primary_key
            && self.charset.is_none()
            && self.convert_to.is_none()
            && self.is_versioned.is_none()
            && self.new_name.is_none()
    }

    /// Returns whether the column with this name may have another character set afterwards.
    pub(super) fn may_change_charset(&self, column: &str) -> bool {
        let is = |name: &String| same_name(name, column);
        self.convert_to.is_some()
            || self.new_name.is_some()
            || self.drops.iter().any(|(name, _)| is(name))
            || self.columns.iter().any(|spec| spec.replaces.as_ref().is_some_and(is))
            || self
                .tweaks
                .iter()
                .any(|(name, tweak, _)| matches!(tweak, Tweak::Rename(_)) && is(name))
    }

    /// Returns the new definition; `None` if the clauses do not fit the old one.
    pub(crate) fn apply(
        &self,
        old: &Definition,
        database_charset: Option<&str>,
    ) -> Option<Definition> {
        let resolve = |name: &String| match name.as_str() {
            "default" => database_charset.map(str::to_owned),
            _ => Some(name.clone()),
        };
        let charset = self.charset.as_ref().or(self.convert_to.as_ref());
        let collation = if charset.is_some() { &self.collation } else { &old.collation };
        let charset = charset.map_or_else(|| old.charset.clone(), resolve);
        let specs = self.effective_columns(old, charset.as_deref(), collation.as_deref());
        let mut slots = self.kept_columns(old, &specs)?;
        place_columns(&mut slots, old, &specs)?;
        self.tweak(&mut slots, old)?;
        let carried = |names: &[String]| -> Vec<String> {
            let slot = |name: &String| {
                let was = old.column(name)?;
                slots.iter().find(|(_, from)| *from == Some(was))
            };
            names.iter().filter_map(slot).map(|(column, _)| column.name.clone()).collect()
        };
        let is_versioned = specs.iter().any(|spec| spec.is_versioned) || old.is_versioned;
        let mut new = Definition {
            charset,
            collation: collation.clone(),
            primary_key: if self.drops_primary_key {
                Vec::new()
            } else {
                carried(&old.primary_key)
            },
            unique: carried(&old.unique),
            hash_indexes: old.hash_indexes,
            is_versioned: self.is_versioned.unwrap_or(is_versioned),
            columns: slots.into_iter().map(|(column, _)| column).collect(),
        };
        if let Some(target) = &self.convert_to {
            let texts = new.columns.iter_mut().filter(|column| {
                let has_charset = column.charset.is_some() || column.has_charset();
                has_charset && column.charset.as_deref() != Some("binary")
            });
            for column in texts {
                column.charset = resolve(target);
                column.collation = None;
            }
        }
        self.add_keys(&mut new, &specs)?;
        let mut names = new.columns.iter().enumerate();
        names.all(|(at, column)| new.column(&column.name) == Some(at)).then_some(new)
    }

    /// The column clauses whose condition holds, with the character set that each inherits.
    fn effective_columns(
        &self,
        old: &Definition,
        charset: Option<&str>,
        collation: Option<&str>,
    ) -> Vec<ColumnSpec> {
        let mut specs: Vec<ColumnSpec> = Vec::new();
        for spec in &self.columns {
            let name = &spec.column.name;
            let holds = match &spec.replaces {
                Some(replaced) => old.column(replaced).is_some(),
                None => {
                    old.column(name).is_none()
                        && !specs.iter().any(|other| same_name(&other.column.name, name))
                }
            };
            if holds || !spec.is_conditional {
                let mut spec = spec.clone();
                if spec.column.has_charset() && spec.column.charset.is_none() {
                    spec.column.charset = charset.map(str::to_owned);
                    spec.column.collation =
                        spec.column.collation.or_else(|| collation.map(str::to_owned));
                }
                specs.push(spec);
            }
        }
        specs
    }

    /// The old columns that are not dropped, in their order, with their new definitions.
    fn kept_columns(&self, old: &Definition, specs: &[ColumnSpec]) -> Option<Vec<Slot>> {
        let mut slots: Vec<Slot> = old.columns.iter().cloned().zip((0..).map(Some)).collect();
        for (name, is_conditional) in &self.drops {
            let count = slots.len();
            slots.retain(|(column, _)| !same_name(&column.name, name));
            (slots.len() < count || *is_conditional).then_some(())?;
        }
        for spec in specs {
            if let Some(replaced) = &spec.replaces {
                let at = slot_of(&slots, old, replaced)?;
                slots[at].0 = spec.column.clone();
            }
        }
        for (name, tweak, is_conditional) in &self.tweaks {
            match (tweak, slot_of(&slots, old, name)) {
                (Tweak::Rename(new), Some(at)) => slots[at].0.name.clone_from(new),
                (Tweak::Rename(_), None) => is_conditional.then_some(())?,
                (Tweak::Default(_), _) => {}
            }
        }
        Some(slots)
    }

    /// Sets defaults, which may also name a column that the statement adds.
    fn tweak(&self, slots: &mut [Slot], old: &Definition) -> Option<()> {
        for (name, tweak, is_conditional) in &self.tweaks {
            let Tweak::Default(default) = tweak else { continue };
            let added = || slots.iter().position(|(column, _)| same_name(&column.name, name));
            match slot_of(slots, old, name).or_else(added) {
                Some(at) => slots[at].0.default = default.clone().resolve(&slots[at].0),
                None => is_conditional.then_some(())?,
            }
        }
        Some(())
    }

    /// Without a primary key, records are keyed as in Debezium: by the first column declared
    /// UNIQUE, or the first unique index whose columns are NOT NULL.
    fn add_keys(&self, new: &mut Definition, specs: &[ColumnSpec]) -> Option<()> {
        let inline = specs.iter().filter(|spec| spec.is_primary || spec.is_unique).map(|spec| {
            let columns = vec![spec.column.name.clone()];
            (Key { is_primary: spec.is_primary, columns, ..Key::default() }, true)
        });
        for (key, is_inline) in inline.chain(self.keys.iter().map(|key| (key.clone(), false))) {
            // A name that is no column is an application-time period, or the hidden row_end.
            let columns = key.columns.iter().filter_map(|name| new.columns.get(new.column(name)?));
            let columns: Vec<&Column> = columns.filter(|column| !column.is_row_end).collect();
            let names: Vec<String> = columns.iter().map(|column| column.name.clone()).collect();
            (key.has_expression || !names.is_empty()).then_some(())?;
            let is_required = columns.iter().all(|column| !column.optional);
            let is_long = columns.iter().any(|column| {
                matches!(column.kind(), Some(Type::Text | Type::Blob | Type::Json))
                    || column.length > Some(INDEX_CHARACTERS_MAX)
            });
            if key.is_primary {
                // A second one is an ADD PRIMARY KEY IF NOT EXISTS without effect.
                if new.primary_key.is_empty() {
                    (new.primary_key, new.unique) = (names, Vec::new());
                }
                continue;
            }
            new.hash_indexes += usize::from(key.is_hash || is_long);
            if new.key().is_empty() && !key.has_expression && (is_inline || is_required) {
                new.unique = names;
            }
        }
        for column in &mut new.columns {
            column.optional &= !new.primary_key.contains(&column.name);
        }
        Some(())
    }
}

/// Finds a column by the name that it had before the statement.
fn slot_of(slots: &[Slot], old: &Definition, name: &str) -> Option<usize> {
    let was = old.column(name)?;
    slots.iter().position(|(_, from)| *from == Some(was))
}

/// Adds the new columns and moves those with FIRST or AFTER, in the order of the statement.
fn place_columns(slots: &mut Vec<Slot>, old: &Definition, specs: &[ColumnSpec]) -> Option<()> {
    for spec in specs {
        let slot = match (&spec.replaces, &spec.position) {
            (Some(_), None) => continue,
            (Some(replaced), Some(_)) => slots.remove(slot_of(slots, old, replaced)?),
            (None, _) => (spec.column.clone(), None),
        };
        let at = match &spec.position {
            None => slots.len(),
            Some(Position::First) => 0,
            Some(Position::After(name)) => {
                slots.iter().position(|(column, _)| same_name(&column.name, name))? + 1
            }
        };
        slots.insert(at, slot);
    }
    Some(())
}
