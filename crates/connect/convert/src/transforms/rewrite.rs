//! A regular expression with its replacement, as routers have them.

use connector::{Setting, SettingError, Settings};
use java_compat::Regex;

use crate::TransformError;

pub(super) struct Rewrite {
    regex: Regex,
    replacement: String,
}

impl Rewrite {
    /// Reads the two settings, and checks that they fit together.
    pub(super) fn new(
        settings: &Settings,
        regex: &Setting,
        replacement: &Setting,
    ) -> Result<Self, SettingError> {
        let wrong = |setting: &Setting, error: java_compat::Error| {
            SettingError::new(setting.name, error.to_string())
        };
        let compiled = Regex::new(settings.required(regex)?.trim()).map_err(|e| wrong(regex, e))?;
        let text = settings.required(replacement)?.trim();
        compiled.check_replacement(text).map_err(|error| wrong(replacement, error))?;
        Ok(Rewrite { regex: compiled, replacement: text.to_owned() })
    }

    /// Returns the new text if the expression matches the whole of the old one.
    pub(super) fn apply(&self, text: &str) -> Result<Option<String>, TransformError> {
        Ok(self.regex.replace_whole(text, &self.replacement)?)
    }
}
