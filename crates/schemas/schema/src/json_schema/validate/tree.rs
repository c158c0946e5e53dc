//! Reads and writes JSON records as [trees](crate::tree). Types and tags come from the subschemas
//! that a value matches.

use super::keywords::{Id, Keywords, ROOT, Subschema};
use super::{Checker, view};
use crate::Error;
use crate::json::{self, Json, Number, Object, View};
use crate::json_schema::Schema;
use crate::tree::{Budget, Node, VALUE_COST, Value, misfit};

impl Schema {
    pub fn read_tree(&self, text: &str, budget: &Budget) -> Result<Node, Error> {
        let json = view(text)?;
        let mut tree = read(&json, "$", budget, 0)?;
        annotate(&mut self.checker()?, ROOT, &json, &mut tree, budget)?;
        Ok(tree)
    }

    /// Prints the result of [`Schema::read_tree`], which must still match the schema.
    pub fn write_tree(&self, tree: &Node) -> Result<String, Error> {
        let text = write(&tree.value, "$")?.to_string();
        self.check_record(&text)?;
        Ok(text)
    }
}

fn read(json: &View<'_>, path: &str, budget: &Budget, depth: usize) -> Result<Node, Error> {
    budget.enter(depth)?;
    Ok(Node::from(match json {
        View::Null => Value::Null,
        View::Bool(value) => Value::Bool(*value),
        View::Number(Number::Int(number)) => Value::Int(*number),
        View::Number(number) => Value::Exact(number.clone()),
        View::Text(text) => Value::Text(text.to_string()),
        View::Array(values) => {
            let mut items = Vec::new();
            for value in values {
                items.push(read(value, path, budget, depth + 1)?);
            }
            Value::List(items)
        }
        View::Object(object) => {
            let mut fields = Vec::new();
            for (name, value) in object.iter() {
                let mut field = budget.field(path, name, Vec::new(), Value::Null.into())?;
                field.node = read(value, &field.full_name, budget, depth + 1)?;
                fields.push(field);
            }
            Value::Record(fields)
        }
    }))
}

fn annotate(
    checker: &mut Checker<'_>,
    id: Id,
    json: &View<'_>,
    node: &mut Node,
    budget: &Budget,
) -> Result<(), Error> {
    budget.enter(checker.depth)?;
    let compiled = checker.compiled;
    let Subschema::Keywords(schema) = &compiled.all[id] else { return Ok(()) };
    checker.depth += 1;
    for target in schema.references.iter().filter(|it| it.is_plain).filter_map(|it| it.target) {
        annotate(checker, target, json, node, budget)?;
    }
    if let Some(combined) = &schema.combined {
        for branch in &combined.all_of {
            annotate(checker, *branch, json, node, budget)?;
        }
        for branch in combined.any_of.iter().chain(&combined.one_of).flatten() {
            let before = checker.checks;
            let fits = checker.fits(*branch, json)?.is_some();
            budget.spend((checker.checks - before) * VALUE_COST)?;
            if fits {
                annotate(checker, *branch, json, node, budget)?;
            }
        }
    }
    match (&mut node.value, json) {
        (Value::Record(fields), View::Object(object)) => {
            budget.spend(fields.len() * VALUE_COST)?;
            for (field, value) in fields.iter_mut().zip(object.values()) {
                let property = schema.object.as_ref().and_then(|it| it.properties.get(&field.name));
                let Some(&property) = property else { continue };
                if let Subschema::Keywords(keywords) = &compiled.all[property] {
                    budget.spend_on_tags(&keywords.tags)?;
                    field.tags.extend_from_slice(&keywords.tags);
                }
                annotate(checker, property, value, &mut field.node, budget)?;
            }
        }
        (Value::List(items), View::Array(values)) => {
            if let Some(of_items) = schema.array.as_ref().and_then(|it| it.items) {
                for (item, value) in items.iter_mut().zip(values) {
                    annotate(checker, of_items, value, item, budget)?;
                }
            }
        }
        (value, _) => node.primitive = node.primitive.or_else(|| primitive(schema, value)),
    }
    checker.depth -= 1;
    Ok(())
}

fn primitive(schema: &Keywords, value: &Value) -> Option<&'static str> {
    let types = schema.types.as_ref().filter(|_| !schema.is_enumerated)?;
    types.words.iter().find_map(|name| match (name.as_str(), value) {
        ("string", Value::Text(_)) => Some("STRING"),
        ("boolean", Value::Bool(_)) => Some("BOOLEAN"),
        ("integer", Value::Int(_)) => Some("INT"),
        ("integer", Value::Exact(number)) if number.is_whole() => Some("INT"),
        ("number", Value::Int(_) | Value::Exact(_)) => Some("DOUBLE"),
        _ => None,
    })
}

fn write(value: &Value, field: &str) -> Result<Json, Error> {
    Ok(Json::from(match value {
        Value::Null => json::Value::Null,
        Value::Bool(value) => json::Value::Bool(*value),
        Value::Text(text) => json::Value::Text(text.clone()),
        Value::List(items) => {
            let items = items.iter().map(|item| write(&item.value, field));
            json::Value::Array(items.collect::<Result<_, _>>()?)
        }
        Value::Record(fields) => {
            let mut object = Object::new();
            for field in fields {
                object.insert(field.name.clone(), write(&field.node.value, &field.full_name)?);
            }
            json::Value::Object(Box::new(object))
        }
        Value::Double(number) if !number.is_finite() => return Err(misfit(field)),
        _ => json::Value::Number(value.as_number().ok_or_else(|| misfit(field))?),
    }))
}
