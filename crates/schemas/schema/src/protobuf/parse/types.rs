//! Messages, their fields, and enums.

use super::Parser;
use crate::Error;
use crate::limits::MAX_NESTING;
use crate::protobuf::elements::{
    Constant, Definition, Enum, Extend, Extensions, Field, Group, Kind, Label, MAX_NUMBER, Message,
    Oneof, Reserved, Setting, Syntax, Value,
};

/// A field, or a proto2 group, which declares a field and its message together.
enum FieldOrGroup {
    Field(Field),
    Group(Group),
}

impl Parser<'_> {
    pub(super) fn message(&mut self) -> Result<Message, Error> {
        let name = self.reader.name()?;
        self.body(name)
    }

    /// Parses the body of a message or a group.
    fn body(&mut self, name: String) -> Result<Message, Error> {
        if self.depth == MAX_NESTING {
            return Err(Error::TooLarge {
                what: "levels of nesting in a schema",
                limit: MAX_NESTING,
            });
        }
        self.depth += 1;
        let mut message = Message { name, ..Message::default() };
        self.reader.require('{')?;
        while !self.reader.take('}')? {
            if self.reader.take(';')? {
                continue;
            }
            let start = self.reader.next_offset();
            let word = self.reader.word()?;
            match word {
                "option" => message.options.push(self.option_statement()?),
                "reserved" => message.reserved.push(self.reserved()?),
                "message" => message.types.push(Definition::Message(self.message()?.into())),
                "enum" => message.types.push(Definition::Enum(self.enumeration()?.into())),
                "extend" => message.extends.push(self.extend()?),
                "oneof" => message.oneofs.push(self.oneof()?),
                "extensions" => message.extensions.push(self.extensions()?),
                _ => match self.field(start, word)? {
                    FieldOrGroup::Field(field) => message.fields.push(field),
                    FieldOrGroup::Group(group) => message.groups.push(group),
                },
            }
        }
        self.depth -= 1;
        Ok(message)
    }

    pub(super) fn extend(&mut self) -> Result<Extend, Error> {
        let name = self.reader.word()?.to_owned();
        let (mut fields, mut groups) = (Vec::new(), Vec::new());
        self.reader.require('{')?;
        while !self.reader.take('}')? {
            if self.reader.take(';')? {
                continue;
            }
            let start = self.reader.next_offset();
            let word = self.reader.word()?;
            match self.field(start, word)? {
                FieldOrGroup::Field(field) => fields.push(field),
                FieldOrGroup::Group(group) => groups.push(group),
            }
        }
        Ok(Extend { name, fields, groups })
    }

    /// Parses the field or group that begins with `word`, a label or a type.
    fn field(&mut self, start: usize, word: &str) -> Result<FieldOrGroup, Error> {
        let label = match word {
            "required" if self.syntax == Some(Syntax::Proto3) => {
                return Err(self
                    .reader
                    .error_at(start, "\"required\" fields are not allowed in proto3"));
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        let kind = match label {
            Some(_) => self.reader.word()?.to_owned(),
            None => word.to_owned(),
        };
        let is_map = kind == "map" && self.reader.is('<')?;
        if label.is_none() && !is_map && self.syntax != Some(Syntax::Proto3) {
            let what = format!(
                "'{word}' is neither a statement nor a label; proto2 fields must begin with \
                 \"optional\", \"required\" or \"repeated\""
            );
            return Err(self.reader.error_at(start, what));
        }
        if is_map && label.is_some() {
            return Err(self.reader.error_at(start, "a map must not have a label"));
        }
        if kind == "group" {
            return Ok(FieldOrGroup::Group(self.group(label)?));
        }
        Ok(FieldOrGroup::Field(self.rest_of_field(start, label, kind)?))
    }

    fn group(&mut self, label: Option<Label>) -> Result<Group, Error> {
        let name = self.reader.name()?;
        self.reader.require('=')?;
        let number = self.reader.number()?;
        let options = self.options()?;
        Ok(Group { label, number, options, message: self.body(name)?.into() })
    }

    fn rest_of_field(
        &mut self,
        offset: usize,
        label: Option<Label>,
        kind: String,
    ) -> Result<Field, Error> {
        let kind = if kind == "map" && self.reader.take('<')? {
            let key = self.reader.word()?.to_owned();
            self.reader.require(',')?;
            let value = self.reader.word()?.to_owned();
            self.reader.require('>')?;
            Kind::Map(key, value)
        } else {
            Kind::Named(kind)
        };
        let name = self.reader.name()?;
        self.reader.require('=')?;
        let number = self.reader.number()?;
        let mut options = self.options()?;
        self.reader.require(';')?;
        // These two are pseudo-options.
        let default = take(&mut options, "default");
        let json_name = take(&mut options, "json_name");
        Ok(Field { label, kind, name, number, options, default, json_name, offset })
    }

    fn oneof(&mut self) -> Result<Oneof, Error> {
        let name = self.reader.name()?;
        let (options, fields, groups) = (Vec::new(), Vec::new(), Vec::new());
        let mut oneof = Oneof { name, options, fields, groups };
        self.reader.require('{')?;
        while !self.reader.take('}')? {
            if self.reader.take(';')? {
                continue;
            }
            let start = self.reader.next_offset();
            match self.reader.word()? {
                "option" => oneof.options.push(self.option_statement()?),
                "group" => oneof.groups.push(self.group(None)?),
                kind => oneof.fields.push(self.rest_of_field(start, None, kind.to_owned())?),
            }
        }
        Ok(oneof)
    }

    /// Names, numbers and ranges up to a semicolon.
    fn reserved(&mut self) -> Result<Vec<Reserved>, Error> {
        let mut values = Vec::new();
        loop {
            values.push(if self.reader.is_text()? {
                Reserved::Name(self.reader.plain_text()?)
            } else {
                self.number_or_range()?
            });
            if self.reader.take(';')? {
                return Ok(values);
            }
            self.reader.require(',')?;
        }
    }

    fn number_or_range(&mut self) -> Result<Reserved, Error> {
        let first = self.reader.number()?;
        if [',', ';', '['].into_iter().any(|sign| self.reader.is(sign) == Ok(true)) {
            return Ok(Reserved::Number(first));
        }
        let start = self.reader.next_offset();
        if self.reader.word()? != "to" {
            return Err(self.reader.error_at(start, "expected ',', ';' or \"to\""));
        }
        let start = self.reader.next_offset();
        let last = match self.reader.word()? {
            "max" => Some(MAX_NUMBER),
            word => word.parse().ok(),
        };
        let what = "expected an integer or \"max\"";
        let last = last.ok_or_else(|| self.reader.error_at(start, what))?;
        Ok(Reserved::Range(first, last))
    }

    fn extensions(&mut self) -> Result<Extensions, Error> {
        let mut numbers = Vec::new();
        loop {
            numbers.push(self.number_or_range()?);
            if !self.reader.take(',')? {
                break;
            }
        }
        let options = self.options()?;
        self.reader.require(';')?;
        Ok(Extensions { numbers, options })
    }

    pub(super) fn enumeration(&mut self) -> Result<Enum, Error> {
        let mut of = Enum { name: self.reader.name()?, ..Enum::default() };
        self.reader.require('{')?;
        while !self.reader.take('}')? {
            if self.reader.take(';')? {
                continue;
            }
            let start = self.reader.next_offset();
            let word = self.reader.word()?;
            // An enum constant may have the name of a keyword.
            let is_constant = self.reader.is('=')?;
            match word {
                "option" if !is_constant => of.options.push(self.option_statement()?),
                "reserved" if !is_constant => of.reserved.push(self.reserved()?),
                name if name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') => {
                    self.reader.require('=')?;
                    let number = self.reader.number()?;
                    let options = self.options()?;
                    self.reader.require(';')?;
                    of.constants.push(Constant { name: name.to_owned(), number, options });
                }
                other => {
                    let what = format!("the name '{other}' must begin with a letter or '_'");
                    return Err(self.reader.error_at(start, what));
                }
            }
        }
        Ok(of)
    }
}

/// Removes an option and returns the text of its value.
fn take(options: &mut Vec<Setting>, name: &str) -> Option<String> {
    let at = options.iter().position(|option| option.name == name && !option.is_custom)?;
    match options.remove(at).value {
        Value::Text(text) | Value::Word(text) => Some(text),
        _ => None,
    }
}
