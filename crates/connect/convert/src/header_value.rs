//! Recognises numbers, times, lists and maps in the text of a header, as Kafka Connect does.

use std::sync::{Arc, LazyLock};

use connector::{Data, Decimal, Kind, Schema, Value, logical};

use crate::DateFormat;

/// Lists and maps inside each other; deeper ones stay text.
const LEVELS_MAX: usize = 50;

/// Returns what the text means; text itself if it is nothing else.
pub(crate) fn parse_header(text: &str) -> Data {
    let of_text = || Data::new(primitive(Kind::String), Value::text(text));
    let trimmed = text.trim();
    if trimmed.starts_with(['[', '{']) {
        let mut reader = Reader { text: trimmed, levels: 0 };
        let read = reader.value();
        return read.filter(|_| reader.text.trim().is_empty()).unwrap_or_else(of_text);
    }
    literal(trimmed).unwrap_or_else(of_text)
}

/// The schema of a kind. The usual ones are shared, since every header of every record has one.
fn primitive(kind: Kind) -> Arc<Schema> {
    static SHARED: LazyLock<[Arc<Schema>; 6]> = LazyLock::new(|| {
        [Kind::String, Kind::Boolean, Kind::Int8, Kind::Int16, Kind::Int32, Kind::Int64]
            .map(|kind| Arc::new(Schema::new(kind)))
    });
    let shared = SHARED.iter().find(|it| it.kind == kind).cloned();
    shared.unwrap_or_else(|| Arc::new(Schema::new(kind)))
}

fn literal(text: &str) -> Option<Data> {
    let typed = |kind, value| Some(Data::new(primitive(kind), value));
    match text {
        "null" => return Some(Data::NULL),
        "true" => return typed(Kind::Boolean, Value::Boolean(true)),
        "false" => return typed(Kind::Boolean, Value::Boolean(false)),
        _ => {}
    }
    time(text).or_else(|| number(text))
}

fn time(text: &str) -> Option<Data> {
    let (pattern, name, kind) = match text.len() {
        10 => ("yyyy-MM-dd", logical::DATE, Kind::Int32),
        13 => ("HH:mm:ss.SSS'Z'", logical::TIME, Kind::Int32),
        24 => ("yyyy-MM-dd'T'HH:mm:ss.SSS'Z'", logical::TIMESTAMP, Kind::Int64),
        _ => return None,
    };
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let ms = DateFormat::new(pattern).ok()?.read(text)?;
    let value = match name {
        logical::DATE => Value::Int32(i32::try_from(ms.div_euclid(86_400_000)).ok()?),
        logical::TIME => Value::Int32(i32::try_from(ms).ok()?),
        _ => Value::Int64(ms),
    };
    Some(Data::new(Arc::new(Schema::new(kind).named(name).version(1)), value))
}

/// The smallest type that has the number.
fn number(text: &str) -> Option<Data> {
    let number: Decimal = text.parse().ok()?;
    let (kind, value) = if let Some(whole) = number.to_i64() {
        if let Ok(whole) = i8::try_from(whole) {
            (Kind::Int8, Value::Int8(whole))
        } else if let Ok(whole) = i16::try_from(whole) {
            (Kind::Int16, Value::Int16(whole))
        } else if let Ok(whole) = i32::try_from(whole) {
            (Kind::Int32, Value::Int32(whole))
        } else {
            (Kind::Int64, Value::Int64(whole))
        }
    } else if number.scale() != 0 {
        let (short, long): (f32, f64) = (text.parse().ok()?, text.parse().ok()?);
        if short.is_finite() {
            (Kind::Float32, Value::Float32(short))
        } else {
            (Kind::Float64, Value::Float64(long))
        }
    } else {
        let schema = Schema::new(Kind::Bytes).named(logical::DECIMAL).version(1);
        let schema = schema.parameter("scale", number.scale().to_string());
        return Some(Data::new(Arc::new(schema), Value::Bytes(number.to_bytes().into())));
    };
    Some(Data::new(primitive(kind), value))
}

struct Reader<'a> {
    text: &'a str,
    levels: usize,
}

impl Reader<'_> {
    fn takes(&mut self, sign: char) -> bool {
        self.text = self.text.trim_start();
        let rest = self.text.strip_prefix(sign);
        self.text = rest.unwrap_or(self.text);
        rest.is_some()
    }

    fn value(&mut self) -> Option<Data> {
        if self.levels == LEVELS_MAX {
            return None;
        }
        self.levels += 1;
        let value = if self.takes('"') {
            self.quoted()
        } else if self.takes('[') {
            self.array()
        } else if self.takes('{') {
            self.map()
        } else {
            let end = self.end_of_literal();
            let (found, rest) = self.text.split_at(end);
            self.text = rest;
            literal(found.trim())
        };
        self.levels -= 1;
        value
    }

    /// A time has colons, which otherwise end a key.
    fn end_of_literal(&self) -> usize {
        let ends = |signs: &[char]| self.text.find(signs).unwrap_or(self.text.len());
        let long = ends(&[',', ']', '}']);
        if time(self.text[..long].trim()).is_some() { long } else { ends(&[',', ']', '}', ':']) }
    }

    fn quoted(&mut self) -> Option<Data> {
        let mut content = String::new();
        let mut signs = self.text.char_indices();
        while let Some((at, sign)) = signs.next() {
            match sign {
                '"' => {
                    self.text = &self.text[at + 1..];
                    let text = || Data::new(primitive(Kind::String), Value::text(&*content));
                    return Some(time(&content).unwrap_or_else(text));
                }
                '\\' => content.push(signs.next()?.1),
                other => content.push(other),
            }
        }
        None
    }

    fn array(&mut self) -> Option<Data> {
        let mut values = Vec::new();
        while !self.takes(']') {
            values.push(self.value()?);
            if !self.takes(',') {
                if !self.takes(']') {
                    return None;
                }
                break;
            }
        }
        let (schema, values) = common(values);
        Some(Data {
            schema: schema.map(|schema| Arc::new(Schema::new(Kind::Array(schema)))),
            value: Value::Array(values),
        })
    }

    fn map(&mut self) -> Option<Data> {
        let (mut keys, mut values) = (Vec::new(), Vec::new());
        while !self.takes('}') {
            let key = self.value().filter(|key| !key.value.is_null())?;
            if !self.takes(':') {
                return None;
            }
            keys.push(key);
            values.push(self.value()?);
            if !self.takes(',') {
                if !self.takes('}') {
                    return None;
                }
                break;
            }
        }
        let ((key, keys), (value, values)) = (common(keys), common(values));
        let schema =
            key.zip(value).map(|(key, value)| Arc::new(Schema::new(Kind::Map(key, value))));
        Some(Data { schema, value: Value::Map(keys.into_iter().zip(values).collect()) })
    }
}

/// The schema that all values have. Whole numbers of different size get the largest one; without a
/// common schema there is none.
fn common(values: Vec<Data>) -> (Option<Arc<Schema>>, Vec<Value>) {
    let size = |value: &Value| match value {
        Value::Int8(_) => 1,
        Value::Int16(_) => 2,
        Value::Int32(_) => 4,
        Value::Int64(_) => 8,
        _ => 0,
    };
    let has_null = values.iter().any(|data| data.value.is_null());
    let typed = || values.iter().filter(|data| !data.value.is_null());
    let Some(largest) = typed().max_by_key(|data| size(&data.value)) else {
        return (None, values.into_iter().map(|data| data.value).collect());
    };
    let plain = |schema: &Option<Arc<Schema>>| schema.as_ref().is_some_and(|s| s.name.is_none());
    let is_whole = typed().all(|data| size(&data.value) > 0 && plain(&data.schema));
    let is_same = typed().all(|data| data.schema == largest.schema && data.schema.is_some());
    let schema = largest.schema.clone().filter(|_| is_whole || is_same);
    let schema = match schema {
        Some(schema) if has_null => Some(Arc::new(Schema::clone(&schema).optional())),
        other => other,
    };
    let width = size(&largest.value);
    let widened = values.into_iter().map(|data| match data.value.as_integer() {
        Some(number) if is_whole => match width {
            8 => Value::Int64(number),
            4 => i32::try_from(number).map_or(Value::Int64(number), Value::Int32),
            2 => i16::try_from(number).map_or(Value::Int64(number), Value::Int16),
            _ => data.value,
        },
        _ => data.value,
    });
    (schema, widened.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_type_that_fits_is_found() {
        let kind = |text| parse_header(text).schema.map(|schema| schema.kind.clone());
        assert_eq!(kind("1"), Some(Kind::Int8));
        assert_eq!(kind("300"), Some(Kind::Int16));
        assert_eq!(kind("-70000"), Some(Kind::Int32));
        assert_eq!(kind("3000000000"), Some(Kind::Int64));
        assert_eq!(kind("1.5"), Some(Kind::Float32));
        assert_eq!(kind("true"), Some(Kind::Boolean));
        assert_eq!(kind("truely"), Some(Kind::String));
        assert_eq!(kind("12:30"), Some(Kind::String));
        assert_eq!(kind(""), Some(Kind::String));
        assert_eq!(kind("null"), None);
        assert_eq!(parse_header("1970-01-02").value, Value::Int32(1));
        assert_eq!(parse_header("1970-01-01T00:00:01.000Z").value, Value::Int64(1_000));
    }

    #[test]
    fn lists_and_maps_have_the_schema_of_all_their_values() {
        let list = parse_header("[1, 300, null]");
        let number = Arc::new(Schema::new(Kind::Int16).optional());
        assert_eq!(list.schema, Some(Arc::new(Schema::new(Kind::Array(number)))));
        let values = vec![Value::Int16(1), Value::Int16(300), Value::Null];
        assert_eq!(list.value, Value::Array(values));
        let map = parse_header(r#"{"a":"b:\"","c":"d"}"#);
        let pairs = [("a", "b:\""), ("c", "d")].map(|(k, v)| (Value::text(k), Value::text(v)));
        assert_eq!(map.value, Value::Map(pairs.into()));
        for text in ["[1", "{a}", "[x]", "{\"a\":}", "[1]]", &"[".repeat(1_000)] {
            assert_eq!(parse_header(text).value, Value::text(text), "it stays text");
        }
    }
}
