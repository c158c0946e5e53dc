//! Schema evolution: matches a writer schema with the columns, adds and widens them, and compiles
//! the [`Plan`].

use std::collections::HashSet;
use std::sync::Arc;

use connector::{Kind, Schema};
use convert::table;
use iceberg::{Field, MAX_DEPTH, Type};

use crate::columns::{Columns, Role, TOP, UNTYPED};
use crate::conversion::common;
use crate::plan::{Plan, Slot, Slots};
use crate::scalar::{Cast, decimal_as_text, scalar};

/// Of a table, with the nested ones.
const COLUMNS_MAX: usize = 5_000;

struct Planner<'a> {
    columns: &'a mut Columns,
    /// The names of the columns around the one that is being planned.
    path: Vec<String>,
    count: usize,
    /// Whether the path starts at a key column of an upsert table.
    is_key: bool,
    /// Whether a later column has another type of the same field.
    is_split: bool,
    /// Whether JSON Schema's `date-time` and `date` are times. In a key, two texts could become one.
    has_times: bool,
}

/// Why a field has no plan.
enum Misfit {
    /// Another column could hold it.
    Type(String),
    Other(String),
}

/// Plans the fields of a struct as top-level columns. The error says why the table has to stop.
pub(crate) fn plan(
    columns: &mut Columns,
    fields: &mut Vec<Field>,
    role: Role,
    source: &Schema,
) -> Result<Slots, String> {
    let count = fields.iter().map(count).sum();
    let has_times = role == Role::Field && !columns.is_legacy;
    Planner { columns, path: Vec::new(), count, is_key: false, is_split: false, has_times }
        .fields(TOP, fields, role, source)
        .map_err(|(Misfit::Type(reason) | Misfit::Other(reason))| reason)
}

fn count(field: &Field) -> usize {
    1 + field.ty.children().into_iter().map(count).sum::<usize>()
}

impl Planner<'_> {
    fn fields(
        &mut self,
        parent: i32,
        fields: &mut Vec<Field>,
        role: Role,
        source: &Schema,
    ) -> Result<Slots, Misfit> {
        let identities: Vec<_> =
            source.fields().iter().map(|it| identities(role, source, it)).collect();
        let known = self.matches(parent, &identities);
        let mut slots = Vec::new();
        for (field, known) in source.fields().iter().zip(known) {
            slots.push(self.slot((parent, fields), role, field, known)?);
        }
        for (slot, identities) in slots.iter().zip(identities) {
            let Some(slot) = slot else { continue };
            for identity in identities.into_iter().flatten() {
                self.columns.within(parent).entry(identity).or_insert(fields[slot.at].id);
            }
        }
        Ok(slots)
    }

    /// `None` if the field's column was dropped.
    fn slot(
        &mut self,
        (parent, fields): (i32, &mut Vec<Field>),
        role: Role,
        field: &connector::Field,
        known: Option<i32>,
    ) -> Result<Option<Slot>, Misfit> {
        let (ty, mut counted) = (scalar(&field.schema).map(|(ty, _)| ty), fields.len());
        let name = (role_of(role, field), &*field.name);
        let mut placed = self.columns.place((parent, fields), name, known, ty.as_ref());
        if let Some(added) = fields.get_mut(counted) {
            added.ty = UNTYPED;
        }
        while let Some(at) = placed {
            self.is_split = self.columns.retyped(parent, fields[at].id).is_some();
            self.count += fields.len() - counted;
            counted = fields.len();
            match self.column(&mut fields[at], &field.schema) {
                Ok(plan) => return Ok(Some(Slot { name: Arc::clone(&field.name), at, plan })),
                Err(Misfit::Type(reason)) if role == Role::Field && !self.is_key => {
                    placed = self.columns.place_retyped((parent, fields), &field.name, at, &reason);
                }
                Err(misfit) => return Err(misfit),
            }
        }
        Ok(None)
    }

    /// Gives each known column to the field with the strongest claim.
    fn matches(&self, parent: i32, fields: &[Identities]) -> Vec<Option<i32>> {
        let (mut found, mut taken) = (vec![None; fields.len()], HashSet::new());
        for rank in 0..RANKS {
            for (found, field) in found.iter_mut().zip(fields).filter(|it| it.0.is_none()) {
                let mut ids = field[rank].iter().filter_map(|it| self.columns.get(parent, it));
                *found = ids.find(|id| taken.insert(*id));
            }
        }
        found
    }

    fn column(&mut self, column: &mut Field, source: &Arc<Schema>) -> Result<Plan, Misfit> {
        if self.path.is_empty() {
            self.is_key = self.columns.key.contains(&column.id);
        }
        self.path.push(column.name.clone());
        if self.path.len() > MAX_DEPTH || self.count > COLUMNS_MAX {
            return Err(Misfit::Other(format!(
                "column {} exceeds the limit of {COLUMNS_MAX} columns in {MAX_DEPTH} levels",
                self.path.join(".")
            )));
        }
        let plan = match scalar(source) {
            _ if self.has_format(column, source, "date-time", &Type::Timestamptz) => {
                self.primitive(column, Type::Timestamptz, Some(Cast::DateTime))
            }
            _ if self.has_format(column, source, "date", &Type::Date) => {
                self.primitive(column, Type::Date, Some(Cast::Date))
            }
            _ if column.ty == Type::String
                && let Some(cast) = decimal_as_text(source) =>
            {
                self.primitive(column, Type::String, Some(cast))
            }
            Some((ty, cast)) => self.primitive(column, ty, cast),
            None => self.nested(column, source),
        };
        self.path.pop();
        plan
    }

    /// Other versions of a JSON Schema may lack the `format`, so an existing column decides.
    fn has_format(&self, column: &Field, source: &Schema, wanted: &str, ty: &Type) -> bool {
        let is_plain = !source.name.as_deref().is_some_and(|it| it.starts_with("io.debezium."));
        table::string_format(source)
            .filter(|_| self.has_times && is_plain)
            .is_some_and(|format| column.ty == *ty || (column.ty == UNTYPED && format == wanted))
    }

    fn primitive(
        &mut self,
        column: &mut Field,
        ty: Type,
        cast: Option<Cast>,
    ) -> Result<Plan, Misfit> {
        if column.ty == UNTYPED || column.ty.widens_to(&ty) {
            column.ty = ty.clone();
        }
        let plan = |cast: Option<Cast>| cast.map_or(Plan::Keep, |it| Plan::Cast(it, ty.clone()));
        match (&ty, &column.ty) {
            (Type::Int, Type::Long) => return Ok(plan(Some(Cast::Long))),
            (Type::Float, Type::Double) => return Ok(plan(Some(Cast::Double))),
            (ty, column) if ty == column || ty.widens_to(column) => return Ok(plan(cast)),
            _ => {}
        }
        let Some(wider) = self.wider(column, &ty) else {
            return Err(self.incompatible(&column.ty, &ty.to_string()));
        };
        if column.ty.widens_to(&wider) {
            column.ty = wider;
        } else if column.ty != wider {
            self.columns.replace(column, wider);
        }
        Ok(Plan::Promote(plan(cast).into(), ty, column.ty.clone()))
    }

    /// Returns the type that holds a column's values and those of `ty`, if the column can have it.
    fn wider(&self, column: &Field, ty: &Type) -> Option<Type> {
        let wider = common(&column.ty, ty)?;
        let is_map_key = column.required && self.path.len() > 1;
        let is_pinned = self.columns.pinned.contains(&column.id);
        let can_change = !self.is_split && (!is_pinned || column.ty.widens_to(&wider));
        // An earlier release has sent such values to the later column.
        let is_decided = self.is_split && self.columns.is_legacy;
        let keeps_keys = !is_map_key && (!self.is_key || wider == Type::Binary);
        (keeps_keys && !is_decided && (can_change || column.ty == wider)).then_some(wider)
    }

    fn nested(&mut self, column: &mut Field, source: &Schema) -> Result<Plan, Misfit> {
        if column.ty == UNTYPED {
            let mut id = || self.columns.next_id();
            match source.kind {
                Kind::Array(_) => column.ty = Type::list(id(), UNTYPED),
                Kind::Map(..) => column.ty = Type::map(id(), UNTYPED, id(), UNTYPED),
                _ => {}
            }
            self.count += column.ty.children().len();
        }
        Ok(match (&source.kind, &mut column.ty) {
            (Kind::Array(item), Type::List(element)) => {
                Plan::List(self.column(element, item)?.into(), count(element))
            }
            (Kind::Map(key, value), Type::Map(keys, values)) => Plan::Map(
                self.column(keys, key)?.into(),
                self.column(values, value)?.into(),
                count(keys) + count(values),
            ),
            (Kind::Struct(_), Type::Struct(fields)) => {
                let before = fields.len();
                let slots = self.fields(column.id, fields, Role::Field, source)?;
                // One key would have a null under one schema and a default under the other.
                let has_changed = before > 0 && [slots.len(), fields.len()] != [before; 2];
                if self.is_key && has_changed && !is_union(source) {
                    let name = self.path.join(".");
                    return Err(Misfit::Other(format!(
                        "key column {name} cannot gain or lose fields"
                    )));
                }
                Plan::Struct(slots, fields.len())
            }
            (Kind::Array(_), ty) => return Err(self.incompatible(ty, "list")),
            (Kind::Map(..), ty) => return Err(self.incompatible(ty, "map")),
            (_, ty) => return Err(self.incompatible(ty, "struct")),
        })
    }

    fn incompatible(&self, column: &Type, wanted: &str) -> Misfit {
        Misfit::Type(format!(
            "column {} has the type {column}, which cannot change to {wanted}",
            self.path.join(".")
        ))
    }
}

fn is_union(source: &Schema) -> bool {
    let name = source.name.as_deref().and_then(|it| it.strip_prefix("io.confluent.connect."));
    name.is_some_and(|name| matches!(name.split('.').nth(1), Some("Union" | "OneOf")))
}

const RANKS: usize = 3;
/// What a field's column may be known by, the strongest first.
type Identities = [Vec<String>; RANKS];

fn role_of(role: Role, field: &connector::Field) -> Role {
    let is_empty = matches!(&field.schema.kind, Kind::Struct(fields) if fields.is_empty());
    if is_empty && role == Role::Field { Role::Empty } else { role }
}

fn identities(role: Role, record: &Schema, field: &connector::Field) -> Identities {
    let role = role_of(role, field);
    let name = vec![role.of(&field.name)];
    let message = record.name.as_deref().unwrap_or_default();
    // Kafka Connect numbers fields by position, so a new column may get a dropped one's number.
    let is_generated = matches!(message, "Key" | "Value") || message.starts_with("ConnectDefault");
    if let Some(number) = table::field_number(&field.schema).filter(|_| !is_generated) {
        let number = role.of_number(message, number);
        return [vec![format!("{number}:{}", field.name)], name, vec![number]];
    }
    let aliases: Vec<_> = table::aliases(&field.schema).map(|alias| role.of(alias)).collect();
    // A renamed field keeps its column when a new field takes its former name.
    if aliases.is_empty() { [Vec::new(), name, aliases] } else { [name, Vec::new(), aliases] }
}
