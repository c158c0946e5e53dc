//! Column types.

use std::fmt;
use std::sync::Arc;

use smol_str::SmolStr;

use crate::Decimal;

/// The largest precision of a declared or inferred DECIMAL.
pub const PRECISION_MAX: u32 = 1_000;

/// The type of a column or expression. Every type is nullable. Cloning is cheap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SqlType {
    Boolean,
    Integer,
    Bigint,
    Double,
    Decimal { precision: u32, scale: u32 },
    String,
    Bytes,
    Time,
    Date,
    Timestamp,
    Array(Arc<SqlType>),
    Map(Arc<SqlType>, Arc<SqlType>),
    Struct(Arc<[Field]>),
}

/// A column, or a field of a struct. The name is case-sensitive.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Field {
    pub name: SmolStr,
    pub ty: SqlType,
}

impl Field {
    pub fn new(name: impl Into<SmolStr>, ty: SqlType) -> Self {
        Field { name: name.into(), ty }
    }
}

impl SqlType {
    pub fn array(item: SqlType) -> Self {
        SqlType::Array(Arc::new(item))
    }

    pub fn map(key: SqlType, value: SqlType) -> Self {
        SqlType::Map(Arc::new(key), Arc::new(value))
    }

    pub fn structure(fields: impl IntoIterator<Item = Field>) -> Self {
        SqlType::Struct(fields.into_iter().collect())
    }

    /// Returns the type of a decimal literal: `1.50` and `0.05` are both DECIMAL(3, 2).
    pub fn of_decimal(number: &Decimal) -> Self {
        let scale = number.scale().max(0).unsigned_abs();
        let whole = i64::from(number.precision()) - i64::from(number.scale());
        let whole = u32::try_from(whole.max(1)).unwrap_or(u32::MAX);
        SqlType::Decimal { precision: whole.saturating_add(scale), scale }
    }

    /// Returns the name without parameters, such as `DECIMAL` or `ARRAY`.
    pub fn base_name(&self) -> &'static str {
        match self {
            SqlType::Boolean => "BOOLEAN",
            SqlType::Integer => "INTEGER",
            SqlType::Bigint => "BIGINT",
            SqlType::Double => "DOUBLE",
            SqlType::Decimal { .. } => "DECIMAL",
            SqlType::String => "STRING",
            SqlType::Bytes => "BYTES",
            SqlType::Time => "TIME",
            SqlType::Date => "DATE",
            SqlType::Timestamp => "TIMESTAMP",
            SqlType::Array(_) => "ARRAY",
            SqlType::Map(..) => "MAP",
            SqlType::Struct(_) => "STRUCT",
        }
    }

    pub fn is_number(&self) -> bool {
        matches!(self, Self::Integer | Self::Bigint | Self::Double | Self::Decimal { .. })
    }

    pub fn is_time(&self) -> bool {
        matches!(self, Self::Time | Self::Date | Self::Timestamp)
    }

    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Map(..) | Self::Struct(_))
    }

    /// Returns whether this type, or a type nested in it, satisfies the predicate.
    pub fn contains(&self, predicate: &dyn Fn(&SqlType) -> bool) -> bool {
        predicate(self)
            || match self {
                SqlType::Array(item) => item.contains(predicate),
                SqlType::Map(key, value) => key.contains(predicate) || value.contains(predicate),
                SqlType::Struct(fields) => fields.iter().any(|field| field.ty.contains(predicate)),
                _ => false,
            }
    }
}

/// Writes the type as ksqlDB does, with field names in back quotes: ``STRUCT<`A` INTEGER>``. The
/// alternate form (`{:#}`) leaves the quotes out.
impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.base_name())?;
        match self {
            SqlType::Decimal { precision, scale } => return write!(f, "({precision}, {scale})"),
            SqlType::Array(item) => {
                f.write_str("<")?;
                item.fmt(f)?;
            }
            SqlType::Map(key, value) => {
                f.write_str("<")?;
                key.fmt(f)?;
                f.write_str(", ")?;
                value.fmt(f)?;
            }
            SqlType::Struct(fields) if fields.is_empty() => f.write_str("< ")?,
            SqlType::Struct(fields) => {
                for (index, field) in fields.iter().enumerate() {
                    f.write_str(if index == 0 { "<" } else { ", " })?;
                    field.fmt(f)?;
                }
            }
            _ => return Ok(()),
        }
        f.write_str(">")
    }
}

/// Writes `` `NAME` TYPE ``, or `NAME TYPE` in the alternate form.
impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            write!(f, "{} ", self.name)?;
        } else {
            write!(f, "`{}` ", self.name.replace('`', "``"))?;
        }
        self.ty.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_types_are_written_with_quoted_field_names() {
        let price = SqlType::Decimal { precision: 4, scale: 2 };
        let item = SqlType::structure([Field::new("a`b", price), Field::new("N", SqlType::Bigint)]);
        let ty = SqlType::map(SqlType::String, SqlType::array(item));
        assert_eq!(ty.to_string(), "MAP<STRING, ARRAY<STRUCT<`a``b` DECIMAL(4, 2), `N` BIGINT>>>");
        assert_eq!(format!("{ty:#}"), "MAP<STRING, ARRAY<STRUCT<a`b DECIMAL(4, 2), N BIGINT>>>");
    }

    #[test]
    fn a_decimal_literal_has_a_digit_before_the_point() {
        for (text, precision, scale) in
            [("1.50", 3, 2), ("0.05", 3, 2), ("0.5", 2, 1), ("0", 1, 0), ("12e2", 4, 0)]
        {
            let number = text.parse().expect(text);
            assert_eq!(SqlType::of_decimal(&number), SqlType::Decimal { precision, scale });
        }
    }
}
