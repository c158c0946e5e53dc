//! Schema evolution: when a record is projected to the schema of the open objects, and how.

use connector::{Kind, Schema, Value};

/// The setting `schema.compatibility`. `FULL` is the same as `BACKWARD`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compatibility {
    None,
    /// Records of older versions are projected to the newer one.
    Backward,
    /// Records of newer versions are projected to the older one.
    Forward,
}

impl Compatibility {
    /// Returns whether records of `from` go into objects of the different schema `to`. Without
    /// distinct versions it is unknown which is older, so no field is dropped: new objects begin.
    pub(crate) fn projects(self, from: &Schema, to: &Schema) -> bool {
        let is_in_order = match (self, from.version.zip(to.version)) {
            (Compatibility::Backward, Some((from, to))) => from < to,
            (Compatibility::Forward, Some((from, to))) => from > to,
            _ => false,
        };
        is_in_order && fits(from, to)
    }
}

/// A number can be promoted to any type with a higher rank.
fn rank(kind: &Kind) -> Option<usize> {
    let numbers = [Kind::Int8, Kind::Int16, Kind::Int32, Kind::Int64, Kind::Float32, Kind::Float64];
    numbers.iter().position(|number| number == kind)
}

fn fits(from: &Schema, to: &Schema) -> bool {
    if from.name != to.name || from.optional && !to.optional && to.default.is_none() {
        return false;
    }
    match (&from.kind, &to.kind) {
        // The parameters of a struct are documentation.
        (Kind::Struct(_), Kind::Struct(fields)) => {
            fields.iter().all(|field| match from.field(&field.name) {
                Some((_, source)) => fits(&source.schema, &field.schema),
                None => field.schema.optional || field.schema.default.is_some(),
            })
        }
        _ if from.parameters != to.parameters => false,
        (Kind::Array(from), Kind::Array(to)) => fits(from, to),
        (Kind::Map(from_key, from), Kind::Map(to_key, to)) => {
            fits(from_key, to_key) && fits(from, to)
        }
        (from, to) => from == to || rank(from).zip(rank(to)).is_some_and(|(from, to)| from < to),
    }
}

/// Converts a value between schemas that [`Compatibility::projects`] accepts.
pub(crate) fn project(value: &Value, from: &Schema, to: &Schema) -> Value {
    match (value, &from.kind, &to.kind) {
        (Value::Null, ..) if !to.optional => to.default.clone().unwrap_or(Value::Null),
        (Value::Struct(values), _, Kind::Struct(fields)) => {
            let projected = fields.iter().map(|field| {
                let source = from.field(&field.name);
                match source.and_then(|(at, source)| Some((values.get(at)?, source))) {
                    Some((value, source)) => project(value, &source.schema, &field.schema),
                    None => field.schema.default.clone().unwrap_or(Value::Null),
                }
            });
            Value::Struct(projected.collect())
        }
        (Value::Array(values), Kind::Array(from), Kind::Array(to)) => {
            Value::Array(values.iter().map(|value| project(value, from, to)).collect())
        }
        (Value::Map(pairs), Kind::Map(from_key, from), Kind::Map(to_key, to)) => {
            let pair = |(key, value): &(Value, Value)| {
                (project(key, from_key, to_key), project(value, from, to))
            };
            Value::Map(pairs.iter().map(pair).collect())
        }
        (Value::Float32(number), _, Kind::Float64) => Value::Float64((*number).into()),
        (_, _, kind) => match (value.as_integer(), kind) {
            (Some(number), Kind::Int16) => Value::Int16(number as i16),
            (Some(number), Kind::Int32) => Value::Int32(number as i32),
            (Some(number), Kind::Int64) => Value::Int64(number),
            (Some(number), Kind::Float32) => Value::Float32(number as f32),
            (Some(number), Kind::Float64) => Value::Float64(number as f64),
            _ => value.clone(),
        },
    }
}

/// Returns the name of a field with a value that [`project`] leaves out.
pub(crate) fn lost_field<'a>(value: &Value, from: &'a Schema, to: &Schema) -> Option<&'a str> {
    match (value, &from.kind, &to.kind) {
        (Value::Struct(values), Kind::Struct(fields), _) => {
            fields.iter().zip(values).find_map(|(field, value)| match to.field(&field.name) {
                Some((_, target)) => lost_field(value, &field.schema, &target.schema),
                None => (!value.is_null()).then_some(&*field.name),
            })
        }
        (Value::Array(values), Kind::Array(from), Kind::Array(to)) => {
            values.iter().find_map(|value| lost_field(value, from, to))
        }
        (Value::Map(pairs), Kind::Map(_, from), Kind::Map(_, to)) => {
            pairs.iter().find_map(|(_, value)| lost_field(value, from, to))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_projected_in_the_direction_of_the_mode() {
        let city = Schema::new(Kind::String).default_value(Value::text("?"));
        let old = Schema::of_fields([("id", Schema::new(Kind::Int32))]).version(1);
        let new = Schema::of_fields([("city", city), ("id", Schema::new(Kind::Int64))]).version(2);
        assert!(Compatibility::Backward.projects(&old, &new));
        let projected = project(&Value::Struct(vec![Value::Int32(7)]), &old, &new);
        assert_eq!(projected, Value::Struct(vec![Value::text("?"), Value::Int64(7)]));

        assert!(!Compatibility::Backward.projects(&new, &old));
        assert!(!Compatibility::None.projects(&old, &new));
        assert!(!Compatibility::Forward.projects(&new, &old), "an int64 is not an int32");
        assert!(Compatibility::Forward.projects(&old.clone().version(3), &new));
        assert!(!Compatibility::Backward.projects(&old.clone().version(2), &new), "same version");
        let required = Schema::of_fields([("city", Schema::new(Kind::String))]).version(2);
        assert!(!Compatibility::Backward.projects(&old, &required));
    }
}
