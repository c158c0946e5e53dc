//! Serde's `Deserializer` for a [`Decoded`].

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{Deserializer, IntoDeserializer, Visitor};

use super::{Branch, Decoded, DecodedField, JSON_TEXT, invalid, is_same_name, widen};
use crate::Error;
use crate::decimal::Decimal;

/// The `expecting` text of the visitor with which serde buffers the value of an untagged enum.
const UNTAGGED_EXPECTS: &str = "any value";

type Name = &'static str;
type Names = &'static [Name];
type Result<T> = std::result::Result<T, Error>;

impl IntoDeserializer<'_, Error> for Decoded {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl Decoded {
    /// The value as an integer, if it is one. The keys of maps are strings.
    fn integer(self) -> Self {
        let form = self.form(|it| matches!(it, Self::Int(_)));
        let whole = match &form {
            Self::Text(digits) | Self::Decimal(digits) => digits
                .parse()
                .ok()
                .or_else(|| Decimal::parse(digits)?.with_scale(0)?.to_text().parse().ok()),
            _ => None,
        };
        whole.map_or(form, Self::Int)
    }

    fn float(self) -> Result<f64> {
        match self.form(|it| matches!(it, Self::Int(_))) {
            Self::Float(value) => Ok(widen(value)),
            Self::Double(value) => Ok(value),
            Self::Int(value) => Ok(value as f64),
            Self::Decimal(text) | Self::Text(text) => {
                text.parse().map_err(|_| invalid("expected a float, found a string"))
            }
            other => Err(invalid(format!("expected a float, found {}", other.into_datum().kind()))),
        }
    }
}

impl DecodedField {
    /// The key and value for a struct with these fields, which may have one for a whole oneof.
    fn entry(self, fields: Names) -> (Decoded, Decoded) {
        let has = |name: &str| fields.contains(&name);
        let Self { key, proto_name, oneof, value } = self;
        match (proto_name.filter(|_| !has(&key)), oneof) {
            (Some(name), _) if has(&name) => (Decoded::Text(name), value),
            (Some(name), Some(oneof)) if has(&oneof) => {
                let short_name = Some(name.clone());
                let branch = Branch { full_name: name, short_name, is_ambiguous: true, value };
                (Decoded::Text(oneof), Decoded::Branch(Box::new(branch)))
            }
            (Some(_), _) => {
                // The `.proto` file may have `orderId` for the struct's `order_id`.
                let snake = fields.iter().find(|it| it.contains('_') && is_same_name(it, &key));
                (Decoded::Text(snake.map_or(key, |it| (*it).to_owned())), value)
            }
            (None, _) => (Decoded::Text(key), value),
        }
    }
}

impl Branch {
    /// Whether the value without its branch would be misread: by an untagged enum, which takes its
    /// first variant that fits, or as a string that stands for bytes or a number.
    fn misleads(&self, visitor: &dyn serde::de::Expected) -> bool {
        let is_literal = matches!(self.value, Decoded::Text(_) | Decoded::Object(_));
        self.is_ambiguous && (!is_literal || visitor.to_string() == UNTAGGED_EXPECTS)
    }

    fn variant(&self, variants: Names) -> Option<Name> {
        let exact = variants.iter().copied().find(|name| *name == self.full_name);
        exact.or_else(|| {
            let short_name = self.short_name.as_ref()?;
            variants.iter().copied().find(|name| is_same_name(name, short_name))
        })
    }
}

fn visit_variant<'de, V: Visitor<'de>>(name: &str, value: Decoded, visitor: V) -> Result<V::Value> {
    let entry = MapDeserializer::new(std::iter::once((name, value)));
    visitor.visit_enum(MapAccessDeserializer::new(entry))
}

macro_rules! forward {
    ($($target:ident: $($method:ident($($type:ty),*))*;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, $(_: $type,)* visitor: V) -> Result<V::Value> {
            self.$target(visitor)
        }
    )*)*};
}

impl<'de> Deserializer<'de> for Decoded {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Null => visitor.visit_unit(),
            Self::Bool(value) => visitor.visit_bool(value),
            Self::Int(value) => match (u64::try_from(value), i64::try_from(value)) {
                (Ok(value), _) => visitor.visit_u64(value),
                (_, Ok(value)) => visitor.visit_i64(value),
                _ => visitor.visit_i128(value),
            },
            Self::Float(value) => Self::Double(widen(value)).deserialize_any(visitor),
            Self::Double(value) if value.is_finite() => visitor.visit_f64(value),
            // `serde_json::Value` would turn a NaN into a null, and rejects bytes.
            Self::Double(_) | Self::Bytes(_) => {
                visitor.visit_string(self.untyped_text().unwrap_or_default())
            }
            Self::Decimal(digits) => match Self::exact_number(&digits) {
                Some(number) => number.deserialize_any(visitor),
                None => visitor.visit_string(digits),
            },
            Self::Text(text) => visitor.visit_string(text),
            Self::Array(items) => SeqDeserializer::new(items.into_iter()).deserialize_any(visitor),
            Self::Object(_) => self.deserialize_struct("", &[], visitor),
            Self::Branch(branch) if branch.misleads(&visitor) => Err(invalid(format!(
                "the branch '{}' would be taken for another one; read it into an enum with a \
                 variant of that name, without #[serde(untagged)]",
                branch.full_name
            ))),
            Self::Branch(_) | Self::Either(_) => self.form(|_| false).deserialize_any(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Text(key) if key == "true" || key == "false" => visitor.visit_bool(key == "true"),
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.integer().deserialize_any(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_f64(self.float()?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Decimal(digits) => visitor.visit_string(digits),
            Self::Either(_) => self.form(|_| false).deserialize_string(visitor),
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.form(|_| false) {
            Self::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.form(|_| false) {
            Self::Bytes(bytes) => SeqDeserializer::new(bytes.into_iter()).deserialize_any(visitor),
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if matches!(self, Self::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Object(fields) if fields.is_empty() => visitor.visit_unit(),
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: Name,
        visitor: V,
    ) -> Result<V::Value> {
        if name.starts_with(JSON_TEXT) {
            let entry = (name, self.into_datum().to_string());
            return visitor.visit_map(MapDeserializer::new(std::iter::once(entry)));
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: Name,
        names: Names,
        visitor: V,
    ) -> Result<V::Value> {
        match self.form(|it| matches!(it, Self::Object(_))) {
            Self::Object(fields) => {
                let entries = fields.into_iter().map(|field| field.entry(names));
                MapDeserializer::new(entries).deserialize_any(visitor)
            }
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: Name,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value> {
        match self {
            Self::Branch(branch) => match branch.variant(variants) {
                Some(variant) => visit_variant(variant, branch.value, visitor),
                None => branch.value.deserialize_enum(name, variants, visitor).map_err(|error| {
                    invalid(format!("{name} has no variant for '{}': {error}", branch.full_name))
                }),
            },
            Self::Either(_) => self.form(|_| false).deserialize_enum(name, variants, visitor),
            Self::Text(symbol) => visitor.visit_enum(symbol.into_deserializer()),
            Self::Object(mut fields) if fields.len() == 1 => {
                let field = fields.remove(0);
                visit_variant(&field.key, field.value, visitor)
            }
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    forward! {
        deserialize_i128: deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64()
            deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
            deserialize_u128();
        deserialize_string: deserialize_char() deserialize_str() deserialize_identifier();
        deserialize_f64: deserialize_f32();
        deserialize_byte_buf: deserialize_bytes();
        deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(Name, usize);
        deserialize_unit: deserialize_unit_struct(Name);
        deserialize_any: deserialize_map();
    }
}
