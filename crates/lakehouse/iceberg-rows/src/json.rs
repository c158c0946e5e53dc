//! JSON without a schema: a column for each top-level field, with a declared or an inferred type.

use std::borrow::Cow;
use std::sync::Arc;

use config::iceberg::DeclaredColumn;
use connector::{Kind, Schema, Value};
use iceberg::{Field, Type};
use schema::json::{Members, Number, View};
use topic_rows::debezium::is_unavailable_json;
use topic_rows::infer::{EXACT_MAX, JsonType, Tally};

use crate::cell::{Cell, exact};
use crate::columns::{Columns, Note, Role, TOP, position};
use crate::row::Rejected;
use crate::sample::Sample;
use crate::table::Table;

/// Further fields, and those with longer names, stay in `_rest`.
const FIELDS_MAX: usize = 200;
const NAME_BYTES_MAX: usize = 255;
/// In the reason of a bad record that is valid JSON.
pub const MISFIT: &str = "has a value that does not fit its column's type";

/// What decides the types besides the record.
#[derive(Clone, Copy)]
pub(crate) struct Hints<'a> {
    pub(crate) declared: &'a [DeclaredColumn],
    pub(crate) sample: &'a Sample,
    /// Whether the JSON is the row of a change event.
    pub(crate) is_captured: bool,
}

#[derive(Default)]
pub(crate) struct JsonColumns {
    /// By the names of their fields; `None` if a column was dropped.
    by_name: Members<'static, Option<Column>>,
    /// The fields with a declared type. As in standard SQL, they match in any letter case.
    declared: Vec<String>,
}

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
            (Cow::Owned(name.to_owned()), position(fields, id).map(column))
        });
        let declared = columns
            .top_fields(Role::Field)
            .filter(|it| !columns.is_legacy && columns.note(Note::Declared, it.1).is_some());
        JsonColumns {
            by_name: all.collect(),
            declared: declared.map(|it| it.0.to_owned()).collect(),
        }
    }

    /// Returns the letter case in which a declared column knows this field.
    fn declared_as(&self, name: &str) -> Option<&str> {
        self.declared.iter().map(String::as_str).find(|it| it.eq_ignore_ascii_case(name))
    }

    pub(crate) fn must_evolve(&self, json: &View<'_>, hints: Hints<'_>) -> bool {
        let Some(object) = json.as_object() else { return false };
        object.iter().any(|(name, json)| self.step(object, name, json, hints).is_some())
    }

    fn step(
        &self,
        object: &Members<'_, View<'_>>,
        name: &str,
        json: &View<'_>,
        hints: Hints<'_>,
    ) -> Option<Step> {
        let found = JsonType::of(json);
        if found == JsonType::Null {
            return None;
        }
        let tally = || hints.sample.tally(name, hints.is_captured);
        let Some(column) = self.by_name.get(name) else {
            if self.declared_as(name).is_some_and(|it| !object.contains_key(it)) {
                return None;
            }
            return match hints.declared.iter().find(|it| it.name.eq_ignore_ascii_case(name)) {
                // Two letter cases in one record are two columns, so these need a limit too.
                Some(it) if self.by_name.len() < 2 * FIELDS_MAX => {
                    Some(Step::Add(Cell::declared(it.ty)))
                }
                _ if self.by_name.len() >= FIELDS_MAX || name.len() > NAME_BYTES_MAX => None,
                _ => Some(Step::Add(Cell::inferred(column_type(with(tally(), json))))),
            };
        };
        let Column { at, inferred, has_large, .. } = *column.as_ref()?;
        let own = inferred?;
        if (own, found) == (JsonType::Integer, JsonType::Integer) {
            let is_large = json.as_number()?.as_i64()?.unsigned_abs() > EXACT_MAX;
            return (is_large && !has_large).then_some(Step::NoteLarge(at));
        }
        if own == found || is_unavailable_json(json) {
            return None;
        }
        if hints.sample.is_whole && column_type(tally()) > own {
            return Some(Step::Retype(at, column_type(tally())));
        }
        if own != JsonType::Integer {
            return None;
        }
        // What the column would need for this value alone, which may be a number in a string.
        let mut alone = with(Tally::default(), json);
        alone.add("0");
        match column_type(alone) {
            JsonType::Integer => (alone.has_large && !has_large).then_some(Step::NoteLarge(at)),
            JsonType::Number if !has_large && !tally().has_large => {
                Some(Step::Retype(at, JsonType::Number))
            }
            _ => None,
        }
    }

    pub(crate) fn evolve(
        &self,
        json: &View<'_>,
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
        let mut count = self.by_name.len();
        let object = json.as_object();
        for (name, json) in object.into_iter().flat_map(Members::iter) {
            match object.and_then(|it| self.step(it, name, json, hints)) {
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

    /// Fills the columns, and returns the JSON of the fields that have none.
    pub(crate) fn fill(
        &self,
        json: View<'_>,
        row: &mut [Value],
        mut unavailable: Option<&mut Vec<usize>>,
    ) -> Result<Option<String>, Rejected> {
        let View::Object(object) = json else { return Ok(Some(json.to_string())) };
        let mut rest = Members::default();
        for (position, (name, json)) in object.into_iter().enumerate() {
            let other_case = || self.declared_as(&name).and_then(|it| self.by_name.get(it));
            let column = match self.by_name.get_near(position, &name).or_else(other_case) {
                _ if json.is_null() => continue,
                Some(None) => continue,
                Some(Some(column)) if row[column.at].is_null() => column,
                _ => {
                    rest.insert(name, json);
                    continue;
                }
            };
            if let Some(unavailable) = unavailable.as_mut().filter(|_| is_unavailable_json(&json)) {
                unavailable.push(column.at);
                continue;
            }
            row[column.at] = column.cell.read(&json);
            if row[column.at].is_null() {
                return Err(Rejected::Bad(format!(
                    "field {name} {MISFIT} {}; iceberg.columns can give it another",
                    column.cell.ty
                )));
            }
        }
        Ok((!rest.is_empty()).then(|| View::Object(rest).to_string()))
    }
}

fn with(mut tally: Tally, json: &View<'_>) -> Tally {
    tally.add(&json.to_string());
    tally
}

/// Iceberg has no type for all numbers. Those that neither `long` nor `double` holds are text.
fn column_type(tally: Tally) -> JsonType {
    match tally.widest() {
        JsonType::Number if tally.has_large => JsonType::Text,
        other => other,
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

/// Warns if a declaration changes the unit of a timestamp column. Its rows cannot be converted,
/// since they do not show whether they were numbers or text.
pub(crate) fn new_unit(declared: &DeclaredColumn, table: &Table) -> Option<String> {
    let (name, cell) = (&declared.name, Cell::declared(declared.ty));
    let id = table.columns.top_fields(Role::Field).find(|it| it.0.eq_ignore_ascii_case(name))?.1;
    let is_time = |ty: &Type| matches!(ty, Type::Timestamp | Type::Timestamptz);
    let is_new = table.columns.note(Note::Declared, id)? != cell.digits?;
    (is_new && is_time(&cell.ty) && is_time(&table.schema.field(id)?.ty)).then(|| {
        format!("earlier rows keep the former unit of {name}, until you run `ottla table rebuild`")
    })
}

/// Warns if the column of a time partition is null in all rows, as after a typing error.
pub(crate) fn unfilled_time(name: &str, table: &Table) -> Option<String> {
    let id = table.schema.fields.iter().find(|it| it.name == name)?.id;
    let mut filled =
        [Role::Field, Role::Key, Role::Own].into_iter().flat_map(|it| table.columns.top_fields(it));
    (table.has_plain_json() && filled.all(|it| it.1 != id))
        .then(|| format!("iceberg.partition.by: no record has had a value for {name}"))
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

fn type_of(json: &View<'_>) -> Option<(Type, Kind)> {
    Some(match json {
        View::Null | View::Number(Number::Big(_)) => return None,
        View::Bool(_) => (Type::Boolean, Kind::Boolean),
        View::Number(Number::Int(_)) => (Type::Long, Kind::Int64),
        View::Number(_) => (Type::Double, Kind::Float64),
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
    pub(crate) fn read(&self, json: &View<'_>) -> Option<(Arc<Schema>, Value)> {
        let object = json.as_object().filter(|it| it.len() == self.types.len())?;
        let values = self.schema.fields().iter().zip(&self.types).map(|(field, ty)| {
            let json = object.get(&field.name)?;
            Some(exact(json, ty)).filter(|it| !it.is_null() || json.is_null())
        });
        Some((Arc::clone(&self.schema), Value::Struct(values.collect::<Option<_>>()?)))
    }
}

/// Gives the key of an upsert table a schema, if it is an object with fields.
pub(crate) fn infer_key(json: &View<'_>) -> Option<(Arc<Schema>, Value)> {
    let object = json.as_object().filter(|it| (1..=FIELDS_MAX).contains(&it.len()))?;
    let fields = object.iter().map(|(name, json)| {
        let (kind, value) = match type_of(json).map(|(ty, kind)| (kind, exact(json, &ty))) {
            _ if json.is_null() => (Kind::String, Value::Null),
            None | Some((_, Value::Null)) => (Kind::String, Value::text(json.to_string())),
            Some(typed) => typed,
        };
        ((name, Schema::new(kind)), value)
    });
    let (fields, values): (Vec<_>, Vec<_>) = fields.unzip();
    Some((Schema::of_fields(fields).into(), Value::Struct(values)))
}
