//! Reads the keywords of every subschema that a record can reach, once.

use std::cmp::Ordering;
use std::collections::HashMap;

use indexmap::IndexSet;

use super::keywords::{
    ArrayKeywords, Base, Bounds, Combined, Compiled, Contains, Dependency, Id, Keywords, Limit,
    NumberKeywords, ObjectKeywords, Reference, Subschema, TextKeywords, Types, type_bit,
};
use crate::Error;
use crate::json::{Json, Members, Object, Value, View};
use crate::json_schema::documents::{Documents, Found};
use crate::json_schema::draft::Draft;
use crate::json_schema::{meta, uri};
use crate::limits::MAX_STEPS;
use crate::tree::inline_tags;

/// Each dynamic anchor is looked for in each resource.
const ANCHOR_LOOKUPS_MAX: usize = MAX_STEPS / 10;

const COMBINED: &[&str] = &["allOf", "anyOf", "oneOf", "not", "if"];
const OF_ARRAYS: &[&str] = &[
    "minItems",
    "maxItems",
    "uniqueItems",
    "items",
    "prefixItems",
    "contains",
    "unevaluatedItems",
];
const OF_OBJECTS: &[&str] = &[
    "minProperties",
    "maxProperties",
    "required",
    "properties",
    "patternProperties",
    "additionalProperties",
    "propertyNames",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "unevaluatedProperties",
];

pub(super) fn compile(documents: &Documents) -> Result<Compiled, Error> {
    let mut compiler = Compiler {
        documents,
        compiled: Compiled::default(),
        ids: HashMap::new(),
        pending: Vec::new(),
        bases: IndexSet::new(),
        anchors: IndexSet::new(),
    };
    compiler.found(documents.first());
    // The number of resources in which each anchor has been looked for.
    let mut searched: Vec<usize> = Vec::new();
    while !compiler.pending.is_empty() {
        while let Some(pending) = compiler.pending.pop() {
            compiler.compiled.all[pending.id] = compiler.subschema(pending.schema, pending.around);
        }
        if compiler.anchors.len() * compiler.bases.len() > ANCHOR_LOOKUPS_MAX {
            let what = "dynamic anchors times schema resources";
            return Err(Error::TooLarge { what, limit: ANCHOR_LOOKUPS_MAX });
        }
        searched.resize(compiler.anchors.len(), 0);
        compiler.compiled.anchors.resize_with(searched.len(), HashMap::new);
        let bases = compiler.bases.len();
        for (anchor, count) in searched.iter_mut().enumerate() {
            (*count..bases).for_each(|base| compiler.find_anchor(anchor, base));
            *count = bases;
        }
    }
    Ok(compiler.compiled)
}

/// What a subschema inherits.
#[derive(Clone, Copy)]
struct Context {
    draft: Draft,
    base: Base,
}

struct Pending<'a> {
    id: Id,
    schema: &'a Json,
    around: Context,
}

/// References may form cycles and chains of any length, so this has a work list and does not recurse.
struct Compiler<'a> {
    documents: &'a Documents,
    compiled: Compiled,
    /// By a subschema's place in the documents, which are borrowed as long as this exists.
    ids: HashMap<(*const Json, Base), Id>,
    pending: Vec<Pending<'a>>,
    bases: IndexSet<String>,
    /// The keyword and the fragment of each reference whose target depends on the dynamic scope.
    anchors: IndexSet<(&'static str, String)>,
}

impl<'a> Compiler<'a> {
    fn id(&mut self, schema: &'a Json, around: Context) -> Id {
        *self.ids.entry((std::ptr::from_ref(schema), around.base)).or_insert_with(|| {
            let id = self.compiled.all.len();
            self.compiled.all.push(Subschema::Any);
            self.pending.push(Pending { id, schema, around });
            id
        })
    }

    fn optional(&mut self, schema: Option<&'a Json>, around: Context) -> Option<Id> {
        Some(self.id(schema?, around))
    }

    fn list(&mut self, schemas: Option<&'a Json>, around: Context) -> Option<Vec<Id>> {
        Some(schemas?.as_array()?.iter().map(|schema| self.id(schema, around)).collect())
    }

    fn found(&mut self, found: Found<'a>) -> Id {
        let (base, _) = self.bases.insert_full(found.base);
        self.id(found.schema, Context { draft: found.draft, base })
    }

    fn find(&self, address: &str) -> Option<Found<'a>> {
        self.documents.find(address).or_else(|| meta::find(address))
    }

    fn find_anchor(&mut self, anchor: usize, base: Base) {
        let (keyword, fragment) = &self.anchors[anchor];
        let found = self.find(&uri::join(&self.bases[base], &format!("#{fragment}")));
        if let Some(found) = found.filter(|found| has_anchor(found, keyword, fragment)) {
            let id = self.found(found);
            self.compiled.anchors[anchor].insert(base, id);
        }
    }

    fn subschema(&mut self, schema: &'a Json, around: Context) -> Subschema {
        let object: &'a Object = match &schema.value {
            Value::Bool(false) => return Subschema::Nothing,
            Value::Object(object) => object,
            _ => return Subschema::Any,
        };
        let Context { draft, mut base } = around;
        if object.contains_key(draft.id_keyword()) {
            let inside = draft.base_inside(schema, &self.bases[base]);
            (base, _) = self.bases.insert_full(inside);
        }
        let context = Context { draft, base };
        let has_any = |keywords: &[&str]| object.keys().any(|it| keywords.contains(&it.as_str()));
        let owned = |json: &Json| View::from(json).into_owned();
        let references = draft.reference_keywords().iter().filter_map(|keyword| {
            Some(self.reference(keyword, object.get(*keyword)?.as_text()?, base))
        });
        let references = references.collect();
        let allowed = object.get("enum").and_then(Json::as_array);
        let constant = object.get("const").filter(|_| draft > Draft::Four);
        Subschema::Keywords(Box::new(Keywords {
            draft,
            base,
            references,
            types: object.get("type").map(types),
            allowed: allowed.map(|values| values.iter().map(owned).collect()),
            constant: constant.map(|json| Box::new(owned(json))),
            is_enumerated: has_any(&["enum", "const"]),
            combined: has_any(COMBINED).then(|| Box::new(self.combined(object, context))),
            number: number(object, draft),
            text: text(object),
            array: has_any(OF_ARRAYS).then(|| Box::new(self.array(object, context))),
            object: has_any(OF_OBJECTS).then(|| Box::new(self.object(object, context))),
            tags: inline_tags(object),
        }))
    }

    fn reference(&mut self, keyword: &'static str, text: &str, base: Base) -> Reference {
        let address = uri::join(&self.bases[base], text);
        let documents = self.documents;
        let by_name = || documents.find(text).filter(|_| !text.starts_with('#'));
        let is_plain = keyword == "$ref" && documents.find(&address).or_else(by_name).is_some();
        let found = self.find(&address).or_else(by_name);
        let fragment = text.split_once('#').map_or("", |(_, fragment)| fragment);
        let is_dynamic = found.as_ref().is_some_and(|found| has_anchor(found, keyword, fragment));
        let anchor = is_dynamic.then(|| {
            let (anchor, _) = self.anchors.insert_full((keyword, fragment.to_owned()));
            anchor
        });
        let target = found.map(|found| self.found(found));
        Reference { text: text.to_owned(), target, anchor, is_plain }
    }

    fn combined(&mut self, object: &'a Object, context: Context) -> Combined {
        let conditional =
            |keyword: &str| object.get(keyword).filter(|_| context.draft >= Draft::Seven);
        Combined {
            all_of: self.list(object.get("allOf"), context).unwrap_or_default(),
            any_of: self.list(object.get("anyOf"), context),
            one_of: self.list(object.get("oneOf"), context),
            not: self.optional(object.get("not"), context),
            condition: self.optional(conditional("if"), context),
            then: self.optional(conditional("then"), context),
            otherwise: self.optional(conditional("else"), context),
        }
    }

    fn array(&mut self, object: &'a Object, context: Context) -> ArrayKeywords {
        let draft = context.draft;
        let items = object.get("items");
        let is_latest = draft == Draft::Draft2020;
        let (first, others) = match items.filter(|it| it.as_array().is_some() && !is_latest) {
            Some(first) => (Some(first), object.get("additionalItems")),
            None => (object.get("prefixItems").filter(|_| is_latest), items),
        };
        let has_counts = draft >= Draft::Draft2019;
        let contains = object.get("contains").filter(|_| draft > Draft::Four);
        let contains = self.optional(contains, context).map(|schema| Contains {
            schema,
            needs_one: !(has_counts && object.contains_key("minContains")),
            count: if has_counts {
                bounds(object, "minContains", "maxContains")
            } else {
                Bounds::default()
            },
        });
        ArrayKeywords {
            count: bounds(object, "minItems", "maxItems"),
            is_unique: object.get("uniqueItems").and_then(Json::as_bool) == Some(true),
            first: self.list(first, context).unwrap_or_default(),
            others: self.optional(others, context),
            items: self.optional(items.filter(|it| it.as_array().is_none()), context),
            contains,
            unevaluated: self.unevaluated(object.get("unevaluatedItems"), context),
        }
    }

    fn unevaluated(&mut self, schema: Option<&'a Json>, context: Context) -> Option<Id> {
        let schema = schema.filter(|_| context.draft >= Draft::Draft2019);
        self.compiled.has_unevaluated |= schema.is_some();
        self.optional(schema, context)
    }

    fn object(&mut self, object: &'a Object, context: Context) -> ObjectKeywords {
        let members = |keyword: &str| object.get(keyword).and_then(Json::as_object);
        let mut properties = Members::default();
        for (name, schema) in members("properties").into_iter().flatten() {
            properties.insert(name.clone().into(), self.id(schema, context));
        }
        let mut patterns = Vec::new();
        for (pattern, schema) in members("patternProperties").into_iter().flatten() {
            patterns.push((pattern.clone(), self.id(schema, context)));
        }
        let keywords: &[&str] = if context.draft >= Draft::Draft2019 {
            &["dependentRequired", "dependentSchemas"]
        } else {
            &["dependencies"]
        };
        let mut dependencies = Vec::new();
        for (name, schema) in keywords.iter().copied().filter_map(members).flatten() {
            let dependency = match schema.as_array() {
                Some(names) => Dependency::Required(texts(names)),
                None => Dependency::Schema(self.id(schema, context)),
            };
            dependencies.push((name.clone(), dependency));
        }
        let required = texts(object.get("required").and_then(Json::as_array).unwrap_or_default());
        let placed = |name: String| (properties.position(&name).unwrap_or_default(), name);
        let required = required.into_iter().map(placed).collect();
        let names = object.get("propertyNames").filter(|_| context.draft > Draft::Four);
        ObjectKeywords {
            count: bounds(object, "minProperties", "maxProperties"),
            required,
            properties,
            patterns,
            additional: self.optional(object.get("additionalProperties"), context),
            names: self.optional(names, context),
            dependencies,
            unevaluated: self.unevaluated(object.get("unevaluatedProperties"), context),
        }
    }
}

/// Whether a reference's target has the anchor that makes the reference dynamic.
fn has_anchor(found: &Found<'_>, keyword: &str, fragment: &str) -> bool {
    let get = |name: &str| found.schema.get(name);
    match keyword {
        "$dynamicRef" => get("$dynamicAnchor").and_then(Json::as_text) == Some(fragment),
        "$recursiveRef" => get("$recursiveAnchor").and_then(Json::as_bool) == Some(true),
        _ => false,
    }
}

fn texts(values: &[Json]) -> Vec<String> {
    values.iter().filter_map(Json::as_text).map(str::to_owned).collect()
}

fn types(json: &Json) -> Types {
    let words = texts(json.as_array().unwrap_or_else(|| std::slice::from_ref(json)));
    Types { bits: words.iter().fold(0, |bits, word| bits | type_bit(word)), words }
}

fn bounds(object: &Object, least: &str, most: &str) -> Bounds {
    let limit = |keyword: &str| Some(object.get(keyword)?.as_number()?.as_f64());
    Bounds { least: limit(least), most: limit(most) }
}

fn number(object: &Object, draft: Draft) -> Option<Box<NumberKeywords>> {
    let value = |keyword: &str| object.get(keyword).and_then(Json::as_number).cloned();
    let mut limits = Vec::new();
    for (keyword, exclusive, outside) in [
        ("minimum", "exclusiveMinimum", Ordering::Less),
        ("maximum", "exclusiveMaximum", Ordering::Greater),
    ] {
        // In draft 4 the exclusive keyword is a flag for the other one.
        let is_exclusive =
            draft == Draft::Four && object.get(exclusive).and_then(Json::as_bool) == Some(true);
        limits.extend(value(keyword).map(|value| Limit { value, outside, is_exclusive }));
        let own = value(exclusive).filter(|_| draft > Draft::Four);
        limits.extend(own.map(|value| Limit { value, outside, is_exclusive: true }));
    }
    let divisor = value("multipleOf").map(|divisor| {
        let length = divisor.to_string().len();
        (divisor, length)
    });
    (!limits.is_empty() || divisor.is_some()).then(|| Box::new(NumberKeywords { limits, divisor }))
}

fn text(object: &Object) -> Option<Box<TextKeywords>> {
    let value = |keyword: &str| object.get(keyword).and_then(Json::as_text).map(str::to_owned);
    let length = bounds(object, "minLength", "maxLength");
    let pattern = value("pattern");
    let format = value("format");
    (length != Bounds::default() || pattern.is_some() || format.is_some())
        .then(|| Box::new(TextKeywords { length, pattern, format }))
}
