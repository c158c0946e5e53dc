//! A container's configuration while the conventions of other images are applied to it.
//!
//! Their variables arrive as settings: `KAFKA_CLIENT_USERS` is `client.users`. A step takes those that
//! it honours, and the node's warning about unknown settings names the rest. Steps only fill in what
//! the user has not set. What they cannot read is a warning; the node fails if it needs it.

use std::path::{Path, PathBuf};

use config::{Origin, StaticConfig};
use node::Declared;

use crate::launch::mounts::Mounts;
use crate::launch::start::read;

pub(super) const PROTOCOL_MAP: &str = "listener.security.protocol.map";
pub(super) const CONTROLLER_NAMES: &str = "controller.listener.names";

pub(super) struct Setup<'a> {
    pub(super) root: PathBuf,
    pub(super) mounts: Mounts,
    pub(super) environment: &'a [(String, String)],
    pub(super) settings: StaticConfig,
    pub(super) declared: Vec<Declared>,
    pub(super) warnings: Vec<String>,
}

impl Setup<'_> {
    /// Returns a setting, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(str::trim).filter(|value| !value.is_empty())
    }

    pub(super) fn list(&self, name: &str) -> Vec<String> {
        let items = self.get(name).into_iter().flat_map(|text| text.split(','));
        items.map(|item| item.trim().to_owned()).collect()
    }

    /// Removes a variable and returns its value, or the content of the file in its `_FILE` variant.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let [value, file] = [name, &format!("{name}.file")].map(|name| {
            let value = self.get(name).map(str::to_owned);
            self.settings.remove(name);
            value
        });
        file.and_then(|path| self.read(Path::new(&path))).or(value)
    }

    /// Sets what follows from a variable, unless the user has set it.
    pub(super) fn fill(&mut self, name: &str, value: &str, variable: &str) {
        if self.get(name).is_none() {
            self.settings.set(name, value, Origin::Environment(variable.to_owned()));
        }
    }

    /// Returns a file's text without the final line break.
    pub(super) fn read(&mut self, path: &Path) -> Option<String> {
        let content = read(path).map_err(|error| self.warnings.push(error.to_string())).ok()?;
        Some(String::from_utf8_lossy(&content).trim_end_matches(['\r', '\n']).to_owned())
    }

    /// The names in a list of listeners, in lower case.
    pub(super) fn names_in(&self, setting: &str) -> Vec<String> {
        let name = |item: &String| item.split(':').next().unwrap_or_default().to_lowercase();
        self.list(setting).iter().map(name).collect()
    }

    /// The listeners that the node binds or connects to whose protocol has `part`: `ssl` or `sasl`.
    pub(super) fn listeners_with(&self, part: &str) -> Vec<String> {
        let map = self.get(PROTOCOL_MAP).unwrap_or_default().to_lowercase();
        let mut names = [self.names_in("listeners"), self.names_in(CONTROLLER_NAMES)].concat();
        names.retain(|name| {
            let mut pairs = map.split(',').filter_map(|pair| pair.split_once(':'));
            let mapped = pairs.find(|(listener, _)| listener.trim() == name.as_str());
            mapped.map_or(name.as_str(), |(_, protocol)| protocol).contains(part)
        });
        names
    }
}
