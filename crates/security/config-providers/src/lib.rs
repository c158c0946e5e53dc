//! Apache Kafka's config providers: `${provider:path:key}` in a setting stands for a value in a
//! properties file, a file in a directory, or an environment variable.
//!
//! The operator declares the providers, and what each may read, in `config.providers`. No error
//! contains a value.

mod provider;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use config::{Error, StaticConfig};
use env::Files;

use crate::provider::Provider;

const PROVIDERS: &str = "config.providers";
const PARAMETERS: [&str; 2] = ["allowed.paths", "allowlist.pattern"];

/// Looks up a setting or an environment variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A placeholder, taken apart. `${provider:key}` has an empty path.
#[derive(Clone, Copy, Debug)]
pub struct Placeholder<'a> {
    pub provider: &'a str,
    pub path: &'a str,
    pub key: &'a str,
}

/// A setting that declares a provider is invalid.
#[derive(Debug)]
pub struct InvalidProvider {
    pub setting: String,
    pub reason: String,
}

/// The declared providers, by name.
#[derive(Clone)]
pub struct Providers {
    files: Files,
    providers: BTreeMap<String, Provider>,
}

impl Providers {
    /// Reads `config.providers` and the settings below it.
    ///
    /// # Errors
    /// A provider has no class, an unknown one, or an invalid parameter.
    pub fn new(files: &Files, settings: Lookup<'_>) -> Result<Self, InvalidProvider> {
        Self::with_those(files, settings, &|_| true)
    }

    fn with_those(
        files: &Files,
        settings: Lookup<'_>,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Self, InvalidProvider> {
        let names = settings(PROVIDERS).unwrap_or_default();
        let names = names.split(',').map(str::trim).filter(|it| !it.is_empty() && is_wanted(it));
        let providers = names.map(|name| Ok((name.to_owned(), Provider::new(name, settings)?)));
        Ok(Self { files: files.clone(), providers: providers.collect::<Result<_, _>>()? })
    }

    /// The value of a placeholder, or why it has none; `None` if its provider is not declared.
    pub fn read(
        &self,
        placeholder: Placeholder<'_>,
        variables: Lookup<'_>,
    ) -> Option<Result<String, String>> {
        Some(self.providers.get(placeholder.provider)?.read(&self.files, placeholder, variables))
    }
}

/// Replaces the placeholders that `read` knows, and leaves the others as they are.
///
/// # Errors
/// The first one of `read`.
pub fn substitute(
    text: &str,
    read: &dyn Fn(Placeholder<'_>) -> Option<Result<String, String>>,
) -> Result<String, String> {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, inside)) = rest.split_once("${") {
        out.push_str(before);
        let found = inside.split_once('}').and_then(|(inside, after)| {
            let (provider, place) = inside.split_once(':')?;
            let (path, key) = place.rsplit_once(':').unwrap_or(("", place));
            Some((read(Placeholder { provider, path, key })?, after))
        });
        let (value, after) = found.unwrap_or_else(|| (Ok("${".to_owned()), inside));
        out.push_str(&value?);
        rest = after;
    }
    Ok(out + rest)
}

/// Resolves the placeholders in a node's settings. A provider that no value uses may be of any class.
///
/// # Errors
/// A provider is invalid, or a value is missing or may not be read.
pub fn resolve(
    files: &Files,
    environment: &[(String, String)],
    settings: &mut StaticConfig,
) -> Result<(), Error> {
    let open = settings.iter().filter(|(name, value)| value.contains("${") && !is_own(name));
    let open: Vec<_> = open.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let is_used = |name: &str| open.iter().any(|(_, value)| value.contains(&format!("${{{name}:")));
    let providers =
        Providers::with_those(files, &|name| settings.get(name).map(str::to_owned), &is_used)
            .map_err(|it| Error::Rejected(format!("{} {}", it.setting, it.reason)))?;
    for name in providers.providers.keys() {
        // A misspelled restriction would restrict nothing.
        let prefix = format!("{PROVIDERS}.{name}.param.");
        let mut parameters = settings.iter().filter_map(|(it, _)| it.strip_prefix(&prefix));
        if let Some(unknown) = parameters.find(|it| !PARAMETERS.contains(it)) {
            let known = PARAMETERS.join(" or ");
            return Err(Error::Rejected(format!("{prefix}{unknown} is unknown; expected {known}")));
        }
    }
    let variables = |name: &str| {
        environment.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone())
    };
    for (name, text) in &open {
        let value = substitute(text, &|placeholder| providers.read(placeholder, &variables))
            .map_err(|reason| Error::Rejected(format!("cannot resolve {name}: {reason}")))?;
        if value != *text {
            settings.provide(name, value);
        }
    }
    Ok(())
}

/// Returns a warning for each setting with a placeholder whose provider is not declared. As in
/// Apache Kafka, the placeholder itself is then the value, even of a password.
pub fn warnings(settings: &StaticConfig) -> Vec<String> {
    let declared = settings.get(PROVIDERS).unwrap_or_default();
    let is_declared = |provider: &str| declared.split(',').any(|it| it.trim() == provider);
    let mut warnings = Vec::new();
    for (name, text) in settings.iter().filter(|(name, _)| !is_own(name)) {
        if substitute(text, &|it| (!is_declared(it.provider)).then_some(Err(String::new())))
            .is_err()
        {
            warnings.push(format!(
                "a placeholder in {name} is used literally: its provider is not in {PROVIDERS}"
            ));
        }
    }
    warnings
}

fn is_own(setting: &str) -> bool {
    setting.starts_with(PROVIDERS)
}
