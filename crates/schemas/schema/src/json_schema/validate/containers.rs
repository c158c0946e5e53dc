//! Keywords for arrays and objects.

use std::collections::HashSet;

use super::keywords::{ArrayKeywords, Contains, Dependency, Id, ObjectKeywords, Subschema};
use super::{Checker, Seen, Verdict, values};
use crate::error::Path;
use crate::json::View;
use crate::json_schema::draft::Draft;

impl Checker<'_> {
    pub(super) fn items(
        &mut self,
        draft: Draft,
        array: &ArrayKeywords,
        items: &[View<'_>],
        seen: &mut Seen,
    ) -> Verdict {
        self.count(array.count, items.len(), "items")?;
        if array.is_unique {
            self.unique(items)?;
        }
        for (at, item) in items.iter().enumerate() {
            let Some(schema) = array.first.get(at).copied().or(array.others) else { break };
            self.see(seen, at);
            self.item(schema, at, item)?;
        }
        if let Some(contains) = &array.contains {
            self.contains(draft, contains, items, seen)?;
        }
        if let Some(schema) = array.unevaluated {
            for (at, item) in items.iter().enumerate() {
                if seen.insert(at) {
                    self.item(schema, at, item)?;
                }
            }
        }
        Ok(())
    }

    fn see(&self, seen: &mut Seen, at: usize) {
        if self.compiled.has_unevaluated {
            seen.insert(at);
        }
    }

    fn item(&mut self, schema: Id, at: usize, item: &View<'_>) -> Verdict {
        self.track(|path| path.enter_index(at));
        self.check(schema, item)?;
        self.track(Path::leave);
        Ok(())
    }

    fn unique(&self, items: &[View<'_>]) -> Verdict {
        let mut texts = HashSet::with_capacity(items.len());
        for (at, item) in items.iter().enumerate() {
            let mut text = String::new();
            values::write_canonical(item, &mut text);
            if !texts.insert(text) {
                return Err(self.mismatch(|| format!("item {at} is a duplicate")));
            }
        }
        Ok(())
    }

    fn contains(
        &mut self,
        draft: Draft,
        contains: &Contains,
        items: &[View<'_>],
        seen: &mut Seen,
    ) -> Verdict {
        let mut fitting = 0;
        for (at, item) in items.iter().enumerate() {
            if self.fits(contains.schema, item)?.is_some() {
                fitting += 1;
                if draft == Draft::Draft2020 {
                    self.see(seen, at);
                }
            }
        }
        if fitting == 0 && contains.needs_one {
            return Err(self.mismatch(|| "no item matches the schema of \"contains\"".to_owned()));
        }
        self.count(contains.count, fitting, "items that match \"contains\"")
    }

    pub(super) fn fields(
        &mut self,
        draft: Draft,
        object: &ObjectKeywords,
        value: &View<'_>,
        seen: &mut Seen,
    ) -> Verdict {
        let Some(fields) = value.as_object() else { return Ok(()) };
        self.count(object.count, fields.len(), "fields")?;
        let mut required = object.required.iter();
        if let Some((_, name)) = required.find(|(at, name)| fields.get_near(*at, name).is_none()) {
            return Err(self.mismatch(|| format!("field '{name}' is missing")));
        }
        for (at, (name, value)) in fields.iter().enumerate() {
            self.track(|path| path.enter(name));
            if self.field(object, at, name, value)? && draft >= Draft::Draft2019 {
                self.see(seen, at);
            }
            self.track(Path::leave);
        }
        for (name, dependency) in &object.dependencies {
            match dependency {
                _ if !fields.contains_key(name) => {}
                Dependency::Schema(schema) => seen.extend(&self.check(*schema, value)?),
                Dependency::Required(names) => {
                    if let Some(missing) = names.iter().find(|it| !fields.contains_key(it)) {
                        return Err(self.mismatch(|| {
                            format!("field '{missing}' is missing, which '{name}' requires")
                        }));
                    }
                }
            }
        }
        if let Some(schema) = object.unevaluated {
            for (at, (name, value)) in fields.iter().enumerate() {
                if seen.insert(at) {
                    self.track(|path| path.enter(name));
                    self.check(schema, value)?;
                    self.track(Path::leave);
                }
            }
        }
        Ok(())
    }

    /// Checks the member at a position, and returns whether a keyword has evaluated its value.
    fn field(
        &mut self,
        object: &ObjectKeywords,
        at: usize,
        name: &str,
        value: &View<'_>,
    ) -> Verdict<bool> {
        let mut is_known = false;
        if let Some(schema) = object.properties.get_near(at, name) {
            is_known = true;
            self.check(*schema, value)?;
        }
        for (pattern, schema) in &object.patterns {
            if self.finds(pattern, name)? {
                is_known = true;
                self.check(*schema, value)?;
            }
        }
        if let Some(schema) = object.additional.filter(|_| !is_known) {
            is_known = true;
            if matches!(self.compiled.all[schema], Subschema::Nothing) {
                return Err(self.mismatch(|| "the schema does not allow this field".to_owned()));
            }
            self.check(schema, value)?;
        }
        if let Some(schema) = object.names {
            self.check(schema, &View::Text(name.into()))?;
        }
        Ok(is_known)
    }
}
