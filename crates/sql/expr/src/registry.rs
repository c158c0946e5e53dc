//! The table of all functions, built-in and user-defined.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use sql_types::{Field, SqlType, Value};

use crate::aggregates::{self, Definition};
use crate::code::Code;
use crate::compile::Call;
use crate::signature::{self, Pattern};
use crate::values::Outcome;
use crate::{Error, EvalError, Parameter, Variant, functions};

/// What a function makes of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One value for each row.
    Scalar,
    /// One value for a group of rows.
    Aggregate,
    /// Any number of rows for each row.
    Table,
}

/// A user-defined function. Its arguments may be null, and its result has the declared type.
pub type ExternalBody = Arc<dyn Fn(&[Value]) -> Result<Value, EvalError> + Send + Sync>;

#[derive(Clone)]
pub(crate) enum Body {
    /// Not called if an argument is null: the result is null.
    Strict(fn(&[Value]) -> Outcome),
    /// Called with nulls too.
    Lenient(fn(&[Value]) -> Outcome),
    /// Builds its own code, because it needs types, constants, lambdas or the context.
    Build(fn(Call<'_>) -> Code),
    /// Returns its rows as an array.
    Table(fn(&[Value]) -> Outcome),
    Aggregate(fn(&Call<'_>) -> Result<Definition, Error>),
    External(ExternalBody),
}

/// A row of the table: the name as ksqlDB's messages spell it, the signatures, the description and
/// the body.
pub(crate) type Builtin = (&'static str, &'static [&'static str], &'static str, Body);

/// The categories: ksqlDB's name, the heading in the reference, and the functions.
const CATEGORIES: &[(&str, &str, &[Builtin])] = &[
    ("MATHEMATICAL", "Numbers", functions::numbers::FUNCTIONS),
    ("STRING", "Strings", functions::strings::FUNCTIONS),
    ("STRING", "Bytes and encodings", functions::encodings::FUNCTIONS),
    ("REGULAR EXPRESSION", "Regular expressions", functions::regex::FUNCTIONS),
    ("URL", "URLs", functions::urls::FUNCTIONS),
    ("JSON", "JSON", functions::json::FUNCTIONS),
    ("DATE / TIME", "Dates and times", functions::times::FUNCTIONS),
    ("ARRAY", "Arrays", functions::arrays::FUNCTIONS),
    ("MAP", "Maps", functions::maps::FUNCTIONS),
    ("LAMBDA", "Lambda functions", functions::lambdas::FUNCTIONS),
    ("CONDITIONAL", "Nulls and keys", functions::nulls::FUNCTIONS),
    ("TABLE", "Table functions", functions::tables::FUNCTIONS),
    ("AGGREGATE", "Aggregate functions", aggregates::FUNCTIONS),
];

/// The built-in functions that come from standard SQL. ksqlDB leaves their names to its users.
const STANDARD: [&str; 6] = [DISTINCT_COUNT, "DATE_TRUNC", "LENGTH", "LOWER", "NOW", "UPPER"];
const DISTINCT_COUNT: &str = "COUNT_DISTINCT_EXACT";

/// A function with all its variants.
#[derive(Clone)]
pub struct Function {
    name: String,
    label: String,
    category: &'static str,
    description: String,
    path: String,
    variants: Vec<Variant>,
    pub(crate) body: Body,
}

impl Function {
    /// Defines a scalar function that was loaded from `path`.
    pub fn external(
        name: &str,
        description: &str,
        path: &str,
        parameters: &[Field],
        returns: SqlType,
        body: ExternalBody,
    ) -> Function {
        let parameter =
            |field: &Field| Parameter::new(&field.name, Pattern::Exact(field.ty.clone()), false);
        Function {
            name: name.to_uppercase(),
            label: name.to_owned(),
            category: "OTHER",
            description: description.to_owned(),
            path: path.to_owned(),
            variants: vec![Variant::new(
                parameters.iter().map(parameter).collect(),
                Pattern::Exact(returns),
            )],
            body: Body::External(body),
        }
    }

    /// The name in upper case.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn label(&self) -> &str {
        &self.label
    }

    pub fn kind(&self) -> Kind {
        match self.body {
            Body::Aggregate(_) => Kind::Aggregate,
            Body::Table(_) => Kind::Table,
            _ => Kind::Scalar,
        }
    }

    pub fn is_external(&self) -> bool {
        matches!(self.body, Body::External(_))
    }

    /// Returns whether it is a function of standard SQL that ksqlDB lacks.
    pub fn is_standard(&self) -> bool {
        !self.is_external() && STANDARD.contains(&self.name())
    }

    /// The category of `SHOW FUNCTIONS`.
    pub fn category(&self) -> &str {
        self.category
    }

    pub fn description(&self) -> &str {
        &self.description
    }

    /// The file that defines it, or `internal`.
    pub fn path(&self) -> &str {
        &self.path
    }

    pub fn variants(&self) -> &[Variant] {
        &self.variants
    }
}

/// The functions that statements can call.
#[derive(Clone)]
pub struct Functions {
    by_name: BTreeMap<String, Function>,
    /// The built-in functions whose names user-defined ones have taken.
    hidden: BTreeMap<String, Function>,
    missing: BTreeSet<String>,
}

impl Functions {
    pub fn builtin() -> Functions {
        let functions = CATEGORIES.iter().flat_map(|(category, _, rows)| {
            rows.iter().map(|(label, signatures, description, body)| Function {
                name: label.to_uppercase(),
                label: (*label).to_owned(),
                category,
                description: (*description).to_owned(),
                path: "internal".to_owned(),
                variants: signatures.iter().flat_map(|text| signature::parse(text)).collect(),
                body: body.clone(),
            })
        });
        let by_name = functions.map(|function| (function.name.clone(), function)).collect();
        Functions { by_name, hidden: BTreeMap::new(), missing: BTreeSet::new() }
    }

    /// Adds a user-defined function.
    ///
    /// # Errors
    /// The name is taken.
    pub fn add(&mut self, function: Function) -> Result<(), Error> {
        if let Some(Function { name, path, .. }) =
            self.by_name.get(&function.name).filter(|it| !it.is_standard())
        {
            return Err(Error::new(format!("The function {name} is already defined ({path})")));
        }
        let hidden = self.by_name.insert(function.name.clone(), function);
        self.hidden.extend(hidden.map(|it| (it.name.clone(), it)));
        Ok(())
    }

    /// The names of the user-defined functions.
    pub fn external_names(&self) -> BTreeSet<String> {
        self.iter().filter(|it| it.is_external()).map(|it| it.name.clone()).collect()
    }

    /// Returns the functions for a statement that was first planned with these user-defined ones, so
    /// that no name changes between a user's function and a built-in one.
    #[must_use]
    pub fn as_of(&self, names: &BTreeSet<String>) -> Functions {
        let (mut then, loaded) = (self.clone(), self.external_names());
        for added in loaded.difference(names) {
            then.by_name.remove(added);
            then.by_name.extend(then.hidden.remove_entry(added));
        }
        for name in names.difference(&loaded) {
            then.hidden.extend(then.by_name.remove_entry(name));
            then.missing.insert(name.clone());
        }
        then
    }

    /// Whether a name of [`Self::as_of`] is no longer loaded.
    pub fn is_missing(&self, name: &str) -> bool {
        self.missing.contains(&name.to_uppercase())
    }

    /// Finds a function by its name in any letter case.
    pub fn get(&self, name: &str) -> Option<&Function> {
        if name == sql_syntax::COUNT_DISTINCT_EXACT {
            return self.hidden.get(DISTINCT_COUNT).or_else(|| self.by_name.get(DISTINCT_COUNT));
        }
        self.by_name.get(name).or_else(|| self.by_name.get(&name.to_uppercase()))
    }

    pub fn kind(&self, name: &str) -> Option<Kind> {
        self.get(name).map(Function::kind)
    }

    /// All functions, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Function> {
        self.by_name.values()
    }

    /// The error for a name that is not a function's.
    pub fn unknown(&self, name: &str) -> Error {
        Error::new(format!("Can't find any functions with the name '{name}'."))
            .suggest(name, self.by_name.keys().map(String::as_str))
    }

    pub(crate) fn of_kind(&self, name: &str, kind: Kind) -> Result<&Function, Error> {
        let function = self.get(name).ok_or_else(|| self.unknown(name))?;
        let actual = match function.kind() {
            actual if actual == kind => return Ok(function),
            Kind::Scalar => "a scalar",
            Kind::Aggregate => "an aggregate",
            Kind::Table => "a table",
        };
        Err(Error::new(format!("{name} is {actual} function, which is not allowed here.")))
    }

    /// Returns the reference page of the built-in functions in Markdown, without its title.
    pub fn reference() -> String {
        let mut page = String::from(
            "A parameter with `?` may be left out, together with those after it; one with `...` \
             repeats. NUMBER is INT, BIGINT, DOUBLE or DECIMAL; PRIMITIVE is INT, BIGINT or DOUBLE; \
             TEXT is STRING or BYTES; SCALAR is any type but ARRAY, MAP and STRUCT; a single letter \
             is any type. Each is the same throughout a call. UNIT is MILLISECONDS, SECONDS, \
             MINUTES, HOURS or DAYS.\n\nA scalar function returns NULL if an argument is NULL, and \
             an aggregate ignores NULL, unless the description says otherwise. Positions count from \
             1, and in strings they count UTF-16 units.\n",
        );
        for (_, heading, rows) in CATEGORIES {
            _ = write!(page, "\n## {heading}\n\n| Function | Result |\n|---|---|\n");
            for (label, signatures, description, _) in *rows {
                let name = label.to_uppercase();
                let calls: Vec<String> =
                    signatures.iter().map(|text| format!("`{name}{text}`")).collect();
                _ = writeln!(page, "| {} | {description} |", calls.join("<br>"));
            }
        }
        page
    }
}
