//! Compatible changes of type that Iceberg cannot make in place, and the rewrite of rows for them.

use bytes::Bytes;
use connector::Value;
use convert::table::parse_json;
use iceberg::value::{decimal, unscaled};
use iceberg::{Field, Properties, Schema, Type};
use schema::json::{Dialect, Json, Object, Value as JsonValue, View};

use crate::cell::Cell;
use crate::columns::{Columns, Note, REST, Role, TOP, position};
use crate::scalar::PRECISION_MAX;

/// Returns the type that holds the values of two types, neither of which widens to the other.
pub(crate) fn common(one: &Type, other: &Type) -> Option<Type> {
    match (one, other) {
        (Type::Int | Type::Long, Type::Float | Type::Double)
        | (Type::Float | Type::Double, Type::Int | Type::Long) => Some(Type::Double),
        (Type::String, Type::Binary) | (Type::Binary, Type::String) => Some(Type::Binary),
        _ => {
            let (one, other) = (digits(one)?, digits(other)?);
            let scale = one.1.max(other.1);
            let precision = one.0.max(other.0) + scale;
            (precision <= PRECISION_MAX).then_some(Type::Decimal { precision, scale })
        }
    }
}

/// The digits of an exact number before and after its point.
fn digits(ty: &Type) -> Option<(u8, u8)> {
    match *ty {
        Type::Int => Some((10, 0)),
        Type::Long => Some((19, 0)),
        Type::Decimal { precision, scale } => Some((precision.checked_sub(scale)?, scale)),
        _ => None,
    }
}

/// Converts a value to a [`common`] type, at any depth. `None` if `to` is no such type.
pub(crate) fn promote(value: &mut Value, from: &Type, to: &Type) -> Option<()> {
    let promoted = match (&mut *value, from, to) {
        (Value::Null, ..) => return Some(()),
        _ if from == to => return Some(()),
        (Value::Struct(values), Type::Struct(from), Type::Struct(to)) => {
            let mut parts = values.iter_mut().zip(from).zip(to);
            return parts.try_for_each(|((value, from), to)| promote(value, &from.ty, &to.ty));
        }
        (Value::Array(items), Type::List(from), Type::List(to)) => {
            return items.iter_mut().try_for_each(|it| promote(it, &from.ty, &to.ty));
        }
        (Value::Map(pairs), Type::Map(_, from), Type::Map(_, to)) => {
            return pairs.iter_mut().try_for_each(|it| promote(&mut it.1, &from.ty, &to.ty));
        }
        (Value::String(text), _, Type::Binary) => {
            Value::Bytes(Bytes::copy_from_slice(text.as_bytes()))
        }
        (Value::Float32(number), _, Type::Double) => Value::Float64((*number).into()),
        (number, _, Type::Double) => Value::Float64(number.as_integer()? as f64),
        (number, _, Type::Decimal { scale, .. }) => {
            let number: i128 = match &*number {
                Value::Bytes(bytes) => unscaled(bytes)?,
                other => other.as_integer()?.into(),
            };
            let factor = 10_i128.checked_pow(scale.checked_sub(digits(from)?.1)?.into())?;
            decimal(number.checked_mul(factor)?)
        }
        _ => return None,
    };
    *value = promoted;
    Some(())
}

/// Turns the rows of a table's files into those of its schema, in which columns were replaced, or
/// added with a default.
pub struct Conversion {
    source: Schema,
    /// The positions and the new types of the top-level columns that a schema has changed.
    promoted: Vec<(usize, Type)>,
    members: Vec<Member>,
    /// The positions of the new columns in which the rows have a value, and those values.
    filled: Vec<(usize, Value)>,
    rest: Option<usize>,
}

/// A column of JSON without a schema. Its values move from and to `_rest` as they fit.
struct Member {
    name: String,
    at: usize,
    from: Cell,
    to: Cell,
}

impl Conversion {
    /// Returns `None` if files of the schema `written` are valid for `current` as they are.
    pub fn new(written: &Schema, current: &Schema, properties: &Properties) -> Option<Self> {
        // `Mapper::bind` stops a table whose properties are invalid.
        let columns = Columns::read(properties, 0).ok()?;
        let (mut source, mut promoted, mut members) =
            (current.fields.clone(), Vec::new(), Vec::new());
        for (at, (old, new)) in source.iter_mut().zip(&current.fields).enumerate() {
            restore(old, written, &columns);
            if let Some(was_json) = columns.note(Note::Rewritten, old.id)
                && let Some((name, _)) = columns.top_fields(Role::Field).find(|it| it.1 == new.id)
            {
                let from = Cell { ty: old.ty.clone(), is_json: was_json == 1, digits: None };
                members.push(Member {
                    name: name.to_owned(),
                    at,
                    from,
                    to: Cell::stored(&columns, name, new),
                });
            } else if *old != *new {
                promoted.push((at, new.ty.clone()));
            }
        }
        let rest = columns.get(TOP, &Role::Own.of(REST)).and_then(|id| position(&source, id));
        let is_new = |at: &usize| written.field(source[*at].id).is_none();
        let fills = crate::lineage::fills(properties).into_iter();
        let fills = fills
            .filter_map(|(id, it)| Some((position(&current.fields, id).filter(is_new)?, it.0)));
        let filled = Vec::from_iter(fills);
        (source != current.fields || !filled.is_empty()).then(|| Conversion {
            filled,
            source: Schema::new(source),
            promoted,
            members,
            rest,
        })
    }

    /// The schema with which to read the files.
    pub fn source(&self) -> &Schema {
        &self.source
    }

    /// Returns `None` if a value would be lost.
    pub fn apply(&self, mut row: Vec<Value>) -> Option<Vec<Value>> {
        for (at, to) in &self.promoted {
            promote(&mut row[*at], &self.source.fields[*at].ty, to)?;
        }
        for (at, value) in &self.filled {
            row[*at].clone_from(value);
        }
        if self.members.is_empty() {
            return Some(row);
        }
        let mut rest = match self.rest.and_then(|at| row[at].as_text()) {
            Some(text) => parse_json(text.as_bytes(), Dialect::Verbatim).ok()?,
            None => Json::from(JsonValue::Object(Box::<Object>::default())),
        };
        let JsonValue::Object(others) = &mut rest.value else {
            // The record is not an object, and has filled no column.
            return self.members.iter().all(|it| row[it.at].is_null()).then_some(row);
        };
        for Member { name, at, from, to } in &self.members {
            let json = match &row[*at] {
                Value::Null => others.shift_remove(name),
                value => Some(from.write(value)?),
            };
            let Some(json) = json else { continue };
            row[*at] = to.read(&View::from(&json));
            if row[*at].is_null() {
                others.insert(name.clone(), json);
            }
        }
        if !others.is_empty() {
            row[self.rest?] = Value::text(rest.to_string());
        } else if let Some(at) = self.rest {
            row[at] = Value::Null;
        }
        Some(row)
    }
}

/// Gives the replaced parts of a column the field IDs and the types that they have in `written`.
fn restore(field: &mut Field, written: &Schema, columns: &Columns) {
    if let Some(old) = columns.replaced_by(field.id).find_map(|id| written.field(id)) {
        (field.id, field.ty) = (old.id, old.ty.clone());
    }
    for child in field.ty.children_mut() {
        restore(child, written, columns);
    }
}
