//! Options and their values, which may be nested.

use indexmap::IndexMap;

use super::Parser;
use crate::Error;
use crate::limits::MAX_NESTING;
use crate::protobuf::elements::{Setting, Value};

impl Parser<'_> {
    /// Parses the rest of an `option` statement.
    pub(super) fn option_statement(&mut self) -> Result<Setting, Error> {
        let option = self.option()?;
        self.reader.require(';')?;
        Ok(option)
    }

    /// The options of a field in brackets, if there are any.
    pub(super) fn options(&mut self) -> Result<Vec<Setting>, Error> {
        let mut options = Vec::new();
        if !self.reader.take('[')? {
            return Ok(options);
        }
        loop {
            options.push(self.option()?);
            if self.reader.take(']')? {
                return Ok(options);
            }
            self.reader.require(',')?;
        }
    }

    fn option(&mut self) -> Result<Setting, Error> {
        let mut path = vec![self.option_name()?];
        while !self.reader.take('=')? {
            path.extend(self.further_names()?);
        }
        if path.len() > MAX_NESTING {
            return Err(Error::TooLarge {
                what: "components of an option name",
                limit: MAX_NESTING,
            });
        }
        let mut value = self.value()?;
        let first = path.remove(0);
        for (name, is_custom) in path.into_iter().rev() {
            value = Value::Part(Box::new(Setting { name, is_custom, value }));
        }
        Ok(Setting { name: first.0, is_custom: first.1, value })
    }

    /// A name and whether it is in parentheses.
    fn option_name(&mut self) -> Result<(String, bool), Error> {
        if !self.reader.take('(')? {
            return Ok((self.reader.word()?.to_owned(), false));
        }
        let name = self.reader.word()?.to_owned();
        self.reader.require(')')?;
        Ok((name, true))
    }

    /// Names after the first one, each after a dot.
    fn further_names(&mut self) -> Result<Vec<(String, bool)>, Error> {
        if self.reader.is('(')? {
            return Ok(vec![self.option_name()?]);
        }
        let start = self.reader.next_offset();
        let word = self.reader.word()?;
        let Some(names) = word.strip_prefix('.') else {
            return Err(self.reader.error_at(start, "expected '=' after an option name"));
        };
        let names = names.split('.').filter(|name| !name.is_empty());
        Ok(names.map(|name| (name.to_owned(), false)).collect())
    }

    fn value(&mut self) -> Result<Value, Error> {
        if self.depth == MAX_NESTING {
            return Err(Error::TooLarge {
                what: "levels of nesting in a schema",
                limit: MAX_NESTING,
            });
        }
        self.depth += 1;
        let value = if self.reader.take('{')? {
            Value::Map(self.map()?)
        } else if self.reader.take('[')? {
            let mut values = Vec::new();
            while !self.reader.take(']')? {
                values.push(self.value()?);
                if !self.reader.is(']')? {
                    self.reader.require(',')?;
                }
            }
            Value::List(values)
        } else if self.reader.is_text()? {
            Value::Text(self.reader.text()?)
        } else {
            Value::Word(self.reader.word()?.to_owned())
        };
        self.depth -= 1;
        Ok(value)
    }

    /// Fields of a message in text format; a repeated field becomes a list.
    fn map(&mut self) -> Result<IndexMap<String, Value>, Error> {
        let mut map = IndexMap::new();
        while !self.reader.take('}')? {
            let name = if self.reader.take('[')? {
                let name = format!("[{}]", self.reader.word()?);
                self.reader.require(']')?;
                name
            } else {
                self.reader.word()?.to_owned()
            };
            if !self.reader.is('{')? {
                self.reader.require(':')?;
            }
            let value = self.value()?;
            match map.get_mut(&name) {
                None => {
                    map.insert(name, value);
                }
                Some(before) => {
                    let mut values = as_list(std::mem::replace(before, Value::List(Vec::new())));
                    values.extend(as_list(value));
                    *before = Value::List(values);
                }
            }
            let _separator = self.reader.take(',')? || self.reader.take(';')?;
        }
        Ok(map)
    }
}

fn as_list(value: Value) -> Vec<Value> {
    if let Value::List(values) = value { values } else { vec![value] }
}
