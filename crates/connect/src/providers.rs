//! Values that stand elsewhere: `${provider:path:key}` in a setting.
//!
//! Kafka Connect's providers read files, folders and variables of the environment. Which of them may
//! be read is the operator's decision, in the worker's settings.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use connector::{Plugin, SettingError, Settings};
use convert::names_class;
use env::Env;
use java_regex::Regex;

use crate::Properties;
use crate::services::Services;

/// A file with a secret is not larger.
const FILE_BYTES_MAX: usize = 1 << 20;

/// The providers of a worker, by the names that it gives them.
#[derive(Clone)]
pub(crate) struct Providers {
    env: Env,
    providers: BTreeMap<String, Provider>,
    services: Services,
}

#[derive(Clone)]
enum Provider {
    /// A key of a properties file.
    File { allowed: Vec<PathBuf> },
    /// A file in a folder.
    Directory { allowed: Vec<PathBuf> },
    /// A variable whose name matches.
    Variable { allowed: Box<Regex> },
    /// A detail of a service that the operator declares.
    Service,
}

/// Replaces `${provider:path:key}` in a worker's own settings.
///
/// # Errors
/// A provider is invalid, or a value cannot be read.
pub fn resolve_worker_settings(
    env: &Env,
    mut values: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, SettingError> {
    let providers = Providers::new(env, &Settings::from(values.clone()))?;
    for (name, value) in values.iter_mut().filter(|(_, value)| value.contains("${")) {
        *value = providers.value(value).map_err(|reason| SettingError::new(name, reason))?;
    }
    Ok(values)
}

impl Providers {
    /// Reads `config.providers` and what belongs to it.
    ///
    /// # Errors
    /// A provider has no class, or one that is not known here.
    pub(crate) fn new(env: &Env, worker: &Settings) -> Result<Self, SettingError> {
        let mut providers = BTreeMap::from([("service".to_owned(), Provider::Service)]);
        let names = worker.given("config.providers").unwrap_or_default().split(',').map(str::trim);
        for name in names.filter(|name| !name.is_empty()) {
            let setting = format!("config.providers.{name}.class");
            let class = worker.given(&setting).unwrap_or_default().trim();
            let parameter = |parameter: &str| {
                worker.given(&format!("config.providers.{name}.param.{parameter}"))
            };
            let paths = || {
                let paths =
                    parameter("allowed.paths").unwrap_or_default().split(',').map(str::trim);
                paths.filter(|path| !path.is_empty()).map(PathBuf::from).collect()
            };
            let is = |known: &str| {
                names_class(&format!("org.apache.kafka.common.config.provider.{known}"), class)
            };
            let provider = if is("FileConfigProvider") {
                Provider::File { allowed: paths() }
            } else if is("DirectoryConfigProvider") {
                Provider::Directory { allowed: paths() }
            } else if is("EnvVarConfigProvider") {
                let allowed = Regex::new(parameter("allowlist.pattern").unwrap_or(".*"));
                let allowed = allowed.map_err(|e| SettingError::new(setting, e.to_string()))?;
                Provider::Variable { allowed: Box::new(allowed) }
            } else {
                let reason = format!(
                    "is {class:?}; expected FileConfigProvider, DirectoryConfigProvider or \
                     EnvVarConfigProvider"
                );
                return Err(SettingError::new(setting, reason));
            };
            providers.insert(name.to_owned(), provider);
        }
        let services = Services::new(worker, &|name| std::env::var(name).ok())?;
        Ok(Providers { env: env.clone(), providers, services })
    }

    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    /// Puts values in their places. What names no provider of the worker stays as it is.
    ///
    /// # Errors
    /// A value is not there, or may not be read.
    pub(crate) fn resolve(
        &self,
        settings: &Properties,
        plugin: Option<&Plugin>,
    ) -> Result<Settings, SettingError> {
        let has_setting = |name: &str| {
            let settings = plugin.map(|plugin| plugin.connector().settings()).unwrap_or_default();
            settings.iter().any(|setting| setting.name == name)
        };
        let filled = self.services.fill(settings, has_setting);
        let filled = filled.map_err(|reason| SettingError::new("service", reason))?;
        let mut resolved = BTreeMap::new();
        for (name, value) in &filled {
            let value = match value.contains("${") {
                true => self.value(value).map_err(|reason| SettingError::new(name, reason))?,
                false => value.clone(),
            };
            resolved.insert(name.clone(), value);
        }
        Ok(Settings::from(resolved))
    }

    fn value(&self, text: &str) -> Result<String, String> {
        let mut out = String::new();
        let mut rest = text;
        while let Some(at) = rest.find("${") {
            out.push_str(&rest[..at]);
            let inside = &rest[at + 2..];
            let found = inside.split_once('}').and_then(|(inside, after)| {
                let (name, place) = inside.split_once(':')?;
                Some((self.providers.get(name)?, place, after))
            });
            match found {
                Some((provider, place, after)) => {
                    let (path, key) = place.rsplit_once(':').unwrap_or(("", place));
                    out.push_str(&self.read(provider, path, key)?);
                    rest = after;
                }
                None => {
                    out.push_str("${");
                    rest = inside;
                }
            }
        }
        out.push_str(rest);
        Ok(out)
    }

    fn read(&self, provider: &Provider, path: &str, key: &str) -> Result<String, String> {
        match provider {
            Provider::Service => self.services.detail(path, key),
            Provider::Variable { allowed } => {
                if !allowed.matches(key).map_err(|error| error.to_string())? {
                    return Err(format!(
                        "environment variable {key} is not allowed by allowlist.pattern"
                    ));
                }
                let value = std::env::var(key);
                value.map_err(|_| format!("environment variable {key} is not set"))
            }
            Provider::File { allowed } => {
                let content = self.file(allowed, Path::new(path))?;
                let properties = config::properties::parse(&content);
                let properties = properties.map_err(|error| format!("{path}: {error}"))?;
                let found = properties.into_iter().rev().find(|property| property.name == key);
                found.map(|found| found.value).ok_or_else(|| format!("{path} has no key {key}"))
            }
            Provider::Directory { allowed } => {
                if Path::new(key).components().count() != 1 {
                    return Err(format!("{key} is not a valid file name"));
                }
                let content = self.file(allowed, &Path::new(path).join(key))?;
                String::from_utf8(content).map_err(|_| format!("{path}/{key} is not valid UTF-8"))
            }
        }
    }

    fn file(&self, allowed: &[PathBuf], path: &Path) -> Result<Vec<u8>, String> {
        let goes_up = path.components().any(|part| part == Component::ParentDir);
        let is_allowed = allowed.is_empty() || allowed.iter().any(|root| path.starts_with(root));
        if goes_up || !is_allowed {
            return Err(format!("{} is not in allowed.paths", path.display()));
        }
        let content = self.env.files().read(path);
        let content = content.map_err(|error| format!("{}: {error}", path.display()))?;
        if content.len() > FILE_BYTES_MAX {
            return Err(format!("{} is larger than {FILE_BYTES_MAX} bytes", path.display()));
        }
        Ok(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_come_from_allowed_files_only() {
        let env = Env::sim(1);
        env.files().create_dir_all("/etc/secret").expect("a folder");
        env.files().write_atomically("/etc/secret/a", b"user=u\npassword=p:}\n").expect("a file");
        let worker = [
            ("config.providers", "file, dir"),
            (
                "config.providers.file.class",
                "org.apache.kafka.common.config.provider.FileConfigProvider",
            ),
            ("config.providers.dir.class", "DirectoryConfigProvider"),
            ("config.providers.dir.param.allowed.paths", "/etc/secret"),
        ];
        let worker = worker.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let providers = Providers::new(&env, &Settings::from(BTreeMap::from(worker)));
        let providers = providers.expect("they are known");
        let resolve = |text: &str| {
            let settings = Properties::from_iter([("x".to_owned(), text.to_owned())]);
            let resolved = providers.resolve(&settings, None);
            resolved.map(|settings| settings.given("x").unwrap_or_default().to_owned())
        };
        assert_eq!(resolve("a${file:/etc/secret/a:password}b").expect("it is there"), "ap:}b");
        assert_eq!(resolve("${dir:/etc/secret:a}").expect("it is there"), "user=u\npassword=p:}\n");
        assert_eq!(resolve("${topic}-${x:y}").expect("no provider"), "${topic}-${x:y}");
        for wrong in [
            "${file:/etc/secret/a:x}",
            "${file:/no:x}",
            "${dir:/etc:passwd}",
            "${dir:/etc/secret:../a}",
        ] {
            assert!(resolve(wrong).is_err(), "{wrong}");
        }
    }
}
