//! Reads an Avro schema with the `arg.properties` of Confluent's Avro Random Generator.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use connector::{Kind, Schema, Value, logical};
use convert::SchemaType;
use schema::json::{Dialect, Json, Value as JsonValue};

use crate::generator::{Generator, Iteration, UNIT, float, integer};
use crate::text::Pattern;

const SIZE_MAX: u64 = 4 << 20;
const RULES: [&str; 9] =
    ["options", "iteration", "range", "length", "regex", "prefix", "suffix", "keys", "odds"];
const DEFAULT_LENGTH: Range<i64> = 8..16;
const ENUM_SYMBOL: &str = "io.confluent.connect.avro.Enum.";

pub(crate) fn read(text: &str) -> Result<(Arc<Schema>, Generator), String> {
    let payload =
        convert::payload(SchemaType::Avro, text, &[], &[]).map_err(|it| it.to_string())?;
    let json = schema::json::read(text, Dialect::Avro).map_err(|it| it.to_string())?;
    let generator = Reader::default().generator(&json, payload.schema())?;
    check_size(generator.size())?;
    Ok((Arc::clone(payload.schema()), generator))
}

pub(crate) fn check_size(size: u64) -> Result<(), String> {
    if size > SIZE_MAX {
        return Err(format!("a record could have more than {SIZE_MAX} values and characters"));
    }
    Ok(())
}

/// Walks the JSON of a schema beside its Connect schema.
#[derive(Default)]
struct Reader<'a> {
    /// The definitions of named types, by the names of their Connect schemas.
    named: HashMap<Arc<str>, &'a Json>,
}

fn null() -> Generator {
    Generator::Options(vec![Value::Null])
}

impl<'a> Reader<'a> {
    fn generator(&mut self, mut json: &'a Json, schema: &Schema) -> Result<Generator, String> {
        if let Some(name) = &schema.name {
            if json.get("name").is_some() {
                self.named.insert(Arc::clone(name), json);
            } else if json.as_text().is_some() {
                json = self.named.get(name).copied().unwrap_or(json);
            }
        }
        if let Some(branches) = json.as_array() {
            return self.union(branches, schema);
        }
        let rules = Rules::new(json.get("arg.properties"))?;
        let part = |name: &str| json.get(name).ok_or_else(|| format!("a type has no {name}"));
        Ok(match &schema.kind {
            _ if rules.get("options").is_some() => rules.scalar(schema)?,
            Kind::Array(item) => {
                Generator::Array(rules.length()?, self.generator(part("items")?, item)?.into())
            }
            Kind::Map(key, item) => {
                let entry = [
                    Rules::new(rules.get("keys"))?.scalar(key)?,
                    self.generator(part("values")?, item)?,
                ];
                Generator::Map(rules.length()?, entry.into())
            }
            Kind::Struct(fields) => {
                let types = part("fields")?
                    .as_array()
                    .unwrap_or_default()
                    .iter()
                    .filter_map(|it| it.get("type"));
                let generators = fields.iter().zip(types).map(|(field, json)| {
                    self.generator(json, &field.schema)
                        .map_err(|error| format!("{}: {error}", field.name))
                });
                Generator::Record(generators.collect::<Result<_, _>>()?)
            }
            _ => rules.scalar(schema)?,
        })
    }

    /// A union of several types is a struct with a field for each.
    fn union(&mut self, branches: &'a [Json], schema: &Schema) -> Result<Generator, String> {
        let is_null = |json: &Json| json.get("type").unwrap_or(json).as_text() == Some("null");
        let members: Vec<_> = branches.iter().filter(|json| !is_null(json)).collect();
        if let ([only], true) = (&members[..], schema.optional) {
            return Ok(Generator::OneOf(vec![null(), self.generator(only, schema)?]));
        }
        let mut choices = Vec::from_iter(schema.optional.then(null));
        for (index, (json, field)) in members.iter().zip(schema.fields()).enumerate() {
            let mut fields: Vec<_> = members.iter().map(|_| null()).collect();
            fields[index] = self.generator(json, &field.schema)?;
            choices.push(Generator::Record(fields));
        }
        if choices.is_empty() {
            Err("a union is empty".to_owned())
        } else {
            Ok(Generator::OneOf(choices))
        }
    }
}

/// The `arg.properties` of one type.
struct Rules<'a>(Option<&'a Json>);

/// Reads a number, in billionths.
fn number(parent: Option<&Json>, name: &str) -> Result<Option<i128>, String> {
    let Some(json) = parent.and_then(|it| it.get(name)) else { return Ok(None) };
    let whole = json.as_bool().map(i64::from).or_else(|| json.as_number()?.as_i64());
    let fraction = json.as_number().map(|it| it.as_f64()).filter(|it| it.abs() < 1e19);
    let scaled = whole
        .map(|it| i128::from(it) * UNIT)
        .or_else(|| Some((fraction? * UNIT as f64).round() as i128));
    scaled.map(Some).ok_or_else(|| format!("{name} must be a number below 1e19"))
}

/// Reads `min` and `max`, which is exclusive, as multiples of `unit` billionths.
fn range(json: Option<&Json>, limits: &Range<i64>, unit: i128) -> Result<Range<i64>, String> {
    let bound = |name| {
        Ok::<_, String>(
            number(json, name)?
                .map(|it| (it / unit).clamp(limits.start.into(), limits.end.into()) as i64),
        )
    };
    let range = bound("min")?.unwrap_or(limits.start)..bound("max")?.unwrap_or(limits.end);
    if range.is_empty() {
        Err("min must be less than max, and fit the type".to_owned())
    } else {
        Ok(range)
    }
}

fn limits(kind: &Kind) -> Range<i64> {
    match kind {
        Kind::Int8 => i8::MIN.into()..i8::MAX.into(),
        Kind::Int16 => i16::MIN.into()..i16::MAX.into(),
        Kind::Int32 => i32::MIN.into()..i32::MAX.into(),
        _ => i64::MIN..i64::MAX,
    }
}

impl<'a> Rules<'a> {
    fn new(json: Option<&'a Json>) -> Result<Self, String> {
        let mut names = json.and_then(Json::as_object).into_iter().flatten().map(|(name, _)| name);
        match names.find(|name| !RULES.contains(&name.as_str())) {
            Some(name) => Err(format!("unknown arg.properties {name}; use {}", RULES.join(", "))),
            None => Rules(json).checked(),
        }
    }

    fn checked(self) -> Result<Self, String> {
        let objects: [(_, &[_]); 3] = [
            ("range", &["min", "max"]),
            ("length", &["min", "max"]),
            ("iteration", &["start", "restart", "step", "initial"]),
        ];
        for (rule, keys) in objects {
            let Some(json) =
                self.get(rule).filter(|it| rule != "length" || it.as_number().is_none())
            else {
                continue;
            };
            if !json.as_object().is_some_and(|it| it.keys().all(|key| keys.contains(&key.as_str())))
            {
                return Err(format!("{rule} must be an object with {}", keys.join(", ")));
            }
        }
        if self.get("odds").is_some_and(|it| it.as_number().is_none()) {
            Err("odds must be a number".to_owned())
        } else {
            Ok(self)
        }
    }

    fn get(&self, name: &str) -> Option<&'a Json> {
        self.0?.get(name)
    }

    fn length(&self) -> Result<Range<i64>, String> {
        let Some(json) = self.get("length") else { return Ok(DEFAULT_LENGTH) };
        match json.as_number().and_then(|it| u32::try_from(it.as_i64()?).ok()) {
            Some(exact) => Ok(exact.into()..i64::from(exact) + 1),
            None => range(Some(json), &(0..u32::MAX.into()), UNIT),
        }
    }

    fn scalar(&self, schema: &Schema) -> Result<Generator, String> {
        let generator = self.without_affixes(schema)?;
        Ok(
            match ["prefix", "suffix"]
                .map(|name| self.get(name).and_then(Json::as_text).unwrap_or_default())
            {
                ["", ""] => generator,
                [prefix, suffix] if schema.kind == Kind::String => {
                    Generator::Affixed(prefix.into(), generator.into(), suffix.into())
                }
                _ => return Err("prefix and suffix need a string".to_owned()),
            },
        )
    }

    fn without_affixes(&self, schema: &Schema) -> Result<Generator, String> {
        let kind = schema.kind.clone();
        if let Some(options) = self.get("options") {
            let list =
                options.as_array().filter(|it| !it.is_empty()).ok_or("options must list values")?;
            let values: Option<_> = list.iter().map(|json| option(json, schema)).collect();
            return Ok(Generator::Options(values.ok_or("an option does not match its type")?));
        }
        if self.get("iteration").is_some() {
            return Ok(Generator::Iteration(self.iteration(&kind)?, kind));
        }
        let parameter = |name: &str| schema.parameters.get(name)?.parse::<u32>().ok();
        let symbols = schema.parameters.keys().filter_map(|name| name.strip_prefix(ENUM_SYMBOL));
        let symbols: Vec<_> = symbols.map(Value::text).collect();
        let real = |parent: Option<&Json>, name| Some(parent?.get(name)?.as_number()?.as_f64());
        Ok(match kind {
            _ if !symbols.is_empty() => Generator::Options(symbols),
            Kind::Boolean => Generator::Boolean(real(self.0, "odds").unwrap_or(0.5)),
            Kind::Float32 | Kind::Float64 => {
                let [min, max] = ["min", "max"].map(|name| real(self.get("range"), name));
                let open = if min.or(max).is_some() { f32::MIN..f32::MAX } else { 0.0..1.0 };
                Generator::Float(
                    min.unwrap_or_else(|| open.start.into())
                        ..max.unwrap_or_else(|| open.end.into()),
                    kind,
                )
            }
            Kind::Bytes if schema.is(logical::DECIMAL) => {
                let limit =
                    10_i64.pow(parameter("connect.decimal.precision").unwrap_or(18).min(18));
                let unit = UNIT / 10_i128.pow(parameter("scale").unwrap_or(0).min(10));
                if unit == 0 && self.get("range").is_some() {
                    return Err("a range needs a scale of at most 9".to_owned());
                }
                Generator::Integer(range(self.get("range"), &(1 - limit..limit), unit)?, kind)
            }
            Kind::Bytes => Generator::Bytes(
                parameter("connect.fixed.size")
                    .map_or_else(|| self.length(), |it| Ok(it.into()..i64::from(it) + 1))?,
            ),
            Kind::String => {
                let length = self.length()?;
                Generator::Text(match self.get("regex").and_then(Json::as_text) {
                    Some(regex) => Pattern::new(regex, self.get("length").map(|_| length))?,
                    None => Pattern::new(
                        &format!("[a-zA-Z0-9]{{{},{}}}", length.start, length.end - 1),
                        None,
                    )?,
                })
            }
            _ => Generator::Integer(range(self.get("range"), &limits(&kind), UNIT)?, kind),
        })
    }

    fn iteration(&self, kind: &Kind) -> Result<Iteration, String> {
        let number = |name| number(self.get("iteration"), name);
        let start = number("start")?.filter(|_| *kind != Kind::Bytes);
        let start = start.ok_or("an iteration needs a start, and a number, boolean or string")?;
        let restart = number("restart")?;
        let step = number("step")?
            .unwrap_or_else(|| if restart.is_some_and(|it| it < start) { -UNIT } else { UNIT });
        let limit = if step < 0 { limits(kind).start } else { limits(kind).end };
        let span = restart.unwrap_or_else(|| i128::from(limit) * UNIT) - start;
        if step == 0 || span.signum() != step.signum() {
            return Err("step must lead from start to restart".to_owned());
        }
        Ok(Iteration { start, offset: number("initial")?.map_or(0, |it| it - start), step, span })
    }
}

fn option(json: &Json, schema: &Schema) -> Option<Value> {
    Some(match (&schema.kind, &json.value) {
        (_, JsonValue::Null) if schema.optional => Value::Null,
        (Kind::Boolean, _) => Value::Boolean(json.as_bool()?),
        (Kind::String, _) => Value::text(json.as_text()?),
        (Kind::Bytes, _) => Value::Bytes(json.as_text()?.to_owned().into()),
        (kind @ (Kind::Float32 | Kind::Float64), _) => float(json.as_number()?.as_f64(), kind),
        (Kind::Array(item), _) => {
            Value::Array(json.as_array()?.iter().map(|it| option(it, item)).collect::<Option<_>>()?)
        }
        (Kind::Map(_, item), _) => {
            let pairs = json
                .as_object()?
                .iter()
                .map(|(key, it)| Some((Value::text(key.as_str()), option(it, item)?)));
            Value::Map(pairs.collect::<Option<_>>()?)
        }
        (Kind::Struct(fields), _) => {
            let values = fields.iter().map(|field| match json.get(&field.name) {
                Some(json) => option(json, &field.schema),
                None => field
                    .schema
                    .default
                    .clone()
                    .or_else(|| field.schema.optional.then_some(Value::Null)),
            });
            Value::Struct(values.collect::<Option<_>>()?)
        }
        (kind, _) => {
            let number = json.as_number()?.as_i64()?;
            Some(integer(number, kind)).filter(|it| it.as_integer() == Some(number))?
        }
    })
}
