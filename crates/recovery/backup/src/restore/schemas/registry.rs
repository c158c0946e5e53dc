//! What a Schema Registry's topic says, and the records that give it the schemas of another one.
//!
//! Records refer to schemas by ID, and a restore does not rewrite them. So a schema keeps its ID, or is a
//! [`Conflict`]. A subject that exists gets only soft-deleted versions, which are readable by their IDs
//! and never its latest.

use std::collections::{BTreeMap, BTreeSet};

use schema::{Identity, Reference};
use serde_json::{Value, json};

/// The fields that make two versions the same schema.
const CONTENT: [&str; 5] = ["schemaType", "schema", "references", "metadata", "ruleSet"];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// With its context, unless that is the default one: `:.context:name`.
    subject: String,
    version: i64,
}

#[derive(Clone, Debug)]
struct Version {
    place: Place,
    id: i32,
    json: Value,
}

/// The subject of a topic's keys or values, without a context, in the backup and in the cluster.
pub(super) struct Subject {
    pub(super) old: String,
    pub(super) new: String,
}

/// What the keys or the values of a topic refer to.
#[derive(Clone, Debug, Default)]
pub(super) struct Used {
    pub(super) ids: BTreeSet<i32>,
    /// A GUID stands for any version of the subject.
    pub(super) has_guids: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Conflict {
    #[error("this cluster's registry has, or had, another schema with ID {id} than {subject} has")]
    Id { id: i32, subject: String },
    #[error("its schema refers to version {version} of {subject}, which is another schema here")]
    Reference { subject: String, version: i64 },
    #[error("this cluster's registry lacks them, and is in the mode READONLY")]
    ReadOnly,
}

/// A record that the registry's topic is to get.
pub(super) struct Addition {
    pub(super) key: String,
    pub(super) value: String,
    /// `None` for a subject's config.
    version: Option<Version>,
}

#[derive(Default)]
pub(super) struct Registry {
    versions: BTreeMap<Place, Version>,
    /// Of all contexts.
    places: BTreeMap<i32, BTreeSet<Place>>,
    /// The fingerprints of permanently deleted schemas, by context and ID.
    deleted: BTreeMap<(String, i32), String>,
    configs: BTreeMap<String, Value>,
    is_read_only: bool,
    /// Whether the backup is of this registry, which has given no ID a second meaning.
    pub(super) is_source: bool,
    /// The subjects that `additions` begin.
    begun: BTreeSet<String>,
    pub(super) additions: Vec<Addition>,
}

/// Returns the context, as the prefix of its subjects, and the name.
fn split(subject: &str) -> (&str, &str) {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    subject.split_at(end.map_or(0, |end| end + 3))
}

fn text(json: &Value) -> &str {
    json.as_str().unwrap_or_default()
}

fn number(json: &Value) -> Option<i32> {
    json.as_i64()?.try_into().ok()
}

impl Version {
    fn context(&self) -> &str {
        let (context, _) = split(&self.place.subject);
        context
    }

    fn name(&self) -> &str {
        let (_, name) = split(&self.place.subject);
        name
    }

    /// `None` for each spelling of the default.
    fn field(&self, name: &str) -> Option<&Value> {
        let value = &self.json[name];
        let is_default = value.is_null()
            || value.as_array().is_some_and(Vec::is_empty)
            || (name == "schemaType" && text(value) == "AVRO");
        (!is_default).then_some(value)
    }

    fn has_schema_of(&self, other: &Self) -> bool {
        CONTENT.iter().all(|name| self.field(name) == other.field(name))
    }

    fn references(&self) -> Vec<Reference> {
        let reference = |it: &Value| Reference {
            name: text(&it["name"]).to_owned(),
            subject: text(&it["subject"]).to_owned(),
            version: number(&it["version"]).unwrap_or_default(),
        };
        self.json["references"].as_array().into_iter().flatten().map(reference).collect()
    }

    /// Only the registry knows how metadata and rules are hashed.
    fn fingerprint(&self) -> Option<String> {
        let is_plain = self.field("metadata").is_none() && self.field("ruleSet").is_none();
        let schema = text(&self.json["schema"]);
        is_plain.then(|| Identity::of(schema, &self.references(), None, None).md5())
    }

    fn conflict(&self) -> Conflict {
        Conflict::Id { id: self.id, subject: self.place.subject.clone() }
    }
}

impl Registry {
    /// Takes the next record of the topic. Like a registry, it skips one that it cannot read.
    pub(super) fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let parse = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap_or_default();
        let key = parse(key);
        let json = value.map(parse).unwrap_or_default();
        let subject = text(&key["subject"]).to_owned();
        match text(&key["keytype"]) {
            "SCHEMA" => {
                let place = Place { subject, version: key["version"].as_i64().unwrap_or_default() };
                match number(&json["id"]) {
                    Some(id) => self.insert(Version { place, id, json }),
                    None => self.remove(&place),
                }
            }
            "DELETE_SUBJECT" => {
                let last = json["version"].as_i64().unwrap_or_default().max(0);
                let first = Place { subject: subject.clone(), version: 0 };
                for (_, it) in self.versions.range_mut(first..=Place { subject, version: last }) {
                    it.json["deleted"] = true.into();
                }
            }
            "CONFIG" if json.is_object() => _ = self.configs.insert(subject, json),
            "CONFIG" => _ = self.configs.remove(&subject),
            "MODE" if subject.is_empty() => {
                self.is_read_only = text(&json["mode"]).starts_with("READONLY");
            }
            "NOOP" if text(&key["ottla"]) == "id" => {
                let context = match text(&key["context"]) {
                    "." => String::new(),
                    name => format!(":{name}:"),
                };
                let id = number(&key["id"]).unwrap_or_default();
                self.deleted.insert((context, id), text(&json["fingerprint"]).to_owned());
            }
            _ => {}
        }
    }

    /// Of two schemas with one ID, the registry keeps the first.
    fn insert(&mut self, version: Version) {
        let known = self.in_context(version.context(), version.id);
        if known.is_some_and(|it| it.json["schema"] != version.json["schema"]) {
            return;
        }
        self.remove(&version.place);
        self.places.entry(version.id).or_default().insert(version.place.clone());
        self.versions.insert(version.place.clone(), version);
    }

    fn remove(&mut self, place: &Place) {
        let Some(removed) = self.versions.remove(place) else { return };
        self.places.entry(removed.id).or_default().remove(place);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    pub(super) fn has_id(&self, id: i32) -> bool {
        self.places.contains_key(&id)
    }

    fn with_id(&self, id: i32) -> impl Iterator<Item = &Version> {
        self.places.get(&id).into_iter().flatten().filter_map(|place| self.versions.get(place))
    }

    fn in_context(&self, context: &str, id: i32) -> Option<&Version> {
        self.with_id(id).find(|it| it.context() == context)
    }

    /// Oldest first.
    fn versions_of(&self, subject: &str) -> Vec<&Version> {
        let at = |version| Place { subject: subject.to_owned(), version };
        self.versions.range(at(i64::MIN)..=at(i64::MAX)).map(|(_, it)| it).collect()
    }

    /// The schema that a reader gets for an ID, if it names a subject without a context.
    fn resolve(&self, id: i32, name: &str) -> Option<&Version> {
        (self.with_id(id).find(|it| it.place.subject == name))
            .or_else(|| self.with_id(id).find(|it| it.name() == name))
            .or_else(|| self.in_context("", id))
    }

    fn resolves(&self, version: &Version, subject: &Subject) -> bool {
        self.resolve(version.id, &subject.new).is_some_and(|it| it.has_schema_of(version))
    }

    /// The versions that `version` refers to, directly or not.
    fn referenced_by(&self, version: &Version) -> Vec<&Version> {
        let mut found = BTreeMap::new();
        let mut open = vec![version.clone()];
        while let Some(next) = open.pop() {
            for Reference { subject, version, .. } in next.references() {
                let (context, name) = split(&subject);
                let context = if context.is_empty() { next.context() } else { context };
                let place = Place { subject: format!("{context}{name}"), version: version.into() };
                let Some(referenced) = self.versions.get(&place) else { continue };
                if found.insert(place, referenced).is_none() {
                    open.push(referenced.clone());
                }
            }
        }
        found.into_values().collect()
    }

    /// Whether any ID of `backup` is unknown here, or another schema. If not, no record matters.
    pub(super) fn differs_from(&self, backup: &Self, subject: &Subject) -> bool {
        let mut meant = backup.places.keys().filter_map(|id| backup.resolve(*id, &subject.old));
        meant.any(|it| !self.resolves(it, subject))
    }

    /// Whether another read of the topic has all that [`Registry::add`] has added to this one.
    pub(super) fn is_stored_in(&self, later: &Self) -> bool {
        let mut added = self.additions.iter().filter_map(|it| it.version.as_ref());
        added.all(|it| later.in_context(it.context(), it.id).is_some_and(|at| at.has_schema_of(it)))
    }

    /// Adds what a topic's keys and values need of `backup`: all of it, or after a conflict nothing.
    pub(super) fn add(&mut self, backup: &Self, parts: &[(Subject, Used)]) -> Result<(), Conflict> {
        let before = self.additions.len();
        let mut result =
            parts.iter().try_for_each(|(subject, used)| self.add_part(backup, subject, used));
        if self.is_read_only && self.additions.len() > before {
            result = result.and(Err(Conflict::ReadOnly));
        }
        if result.is_err() {
            for version in self.additions.split_off(before).into_iter().filter_map(|it| it.version)
            {
                self.remove(&version.place);
            }
        }
        result
    }

    fn add_part(&mut self, backup: &Self, subject: &Subject, used: &Used) -> Result<(), Conflict> {
        let of_subject = backup.versions_of(&subject.old);
        let is_lost = !of_subject.is_empty()
            && self.versions_of(&subject.old).is_empty()
            && self.versions_of(&subject.new).is_empty();
        let mut ids = used.ids.clone();
        if is_lost || used.has_guids {
            ids.extend(of_subject.iter().map(|it| it.id));
        }
        let needed = Vec::from_iter(ids.iter().filter_map(|id| backup.resolve(*id, &subject.old)));
        let is_complete = !is_lost && needed.iter().all(|it| self.resolves(it, subject));
        for version in &needed {
            self.add_references(backup, version)?;
            let is_of_topic = version.name() == subject.old;
            let name = if is_of_topic { subject.new.as_str() } else { version.name() };
            let target = format!("{}{name}", version.context());
            // A subject that this begins must not have an old version as its latest.
            let is_begun = !is_complete && is_of_topic && self.may_shape(&target);
            if is_begun || !self.resolves(version, subject) {
                self.put(version, target)?;
            }
        }
        if let Some(config) = backup.configs.get(&subject.old).filter(|_| is_lost) {
            self.put_config(&subject.new, config.clone());
        }
        needed.iter().find(|it| !self.resolves(it, subject)).map_or(Ok(()), |it| Err(it.conflict()))
    }

    fn add_references(&mut self, backup: &Self, version: &Version) -> Result<(), Conflict> {
        for referenced in backup.referenced_by(version) {
            let Place { subject, version } = referenced.place.clone();
            match self.versions.get(&referenced.place) {
                Some(own) if own.has_schema_of(referenced) => {}
                Some(_) => return Err(Conflict::Reference { subject, version }),
                None => self.put(referenced, subject)?,
            }
        }
        Ok(())
    }

    /// Whether the subject has no versions of this cluster's own.
    fn may_shape(&self, subject: &str) -> bool {
        self.begun.contains(subject) || self.versions_of(subject).is_empty()
    }

    /// Adds a version of the backup to a subject, with its number unless that is taken.
    fn put(&mut self, version: &Version, subject: String) -> Result<(), Conflict> {
        let is_free = match self.in_context(version.context(), version.id) {
            Some(own) => own.has_schema_of(version),
            None => (self.deleted.get(&(version.context().to_owned(), version.id))).is_none_or(
                |known| version.fingerprint().map_or(self.is_source, |it| it == *known),
            ),
        };
        if !is_free {
            return Err(version.conflict());
        }
        let mut place = Place { subject, version: version.place.version };
        match self.versions.get(&place) {
            Some(own) if own.id == version.id => return Ok(()),
            Some(_) => {
                let last = self.versions_of(&place.subject).last().map_or(0, |it| it.place.version);
                place.version = last.saturating_add(1);
            }
            None => {}
        }
        let mut json = version.json.clone();
        json["subject"] = place.subject.as_str().into();
        json["version"] = place.version.into();
        if self.may_shape(&place.subject) {
            self.begun.insert(place.subject.clone());
        } else {
            json["deleted"] = true.into();
        }
        // Compaction compares the bytes of keys, so they are spelled as the registry does.
        let key = format!(
            r#"{{"keytype":"SCHEMA","subject":{},"version":{},"magic":1}}"#,
            json!(place.subject),
            place.version
        );
        let value = json.to_string();
        let added = Version { place, id: version.id, json };
        self.insert(added.clone());
        self.additions.push(Addition { key, value, version: Some(added) });
        Ok(())
    }

    fn put_config(&mut self, subject: &str, mut config: Value) {
        if self.configs.contains_key(subject) {
            return;
        }
        config["subject"] = subject.into();
        let key = format!(r#"{{"keytype":"CONFIG","subject":{},"magic":0}}"#, json!(subject));
        self.additions.push(Addition { key, value: config.to_string(), version: None });
    }
}
