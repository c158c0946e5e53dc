//! Type-specific keywords.

use indexmap::{IndexMap, IndexSet};

use super::Loader;
use crate::Error;
use crate::json::{Json, Object};
use crate::json_schema::documents::Found;
use crate::json_schema::draft::Draft;
use crate::json_schema::shape::{self, Array, Combined, Kind, Others, Range, Rule, ShapeId, Text};

/// The types whose values have keywords of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Family {
    Array,
    Object,
    Number,
    Text,
}

const FAMILIES: [(Family, &[&str]); 4] = [
    (
        Family::Array,
        &[
            "items",
            "additionalItems",
            "prefixItems",
            "minItems",
            "maxItems",
            "uniqueItems",
            "contains",
            "unevaluatedItems",
        ],
    ),
    (
        Family::Object,
        &[
            "properties",
            "required",
            "minProperties",
            "maxProperties",
            "dependencies",
            "dependentRequired",
            "dependentSchemas",
            "patternProperties",
            "additionalProperties",
            "propertyNames",
            "unevaluatedProperties",
        ],
    ),
    (Family::Number, &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
    (Family::Text, &["minLength", "maxLength", "pattern"]),
];

impl<'a> Loader<'a> {
    /// The shapes of `type`, and of keywords for values of other types.
    pub(super) fn typed(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
    ) -> Result<Vec<ShapeId>, Error> {
        let (mut shapes, mut read) = (Vec::new(), Vec::new());
        if let Some(json) = object.get("type") {
            if let Some(words) = json.as_array() {
                let mut parts = Vec::with_capacity(words.len());
                for word in words {
                    parts.push(self.word(found, object, word, &mut read)?);
                }
                let distinct = parts.clone();
                shapes.push(self.add(Kind::Combined(Combined {
                    rule: Rule::Any,
                    parts,
                    distinct,
                })));
            } else {
                shapes.push(self.word(found, object, json, &mut read)?);
            }
        }
        for (family, keywords) in FAMILIES {
            let is_used = keywords.iter().any(|keyword| object.contains_key(*keyword));
            if is_used && !read.contains(&family) {
                shapes.push(self.family(found, object, family)?);
            }
        }
        Ok(shapes)
    }

    fn word(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        word: &Json,
        read: &mut Vec<Family>,
    ) -> Result<ShapeId, Error> {
        let family = match word.as_text() {
            Some("null") => return Ok(self.add(Kind::Null)),
            Some("boolean") => return Ok(self.add(Kind::Boolean)),
            Some("string") => Family::Text,
            Some("number" | "integer") => Family::Number,
            Some("array") => Family::Array,
            Some("object") => Family::Object,
            _ => {
                let what = format!(
                    "a type must be \"null\", \"boolean\", \"string\", \"number\", \"integer\", \
                     \"array\" or \"object\", not {word}"
                );
                return Err(self.error(word, what));
            }
        };
        read.push(family);
        let id = self.family(found, object, family)?;
        let shape = self.shapes.all.get_mut(id.0 as usize);
        if let Some(Kind::Number(range)) = shape.map(|shape| &mut shape.kind) {
            range.is_integer = word.as_text() == Some("integer");
        }
        Ok(id)
    }

    fn family(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        family: Family,
    ) -> Result<ShapeId, Error> {
        let kind = match family {
            Family::Text => {
                let pattern = self.text(object, "pattern")?;
                if let Some((pattern, at)) = pattern.zip(object.get("pattern")) {
                    self.check_pattern(at, pattern)?;
                }
                Kind::Text(Text {
                    min_length: self.number(object, "minLength")?,
                    max_length: self.number(object, "maxLength")?,
                    pattern: pattern.map(str::to_owned),
                })
            }
            Family::Number => Kind::Number(self.range(found, object)?),
            Family::Array => Kind::Array(Box::new(self.array(found, object)?)),
            Family::Object => Kind::Object(Box::new(self.object(found, object)?)),
        };
        Ok(self.add(kind))
    }

    fn number(&self, object: &Object, keyword: &str) -> Result<Option<f64>, Error> {
        let Some(json) = object.get(keyword) else { return Ok(None) };
        let what = || self.error(json, format!("\"{keyword}\" must be a number"));
        Ok(Some(json.as_number().ok_or_else(what)?.as_f64()))
    }

    fn text(&self, object: &'a Object, keyword: &str) -> Result<Option<&'a str>, Error> {
        let Some(json) = object.get(keyword) else { return Ok(None) };
        let what = || self.error(json, format!("\"{keyword}\" must be a string"));
        Ok(Some(json.as_text().ok_or_else(what)?))
    }

    fn fields(&self, object: &'a Object, keyword: &str) -> Result<Option<&'a Object>, Error> {
        let Some(json) = object.get(keyword) else { return Ok(None) };
        let what = || self.error(json, format!("\"{keyword}\" must be an object"));
        Ok(Some(json.as_object().ok_or_else(what)?))
    }

    fn names(&self, json: &Json, keyword: &str) -> Result<IndexSet<String>, Error> {
        let what = || self.error(json, format!("\"{keyword}\" must be an array of strings"));
        let names = json.as_array().ok_or_else(what)?.iter();
        names.map(|name| name.as_text().map(str::to_owned).ok_or_else(what)).collect()
    }

    fn range(&self, found: &Found<'a>, object: &'a Object) -> Result<Range, Error> {
        // In draft 4 these two are booleans that change how the other two are meant.
        let limit = |keyword| {
            if found.draft == Draft::Four { Ok(None) } else { self.number(object, keyword) }
        };
        let multiple_of = object.get("multipleOf");
        if let Some(zero) =
            multiple_of.filter(|_| self.number(object, "multipleOf") == Ok(Some(0.0)))
        {
            return Err(self.error(zero, "\"multipleOf\" must not be 0"));
        }
        self.number(object, "multipleOf")?;
        Ok(Range {
            minimum: self.number(object, "minimum")?,
            maximum: self.number(object, "maximum")?,
            exclusive_minimum: limit("exclusiveMinimum")?,
            exclusive_maximum: limit("exclusiveMaximum")?,
            multiple_of: multiple_of.and_then(Json::as_number).cloned(),
            is_integer: false,
        })
    }

    fn others(&mut self, found: &Found<'a>, json: Option<&'a Json>) -> Result<Others, Error> {
        Ok(match json.map(|json| (json, json.as_bool())) {
            None | Some((_, Some(true))) => Others::Allowed,
            Some((_, Some(false))) => Others::Refused,
            Some((json, None)) => Others::Fitting(self.inner(found, json)?),
        })
    }

    fn unevaluated(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        keyword: &str,
    ) -> Result<Option<ShapeId>, Error> {
        match object.get(keyword).filter(|_| found.draft >= Draft::Draft2019) {
            Some(json) => self.inner(found, json).map(Some),
            None => Ok(None),
        }
    }

    fn array(&mut self, found: &Found<'a>, object: &'a Object) -> Result<Array, Error> {
        let mut array = Array {
            min_items: self.number(object, "minItems")?,
            max_items: self.number(object, "maxItems")?,
            min_contains: self.number(object, "minContains")?,
            max_contains: self.number(object, "maxContains")?,
            is_unique: object.get("uniqueItems").and_then(Json::as_bool) == Some(true),
            unevaluated: self.unevaluated(found, object, "unevaluatedItems")?,
            ..Array::default()
        };
        if let Some(json) = object.get("contains").filter(|_| found.draft > Draft::Four) {
            self.inner(found, json)?;
            if found.draft >= Draft::Draft2019 {
                array.min_contains = array.min_contains.or(Some(1.0));
            }
        }
        let (items, prefix) = (object.get("items"), object.get("prefixItems"));
        let prefix = prefix.filter(|_| found.draft == Draft::Draft2020);
        let (first, others) = match items.filter(|items| items.as_array().is_some()) {
            Some(first) => (Some(first), object.get("additionalItems")),
            None => (prefix, items.filter(|_| prefix.is_some())),
        };
        for schema in first.and_then(Json::as_array).into_iter().flatten() {
            let item = self.inner(found, schema)?;
            array.first_items.push(item);
        }
        match items.filter(|_| first.is_none()) {
            // In draft 2020-12 no items at all is the same as none after the first ones.
            Some(json) if found.draft == Draft::Draft2020 && json.as_bool().is_some() => {
                array.additional = self.others(found, Some(json))?;
            }
            Some(json) => array.items = Some(self.inner(found, json)?),
            None => array.additional = self.others(found, others)?,
        }
        if first.is_none() && found.draft < Draft::Draft2020 {
            array.additional = self.others(found, object.get("additionalItems"))?;
        }
        Ok(array)
    }

    fn object(&mut self, found: &Found<'a>, object: &'a Object) -> Result<shape::Object, Error> {
        let mut shape = shape::Object {
            min_properties: self.number(object, "minProperties")?,
            max_properties: self.number(object, "maxProperties")?,
            additional: self.others(found, object.get("additionalProperties"))?,
            unevaluated: self.unevaluated(found, object, "unevaluatedProperties")?,
            ..shape::Object::default()
        };
        for (name, schema) in self.fields(object, "properties")?.into_iter().flatten() {
            let property = self.inner(found, schema)?;
            shape.properties.insert(name.clone(), property);
        }
        for (pattern, schema) in self.fields(object, "patternProperties")?.into_iter().flatten() {
            let property = self.inner(found, schema)?;
            self.check_pattern(schema, pattern)?;
            shape.patterns.push((pattern.clone(), property));
        }
        if let Some(json) = object.get("required") {
            shape.required = self.names(json, "required")?;
        }
        if let Some(json) = object.get("propertyNames").filter(|_| found.draft > Draft::Four) {
            self.inner(found, json)?;
        }
        let (mut names, mut schemas) = (IndexMap::new(), IndexMap::new());
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, json) in self.fields(object, keyword)?.into_iter().flatten() {
                if json.as_array().is_some() {
                    names.insert(name.clone(), self.names(json, keyword)?);
                } else {
                    schemas.insert(name.clone(), self.inner(found, json)?);
                }
            }
        }
        (shape.dependencies, shape.schema_dependencies) = (names, schemas);
        Ok(shape)
    }
}
