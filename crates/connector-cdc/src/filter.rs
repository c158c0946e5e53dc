//! Lists of regular expressions that choose tables and columns.

use std::fmt;

use connector::{Setting, SettingError, Settings};
use regex_automata::Input;
use regex_automata::nfa::thompson;
use regex_automata::nfa::thompson::pikevm::PikeVM;
use regex_automata::util::syntax;

/// The greatest size of a compiled list.
const SIZE_MAX: usize = 4 << 20;

/// Expressions for whole names, in whatever case.
#[derive(Clone)]
pub(crate) struct Names(PikeVM);

impl fmt::Debug for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Names")
    }
}

impl Names {
    /// Reads a list; `None` if there is none.
    pub(crate) fn read(
        settings: &Settings,
        setting: &Setting,
    ) -> Result<Option<Self>, SettingError> {
        let list = settings.list(setting)?;
        if list.is_empty() {
            return Ok(None);
        }
        Self::new(&list).map(Some).map_err(|reason| SettingError::new(setting.name, reason))
    }

    pub(crate) fn new(list: &[&str]) -> Result<Self, String> {
        let expressions = list.iter().map(|one| format!("^(?:{one})$")).collect::<Vec<_>>();
        let compiled = PikeVM::builder()
            .syntax(syntax::Config::new().case_insensitive(true))
            .thompson(thompson::Config::new().nfa_size_limit(Some(SIZE_MAX)))
            .build_many(&expressions);
        compiled.map(Names).map_err(|error| {
            let source = std::error::Error::source(&error);
            let reason = source.map_or_else(|| error.to_string(), ToString::to_string);
            format!("contains an invalid regular expression: {reason}")
        })
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.0.is_match(&mut self.0.create_cache(), Input::new(name))
    }

    /// The place in the list of the first expression for a name.
    fn place(&self, name: &str) -> Option<usize> {
        let found = self.0.find(&mut self.0.create_cache(), Input::new(name))?;
        Some(found.pattern().as_usize())
    }
}

/// A list of what is wanted, or of what is not.
#[derive(Clone, Debug)]
pub(crate) struct IncludeExclude {
    include: Option<Names>,
    exclude: Option<Names>,
}

impl IncludeExclude {
    pub(crate) fn read(
        settings: &Settings,
        include: &Setting,
        exclude: &Setting,
    ) -> Result<Self, SettingError> {
        let choice = IncludeExclude {
            include: Names::read(settings, include)?,
            exclude: Names::read(settings, exclude)?,
        };
        if choice.include.is_some() && choice.exclude.is_some() {
            let reason = format!("cannot be used together with {}", include.name);
            return Err(SettingError::new(exclude.name, reason));
        }
        Ok(choice)
    }

    pub(crate) fn takes(&self, name: &str) -> bool {
        self.include.as_ref().is_none_or(|names| names.matches(name))
            && !self.exclude.as_ref().is_some_and(|names| names.matches(name))
    }

    /// Sorts what is taken: as the list of what is wanted has it.
    pub(crate) fn order(&self, name: &str) -> Option<usize> {
        self.include.as_ref().and_then(|names| names.place(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_are_for_whole_names_in_any_case() {
        let names = Names::new(&["public.orders", r"shop\..*"]).expect("good expressions");
        assert!(names.matches("public.Orders"));
        assert!(names.matches("shop.a"));
        assert!(!names.matches("public.orders2"));
        assert_eq!(
            ["shop.a", "public.orders", "a"].map(|name| names.place(name)),
            [Some(1), Some(0), None]
        );
        let error = Names::new(&["a("]).expect_err("not closed");
        assert!(error.starts_with("contains an invalid regular expression: "), "{error}");
    }
}
