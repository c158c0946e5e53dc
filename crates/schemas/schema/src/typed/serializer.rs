//! Serde's `Serializer` for a [`Datum`].

use serde::ser::{self, Serialize};

use super::{JSON_TEXT, Origin, invalid, widen};
use crate::Error;
use crate::json::Number;

type Name = &'static str;
type Datum = super::Datum<'static>;
type Fields = super::Fields<'static>;
type Result<T = Datum> = std::result::Result<T, Error>;

impl Datum {
    /// Serializes a Rust value.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Result {
        value.serialize(Serializer)
    }

    fn in_variant(self, variant: Option<Name>) -> Self {
        let Some(name) = variant else { return self };
        Self::Object(Fields::from_iter([(name.into(), self)]), Origin::Variant)
    }
}

pub(super) fn integer<T: TryInto<i64> + ToString + Copy>(value: T) -> Datum {
    let big = |_| Number::Big(value.to_string().into());
    Datum::Number(value.try_into().map_or_else(big, Number::Int))
}

struct Serializer;

macro_rules! scalars {
    ($($method:ident($($argument:tt: $type:ty),*) => $datum:expr;)*) => {$(
        fn $method(self, $($argument: $type),*) -> Result {
            Ok($datum)
        }
    )*};
}

impl ser::Serializer for Serializer {
    type Ok = Datum;
    type Error = Error;
    type SerializeSeq = Array;
    type SerializeTuple = Array;
    type SerializeTupleStruct = Array;
    type SerializeTupleVariant = Array;
    type SerializeMap = Object;
    type SerializeStruct = Object;
    type SerializeStructVariant = Object;

    scalars! {
        serialize_bool(value: bool) => Datum::Bool(value);
        serialize_i8(value: i8) => integer(value);
        serialize_i16(value: i16) => integer(value);
        serialize_i32(value: i32) => integer(value);
        serialize_i64(value: i64) => integer(value);
        serialize_i128(value: i128) => integer(value);
        serialize_u8(value: u8) => integer(value);
        serialize_u16(value: u16) => integer(value);
        serialize_u32(value: u32) => integer(value);
        serialize_u64(value: u64) => integer(value);
        serialize_u128(value: u128) => integer(value);
        serialize_f32(value: f32) => Datum::Number(Number::Float(widen(value)));
        serialize_f64(value: f64) => Datum::Number(Number::Float(value));
        serialize_char(value: char) => Datum::Text(value.to_string().into());
        serialize_str(value: &str) => Datum::Text(value.to_owned().into());
        serialize_bytes(value: &[u8]) => Datum::Bytes(value.into());
        serialize_none() => Datum::Null;
        serialize_unit() => Datum::Null;
        serialize_unit_struct(_: Name) => Datum::Null;
        serialize_unit_variant(_: Name, _: u32, variant: Name) => Datum::Symbol(variant);
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        Datum::of(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result {
        Datum::of(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result {
        Ok(Datum::of(value)?.in_variant(Some(variant)))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Array> {
        Ok(Array::default())
    }

    fn serialize_tuple(self, _: usize) -> Result<Array> {
        Ok(Array::default())
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Array> {
        Ok(Array::default())
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Result<Array> {
        Ok(Array { variant: Some(variant), ..Array::default() })
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Object> {
        Ok(Object::default())
    }

    fn serialize_struct(self, name: Name, length: usize) -> Result<Object> {
        Ok(Object { name: Some(name), fields: Fields::with_capacity(length), ..Object::default() })
    }

    fn serialize_struct_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Result<Object> {
        Ok(Object { variant: Some(variant), ..Object::default() })
    }
}

#[derive(Default)]
struct Array {
    items: Vec<Datum>,
    variant: Option<Name>,
}

impl Array {
    fn add(&mut self, value: Datum) {
        self.items.push(value);
    }

    fn finish(self) -> Result {
        Ok(Datum::Array(self.items).in_variant(self.variant))
    }
}

#[derive(Default)]
struct Object {
    fields: Fields,
    name: Option<Name>,
    variant: Option<Name>,
    /// The key of a map whose value comes next.
    key: String,
}

impl Object {
    fn add(&mut self, name: Name, value: Datum) {
        self.fields.insert(name.into(), value);
    }

    fn finish(self) -> Result {
        if self.name.is_some_and(|name| name.starts_with(JSON_TEXT))
            && let Some(Datum::Text(text)) = self.fields.values().next()
        {
            return super::Datum::parse(text).map(super::Datum::into_owned);
        }
        let origin = self.name.map_or(Origin::Map, Origin::Struct);
        Ok(Datum::Object(self.fields, origin).in_variant(self.variant))
    }
}

macro_rules! compounds {
    ($($trait:ident for $type:ident: $method:ident($($name:ident)?);)*) => {$(
        impl ser::$trait for $type {
            type Ok = Datum;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<()> {
                Datum::of(value).map(|value| self.add($($name,)? value))
            }

            fn end(self) -> Result {
                self.finish()
            }
        }
    )*};
}

compounds! {
    SerializeSeq for Array: serialize_element();
    SerializeTuple for Array: serialize_element();
    SerializeTupleStruct for Array: serialize_field();
    SerializeTupleVariant for Array: serialize_field();
    SerializeStruct for Object: serialize_field(name);
    SerializeStructVariant for Object: serialize_field(name);
}

impl ser::SerializeMap for Object {
    type Ok = Datum;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.key = match Datum::of(key)? {
            Datum::Text(text) => text.into_owned(),
            Datum::Symbol(name) => name.to_owned(),
            key @ (Datum::Bool(_) | Datum::Number(_)) if key.is_finite() => key.to_string(),
            key => return Err(invalid(format!("the key of a map cannot be {}", key.kind()))),
        };
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.fields.insert(std::mem::take(&mut self.key).into(), Datum::of(value)?);
        Ok(())
    }

    fn end(self) -> Result {
        self.finish()
    }
}
