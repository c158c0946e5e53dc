//! JSON without a schema: a column for each top-level field, with a declared or an inferred type.

use std::collections::HashMap;
use std::sync::Arc;

use config::iceberg::DeclaredColumn;
use connector::{Kind, Schema, Value};
use iceberg::{Field, Type};
use schema::json::{Json, Number, Value as JsonValue};
use topic_rows::debezium::is_unavailable_json;
use topic_rows::infer::{EXACT_MAX, JsonType};

use crate::cell::{Cell, exact};
use crate::columns::{Columns, Note, Role, TOP, position};
use crate::sample::Sample;
use crate::table::Table;

/// Further fields, and those with longer names, stay in `_rest`.
const FIELDS_MAX: usize = 200;
const NAME_BYTES_MAX: usize = 255;

/// What decides the types besides the record.
#[derive(Clone, Copy)]
pub(crate) struct Hints<'a> {
    pub(crate) declared: &'a [DeclaredColumn],
    pub(crate) sample: &'a Sample,
    /// Whether the JSON is the row of a change event.
    pub(crate) is_captured: bool,
}

/// The columns by the names of their fields; `None` if a column was dropped.
#[derive(Default)]
pub(crate) struct JsonColumns(HashMap<String, Option<Column>>);

struct Column {
    at: usize,
    cell: Cell,
    /// Its type, if later records may change that.
    inferred: Option<JsonType>,
    has_large: bool,
}

/// What a field needs before it is written. Columns are given by their positions.
enum Step {
    Add(Cell),
    Retype(usize, JsonType),
    NoteLarge(usize),
}

impl JsonColumns {
    pub(crate) fn new(columns: &Columns, fields: &[Field]) -> Self {
        let all = columns.top_fields(Role::Field).map(|(name, id)| {
            let column = |at: usize| {
                let cell = Cell::stored(columns, name, &fields[at]);
                let inferred = cell
                    .json_type()
                    .filter(|_| !columns.is_legacy && can_retype(columns, &fields[at]));
                Column { at, cell, inferred, has_large: columns.note(Note::Large, id).is_some() }
            };
            (name.to_owned(), position(fields, id).map(column))
        });
        JsonColumns(all.collect())
    }

    pub(crate) fn must_evolve(&self, json: &Json, hints: Hints<'_>) -> bool {
        json.as_object().into_iter().flatten().any(|it| self.step(it.0, it.1, hints).is_some())
    }

    fn step(&self, name: &str, json: &Json, hints: Hints<'_>) -> Option<Step> {
        let found = JsonType::of(json);
        if found == Some(JsonType::Null) {
            return None;
        }
        let tally = || hints.sample.tally(name, hints.is_captured);
        let Some(column) = self.0.get(name) else {
            return match hints.declared.iter().find(|it| it.name.eq_ignore_ascii_case(name)) {
                // Each letter case of a name has its own column, so these need a limit too.
                Some(it) if self.0.len() < 2 * FIELDS_MAX => Some(Step::Add(Cell::declared(it.ty))),
                _ if self.0.len() >= FIELDS_MAX || name.len() > NAME_BYTES_MAX => None,
                _ => found.map(|own| Step::Add(Cell::inferred(tally().usual().unwrap_or(own)))),
            };
        };
        let Column { at, inferred, has_large, .. } = *column.as_ref()?;
        match (inferred?, found?) {
            (JsonType::Integer, JsonType::Integer) => {
                let is_large = json.as_number()?.as_i64()?.unsigned_abs() > EXACT_MAX;
                (is_large && !has_large).then_some(Step::NoteLarge(at))
            }
            (JsonType::Integer, JsonType::Number) => {
                (!has_large && !tally().has_large).then_some(Step::Retype(at, JsonType::Number))
            }
            (JsonType::Number, JsonType::Integer) => None,
            (own, found) if own == found || !hints.sample.is_whole || is_unavailable_json(json) => {
                None
            }
            (_, found) => {
                let fits = |it: &JsonType| {
                    *it == found || (*it, found) == (JsonType::Number, JsonType::Integer)
                };
                tally().usual().filter(fits).map(|usual| Step::Retype(at, usual))
            }
        }
    }

    pub(crate) fn evolve(
        &self,
        json: &Json,
        hints: Hints<'_>,
        columns: &mut Columns,
        fields: &mut Vec<Field>,
    ) {
        // Another program may have added a dropped column again.
        let dropped =
            columns.top_fields(Role::Field).filter(|(_, id)| position(fields, *id).is_none());
        let dropped: Vec<_> = dropped.map(|(name, id)| (name.to_owned(), id)).collect();
        for (name, id) in dropped {
            columns.place((TOP, fields), (Role::Field, &name), Some(id), None);
        }
        let mut count = self.0.len();
        for (name, json) in json.as_object().into_iter().flatten() {
            match self.step(name, json, hints) {
                Some(Step::Add(cell))
                    if count < FIELDS_MAX * (1 + usize::from(cell.digits.is_some())) =>
                {
                    count += 1;
                    let placed =
                        columns.place((TOP, fields), (Role::Field, name), None, Some(&cell.ty));
                    if let Some(at) = placed.filter(|at| cell.is_json && fields[*at].ty == cell.ty)
                    {
                        columns.within(TOP).insert(Role::Json.of(name), fields[at].id);
                    }
                }
                Some(Step::Retype(at, to)) => {
                    retype(columns, name, &mut fields[at], &Cell::inferred(to))
                }
                Some(Step::NoteLarge(at)) => columns.set_note(Note::Large, fields[at].id, 1),
                Some(Step::Add(_)) | None => {}
            }
        }
        declare(hints.declared, columns, fields);
    }

    /// Fills the columns, and returns the JSON of what fits none.
    pub(crate) fn fill(
        &self,
        mut json: Json,
        row: &mut [Value],
        mut unavailable: Option<&mut Vec<usize>>,
    ) -> Option<String> {
        if let JsonValue::Object(object) = &mut json.value {
            object.retain(|name, json| {
                let column = match self.0.get(name) {
                    _ if json.value == JsonValue::Null => return false,
                    None => return true,
                    Some(None) => return false,
                    Some(Some(column)) => column,
                };
                if let Some(unavailable) =
                    unavailable.as_mut().filter(|_| is_unavailable_json(json))
                {
                    unavailable.push(column.at);
                    return false;
                }
                row[column.at] = column.cell.read(json);
                row[column.at].is_null()
            });
            if object.is_empty() {
                return None;
            }
        }
        Some(json.to_string())
    }
}

/// Adds the declared columns, or gives them their types. In a table of the first layout, only
/// `long` becomes `double`, which earlier releases can write too.
pub(crate) fn declare(declared: &[DeclaredColumn], columns: &mut Columns, fields: &mut Vec<Field>) {
    for DeclaredColumn { name, ty } in declared {
        let known = columns.top_fields(Role::Field).filter(|it| it.0.eq_ignore_ascii_case(name));
        let known: Vec<_> = known.map(|it| (it.0.to_owned(), it.1)).collect();
        let cell = Cell::declared(*ty);
        if known.is_empty() && !columns.is_legacy {
            columns.reserve(fields, name, cell.ty.clone());
        }
        for (name, id) in known {
            if let Some(at) = position(fields, id)
                && (!columns.is_legacy || (fields[at].ty == Type::Long && cell.ty == Type::Double))
            {
                retype(columns, &name, &mut fields[at], &cell);
            }
        }
    }
}

/// Says why a column that records have filled lacks its declared type, if it does.
pub(crate) fn unapplied(declared: &DeclaredColumn, table: &Table) -> Option<String> {
    let (columns, fields) = (&table.columns, &table.schema.fields);
    let find = |name: &str| {
        let mut all = columns.top_fields(Role::Field).chain(columns.top_fields(Role::Key));
        all.find(|it| it.0.eq_ignore_ascii_case(name)).and_then(|it| position(fields, it.1))
    };
    let Some(at) = find(&declared.name) else {
        let parent = find(declared.name.split_once('.')?.0);
        return parent.map(|_| format!("{} is not a top-level column", declared.name));
    };
    let (column, wanted) = (&fields[at], Cell::declared(declared.ty).ty);
    // A wider type holds every declared value.
    if column.ty == wanted || wanted.widens_to(&column.ty) {
        return None;
    }
    let reason = if columns.key.contains(&column.id) {
        "as in the records' keys"
    } else if table.has_plain_json() {
        "until you run `ottla table rebuild`"
    } else {
        "since the values are not JSON without a schema"
    };
    Some(format!("{} stays {}, {reason}", column.name, column.ty))
}

fn can_retype(columns: &Columns, column: &Field) -> bool {
    let is_fixed = columns.pinned.contains(&column.id) || columns.key.contains(&column.id);
    !is_fixed && column.ty.is_primitive() && column.ty != Type::Binary
}

/// Changes how the column of the member `name` takes its values. [`unapplied`] reports a declared
/// column that cannot change.
fn retype(columns: &mut Columns, name: &str, column: &mut Field, to: &Cell) {
    let from = Cell::stored(columns, name, column);
    if (&from.ty, from.is_json) != (&to.ty, to.is_json) {
        if !can_retype(columns, column) {
            return;
        }
        columns.set_note(Note::Rewritten, column.id, from.is_json.into());
        columns.replace(column, to.ty.clone());
        if to.is_json {
            columns.within(TOP).insert(Role::Json.of(name), column.id);
        } else {
            columns.within(TOP).remove(&Role::Json.of(name));
        }
    }
    if let Some(digits) = to.digits {
        columns.set_note(Note::Declared, column.id, digits);
    }
}

fn type_of(json: &Json) -> Option<(Type, Kind)> {
    Some(match &json.value {
        JsonValue::Null | JsonValue::Number(Number::Big(_)) => return None,
        JsonValue::Bool(_) => (Type::Boolean, Kind::Boolean),
        JsonValue::Number(Number::Int(_)) => (Type::Long, Kind::Int64),
        JsonValue::Number(_) => (Type::Double, Kind::Float64),
        _ => (Type::String, Kind::String),
    })
}

/// Reads keys with the types of the key columns, which a `null` or a `2` does not tell.
pub(crate) struct JsonKey {
    schema: Arc<Schema>,
    types: Vec<Type>,
}

impl JsonKey {
    /// `None` unless the key has fields, all with types of JSON.
    pub(crate) fn new(columns: &Columns, fields: &[Field]) -> Option<Self> {
        let (mut named, mut types) = (Vec::new(), Vec::new());
        for (name, id) in columns.top_fields(Role::Key) {
            let ty = &fields[position(fields, id)?].ty;
            let kind = match ty {
                Type::Boolean => Kind::Boolean,
                Type::Long => Kind::Int64,
                Type::Double => Kind::Float64,
                Type::String => Kind::String,
                _ => return None,
            };
            named.push((name, Schema::new(kind)));
            types.push(ty.clone());
        }
        (!types.is_empty()).then(|| JsonKey { schema: Schema::of_fields(named).into(), types })
    }

    /// `None` if the key has other fields, or values that do not fit.
    pub(crate) fn read(&self, json: &Json) -> Option<(Arc<Schema>, Value)> {
        let object = json.as_object().filter(|it| it.len() == self.types.len())?;
        let values = self.schema.fields().iter().zip(&self.types).map(|(field, ty)| {
            let json = object.get(&*field.name)?;
            Some(exact(json, ty)).filter(|it| !it.is_null() || json.value == JsonValue::Null)
        });
        Some((Arc::clone(&self.schema), Value::Struct(values.collect::<Option<_>>()?)))
    }
}

/// Gives the key of an upsert table a schema, if it is an object with fields.
pub(crate) fn infer_key(json: &Json) -> Option<(Arc<Schema>, Value)> {
    let object = json.as_object().filter(|it| (1..=FIELDS_MAX).contains(&it.len()))?;
    let fields = object.iter().map(|(name, json)| {
        let (kind, value) = match type_of(json).map(|(ty, kind)| (kind, exact(json, &ty))) {
            _ if json.value == JsonValue::Null => (Kind::String, Value::Null),
            None | Some((_, Value::Null)) => (Kind::String, Value::text(json.to_string())),
            Some(typed) => typed,
        };
        ((name.as_str(), Schema::new(kind)), value)
    });
    let (fields, values): (Vec<_>, Vec<_>) = fields.unzip();
    Some((Schema::of_fields(fields).into(), Value::Struct(values)))
}
