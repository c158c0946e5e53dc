//! Expressions as text, for `EXPLAIN` and messages.

use std::fmt;

use crate::table::{is_function_name, syntax};
use crate::{Env, Kind, Scalar, Type, Value, to_text};

impl Scalar {
    /// Writes the expression with the given names for its columns.
    pub fn show(&self, column: &dyn Fn(usize) -> String) -> String {
        let mut parts = Vec::new();
        for child in self.children() {
            parts.push(child.show(column));
        }
        self.as_column().map_or_else(|| self.show_node(&parts), column)
    }

    /// `parts` has the text of each child.
    fn show_node(&self, parts: &[String]) -> String {
        match &self.kind {
            Kind::Column(index) => format!("#{index}"),
            Kind::Outer { depth, index } => format!("outer({depth})#{index}"),
            Kind::Constant(value) => literal(value, &self.ty),
            Kind::Parameter(parameter) => format!("${}", parameter.number),
            Kind::Call { function, .. } => call(function.name(), parts, &self.ty),
            Kind::Cast(_) | Kind::MapArray { .. } => call(syntax::CAST, parts, &self.ty),
            Kind::Compare { op, .. } => format!("({} {} {})", parts[0], op.symbol(), parts[1]),
            Kind::And(_) => format!("({})", parts.join(" AND ")),
            Kind::Or(_) => format!("({})", parts.join(" OR ")),
            Kind::Not(_) => format!("(NOT {})", parts[0]),
            Kind::IsNull(_) => format!("({} IS NULL)", parts[0]),
            Kind::Case { operand, .. } => {
                let (operand, branches) = parts.split_at(usize::from(operand.is_some()));
                let mut words = operand.to_vec();
                words.extend(branches.chunks(2).map(|branch| match branch {
                    [when, then] => format!("WHEN {when} THEN {then}"),
                    _ => format!("ELSE {}", branch[0]),
                }));
                format!("CASE {} END", words.join(" "))
            }
            Kind::Coalesce(_) => call("coalesce", parts, &self.ty),
            Kind::InList { .. } => format!("({} IN ({}))", parts[0], parts[1..].join(", ")),
            Kind::Quantified { test, all, .. } => test.show(&|index| match index {
                0 => parts[0].clone(),
                _ => format!("{} ({})", if *all { "ALL" } else { "ANY" }, parts[1]),
            }),
            Kind::Field { record, index } => {
                let name = record.ty.fields().get(*index).map_or("?", |field| &field.name);
                format!("({}).{name}", parts[0])
            }
        }
    }
}

fn literal(value: &Value, ty: &Type) -> String {
    let text = to_text(value, ty, &Env::default()).replace('\'', "''");
    match (value, ty) {
        (Value::Null, _) => "NULL".to_owned(),
        (Value::Boolean(value), _) => value.to_string(),
        (_, Type::Int2 | Type::Int4 | Type::Int8 | Type::Numeric(_)) => text,
        (_, Type::Text | Type::Unknown) => format!("'{text}'"),
        _ => format!("'{text}'::{ty}"),
    }
}

fn call(name: &str, args: &[String], ty: &Type) -> String {
    match (name, args) {
        (syntax::ARRAY, _) => format!("ARRAY[{}]", args.join(", ")),
        (syntax::ROW, _) => format!("ROW({})", args.join(", ")),
        (syntax::SUBSCRIPT, [array, bounds @ ..]) => format!("{array}[{}]", bounds.join(":")),
        (syntax::CAST, [arg]) => format!("{arg}::{ty}"),
        (_, [arg]) if !is_function_name(name) => format!("({name} {arg})"),
        (_, [left, right]) if !is_function_name(name) => format!("({left} {name} {right})"),
        _ => format!("{name}({})", args.join(", ")),
    }
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.show(&|index| format!("#{index}")))
    }
}
