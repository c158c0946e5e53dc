//! Validates field defaults against their types, as strictly as Avro for Java does.

use super::{Kind, TypeId, Types};
use crate::Error;
use crate::json::{Json, Number, Value};
use crate::limits::{MAX_NESTING, MAX_STEPS};

/// Checks the defaults of the fields of all types from `first` on.
pub(super) fn check(text: &str, types: &Types, first: usize) -> Result<(), Error> {
    let mut check = Check { types, steps: 0 };
    for of in &types.all[first..] {
        let Kind::Record(record) = &of.kind else { continue };
        for field in &record.fields {
            let Some(default) = &field.default else { continue };
            if !check.fits(field.kind, default, 0)? {
                let (name, word) = (&field.name, types[field.kind].kind.branch_name());
                let record = record.name.full();
                let what = format!(
                    "the default of field '{name}' of record '{record}' does not match its type, \
                     {word}"
                );
                return Err(Error::in_text(text, default.offset as usize, "", what));
            }
        }
    }
    Ok(())
}

/// Whether a value fits a type as its default.
pub(super) fn fits(types: &Types, id: TypeId, value: &Json) -> Result<bool, Error> {
    Check { types, steps: 0 }.fits(id, value, 0)
}

struct Check<'a> {
    types: &'a Types,
    steps: usize,
}

impl Check<'_> {
    fn fits(&mut self, id: TypeId, value: &Json, depth: usize) -> Result<bool, Error> {
        self.steps += 1;
        if self.steps > MAX_STEPS {
            return Err(Error::TooLarge { what: "steps to check defaults", limit: MAX_STEPS });
        }
        if depth > MAX_NESTING {
            let what = "levels of nested records omitted from defaults";
            return Err(Error::TooLarge { what, limit: MAX_NESTING });
        }
        let number = value.as_number();
        Ok(match &self.types[id].kind {
            Kind::Null => value.value == Value::Null,
            Kind::Boolean => value.as_bool().is_some(),
            Kind::Int => {
                number.and_then(Number::as_i64).is_some_and(|whole| i32::try_from(whole).is_ok())
            }
            Kind::Long => number.and_then(Number::as_i64).is_some(),
            Kind::Float | Kind::Double => number.is_some(),
            Kind::Bytes | Kind::String | Kind::Enum(_) | Kind::Fixed(_) => {
                value.as_text().is_some()
            }
            Kind::Array(items) => match value.as_array() {
                Some(values) => self.all_fit(*items, values, depth)?,
                None => false,
            },
            Kind::Map(values) => match value.as_object() {
                Some(object) => self.all_fit(*values, object.values(), depth)?,
                None => false,
            },
            Kind::Union(branches) => {
                for branch in branches {
                    if self.fits(*branch, value, depth + 1)? {
                        return Ok(true);
                    }
                }
                false
            }
            Kind::Record(record) => {
                let Some(object) = value.as_object() else { return Ok(false) };
                for field in &record.fields {
                    let value = object.get(&field.name).or(field.default.as_ref());
                    let Some(value) = value else { return Ok(false) };
                    if !self.fits(field.kind, value, depth + 1)? {
                        return Ok(false);
                    }
                }
                true
            }
        })
    }

    fn all_fit<'a>(
        &mut self,
        id: TypeId,
        values: impl IntoIterator<Item = &'a Json>,
        depth: usize,
    ) -> Result<bool, Error> {
        for value in values {
            if !self.fits(id, value, depth + 1)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
