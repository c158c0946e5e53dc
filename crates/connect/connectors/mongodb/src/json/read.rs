//! Parses Extended JSON: canonical, relaxed and legacy, and the shell's syntax that users write in
//! pipelines (unquoted names, single quotes, `/regex/`, `ObjectId("…")`).

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bson::oid::ObjectId;
use bson::spec::BinarySubtype;
use bson::{Binary, Bson, DateTime, Document, JavaScriptCodeWithScope, Regex, Timestamp};
use connector_io::IsoTime;

/// MongoDB stores at most 180 levels.
pub(crate) const DEPTH_MAX: usize = 180;

/// The error completes a sentence whose subject is the text.
pub(crate) fn parse(text: &str) -> Result<Bson, String> {
    let mut parser = Parser { rest: text };
    let parsed = parser.value(0).and_then(|value| match parser.peek() {
        None => Ok(value),
        Some(_) => Err("unexpected text after the value"),
    });
    parsed.map_err(|reason| {
        format!("is not valid JSON: {reason} at byte {}", text.len() - parser.rest.len())
    })
}

type Parsed<T> = Result<T, &'static str>;

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn peek(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start();
        self.rest.chars().next()
    }

    fn eat(&mut self, expected: char) -> bool {
        let found = self.peek() == Some(expected);
        if found {
            self.rest = &self.rest[1..];
        }
        found
    }

    fn word(&mut self) -> &'a str {
        let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$' | '.' | '+' | '-');
        let rest = self.rest.trim_start();
        let word;
        (word, self.rest) = rest.split_at(rest.find(|c| !is_part(c)).unwrap_or(rest.len()));
        word
    }

    /// Consumes a comma or the closing bracket. Returns whether an element follows.
    fn has_more(&mut self, close: char) -> Parsed<bool> {
        match (self.eat(','), self.eat(close)) {
            (false, false) => Err("expected a comma or a closing bracket"),
            (_, closed) => Ok(!closed),
        }
    }

    fn value(&mut self, depth: usize) -> Parsed<Bson> {
        if depth > DEPTH_MAX {
            return Err("values are nested too deeply");
        }
        if self.eat('{') {
            let mut document = Document::new();
            let mut more = !self.eat('}');
            while more {
                let name = match self.peek() {
                    Some('"' | '\'') => self.string()?,
                    _ => {
                        Some(self.word()).filter(|w| !w.is_empty()).ok_or("expected a name")?.into()
                    }
                };
                if !self.eat(':') {
                    return Err("expected a colon");
                }
                document.insert(name, self.value(depth + 1)?);
                more = self.has_more('}')?;
            }
            return typed(document);
        }
        if self.eat('[') {
            return self.list(']', depth).map(Bson::Array);
        }
        match self.peek() {
            Some('"' | '\'') => self.string().map(Bson::String),
            Some('/') => self.regex(),
            _ => self.literal(depth),
        }
    }

    fn list(&mut self, close: char, depth: usize) -> Parsed<Vec<Bson>> {
        let mut values = Vec::new();
        let mut more = !self.eat(close);
        while more {
            values.push(self.value(depth + 1)?);
            more = self.has_more(close)?;
        }
        Ok(values)
    }

    fn literal(&mut self, depth: usize) -> Parsed<Bson> {
        let word = match self.word() {
            "new" => self.word(),
            word => word,
        };
        if self.eat('(') {
            return constructed(word, &self.list(')', depth)?).ok_or("invalid constructor");
        }
        let digits = word.strip_prefix('-').unwrap_or(word);
        Ok(match word {
            "null" => Bson::Null,
            "true" => Bson::Boolean(true),
            "false" => Bson::Boolean(false),
            "undefined" => Bson::Undefined,
            "NaN" => Bson::Double(f64::NAN),
            "Infinity" => Bson::Double(f64::INFINITY),
            "-Infinity" => Bson::Double(f64::NEG_INFINITY),
            _ if !digits.starts_with(|c: char| c.is_ascii_digit()) => {
                return Err("expected a value");
            }
            _ if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
                let number: i64 = word.parse().map_err(|_| "an integer exceeds 64 bits")?;
                i32::try_from(number).map_or(Bson::Int64(number), Bson::Int32)
            }
            _ => Bson::Double(word.parse().map_err(|_| "invalid number")?),
        })
    }

    fn string(&mut self) -> Parsed<String> {
        let quote = self.character()?;
        let mut text = String::new();
        loop {
            let end = self.rest.find([quote, '\\']).ok_or("unterminated string")?;
            text.push_str(&self.rest[..end]);
            self.rest = &self.rest[end..];
            if self.character()? == quote {
                return Ok(text);
            }
            text.push(match self.character()? {
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => self.code_point()?,
                literal @ ('"' | '\'' | '\\' | '/') => literal,
                _ => return Err("invalid escape"),
            });
        }
    }

    fn character(&mut self) -> Parsed<char> {
        let mut characters = self.rest.chars();
        let character = characters.next().ok_or("unexpected end")?;
        self.rest = characters.as_str();
        Ok(character)
    }

    fn code_point(&mut self) -> Parsed<char> {
        let first = self.code_unit()?;
        let mut second = None;
        if (0xd800..0xdc00).contains(&first) {
            self.rest = self.rest.strip_prefix("\\u").ok_or("unpaired surrogate")?;
            second = Some(self.code_unit()?);
        }
        let mut decoded = char::decode_utf16(std::iter::once(first).chain(second));
        decoded.next().and_then(Result::ok).ok_or("unpaired surrogate")
    }

    fn code_unit(&mut self) -> Parsed<u16> {
        let (digits, rest) = self.rest.split_at_checked(4).ok_or("invalid escape")?;
        self.rest = rest;
        u16::from_str_radix(digits, 16).map_err(|_| "invalid escape")
    }

    fn regex(&mut self) -> Parsed<Bson> {
        self.character()?;
        let mut pattern = String::new();
        loop {
            match self.character()? {
                '/' => return regex(&pattern, self.word()).ok_or("invalid regular expression"),
                '\\' => pattern.extend(['\\', self.character()?]),
                other => pattern.push(other),
            }
        }
    }
}

fn constructed(name: &str, arguments: &[Bson]) -> Option<Bson> {
    let text = match arguments {
        [Bson::Int32(time), Bson::Int32(increment)] if name == "Timestamp" => {
            return timestamp(&Bson::Int32(*time), &Bson::Int32(*increment));
        }
        [Bson::String(text)] => text.clone(),
        [number] => integer(number)?.to_string(),
        _ => return None,
    };
    match name {
        "ObjectId" => scalar("$oid", &text),
        "NumberInt" => scalar("$numberInt", &text),
        "NumberLong" => scalar("$numberLong", &text),
        "NumberDecimal" => scalar("$numberDecimal", &text),
        "UUID" => scalar("$uuid", &text),
        "ISODate" | "Date" => date(arguments.first()?),
        _ => None,
    }
}

/// Turns `{"$oid": …}` and its kin into their values. Other objects, such as operators, stay.
fn typed(document: Document) -> Parsed<Bson> {
    let Some((name, value)) = document.iter().next().filter(|(name, _)| name.starts_with('$'))
    else {
        return Ok(Bson::Document(document));
    };
    let text = |name: &str| document.get_str(name).ok();
    let inner = |name: &str| value.as_document()?.get(name);
    let inner_text = |name: &str| inner(name)?.as_str();
    let converted = match (name.as_str(), document.len()) {
        (
            "$oid" | "$numberInt" | "$numberLong" | "$numberDouble" | "$numberDecimal" | "$symbol"
            | "$code" | "$uuid",
            1,
        ) => value.as_str().and_then(|text| scalar(name, text)),
        ("$date", 1) => date(value),
        ("$minKey", 1) => Some(Bson::MinKey),
        ("$maxKey", 1) => Some(Bson::MaxKey),
        ("$undefined", 1) => Some(Bson::Undefined),
        ("$timestamp", 1) => inner("t").zip(inner("i")).and_then(|(t, i)| timestamp(t, i)),
        ("$binary", 1) => binary(inner_text("base64"), inner_text("subType")),
        ("$binary" | "$type", 2) if text("$binary").is_some() => {
            binary(text("$binary"), text("$type"))
        }
        ("$regularExpression", 1) => {
            inner_text("pattern").zip(inner_text("options")).and_then(|(p, o)| regex(p, o))
        }
        ("$regex" | "$options", 2) if text("$regex").zip(text("$options")).is_some() => {
            text("$regex").zip(text("$options")).and_then(|(p, o)| regex(p, o))
        }
        ("$code", 2) => {
            value.as_str().zip(document.get_document("$scope").ok()).map(|(code, scope)| {
                JavaScriptCodeWithScope { code: code.to_owned(), scope: scope.clone() }.into()
            })
        }
        // Only the library can construct this deprecated type.
        ("$dbPointer", 1) => Bson::try_from(Bson::from(&document).into_canonical_extjson()).ok(),
        _ => return Ok(Bson::Document(document)),
    };
    converted.ok_or("invalid Extended JSON value")
}

fn scalar(name: &str, text: &str) -> Option<Bson> {
    Some(match name {
        "$oid" => Bson::ObjectId(ObjectId::parse_str(text).ok()?),
        "$numberInt" => Bson::Int32(text.parse().ok()?),
        "$numberLong" => Bson::Int64(text.parse().ok()?),
        "$numberDouble" => Bson::Double(text.parse().ok()?),
        "$numberDecimal" => Bson::Decimal128(text.parse().ok()?),
        "$symbol" => Bson::Symbol(text.to_owned()),
        "$uuid" => Bson::Binary(Binary::from_uuid(bson::Uuid::parse_str(text).ok()?)),
        _ => Bson::JavaScriptCode(text.to_owned()),
    })
}

fn integer(value: &Bson) -> Option<i64> {
    value.as_i64().or_else(|| value.as_i32().map(i64::from))
}

fn date(value: &Bson) -> Option<Bson> {
    let ms = match value {
        Bson::String(text) => {
            let is_date = text.len() == "2020-01-02".len();
            IsoTime::parse(text).filter(|it| it.has_offset || is_date)?.millis()
        }
        number => integer(number)?,
    };
    Some(Bson::DateTime(DateTime::from_millis(ms)))
}

fn timestamp(time: &Bson, increment: &Bson) -> Option<Bson> {
    let part = |value| u32::try_from(integer(value)?).ok();
    Some(Bson::Timestamp(Timestamp { time: part(time)?, increment: part(increment)? }))
}

fn binary(base64: Option<&str>, subtype: Option<&str>) -> Option<Bson> {
    let subtype = BinarySubtype::from(u8::from_str_radix(subtype?, 16).ok()?);
    Some(Bson::Binary(Binary { subtype, bytes: BASE64_STANDARD.decode(base64?).ok()? }))
}

fn regex(pattern: &str, options: &str) -> Option<Bson> {
    let mut options: Vec<char> = options.chars().collect();
    options.sort_unstable();
    let options = String::from_iter(options).try_into().ok()?;
    Some(Bson::RegularExpression(Regex { pattern: pattern.to_owned().try_into().ok()?, options }))
}
