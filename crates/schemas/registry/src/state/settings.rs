//! Which settings hold for a subject: its own, else those of its context, else those of all.

use std::collections::BTreeMap;

use super::State;
use crate::stored::{Config, Level, Mode};
use crate::subject::{DEFAULT_CONTEXT, EVERYTHING, Subject};

impl State {
    /// The settings of exactly this subject or context, or of the registry. Those of the registry
    /// are always there.
    pub(crate) fn config(&self, subject: Option<&str>, default: Level) -> Option<Config> {
        let own = self.configs.get(&subject.map(str::to_owned)).cloned();
        let is_top = subject.is_none_or(|subject| Subject::read(subject).is_global());
        let found = own.or_else(|| is_top.then(Config::default));
        found.map(|config| with_level(config, default))
    }

    /// The settings that were made for exactly this.
    pub(crate) fn own_config(&self, subject: Option<&str>) -> Option<&Config> {
        self.configs.get(&subject.map(str::to_owned))
    }

    /// The settings that hold for a subject.
    pub(crate) fn config_in_scope(&self, subject: Option<&str>, default: Level) -> Config {
        if let Some(subject) = subject
            && let Some(own) = self.configs.get(&Some(subject.to_owned()))
        {
            let global = self.configs.get(&None).cloned().unwrap_or_default();
            return with_level(own.over(&global), default);
        }
        with_level(above(&self.configs, subject).cloned().unwrap_or_default(), default)
    }

    pub(crate) fn mode(&self, subject: Option<&str>) -> Option<Mode> {
        let own = self.modes.get(&subject.map(str::to_owned)).copied();
        let is_top = subject.is_none_or(|subject| Subject::read(subject).is_global());
        own.or_else(|| is_top.then(Mode::default))
    }

    pub(crate) fn mode_in_scope(&self, subject: Option<&str>) -> Mode {
        let own = self.modes.get(&subject.map(str::to_owned));
        own.or_else(|| above(&self.modes, subject)).copied().unwrap_or_default()
    }

    /// The subjects of a context that have a mode of their own.
    pub(crate) fn subjects_with_mode(&self, context: &str) -> Vec<String> {
        let named = self.modes.keys().flatten().filter(|subject| {
            let subject = Subject::read(subject);
            subject.context == context && !subject.name.is_empty()
        });
        named.cloned().collect()
    }

    /// The subject that is meant by another name.
    pub(crate) fn behind_alias(&self, subject: &str) -> Option<String> {
        let alias = self.configs.get(&Some(subject.to_owned()))?.alias.as_deref()?;
        (!alias.is_empty()).then(|| Subject::read(alias).within(subject).qualified())
    }

    /// The other names of a subject.
    pub(crate) fn aliases(&self, subject: &str) -> Vec<&str> {
        let names = self.configs.keys().flatten();
        let is_alias = |name: &&String| self.behind_alias(name).as_deref() == Some(subject);
        names.filter(is_alias).map(String::as_str).collect()
    }
}

/// The settings of a subject's context or of the registry, else those above all contexts.
fn above<'a, T>(all: &'a BTreeMap<Option<String>, T>, subject: Option<&str>) -> Option<&'a T> {
    let context = subject.map_or(DEFAULT_CONTEXT, |subject| Subject::read(subject).context);
    let of_context = match context {
        DEFAULT_CONTEXT => None,
        context => Some(Subject { context, name: "" }.qualified()),
    };
    all.get(&of_context).or_else(|| all.get(&Some(EVERYTHING.to_owned())))
}

fn with_level(config: Config, default: Level) -> Config {
    Config { compatibility_level: config.compatibility_level.or(Some(default)), ..config }
}
