//! `use.latest.version`: writes records with the subject's latest schema. Fields are matched by name.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use connector::{Field, Kind, Schema, Value, logical};

use super::Options;
use super::read_schema::{self, Form, Node, UNION};
use super::write_schema::scrubbed;
use crate::registered::remember;
use crate::{Error, SchemaRequest, SchemaResponse};

/// A subject, and the text of the records' own schema. When that changes, the latest is fetched again.
type Key = (String, Arc<str>);

pub(super) struct Latest {
    is_strict: bool,
    schemas: HashMap<Key, (i32, Node)>,
    requested: Option<Key>,
}

impl Latest {
    pub(super) fn new(is_strict: bool) -> Self {
        Latest { is_strict, schemas: HashMap::new(), requested: None }
    }

    pub(super) fn write(
        &mut self,
        key: Key,
        schema: &Schema,
        value: &Value,
        options: Options,
    ) -> Result<Bytes, Error> {
        let Some((id, node)) = self.schemas.get(&key) else {
            let subject = self.requested.insert(key).0.clone();
            return Err(Error::Missing(Box::new(SchemaRequest::Latest { subject })));
        };
        let projection = Projection {
            is_strict: self.is_strict,
            replaces_null: options.replace_null,
            scrubs_names: options.scrub,
        };
        let mut out = ::schema::framing::prefix(*id).to_vec();
        let written =
            projection.of(schema, value, node).and_then(|it| node.write(&it, &mut out, None));
        let id = *id;
        written.map(|()| out.into()).map_err(|error| {
            // A version that fits may be registered at any time.
            self.schemas.remove(&key);
            Error::Data(format!(
                "the record does not fit schema {id}, the latest of {}: {error}",
                key.0
            ))
        })
    }

    pub(super) fn learn(&mut self, response: &SchemaResponse) -> Result<(), Error> {
        let node =
            read_schema::read_with_logical_names(&response.schema, &response.references, None)?;
        if let Some(key) = self.requested.take() {
            remember(&mut self.schemas, key, (response.id, node));
        }
        Ok(())
    }
}

struct Projection {
    /// Whether a field that the target lacks is an error.
    is_strict: bool,
    replaces_null: bool,
    scrubs_names: bool,
}

impl Projection {
    /// Returns a value in the form of `target`, with the promotions that Avro allows.
    fn of(&self, schema: &Schema, value: &Value, target: &Node) -> Result<Value, Error> {
        let is_replaced = value.is_null() && (self.replaces_null || !schema.optional);
        let value = schema.default.as_ref().filter(|_| is_replaced).unwrap_or(value);
        Ok(match (&schema.kind, value, &target.form) {
            (_, Value::Null, _) => Value::Null,
            (Kind::Struct(members), Value::Struct(values), _) if schema.is(UNION) => {
                let present = members.iter().zip(values).find(|(_, value)| !value.is_null());
                present.map_or(Ok(Value::Null), |(it, value)| self.of(&it.schema, value, target))?
            }
            (_, _, Form::Optional(nodes)) => self.branch(schema, value, nodes)?.1,
            (_, _, Form::Union(nodes)) => {
                let (index, member) = self.branch(schema, value, nodes)?;
                let mut members = vec![Value::Null; target.schema.fields().len()];
                members[index] = member;
                Value::Struct(members)
            }
            (_, Value::Struct(values), Form::Record(nodes)) => {
                self.record(schema, values, target, nodes)?
            }
            (Kind::Array(item), Value::Array(values), Form::Array(node)) => Value::Array(
                values.iter().map(|it| self.of(item, it, node)).collect::<Result<_, _>>()?,
            ),
            (Kind::Map(keys, items), Value::Map(pairs), Form::Map(key_node, node)) => {
                let pair = |(key, item): &(Value, Value)| {
                    Ok((self.of(keys, key, key_node)?, self.of(items, item, node)?))
                };
                Value::Map(pairs.iter().map(pair).collect::<Result<_, Error>>()?)
            }
            _ => scalar(schema, value, target)?,
        })
    }

    /// Returns the best branch that takes a value, counted without null: one of the same name and type
    /// comes before a promotion.
    fn branch(
        &self,
        schema: &Schema,
        value: &Value,
        nodes: &[Node],
    ) -> Result<(usize, Value), Error> {
        let mut branches: Vec<_> =
            nodes.iter().filter(|it| !matches!(it.form, Form::Null)).enumerate().collect();
        branches
            .sort_by_key(|(_, it)| (it.schema.name != schema.name, it.schema.kind != schema.kind));
        let mut first_error = None;
        for (index, node) in branches {
            match self.of(schema, value, node) {
                Ok(value) => return Ok((index, value)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| Error::data("the schema allows only null")))
    }

    fn record(
        &self,
        schema: &Schema,
        values: &[Value],
        target: &Node,
        nodes: &[Node],
    ) -> Result<Value, Error> {
        let name = |field: &Field| {
            if self.scrubs_names { scrubbed(&field.name).into() } else { Arc::clone(&field.name) }
        };
        let names: Vec<Arc<str>> = schema.fields().iter().map(name).collect();
        if self.is_strict
            && let Some(extra) = names.iter().find(|it| target.schema.field(it).is_none())
        {
            return Err(Error::Data(format!(
                "it has no field {extra}; register a version with that field, or set \
                 latest.compatibility.strict=false to leave the field out"
            )));
        }
        let projected = target.schema.fields().iter().zip(nodes).map(|(field, node)| {
            let at = names.iter().position(|name| *name == field.name);
            match at.and_then(|at| schema.fields().get(at).zip(values.get(at))) {
                Some((own, value)) => {
                    self.of(&own.schema, value, node).map_err(|it| it.inside(&field.name))
                }
                None => Ok(field.schema.default.clone().unwrap_or(Value::Null)),
            }
        });
        Ok(Value::Struct(projected.collect::<Result<_, _>>()?))
    }
}

fn scalar(schema: &Schema, value: &Value, target: &Node) -> Result<Value, Error> {
    let (own, other) = (time_unit(schema), time_unit(&target.schema));
    if let Some((own, other)) = own.zip(other).filter(|(own, other)| own != other) {
        return Err(Error::Data(format!("the value is in {own}, but the schema has {other}")));
    }
    if decimal_scale(schema) != decimal_scale(&target.schema) {
        return Err(Error::data("a decimal needs a decimal with the same scale"));
    }
    Ok(match (value, value.as_integer(), &target.form) {
        (_, Some(number), Form::Int) if i32::try_from(number).is_ok() => value.clone(),
        (_, Some(number), Form::Float) => Value::Float32(number as f32),
        (_, Some(number), Form::Double) => Value::Float64(number as f64),
        (Value::Float32(number), _, Form::Double) => Value::Float64((*number).into()),
        (Value::String(text), _, Form::Enum(symbols)) if symbols.contains(text) => value.clone(),
        (_, Some(_), Form::Long)
        | (Value::Boolean(_), _, Form::Boolean)
        | (Value::Float32(_), _, Form::Float)
        | (Value::Float64(_), _, Form::Double)
        | (Value::String(_), _, Form::String)
        | (Value::Bytes(_), _, Form::Bytes | Form::Fixed(_)) => value.clone(),
        _ => return Err(Error::data("the value has another type, or is out of its range")),
    })
}

fn decimal_scale(schema: &Schema) -> Option<&str> {
    schema.is(logical::DECIMAL).then(|| schema.parameters.get("scale").map_or("0", String::as_str))
}

fn time_unit(schema: &Schema) -> Option<&'static str> {
    let name = schema.name.as_deref()?;
    Some(match name.strip_prefix("io.debezium.time.").unwrap_or(name) {
        logical::DATE | "Date" => "days",
        logical::TIME | logical::TIMESTAMP | "Time" | "Timestamp" | "local-timestamp-millis" => {
            "milliseconds"
        }
        name if name.starts_with("Micro") || name.ends_with("-micros") => "microseconds",
        name if name.starts_with("Nano") || name.ends_with("-nanos") => "nanoseconds",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(fields: &str, is_strict: bool) -> Result<Vec<u8>, String> {
        let micros = Schema::new(Kind::Int64).named("io.debezium.time.MicroTimestamp");
        let schema = Schema::of_fields([("id", Schema::new(Kind::Int32)), ("at", micros)]);
        let value = Value::Struct(vec![Value::Int32(1), Value::Int64(2)]);
        let text = format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#);
        let node = read_schema::read_with_logical_names(&text, &[], None).unwrap();
        let mut out = Vec::new();
        let projected = Projection { is_strict, replaces_null: true, scrubs_names: false }
            .of(&schema, &value, &node);
        projected
            .and_then(|it| node.write(&it, &mut out, None))
            .map(|()| out)
            .map_err(|it| it.to_string())
    }

    #[test]
    fn fields_are_matched_by_name_and_none_changes_its_meaning() {
        let id = r#"{"name":"id","type":["null","double","int"]}"#;
        let at = r#"{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}"#;
        let new = r#"{"name":"new","type":"string","default":"x"}"#;
        assert_eq!(written(&[at, new, id].join(","), true).unwrap(), [4, 2, b'x', 4, 2]);
        assert!(written(id, true).unwrap_err().contains("no field at"));
        assert_eq!(written(id, false).unwrap(), [4, 2]);
        assert!(
            written(&at.replace("micros", "millis"), false).unwrap_err().contains("microseconds")
        );
        assert!(
            written(r#"{"name":"new","type":"int"}"#, false).unwrap_err().contains("new: null")
        );
    }
}
