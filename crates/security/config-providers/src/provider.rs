//! The three providers that come with Apache Kafka, and their allow lists.

use std::path::{Component, Path, PathBuf};

use env::Files;
use java_compat::Regex;

use crate::{InvalidProvider, Lookup, PROVIDERS, Placeholder};

const PACKAGE: &str = "org.apache.kafka.common.config.provider.";
/// A file with a secret is not larger.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone)]
pub(crate) enum Provider {
    /// A key of a properties file.
    File { allowed: Vec<PathBuf> },
    /// A file in a directory.
    Directory { allowed: Vec<PathBuf> },
    /// An environment variable whose name matches.
    Variable { allowed: Box<Regex> },
}

impl Provider {
    pub(crate) fn new(name: &str, settings: Lookup<'_>) -> Result<Self, InvalidProvider> {
        let setting = format!("{PROVIDERS}.{name}.class");
        let class = settings(&setting).unwrap_or_default();
        let parameter = |parameter: &str| format!("{PROVIDERS}.{name}.param.{parameter}");
        let paths = || {
            let paths = settings(&parameter("allowed.paths")).unwrap_or_default();
            paths.split(',').map(str::trim).filter(|it| !it.is_empty()).map(PathBuf::from).collect()
        };
        let class = class.trim();
        match class.strip_prefix(PACKAGE).unwrap_or(class) {
            "FileConfigProvider" => Ok(Self::File { allowed: paths() }),
            "DirectoryConfigProvider" => Ok(Self::Directory { allowed: paths() }),
            "EnvVarConfigProvider" => {
                let setting = parameter("allowlist.pattern");
                match Regex::new(settings(&setting).as_deref().unwrap_or(".*")) {
                    Ok(allowed) => Ok(Self::Variable { allowed: Box::new(allowed) }),
                    Err(error) => Err(InvalidProvider { setting, reason: error.to_string() }),
                }
            }
            _ => Err(InvalidProvider {
                setting,
                reason: format!(
                    "is {class:?}; expected FileConfigProvider, DirectoryConfigProvider or \
                     EnvVarConfigProvider"
                ),
            }),
        }
    }

    pub(crate) fn read(
        &self,
        files: &Files,
        Placeholder { path, key, .. }: Placeholder<'_>,
        variables: Lookup<'_>,
    ) -> Result<String, String> {
        match self {
            Self::Variable { allowed } => {
                if !allowed.matches(key).map_err(|error| error.to_string())? {
                    return Err(format!(
                        "environment variable {key} is not allowed by allowlist.pattern"
                    ));
                }
                variables(key).ok_or_else(|| format!("environment variable {key} is not set"))
            }
            Self::File { allowed } => {
                let content = read_file(files, allowed, Path::new(path))?;
                let properties = config::properties::parse(&content);
                let properties = properties.map_err(|error| format!("{path}: {error}"))?;
                let found = properties.into_iter().rev().find(|property| property.name == key);
                found.map(|found| found.value).ok_or_else(|| format!("{path} has no key {key}"))
            }
            Self::Directory { allowed } => {
                if Path::new(key).components().count() != 1 {
                    return Err(format!("{key} is not a valid file name"));
                }
                let content = read_file(files, allowed, &Path::new(path).join(key))?;
                String::from_utf8(content).map_err(|_| format!("{path}/{key} is not valid UTF-8"))
            }
        }
    }
}

fn read_file(files: &Files, allowed: &[PathBuf], path: &Path) -> Result<Vec<u8>, String> {
    let goes_up = path.components().any(|part| part == Component::ParentDir);
    let is_allowed = allowed.is_empty() || allowed.iter().any(|root| path.starts_with(root));
    if goes_up || !is_allowed {
        return Err(format!("{} is not in allowed.paths", path.display()));
    }
    let unreadable = |error| format!("{}: {error}", path.display());
    if files.metadata(path).map_err(unreadable)?.len > FILE_BYTES_MAX {
        return Err(format!("{} is larger than {FILE_BYTES_MAX} bytes", path.display()));
    }
    files.read(path).map_err(unreadable)
}
