//! The settings that select, mask and annotate columns, and that choose the record key.

use std::sync::Arc;

use connector::rule::{self, Note, RecordFull};
use connector::{Distortion, JobRecord, Kind, Schema, SettingError, Settings, Warnings};
use parking_lot::Mutex;
use sorting::SharedSort as _;

use crate::filter::{IncludeExclude, Names};
use crate::hidden_columns::{
    BY_NAME, BY_NUMBER, Binding, Dropped, Expression, Parent, TransformFields,
};
use crate::mask::{Hash, Mask};
use crate::progress::fingerprint;
use crate::settings as s;

/// A column as the database declares it.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) schema: Schema,
    pub(crate) source: SourceType,
}

/// The type of a column in JDBC's terms, as Debezium reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceType {
    pub(crate) name: String,
    pub(crate) length: Option<i64>,
    pub(crate) scale: Option<i64>,
    /// In PostgreSQL, the name of the type below any domains and arrays. Debezium does not report it.
    pub(crate) base: String,
}

/// All settings about columns.
#[derive(Clone, Debug)]
pub(crate) struct ColumnRules {
    selection: IncludeExclude,
    keys: Vec<KeyPattern>,
    /// In the order of [`Mask::rank`].
    masks: Vec<(Names, Mask)>,
    propagate_columns: Option<Names>,
    propagate_types: Option<Names>,
    transformed: TransformFields,
    /// The job's record, which has the [origins](crate::hidden_columns) of hidden columns.
    record: Warnings,
    pub(crate) dropped: Arc<Mutex<Dropped>>,
    pub(crate) parents: Arc<Mutex<Vec<Parent>>>,
    /// Whether the exclusions are those of a copy's rule.
    pub(crate) has_rule: bool,
    /// That of `column.include.list`, if there is one.
    pub(crate) include_fingerprint: Option<String>,
}

/// How the settings hide a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Treatment {
    is_excluded: bool,
    /// The index of its mask.
    mask: Option<usize>,
    is_transformed: bool,
}

/// One column expression of `message.key.columns`.
#[derive(Clone, Debug)]
struct KeyPattern {
    table: Names,
    /// Matches `schema.table.column`.
    column: Names,
    column_text: String,
}

impl ColumnRules {
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let mut masks = Vec::new();
        for (name, list) in settings.values() {
            if let Some(mask) = Mask::parse(name)? {
                masks.push((Names::parse(name, list)?, mask));
            }
        }
        let is_copy = settings.given("ottla.copy").is_some();
        let rule_lists = [rule::COLUMNS, rule::EXCLUDED_COLUMNS];
        masks.shared_sort_by_key(|(_, mask)| mask.rank());
        let selection = IncludeExclude::read(settings, &s::COLUMN_INCLUDE, &s::COLUMN_EXCLUDE)?;
        let list = settings.given(s::COLUMN_INCLUDE.name).filter(|_| selection.include.is_some());
        Ok(ColumnRules {
            selection,
            include_fingerprint: list.map(|it| fingerprint(&serde_json::json!(it))),
            keys: key_patterns(settings.text(&s::KEY_COLUMNS)?.unwrap_or_default())?,
            masks,
            propagate_columns: Names::read(settings, &s::PROPAGATE_COLUMNS)?,
            propagate_types: Names::read(settings, &s::PROPAGATE_TYPES)?,
            transformed: TransformFields::read(settings)?,
            record: Warnings::default(),
            dropped: Arc::default(),
            parents: Arc::default(),
            has_rule: is_copy && rule_lists.iter().any(|it| settings.given(it).is_some()),
        })
    }

    /// Takes the job's record. A reader beside the task gets the notes for it in its settings.
    pub(crate) fn with_record(self, settings: &Settings, record: Warnings) -> Self {
        let given = settings.given(rule::NOTES).unwrap_or_default();
        let assumptions = serde_json::from_str(given).unwrap_or_default();
        record.restore_record(&rule::notes(&JobRecord { assumptions, ..JobRecord::default() }));
        ColumnRules { record, ..self }
    }

    /// What hides a column that has all these names. Of several masks, the one that hides most applies.
    fn treatment(&self, names: &[impl AsRef<str>]) -> Result<Treatment, SettingError> {
        let mut found = Treatment::default();
        for name in names.iter().map(AsRef::as_ref) {
            if let Some(excluded) = &self.selection.exclude {
                found.is_excluded |= excluded.matches(name)?;
            }
            let stronger = &self.masks[..found.mask.unwrap_or(self.masks.len())];
            for (index, (masked, _)) in stronger.iter().enumerate() {
                if masked.matches(name)? {
                    found.mask = Some(index);
                    break;
                }
            }
            found.is_transformed |= self.transformed.setting_for(name).is_some();
        }
        Ok(found)
    }

    /// Returns whether one more origin would hide more of a column.
    pub(crate) fn adds_to(&self, origins: &[String], origin: &str) -> Result<bool, SettingError> {
        let all = Vec::from_iter(origins.iter().map(String::as_str).chain([origin]));
        Ok(self.treatment(&all)? != self.treatment(origins)?)
    }

    /// Returns whether only a mask for `.*` hides an origin, so that no rename matters.
    pub(crate) fn hides_any_name(&self, origin: &str) -> Result<bool, SettingError> {
        let Treatment { is_excluded, mask, is_transformed } = self.treatment(&[origin])?;
        let mask = mask.map(|index| &self.masks[index]);
        Ok(!is_excluded && !is_transformed && mask.is_some_and(|(names, _)| names.has_catch_all()))
    }

    /// Returns the noted origins of a column that the settings still hide.
    pub(crate) fn noted(
        &self,
        binding: Binding,
        subject: &str,
    ) -> Result<Vec<String>, SettingError> {
        let masked = binding.masked.get(&self.record, subject).unwrap_or_default();
        let excluded = binding.excluded.get(&self.record, subject);
        let mut origins = Vec::new();
        for origin in excluded.as_deref().into_iter().chain(masked.lines()) {
            origins.extend(self.adds_to(&[], origin)?.then(|| origin.to_owned()));
        }
        Ok(origins)
    }

    /// Returns the names under which the settings hide a column; none if it is in clear text.
    pub(crate) fn origins(&self, table: &str, column: &str) -> Result<Vec<String>, SettingError> {
        if !self.hides_columns() {
            return Ok(Vec::new());
        }
        let name = format!("{table}.{column}");
        let mut origins = self.noted(BY_NAME, &name.to_ascii_lowercase())?;
        origins.extend(self.adds_to(&[], &name)?.then_some(name));
        Ok(origins)
    }

    /// Notes a further origin of a column.
    pub(crate) fn bind(
        &self,
        binding: Binding,
        subject: &str,
        origin: &str,
    ) -> Result<Result<(), RecordFull>, SettingError> {
        let mut origins = self.noted(binding, subject)?;
        let was_excluded = self.treatment(&origins)?.is_excluded;
        if !was_excluded && self.treatment(&[origin])?.is_excluded {
            return Ok(binding.excluded.set(&self.record, subject, origin));
        }
        let before = binding.masked.get(&self.record, subject);
        origins.push(origin.to_owned());
        let noted = binding.masked.set(&self.record, subject, &origins.join("\n"));
        // A value that does not fit takes the earlier one with it.
        Ok(match before.filter(|_| noted.is_err()) {
            Some(before) => binding.masked.set(&self.record, subject, &before).and(noted),
            None => noted,
        })
    }

    /// Forgets the origins of the column with this name or ID.
    pub(crate) fn unbind(&self, subject: &str) {
        for Binding { excluded, masked } in [BY_NAME, BY_NUMBER] {
            excluded.remove(&self.record, subject);
            masked.remove(&self.record, subject);
        }
        Note::HiddenPositions.remove(&self.record, subject);
        Note::UnlistedColumns.remove(&self.record, subject);
    }

    /// The columns that have noted origins.
    pub(crate) fn subjects(&self, binding: Binding) -> Vec<String> {
        let record = self.record.record();
        let notes = binding.excluded.all(&record).into_iter().chain(binding.masked.all(&record));
        notes.map(|(subject, _)| subject.to_owned()).collect()
    }

    /// Returns whether a column has to be decoded: it is in the value, or may be in the key.
    pub(crate) fn is_read(
        &self,
        [schema, table]: [&str; 2],
        column: &str,
        primary: &[String],
    ) -> Result<bool, SettingError> {
        let name = format!("{schema}.{table}.{column}");
        for pattern in &self.keys {
            if pattern.column.matches(&name)? {
                return Ok(true);
            }
        }
        Ok(primary.iter().any(|key| key == column)
            || self.is_in_value(&format!("{schema}.{table}"), column)?)
    }

    /// Returns whether `before` and `after` have a column.
    pub(crate) fn is_in_value(&self, table: &str, column: &str) -> Result<bool, SettingError> {
        if self.selection.exclude.is_some() {
            return Ok(!self.excludes(table, column)?);
        }
        self.selection.takes(&format!("{table}.{column}"))
    }

    pub(crate) fn has_include_list(&self) -> bool {
        self.selection.include.is_some()
    }

    /// Returns whether `column.include.list` leaves a name out.
    pub(crate) fn is_unlisted(&self, table: &str, column: &str) -> Result<bool, SettingError> {
        Ok(self.has_include_list() && !self.selection.takes(&format!("{table}.{column}"))?)
    }

    /// Returns the columns that `message.key.columns` selects; none leaves the primary key.
    pub(crate) fn custom_key(
        &self,
        table: &str,
        columns: &[Column],
        warnings: &mut Vec<String>,
    ) -> Result<Vec<usize>, SettingError> {
        let (mut places, mut missing) = (Vec::new(), None);
        for pattern in &self.keys {
            let mut is_found = false;
            for (place, column) in columns.iter().enumerate() {
                if pattern.column.matches(&format!("{table}.{}", column.name))? {
                    is_found = true;
                    if !places.contains(&place) {
                        places.push(place);
                    }
                }
            }
            // A wildcard may well cover tables that lack the column.
            if !is_found && pattern.table.has_literal(table) {
                missing = Some(format!("{} matches no column of {table}", pattern.column_text));
            }
        }
        match missing {
            Some(missing) if places.is_empty() => {
                warnings.push(format!("message.key.columns: {missing}; the primary key is used"));
            }
            Some(missing) => {
                let reason = format!("{missing}, so different rows could get the same key");
                return Err(SettingError::new(s::KEY_COLUMNS.name, reason));
            }
            None => {}
        }
        Ok(places)
    }

    /// Returns the schema of a column in `before` and `after`, and its mask. As in Debezium, a
    /// column that a mask or truncation matches gets no source type parameters.
    pub(crate) fn value_field(
        &self,
        table: &str,
        column: &Column,
    ) -> Result<(Schema, Option<Mask>), SettingError> {
        let name = format!("{table}.{}", column.name);
        if let Some((names, mask)) = self.mask(table, &column.name)? {
            return masked(column, mask).ok_or_else(|| {
                SettingError::new(
                    names.setting(),
                    format!(
                        "matches {name}, but only character columns can be masked and its type is \
                         {}; narrow the expression, or use column.exclude.list",
                        column.source.name
                    ),
                )
            });
        }
        let matches = |names: &Option<Names>, name: &str| {
            names.as_ref().map_or(Ok(false), |names| names.matches(name))
        };
        let is_propagated = matches(&self.propagate_columns, &name)?
            || matches(&self.propagate_types, &format!("{table}.{}", column.source.name))?;
        Ok((if is_propagated { with_source_type(column) } else { column.schema.clone() }, None))
    }

    /// Returns the entries of the settings that hide columns, and whether each matches one of these.
    pub(crate) fn expressions(&self, columns: &[String]) -> Vec<Expression> {
        // A rule was checked when it was given, and outlasts its columns.
        let exclusions = self.selection.exclude.iter().filter(|_| !self.has_rule);
        let mut expressions = Vec::from_iter(self.transformed.expressions(columns));
        for names in self.masks.iter().map(|(names, _)| names).chain(exclusions) {
            expressions.extend(names.usage(columns).map(|(text, has_match)| Expression {
                setting: names.setting(),
                text: text.to_owned(),
                has_match,
                advice: "write it as SCHEMA.TABLE.COLUMN, or in MySQL as DATABASE.TABLE.COLUMN",
            }));
        }
        expressions
    }

    /// Returns whether `column.exclude.list` has a column.
    pub(crate) fn excludes(&self, table: &str, column: &str) -> Result<bool, SettingError> {
        Ok(self.treatment(&self.origins(table, column)?)?.is_excluded)
    }

    /// Returns whether a mask, a truncation, an exclusion or a transform is meant for a column.
    pub(crate) fn hides(&self, table: &str, column: &str) -> Result<bool, SettingError> {
        Ok(!self.origins(table, column)?.is_empty())
    }

    /// Returns the cause and the remedy, if a transform hides a column only under an earlier name.
    pub(crate) fn escapes_transform(
        &self,
        table: &str,
        column: &str,
    ) -> Result<Option<String>, SettingError> {
        if self.transformed.is_empty()
            || self.transformed.setting_for(&format!("{table}.{column}")).is_some()
            || matches!(self.mask(table, column)?, Some((_, Mask::Constant(_) | Mask::Hash(_))))
        {
            return Ok(None);
        }
        Ok(self.origins(table, column)?.iter().find_map(|origin| {
            let setting = self.transformed.setting_for(origin)?;
            Some(format!("{origin} is now {table}.{column}; add {column} to {setting}"))
        }))
    }

    /// Returns the distortion if a transform hides a column in the value, and none changes the key.
    pub(crate) fn transformed_key(&self, table: &str, column: &str) -> Option<Distortion> {
        self.transformed.hides_only_value(&format!("{table}.{column}"))
    }

    /// Returns the columns of the record key that the value excludes, or masks by a constant or a hash.
    pub(crate) fn hidden_key<'a>(
        &self,
        table: &str,
        columns: &'a [String],
        primary: &'a [String],
    ) -> Result<Vec<(Distortion, &'a String)>, SettingError> {
        let mut key: Vec<&String> = Vec::new();
        for pattern in &self.keys {
            for column in columns {
                key.extend(pattern.column.matches(&format!("{table}.{column}"))?.then_some(column));
            }
        }
        if key.is_empty() {
            key.extend(primary);
        }
        let mut hidden = Vec::new();
        for column in key {
            let transformed = self.transformed_key(table, column);
            if self.excludes(table, column)? || transformed == Some(Distortion::ExcludedKey) {
                hidden.push((Distortion::ExcludedKey, column));
            } else if (transformed.is_some()
                || matches!(
                    self.mask(table, column)?,
                    Some((_, Mask::Constant(_) | Mask::Hash(_)))
                ))
                && self.is_in_value(table, column)?
            {
                hidden.push((Distortion::MaskedKey, column));
            }
        }
        Ok(hidden)
    }

    /// Returns the mask or truncation that applies to a column.
    fn mask(&self, table: &str, column: &str) -> Result<Option<&(Names, Mask)>, SettingError> {
        Ok(self.treatment(&self.origins(table, column)?)?.mask.map(|index| &self.masks[index]))
    }

    /// Returns whether there is a mask, a truncation, a list of columns, or a transform that hides one.
    pub(crate) fn hides_columns(&self) -> bool {
        let has_list = self.selection.exclude.is_some() || self.has_include_list();
        has_list || !self.masks.is_empty() || !self.transformed.is_empty()
    }
}

/// Fits a mask to a column; `None` if it should hide the value but cannot.
fn masked(column: &Column, mask: &Mask) -> Option<(Schema, Option<Mask>)> {
    let mut schema = column.schema.clone();
    // A masked value need not be one of the column's type.
    schema.parameters.shift_remove(connector::fidelity::TYPE);
    let length = column.source.length.and_then(|length| usize::try_from(length).ok());
    // Other logical types, such as JSON and UUID, promise a format that a mask would break.
    let is_character = schema.kind == Kind::String
        && matches!(
            schema.name.as_deref(),
            None | Some("io.debezium.data.Enum" | "io.debezium.data.EnumSet")
        );
    let mask = match mask {
        Mask::Truncate(limit) if length.is_some_and(|length| (1..=*limit).contains(&length)) => {
            return Some((schema, None));
        }
        Mask::Truncate(limit) => {
            // The bytes of a decimal or a bit string are a number.
            let is_number = schema.kind == Kind::Bytes && schema.name.is_some();
            let schema = schema.parameter("truncateLength", limit.to_string());
            return Some((schema, (!is_number).then(|| mask.clone())));
        }
        _ if !is_character => return None,
        Mask::Hash(hash) => {
            let mut hash: Hash = hash.clone();
            hash.length = length.filter(|length| *length > 0).unwrap_or(usize::MAX);
            Mask::Hash(hash)
        }
        Mask::Constant(_) => mask.clone(),
    };
    Some((schema.parameter("masked", "true"), Some(mask)))
}

fn with_source_type(column: &Column) -> Schema {
    let SourceType { name, length, scale, .. } = &column.source;
    // The doc of a struct describes its logical type.
    let is_comment = |doc: &&str| !doc.is_empty() && column.schema.fields().is_empty();
    let comment = column.schema.doc.as_deref().filter(is_comment);
    let parameters = [
        ("type", Some(name.to_uppercase())),
        ("length", length.map(|length| length.to_string())),
        ("scale", scale.map(|scale| scale.to_string())),
        ("comment", comment.map(str::to_owned)),
        ("name", Some(column.name.clone())),
    ];
    let mut schema = column.schema.clone();
    for (name, value) in parameters {
        if let Some(value) = value {
            schema = schema.parameter(&format!("__debezium.source.column.{name}"), value);
        }
    }
    schema
}

/// Reads `schema.table:column,column;…`.
fn key_patterns(text: &str) -> Result<Vec<KeyPattern>, SettingError> {
    let setting = s::KEY_COLUMNS.name;
    let mut patterns = Vec::new();
    for rule in text.split(';').filter(|rule| !rule.trim().is_empty()) {
        let (table, columns) = rule.rsplit_once(':').unwrap_or((rule, ""));
        let (table, count) = (table.trim(), patterns.len());
        for column in columns.split(',').map(str::trim).filter(|column| !column.is_empty()) {
            patterns.push(KeyPattern {
                table: Names::new(setting, &[table])?,
                // Debezium does not group the column either: of `a|b` only `a` can match.
                column: Names::new(setting, &[format!(r"(?:{table})\.{column}")])?,
                column_text: column.to_owned(),
            });
        }
        if patterns.len() == count {
            return Err(SettingError::new(setting, format!("lists no columns in {rule:?}")));
        }
    }
    Ok(patterns)
}
