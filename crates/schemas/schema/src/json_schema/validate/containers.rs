//! Keywords for arrays and objects.

use std::collections::HashSet;

use super::{Checker, Seen, values};
use crate::Error;
use crate::json::{Json, Object};
use crate::json_schema::documents::Found;
use crate::json_schema::draft::Draft;

impl<'a> Checker<'a> {
    pub(super) fn items(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        items: &[Json],
        seen: &mut Seen,
    ) -> Result<(), Error> {
        self.count(object, ("minItems", "maxItems"), items.len(), "items")?;
        if object.get("uniqueItems").and_then(Json::as_bool) == Some(true) {
            self.unique(items)?;
        }
        let all = object.get("items");
        let is_latest = found.draft == Draft::Draft2020;
        let (first, others) = match all.filter(|all| all.as_array().is_some() && !is_latest) {
            Some(first) => (Some(first), object.get("additionalItems")),
            None => (object.get("prefixItems").filter(|_| is_latest), all),
        };
        let first = first.and_then(Json::as_array).unwrap_or_default();
        for (at, item) in items.iter().enumerate() {
            let Some(schema) = first.get(at).or(others) else { break };
            seen.items.insert(at);
            self.path.enter_index(at);
            self.check(&Self::inner(found, schema), item)?;
            self.path.leave();
        }
        if let Some(schema) = object.get("contains").filter(|_| found.draft > Draft::Four) {
            self.contains(found, object, schema, items, seen)?;
        }
        let unevaluated = object.get("unevaluatedItems");
        if let Some(schema) = unevaluated.filter(|_| found.draft >= Draft::Draft2019) {
            for (at, item) in items.iter().enumerate() {
                if seen.items.insert(at) {
                    self.path.enter_index(at);
                    self.check(&Self::inner(found, schema), item)?;
                    self.path.leave();
                }
            }
        }
        Ok(())
    }

    fn unique(&self, items: &[Json]) -> Result<(), Error> {
        let mut texts = HashSet::with_capacity(items.len());
        for (at, item) in items.iter().enumerate() {
            let mut text = String::new();
            values::write_canonical(item, &mut text);
            if !texts.insert(text) {
                return Err(self.error(format!("item {at} is a duplicate")));
            }
        }
        Ok(())
    }

    fn contains(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        schema: &'a Json,
        items: &[Json],
        seen: &mut Seen,
    ) -> Result<(), Error> {
        let mut fitting = 0;
        for (at, item) in items.iter().enumerate() {
            if self.fits(&Self::inner(found, schema), item)?.is_some() {
                fitting += 1;
                if found.draft == Draft::Draft2020 {
                    seen.items.insert(at);
                }
            }
        }
        let has_limits = found.draft >= Draft::Draft2019;
        if fitting == 0 && !(has_limits && object.contains_key("minContains")) {
            return Err(self.error("no item matches the schema of \"contains\""));
        }
        if has_limits {
            self.count(
                object,
                ("minContains", "maxContains"),
                fitting,
                "items that match \"contains\"",
            )?;
        }
        Ok(())
    }

    pub(super) fn fields(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        value: &Json,
        seen: &mut Seen,
    ) -> Result<(), Error> {
        let Some(fields) = value.as_object() else { return Ok(()) };
        self.count(object, ("minProperties", "maxProperties"), fields.len(), "fields")?;
        self.required(object.get("required"), fields, "")?;
        let part = |keyword: &str| object.get(keyword).and_then(Json::as_object);
        let (properties, patterns) = (part("properties"), part("patternProperties"));
        for (name, value) in fields {
            self.path.enter(name);
            let mut is_known = false;
            if let Some(schema) = properties.and_then(|properties| properties.get(name)) {
                is_known = true;
                self.check(&Self::inner(found, schema), value)?;
            }
            for (pattern, schema) in patterns.into_iter().flatten() {
                if self.finds(pattern, name)? {
                    is_known = true;
                    self.check(&Self::inner(found, schema), value)?;
                }
            }
            if let Some(schema) = object.get("additionalProperties").filter(|_| !is_known) {
                is_known = true;
                if schema.as_bool() == Some(false) {
                    return Err(self.error("the schema does not allow this field"));
                }
                self.check(&Self::inner(found, schema), value)?;
            }
            if let Some(schema) = object.get("propertyNames").filter(|_| found.draft > Draft::Four)
            {
                let name = crate::json::Value::Text(name.clone()).into();
                self.check(&Self::inner(found, schema), &name)?;
            }
            if is_known && found.draft >= Draft::Draft2019 {
                seen.properties.insert(name.clone());
            }
            self.path.leave();
        }
        self.dependencies(found, object, value, seen)?;
        let unevaluated = object.get("unevaluatedProperties");
        if let Some(schema) = unevaluated.filter(|_| found.draft >= Draft::Draft2019) {
            for (name, value) in fields {
                if seen.properties.insert(name.clone()) {
                    self.path.enter(name);
                    self.check(&Self::inner(found, schema), value)?;
                    self.path.leave();
                }
            }
        }
        Ok(())
    }

    fn required(&self, names: Option<&Json>, fields: &Object, why: &str) -> Result<(), Error> {
        let names = names.and_then(Json::as_array).unwrap_or_default();
        let mut names = names.iter().filter_map(Json::as_text);
        match names.find(|name| !fields.contains_key(*name)) {
            Some(name) => Err(self.error(format!("field '{name}' is missing{why}"))),
            None => Ok(()),
        }
    }

    fn dependencies(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        value: &Json,
        seen: &mut Seen,
    ) -> Result<(), Error> {
        let Some(fields) = value.as_object() else { return Ok(()) };
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            let is_old = keyword == "dependencies";
            if is_old == (found.draft >= Draft::Draft2019) {
                continue;
            }
            for (name, schema) in
                object.get(keyword).and_then(Json::as_object).into_iter().flatten()
            {
                if !fields.contains_key(name) {
                    continue;
                }
                if schema.as_array().is_some() {
                    self.required(Some(schema), fields, &format!(", which '{name}' requires"))?;
                } else {
                    seen.extend(self.check(&Self::inner(found, schema), value)?);
                }
            }
        }
        Ok(())
    }
}
