//! Type names.

use sql_types::{Field, PRECISION_MAX, SqlType};

use super::{Parser, Result, invalid, is_name};
use crate::{Position, TokenKind, nearest};

const PRIMITIVES: [(&str, SqlType); 11] = [
    ("BOOLEAN", SqlType::Boolean),
    ("INT", SqlType::Integer),
    ("INTEGER", SqlType::Integer),
    ("BIGINT", SqlType::Bigint),
    ("DOUBLE", SqlType::Double),
    ("STRING", SqlType::String),
    ("VARCHAR", SqlType::String),
    ("BYTES", SqlType::Bytes),
    ("TIME", SqlType::Time),
    ("DATE", SqlType::Date),
    ("TIMESTAMP", SqlType::Timestamp),
];

/// Bounds a type built from other custom types, each of which could double its size.
const PARTS_MAX: usize = 100_000;

impl Parser<'_> {
    pub(super) fn sql_type(&mut self) -> Result<SqlType> {
        let position = self.peek().position;
        let ty = self.nested_type()?;
        let mut budget = PARTS_MAX;
        if !fits(&ty, super::DEPTH_MAX, &mut budget) {
            return Err(invalid(position, "The type is too large or too deeply nested"));
        }
        Ok(ty)
    }

    fn nested_type(&mut self) -> Result<SqlType> {
        self.nested(|parser| {
            if parser.take("ARRAY <") {
                let item = parser.nested_type()?;
                parser.expect(">").map(|()| SqlType::array(item))
            } else if parser.take("MAP <") {
                let key = parser.nested_type()?;
                parser.expect(",")?;
                let value = parser.nested_type()?;
                parser.expect(">").map(|()| SqlType::map(key, value))
            } else if parser.take("STRUCT <>") {
                Ok(SqlType::structure([]))
            } else if parser.take("STRUCT <") {
                parser.struct_type()
            } else if parser.take("DECIMAL") {
                parser.decimal_type()
            } else {
                parser.named_type()
            }
        })
    }

    fn struct_type(&mut self) -> Result<SqlType> {
        let mut names = std::collections::BTreeSet::new();
        let fields = self.list_until(">", |parser| {
            let (position, name) = (parser.peek().position, parser.name()?);
            if !names.insert(name.clone()) {
                return Err(invalid(
                    position,
                    format!("Duplicate field names found in STRUCT: '{name}'"),
                ));
            }
            Ok(Field { name, ty: parser.nested_type()? })
        });
        fields.map(SqlType::structure)
    }

    fn decimal_type(&mut self) -> Result<SqlType> {
        let position = self.peek().position;
        self.expect("(")?;
        let precision: i64 = self.integer()?;
        self.expect(",")?;
        let scale: i64 = self.integer()?;
        self.expect(")")?;
        let rule = match (u32::try_from(precision), u32::try_from(scale)) {
            _ if precision < 1 => "precision must be >= 1".to_owned(),
            _ if scale < 0 => "scale must be >= 0".to_owned(),
            _ if precision < scale => "precision must be >= scale".to_owned(),
            (Ok(precision @ ..=PRECISION_MAX), Ok(scale)) => {
                return Ok(SqlType::Decimal { precision, scale });
            }
            _ => format!("precision must be <= {PRECISION_MAX}"),
        };
        Err(invalid(position, format!("DECIMAL {rule}: DECIMAL({precision}, {scale})")))
    }

    fn named_type(&mut self) -> Result<SqlType> {
        if !is_name(&self.peek()) {
            return Err(self.expected("a type"));
        }
        let (position, name) = (self.peek().position, self.name()?);
        let primitive = PRIMITIVES.into_iter().find(|(known, _)| *known == name).map(|(_, ty)| ty);
        // ksqlDB has no TEXT, so a custom type can have that name.
        let text = (name == "TEXT").then_some(SqlType::String);
        let ty = primitive.or_else(|| (self.types)(&name)).or(text);
        let ty = ty.ok_or_else(|| unknown(&name, position))?;
        // As in ksqlDB, the parameters of VARCHAR(20) or VARCHAR(STRING) mean nothing.
        if self.sees("(") {
            self.parenthesized(|parser| {
                if parser.peek().kind != TokenKind::Integer && !parser.sees("STRING") {
                    return Err(parser.expected("{'STRING', INTEGER_VALUE}"));
                }
                Ok(parser.advance())
            })?;
        }
        Ok(ty)
    }
}

fn unknown(name: &str, position: Position) -> crate::SyntaxError {
    let known = PRIMITIVES.map(|(name, _)| name).into_iter();
    let hint = nearest(name, known.chain(["DECIMAL", "ARRAY", "MAP", "STRUCT"]))
        .filter(|known| *known != name)
        .map(|known| format!(". Did you mean {known}?"));
    invalid(position, format!("Cannot resolve unknown type: {name}{}", hint.unwrap_or_default()))
}

fn fits(ty: &SqlType, depth: u32, budget: &mut usize) -> bool {
    let (Some(depth), Some(left)) = (depth.checked_sub(1), budget.checked_sub(1)) else {
        return false;
    };
    *budget = left;
    match ty {
        SqlType::Array(item) => fits(item, depth, budget),
        SqlType::Map(key, value) => fits(key, depth, budget) && fits(value, depth, budget),
        SqlType::Struct(fields) => fields.iter().all(|field| fits(&field.ty, depth, budget)),
        _ => true,
    }
}
