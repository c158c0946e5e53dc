//! A table's columns. Files and partition specs refer to a field by its ID, never by its name.

mod json;
mod types;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
pub use types::{Field, Type};

use crate::Error;

/// How deep types may nest. A struct takes three levels of JSON, and the parser stops at 128.
pub const MAX_DEPTH: usize = 32;

/// Higher IDs are reserved for metadata columns.
const MAX_FIELD_ID: i32 = i32::MAX - 200;

/// One version of a table's columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename = "struct", rename_all = "kebab-case")]
pub struct Schema {
    #[serde(default)]
    pub schema_id: i32,
    pub fields: Vec<Field>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub identifier_field_ids: Vec<i32>,
}

impl Schema {
    pub const fn new(fields: Vec<Field>) -> Self {
        Schema { schema_id: 0, fields, identifier_field_ids: Vec::new() }
    }

    fn all_fields(&self) -> impl Iterator<Item = &Field> {
        let mut pending: Vec<_> = self.fields.iter().collect();
        std::iter::from_fn(move || pending.pop().inspect(|&it| pending.extend(it.ty.children())))
    }

    /// Finds a field at any depth.
    pub fn field(&self, id: i32) -> Option<&Field> {
        self.all_fields().find(|field| field.id == id)
    }

    /// Finds a column, or a field of nested structs such as `_kafka.timestamp`.
    pub fn find(&self, name: &str) -> Option<&Field> {
        fn within<'a>(fields: &'a [Field], name: &str) -> Option<&'a Field> {
            fields.iter().find_map(|field| match (name.strip_prefix(&field.name)?, &field.ty) {
                ("", _) => Some(field),
                (rest, Type::Struct(inner)) => within(inner, rest.strip_prefix('.')?),
                _ => None,
            })
        }
        within(&self.fields, name)
    }

    /// Returns the indexes that lead from a row through nested structs to a field.
    pub fn position(&self, id: i32) -> Option<Vec<usize>> {
        fn within(fields: &[Field], id: i32) -> Option<Vec<usize>> {
            fields.iter().enumerate().find_map(|(index, field)| match &field.ty {
                _ if field.id == id => Some(vec![index]),
                Type::Struct(inner) => within(inner, id).map(|rest| [vec![index], rest].concat()),
                _ => None,
            })
        }
        within(&self.fields, id)
    }

    pub fn highest_field_id(&self) -> i32 {
        self.all_fields().map(|field| field.id).max().unwrap_or(0)
    }

    /// Numbers the fields whose ID is 0, siblings before their children, as Iceberg's Java library
    /// does. Returns the highest ID that is now assigned.
    pub fn assign_ids(&mut self, last_column_id: i32) -> i32 {
        fn number(mut fields: Vec<&mut Field>, last: &mut i32) {
            for field in fields.iter_mut().filter(|field| field.id == 0) {
                *last = last.saturating_add(1);
                field.id = *last;
            }
            for field in fields {
                number(field.ty.children_mut(), last);
            }
        }
        let mut last = last_column_id.max(self.highest_field_id());
        number(self.fields.iter_mut().collect(), &mut last);
        last
    }

    /// Rejects a schema that readers could not load.
    pub fn validate(&self) -> Result<(), Error> {
        let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
        let mut pending: Vec<_> = self.fields.iter().map(|it| (it, it.name.clone(), 0)).collect();
        while let Some((field, name, depth)) = pending.pop() {
            let problem = if depth > MAX_DEPTH {
                format!("is nested more than {MAX_DEPTH} levels deep")
            } else if !(0..=MAX_FIELD_ID).contains(&field.id) || !ids.insert(field.id) {
                format!("has the field ID {}, which is reserved or in use", field.id)
            } else if !names.insert(name.clone()) {
                "occurs twice".to_owned()
            } else if matches!(field.ty, Type::Decimal { precision: 0 | 39.., .. }) {
                "must have a precision from 1 to 38".to_owned()
            } else {
                let children = field.ty.children().into_iter();
                pending.extend(children.map(|it| (it, format!("{name}.{}", it.name), depth + 1)));
                continue;
            };
            return Err(Error::Invalid(format!("column {name} {problem}")));
        }
        match self.identifier_field_ids.iter().find(|&&id| !self.can_identify(id)) {
            Some(id) => Err(Error::Invalid(format!("field {id} cannot be an identifier field"))),
            None => Ok(()),
        }
    }

    fn can_identify(&self, id: i32) -> bool {
        let mut fields = &self.fields;
        for index in self.position(id).unwrap_or_default() {
            match &fields[index] {
                Field { required: false, .. } | Field { ty: Type::Float | Type::Double, .. } => {
                    break;
                }
                Field { ty: Type::Struct(inner), .. } => fields = inner,
                field => return field.ty.is_primitive(),
            }
        }
        false
    }
}
