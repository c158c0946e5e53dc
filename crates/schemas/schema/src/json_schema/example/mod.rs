//! An example value for a JSON Schema.

mod text;

use super::{Part, Schema};
use crate::json::{self, Dialect, Json, Number, Object, Value};

/// Subschemas that are visited before optional values are omitted, and before all are.
const OPTIONAL_STEPS: usize = 1_000;
const STEPS_MAX: usize = 20_000;
const DEPTH_MAX: usize = 40;
const ITEMS_MAX: usize = 100;

impl Schema {
    /// A value with every property; or with only the required ones, if only that one is valid.
    /// It is a starting point: it can violate keywords such as `not` and `if`.
    pub fn example(&self) -> String {
        let make = |steps| {
            let mut example = Example { open: Vec::new(), steps };
            example.value(&self.part()).to_string()
        };
        let full = make(0);
        if self.check_record(&full).is_ok() {
            return full;
        }
        Some(make(OPTIONAL_STEPS)).filter(|it| self.check_record(it).is_ok()).unwrap_or(full)
    }
}

struct Example<'a> {
    /// The schemas that enclose the current value.
    open: Vec<&'a Json>,
    steps: usize,
}

/// All schemas that apply to one value.
struct Parts<'a>(Vec<Part<'a>>);

impl<'a> Parts<'a> {
    /// Adds a schema, its reference, its `allOf`, and one branch each of `oneOf` and `anyOf`.
    fn add(&mut self, part: Part<'a>) {
        let json = part.json();
        if self.0.len() > DEPTH_MAX || self.0.iter().any(|it| std::ptr::eq(it.json(), json)) {
            return;
        }
        self.0.push(part.clone());
        let references = ["$ref", "$dynamicRef", "$recursiveRef"].into_iter();
        for reference in references.filter_map(|keyword| json.get(keyword)?.as_text()) {
            part.referred(reference).into_iter().for_each(|target| self.add(target));
        }
        let schemas = |keyword| json.get(keyword).and_then(Json::as_array).unwrap_or_default();
        let is_null = |it: &&Json| it.get("type").and_then(Json::as_text) == Some("null");
        let branches =
            ["oneOf", "anyOf"].map(|keyword| schemas(keyword).iter().min_by_key(is_null));
        for schema in schemas("allOf").iter().chain(branches.into_iter().flatten()) {
            self.add(part.inside(schema));
        }
    }

    fn all(&self, keyword: &'static str) -> impl Iterator<Item = (&Part<'a>, &'a Json)> {
        self.0.iter().filter_map(move |part| Some((part, part.json().get(keyword)?)))
    }

    fn get(&self, keyword: &'static str) -> Option<&'a Json> {
        self.all(keyword).next().map(|(_, json)| json)
    }

    fn number(&self, keyword: &'static str) -> Option<f64> {
        self.get(keyword)?.as_number().map(Number::as_f64)
    }

    fn count(&self, keyword: &'static str) -> Option<usize> {
        usize::try_from(self.get(keyword)?.as_number()?.as_i64()?).ok()
    }

    /// A value that the schema itself gives.
    fn given(&self) -> Option<&'a Json> {
        let is_null = |json: &&Json| json.value == Value::Null;
        let first = |keyword| self.get(keyword)?.as_array()?.iter().min_by_key(is_null);
        let is_empty = |json: &&Json| matches!(json.to_string().as_str(), "null" | "{}" | "[]");
        let default = || self.get("default").filter(|json| !is_empty(json));
        self.get("const").or_else(|| first("examples")).or_else(default).or_else(|| first("enum"))
    }

    fn kind(&self) -> &'a str {
        let declared = self.get("type").and_then(|types| {
            let types = types.as_array().unwrap_or_else(|| std::slice::from_ref(types));
            types.iter().filter_map(Json::as_text).min_by_key(|word| *word == "null")
        });
        let hints = [
            ("properties", "object"),
            ("required", "object"),
            ("items", "array"),
            ("prefixItems", "array"),
            ("minimum", "number"),
            ("maximum", "number"),
            ("pattern", "string"),
            ("format", "string"),
        ];
        let hinted = || hints.into_iter().find(|(keyword, _)| self.get(keyword).is_some());
        declared.or_else(|| Some(hinted()?.1)).unwrap_or("object")
    }
}

fn parts<'a>(schemas: impl IntoIterator<Item = Part<'a>>) -> Parts<'a> {
    let mut parts = Parts(Vec::new());
    schemas.into_iter().for_each(|part| parts.add(part));
    parts
}

impl<'a> Example<'a> {
    fn value(&mut self, part: &Part<'a>) -> Json {
        self.of(&parts([part.clone()]))
    }

    /// Whether an optional value is shown: not where a schema recurs, or in a long example.
    fn shows(&self, parts: &Parts<'a>) -> bool {
        let is_open = |json: &Json| self.open.iter().any(|open| std::ptr::eq(*open, json));
        let describes_container =
            |json: &Json| json.get("properties").or_else(|| json.get("items")).is_some();
        let is_excluded = |json: &Json| {
            json.as_bool() == Some(false) || (describes_container(json) && is_open(json))
        };
        self.steps < OPTIONAL_STEPS && !parts.0.iter().map(Part::json).any(is_excluded)
    }

    fn of(&mut self, parts: &Parts<'a>) -> Json {
        self.steps += 1;
        if let Some(given) = parts.given().filter(|_| self.steps < STEPS_MAX) {
            // A large value that is used many times counts by its size.
            self.steps += given.to_string().len() / 64;
            return given.clone();
        }
        if self.steps > STEPS_MAX || self.open.len() > DEPTH_MAX * 2 {
            return Value::Null.into();
        }
        let outer = self.open.len();
        self.open.extend(parts.0.iter().map(Part::json));
        let value = match parts.kind() {
            "null" => Value::Null,
            "boolean" => Value::Bool(true),
            "integer" => number(parts, true),
            "number" => number(parts, false),
            "string" => Value::Text(text::example(
                parts.get("format").and_then(Json::as_text),
                parts.get("pattern").and_then(Json::as_text),
                parts.count("minLength").unwrap_or(0),
                parts.count("maxLength").unwrap_or(usize::MAX),
            )),
            "array" => Value::Array(self.array(parts)),
            _ => Value::Object(Box::new(self.object(parts))),
        };
        self.open.truncate(outer);
        value.into()
    }

    fn array(&mut self, of: &Parts<'a>) -> Vec<Json> {
        let mut items = Vec::new();
        let mut tuples = of.all("prefixItems").chain(of.all("items"));
        if let Some((part, tuple)) = tuples.find_map(|(part, it)| Some((part, it.as_array()?))) {
            items.extend(tuple.iter().map(|schema| self.value(&part.inside(schema))));
        }
        let schemas = of.all("items").chain(of.all("contains"));
        let schemas = schemas.filter(|(_, schema)| schema.as_array().is_none());
        let item = parts(schemas.map(|(part, schema)| part.inside(schema)));
        let shown = usize::from(!item.0.is_empty() && self.shows(&item));
        let count = of.count("minItems").unwrap_or(0).max(shown);
        let count = count.min(of.count("maxItems").unwrap_or(ITEMS_MAX)).min(ITEMS_MAX);
        while items.len() < count {
            items.push(self.of(&item));
        }
        items
    }

    fn object(&mut self, of: &Parts<'a>) -> Object {
        let required = of.all("required").filter_map(|(_, names)| names.as_array()).flatten();
        let required: Vec<&str> = required.filter_map(Json::as_text).collect();
        let declared = of.all("properties").filter_map(|(_, it)| it.as_object());
        let declared = declared.flat_map(|properties| properties.keys().map(String::as_str));
        let mut object = Object::new();
        for name in declared.chain(required.iter().copied()).take(STEPS_MAX) {
            let is_required = required.contains(&name);
            let is_wanted = is_required || self.steps < OPTIONAL_STEPS;
            if object.contains_key(name) || !is_wanted || self.steps > STEPS_MAX {
                continue;
            }
            let schemas = of.all("properties");
            let property = parts(schemas.filter_map(|(part, it)| Some(part.inside(it.get(name)?))));
            if is_required || self.shows(&property) {
                object.insert(name.to_owned(), self.of(&property));
            }
        }
        object
    }
}

/// The first of some plain numbers that is within the limits.
fn number(of: &Parts<'_>, is_integer: bool) -> Value {
    let limit = |keyword, missing| of.number(keyword).unwrap_or(missing);
    let (above, below) = (limit("exclusiveMinimum", f64::MIN), limit("exclusiveMaximum", f64::MAX));
    let (least, most) = (limit("minimum", f64::MIN), limit("maximum", f64::MAX));
    let (low, high) = (least.max(above), most.min(below));
    let unit = of.number("multipleOf");
    let step = unit.unwrap_or(1.0);
    let plain = if is_integer || unit.is_some() { step } else { 1.5 };
    let after = ((low / step).floor() + 1.0) * step;
    let before = ((high / step).ceil() - 1.0) * step;
    let is_within = |it: &f64| (least..=most).contains(it) && above < *it && *it < below;
    let candidates = [plain, after, before, low.midpoint(high), low, high].into_iter();
    let value = candidates.filter(|it| it.abs() < 1e300).find(is_within).unwrap_or(plain);
    // Rounding undoes the error of multiplying binary fractions.
    let text = format!("{value:.12}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    json::read(text, Dialect::Plain).map_or(Value::Null, |json| json.value)
}
