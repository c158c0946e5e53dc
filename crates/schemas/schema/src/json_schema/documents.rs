//! A schema and those it refers to, and URI resolution among them. Nothing is fetched.

use std::collections::HashMap;

use super::draft::Draft;
use super::uri;
use crate::json::{self, Dialect, Json};
use crate::limits::check_references;
use crate::{Error, ReferencedSchema};

/// The maximum number of subschemas with their own URI.
const MAX_ADDRESSES: usize = 10_000;

#[derive(Clone, Debug)]
pub(super) struct Documents {
    /// The documents, with the root schema first.
    all: Vec<Document>,
    /// Documents and subschemas by URI.
    places: HashMap<String, Location>,
}

#[derive(Clone, Debug)]
struct Document {
    json: Json,
    /// The draft of the root schema, unless the document declares its own.
    draft: Draft,
    /// The URI that the document is registered under; empty for the root schema.
    address: String,
}

/// A document and the path from its root.
#[derive(Clone, Debug)]
struct Location {
    document: usize,
    steps: Vec<String>,
}

/// A schema with the context needed to interpret it.
#[derive(Clone, Debug)]
pub(super) struct Found<'a> {
    pub(super) schema: &'a Json,
    pub(super) draft: Draft,
    /// The base URI for references in the schema.
    pub(super) base: String,
}

impl Documents {
    pub(super) fn new(json: Json, references: &[ReferencedSchema<'_>]) -> Result<Self, Error> {
        check_references(references)?;
        let mut documents = Documents { all: Vec::new(), places: HashMap::new() };
        documents.add(json, "")?;
        let base = documents.all[0].draft.base_inside(documents.top(), "");
        for reference in references {
            let json = json::read(reference.schema, Dialect::Plain)
                .map_err(|error| error.of_reference(reference.name))?;
            documents.add(json, &uri::join(&base, reference.name))?;
            // A schema without a URI of its own may refer to it by the plain name, too.
            let steps = Vec::new();
            let place = Location { document: documents.all.len() - 1, steps };
            documents.places.entry(reference.name.to_owned()).or_insert(place);
        }
        Ok(documents)
    }

    fn add(&mut self, json: Json, address: &str) -> Result<(), Error> {
        let main_draft = self.all.first().map_or(Draft::Seven, |main| main.draft);
        let (draft, document) = (Draft::of(&json).unwrap_or(main_draft), self.all.len());
        let place = Location { document, steps: Vec::new() };
        self.places.entry(address.to_owned()).or_insert(place);
        let mut steps = Vec::new();
        self.find_addresses(&json, draft, address, document, &mut steps);
        self.all.push(Document { json, draft, address: address.to_owned() });
        if self.places.len() > MAX_ADDRESSES {
            let what = "subschemas with their own $id or anchor";
            return Err(Error::TooLarge { what, limit: MAX_ADDRESSES });
        }
        Ok(())
    }

    /// Finds the subschemas of a document that declare their own URI.
    fn find_addresses(
        &mut self,
        json: &Json,
        draft: Draft,
        base: &str,
        document: usize,
        steps: &mut Vec<String>,
    ) {
        if let Some(values) = json.as_array() {
            for (at, value) in values.iter().enumerate() {
                steps.push(at.to_string());
                self.find_addresses(value, draft, base, document, steps);
                steps.pop();
            }
        }
        let Some(object) = json.as_object().filter(|_| self.places.len() <= MAX_ADDRESSES) else {
            return;
        };
        let text = |keyword: &str| object.get(keyword).and_then(Json::as_text);
        let around = base;
        let base = draft.base_inside(json, around);
        if let Some(id) = text(draft.id_keyword()) {
            let address = uri::join(around, id);
            let address = address.strip_suffix('#').unwrap_or(&address).to_owned();
            self.places
                .entry(address)
                .or_insert_with(|| Location { document, steps: steps.clone() });
        }
        for anchor in ["$anchor", "$dynamicAnchor"].into_iter().filter_map(text) {
            let address = uri::join(&base, &format!("#{anchor}"));
            self.places
                .entry(address)
                .or_insert_with(|| Location { document, steps: steps.clone() });
        }
        for (name, value) in object {
            // These hold values, not schemas, unless they are the names of properties or definitions.
            let maps = ["properties", "definitions", "$defs"];
            let is_name =
                steps.iter().rev().take_while(|it| maps.contains(&it.as_str())).count() % 2 == 1;
            if is_name || !matches!(name.as_str(), "enum" | "const" | "default" | "examples") {
                steps.push(name.clone());
                self.find_addresses(value, draft, &base, document, steps);
                steps.pop();
            }
        }
    }

    pub(super) fn top(&self) -> &Json {
        &self.all[0].json
    }

    /// The root schema.
    pub(super) fn first(&self) -> Found<'_> {
        let Document { json, draft, .. } = &self.all[0];
        Found { schema: json, draft: *draft, base: String::new() }
    }

    /// The schema at a URI, as [`uri::join`] gives it.
    pub(super) fn find(&self, address: &str) -> Option<Found<'_>> {
        let address = address.strip_suffix('#').unwrap_or(address);
        if let Some(place) = self.places.get(address) {
            return self.at(place, &[]);
        }
        let (document, fragment) = address.split_once('#')?;
        let place = self.places.get(document)?;
        let pointer = uri::decoded(fragment);
        let steps: Vec<String> = pointer
            .strip_prefix('/')?
            .split('/')
            .map(|step| step.replace("~1", "/").replace("~0", "~"))
            .collect();
        self.at(place, &steps).or_else(|| {
            // Drafts name the same place differently; the registry looks at both.
            let (first, rest) = steps.split_first()?;
            let older = [&["definitions".to_owned()], rest].concat();
            (first == "$defs").then(|| self.at(place, &older))?
        })
    }

    fn at(&self, place: &Location, steps: &[String]) -> Option<Found<'_>> {
        let Document { json, draft, address } = &self.all[place.document];
        let (mut schema, mut base) = (json, address.clone());
        for step in place.steps.iter().chain(steps) {
            base = draft.base_inside(schema, &base);
            schema = match schema.as_array() {
                Some(values) => values.get(step.parse::<usize>().ok()?)?,
                None => schema.get(step)?,
            };
        }
        Some(Found { schema, draft: *draft, base })
    }
}
