//! A schema that somebody sends: to register it, to look it up, or to compare it.

use schema::tags::TagChange;
use schema::{Checks, Identity};
use serde::Deserialize;
use sorting::SharedSort as _;

use crate::error::Error;
use crate::parsed::{Parsed, Referenced};
use crate::state::{Filter, State, Version};
use crate::stored::{
    Config, Kind, Metadata, Reference, RuleSet, SchemaTags, SchemaValue, identity, or_default,
};

/// The body of such a request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Draft {
    /// The version it is to get; 0 for the next one.
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) version: i32,
    /// The id that it has elsewhere.
    #[serde(default)]
    pub(crate) id: Option<i32>,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) schema_type: Kind,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) references: Vec<Reference>,
    #[serde(default)]
    pub(crate) metadata: Option<Metadata>,
    #[serde(default)]
    pub(crate) rule_set: Option<RuleSet>,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) schema: String,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) schema_tags_to_add: Vec<SchemaTags>,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) schema_tags_to_remove: Vec<SchemaTags>,
    /// Whether the tags in the latest version stand in this one, too.
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) propagate_schema_tags: bool,
}

/// How a draft is read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) normalize: bool,
    /// Whether it is a schema that nobody has checked before.
    pub(crate) is_new: bool,
}

impl Draft {
    pub(crate) fn is_empty(&self) -> bool {
        self.schema.trim().is_empty()
    }

    /// Reads the schema and puts its stored text and references in place of those that came.
    ///
    /// # Errors
    /// It breaks a rule of its language or refers to something that is not there.
    pub(crate) fn settle(
        &mut self,
        state: &State,
        subject: &str,
        reading: Reading,
    ) -> Result<Parsed, Error> {
        if self.is_empty() {
            return Err(Error::InvalidSchema("Empty schema".to_owned()));
        }
        let (checks, filter) = if reading.is_new {
            (Checks::New, Filter::Live)
        } else {
            (Checks::Stored, Filter::All)
        };
        let referenced = Referenced::find(state, subject, &mut self.references, filter)?;
        let mut parsed = Parsed::read(self.schema_type, &self.schema, &referenced, checks)?;
        if reading.normalize {
            parsed = parsed.normalized(&referenced)?;
            self.references.shared_sort_by(|a, b| {
                (&a.subject, a.version, &a.name).cmp(&(&b.subject, b.version, &b.name))
            });
            self.references.dedup();
        }
        parsed.text().clone_into(&mut self.schema);
        Ok(parsed)
    }

    /// Completes metadata and rules: what is not said comes from the latest version, and the
    /// settings put some under and some over it. A version in the metadata is that of
    /// `new_version`.
    pub(crate) fn inherit(
        &mut self,
        config: &Config,
        latest: Option<&Version>,
        new_version: Option<i32>,
    ) {
        let own = self.metadata.as_ref().or_else(|| latest?.metadata.as_deref());
        let merged = Metadata::merged(config.default_metadata.as_ref(), own);
        let mut merged = Metadata::merged(merged.as_ref(), config.override_metadata.as_ref());
        if let Some(version) = new_version {
            let is_named = merged.as_ref().is_some_and(|merged| merged.version().is_some());
            if is_named || self.version != 0 {
                merged.get_or_insert_default().set_version(version);
            }
        }
        let own = self.rule_set.as_ref().or_else(|| latest?.rule_set.as_deref());
        let rules = RuleSet::merged(config.default_rule_set.as_ref(), own);
        self.rule_set = RuleSet::merged(rules.as_ref(), config.override_rule_set.as_ref());
        self.metadata = merged;
    }

    /// Writes tags into the schema: those of the latest version if they are wanted, then those that
    /// the request names.
    ///
    /// # Errors
    /// The schema cannot be read, or has nothing at one of the paths.
    pub(crate) fn change_tags(&mut self, latest: Option<&Version>) -> Result<(), Error> {
        let latest = latest.filter(|_| self.propagate_schema_tags);
        if let Some(latest) = latest {
            let inherited = Parsed::tags(latest.kind, &latest.schema)?;
            let inherited: Vec<_> = inherited.into_iter().map(SchemaTags::from).collect();
            // The tags of a field that was removed go with it.
            let kept = inherited
                .iter()
                .map(|tags| TagChange { may_lack: true, ..tags.change(&tags.tags, &[]) });
            self.write_tags(&kept.collect::<Vec<_>>())?;
        }
        let (add, remove) = (
            std::mem::take(&mut self.schema_tags_to_add),
            std::mem::take(&mut self.schema_tags_to_remove),
        );
        if !add.is_empty() || !remove.is_empty() {
            // The metadata of such a version name it.
            self.version = if self.version == 0 { -1 } else { self.version };
            let add = add.iter().map(|tags| tags.change(&tags.tags, &[]));
            let remove = remove.iter().map(|tags| tags.change(&[], &tags.tags));
            self.write_tags(&add.chain(remove).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    fn write_tags(&mut self, changes: &[TagChange<'_>]) -> Result<(), Error> {
        if !changes.is_empty() {
            self.schema = Parsed::with_tags(self.schema_type, &self.schema, changes)?;
        }
        Ok(())
    }

    pub(crate) fn identity(&self) -> Identity {
        let (metadata, rules) = (self.metadata.as_ref(), self.rule_set.as_ref());
        identity(&self.schema, &self.references, metadata, rules)
    }

    /// How it is stored.
    pub(crate) fn value(self, subject: &str, version: i32, id: i32) -> SchemaValue {
        SchemaValue {
            subject: subject.to_owned(),
            version,
            id,
            md5: None,
            schema_type: self.schema_type,
            references: self.references,
            metadata: self.metadata,
            rule_set: self.rule_set,
            schema: self.schema,
            deleted: false,
        }
    }

    /// Returns the first of `versions` that it means. It may have its references written out, and the
    /// version in the metadata may be missing on one side.
    ///
    /// # Errors
    /// A version cannot be read.
    pub(crate) fn find_meant<'a>(
        &self,
        parsed: &Parsed,
        state: &State,
        versions: impl Iterator<Item = &'a Version>,
    ) -> Result<Option<&'a Version>, Error> {
        let fingerprint = parsed.fingerprint();
        for version in versions {
            let differs = version.fingerprint.get().is_some_and(|known| *known != fingerprint);
            if differs || !self.has_references_of(version) || !self.has_contract_of(version) {
                continue;
            }
            let stored = Parsed::stored(state, version)?;
            version.fingerprint.get_or_init(|| stored.fingerprint());
            if parsed.same_as(&stored) {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }

    fn has_references_of(&self, version: &Version) -> bool {
        let is_written_out = self.references.is_empty();
        version.kind == self.schema_type
            && (is_written_out || *self.references == *version.references)
    }

    fn has_contract_of(&self, version: &Version) -> bool {
        let (own, other) = (self.metadata.as_ref(), version.metadata.as_deref());
        let versions = (own.and_then(Metadata::version), other.and_then(Metadata::version));
        let rest = |metadata: Option<&Metadata>| {
            metadata.map(Metadata::without_version).unwrap_or_default()
        };
        let is_same = match versions {
            (None, Some(_)) => rest(own) == rest(other),
            (Some(named), None) => named == version.version && rest(own) == rest(other),
            _ => own == other,
        };
        is_same && self.rule_set.as_ref() == version.rule_set.as_deref()
    }
}
