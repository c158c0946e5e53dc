//! Lists of regular expressions that select tables and columns.

use std::collections::HashMap;

use connector::{Setting, SettingError, Settings};
use java_compat::Regex;

/// Java regular expressions that match whole names, ignoring case.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    /// The setting that errors name.
    setting: String,
    patterns: Vec<Regex>,
    /// The indexes of the expressions that spell out one name, by that name in lowercase. A copy lists
    /// each of its tables, so trying all expressions would be quadratic.
    literals: HashMap<String, usize>,
    /// The indexes of the others, in ascending order.
    wildcards: Vec<usize>,
}

/// Returns the only name that an expression matches, if that is plain to see.
fn literal(pattern: &str) -> Option<String> {
    let is_plain = |part: &str| part.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    pattern.split(r"\.").all(is_plain).then(|| pattern.replace('\\', "").to_ascii_lowercase())
}

impl Names {
    /// Reads a list; `None` if it is empty.
    pub(crate) fn read(
        settings: &Settings,
        setting: &Setting,
    ) -> Result<Option<Self>, SettingError> {
        let names = Self::parse(setting.name, settings.text(setting)?.unwrap_or_default())?;
        Ok((!names.patterns.is_empty()).then_some(names))
    }

    /// Compiles a comma-separated list, in which `\,` is a comma inside an expression.
    pub(crate) fn parse(setting: &str, list: &str) -> Result<Self, SettingError> {
        Self::new(setting, &split(list))
    }

    pub(crate) fn new(setting: &str, list: &[impl AsRef<str>]) -> Result<Self, SettingError> {
        let patterns = list.iter().map(|pattern| Regex::case_insensitive(pattern.as_ref()));
        let patterns = patterns.collect::<Result<_, _>>();
        let patterns = patterns.map_err(|error| SettingError::new(setting, error.to_string()))?;
        let mut literals = HashMap::new();
        let mut wildcards = Vec::new();
        for (index, pattern) in list.iter().enumerate() {
            match literal(pattern.as_ref()) {
                Some(name) => _ = literals.entry(name).or_insert(index),
                None => wildcards.push(index),
            }
        }
        Ok(Names { setting: setting.to_owned(), patterns, literals, wildcards })
    }

    /// Returns whether an expression matches. It fails only at the backtracking limit.
    pub(crate) fn matches(&self, name: &str) -> Result<bool, SettingError> {
        Ok(self.position(name)?.is_some())
    }

    /// The index of the first expression that matches.
    fn position(&self, name: &str) -> Result<Option<usize>, SettingError> {
        let exact = self.literals.get(&name.to_ascii_lowercase()).copied();
        for &index in self.wildcards.iter().take_while(|it| exact.is_none_or(|at| **it < at)) {
            if self.patterns[index].matches(name).map_err(|error| self.error(error.to_string()))? {
                return Ok(Some(index));
            }
        }
        Ok(exact)
    }

    /// Returns whether the list spells out this name, rather than matching it with a wildcard.
    pub(crate) fn has_literal(&self, name: &str) -> bool {
        let is_name =
            |pattern: &Regex| pattern.as_str().replace('\\', "").eq_ignore_ascii_case(name);
        self.patterns.iter().any(is_name)
    }

    /// Returns whether an expression is `.*`.
    pub(crate) fn has_catch_all(&self) -> bool {
        self.patterns.iter().any(|it| it.as_str() == ".*")
    }

    /// Returns each expression, and whether it matches one of the names.
    pub(crate) fn usage(&self, names: &[String]) -> impl Iterator<Item = (&str, bool)> {
        self.patterns.iter().map(move |pattern| {
            (pattern.as_str(), names.iter().any(|name| pattern.matches(name) != Ok(false)))
        })
    }

    /// Returns a warning for each expression that matches none of the names, which are of `kind`.
    pub(crate) fn unused(&self, names: &[String], kind: &str) -> Vec<String> {
        let unused = self.usage(names).filter(|(_, has_match)| !has_match);
        unused.map(|(text, _)| format!("{}: {text} matches no {kind}", self.setting())).collect()
    }

    /// The name of a hash setting contains its salt, which must stay out of messages.
    pub(crate) fn setting(&self) -> String {
        match self.setting.split_once(".with.salt.") {
            Some((hash, _)) => format!("{hash}.with.salt.*"),
            None => self.setting.clone(),
        }
    }

    /// An error at the setting that has this list.
    pub(crate) fn error(&self, reason: String) -> SettingError {
        SettingError::new(&self.setting, reason)
    }
}

fn split(list: &str) -> Vec<String> {
    let (mut parts, mut part) = (Vec::new(), String::new());
    let mut characters = list.chars();
    while let Some(character) = characters.next() {
        match character {
            ',' => parts.push(std::mem::take(&mut part)),
            '\\' => match characters.next() {
                Some(',') => part.push(','),
                escaped => part.extend(std::iter::once('\\').chain(escaped)),
            },
            other => part.push(other),
        }
    }
    parts.push(part);
    parts.iter().map(|part| part.trim().to_owned()).filter(|part| !part.is_empty()).collect()
}

/// An include list or an exclude list.
#[derive(Clone, Debug)]
pub(crate) struct IncludeExclude {
    pub(crate) include: Option<Names>,
    pub(crate) exclude: Option<Names>,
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

    pub(crate) fn takes(&self, name: &str) -> Result<bool, SettingError> {
        match (&self.include, &self.exclude) {
            (Some(include), _) => include.matches(name),
            (None, Some(exclude)) => Ok(!exclude.matches(name)?),
            (None, None) => Ok(true),
        }
    }

    /// The sort key of a name that [`takes`](Self::takes) accepted: its place in the include list.
    pub(crate) fn order(&self, name: &str) -> Option<usize> {
        self.include.as_ref()?.position(name).ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_are_for_whole_names_in_any_case() {
        let names = Names::parse("list", r"public.orders, shop\..*").unwrap();
        let positions = ["shop.a", "public.Orders", "public.orders2"].map(|n| names.position(n));
        assert_eq!(positions, [Ok(Some(1)), Ok(Some(0)), Ok(None)]);
        assert!(names.has_literal("public.orders") && !names.has_literal("shop.a"));
        let unused = names.unused(&["shop.a".to_owned()], "table");
        assert_eq!(unused, ["list: public.orders matches no table"]);
    }

    #[test]
    fn the_first_expression_counts_whether_it_is_a_name_or_not() {
        let names = Names::parse("list", r"s\.a,s\.[ab],s\.B,s\.c,s\.a").unwrap();
        let positions = ["S.A", "s.b", "s.C", "sxc"].map(|name| names.position(name).unwrap());
        assert_eq!(positions, [Some(0), Some(1), Some(3), None]);
    }

    #[test]
    fn the_syntax_is_that_of_java() {
        let names = Names::parse("list", r"public\.(?!tmp_)\p{Alpha}+_\d{1\,2},\Qa$b\E").unwrap();
        let found = ["public.log_12", "public.tmp_1", "public.log_123", "a$b"];
        assert_eq!(found.map(|name| names.matches(name).unwrap()), [true, false, false, true]);
        assert_eq!(Names::parse("list", "a(").unwrap_err().name, "list");
    }

    #[test]
    fn the_backtracking_limit_is_an_error_and_not_a_mismatch() {
        let names = Names::parse("list", r"(a*)*\1b").unwrap();
        assert_eq!(names.matches(&"a".repeat(60)).unwrap_err().name, "list");
    }
}
