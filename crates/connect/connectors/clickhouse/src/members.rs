//! Matches the members of structs and objects with those of `Nested` and `Tuple` columns.

use connector::{Data, Kind, Schema, Value};

use crate::column_type::ColumnType;

/// A name, its value, and the value's schema.
pub(crate) type Member<'a> = (&'a str, &'a Value, Option<&'a Schema>);

/// Returns the members of a struct or an object; none for other values.
pub(crate) fn of<'a>(
    value: &'a Value,
    schema: Option<&'a Schema>,
) -> impl Iterator<Item = Member<'a>> + Clone {
    let (values, pairs) = match value {
        Value::Struct(values) => (&values[..], &[][..]),
        Value::Map(pairs) => (&[][..], &pairs[..]),
        _ => (&[][..], &[][..]),
    };
    let fields = schema.map_or(&[][..], Schema::fields).iter().zip(values);
    let fields = fields.map(|(field, value)| (&*field.name, value, Some(&*field.schema)));
    fields.chain(pairs.iter().map(|(key, value)| (key.as_text().unwrap_or_default(), value, None)))
}

/// Finds the entry with this name, or else one whose name differs only in case.
pub(crate) fn find<'a, T>(
    mut entries: impl Iterator<Item = (&'a str, T)> + Clone,
    name: &str,
) -> Option<(&'a str, T)> {
    let exact = entries.clone().find(|(it, _)| *it == name);
    exact.or_else(|| entries.find(|(it, _)| it.eq_ignore_ascii_case(name)))
}

/// Returns the items of a value that can fill a `Nested` column.
pub(crate) fn structs(value: &Value) -> Option<&[Value]> {
    let Value::Array(items) = value else { return None };
    items.iter().all(|item| matches!(item, Value::Struct(_) | Value::Map(_))).then_some(items)
}

/// Returns the schema of an array's items or a map's values.
pub(crate) fn item_schema(schema: Option<&Schema>) -> Option<&Schema> {
    match &schema?.kind {
        Kind::Array(item) | Kind::Map(_, item) => Some(item),
        _ => None,
    }
}

/// Takes one member from each struct of an array. A missing member is a null, which
/// the server replaces with its default. `has_column` says which names belong to another column.
pub(crate) fn array(
    items: &[Value],
    schema: Option<&Schema>,
    member: &str,
    has_column: impl Fn(&str) -> bool,
) -> Data {
    let schema = item_schema(schema);
    let fits =
        |name: &str| name == member || name.eq_ignore_ascii_case(member) && !has_column(name);
    let values = items.iter().map(|item| {
        let members = of(item, schema).map(|(name, value, _)| (name, value));
        find(members.filter(|(name, _)| fits(name)), member)
            .map_or(Value::Null, |(_, value)| value.clone())
    });
    let fields = schema.map_or(&[][..], Schema::fields).iter().filter(|it| fits(&it.name));
    let field = find(fields.map(|it| (&*it.name, &it.schema)), member);
    let schema = field.map(|(_, it)| Schema::new(Kind::Array(it.clone())).into());
    Data { schema, value: Value::Array(values.collect()) }
}

/// Whether a struct of an array has this member, and it is null.
pub(crate) fn has_null(items: &[Value], schema: Option<&Schema>, member: &str) -> bool {
    let mut members = items.iter().flat_map(|item| of(item, item_schema(schema)));
    members.any(|(name, value, _)| value.is_null() && name.eq_ignore_ascii_case(member))
}

/// Adds the paths of the members, at any depth, that a column of this type has no place for.
pub(crate) fn add_unmatched(
    (name, value, schema): Member<'_>,
    column: &ColumnType,
    paths: &mut Vec<String>,
) {
    let mut add_item =
        |item, column| add_unmatched((name, item, item_schema(schema)), column, paths);
    match (column, value) {
        (ColumnType::Array(column), Value::Array(items)) => {
            items.iter().for_each(|item| add_item(item, column))
        }
        (ColumnType::Map(_, column), Value::Map(pairs)) => {
            pairs.iter().for_each(|(_, item)| add_item(item, column))
        }
        (ColumnType::Tuple(elements), _) => {
            let elements = elements.iter().map(|(name, column)| (name.as_str(), column));
            add_unmatched_of_struct((name, value, schema), &elements, paths);
        }
        _ => {}
    }
}

/// As [`add_unmatched`], for a struct whose members go to these columns.
pub(crate) fn add_unmatched_of_struct<'a>(
    (name, value, schema): Member<'_>,
    columns: &(impl Iterator<Item = (&'a str, &'a ColumnType)> + Clone),
    paths: &mut Vec<String>,
) {
    let first = paths.len();
    for member @ (name, ..) in of(value, schema) {
        match find(columns.clone(), name) {
            Some((_, column)) => add_unmatched(member, column, paths),
            None => paths.push(name.to_owned()),
        }
    }
    for path in &mut paths[first..] {
        *path = format!("{name}.{path}");
    }
}
