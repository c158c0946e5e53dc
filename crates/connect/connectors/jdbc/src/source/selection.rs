//! Which tables the source reads, and which columns it follows in each.

use connector::{Setting, SettingError, Settings};
use java_compat::Regex;

use crate::table::TableName;

/// A regular expression of a setting, for the qualified names of tables.
#[derive(Clone, Debug)]
pub(crate) struct TablePattern {
    setting: &'static str,
    regex: Regex,
}

impl TablePattern {
    fn new(setting: &Setting, text: &str) -> Result<Self, SettingError> {
        let regex =
            Regex::new(text).map_err(|error| SettingError::new(setting.name, error.to_string()))?;
        Ok(TablePattern { setting: setting.name, regex })
    }

    /// Reads a list of regular expressions.
    pub(crate) fn list(settings: &Settings, setting: &Setting) -> Result<Vec<Self>, SettingError> {
        settings.list(setting)?.into_iter().map(|text| Self::new(setting, text)).collect()
    }

    /// Matches `schema.table`, also with the database before it.
    pub(crate) fn matches(
        &self,
        database: Option<&str>,
        table: &TableName,
    ) -> Result<bool, SettingError> {
        let matches = |name: &str| {
            self.regex
                .matches(name)
                .map_err(|error| SettingError::new(self.setting, error.to_string()))
        };
        let qualified = database.map(|database| matches(&format!("{database}.{table}")));
        Ok(matches(&table.to_string())? || qualified.transpose()? == Some(true))
    }
}

/// Columns by table pattern, from entries such as `regex:column` and `regex:[first|second]`.
#[derive(Clone, Debug)]
pub(crate) struct ColumnMapping(Vec<(TablePattern, Vec<String>)>);

impl ColumnMapping {
    pub(crate) fn read(settings: &Settings, setting: &Setting) -> Result<Self, SettingError> {
        let entries = settings.list(setting)?.into_iter().map(|entry| {
            let (pattern, columns) = entry.rsplit_once(':').ok_or_else(|| {
                SettingError::new(
                    setting.name,
                    format!("contains {entry:?}, which is missing a colon"),
                )
            })?;
            let columns = columns.trim().trim_matches(['[', ']']).split('|');
            Ok((
                TablePattern::new(setting, pattern.trim())?,
                columns.map(|it| it.trim().to_owned()).collect(),
            ))
        });
        entries.collect::<Result<_, _>>().map(ColumnMapping)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The columns of a table; `None` if there are no entries. Otherwise exactly one must match.
    pub(crate) fn columns(
        &self,
        database: Option<&str>,
        table: &TableName,
    ) -> Result<Option<&[String]>, SettingError> {
        let Some((first, _)) = self.0.first() else { return Ok(None) };
        let mut found = Vec::new();
        for (pattern, columns) in &self.0 {
            if pattern.matches(database, table)? {
                found.push(columns.as_slice());
            }
        }
        match found[..] {
            [columns] => Ok(Some(columns)),
            _ => Err(SettingError::new(
                first.setting,
                format!("has {} entries for table {table}, but needs one", found.len()),
            )),
        }
    }
}

/// A pattern of SQL's `LIKE`, in which JDBC's catalog and schema patterns are written.
#[derive(Clone, Debug)]
pub(crate) struct LikePattern(TablePattern);

impl LikePattern {
    pub(crate) fn read(
        settings: &Settings,
        setting: &Setting,
    ) -> Result<Option<Self>, SettingError> {
        let Some(text) = settings.text(setting)?.filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        let (mut regex, mut is_escaped) = (String::new(), false);
        for character in text.chars() {
            match (std::mem::take(&mut is_escaped), character) {
                (false, '\\') => is_escaped = true,
                (false, '%') => regex.push_str(".*"),
                (false, '_') => regex.push('.'),
                _ => regex.push_str(&format!("\\x{{{:x}}}", u32::from(character))),
            }
        }
        Ok(Some(LikePattern(TablePattern::new(setting, &regex)?)))
    }

    pub(crate) fn matches(&self, name: &str) -> Result<bool, SettingError> {
        self.0.matches(None, &TableName { schema: None, name: name.to_owned() })
    }
}
