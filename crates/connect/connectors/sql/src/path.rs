//! The parts of a record that an expression names, such as `after->status` or `ROWKEY->id`.

use connector::{Kind, Record, Schema, Value};
use sql_syntax::{Expr, ExprKind, Name};
use sql_types::{SqlType, Value as SqlValue};

use crate::values::{Typed, to_sql};

const PSEUDO_COLUMNS: [&str; 5] = ["ROWTOPIC", "ROWTIME", "ROWKEY", "ROWVALUE", "ROWHEADERS"];

/// One name or more.
#[derive(PartialEq, Eq)]
pub(crate) struct Path(Vec<Name>);

/// Finds a name. The parser writes unquoted ones in upper case, so any case matches unless one is exact.
pub(crate) fn position<'a>(
    mut names: impl Iterator<Item = &'a str> + Clone,
    wanted: &str,
) -> Option<usize> {
    let upper = |name: &str| {
        name.chars().flat_map(char::to_uppercase).eq(wanted.chars().flat_map(char::to_uppercase))
    };
    names.clone().position(|name| name == wanted).or_else(|| names.position(upper))
}

impl std::fmt::Display for Path {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.join("->"))
    }
}

impl Path {
    pub(crate) fn of(expr: &Expr) -> Option<Path> {
        let (mut names, last) = match &expr.kind {
            ExprKind::Column { source, name } => (Vec::from_iter(source.clone()), name),
            ExprKind::Field { base, name } => (Path::of(base)?.0, name),
            _ => return None,
        };
        names.push(last.clone());
        Some(Path(names))
    }

    /// Whether it names a field of the record's value.
    pub(crate) fn is_field(&self) -> bool {
        !PSEUDO_COLUMNS.contains(&self.0[0].as_str()) || self.0[0] == "ROWVALUE" && self.0.len() > 1
    }

    /// Returns the members of the object in which the record's plain JSON lacks this path.
    pub(crate) fn missing_among<'a>(&self, record: &'a Record) -> Option<Vec<&'a str>> {
        let (data, names) = match self.0[0].as_str() {
            "ROWKEY" => (&record.key, &self.0[1..]),
            "ROWVALUE" => (&record.value, &self.0[1..]),
            name if PSEUDO_COLUMNS.contains(&name) => return None,
            _ => (&record.value, &self.0[..]),
        };
        let mut value = data.schema.is_none().then_some(&data.value)?;
        for name in names {
            let Value::Map(pairs) = value else { return None };
            let members = pairs.iter().map(|(key, _)| key.as_text().unwrap_or_default());
            let Some(at) = position(members.clone(), name) else { return Some(members.collect()) };
            value = pairs.get(at).map(|(_, member)| member)?;
        }
        None
    }

    /// Whether this is `other`, or a field inside it.
    pub(crate) fn starts_with(&self, other: &Path) -> bool {
        self.0.starts_with(&other.0)
    }

    pub(crate) fn read(&self, record: &Record) -> Result<Typed, String> {
        let (data, names) = match (self.0[0].as_str(), &self.0[1..]) {
            ("ROWTOPIC", []) => {
                return Ok((Some(SqlType::String), SqlValue::string(&*record.topic)));
            }
            ("ROWTIME", []) => {
                return Ok((
                    Some(SqlType::Bigint),
                    record.timestamp.map_or(SqlValue::Null, SqlValue::Bigint),
                ));
            }
            ("ROWKEY", names) => (&record.key, names),
            ("ROWVALUE", names) => (&record.value, names),
            ("ROWHEADERS", [name, names @ ..]) => {
                let mut last_first = record.headers.iter().rev();
                let found = position(last_first.clone().map(|it| &*it.name), name);
                let Some(header) = found.and_then(|at| last_first.nth(at)) else {
                    return Ok((None, SqlValue::Null));
                };
                (&header.data, names)
            }
            _ => (&record.value, &self.0[..]),
        };
        let (value, schema) = names
            .iter()
            .try_fold((&data.value, data.schema.as_deref()), |(value, schema), name| {
                field(value, schema, name)
            })?;
        to_sql(value, schema).map_err(|error| format!("{self} has {error}"))
    }
}

/// A field that a schema lacks is an error. Without a schema, it is null.
fn field<'a>(
    value: &'a Value,
    schema: Option<&'a Schema>,
    name: &str,
) -> Result<(&'a Value, Option<&'a Schema>), String> {
    const NULL: &Value = &Value::Null;
    let of_items = match schema.map(|it| &it.kind) {
        Some(Kind::Struct(fields)) => {
            let names = fields.iter().map(|it| &*it.name);
            let at = position(names.clone(), name).ok_or_else(|| {
                format!("there is no field {name} among {}", names.collect::<Vec<_>>().join(", "))
            })?;
            let found = if let Value::Struct(values) = value { values.get(at) } else { None };
            return Ok((found.unwrap_or(NULL), Some(&fields[at].schema)));
        }
        Some(Kind::Map(_, items)) => Some(&**items),
        _ => None,
    };
    match value {
        Value::Null => Ok((NULL, of_items)),
        Value::Map(pairs) => {
            let at = position(pairs.iter().map(|(key, _)| key.as_text().unwrap_or_default()), name);
            Ok((at.map_or(NULL, |at| &pairs[at].1), of_items))
        }
        _ => Err(format!(
            "cannot read field {name} of a value that is not a struct or a JSON object"
        )),
    }
}
