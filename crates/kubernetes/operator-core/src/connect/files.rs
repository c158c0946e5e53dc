//! The files that workers get from one Secret: their settings, certificates, and the values of
//! Secrets that connectors refer to.
//!
//! Such a value never becomes part of a connector's config, which Kafka Connect stores in a topic and
//! shows in its API. The config names a file, whose name changes with the value, so that the tasks
//! restart with the new one.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::json::{self, text};
use crate::kinds::{CONFIG_MAP, KAFKA, SECRET};
use crate::{Kind, Object, Pass, Step, Stop, labels};

/// Where the Secret is mounted.
pub(super) const DIRECTORY: &str = "/opt/kafka/ottla";
/// The name of the config provider that reads there.
pub(super) const PROVIDER: &str = "ottla";
/// Strimzi's config providers, which the operator stands in for.
pub(super) const CLASSES: [(&str, Kind); 2] = [
    ("io.strimzi.kafka.KubernetesSecretConfigProvider", SECRET),
    ("io.strimzi.kafka.KubernetesConfigMapConfigProvider", CONFIG_MAP),
];
/// The names that these have without being declared.
const NAMES: [(&str, Kind); 3] =
    [("secrets", SECRET), ("strimzisecrets", SECRET), ("configmaps", CONFIG_MAP)];
/// Shorter values would match ordinary words and numbers.
const HIDDEN_MIN: usize = 4;

#[derive(Default)]
pub(super) struct Files {
    pub(super) contents: BTreeMap<String, String>,
    /// What must not appear in a status, the longest first.
    hidden: Vec<String>,
    access: Access,
}

/// Which Secrets the references may name.
#[derive(Default)]
enum Access {
    /// Whoever may create workers can mount any Secret in their pods anyway.
    #[default]
    Any,
    /// Those with [`labels::SHARED`], and the values in the files with these names.
    Shared(BTreeSet<String>),
}

impl Files {
    /// For KafkaConnectors. The files in `current`, the workers' Secret, stay although their Secrets
    /// lack the label: a running connector needs them at its next restart, and has their values.
    pub(super) fn of_connectors(current: Option<&Object>) -> Self {
        let data = current.and_then(|secret| secret.json["data"].as_object());
        let names = data.into_iter().flatten().map(|(name, _)| name.clone());
        Self { access: Access::Shared(names.collect()), ..Self::default() }
    }

    /// Adds a file, and returns its path.
    pub(super) fn add(&mut self, name: &str, content: String) -> String {
        self.contents.insert(name.to_owned(), content);
        format!("{DIRECTORY}/{name}")
    }

    /// Adds a value, and returns what stands for it in a connector's config. The salt keeps those
    /// who can read the config from guessing the value.
    pub(super) fn refer(&mut self, salt: &str, value: String) -> String {
        let name = file_name(salt, &value);
        self.add(&name, value);
        format!("${{{PROVIDER}:{DIRECTORY}:{name}}}")
    }

    pub(super) fn hide(&mut self, secret: &str) {
        let secret = secret.trim();
        if secret.len() >= HIDDEN_MIN {
            // Workers quote values as Rust does.
            self.hidden.extend([secret.to_owned(), format!("{secret:?}")]);
            self.hidden.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        }
    }

    /// Removes the secrets from a message of a worker.
    pub(super) fn redact(&self, message: &str) -> String {
        self.hidden.iter().fold(message.to_owned(), |text, secret| text.replace(secret, "[hidden]"))
    }

    /// Replaces each `${secrets:[NAMESPACE/]NAME:KEY}` in a value. `worker` is the `config` of the
    /// Connect cluster, which may name such providers.
    pub(super) fn resolve(&mut self, pass: &Pass<'_>, worker: &Value, value: &str) -> Step<String> {
        let (mut resolved, mut rest) = (String::new(), value);
        while let Some((before, after)) = rest.split_once("${") {
            resolved.push_str(before);
            let reference = after.split_once('}').and_then(|(inside, after)| {
                let (provider, place) = inside.split_once(':')?;
                Some((provider_kind(worker, provider)?, place, after))
            });
            let Some((kind, place, after_reference)) = reference else {
                resolved.push_str("${");
                rest = after;
                continue;
            };
            let (object, value) = look_up(pass, kind, place)?;
            if kind == SECRET {
                if let Access::Shared(kept) = &self.access
                    && !kept.contains(&file_name(object.uid(), &value))
                {
                    check_shared(object)?;
                }
                self.hide(&value);
            }
            resolved.push_str(&self.refer(object.uid(), value));
            rest = after_reference;
        }
        Ok(resolved + rest)
    }
}

fn file_name(salt: &str, value: &str) -> String {
    format!("value-{}", json::hash(&json!([salt, value])))
}

/// Stops unless a resource may send a Secret's values to a server of its choice. Whoever creates
/// such a resource need not be able to read Secrets.
pub(crate) fn check_shared(secret: &Object) -> Step {
    let is_public = is_of_cluster(secret) && is_ca_certificate(secret);
    if is_public || secret.label(labels::SHARED) == Some("true") {
        return Ok(());
    }
    let name = secret.name();
    let message = format!(
        "Secret {name} needs the label {}=true, which lets whoever may create connectors, queues or \
         mirror links in this namespace read it",
        labels::SHARED
    );
    Err(Stop::not_ready("SecretNotShared", message))
}

fn owner_kind(object: &Object) -> Option<&str> {
    object.annotation(labels::OWNER)?.split(' ').next()
}

fn is_of_cluster(object: &Object) -> bool {
    [owner_kind(object), object.label(labels::KIND)].contains(&Some(KAFKA.name))
}

fn is_ca_certificate(object: &Object) -> bool {
    object.name().ends_with("-ca-cert")
}

fn provider_kind(worker: &Value, name: &str) -> Option<Kind> {
    let (table, key) = match worker[format!("config.providers.{name}.class")].as_str() {
        Some(class) => (&CLASSES[..], class.trim()),
        None => (&NAMES[..], name),
    };
    table.iter().find(|(known, _)| *known == key).map(|(_, kind)| *kind)
}

/// Reads `[NAMESPACE/]NAME:KEY`, unless a resource must not hand that value to others.
pub(crate) fn look_up<'a>(pass: &Pass<'a>, kind: Kind, place: &str) -> Step<(&'a Object, String)> {
    let invalid =
        |why: &str| Stop::invalid(format!("the reference to {} {place} {why}", kind.name));
    let (path, key) = place.split_once(':').ok_or_else(|| invalid("has no key"))?;
    let (namespace, name) = path.split_once('/').unwrap_or_else(|| (pass.namespace(), path));
    if namespace != pass.namespace() {
        return Err(invalid("is not allowed: it is in another namespace"));
    }
    let object = fetch(pass, kind, name)?;
    let owner = owner_kind(object);
    // A reference to the workers' own files would change them in every pass.
    let is_of_workers = kind == SECRET
        && [super::KIND, super::mirror::KIND].iter().any(|kind| owner == Some(kind.name));
    if (is_of_cluster(object) && !is_ca_certificate(object))
        || is_of_workers
        || object.json["type"] == "kubernetes.io/service-account-token"
    {
        return Err(invalid("is not allowed: it holds the keys of a cluster or a service account"));
    }
    Ok((object, entries(object, key)?))
}

pub(crate) fn fetch<'a>(pass: &Pass<'a>, kind: Kind, name: &str) -> Step<&'a Object> {
    pass.fetch(kind, pass.namespace(), name)?.ok_or_else(|| {
        let kind = kind.name;
        Stop::not_ready(&format!("{kind}NotFound"), format!("{kind} {name} does not exist"))
    })
}

/// Returns the entries of a Secret or ConfigMap whose keys match a pattern, one after the other.
pub(crate) fn entries(object: &Object, pattern: &str) -> Step<String> {
    let data = object.json["data"].as_object().into_iter().flatten();
    let value = |(key, value): (&String, &Value)| {
        if object.kind == SECRET { object.secret_text(key) } else { Some(text(value).to_owned()) }
    };
    let values: Option<Vec<String>> =
        data.filter(|(key, _)| matches(pattern, key)).map(value).collect();
    values.filter(|values| !values.is_empty()).map(|values| values.join("\n")).ok_or_else(|| {
        let (kind, name) = (object.kind.name, object.name());
        let message = format!("{kind} {name} has no key {pattern} with UTF-8 text");
        Stop::not_ready(&format!("{kind}NotFound"), message)
    })
}

/// Matches a name with a pattern in which `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, more)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = more.rsplit_once('*').unwrap_or(("", more));
    let Some(rest) = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else {
        return false;
    };
    middle.split('*').try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

#[cfg(test)]
mod tests {
    use super::matches;

    fn reference(pattern: &[u8], name: &[u8]) -> bool {
        match pattern.split_first() {
            None => name.is_empty(),
            Some((b'*', rest)) => (0..=name.len()).any(|at| reference(rest, &name[at..])),
            Some((first, rest)) => name.first() == Some(first) && reference(rest, &name[1..]),
        }
    }

    #[test]
    fn every_short_pattern_matches_as_by_backtracking() {
        let mut texts = vec![String::new()];
        for at in 0..121 {
            let longer = ['a', 'é', '*'].map(|letter| format!("{}{letter}", texts[at]));
            texts.extend(longer);
        }
        for (pattern, name) in texts.iter().flat_map(|p| texts.iter().map(move |n| (p, n))) {
            let expected = reference(pattern.as_bytes(), name.as_bytes());
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
