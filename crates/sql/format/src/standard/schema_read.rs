//! Converts the data of a record's schema to the types of the columns.

use std::sync::Arc;

use connector::debezium::UNAVAILABLE;
use connector::definition::Definition;
use connector::{Kind, Schema, Value as Data};
use convert::{Item, Projection};
use sql_scalar::{Field, Type};
use sql_types::{Decimal, SmolStr, Value};

use super::infer::inferred_type;
use super::json_read::{Target, without_unit};
use super::lineage::{Location, SourceColumn, not_loaded};
use super::text::{self, Unit, invalid};
use super::{Convention, find_name, json_write, logical};
use crate::Result;
use crate::debezium::unavailable;
use crate::json::put;
use crate::number::unread;
use crate::registry::infer::scale;

/// A mismatch fails only the values that meet it.
pub(super) enum Conversion {
    Scalar(Leaf),
    Array(Box<Conversion>),
    /// With the number of the type's fields.
    Record(Members, usize),
    /// Anything else can only be read as JSON.
    Json(Arc<Schema>, Type),
}

pub(super) struct Leaf {
    /// The type that the schema stands for.
    from: Type,
    to: Type,
    unit: Unit,
    scale: i32,
    is_debezium: bool,
}

/// The value of a field: in a struct that was read whole, or an item of a projection.
pub(super) trait Source {
    fn convert(&self, conversion: &Conversion) -> Result<Value>;
    fn is_null(&self) -> bool;
    fn is_unavailable(&self) -> bool;
}

impl Source for Data {
    fn convert(&self, conversion: &Conversion) -> Result<Value> {
        conversion.apply(self)
    }

    fn is_null(&self) -> bool {
        matches!(self, Data::Null)
    }

    fn is_unavailable(&self) -> bool {
        topic_rows::debezium::is_unavailable(self)
    }
}

impl Source for Item<'_> {
    #[inline]
    fn convert(&self, conversion: &Conversion) -> Result<Value> {
        match (self, conversion) {
            (Item::Value(data), _) => conversion.apply(data),
            (Item::Text(text), Conversion::Scalar(leaf)) => leaf.text(text),
            (Item::Bytes(bytes), Conversion::Scalar(leaf)) => leaf.bytes(bytes),
            _ => conversion.apply(&self.to_value()),
        }
    }

    fn is_null(&self) -> bool {
        matches!(self, Item::Value(Data::Null))
    }

    fn is_unavailable(&self) -> bool {
        topic_rows::debezium::is_unavailable_item(self)
    }
}

/// Where a field's value is.
#[derive(Clone, Copy)]
struct Position {
    in_schema: usize,
    /// The same, unless the values are the items of a projection.
    in_values: usize,
}

impl From<usize> for Position {
    fn from(at: usize) -> Self {
        Position { in_schema: at, in_values: at }
    }
}

/// A field that a wanted column has.
struct Member {
    name: SmolStr,
    position: Position,
    /// The position in the row.
    slot: usize,
    conversion: Conversion,
}

impl Member {
    fn new(column: &Field, index: usize, slot: usize, conversion: Conversion) -> Self {
        Member { name: column.name.clone(), position: index.into(), slot, conversion }
    }

    #[inline]
    fn read(&self, values: &[impl Source]) -> Result<Value> {
        let Some(value) = values.get(self.position.in_values) else { return Ok(Value::Null) };
        value.convert(&self.conversion).map_err(|error| error.inside(&self.name))
    }

    fn is_unavailable(&self, values: &[impl Source]) -> bool {
        values.get(self.position.in_values).is_some_and(Source::is_unavailable)
    }
}

#[derive(Default)]
pub(super) struct Members {
    read: Vec<Member>,
    /// The fields of a key that have no column.
    unread: Vec<(Position, String)>,
    /// The wanted fields that the schema lacks.
    pub(super) missing: Vec<usize>,
    /// The positions in the row of the columns that are newer than the schema, with their values.
    fills: Vec<(usize, Value)>,
    /// A wanted column whose values are newer than the schema.
    not_loaded: Option<SmolStr>,
    /// A wanted field whose values a later type has replaced.
    pub(super) replaced: Option<usize>,
}

impl Members {
    pub(super) fn new(schema: &Schema, target: Target<'_>, is_debezium: bool) -> Self {
        let mut read = Vec::new();
        let mut unread = Vec::new();
        let names = schema.fields().iter().map(|field| &*field.name);
        for (index, source) in schema.fields().iter().enumerate() {
            let is_best =
                |at: &usize| find_name(names.clone(), &target.fields[*at].name) == Some(index);
            match target
                .find(&source.name)
                .filter(is_best)
                .map(|at| (&target.fields[at], target.slot(at)))
            {
                Some((field, Some(slot))) => {
                    let conversion = Conversion::new(&source.schema, &field.ty, is_debezium);
                    read.push(Member::new(field, index, slot, conversion));
                }
                None if target.is_key => unread.push((index.into(), source.name.to_string())),
                _ => {}
            }
        }
        let is_missing = |at: &usize| {
            target.slot(*at).is_some_and(|slot| read.iter().all(|member| member.slot != slot))
        };
        let missing = (0..target.fields.len()).filter(is_missing).collect();
        Members { read, unread, missing, ..Members::default() }
    }

    /// As [`Self::new`] for the row of a change event, whose table may have had other columns then.
    /// `columns` are as the target's fields.
    pub(super) fn of_event(
        schema: &Schema,
        target: Target<'_>,
        columns: &[SourceColumn],
        has_key: bool,
    ) -> Self {
        let definition = Definition::of(schema);
        if definition.is_none() && !columns.iter().any(SourceColumn::is_copied) {
            return Self::new(schema, target, true);
        }
        let mut members = Members::default();
        for (at, (field, column)) in target.fields.iter().zip(columns).enumerate() {
            let Some(slot) = target.slot(at) else { continue };
            let location = column.locate(field, schema, definition.as_ref());
            // A relation that has seen the column in earlier rows must not mix the two.
            if matches!(location, Location::Missing | Location::Namesake(_)) {
                members.missing.push(at);
            }
            match location {
                Location::Field(index) | Location::Namesake(index) => {
                    let conversion =
                        Conversion::new(&schema.fields()[index].schema, &field.ty, true);
                    members.read.push(Member::new(field, index, slot, conversion));
                }
                Location::Before(value) => members.fills.push((slot, value)),
                Location::Missing => {}
                Location::NotLoaded if has_key => members.not_loaded = Some(field.name.clone()),
                // Without a key, the delete of such a row finds it by its other columns.
                Location::NotLoaded => {}
                Location::Replaced => members.replaced = Some(at),
            }
        }
        members
    }

    /// Adds the fields that are read to a projection, whose items are then the values to pass. `row` is
    /// the path of the struct that has them.
    pub(super) fn project(&mut self, projection: &mut Projection, row: &[usize]) {
        let read = self.read.iter_mut().map(|it| &mut it.position);
        for position in read.chain(self.unread.iter_mut().map(|(position, _)| position)) {
            position.in_values = projection.take(&[row, &[position.in_schema]].concat());
        }
    }

    /// Returns each wanted field whose value cannot be converted, with the type of that value.
    pub(super) fn misfits(
        &self,
        schema: &Schema,
        target: Target<'_>,
        values: &[impl Source],
    ) -> Vec<(usize, Type)> {
        let mut misfits = Vec::new();
        for member in &self.read {
            if !member.is_unavailable(values) && member.read(values).is_err() {
                let found = inferred_type(&schema.fields()[member.position.in_schema].schema).ok();
                misfits.extend(target.find(&member.name).zip(found));
            }
        }
        misfits
    }

    fn fill(&self, row: &mut [Value]) -> Result<()> {
        for (slot, value) in &self.fills {
            row[*slot] = value.clone();
        }
        self.not_loaded.as_ref().map_or(Ok(()), |name| Err(not_loaded(name)))
    }

    /// As [`Self::read`], with [`Value::unchanged`] for the placeholder of a TOASTed value.
    pub(super) fn read_partial(&self, values: &[impl Source], row: &mut [Value]) -> Result<()> {
        for member in &self.read {
            let is_unchanged = member.is_unavailable(values);
            row[member.slot] =
                if is_unchanged { Value::unchanged() } else { member.read(values)? };
        }
        self.fill(row)
    }

    pub(super) fn read(&self, values: &[impl Source], row: &mut [Value]) -> Result<()> {
        for member in &self.read {
            row[member.slot] = member.read(values)?;
        }
        self.fill(row)?;
        let has_value = |at: usize| values.get(at).is_some_and(|value| !value.is_null());
        let found = self.unread.iter().find(|(position, _)| has_value(position.in_values));
        found.map_or(Ok(()), |(_, name)| Err(unread(name)))
    }
}

impl Conversion {
    pub(super) fn new(schema: &Arc<Schema>, ty: &Type, is_debezium: bool) -> Self {
        let is_json = matches!(ty, Type::Json | Type::Jsonb) && schema.kind != Kind::String;
        match (logical::scalar_type(schema), &schema.kind, ty) {
            (Some(from), ..) if !is_json => {
                Conversion::Scalar(Leaf::new(schema, from, ty.clone(), is_debezium))
            }
            (_, Kind::Array(item), Type::Array(ty)) => {
                Conversion::Array(Box::new(Self::new(item, ty, is_debezium)))
            }
            (_, Kind::Struct(_), Type::Record(fields)) => Conversion::Record(
                Members::new(schema, Target::all(fields), is_debezium),
                fields.len(),
            ),
            _ => Conversion::Json(Arc::clone(schema), ty.clone()),
        }
    }

    pub(super) fn apply(&self, data: &Data) -> Result<Value> {
        match (self, data) {
            (_, Data::Null) => Ok(Value::Null),
            (Conversion::Scalar(leaf), _) => leaf.apply(data),
            (Conversion::Array(item), Data::Array(items)) => {
                items.iter().map(|data| item.apply(data)).collect::<Result<_>>().map(Value::Array)
            }
            (Conversion::Record(members, count), Data::Struct(values)) => {
                let mut row = vec![Value::Null; *count];
                members.read(&values[..], &mut row)?;
                Ok(Value::Struct(row.into()))
            }
            (Conversion::Json(schema, ty @ (Type::Json | Type::Jsonb | Type::Text)), _) => {
                let mut json = Vec::new();
                write_json(&mut json, schema, data)?;
                text::parse(&String::from_utf8_lossy(&json), ty)
            }
            (Conversion::Json(_, ty), _) => Err(invalid(ty)),
            _ => Err(crate::Error::invalid("the data does not match its schema")),
        }
    }
}

impl Leaf {
    fn new(schema: &Schema, from: Type, to: Type, is_debezium: bool) -> Self {
        Leaf { from, to, unit: Unit::of(schema), scale: scale(schema), is_debezium }
    }

    fn text(&self, text: &str) -> Result<Value> {
        if self.is_debezium && text == UNAVAILABLE {
            return Err(unavailable());
        }
        text::parse(text, &self.to)
    }

    fn bytes(&self, bytes: &[u8]) -> Result<Value> {
        if self.from != Type::Bytea {
            return self.decimal(bytes, self.scale);
        }
        self.cast(Value::Bytes(bytes.into()))
    }

    fn decimal(&self, bytes: &[u8], scale: i32) -> Result<Value> {
        let number = Decimal::from_bytes(bytes, scale).ok_or_else(|| invalid(&self.to))?;
        text::from_decimal(number, &self.to)
    }

    /// Converts a value of the schema's type to the column's.
    fn cast(&self, value: Value) -> Result<Value> {
        let Leaf { from, to, .. } = self;
        if from == to { Ok(value) } else { text::parse(&text::show(&value, from), to) }
    }

    fn apply(&self, data: &Data) -> Result<Value> {
        let Leaf { from, to, .. } = self;
        let value = match data {
            Data::Int64(number) if matches!(to, Type::Int8) => return Ok(Value::Bigint(*number)),
            Data::String(text) => return self.text(text),
            Data::Bytes(bytes) => return self.bytes(bytes),
            Data::Struct(parts) => match &parts[..] {
                [Data::Int32(scale), Data::Bytes(bytes)] => return self.decimal(bytes, *scale),
                _ => return Err(invalid(to)),
            },
            Data::Boolean(value) => Value::Boolean(*value),
            Data::Float32(number) => Value::Double(f64::from(*number)),
            Data::Float64(number) => Value::Double(*number),
            _ => {
                let number = data.as_integer().ok_or_else(|| invalid(to))?;
                if from.is_integer() || to.is_integer() {
                    return without_unit(number, to, self.is_debezium);
                }
                text::from_integer(number, self.unit, from)?
            }
        };
        self.cast(value)
    }
}

fn write_json(out: &mut Vec<u8>, schema: &Schema, data: &Data) -> Result<()> {
    let scalar = |schema: &Schema, ty: &Type, data| {
        Leaf::new(schema, ty.clone(), ty.clone(), false).apply(data)
    };
    let mut parts = Vec::new();
    match (logical::scalar_type(schema), &schema.kind, data) {
        (.., Data::Null) => {
            return json_write::value(out, &Value::Null, &Type::Jsonb, Convention::Plain);
        }
        (Some(ty), ..) => {
            return json_write::value(out, &scalar(schema, &ty, data)?, &ty, Convention::Plain);
        }
        (_, Kind::Array(item), Data::Array(items)) => {
            parts.extend(items.iter().map(|data| (None, item, data)))
        }
        (_, Kind::Struct(fields), Data::Struct(values)) => {
            parts.extend(
                fields
                    .iter()
                    .zip(values)
                    .map(|(it, data)| (Some(it.name.to_string()), &it.schema, data)),
            );
        }
        (_, Kind::Map(key, item), Data::Map(entries)) => {
            let ty = logical::scalar_type(key).ok_or_else(|| invalid(&Type::Jsonb))?;
            for (name, data) in entries {
                parts.push((Some(text::show(&scalar(key, &ty, name)?, &ty)), item, data));
            }
        }
        _ => return Err(invalid(&Type::Jsonb)),
    }
    let [open, close] = if matches!(data, Data::Array(_)) { *b"[]" } else { *b"{}" };
    out.push(open);
    for (index, (name, schema, data)) in parts.into_iter().enumerate() {
        out.extend((index > 0).then_some(b','));
        if let Some(name) = name {
            put(out, &name);
            out.push(b':');
        }
        write_json(out, schema, data)?;
    }
    out.push(close);
    Ok(())
}
