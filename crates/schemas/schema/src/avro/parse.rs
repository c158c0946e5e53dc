//! Builds types from a schema's JSON.

use std::collections::HashMap;

use super::types::Order;
use super::{Enum, Field, Fixed, Kind, Name, Record, TypeId, Types, defaults, equality, resolve};
use crate::error::Path;
use crate::json::{self, Dialect, Json, Object, Value};
use crate::limits::check_references;
use crate::{Checks, Error, ReferencedSchema};

/// The reserved attributes of a type, which are not custom properties.
const RESERVED: [&str; 10] =
    ["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const RESERVED_IN_FIELD: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];

/// A schema's types, its own type among them, and the full names of what it refers to.
pub(super) type Parsed = (Types, TypeId, Vec<String>);

pub(super) fn parse(
    text: &str,
    references: &[ReferencedSchema<'_>],
    checks: Checks,
) -> Result<Parsed, Error> {
    check_references(references)?;
    let mut scope = Scope::default();
    let mut known = Vec::new();
    for reference in references {
        let top = parse_one(reference.schema, &mut scope, Checks::Stored)
            .map_err(|error| error.of_reference(reference.name))?;
        known.push(scope.types[top].kind.branch_name());
    }
    let top = parse_one(text, &mut scope, checks)?;
    Ok((scope.types, top, known))
}

/// The definitions from previously parsed schemas.
#[derive(Default)]
pub(super) struct Scope {
    pub(super) types: Types,
    pub(super) names: HashMap<String, TypeId>,
}

fn parse_one(text: &str, scope: &mut Scope, checks: Checks) -> Result<TypeId, Error> {
    let json = json::read(text, Dialect::Avro)?;
    let first = scope.types.all.len();
    let mut parser = Parser {
        text,
        scope,
        checks,
        path: Path::default(),
        later: Vec::new(),
        unions: Vec::new(),
        again: Vec::new(),
    };
    let top = parser.schema(&json, None)?;
    let Parser { later, unions, again, .. } = parser;
    let top = resolve::names(text, scope, first, &later, top)?;
    resolve::check_unions(text, &scope.types, &unions)?;
    for (offset, before, second) in again {
        if !equality::same((&scope.types, before), (&scope.types, second)) {
            let name = scope.types[second].kind.branch_name();
            let what = format!("'{name}' is already defined differently");
            return Err(Error::in_text(text, offset as usize, "", what));
        }
    }
    if checks == Checks::New {
        defaults::check(text, &scope.types, first)?;
    }
    Ok(top)
}

/// A forward reference: a name that was used before its definition ended.
pub(super) struct Later {
    /// The placeholder type until the name is resolved.
    pub(super) stand_in: TypeId,
    pub(super) full: String,
    pub(super) written: String,
    pub(super) offset: u32,
    pub(super) path: String,
}

struct Parser<'a> {
    text: &'a str,
    scope: &'a mut Scope,
    checks: Checks,
    path: Path,
    later: Vec<Later>,
    /// Unions and their offsets in the text.
    unions: Vec<(TypeId, u32)>,
    /// Redefinitions of a name: the offset, the first type and the second.
    again: Vec<(u32, TypeId, TypeId)>,
}

impl Parser<'_> {
    fn error(&self, at: &Json, what: impl Into<String>) -> Error {
        Error::in_text(self.text, at.offset as usize, &self.path.to_string(), what)
    }

    fn schema(&mut self, json: &Json, namespace: Option<&str>) -> Result<TypeId, Error> {
        match &json.value {
            Value::Text(name) => Ok(self.reference(name, json, namespace)),
            Value::Array(branches) => self.union(json, branches, namespace),
            Value::Object(object) => self.object(json, object, namespace),
            _ => {
                let what = "a schema must be a type name, an object or an array";
                Err(self.error(json, format!("{what}, not {}", json.kind())))
            }
        }
    }

    /// Parses a reference to a type by name.
    fn reference(&mut self, written: &str, at: &Json, namespace: Option<&str>) -> TypeId {
        if let Some(kind) = Kind::primitive(written) {
            return self.scope.types.add(kind, Object::new());
        }
        let full = match namespace {
            Some(namespace) if !written.contains('.') => format!("{namespace}.{written}"),
            _ => written.to_owned(),
        };
        let names = &self.scope.names;
        if let Some(&id) = names.get(&full).or_else(|| names.get(written)) {
            return id;
        }
        let stand_in = self.scope.types.add(Kind::Null, Object::new());
        let (written, path) = (written.to_owned(), self.path.to_string());
        self.later.push(Later { stand_in, full, written, offset: at.offset, path });
        stand_in
    }

    fn union(
        &mut self,
        json: &Json,
        branches: &[Json],
        namespace: Option<&str>,
    ) -> Result<TypeId, Error> {
        let mut ids = Vec::with_capacity(branches.len());
        for (at, branch) in branches.iter().enumerate() {
            self.path.enter_index(at);
            if branch.as_array().is_some() {
                return Err(self.error(branch, "a union must not directly contain another union"));
            }
            ids.push(self.schema(branch, namespace)?);
            self.path.leave();
        }
        let id = self.scope.types.add(Kind::Union(ids), Object::new());
        self.unions.push((id, json.offset));
        Ok(id)
    }

    fn object(
        &mut self,
        json: &Json,
        object: &Object,
        namespace: Option<&str>,
    ) -> Result<TypeId, Error> {
        let Some(word) = object.get("type").and_then(Json::as_text) else {
            return Err(self.error(json, "a schema object requires a \"type\" string"));
        };
        let kind = match word {
            "record" | "error" => self.record(json, object, namespace)?,
            "enum" => self.enumeration(json, object, namespace)?,
            "fixed" => self.fixed(json, object, namespace)?,
            "array" => Kind::Array(self.part(json, object, "items", namespace)?),
            "map" => Kind::Map(self.part(json, object, "values", namespace)?),
            _ => match Kind::primitive(word) {
                Some(kind) => kind,
                // Older versions of Avro accepted an object that only wraps a name.
                None => return Ok(self.reference(word, &object["type"], namespace)),
            },
        };
        let is_enum = matches!(kind, Kind::Enum(_));
        let is_taken = |name: &str| RESERVED.contains(&name) || (is_enum && name == "default");
        let name = kind.named().map(|named| named.name.full());
        let id = self.scope.types.add(kind, free_properties(object, is_taken));
        if let Some(name) = name {
            match self.scope.names.get(&name) {
                Some(&first) => self.again.push((json.offset, first, id)),
                None => {
                    self.scope.names.insert(name, id);
                }
            }
        }
        Ok(id)
    }

    /// The type of an array's items or a map's values.
    fn part(
        &mut self,
        json: &Json,
        object: &Object,
        field: &str,
        namespace: Option<&str>,
    ) -> Result<TypeId, Error> {
        let Some(part) = object.get(field) else {
            return Err(self.error(json, format!("this type requires a schema in \"{field}\"")));
        };
        self.path.enter(field);
        let id = self.schema(part, namespace)?;
        self.path.leave();
        Ok(id)
    }

    fn name(&self, json: &Json, object: &Object, around: Option<&str>) -> Result<Name, Error> {
        let Some(written) = text(object, "name") else {
            return Err(self.error(json, "a named type requires a \"name\" string"));
        };
        let name = Name::new(written, text(object, "namespace").or(around));
        let at = &object["name"];
        self.check_name(at, &name.name)?;
        if self.checks == Checks::New {
            for part in name.namespace.iter().flat_map(|namespace| namespace.split('.')) {
                self.check_name(at, part)?;
            }
        }
        if name.namespace.is_none() && Kind::primitive(&name.name).is_some() {
            let what = format!("'{}' is a primitive type and cannot be used as a name", name.name);
            return Err(self.error(at, what));
        }
        Ok(name)
    }

    fn check_name(&self, at: &Json, name: &str) -> Result<(), Error> {
        self.checks.name_problem(name).map_or(Ok(()), |what| Err(self.error(at, what)))
    }

    fn aliases(&self, object: &Object) -> Result<Vec<String>, Error> {
        let Some(json) = object.get("aliases") else { return Ok(Vec::new()) };
        let Some(written) = json.as_array() else {
            return Err(self.error(json, "\"aliases\" must be an array"));
        };
        let mut aliases: Vec<String> = Vec::new();
        for alias in written {
            let Some(text) = alias.as_text() else {
                return Err(self.error(alias, "an alias must be a string"));
            };
            aliases.push(text.to_owned());
        }
        Ok(unique(aliases))
    }

    fn aliases_of(&self, object: &Object, name: &Name) -> Result<Vec<Name>, Error> {
        let mut aliases = Vec::new();
        for written in self.aliases(object)? {
            let alias = Name::new(&written, name.namespace.as_deref());
            if self.checks == Checks::New {
                self.check_name(&object["aliases"], &alias.name)?;
            }
            aliases.push(alias);
        }
        Ok(unique(aliases))
    }

    fn record(
        &mut self,
        json: &Json,
        object: &Object,
        around: Option<&str>,
    ) -> Result<Kind, Error> {
        let name = self.name(json, object, around)?;
        let Some(written) = object.get("fields").and_then(Json::as_array) else {
            return Err(self.error(json, "a record requires a \"fields\" array"));
        };
        let mut fields = Vec::with_capacity(written.len());
        let mut positions = HashMap::with_capacity(written.len());
        let mut aliased = HashMap::new();
        self.path.enter("fields");
        for (at, json) in written.iter().enumerate() {
            self.path.enter_index(at);
            let field = self.field(json, name.namespace.as_deref())?;
            if positions.insert(field.name.clone(), at).is_some() {
                let what =
                    format!("record '{}' has a duplicate field '{}'", name.full(), field.name);
                return Err(self.error(json, what));
            }
            for alias in &field.aliases {
                aliased.entry(alias.clone()).or_insert(at);
            }
            fields.push(field);
            self.path.leave();
        }
        self.path.leave();
        let aliases = self.aliases_of(object, &name)?;
        let doc = text(object, "doc").map(str::to_owned);
        let is_error = text(object, "type") == Some("error");
        Ok(Kind::Record(Record { name, aliases, doc, is_error, fields, positions, aliased }))
    }

    fn field(&mut self, json: &Json, namespace: Option<&str>) -> Result<Field, Error> {
        let Some(object) = json.as_object() else {
            return Err(self.error(json, format!("a field must be an object, not {}", json.kind())));
        };
        let Some(name) = text(object, "name") else {
            return Err(self.error(json, "a field requires a \"name\" string"));
        };
        self.check_name(&object["name"], name)?;
        let Some(written) = object.get("type") else {
            return Err(self.error(json, format!("field '{name}' requires a \"type\"")));
        };
        self.path.enter("type");
        let kind = self.schema(written, namespace)?;
        self.path.leave();
        let order = match object.get("order") {
            None => Order::Ascending,
            Some(order) => match order.as_text().map(str::to_ascii_lowercase).as_deref() {
                Some("ascending") => Order::Ascending,
                Some("descending") => Order::Descending,
                Some("ignore") => Order::Ignore,
                _ => {
                    let what = "\"order\" must be \"ascending\", \"descending\" or \"ignore\"";
                    return Err(self.error(order, what));
                }
            },
        };
        let default = match object.get("default") {
            Some(default) => Some(self.default(default, kind)?),
            None => None,
        };
        Ok(Field {
            name: name.to_owned(),
            aliases: self.aliases(object)?,
            doc: text(object, "doc").map(str::to_owned),
            kind,
            default,
            order,
            properties: free_properties(object, |name| RESERVED_IN_FIELD.contains(&name)),
        })
    }

    /// A default; that of a float may be written as a string.
    fn default(&self, json: &Json, kind: TypeId) -> Result<Json, Error> {
        let is_float = matches!(self.scope.types[kind].kind, Kind::Float | Kind::Double);
        let Some(text) = json.as_text().filter(|_| is_float) else { return Ok(json.clone()) };
        let Some(number) = java_float(text) else {
            return Err(self.error(json, format!("the default \"{text}\" is not a number")));
        };
        Ok(Json { offset: json.offset, value: Value::Number(json::Number::Float(number)) })
    }

    fn enumeration(
        &mut self,
        json: &Json,
        object: &Object,
        around: Option<&str>,
    ) -> Result<Kind, Error> {
        let name = self.name(json, object, around)?;
        let Some(written) = object.get("symbols").and_then(Json::as_array) else {
            return Err(self.error(json, "an enum requires a \"symbols\" array"));
        };
        let mut symbols = Vec::with_capacity(written.len());
        let mut positions = HashMap::with_capacity(written.len());
        for (at, symbol) in written.iter().enumerate() {
            let Some(text) = symbol.as_text() else {
                return Err(self.error(symbol, "an enum symbol must be a string"));
            };
            self.check_name(symbol, text)?;
            if positions.insert(text.to_owned(), at).is_some() {
                let what = format!("enum '{}' has a duplicate symbol '{text}'", name.full());
                return Err(self.error(symbol, what));
            }
            symbols.push(text.to_owned());
        }
        let default = text(object, "default").map(str::to_owned);
        if let Some(default) = default.as_ref().filter(|default| !positions.contains_key(*default))
        {
            let what = format!("the default '{default}' is not a symbol of enum '{}'", name.full());
            return Err(self.error(&object["default"], what));
        }
        let aliases = self.aliases_of(object, &name)?;
        let doc = text(object, "doc").map(str::to_owned);
        Ok(Kind::Enum(Enum { name, aliases, doc, symbols, positions, default }))
    }

    fn fixed(&mut self, json: &Json, object: &Object, around: Option<&str>) -> Result<Kind, Error> {
        let name = self.name(json, object, around)?;
        let size = object.get("size").and_then(Json::as_number).and_then(json::Number::as_i64);
        let size = size.and_then(|size| i32::try_from(size).ok());
        let Some(size) = size.and_then(|size| usize::try_from(size).ok()) else {
            let what = "a fixed type requires a \"size\" between 0 and 2147483647";
            return Err(self.error(object.get("size").unwrap_or(json), what));
        };
        let aliases = self.aliases_of(object, &name)?;
        let doc = text(object, "doc").map(str::to_owned);
        Ok(Kind::Fixed(Fixed { name, aliases, doc, size }))
    }
}

/// A field's string; another value counts as none.
fn text<'a>(object: &'a Object, field: &str) -> Option<&'a str> {
    object.get(field).and_then(Json::as_text)
}

fn free_properties(object: &Object, is_taken: impl Fn(&str) -> bool) -> Object {
    let free = object.iter().filter(|(name, _)| !is_taken(name));
    free.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Removes duplicates, keeping the first occurrences in order.
fn unique<T: Clone + Eq + std::hash::Hash>(values: Vec<T>) -> Vec<T> {
    values.into_iter().collect::<indexmap::IndexSet<T>>().into_iter().collect()
}

/// Parses a float as Java's `Double.parseDouble` does, but not in hexadecimal.
fn java_float(text: &str) -> Option<f64> {
    let text = text.trim();
    let digits = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    match text.trim_start_matches(['+', '-']) {
        "NaN" => Some(f64::NAN),
        "Infinity" if text.starts_with('-') => Some(f64::NEG_INFINITY),
        "Infinity" => Some(f64::INFINITY),
        _ if digits.contains(|c: char| c.is_ascii_digit()) => digits.parse().ok(),
        _ => None,
    }
}
