//! Avro schemas, changes of them and records, all made of a seed.

use serde_json::{Map, Value, json};

use crate::random::Random;

fn one<'a, T>(random: &mut Random, of: &'a [T]) -> &'a T {
    &of[random.below(of.len())]
}

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// A record of up to four fields.
pub(crate) fn schema(random: &mut Random) -> Value {
    record_type(random, &mut 0, 3)
}

fn record_type(random: &mut Random, names: &mut usize, depth: usize) -> Value {
    *names += 1;
    let name = format!("R{names}");
    let fields: Vec<Value> = (0..random.below(5))
        .map(|at| json!({"name": format!("f{at}"), "type": any_type(random, names, depth - 1)}))
        .collect();
    json!({"type": "record", "name": name, "fields": fields})
}

fn any_type(random: &mut Random, names: &mut usize, depth: usize) -> Value {
    let simple = depth == 0 || random.below(2) == 0;
    if simple {
        return json!(one(random, &PRIMITIVES));
    }
    *names += 1;
    let name = format!("N{names}");
    match random.below(6) {
        0 => json!({"type": "array", "items": any_type(random, names, depth - 1)}),
        1 => json!({"type": "map", "values": any_type(random, names, depth - 1)}),
        2 => record_type(random, names, depth),
        3 => json!({"type": "fixed", "name": name, "size": random.below(4)}),
        4 => {
            json!({"type": "enum", "name": name, "symbols": (0..=random.below(4)).map(|s| format!("S{s}")).collect::<Vec<_>>()})
        }
        _ => {
            let start = random.below(6);
            let mut branches: Vec<Value> = PRIMITIVES[start..=start + random.below(3)]
                .iter()
                .map(|name| json!(name))
                .collect();
            if random.below(2) == 0 {
                branches.push(record_type(random, names, depth));
            }
            json!(branches)
        }
    }
}

/// The schema after one to three changes somewhere in it.
pub(crate) fn changed(random: &mut Random, schema: &Value) -> Value {
    let mut schema = schema.clone();
    for _ in 0..=random.below(3) {
        change(random, &mut schema);
    }
    schema
}

fn change(random: &mut Random, schema: &mut Value) {
    match schema {
        Value::String(name) => {
            if let Some(at) = PRIMITIVES.iter().position(|primitive| primitive == name) {
                *schema = match random.below(4) {
                    0 => json!(["null", if name == "null" { "string" } else { name }]),
                    1 => json!(one(random, &PRIMITIVES)),
                    // The next one in the list often reads this one.
                    _ => json!(PRIMITIVES[(at + 1).min(7)]),
                };
            }
        }
        Value::Array(branches) => match random.below(3) {
            0 => branches.reverse(),
            1 if branches.len() > 1 => drop(branches.pop()),
            _ => {
                let at = random.below(branches.len());
                if let Value::Object(_) = branches[at] {
                    change(random, &mut branches[at]);
                } else {
                    branches[at] = json!(one(random, &PRIMITIVES));
                }
            }
        },
        Value::Object(object) => change_object(random, object),
        _ => {}
    }
}

fn change_object(random: &mut Random, object: &mut Map<String, Value>) {
    for part in ["items", "values"] {
        if let Some(part) = object.get_mut(part) {
            return change(random, part);
        }
    }
    if let Some(Value::Array(symbols)) = object.get_mut("symbols") {
        match random.below(3) {
            0 => symbols.push(json!("NEW")),
            1 => symbols.reverse(),
            _ => {
                symbols.insert(0, json!("OTHER"));
                symbols.truncate(2);
                object.insert("default".to_owned(), json!("OTHER"));
            }
        }
    }
    let Some(Value::Array(fields)) = object.get_mut("fields") else { return };
    match random.below(6) {
        0 => fields.reverse(),
        1 => drop(fields.pop()),
        2 => fields.insert(0, json!({"name": "new", "type": ["null", "int"], "default": null})),
        3 => fields.push(json!({"name": "more", "type": {"type": "map", "values": "float"}, "default": {"k": 1}})),
        4 if !fields.is_empty() => {
            let at = random.below(fields.len());
            let old = fields[at]["name"].clone();
            if fields[at].get("aliases").is_none() {
                fields[at]["name"] = json!(format!("renamed{at}"));
                fields[at]["aliases"] = json!([old]);
            }
        }
        _ if !fields.is_empty() => {
            let at = random.below(fields.len());
            change(random, &mut fields[at]["type"]);
        }
        _ => {}
    }
}

/// A record of the schema in Avro's JSON encoding.
pub(crate) fn record(random: &mut Random, schema: &Value) -> Value {
    match schema {
        Value::String(name) => primitive(random, name),
        Value::Array(branches) => {
            let branch = one(random, branches).clone();
            let name =
                branch.as_str().or_else(|| branch["name"].as_str()).expect("a name").to_owned();
            if name == "null" { Value::Null } else { json!({ name: record(random, &branch) }) }
        }
        _ => {
            let part = |name: &str| schema[name].clone();
            match schema["type"].as_str().expect("a type") {
                "array" => (0..random.below(3)).map(|_| record(random, &part("items"))).collect(),
                "map" => {
                    let fields = (0..random.below(3))
                        .map(|at| (format!("k{at}"), record(random, &part("values"))));
                    Value::Object(fields.collect())
                }
                "fixed" => {
                    let size = schema["size"].as_u64().expect("a size");
                    json!("x".repeat(usize::try_from(size).expect("a small size")))
                }
                "enum" => one(random, schema["symbols"].as_array().expect("symbols")).clone(),
                _ => {
                    let fields = schema["fields"].as_array().expect("fields").iter().map(|field| {
                        let name = field["name"].as_str().expect("a name").to_owned();
                        (name, record(random, &field["type"]))
                    });
                    Value::Object(fields.collect())
                }
            }
        }
    }
}

fn primitive(random: &mut Random, name: &str) -> Value {
    match name {
        "null" => Value::Null,
        "boolean" => json!(random.below(2) == 0),
        "int" => json!(i32::try_from(random.below(1 << 31)).expect("31 bits") - (1 << 30)),
        "long" => json!((random.below(1 << 31) as i64 - (1 << 30)) << random.below(32)),
        "float" | "double" => json!(random.below(1 << 20) as f64 / 64.0),
        // Bytes may be read as a string, which they have to be then.
        _ => json!(["", "text", "\u{1}\"\\", "longer text"][random.below(4)]),
    }
}
