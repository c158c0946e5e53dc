//! Values from Secrets that the operator hands to a cluster.

use serde_json::{Value, json};

use crate::connect::files;
use crate::kinds::SECRET;
use crate::{Field, Object, Pass, Step, json};

/// The name of a Secret in the resource's namespace, and one of its keys.
pub(crate) type SecretRef = (String, String);

/// Reads `{name, key}`, if the field is set.
pub(crate) fn read(field: &Field<'_>) -> Option<SecretRef> {
    let part = |name| field.get(name).required().string();
    field.is_set().then(|| part("name").zip(part("key"))).flatten()
}

/// The values that a pass has read.
#[derive(Default)]
pub(crate) struct Secrets(Vec<Value>);

impl Secrets {
    /// Returns a value. The keys of a cluster and tokens of service accounts are refused.
    pub(crate) fn get(&mut self, pass: &Pass<'_>, source: &SecretRef) -> Step<String> {
        self.read(pass, source).map(|(_, value)| value)
    }

    /// Like [`Self::get`], for a value that goes to a server which the resource names.
    pub(crate) fn get_shared(&mut self, pass: &Pass<'_>, source: &SecretRef) -> Step<String> {
        let (secret, value) = self.read(pass, source)?;
        files::check_shared(secret).map(|()| value)
    }

    fn read<'a>(&mut self, pass: &Pass<'a>, (name, key): &SecretRef) -> Step<(&'a Object, String)> {
        let (secret, value) = files::look_up(pass, SECRET, &format!("{name}:{key}"))?;
        self.0.push(json!([secret.uid(), value]));
        Ok((secret, value))
    }

    /// A hash for the status, which changes with the values and with `usage`: a cluster cannot be
    /// asked which secrets it has. The Secrets' UIDs keep readers from guessing the values.
    pub(crate) fn hash(&self, usage: &Value) -> Value {
        json::hash(&json!([usage, self.0])).into()
    }
}
