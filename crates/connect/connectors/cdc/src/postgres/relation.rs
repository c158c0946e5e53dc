//! A table of PostgreSQL: which column of a message goes where in a record.

use bytes::Bytes;
use connector::definition::Definition;
use connector::fidelity::{COLLATION, PgType};
use connector::{Decimal, Schema, Value};

use super::capture::CapturedTable;
use super::catalog::{self, CatalogColumn, ReplicaIdentity, Types};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::form::{CatalogKind, CatalogType, ColumnFormat, ColumnFormats};
use super::pgoutput::{Cell, OldRow, Relation};
use super::publication::PublishedColumns;
use super::replicated_key::key_at;
use super::text::Interval;
use super::{collations, defaults, exact, keyless, native, source_type};
use crate::fidelity::{Misfit, unmapped_schema};
use crate::modes::NANOSECONDS_RANGE;
use crate::records::RowValues;
use crate::table::{Column, Table};
use crate::warning_log::WarningLog;

/// A dropped type that is read as an enum may have any number of values.
const OTHER_LABELS_MAX: usize = 100;

/// A table, and how its values are read.
#[derive(Debug)]
pub(crate) struct Mapped {
    pub(crate) table: Table,
    /// For each column that the server sends, its place in the record and its form.
    columns: Vec<Option<(usize, ColumnFormat)>>,
    /// The names of the columns that are wanted, as the database has them.
    pub(crate) names: Vec<String>,
    /// The selected columns that `include.unknown.datatypes=false` leaves out.
    pub(crate) unmapped: Vec<String>,
    /// What it was made from, for each column that the server sends.
    pub(super) declared: Vec<CatalogColumn>,
    pub(super) key: Vec<String>,
    /// The labels of each enum column, by its index in `declared`.
    labels: Vec<(usize, Vec<String>)>,
    /// The same for the declared types that have an enum or a composite type in them.
    growing: Vec<(usize, PgType)>,
    /// Whether a decimal's `NaN` or infinity becomes null.
    nulls_special_numbers: bool,
    log: WarningLog,
}

/// What it takes to describe tables.
pub(crate) struct Describer<'a> {
    pub(crate) connection: &'a mut Connection,
    pub(crate) types: &'a mut Types,
    pub(crate) config: &'a Config,
}

impl Describer<'_> {
    /// Describes a table as it is now, for a snapshot. It has the columns that changes will have.
    pub(crate) async fn current(&mut self, captured: &CapturedTable) -> Result<Mapped, PgError> {
        let table = &captured.table;
        let mut columns = catalog::columns(self.connection, table.oid).await?;
        self.check_generated(captured, &columns)?;
        columns.retain(|column| captured.columns.has(column));
        let key = catalog::key(self.connection, table.oid).await?;
        let is_there = |name: &String| columns.iter().any(|column| column.name == *name);
        let is_usable = key.is_declared || key.columns.iter().all(is_there);
        let digest = keyless::key(self.config, table.identity == ReplicaIdentity::Full, &key);
        let key = digest.unwrap_or(if is_usable { key.columns } else { Vec::new() });
        self.follow_hidden(table.oid, &table.name(), &columns).await?;
        let definition = self.present_definition(captured, &columns).await?;
        self.map([&table.schema, &table.table], columns, &key, true, definition).await
    }

    /// Fails if the records would lack a generated column that nobody has left out on purpose.
    fn check_generated(
        &self,
        captured: &CapturedTable,
        columns: &[CatalogColumn],
    ) -> Result<(), PgError> {
        let Config { options, forms, .. } = self.config;
        let table = &captured.table.name();
        let is_listed = matches!(captured.columns, PublishedColumns::Listed(_));
        for column in columns.iter().filter(|it| !is_listed && !captured.columns.has(it)) {
            if options.columns.is_in_value(table, &column.name)? {
                let misfit = Misfit {
                    table,
                    column: &column.name,
                    what: "generated values, which the server does not send,",
                    becomes: "without its field",
                    remedy: "name it in column.exclude.list, or for a copy in --exclude-column. \
                             PostgreSQL 18 sends a stored column with publish_generated_columns",
                };
                let checked = misfit.check(forms.fidelity.allows_misfits, &options.log);
                checked.map_err(|it| PgError::Value(it.to_string()))?;
            }
        }
        Ok(())
    }

    /// Describes a table as replication sends it. The database may already be further, so what it
    /// says counts only for columns that are there in both.
    pub(crate) async fn replicated(&mut self, relation: &Relation) -> Result<Mapped, PgError> {
        self.types.refresh();
        let now = catalog::columns(self.connection, relation.id).await?;
        let key = catalog::key(self.connection, relation.id).await?;
        // Of a table that is gone, the catalog cannot tell that it had no key.
        let is_full = !relation.has_default_identity && relation.columns.iter().all(|it| it.is_key);
        let digest = keyless::key(self.config, is_full && !now.is_empty(), &key);
        let key = digest.unwrap_or_else(|| key_at(relation, &now, key));
        let columns = relation.columns.iter().map(|column| {
            let known = now.iter().find(|known| known.name == column.name);
            CatalogColumn {
                name: column.name.clone(),
                type_oid: column.type_oid,
                type_modifier: column.type_modifier,
                required: known.is_some_and(|known| known.required),
                default: known.and_then(|known| known.default.clone()),
                collation: known.map_or(0, |known| known.collation),
                ..CatalogColumn::default()
            }
        });
        let columns = Vec::from_iter(columns);
        let name = format!("{}.{}", relation.schema, relation.table);
        self.follow_hidden(relation.id, &name, &columns).await?;
        self.map_streamed([&relation.schema, &relation.table], columns, &key).await
    }

    /// Finds the masked and excluded columns under these names.
    async fn follow_hidden(
        &mut self,
        oid: u32,
        name: &str,
        columns: &[CatalogColumn],
    ) -> Result<(), PgError> {
        let options = &self.config.options;
        let columns = Vec::from_iter(columns.iter().map(|column| column.name.clone()));
        Box::pin(super::excluded::follow(self.connection, options, oid, name, &columns)).await?;
        Ok(())
    }

    /// Describes a table again for a row that [`Mapped::misfits`] has found.
    pub(crate) async fn amended(
        &mut self,
        mapped: &Mapped,
        cells: &[Cell],
    ) -> Result<Mapped, PgError> {
        self.types.refresh();
        let mut columns = mapped.declared.clone();
        for at in mapped.misfits(cells) {
            let column = &mut columns[at];
            match &cells[at] {
                Cell::Text(label) => {
                    column.other_labels.push(String::from_utf8_lossy(label).into());
                }
                // A converter would replace the null with the default.
                _ => (column.required, column.default) = (false, None),
            }
        }
        let [schema, table] = &mapped.table.path;
        self.map_streamed([schema, table], columns, &mapped.key).await
    }

    async fn map_streamed(
        &mut self,
        path: [&str; 2],
        columns: Vec<CatalogColumn>,
        key: &[String],
    ) -> Result<Mapped, PgError> {
        let options = &self.config.options;
        let names = Vec::from_iter(columns.iter().map(|column| column.name.clone()));
        let definition = options.definitions.describe(options, path, &names);
        self.map(path, columns, key, false, definition).await
    }

    /// An enum also gets the labels that only the stream has.
    async fn native_type(
        &mut self,
        column: &CatalogColumn,
        of: &CatalogType,
    ) -> Result<PgType, PgError> {
        let CatalogColumn { type_oid, type_modifier, .. } = *column;
        let native = &mut self.types.native;
        let mut declared =
            native.of_column(self.connection, type_oid, &of.name, type_modifier).await?;
        if let (PgType::Enum { labels, .. }, CatalogKind::Enum(all)) = (&mut declared, &of.kind) {
            labels.clone_from(all);
        }
        Ok(declared)
    }

    /// Names the collation of a column, if that has its own.
    async fn with_collation(
        &mut self,
        schema: Schema,
        column: &CatalogColumn,
    ) -> Result<Schema, PgError> {
        if matches!(column.collation, 0 | collations::DEFAULT) {
            return Ok(schema);
        }
        Ok(match self.types.collations.name(self.connection, column.collation).await? {
            Some(name) => schema.parameter(COLLATION, name),
            None => schema,
        })
    }

    fn nulls_special_numbers(&self) -> bool {
        let Config { options, forms, .. } = self.config;
        forms.fidelity.allows_misfits
            || (forms.fidelity.has_exact_target && options.nulls_special_numbers)
    }

    async fn map(
        &mut self,
        path: [&str; 2],
        columns: Vec<CatalogColumn>,
        key: &[String],
        is_snapshot: bool,
        definition: Option<Definition>,
    ) -> Result<Mapped, PgError> {
        let Config { options, forms, source, .. } = self.config;
        let (mut mapped, mut described) = (Vec::new(), Vec::new());
        let (mut names, mut unmapped) = (Vec::new(), Vec::new());
        let (declared, mut labels) = (columns.clone(), Vec::new());
        let mut growing = Vec::new();
        let mut added_count = 0;
        for column in columns {
            if !options.columns.is_read(path, &column.name, key)? {
                mapped.push(None);
                continue;
            }
            let mut of = self.types.streamed(self.connection, column.type_oid).await?;
            labels.extend(add_other_labels(&mut of, &column).map(|all| (mapped.len(), all)));
            let known = forms.of(&of, column.type_modifier);
            // Consumers may have the topic's records without the field.
            let is_added = known.is_none() && forms.fidelity.adds_unknown_types;
            let as_text = is_added.then(|| (ColumnFormat::Text, unmapped_schema(added_count)));
            added_count += usize::from(is_added);
            let Some((form, mut schema)) = known.or(as_text) else {
                mapped.push(None);
                unmapped.push(column.name);
                continue;
            };
            if forms.fidelity.keeps_types {
                let declared = self.native_type(&column, &of).await?;
                schema = native::with_type(schema, &declared);
                growing.extend(native::can_grow(&declared).then_some((mapped.len(), declared)));
            }
            schema = self.with_collation(schema, &column).await?;
            let default = column.default.as_deref();
            // In Debezium's key schema, a column that the value excludes is plainly optional.
            let is_in_value = options.columns.is_in_value(&path.join("."), &column.name)?;
            schema.optional = !column.required || !is_in_value || is_added;
            schema.default = default
                .filter(|_| is_in_value)
                .and_then(|expression| defaults::default(forms, &of, &form, &schema, expression));
            let source = if is_snapshot {
                source_type::in_snapshot(&of, column.type_modifier, default)
            } else {
                source_type::streamed(&of, column.type_modifier)
            };
            mapped.push(Some((described.len(), form)));
            names.push(column.name.clone());
            described.push(Column { name: column.name, schema, source });
        }
        let table = Table::new(options, &source.schema, path, described, key)?;
        let collation = self.types.collations.name(self.connection, collations::DEFAULT).await?;
        let table = table.defined(options, definition).collated(options, collation);
        Ok(Mapped {
            nulls_special_numbers: self.nulls_special_numbers(),
            log: options.log.clone(),
            table: crate::declared::declare(options, table),
            columns: mapped,
            names,
            unmapped,
            declared,
            key: key.to_vec(),
            labels,
            growing,
        })
    }
}

/// Gives an enum the labels that only the stream has, and returns all of them.
fn add_other_labels(of: &mut CatalogType, column: &CatalogColumn) -> Option<Vec<String>> {
    let CatalogKind::Enum(known) = &mut of.kind else { return None };
    if column.other_labels.len() >= OTHER_LABELS_MAX {
        return None;
    }
    let others: Vec<_> = column.other_labels.iter().filter(|it| !known.contains(it)).collect();
    known.extend(others.into_iter().cloned());
    Some(known.clone())
}

/// The place and the text of a value that loses something, if the copy sends those.
fn exact_text(
    forms: &ColumnFormats,
    place: usize,
    form: &ColumnFormat,
    text: &[u8],
) -> Option<(Value, Value)> {
    (forms.fidelity.keeps_types && exact::is_lossy(form, text))
        .then(|| (Value::Int64(place as i64), Value::text(String::from_utf8_lossy(text))))
}

impl Mapped {
    /// Returns the columns in which a complete row contradicts the description, which is from the
    /// catalog of another time: a null in a required column, or a label that the enum lacks.
    pub(crate) fn misfits<'a>(&'a self, cells: &'a [Cell]) -> impl Iterator<Item = usize> + 'a {
        let nulls = self.declared.iter().zip(cells).enumerate();
        let nulls = nulls.filter(|(_, (column, cell))| column.required && **cell == Cell::Null);
        let labels = self.labels.iter().filter(|(at, known)| {
            let Some(Cell::Text(label)) = cells.get(*at) else { return false };
            known.iter().all(|it| it != label)
        });
        let grown = self.growing.iter().filter(|(at, of)| match cells.get(*at) {
            Some(Cell::Text(text)) => {
                str::from_utf8(text).is_ok_and(|it| !native::has_value(of, it))
            }
            _ => false,
        });
        let grown = grown.map(|(at, _)| *at).filter(|at| self.labels.iter().all(|it| it.0 != *at));
        nulls.map(|(at, _)| at).chain(labels.map(|(at, _)| *at)).chain(grown)
    }

    /// Returns whether an update gives its row another key.
    pub(super) fn changes_key(&self, old: &[Cell], new: &[Cell]) -> bool {
        self.declared.iter().zip(old.iter().zip(new)).any(|(column, (old, new))| {
            self.key.contains(&column.name) && matches!(old, Cell::Text(_)) && old != new
        })
    }

    /// Reads the rows of a query that selects [`names`](Self::names) in this order.
    pub(crate) fn selected(
        &self,
        forms: &ColumnFormats,
        row: &[Option<Bytes>],
    ) -> Result<RowValues, PgError> {
        self.selected_cells(forms, row.iter().map(Option::as_deref))
    }

    /// The same for a row that is still in its message.
    pub(super) fn selected_cells<'a>(
        &self,
        forms: &ColumnFormats,
        row: impl Iterator<Item = Option<&'a [u8]>>,
    ) -> Result<RowValues, PgError> {
        let mut values = Vec::with_capacity(self.names.len());
        let mut texts = Vec::new();
        let forms_of = self.columns.iter().flatten();
        for ((place, form), cell) in forms_of.zip(row) {
            values.push(match cell {
                Some(text) => {
                    texts.extend(exact_text(forms, *place, form, text));
                    self.value(forms, *place, form, text)?
                }
                None => self.table.missing(*place),
            });
        }
        if values.len() != self.names.len() {
            return Err(PgError::malformed("row"));
        }
        values.extend((!texts.is_empty()).then_some(Value::Map(texts)));
        Ok(values)
    }

    /// The columns that [`Self::selected`] changes: a decimal's `NaN` or infinity, and an array with
    /// several dimensions or its own bounds.
    pub(super) fn lossy<'a>(
        &'a self,
        forms: &'a ColumnFormats,
        row: &'a [Option<Bytes>],
    ) -> impl Iterator<Item = &'a str> {
        self.columns.iter().flatten().zip(row).filter_map(move |((place, form), cell)| {
            let text = cell.as_deref()?;
            let is_lossy = match form {
                ColumnFormat::Array(_) => exact::has_shape(text),
                _ => !forms.fidelity.keeps_types && forms.is_special_number(form, text),
            };
            is_lossy.then(|| self.names[*place].as_str())
        })
    }

    /// Reads the cells of a message. What did not change comes from the old row if that is there.
    pub(crate) fn row(
        &self,
        forms: &ColumnFormats,
        cells: &[Cell],
        old: Option<&OldRow>,
    ) -> Result<RowValues, PgError> {
        if cells.len() != self.columns.len() {
            return Err(PgError::malformed("row"));
        }
        let mut row = Vec::with_capacity(self.names.len());
        let mut texts = Vec::new();
        for (at, (column, cell)) in self.columns.iter().zip(cells).enumerate() {
            let Some((place, form)) = column else { continue };
            let cell = match (cell, old.and_then(|old| Some((old.complete, old.cells.get(at)?)))) {
                (Cell::Unchanged, Some((true, old) | (false, old @ Cell::Text(_)))) => old,
                _ => cell,
            };
            row.push(match cell {
                Cell::Null => match self.table.missing(*place) {
                    // Unlike other decimals, an amount that was not logged is a zero in Debezium's strings.
                    Value::String(text)
                        if text.is_empty()
                            && let ColumnFormat::Money(scale, _) = form =>
                    {
                        Value::text(Decimal::new(0, *scale).plain())
                    }
                    missing => missing,
                },
                Cell::Text(text) => {
                    texts.extend(exact_text(forms, *place, form, text));
                    self.value(forms, *place, form, text)?
                }
                Cell::Unchanged => forms.unchanged(form, self.table.column(*place)),
            });
        }
        row.extend((!texts.is_empty()).then_some(Value::Map(texts)));
        Ok(row)
    }

    fn value(
        &self,
        forms: &ColumnFormats,
        place: usize,
        form: &ColumnFormat,
        text: &[u8],
    ) -> Result<Value, PgError> {
        let Some(value) = forms.value(form, text) else {
            return self.unreadable(forms, place, form, text);
        };
        self.check_fit(forms, place, form, text, &value)?;
        Ok(if value.is_null() { self.table.missing(place) } else { value })
    }

    /// Fails for a value that was read, but means something else now.
    fn check_fit(
        &self,
        forms: &ColumnFormats,
        place: usize,
        form: &ColumnFormat,
        text: &[u8],
        value: &Value,
    ) -> Result<(), PgError> {
        let fidelity = &forms.fidelity;
        let [what, becomes, remedy] = match form {
            ColumnFormat::Array(_) if exact::has_shape(text) => [
                "an array with several dimensions or its own bounds",
                if fidelity.has_exact_target {
                    "as a flat array, though the copy's target would get it exactly"
                } else {
                    "as a flat array"
                },
                if fidelity.has_exact_target {
                    "exclude the column, store it as jsonb, or change the config of the copy's \
                     connector NAME.source"
                } else {
                    "exclude the column, or store it as jsonb"
                },
            ],
            ColumnFormat::Interval
                if !fidelity.has_interval_mode
                    && matches!(value, Value::Int64(_))
                    && !str::from_utf8(text)
                        .ok()
                        .and_then(Interval::read)
                        .is_some_and(|it| it.is_duration()) =>
            {
                [
                    "an interval with months, or one that is too long",
                    "in microseconds, with 30.4375 days to a month",
                    "set interval.handling.mode=string, which changes the type of the field",
                ]
            }
            _ => return Ok(()),
        };
        let table = &self.table.name();
        let misfit = Misfit { table, column: &self.names[place], what, becomes, remedy };
        misfit
            .check(fidelity.allows_misfits, &self.log)
            .map_err(|it| PgError::Value(it.to_string()))
    }

    /// Null for a decimal's `NaN` or infinity, if the settings and the column allow that.
    #[cold]
    fn unreadable(
        &self,
        forms: &ColumnFormats,
        place: usize,
        form: &ColumnFormat,
        text: &[u8],
    ) -> Result<Value, PgError> {
        let column = &self.names[place];
        let table = &self.table.name();
        let shown: String = if self.table.hides(place) {
            "[hidden]".to_owned()
        } else {
            String::from_utf8_lossy(text).chars().take(40).collect()
        };
        let with_nulls = || forms.value(form, &exact::without_special_numbers(form, text)?);
        let (value, what) = if forms.is_special_number(form, text) {
            (Value::Null, shown.as_str())
        } else if let Some(array) = with_nulls() {
            self.check_fit(forms, place, form, text, &array)?;
            (array, "NaN or infinity")
        } else if forms.is_nano_timestamp(form) {
            let cause = format!("{table} has {shown} in column {column}, but {NANOSECONDS_RANGE}");
            return Err(PgError::Value(cause));
        } else {
            return Err(PgError::Value(format!(
                "{table}: cannot decode the value {shown} of column {column}; exclude the column \
                 with column.exclude.list, or correct the row"
            )));
        };
        let remedy = "set decimal.handling.mode to string or double; correcting the row helps only \
                      in a snapshot or a copy";
        let is_key = self.table.key.as_ref().is_some_and(|key| key.places.contains(&place));
        if is_key || (value.is_null() && !self.table.column(place).optional) {
            return Err(PgError::Value(format!(
                "{table} has {what} in column {column}, which a decimal cannot represent; {remedy}"
            )));
        }
        let misfit = Misfit { table, column, what, becomes: "as null", remedy };
        let checked = misfit.check(self.nulls_special_numbers, &self.log);
        checked.map(|()| value).map_err(|it| PgError::Value(it.to_string()))
    }
}
