//! The hash that identifies a schema wherever it is registered.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use md5::{Digest, Md5};

/// A schema that another one refers to, as it is registered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// The name in the referencing schema: a full name, the path of an import, or a URI.
    pub name: String,
    /// The subject under which the schema is registered.
    pub subject: String,
    /// The version under that subject.
    pub version: i32,
}

/// User-defined metadata of a schema.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// Tags by the path of the tagged element.
    pub tags: Option<BTreeMap<String, BTreeSet<String>>>,
    /// Properties by name.
    pub properties: Option<BTreeMap<String, String>>,
    /// Names of properties that are not to be shown.
    pub sensitive: Option<BTreeSet<String>>,
}

/// The rules of a data contract.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleSet {
    /// Rules that migrate records from one version to another.
    pub migration_rules: Vec<Rule>,
    /// Rules for records that are written or read.
    pub domain_rules: Vec<Rule>,
    /// Rules for the bytes of records.
    pub encoding_rules: Vec<Rule>,
    /// When the rules are enabled, as the registry spells it.
    pub enable_at: Option<String>,
}

/// One rule; each field as in the registry's JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Rule {
    pub name: Option<String>,
    pub doc: Option<String>,
    pub kind: Option<String>,
    pub mode: Option<String>,
    pub r#type: Option<String>,
    pub tags: Option<BTreeSet<String>>,
    pub params: Option<BTreeMap<String, String>>,
    pub expr: Option<String>,
    pub on_success: Option<String>,
    pub on_failure: Option<String>,
    pub disabled: bool,
}

/// The MD5 hash of a schema with all that belongs to it; as text it is the schema's GUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity(pub [u8; 16]);

impl Identity {
    /// The identity of a schema as it is stored.
    pub fn of(
        schema: &str,
        references: &[Reference],
        metadata: Option<&Metadata>,
        rules: Option<&RuleSet>,
    ) -> Self {
        let mut hash = Md5::new();
        hash.update(schema);
        for reference in references {
            hash.update(&reference.name);
            hash.update(&reference.subject);
            hash.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = metadata {
            hash.update([1]);
            metadata.add_to(&mut hash);
        }
        if let Some(rules) = rules {
            hash.update([1]);
            rules.add_to(&mut hash);
        }
        Identity(hash.finalize().into())
    }

    /// The hash as 32 hexadecimal digits.
    pub fn md5(&self) -> String {
        hex::encode(self.0)
    }
}

/// The GUID: the hash in the notation of a UUID.
impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = self.md5();
        let parts = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
        f.write_str(&parts.join("-"))
    }
}

impl Metadata {
    fn add_to(&self, hash: &mut Md5) {
        for (path, tags) in self.tags.iter().flatten() {
            hash.update(path);
            tags.iter().for_each(|tag| hash.update(tag));
        }
        for (name, value) in self.properties.iter().flatten() {
            hash.update(name);
            hash.update(value);
        }
        self.sensitive.iter().flatten().for_each(|name| hash.update(name));
    }
}

impl RuleSet {
    fn add_to(&self, hash: &mut Md5) {
        let rules = self.migration_rules.iter().chain(&self.domain_rules);
        rules.chain(&self.encoding_rules).for_each(|rule| rule.add_to(hash));
        self.enable_at.iter().for_each(|at| hash.update(at));
    }
}

impl Rule {
    fn add_to(&self, hash: &mut Md5) {
        for text in [&self.name, &self.doc, &self.kind, &self.mode, &self.r#type] {
            text.iter().for_each(|text| hash.update(text));
        }
        self.tags.iter().flatten().for_each(|tag| hash.update(tag));
        for (name, value) in self.params.iter().flatten() {
            hash.update(name);
            hash.update(value);
        }
        for text in [&self.expr, &self.on_success, &self.on_failure] {
            text.iter().for_each(|text| hash.update(text));
        }
        if self.disabled {
            hash.update([1]);
        }
    }
}
